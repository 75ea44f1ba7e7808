//! The options of the batch queue.

use anyhow::{Context, bail, ensure};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use replay::{AfterEviction, Options, Queueing};
use scheduler::queue::{DISCIPLINES, Rack, discipline_of};
use serde::{Deserialize, Serialize};
use traces::history::History;

use crate::args::QueueName;
use crate::replay::{TimeArg, written};

/// Options beside `--queue`.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct QueueArgs {
    /// The discipline that `--queue` names.
    #[command(flatten)]
    #[serde(skip_serializing_if = "DisciplineArg::is_none")]
    pub discipline: DisciplineArg,
    /// Show the queue discipline true run times instead of requested ones.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub oracle: bool,
    /// Running time that each preemption adds to a task, such as 40s.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preemption_cost: Option<TimeArg>,
    /// Weights of users under drf and fair-share; others have 1.
    #[arg(long, value_name = "USER=N", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub weights: Vec<String>,
    /// Time in which past usage halves under fair-share [default: 168h]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub half_life: Option<TimeArg>,
    /// GPU time, or CPU time for a job without GPUs, after which a job leaves each queue of tiresias [default: 5h]
    #[arg(long, value_name = "TIME", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub thresholds: Vec<TimeArg>,
    /// Let every gang go to one rack.
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gang_rack: Option<RackName>,
}

/// A gang's wish for one rack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RackName {
    /// A gang waits until one rack holds it.
    Required,
    /// A gang takes as few racks as it can.
    Preferred,
}

/// The value of `--queue`, if that is a discipline. [`QueueName`] is released and has no room for these.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DisciplineArg(pub Option<String>);

impl DisciplineArg {
    const fn is_none(&self) -> bool {
        self.0.is_none()
    }

    /// Lets `--queue` take the names of disciplines too. For [`QueueName`] they are `fifo`.
    #[must_use]
    pub fn extend(queue: Arg) -> Arg {
        let orders = QueueName::value_variants().iter().filter_map(ValueEnum::to_possible_value);
        let disciplines =
            DISCIPLINES[1..].iter().map(|it| PossibleValue::new(it.name).help(it.about));
        let names = PossibleValuesParser::new(orders.chain(disciplines));
        queue.value_parser(
            names.map(|name| QueueName::from_str(&name, false).unwrap_or(QueueName::Fifo)),
        )
    }
}

impl FromArgMatches for DisciplineArg {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let name =
            matches.try_get_raw("queue").ok().flatten().and_then(|mut it| it.next()?.to_str());
        Ok(Self(name.filter(|name| QueueName::from_str(name, false).is_err()).map(str::to_owned)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

/// Adds no option, and has to come before the field that takes `--queue`: see [`Given`](super::Given).
impl Args for DisciplineArg {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl QueueArgs {
    /// Returns the settings for the library.
    pub(super) fn queueing(&self) -> anyhow::Result<Queueing> {
        let mut queueing = Queueing::default();
        let settings = &mut queueing.settings;
        settings.discipline.clone_from(&self.discipline.0);
        let named = discipline_of(settings).map_err(anyhow::Error::msg).context("--queue")?;
        for (option, is_given, readers) in [
            ("weights", !self.weights.is_empty(), &["drf", "fair-share"][..]),
            ("half-life", self.half_life.is_some(), &["fair-share"]),
            ("thresholds", !self.thresholds.is_empty(), &["tiresias", "tiresias-nsdi"]),
        ] {
            ensure!(
                !is_given || readers.contains(&named.name),
                "--{option} needs --queue {}",
                readers.join(" or ")
            );
        }
        ensure!(
            !self.oracle || named.reads_times,
            "--oracle needs a --queue that plans by run times"
        );
        for text in &self.weights {
            let parsed =
                text.rsplit_once('=').and_then(|(user, weight)| Some((user, weight.parse().ok()?)));
            let (user, weight) =
                parsed.with_context(|| format!("--weights {text}: write USER=N, such as ann=2"))?;
            ensure!(
                settings.weights.insert(user.to_owned(), weight).is_none(),
                "--weights names {user} twice"
            );
        }
        let millis = |time: &TimeArg| time.micros() / 1000;
        settings.half_life_ms = self.half_life.as_ref().map_or(settings.half_life_ms, millis);
        if !self.thresholds.is_empty() {
            settings.thresholds_ms = self.thresholds.iter().map(millis).collect();
        }
        if let Err(error) = settings.check() {
            bail!("--{}: {}", error.field.trim_end_matches("_ms").replace('_', "-"), error.problem);
        }
        queueing.is_oracle = self.oracle;
        queueing.preemption_us = self.preemption_cost.map_or(0, TimeArg::micros);
        ensure!(queueing.preemption_us <= 86_400_000_000, "--preemption-cost is at most 24h");
        queueing.rack = self.gang_rack.map(|name| match name {
            RackName::Required => Rack::Required,
            RackName::Preferred => Rack::Preferred,
        });
        Ok(queueing)
    }

    /// Refuses what a workload or the other options leave without an effect.
    pub(super) fn check(
        &self,
        options: &Options,
        history: &History,
        has_schedulers: bool,
    ) -> anyhow::Result<()> {
        let queueing = self.queueing()?;
        let has_discipline = !self.discipline.is_none();
        ensure!(
            !has_schedulers || !has_discipline && self.gang_rack.is_none(),
            "--schedulers have queues of their own, without a --queue discipline or --gang-rack"
        );
        ensure!(
            !has_discipline || options.autoscaling.is_none(),
            "--queue: a discipline does not go with --scale and --auto-limits, whose replays begin anew every five minutes"
        );
        ensure!(
            self.preemption_cost.is_none() || options.after_eviction == AfterEviction::Continue,
            "--preemption-cost needs --after-eviction continue"
        );
        let has_racks = || history.cell.machines.iter().any(|it| it.rack.is_some());
        ensure!(
            self.gang_rack.is_none() || history.gangs && has_racks(),
            "--gang-rack needs a trace with gangs, whose machines name their racks"
        );
        let is_unknown = |user: &&String| !history.cell.users.contains(user);
        match queueing.settings.weights.keys().find(is_unknown) {
            Some(user) => bail!("--weights: the trace has no user {user:?}"),
            None => Ok(()),
        }
    }

    /// Returns the options that a report's heading does not state, as on the command line.
    pub(super) fn changes(&self) -> String {
        let list = |all: Vec<String>| (!all.is_empty()).then(|| all.join(","));
        let all = [
            ("preemption-cost", self.preemption_cost.map(String::from)),
            ("weights", list(self.weights.clone())),
            ("half-life", self.half_life.map(String::from)),
            ("thresholds", list(self.thresholds.iter().map(ToString::to_string).collect())),
            ("gang-rack", self.gang_rack.and_then(written)),
        ];
        all.into_iter().filter_map(|(name, value)| Some(format!(" --{name} {}", value?))).collect()
    }
}
