//! The options of a replay that say how it begins and ends, how tight the cell is and how long
//! decisions take; and the one place where options that cannot be honoured are refused.
//!
//! Every front end goes through the same steps: [`ScenarioArgs::name_trace`], [`ScenarioArgs::resolve`], [`ScenarioArgs::adapt`]
//! for each policy, and [`ScenarioArgs::prepare`] for each workload.

mod queue;
mod schedulers;
mod shape;
mod values;

use anyhow::{Context, bail, ensure};
use clap::{Args, ValueEnum};
use replay::steady::Steady;
use replay::synthetic::Spec;
use replay::{Options, Scenario, Start, what_if};
use scheduler::{Accounting, Base, Examine, Policy, QueueOrder, UsageRatio};
use serde::{Deserialize, Serialize};
use traces::history::What;

pub use self::queue::{DisciplineArg, QueueArgs, RackName};
pub use self::schedulers::{CommitName, ConflictsName, SchedulersArg, SchedulersArgs};
pub use self::shape::ReplayShape;
pub use self::values::{BandRatioArg, DecisionTimeArg, Given};
use crate::QueueChoice;
use crate::args::{AccountingName, PolicyArgs};
use crate::kube::real;
use crate::reading::WindowArgs;
use crate::replay::{FactorArg, ReplayArgs, TimeArg};
use crate::work::Work;

/// The help of `--accounting` in replays.
pub const ACCOUNTING_HELP: &str = "The resources that a task is charged for. For traces that are not \
    Google's the default is limits, unless --usage-ratio is given";

/// The state from which a replay begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum InitialState {
    /// The initial tasks run on their recorded machines.
    Recorded,
    /// The policy places the initial tasks, by priority and queue order; pinned tasks stay.
    Empty,
}

/// Settings that were fitted to a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Preset {
    /// Those with which borg-hybrid comes closest to hours 0 to 7 of Google's cell of 2011.
    #[value(name = "google-2011")]
    Google2011,
}

/// The values of [`Preset::Google2011`]; `docs/validation.md` has the fit and its errors.
const GOOGLE_2011_DECISION_TIME: &str = "job=500ms,task=1ms";
const GOOGLE_2011_RATIOS: [&str; 4] = [
    "free:cpu=0.47,ram=0.8",
    "batch:cpu=1,ram=0.8",
    "production:cpu=1,ram=0.8",
    "monitoring:cpu=1,ram=0.8",
];

/// Options of a replay beside [`ReplayArgs`]. Defaults are not written, and a stored file that lacks
/// an option means its default. It has to be the first field of a command: see [`Given`].
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ScenarioArgs {
    /// Who places the tasks that are there at the beginning [default: recorded]
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<InitialState>,
    /// Go on after the last arrival until no finite task runs or can start. Endless tasks keep their
    /// room and are censored. In a job log, --until then ends only the arrivals.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drain: bool,
    /// How tight the cell is, such as 0.95: the time average of charged demand if nobody waited, over
    /// capacity, for the scarcest resource. Removes or clones machines, and needs --start empty; in a
    /// job log it scales the times between arrivals. `experiments replay` takes several.
    #[arg(long, value_name = "LOAD", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub offered_load: Vec<FactorArg>,
    /// Simulated time that the scheduler takes for each job and for each of its new tasks, one job
    /// at a time: job=0.1s,task=5ms.
    #[arg(long, value_name = "job=TIME,task=TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision_time: Option<DecisionTimeArg>,
    /// Let every job prefer the machines that have the fewest of its tasks.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub spread: bool,
    /// Reservation as a share of the limit in one band, instead of --usage-ratio; may be repeated.
    #[arg(long, value_name = "BAND:cpu=C,ram=R")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub band_ratio: Vec<BandRatioArg>,
    /// Fitted values for --decision-time, --spread and --band-ratio. Options that you give win.
    #[arg(long, value_enum)]
    #[serde(skip)]
    pub preset: Option<Preset>,
    /// The options that the user wrote.
    #[command(flatten)]
    #[serde(skip)]
    pub given: Given,
    /// The batch queue.
    #[command(flatten)]
    #[serde(flatten)]
    pub batch: QueueArgs,
    /// Omega's schedulers.
    #[command(flatten)]
    #[serde(flatten)]
    pub schedulers: SchedulersArgs,
    /// How the trace is read, until [`ScenarioArgs::name_trace`] has moved that into its name.
    #[command(flatten)]
    #[serde(skip)]
    pub reading: WindowArgs,
}

/// Whether a trace is Google's of 2011 or is drawn from it, so that its usage ratios apply.
#[must_use]
pub fn is_of_google(whole: &str) -> bool {
    let trace = traces::Reading::split(whole).0;
    let from = if trace.starts_with(Steady::PREFIX) {
        trace.parse().ok().map(|steady: Steady| steady.from)
    } else if trace.starts_with(Spec::PREFIX) {
        trace.parse().ok().map(|spec: Spec| spec.from)
    } else {
        None
    };
    traces::is_google_2011(from.as_deref().unwrap_or(whole))
}

/// Options of [`ReplayArgs`] and [`PolicyArgs`] that the recorded schedule cannot honour.
const NOT_RECORDED: [&str; 14] = [
    "accounting",
    "usage_ratio",
    "load",
    "cells",
    "machines_fail",
    "master_away",
    "reclaim",
    "back_off",
    "scale",
    "auto_limits",
    "queue",
    "sample",
    "pass_every",
    "after_eviction",
];

/// Checks that a trace has the decisions of its own scheduler.
///
/// # Errors
/// If it has not.
pub fn check_recorded(trace: &str) -> anyhow::Result<()> {
    ensure!(
        traces::traits(trace).has_decisions,
        "{trace}: the recorded schedule is known only for google-2011-4h, google-2011:DIR and parts of them, and for \
         google-2019:DIR, from their beginning"
    );
    Ok(())
}

impl ScenarioArgs {
    /// Gives the trace's name its format and its options. A table of jobs begins with an empty cell, so by default it has
    /// no warm-up; and it drains, so that a worse policy does not lose its longest waits.
    ///
    /// # Errors
    /// If the format is not recognised.
    pub fn name_trace(
        &mut self,
        trace: &mut String,
        replay: &mut ReplayArgs,
        is_recorded: bool,
    ) -> anyhow::Result<()> {
        *trace = std::mem::take(&mut self.reading).trace(trace)?;
        if is_recorded && traces::traits(trace).has_workload_file {
            let mut reading = traces::Reading::default();
            reading.tables = true;
            *trace = reading.join(trace);
        }
        if traces::traits(trace).is_job_table {
            if !self.given.has("warm_up") {
                replay.warm_up = TimeArg(std::time::Duration::ZERO);
            }
            let has_end =
                replay.until.is_some() || traces::Reading::split(trace).1.length.is_some();
            self.drain |= !has_end && replay.autoscaling().is_none();
        }
        Ok(())
    }

    /// Fills in the preset, and the accounting if the user has named none.
    ///
    /// # Errors
    /// If options exclude each other, or one would have no effect under these policies.
    pub fn resolve(
        &mut self,
        trace: &str,
        policies: &[String],
        replay: &ReplayArgs,
        (accounting, ratio): (&mut AccountingName, UsageRatio),
    ) -> anyhow::Result<()> {
        self.batch.queueing()?;
        self.start = self.start.filter(|&start| start != InitialState::Recorded);
        let has_ratio = self.given.has("usage_ratio");
        let real = policies.iter().find(|it| real::is_named(it));
        if !self.given.has("accounting") {
            let is_asked = has_ratio || !self.band_ratio.is_empty() || self.preset.is_some();
            let reclaims = is_asked || is_of_google(trace) && real.is_none();
            *accounting = if reclaims { AccountingName::Reclaimed } else { AccountingName::Limits };
        }
        if let Some(name) = real {
            ensure!(!self.given.has("queue"), "--queue: {name} has its own queue");
            ensure!(replay.reclaim.is_none(), "--reclaim: {name} has no reclamation");
            ensure!(
                *accounting != AccountingName::Reclaimed,
                "--accounting: {name} has no reclamation; it takes limits or right-sized"
            );
        }
        let has_fixed_ratios = replay.reclaim.is_none() && *accounting != AccountingName::Limits;
        let takes_bands = has_fixed_ratios
            && *accounting == AccountingName::Reclaimed
            && replay.autoscaling().is_none();
        let names = |all: &[BandRatioArg], band| all.iter().any(|it| it.band == band);
        for (at, BandRatioArg { band, .. }) in self.band_ratio.iter().enumerate() {
            ensure!(
                !names(&self.band_ratio[..at], *band),
                "--band-ratio names {} twice",
                band.name()
            );
        }
        if let Some(Preset::Google2011) = self.preset.take() {
            self.decision_time.get_or_insert(GOOGLE_2011_DECISION_TIME.parse()?);
            self.spread = true;
            for text in GOOGLE_2011_RATIOS.into_iter().filter(|_| takes_bands && !has_ratio) {
                let fitted: BandRatioArg = text.parse()?;
                if !names(&self.band_ratio, fitted.band) {
                    self.band_ratio.push(fitted);
                }
            }
        }
        ensure!(
            self.schedulers.schedulers.is_none() || replay.master_away.is_none(),
            "--master-away does not go with --schedulers"
        );
        // The command on a report's page has the default ratio beside any accounting.
        ensure!(
            has_fixed_ratios || ratio == UsageRatio::GOOGLE_2011_SAMPLE,
            "--usage-ratio has no effect with --accounting limits or --reclaim"
        );
        ensure!(
            takes_bands || self.band_ratio.is_empty(),
            "--band-ratio needs --accounting reclaimed, without --reclaim, --scale and --auto-limits"
        );
        ensure!(
            replay.budget.is_none() || policies.iter().any(|it| it.ends_with(Options::OPTIMISED)),
            "--budget needs a policy whose name ends in {}",
            Options::OPTIMISED
        );
        ensure!(
            !self.drain || replay.autoscaling().is_none(),
            "--drain does not go with --scale and --auto-limits, whose two replays cover the same time"
        );
        ensure!(
            self.offered_load.iter().all(|load| load.0.0 > 0),
            "--offered-load has to be above 0"
        );
        Ok(())
    }

    /// Returns the options of a policy with this queue order and the reservations by band.
    ///
    /// # Errors
    /// If the policy cannot honour an option, or cannot on this workload.
    pub fn adapt(
        &self,
        mut options: Options,
        queue: QueueChoice,
        work: &Work,
    ) -> anyhow::Result<Options> {
        let (name, has_gangs) = (options.name(), work.recording.gangs);
        let is_kubernetes = matches!(options.policy.base, Base::Kube(_));
        if matches!(queue, QueueChoice::Order(QueueOrder::RoundRobin)) {
            ensure!(
                !is_kubernetes,
                "--queue round-robin: in a replay {name} has kube-scheduler's queue, which is FIFO"
            );
            ensure!(
                !has_gangs,
                "--queue round-robin: the gangs of a job log are tried in FIFO order"
            );
        }
        ensure!(
            !(is_kubernetes && matches!(options.policy.examine, Examine::Relaxed { .. })),
            "--sample: {name} samples by percentageOfNodesToScore, which kube:FILE can set"
        );
        ensure!(
            !self.spread || is_kubernetes || options.policy.weights.spread > 0.0,
            "--spread, which a --preset includes: {name} gives no weight to spreading"
        );
        ensure!(
            !has_gangs || !real::is_named(&name),
            "{name}: the trace has gangs, and kube-scheduler places one pod at a time"
        );
        real::check_cell(&name, &work.recording.cell)?;
        self.schedulers.check(&options, has_gangs)?;
        self.check_hooks(&options)?;
        self.batch.check(&options, &work.recording, self.schedulers.schedulers.is_some())?;
        options.queue = queue.for_policy(&options.policy);
        if !self.band_ratio.is_empty() {
            options.accounting = Accounting::Recorded;
        }
        Ok(options)
    }

    fn check_hooks(&self, options: &Options) -> anyhow::Result<()> {
        let Some(hooks) = options.policy.hooks() else { return Ok(()) };
        ensure!(
            self.schedulers.schedulers.is_none()
                && options.search_steps.is_none()
                && options.autoscaling.is_none(),
            "{}: hooks do not go with --schedulers, --scale, --auto-limits and the optimizer",
            options.name()
        );
        if let Some(place) = hooks.first_of(&["order", "schedule"]) {
            ensure!(
                self.batch.discipline.0.is_none(),
                "{place} takes the place of a --queue discipline"
            );
        }
        if let Some(place) = hooks.first_of(&["reserve", "peak"]) {
            ensure!(
                options.reclaim.is_some(),
                "{place} needs --reclaim, with which reservations follow usage"
            );
        }
        Ok(())
    }

    /// Changes the workload as all options ask, for policies with these adapted options. `ratio` is
    /// that of bands without their own, and the first policy's seed draws jobs and machines.
    ///
    /// # Errors
    /// If the offered load cannot be set, or the warm-up leaves nothing.
    pub fn prepare(
        &self,
        work: &mut Work,
        replay: &ReplayArgs,
        ratio: UsageRatio,
        policies: &[Options],
    ) -> anyhow::Result<()> {
        let first = policies.first().context("there is no policy")?;
        self.check(work, replay)?;
        if replay.machines_fail.is_some()
            && !work.recording.outside.iter().any(|it| matches!(it.what, What::Leave(_)))
        {
            work.warnings
                .push("the trace has no failures for --machines-fail to multiply".to_owned());
        }
        if real::is_named(first.policy.name())
            && is_of_google(&work.recording.source)
            && !self.given.has("accounting")
        {
            work.warnings.push("the real kube-scheduler was charged limits: give the policies that you compare it with --accounting limits too".to_owned());
        }
        replay.change(work, first.seed);
        work.scenario = self.scenario();
        work.scenario.queueing = self.batch.queueing()?;
        if self.spread {
            what_if::spread_jobs(&mut work.recording.cell);
        }
        if !self.band_ratio.is_empty() {
            work.has_band_ratios = true;
            let own = |band| self.band_ratio.iter().find(|it| it.band == band);
            what_if::reserve_by_band(&mut work.recording.cell, &|it| {
                own(it).map_or(ratio, |it| it.ratio)
            });
        }
        if let Some(FactorArg(load)) = self.offered_load.first() {
            work.set_offered_load(load.value(), first).context("--offered-load")?;
        }
        work.note_offered_load(policies)?;
        if self.drain {
            return Ok(());
        }
        if let Some(until) = replay.until {
            work.run_until(until.micros());
        }
        replay.check_window(work)
    }

    /// Returns the options of the only policy of a run, which may be `NAME+optimizer` or `recorded`.
    ///
    /// # Errors
    /// If there is no such policy, or the recorded scheduler is asked for something that it did not do.
    pub fn options_of(
        &self,
        trace: &str,
        replay: &ReplayArgs,
        args: &PolicyArgs,
    ) -> anyhow::Result<Options> {
        if args.policy != Scenario::RECORDED {
            let by_name =
                |name: &str| PolicyArgs { policy: name.to_owned(), ..args.clone() }.policy();
            return replay.options_of(&args.policy, by_name, args.accounting());
        }
        check_recorded(trace)?;
        let own = serde_json::to_value(self)?;
        let own = own.as_object().into_iter().flatten().map(|(id, _)| id.as_str());
        if let Some(id) = own.chain(NOT_RECORDED.into_iter().filter(|id| self.given.has(id))).next()
        {
            let option = if id == "discipline" { "queue" } else { id };
            bail!("--{} cannot change the --recorded schedule", option.replace('_', "-"));
        }
        // The policy is never asked, and the trace has no reservations.
        replay.options(Policy::by_name("best-fit")?, Accounting::Limits)
    }

    /// Adapts the options of the only policy of a run, and prepares the workload for it.
    ///
    /// # Errors
    /// As [`ScenarioArgs::adapt`] and [`ScenarioArgs::prepare`].
    pub fn prepare_one(
        &self,
        work: &mut Work,
        replay: &ReplayArgs,
        args: &PolicyArgs,
        options: Options,
    ) -> anyhow::Result<Options> {
        if args.policy == Scenario::RECORDED {
            work.scenario.is_recorded = true;
            replay.until.into_iter().for_each(|until| work.run_until(until.micros()));
            // A recording of any length can be described.
            let is_short = !self.given.has("warm_up") && replay.check_window(work).is_err();
            return Ok(Options {
                warm_up_us: if is_short { 0 } else { options.warm_up_us },
                ..options
            });
        }
        let options = Options { seed: args.seed, speed: args.speed(), ..options };
        let options = self.adapt(options, args.queue(), work)?;
        self.prepare(work, replay, args.usage_ratio.0, std::slice::from_ref(&options))?;
        Ok(options)
    }

    /// Returns the options that a report's heading does not state, as on the command line.
    #[must_use]
    pub fn changes(&self) -> String {
        let time = self.decision_time.map(|time| format!(" --decision-time {time}"));
        let ratios = self.band_ratio.iter().map(|ratio| format!(" --band-ratio {ratio}"));
        let spread = self.spread.then(|| " --spread".to_owned());
        time.into_iter().chain(spread).chain(ratios).collect::<String>()
            + &self.schedulers.changes()
            + &self.batch.changes()
    }

    /// Refuses what this workload cannot give, as far as that is known without replaying it.
    pub(crate) fn check(&self, work: &Work, replay: &ReplayArgs) -> anyhow::Result<()> {
        let history = &work.recording;
        let is_cut = !work.is_generated() && history.end_us >= replay.until_us();
        ensure!(
            !(is_cut && self.drain && traces::is_google_2011(&history.source)),
            "--drain needs the rows after --until, which say when tasks end"
        );
        ensure!(
            !is_cut || self.drain || !history.gangs || self.offered_load.is_empty(),
            "--offered-load changes the clock of a job log: add --drain, and --until chooses its jobs"
        );
        ensure!(
            self.offered_load.len() < 2,
            "--offered-load takes one value here; `experiments replay` takes several"
        );
        if !self.offered_load.is_empty() {
            work.check_offered_load(self.scenario().start).context("--offered-load")?;
        }
        // An offered load changes the length of a job log.
        if self.drain || history.gangs && !self.offered_load.is_empty() {
            return replay.check_samples(work.window_us());
        }
        replay.check_span(&history.source, work.window_until_us(replay.until.map(TimeArg::micros)))
    }

    fn scenario(&self) -> Scenario {
        let mut scenario = Scenario::default();
        if self.start == Some(InitialState::Empty) {
            scenario.start = Start::Empty;
        }
        scenario.drains = self.drain;
        scenario.decision_time = self.decision_time.map(Into::into).unwrap_or_default();
        scenario.schedulers = self.schedulers.schedulers();
        // Schedulers that take no time would never conflict.
        if scenario.schedulers.is_some() && self.decision_time.is_none() {
            scenario.decision_time = schedulers::DECISION_TIME;
        }
        scenario
    }
}
