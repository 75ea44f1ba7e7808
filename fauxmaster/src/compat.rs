//! Released descriptions of a replay. Each is an adapter to [`RunConfig`], gains no option, and is used by nothing here.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use replay::{Autoscaling, Options, Scenario};
use scheduler::{Accounting, Policy, UsageRatio};
use serde::{Deserialize, Serialize};
use traces::ReadOptions;

use crate::QueueChoice;
use crate::args::{AccountingName, PolicyArgs, QueueName, RatioArg};
use crate::autoscaling::{LimitsName, ScaleName};
use crate::ordered::LARGEST_FIRST;
use crate::reading::WindowArgs;
use crate::run::choices::{
    AfterEvictionName, ChildrenName, CommitName, ConflictsName, InitialState, NeverRanName, Preset,
    RackName, ReclaimName,
};
use crate::run::values::{
    AwayArg, BandRatioArg, DecisionTimeArg, FactorArg, SchedulersArg, TimeArg, steps,
};
use crate::run::{Run, RunConfig, queues};
use crate::work::Work;

pub const ACCOUNTING_HELP: &str = "The resources that a task is charged for. For traces that are not \
    Google's the default is limits, unless --usage-ratio is given";

const HOUR: TimeArg = TimeArg(Duration::from_secs(3600));

/// Gives an option the help that it has in [`RunConfig`], without a default that clap adds itself.
fn with_help(arg: Arg) -> Arg {
    match RunConfig::help_of(arg.get_id().as_str()).filter(|_| arg.get_help().is_none()) {
        Some(help) => arg.help(help.to_string().replace(" [default: 1h]", "")),
        None => arg,
    }
}

fn run_of(config: RunConfig) -> Run {
    let policy = config.policy_name().to_owned();
    config.unchecked(&[policy])
}

fn name_of(choice: &impl ValueEnum) -> String {
    choice.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default()
}

/// Returns a value unless it is the default.
fn unless<T: PartialEq>(value: T, default: T) -> Option<T> {
    (value != default).then_some(value)
}

pub fn caveats(args: &ReplayArgs, accounting: &str) -> Vec<&'static str> {
    args.run().caveats(accounting)
}

#[derive(Args, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[command(mut_args(with_help))]
pub struct ReplayArgs {
    #[arg(long, value_name = "TIME")]
    pub until: Option<TimeArg>,
    #[arg(long, value_enum, default_value_t = AfterEvictionName::Continue)]
    pub after_eviction: AfterEvictionName,
    #[arg(long, value_enum, default_value_t = NeverRanName::Hold)]
    pub never_ran: NeverRanName,
    #[arg(long, value_enum, default_value_t = ChildrenName::Follow)]
    pub children: ChildrenName,
    #[arg(long)]
    pub back_off: bool,
    #[arg(long, value_enum, conflicts_with = "accounting")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim: Option<ReclaimName>,
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "hpa")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale: Option<ScaleName>,
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "autopilot")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_limits: Option<LimitsName>,
    #[arg(long, value_name = "FACTOR")]
    pub load: Option<FactorArg>,
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100))]
    pub cells: Option<u64>,
    #[arg(long, value_name = "FACTOR")]
    pub machines_fail: Option<FactorArg>,
    #[arg(long, visible_alias = "scheduling-interval", value_name = "TIME", default_value = "1s")]
    pub pass_every: TimeArg,
    #[arg(long, value_name = "STEPS", value_parser = steps)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<u64>,
    #[arg(long, visible_alias = "master-outage", value_name = "TIME/EVERY")]
    pub master_away: Option<AwayArg>,
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub warm_up: TimeArg,
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub sample_every: TimeArg,
}

impl From<&RunConfig> for ReplayArgs {
    fn from(config: &RunConfig) -> Self {
        Self {
            until: config.until,
            after_eviction: config.after_eviction(),
            never_ran: config.never_ran,
            children: config.children,
            back_off: config.back_off,
            reclaim: config.reclaim,
            scale: config.scale,
            auto_limits: config.auto_limits,
            load: config.load,
            cells: config.cells,
            machines_fail: config.machines_fail,
            pass_every: config.pass_every(),
            budget: unless(config.budget, Options::SEARCH_STEPS),
            master_away: config.master_away,
            warm_up: config.warm_up.unwrap_or(HOUR),
            sample_every: config.sample_every,
        }
    }
}

/// No released way through these types reads a job log as a pool.
impl From<&ReplayArgs> for RunConfig {
    fn from(args: &ReplayArgs) -> Self {
        Self {
            until: args.until,
            after_eviction: Some(args.after_eviction),
            never_ran: args.never_ran,
            children: args.children,
            back_off: args.back_off,
            reclaim: args.reclaim,
            scale: args.scale,
            auto_limits: args.auto_limits,
            load: args.load,
            cells: args.cells,
            machines_fail: args.machines_fail,
            pass_every: Some(args.pass_every),
            budget: args.budget.unwrap_or(Options::SEARCH_STEPS),
            master_away: args.master_away,
            warm_up: Some(args.warm_up),
            sample_every: args.sample_every,
            per_processor: true,
            ..Self::default()
        }
    }
}

impl ReplayArgs {
    fn run(&self) -> Run {
        run_of(self.into())
    }

    pub fn options(&self, policy: Policy, accounting: Accounting) -> anyhow::Result<Options> {
        self.run().options_of(policy, accounting)
    }

    pub fn options_of(
        &self,
        name: &str,
        policy: impl FnOnce(&str) -> anyhow::Result<Policy>,
        accounting: Accounting,
    ) -> anyhow::Result<Options> {
        self.run().options_by(name, policy, accounting)
    }

    #[must_use]
    pub fn autoscaling(&self) -> Option<Autoscaling> {
        self.run().autoscaling()
    }

    #[must_use]
    pub fn changes(&self) -> String {
        let names = ["scale", "auto-limits", "load", "machines-fail", "cells", "master-away"];
        names.map(|name| self.run().changes_among(|it| it == name)).concat()
    }

    #[must_use]
    pub fn until_us(&self) -> u64 {
        self.run().until_us()
    }

    pub fn read(&self, trace: &str, options: ReadOptions) -> anyhow::Result<Work> {
        let work = self.read_unchecked(trace, options)?;
        self.run().check_window(&work, work.window_us())?;
        Ok(work)
    }

    pub fn read_unchecked(&self, trace: &str, options: ReadOptions) -> anyhow::Result<Work> {
        Work::read(trace, options, self.run().history_options())
    }

    pub fn change(&self, work: &mut Work, seed: u64) {
        self.run().change(work, seed).expect(crate::work::IN_MEMORY);
    }
}

// It has to be the first field of a command: see `Given`.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(mut_args(with_help))]
#[serde(default)]
pub struct ScenarioArgs {
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<InitialState>,
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drain: bool,
    #[arg(long, value_name = "LOAD", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub offered_load: Vec<FactorArg>,
    #[arg(long, value_name = "job=TIME,task=TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision_time: Option<DecisionTimeArg>,
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub spread: bool,
    #[arg(long, value_name = "BAND:cpu=C,ram=R")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub band_ratio: Vec<BandRatioArg>,
    #[arg(long, value_enum)]
    #[serde(skip)]
    pub preset: Option<Preset>,
    #[command(flatten)]
    #[serde(skip)]
    pub given: Given,
    #[command(flatten)]
    #[serde(flatten)]
    pub batch: QueueArgs,
    #[command(flatten)]
    #[serde(flatten)]
    pub schedulers: SchedulersArgs,
    #[command(flatten)]
    #[serde(skip)]
    pub reading: WindowArgs,
}

#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(mut_args(with_help))]
#[serde(default)]
pub struct QueueArgs {
    #[command(flatten)]
    #[serde(skip_serializing_if = "DisciplineArg::is_none")]
    pub discipline: DisciplineArg,
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub oracle: bool,
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preemption_cost: Option<TimeArg>,
    #[arg(long, value_name = "USER=N", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub weights: Vec<String>,
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub half_life: Option<TimeArg>,
    #[arg(long, value_name = "TIME", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub thresholds: Vec<TimeArg>,
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gang_rack: Option<RackName>,
}

#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(mut_args(with_help))]
#[serde(default)]
pub struct SchedulersArgs {
    #[arg(long, value_name = "N|monolithic")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedulers: Option<SchedulersArg>,
    #[arg(long, value_name = "job=TIME,task=TIME", requires = "schedulers")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_decision_time: Option<DecisionTimeArg>,
    #[arg(long, value_enum, requires = "schedulers")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<ConflictsName>,
    #[arg(long, value_enum, requires = "schedulers")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitName>,
}

impl From<&RunConfig> for ScenarioArgs {
    fn from(config: &RunConfig) -> Self {
        let default = RunConfig::default();
        Self {
            start: unless(config.start, default.start),
            drain: config.drain,
            offered_load: config.offered_load.clone(),
            decision_time: config.decision_time,
            spread: config.spread,
            band_ratio: config.band_ratio.clone(),
            preset: config.preset,
            given: Given::default(),
            batch: QueueArgs {
                discipline: DisciplineArg(config.discipline().map(str::to_owned)),
                oracle: config.oracle,
                preemption_cost: unless(config.preemption_cost, default.preemption_cost).flatten(),
                weights: config.weights.clone(),
                half_life: unless(config.half_life, default.half_life).flatten(),
                thresholds: unless(config.thresholds.clone(), default.thresholds)
                    .unwrap_or_default(),
                gang_rack: config.gang_rack,
            },
            schedulers: SchedulersArgs {
                schedulers: config.schedulers,
                service_decision_time: config.service_decision_time,
                conflicts: unless(config.conflicts, default.conflicts),
                commit: config.commit,
            },
            reading: config.reading.clone(),
        }
    }
}

impl ScenarioArgs {
    /// Returns a description with these options, and the others of `rest`.
    #[must_use]
    pub fn over(&self, rest: RunConfig) -> RunConfig {
        let Self { batch, schedulers, .. } = self;
        RunConfig {
            start: self.start.unwrap_or(rest.start),
            drain: self.drain,
            offered_load: self.offered_load.clone(),
            decision_time: self.decision_time,
            spread: self.spread,
            band_ratio: self.band_ratio.clone(),
            preset: self.preset,
            queue: batch.discipline.0.clone().or(rest.queue),
            oracle: batch.oracle,
            preemption_cost: batch.preemption_cost.or(rest.preemption_cost),
            weights: batch.weights.clone(),
            half_life: batch.half_life.or(rest.half_life),
            thresholds: unless(batch.thresholds.clone(), Vec::new()).unwrap_or(rest.thresholds),
            gang_rack: batch.gang_rack,
            schedulers: schedulers.schedulers,
            service_decision_time: schedulers.service_decision_time,
            conflicts: schedulers.conflicts.unwrap_or(rest.conflicts),
            commit: schedulers.commit,
            reading: self.reading.clone(),
            ..rest
        }
    }

    fn with(&self, trace: &str, replay: &ReplayArgs, args: &PolicyArgs) -> RunConfig {
        self.over(RunConfig {
            trace: trace.to_owned(),
            policy: Some(args.policy.clone()),
            accounting: Some(args.accounting),
            usage_ratio: Some(args.usage_ratio),
            queue: Some(name_of(&args.queue)),
            seed: args.seed,
            sample: args.sample,
            no_equivalence: args.no_equivalence,
            no_cache: args.no_cache,
            no_index: args.no_index,
            ..replay.into()
        })
    }

    pub fn name_trace(
        &mut self,
        trace: &mut String,
        replay: &mut ReplayArgs,
        is_recorded: bool,
    ) -> anyhow::Result<()> {
        let warm_up = self.given.has("warm_up").then_some(replay.warm_up);
        let mut config =
            self.over(RunConfig { trace: trace.clone(), warm_up, ..(&*replay).into() });
        config.name_trace(is_recorded)?;
        replay.warm_up = config.warm_up.unwrap_or(replay.warm_up);
        (*trace, self.drain, self.reading) = (config.trace, config.drain, config.reading);
        Ok(())
    }

    pub fn resolve(
        &mut self,
        trace: &str,
        policies: &[String],
        replay: &ReplayArgs,
        (accounting, ratio): (&mut AccountingName, UsageRatio),
    ) -> anyhow::Result<()> {
        let has_ratio = self.given.has("usage_ratio") || ratio != UsageRatio::GOOGLE_2011_SAMPLE;
        let config = self.over(RunConfig {
            trace: trace.to_owned(),
            accounting: self.given.has("accounting").then_some(*accounting),
            usage_ratio: has_ratio.then_some(RatioArg(ratio)),
            ..replay.into()
        });
        let run = config.unchecked(policies);
        run.check(policies)?;
        *accounting = run.accounting_name();
        // No field here holds a preset's grace period or its one ratio, so the preset stays, and each band gets the ratio.
        *self = Self {
            given: std::mem::take(&mut self.given),
            preset: self.preset,
            ..Self::from(&*run)
        };
        for band in cell::Band::ALL.into_iter().filter(|_| run.ratio() != ratio) {
            if self.band_ratio.iter().all(|it| it.band != band) {
                self.band_ratio.push(BandRatioArg { band, ratio: run.ratio() });
            }
        }
        Ok(())
    }

    pub fn adapt(
        &self,
        options: Options,
        queue: QueueChoice,
        work: &Work,
    ) -> anyhow::Result<Options> {
        let order = QueueName::value_variants().iter().find(|&&it| QueueChoice::from(it) == queue);
        let name = name_of(order.unwrap_or(&QueueName::Policy));
        let run = run_of(self.over(RunConfig { queue: Some(name), ..RunConfig::default() }));
        run.check_policy(&options, work)?;
        // Turns there are a setting of the work's scenario, which this cannot change.
        let is_fifo = work.recording.gangs || options.policy.abilities().has_own_queue;
        anyhow::ensure!(
            !is_fifo || work.scenario.queueing.takes_turns || run.order() != QueueName::RoundRobin,
            "--queue round-robin: gangs and Kubernetes' queue need `Queueing::takes_turns`"
        );
        Ok(Options { queue: queue.for_policy(&options.policy), ..run.ordered_and_charged(options) })
    }

    pub fn prepare(
        &self,
        work: &mut Work,
        replay: &ReplayArgs,
        ratio: UsageRatio,
        policies: &[Options],
    ) -> anyhow::Result<()> {
        let config = RunConfig { usage_ratio: Some(RatioArg(ratio)), ..replay.into() };
        run_of(self.over(config)).prepare_for(work, policies)
    }

    pub fn options_of(
        &self,
        trace: &str,
        replay: &ReplayArgs,
        args: &PolicyArgs,
    ) -> anyhow::Result<Options> {
        if args.policy == Scenario::RECORDED {
            crate::run::check_recorded(trace)?;
        }
        run_of(self.with(trace, replay, args)).options(None)
    }

    pub fn prepare_one(
        &self,
        work: &mut Work,
        replay: &ReplayArgs,
        args: &PolicyArgs,
        options: Options,
    ) -> anyhow::Result<Options> {
        let run = run_of(self.with(&work.recording.source, replay, args));
        let options = Options { seed: args.seed, speed: args.speed(), ..options };
        run.prepare(work, run.ordered_and_charged(options))
    }

    #[must_use]
    pub fn changes(&self) -> String {
        run_of(self.over(RunConfig::default())).changes()
    }
}

fn released_queues() -> PossibleValuesParser {
    let all = queues().possible_values().into_iter().flatten().collect::<Vec<_>>();
    PossibleValuesParser::new(all.into_iter().filter(|it| it.get_name() != LARGEST_FIRST))
}

/// The value of `--queue`, if that is a discipline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DisciplineArg(pub Option<String>);

impl DisciplineArg {
    const fn is_none(&self) -> bool {
        self.0.is_none()
    }

    #[must_use]
    pub fn extend(queue: Arg) -> Arg {
        queue.value_parser(
            released_queues()
                .map(|name| QueueName::from_str(&name, false).unwrap_or(QueueName::Fifo)),
        )
    }

    fn of(matches: &ArgMatches) -> Self {
        let name =
            matches.try_get_raw("queue").ok().flatten().and_then(|mut it| it.next()?.to_str());
        Self(name.filter(|name| QueueName::from_str(name, false).is_err()).map(str::to_owned))
    }
}

/// The ids of the options that a command line has, as opposed to those with their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Given(BTreeSet<String>);

impl Given {
    #[must_use]
    pub fn has(&self, id: &str) -> bool {
        self.0.contains(id)
    }

    fn of(matches: &ArgMatches) -> Self {
        let is_written = |id: &String| matches.value_source(id) == Some(ValueSource::CommandLine);
        Self(matches.ids().map(ToString::to_string).filter(is_written).collect())
    }
}

/// Makes types fields that add no option. Clap takes each value out of the matches as it reads it, so they see only the
/// options of the fields behind them.
macro_rules! reads_other_options {
    ($($type:ty),*) => {$(
        impl FromArgMatches for $type {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
                Ok(Self::of(matches))
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
                Self::from_arg_matches(matches).map(|new| *self = new)
            }
        }

        impl Args for $type {
            fn augment_args(command: Command) -> Command {
                command
            }

            fn augment_args_for_update(command: Command) -> Command {
                command
            }
        }
    )*};
}

reads_other_options!(Given, DisciplineArg);

/// It has the options of [`RunConfig`], so that it reads the matches of [`crate::measure::Command::parser`].
#[derive(Clone, Debug)]
pub struct ReplayShape {
    pub scenario: ScenarioArgs,
    pub trace: String,
    pub lenient: bool,
    pub policy: PolicyArgs,
    pub replay: ReplayArgs,
    pub recorded: bool,
}

impl FromArgMatches for ReplayShape {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let config = RunConfig::from_arg_matches(matches)?;
        Ok(Self {
            scenario: ScenarioArgs { given: Given::of(matches), ..(&config).into() },
            policy: PolicyArgs {
                policy: config.policy.clone().unwrap_or(RunConfig::default().policy_name().into()),
                accounting: config.accounting.unwrap_or(AccountingName::Limits),
                usage_ratio: config.usage_ratio.unwrap_or(RatioArg(UsageRatio::GOOGLE_2011_SAMPLE)),
                queue: config.order(),
                seed: config.seed,
                no_equivalence: config.no_equivalence,
                no_cache: config.no_cache,
                no_index: config.no_index,
                sample: config.sample,
            },
            replay: (&config).into(),
            lenient: config.lenient,
            recorded: config.recorded,
            trace: config.trace,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

impl Args for ReplayShape {
    fn group_id() -> Option<clap::Id> {
        RunConfig::group_id()
    }

    fn augment_args(command: Command) -> Command {
        RunConfig::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        RunConfig::augment_args_for_update(command)
    }
}

impl ReplayShape {
    pub fn resolve(&mut self) -> anyhow::Result<()> {
        let Self { scenario, trace, policy, replay, recorded, .. } = self;
        if *recorded {
            Scenario::RECORDED.clone_into(&mut policy.policy);
        }
        scenario.name_trace(trace, replay, policy.policy == Scenario::RECORDED)?;
        let accounting = (&mut policy.accounting, policy.usage_ratio.0);
        scenario.resolve(trace, std::slice::from_ref(&policy.policy), replay, accounting)
    }

    pub fn options(&self, custom: Option<Policy>) -> anyhow::Result<Options> {
        run_of(self.scenario.with(&self.trace, &self.replay, &self.policy)).options(custom)
    }

    pub fn read(&self) -> anyhow::Result<Work> {
        self.replay.read_unchecked(&self.trace, ReadOptions { lenient: self.lenient })
    }

    pub fn prepare(&self, work: &mut Work, options: Options) -> anyhow::Result<Options> {
        self.scenario.prepare_one(work, &self.replay, &self.policy, options)
    }
}
