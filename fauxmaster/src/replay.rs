//! Options and tables of replays.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, bail};
use cell::live::estimate::Estimator;
use clap::{Args, ValueEnum};
use jiff::SignedDuration;
use replay::what_if::{self, Factor};
use replay::{
    AfterEviction, Autoscaling, Away, BackOff, BandReport, NeverRan, Options, Point, Quantiles,
    Report,
};
use scheduler::{Accounting, Policy};
use serde::{Deserialize, Serialize};
use terminal::{grouped, percent, table};
use traces::ReadOptions;
use traces::history::HistoryOptions;
use traces::sample::Sample;

use crate::autoscaling::{LimitsName, ScaleName, of_autoscaled};
use crate::work::Work;

/// Effect of an eviction on the work of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AfterEvictionName {
    /// The task goes on where it was.
    Continue,
    /// The task begins anew.
    Restart,
}

/// Treatment of tasks that never ran in the recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NeverRanName {
    /// Tasks are counted, but not offered to the policy.
    Hold,
    /// Tasks are offered to the policy, and run for as long as tasks like them.
    Offer,
}

/// When jobs arrive and end that a controller begins and ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChildrenName {
    /// Closed loop (alias `closed-loop`): as the controller runs and ends in the replay.
    #[value(alias = "closed-loop")]
    Follow,
    /// Open loop (alias `open-loop`): at the recorded times.
    #[value(alias = "open-loop")]
    Open,
}

/// How closely reservations follow what tasks use: Borg's three settings (EuroSys '15, figure 12). The
/// paper does not give their margins; those here are our guesses, with the master's own in the middle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReclaimName {
    /// 30 % above usage.
    Baseline,
    /// 15 % above usage.
    Medium,
    /// 5 % above usage.
    Aggressive,
}

impl ReclaimName {
    const fn margin_permille(self) -> u64 {
        match self {
            Self::Baseline => 300,
            Self::Medium => 150,
            Self::Aggressive => 50,
        }
    }
}

/// The options of a replay, apart from the trace and the policy.
#[derive(Args, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayArgs {
    /// End the replay at this time on the trace's clock, such as 6h, even after the last row. Later events are
    /// not read. --for counts from the beginning instead.
    #[arg(long, value_name = "TIME")]
    pub until: Option<TimeArg>,
    /// Effect of an eviction on the work of a task.
    #[arg(long, value_enum, default_value_t = AfterEvictionName::Continue)]
    pub after_eviction: AfterEvictionName,
    /// Treatment of tasks that never ran in the trace.
    #[arg(long, value_enum, default_value_t = NeverRanName::Hold)]
    pub never_ran: NeverRanName,
    /// When jobs arrive and end that a controller begins and ends.
    #[arg(long, value_enum, default_value_t = ChildrenName::Follow)]
    pub children: ChildrenName,
    /// Let tasks that fail pause as the master does: 1 s, doubled with each failure up to 5 min.
    #[arg(long)]
    pub back_off: bool,
    /// Let the reservation of each task follow what it uses, instead of --accounting. The trace's table
    /// `task_usage` says what that is, or else a model. Kubernetes' policies keep to the limits.
    #[arg(long, value_enum, conflicts_with = "accounting")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim: Option<ReclaimName>,
    /// Let the number of each production job's tasks follow its use of CPU, and compare with the jobs as submitted.
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "hpa")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale: Option<ScaleName>,
    /// Let each job's limits follow what its tasks use, and compare with the limits as submitted.
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "autopilot")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_limits: Option<LimitsName>,
    /// Scale the arriving workload: 1.2 is a fifth more, 0.5 half as much, drawn by whole jobs.
    #[arg(long, value_name = "FACTOR")]
    pub load: Option<FactorArg>,
    /// Split the machines into this many cells of equal size, and the jobs among them.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100))]
    pub cells: Option<u64>,
    /// Change the number of machine failures: 2x is twice as many.
    #[arg(long, value_name = "FACTOR")]
    pub machines_fail: Option<FactorArg>,
    /// Time between two scheduling passes; 0s for a pass after each event.
    #[arg(long, visible_alias = "scheduling-interval", value_name = "TIME", default_value = "1s")]
    pub pass_every: TimeArg,
    /// Most iterations of the optimizer in a pass, such as 500steps, for a policy whose name ends in `+optimizer`
    /// [default: 2000steps]
    #[arg(long, value_name = "STEPS", value_parser = steps)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<u64>,
    /// Periodic master outage, in which nothing is scheduled: 10s/6h is 10 seconds every 6 hours.
    #[arg(long, visible_alias = "master-outage", value_name = "TIME/EVERY")]
    pub master_away: Option<AwayArg>,
    /// Time at the beginning that counts in no metric, because the recorded scheduler placed the
    /// tasks that run then. For a table of jobs the default is 0s.
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub warm_up: TimeArg,
    /// Time between two samples of the cell's state.
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub sample_every: TimeArg,
}

impl ReplayArgs {
    /// Returns the options for the library.
    ///
    /// # Errors
    /// If a time is out of range.
    pub fn options(&self, policy: Policy, accounting: Accounting) -> anyhow::Result<Options> {
        if self.sample_every.0 < Duration::from_secs(1) {
            bail!("--sample-every is below 1s");
        }
        let away = self.master_away.map(Away::from);
        if let Some(Away { for_us, every_us }) = away
            && for_us.saturating_add(self.pass_every.micros()) > every_us
        {
            bail!("--master-away leaves no time for a pass: there is one every --pass-every");
        }
        let master = cell::live::Settings::default();
        let accounting = if self.reclaim.is_some() { Accounting::Recorded } else { accounting };
        Ok(Options {
            reclaim: self.reclaim.map(|reclaim| Estimator {
                hold_ms: master.reservation_hold_ms,
                margin_permille: reclaim.margin_permille(),
            }),
            pass_every_us: self.pass_every.micros(),
            after_eviction: match self.after_eviction {
                AfterEvictionName::Continue => AfterEviction::Continue,
                AfterEvictionName::Restart => AfterEviction::Restart,
            },
            never_ran: match self.never_ran {
                NeverRanName::Hold => NeverRan::Hold,
                NeverRanName::Offer => NeverRan::Offer,
            },
            back_off: self.back_off.then_some(BackOff {
                first_us: master.back_off_first_ms * 1000,
                max_us: master.back_off_max_ms * 1000,
            }),
            away,
            autoscaling: self.autoscaling(),
            warm_up_us: self.warm_up.micros(),
            sample_every_us: self.sample_every.micros(),
            ..Options::new(policy, accounting)
        })
    }

    /// Does the same as [`ReplayArgs::options`] for a name that may end in `+optimizer`. `policy` finds the policy by
    /// the rest of the name.
    ///
    /// # Errors
    /// If there is no such policy, the optimiser cannot improve it, or a time is out of range.
    pub fn options_of(
        &self,
        name: &str,
        policy: impl FnOnce(&str) -> anyhow::Result<Policy>,
        accounting: Accounting,
    ) -> anyhow::Result<Options> {
        let base = name.strip_suffix(Options::OPTIMISED);
        let policy = policy(base.unwrap_or(name))?;
        if base.is_some() && matches!(policy.base, scheduler::Base::Kube(_)) {
            bail!(
                "{name}: the optimizer keeps Borg's rules of preemption, and so improves no policy of Kubernetes"
            );
        }
        let search_steps = base.map(|_| self.budget.unwrap_or(Options::SEARCH_STEPS));
        Ok(Options { search_steps, ..self.options(policy, accounting)? })
    }

    /// Returns the rules of the autoscaler; `None` if the jobs stay as submitted.
    #[must_use]
    pub fn autoscaling(&self) -> Option<Autoscaling> {
        let rules = Autoscaling {
            scale: self.scale.map(Into::into),
            limits: self.auto_limits.map(Into::into),
        };
        (rules != Autoscaling::default()).then_some(rules)
    }

    /// Returns what the options change about the recorded work, as written on the command line.
    #[must_use]
    pub fn changes(&self) -> String {
        let mut changes = String::new();
        let mut add = |option: &str, value: Option<String>| {
            if let Some(value) = value {
                changes += &format!(" {option} {value}");
            }
        };
        add("--scale", self.scale.and_then(written));
        add("--auto-limits", self.auto_limits.and_then(written));
        add("--load", self.load.map(|load| load.to_string()));
        add("--machines-fail", self.machines_fail.map(|factor| factor.to_string()));
        add("--cells", self.cells.map(|count| count.to_string()));
        add("--master-away", self.master_away.map(|away| away.to_string()));
        changes
    }

    /// Returns the time on the trace's clock at which the replay ends, in microseconds.
    #[must_use]
    pub fn until_us(&self) -> u64 {
        self.until.map_or(u64::MAX, TimeArg::micros)
    }

    /// Reads what happened from outside in a trace.
    ///
    /// # Errors
    /// If the trace cannot be read or has no events.
    pub fn read(&self, trace: &str, options: ReadOptions) -> anyhow::Result<Work> {
        let work = self.read_unchecked(trace, options)?;
        self.check_window(&work)?;
        Ok(work)
    }

    /// Reads a trace whose window a [scenario](crate::scenario) may still change.
    ///
    /// # Errors
    /// If the trace cannot be read.
    pub fn read_unchecked(&self, trace: &str, options: ReadOptions) -> anyhow::Result<Work> {
        Work::read(trace, options, self.history_options())
    }

    /// Returns all that reading a trace depends on.
    pub(crate) fn history_options(&self) -> HistoryOptions {
        HistoryOptions {
            until_us: self.until_us(),
            follows_parents: self.children == ChildrenName::Follow,
            reads_usage: self.reclaim.is_some() || self.autoscaling().is_some(),
        }
    }

    /// Checks that something is left to measure.
    pub(crate) fn check_window(&self, work: &Work) -> anyhow::Result<()> {
        self.check_span(&work.recording.source, work.window_us())
    }

    /// Does the same for a beginning and an end on the trace's clock.
    pub(crate) fn check_span(
        &self,
        trace: &str,
        (begin_us, end_us): (u64, u64),
    ) -> anyhow::Result<()> {
        if begin_us >= end_us {
            let begin = TimeArg(Duration::from_micros(begin_us));
            bail!("{trace}: nothing happens between its beginning, at {begin}, and --until");
        }
        if self.warm_up.micros() >= end_us - begin_us {
            bail!(
                "--warm-up {} leaves out all of the {} that are replayed: shorten it",
                self.warm_up,
                TimeArg(Duration::from_secs((end_us - begin_us) / 1_000_000))
            );
        }
        self.check_samples((begin_us, end_us))?;
        let last_window_us = end_us - end_us % Autoscaling::EVERY_US;
        if self.autoscaling().is_some() && last_window_us <= begin_us + self.warm_up.micros() {
            bail!("--scale and --auto-limits need five minutes after --warm-up {}", self.warm_up);
        }
        Ok(())
    }

    /// Checks that the samples of a span of time fit into memory.
    pub(crate) fn check_samples(&self, (begin_us, end_us): (u64, u64)) -> anyhow::Result<()> {
        if end_us.saturating_sub(begin_us) / self.sample_every.micros().max(1) > 10_000_000 {
            bail!("--until and --sample-every ask for more than ten million samples");
        }
        Ok(())
    }

    /// Changes the work as asked: its load, its failures and its number of cells.
    pub fn change(&self, work: &mut Work, seed: u64) {
        if let Some(FactorArg(factor)) = self.load {
            work.change_load(factor, seed);
        }
        if let Some(FactorArg(factor)) = self.machines_fail {
            what_if::change_failures(&mut work.recording, factor, seed);
        }
        if let Some(cell_count) = self.cells.filter(|&count| count > 1) {
            what_if::split_into_cells(&mut work.recording, cell_count, seed);
        }
    }
}

/// Reads a budget of work.
fn steps(text: &str) -> Result<u64, &'static str> {
    let number = text.trim().trim_end_matches("steps").trim_end();
    number.parse().map_err(|_| "write a number of steps, such as 500steps: with a budget of time a replay would not repeat")
}

/// Returns a choice as written on the command line.
pub(crate) fn written(choice: impl ValueEnum) -> Option<String> {
    Some(choice.to_possible_value()?.get_name().to_owned())
}

/// A factor as written on the command line: `1.2` or `2x`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct FactorArg(pub Factor);

impl fmt::Display for FactorArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Factor(thousandths) = self.0;
        let text = format!("{}.{:03}", thousandths / 1000, thousandths % 1000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl FromStr for FactorArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        /// More of it does not fit into memory, or means nothing.
        const MAX: u64 = 100_000;
        let number = text.trim().trim_end_matches(['x', 'X']);
        let thousandths = cell::quantity::decimal(number)
            .and_then(|number| cell::quantity::scaled_up(number, 1000))
            .ok()
            .filter(|&thousandths| thousandths <= MAX);
        let thousandths = thousandths.context("write a factor from 0 to 100, such as 1.2 or 2x")?;
        Ok(Self(Factor(thousandths)))
    }
}

/// A duration as written on the command line: `10s`, `1h30m` or `250ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TimeArg(pub Duration);

impl TimeArg {
    /// Returns the duration in microseconds.
    #[must_use]
    pub fn micros(self) -> u64 {
        u64::try_from(self.0.as_micros()).unwrap_or(u64::MAX)
    }
}

impl FromStr for TimeArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let parsed = text.trim().parse::<SignedDuration>().ok();
        let duration = parsed.and_then(|parsed| Duration::try_from(parsed).ok());
        let duration = duration
            .with_context(|| format!("{text:?} is not a duration, such as 10s, 90m or 6h"))?;
        Ok(Self(duration))
    }
}

impl fmt::Display for TimeArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = SignedDuration::try_from(self.0).unwrap_or(SignedDuration::MAX);
        f.write_str(&format!("{duration:#}").replace(' ', ""))
    }
}

/// Times at which nobody schedules, as written on the command line: `10s/6h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AwayArg {
    lasts: TimeArg,
    every: TimeArg,
}

impl From<AwayArg> for Away {
    fn from(AwayArg { lasts, every }: AwayArg) -> Self {
        Self { for_us: lasts.micros(), every_us: every.micros() }
    }
}

impl FromStr for AwayArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (lasts, every) = text.split_once('/').context("write TIME/EVERY, such as 10s/6h")?;
        let (lasts, every): (TimeArg, TimeArg) = (lasts.parse()?, every.parse()?);
        if lasts.0 >= every.0 {
            bail!("the master would never be there");
        }
        Ok(Self { lasts, every })
    }
}

impl fmt::Display for AwayArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.lasts, self.every)
    }
}

/// Keeps these options in files as on the command line.
macro_rules! written_as_text {
    ($($type:ty),*) => {$(
        impl From<$type> for String {
            fn from(value: $type) -> Self {
                value.to_string()
            }
        }

        impl TryFrom<String> for $type {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse().map_err(|error| format!("{error:#}"))
            }
        }
    )*};
}

pub(crate) use written_as_text;

written_as_text!(TimeArg, AwayArg, FactorArg);

/// Formats a moment of a replay as a line.
#[must_use]
pub fn of_point(point: &Point) -> String {
    let sample = &point.sample;
    format!(
        "{:>9}  {:>9} running  {:>8} waiting",
        sample.at,
        grouped(sample.running.all()),
        grouped(sample.pending.all())
    )
}

/// Formats the figures of a replay.
#[must_use]
pub fn of_replay(report: &Report) -> String {
    let mut waits = table([
        "band",
        "submitted",
        "placed",
        "wait p50",
        "p90",
        "p99",
        "task-hours waited",
        "placed by policy",
    ]);
    let mut ends = table([
        "band",
        "finished",
        "failed",
        "killed",
        "preempted",
        "machine left",
        "no room",
        "evictions per task-week",
        "CPU-hours lost",
    ]);
    for band in report.bands.iter().rev() {
        let BandReport { wait_s, .. } = band;
        waits.add_row([
            band.band.name().to_owned(),
            grouped(band.submitted),
            grouped(band.placed),
            seconds(wait_s, wait_s.p50),
            seconds(wait_s, wait_s.p90),
            seconds(wait_s, wait_s.p99),
            format!("{:.1}", band.task_hours_pending),
            percent(band.placed_by_policy),
        ]);
        ends.add_row([
            band.band.name().to_owned(),
            grouped(band.finished),
            grouped(band.failed),
            grouped(band.killed_running + band.killed_waiting + band.restarted),
            grouped(band.preempted),
            grouped(band.machine_removed),
            grouped(band.out_of_room),
            format!("{:.3}", band.evictions_per_task_week),
            format!("{:.1}", band.work_lost_cpu_hours),
        ]);
    }
    let tasks = &report.tasks;
    format!(
        "{policy}, by {accounting}, seed {seed}: {begin:.2} h to {end:.2} h of {trace}, \
         the first {warm:.2} h left out of the metrics\n\
         {setting}\n{waits}\n{ends}\n{metrics}\n\
         allocation (limits of running tasks over capacity): CPU {cpu}, memory {memory}; the policy placed {placed} of \
         the running CPU\n{shortages}\
         {begun} submissions: {ended} ended, {running} run, {waiting} wait, {held} are held back or wait \
         for a machine of their own{autoscaled}",
        autoscaled = report
            .autoscaling
            .map_or(String::new(), |both| format!("\n{}", of_autoscaled("metric", &both))),
        setting = crate::metrics::setting(report),
        metrics = crate::metrics::tables(report),
        policy = report.policy,
        accounting = match report.accounting {
            "usage" => "reservations that follow usage",
            name => name,
        },
        seed = report.seed,
        begin = report.begin_s / 3600.0,
        end = report.end_s / 3600.0,
        trace = report.trace,
        warm = report.warm_up_s / 3600.0,
        cpu = percent(report.allocation.cpu),
        memory = percent(report.allocation.memory),
        placed = percent(report.placed_by_policy),
        begun = grouped(tasks.begun),
        ended = grouped(tasks.ended),
        running = grouped(tasks.running),
        waiting = grouped(tasks.waiting),
        held = grouped(tasks.held),
        shortages = report.memory_shortages.map_or(String::new(), |count| {
            format!("OOM events of machines: {} five-minute periods\n", grouped(count))
        }) + &report
            .migrations
            .map_or(String::new(), |count| format!("migrations: {}\n", grouped(count))),
    )
}

/// Formats the state of a recorded cell over time.
#[must_use]
pub fn of_recorded(samples: &[Sample]) -> String {
    let mut hours =
        table(["at", "running", "waiting", "machines", "CPU requested", "memory requested"]);
    for sample in samples {
        hours.add_row([
            sample.at.clone(),
            grouped(sample.running.all()),
            grouped(sample.pending.all()),
            grouped(sample.machines_up.count),
            percent(sample.requested_over_capacity.cpu),
            percent(sample.requested_over_capacity.memory),
        ]);
    }
    hours.to_string()
}

/// Formats a quantile of waiting times.
fn seconds(of: &Quantiles, value: Option<f64>) -> String {
    match value {
        None if of.count == 0 => "-".to_owned(),
        None => "not reached".to_owned(),
        Some(value) if value < 100.0 => format!("{value:.1} s"),
        Some(value) if value < 6000.0 => format!("{:.1} min", value / 60.0),
        Some(value) => format!("{:.1} h", value / 3600.0),
    }
}
