//! The replay experiment: the same hours of a cell under several policies.
//!
//! In: [`ReplayFlags`] and the events of the trace that they name. Out: a [`ReplayRun`], from which
//! [`results`], figures ([`crate::plot::over_time`]) and [`page`] are made. The result is the same
//! on any number of threads.
//!
//! Every policy gets the recorded arrivals once. For the confidence intervals it also gets bootstrap
//! resamples of the jobs, because one trace is one sample, however many tasks it has. All policies get
//! the same resamples and the same machines, at each offered load.

mod autoscaling;
pub mod effects;
pub(crate) mod explore;
pub mod output;
pub mod page;
pub mod results;
pub(crate) mod table;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use fauxmaster::args::{AccountingName, QueueName};
use fauxmaster::replay::{FactorArg, ReplayArgs};
use fauxmaster::scenario::{ScenarioArgs, check_recorded};
use fauxmaster::work::Work;
use rayon::prelude::*;
use replay::{Options, Report, Scenario, Unbalanced};
use scheduler::{Accounting, Policy, UnknownPolicy, UsageRatio};
use serde::{Deserialize, Serialize};
use traces::ReadOptions;

use crate::manifest::Seeds;
use crate::plan::Ratio;
use crate::run::Progress;
use crate::runner::{Pool, counter, pairs};

/// Maximum number of draws. A limit of this program: beyond it an interval hardly narrows.
pub const SEEDS_MAX: usize = 100;

/// Flags that decide the results. `verify` reads them back from the manifest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, clap::Args)]
pub struct ReplayFlags {
    /// Trace to replay: a path, or FORMAT:PATH; --help lists the formats
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h", long_help = traces::Format::help())]
    pub trace: String,
    /// Policies to compare; differences are to the first. The optimizer improves NAME+optimizer. For Google's
    /// trace, its own scheduler is always shown as `recorded`
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        default_value = "borg-hybrid,kube-default,best-fit"
    )]
    pub policies: Vec<String>,
    /// Number of bootstrap resamples of the arriving jobs, for the confidence intervals
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub seeds: usize,
    /// Seed of all random numbers; each resample derives its own from it
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The resources that a task is charged for
    #[arg(long, value_enum, default_value_t = AccountingName::Reclaimed)]
    pub accounting: AccountingName,
    /// Reservation as a share of the limit, by resource
    #[arg(long, value_name = "cpu=R,ram=R", default_value_t = Ratio::from(UsageRatio::GOOGLE_2011_SAMPLE))]
    pub usage_ratio: Ratio,
    /// Skip and count bad rows of the trace instead of refusing it
    #[arg(long)]
    pub lenient: bool,
    /// Options of the replay itself.
    #[command(flatten)]
    #[serde(flatten)]
    pub replay: ReplayArgs,
}

/// All that decides the results. A manifest that lacks a setting means its default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, clap::Args)]
#[command(mut_arg("queue", fauxmaster::scenario::DisciplineArg::extend))]
#[non_exhaustive]
pub struct ReplaySettings {
    /// How the replays begin and end.
    #[command(flatten)]
    #[serde(flatten)]
    pub scenario: ScenarioArgs,
    /// Trace, policies and seeds.
    #[command(flatten)]
    #[serde(flatten)]
    pub flags: ReplayFlags,
    /// Order of the queue within a priority, for all policies [default: policy]
    #[arg(long, value_enum)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueName>,
    /// Also write explore.html: two policies side by side under a time slider, with their machines, queues and preemptions
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub explore: bool,
}

impl From<ReplayFlags> for ReplaySettings {
    fn from(flags: ReplayFlags) -> Self {
        Self { scenario: ScenarioArgs::default(), flags, queue: None, explore: false }
    }
}

impl ReplaySettings {
    /// Fills in the defaults of a command line that depend on the trace.
    ///
    /// # Errors
    /// As [`ScenarioArgs::resolve`].
    pub fn resolved(mut self) -> anyhow::Result<Self> {
        let ReplayFlags { trace, policies, replay, accounting, usage_ratio, .. } = &mut self.flags;
        self.scenario.name_trace(
            trace,
            replay,
            policies.iter().any(|it| it == Scenario::RECORDED),
        )?;
        self.scenario.resolve(trace, policies, replay, (accounting, usage_ratio.get()))?;
        Ok(self)
    }
}

/// Reason why there are no results.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// There are too many draws.
    #[error("--seeds {0} is not in 0..={SEEDS_MAX}")]
    Seeds(usize),
    /// A policy does not exist.
    #[error("--policies")]
    UnknownPolicy(#[from] UnknownPolicy),
    /// A policy is named twice.
    #[error("--policies names {0} twice")]
    Twice(String),
    /// The threads cannot be started.
    #[error("cannot start threads")]
    Threads(#[from] rayon::ThreadPoolBuildError),
    /// An option of the replay is out of range.
    #[error("{0:#}")]
    Options(#[from] anyhow::Error),
    /// The replay lost tasks.
    #[error(transparent)]
    Unbalanced(#[from] Unbalanced),
}

/// Flags that have been checked.
#[derive(Clone, Debug)]
pub struct ReplayPlan {
    /// Flags as the user gave them.
    pub flags: ReplayFlags,
    /// The options of each policy.
    options: Vec<Options>,
    scenario: ScenarioArgs,
    queue: Option<QueueName>,
    explore: bool,
}

impl ReplayPlan {
    /// Checks the flags.
    ///
    /// # Errors
    /// If there are too many draws, a policy is unknown or named twice, or an option of the replay
    /// is out of range.
    pub fn new(flags: ReplayFlags) -> Result<Self, ReplayError> {
        Self::of(flags.into())
    }

    /// Checks all settings.
    ///
    /// # Errors
    /// As [`ReplayPlan::new`].
    pub fn of(settings: ReplaySettings) -> Result<Self, ReplayError> {
        let ReplaySettings { mut scenario, flags, queue, explore } = settings;
        if explore && flags.replay.autoscaling().is_some() {
            return Err(
                anyhow::anyhow!("--explore does not go with --scale and --auto-limits").into()
            );
        }
        scenario.offered_load.sort_by_key(|load| load.0.0);
        scenario.offered_load.dedup();
        if flags.seeds > SEEDS_MAX {
            return Err(ReplayError::Seeds(flags.seeds));
        }
        let mut seen = BTreeSet::new();
        let mut options = Vec::new();
        for name in &flags.policies {
            if name == Scenario::RECORDED {
                check_recorded(&flags.trace)?;
                continue;
            }
            let accounting = flags.accounting.at(flags.usage_ratio.get());
            let policy = Policy::by_name(name.strip_suffix(Options::OPTIMISED).unwrap_or(name))?;
            options.push(flags.replay.options_of(name, |_| Ok(policy), accounting)?);
            if !seen.insert(name) {
                return Err(ReplayError::Twice(name.clone()));
            }
        }
        if options.is_empty() {
            return Err(anyhow::anyhow!(
                "--policies names no policy to compare with the recorded schedule"
            )
            .into());
        }
        Ok(Self { flags, options, scenario, queue, explore })
    }

    pub(crate) fn settings(&self) -> ReplaySettings {
        ReplaySettings {
            scenario: self.scenario.clone(),
            flags: self.flags.clone(),
            queue: self.queue,
            explore: self.explore,
        }
    }

    pub(crate) fn read(&self) -> anyhow::Result<Work> {
        self.flags
            .replay
            .read_unchecked(&self.flags.trace, ReadOptions { lenient: self.flags.lenient })
    }

    /// Replays the trace's own schedule, if it has one, with the trace unchanged.
    fn recorded(&self, work: &Work) -> Result<Option<Report>, Unbalanced> {
        let Options { policy, accounting, never_ran, warm_up_us, sample_every_us, .. } =
            self.options[0].clone();
        // Stranded resources and the offered load need an accounting, which the trace lacks.
        let is_known = accounting != Accounting::Recorded && self.scenario.band_ratio.is_empty();
        let accounting = if is_known { accounting } else { Accounting::Limits };
        let options =
            Options { never_ran, warm_up_us, sample_every_us, ..Options::new(policy, accounting) };
        let replay = || {
            let mut work = work.clone();
            work.scenario.is_recorded = true;
            work.replay(&options, &mut (), false, None)
        };
        traces::traits(&self.flags.trace).has_decisions.then(replay).transpose()
    }

    /// Returns the workload of a resample at an offered load, and the options of each policy for it.
    fn prepare(
        &self,
        work: &Work,
        load: Option<FactorArg>,
        draw: u64,
    ) -> anyhow::Result<(Work, Vec<Options>)> {
        let (seed, queue) =
            (self.flags.seed.wrapping_add(draw), self.queue.unwrap_or(QueueName::Policy));
        let (mut work, mut scenario) = (work.clone(), self.scenario.clone());
        scenario.offered_load = load.into_iter().collect();
        let adapt = |options: &Options| {
            scenario.adapt(Options { seed, ..options.clone() }, queue.into(), &work)
        };
        let options = self.options.iter().map(adapt).collect::<anyhow::Result<Vec<_>>>()?;
        if draw > 0 {
            work.draw_jobs(seed);
        }
        scenario.prepare(&mut work, &self.flags.replay, self.flags.usage_ratio.get(), &options)?;
        Ok((work, options))
    }

    /// Returns the seeds as a manifest lists them. Number 0 is the recorded arrivals.
    #[must_use]
    pub fn seeds(&self) -> Seeds {
        Seeds { base: self.flags.seed, trials: (0..=self.flags.seeds).collect() }
    }
}

/// Outcome of the experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplayRun {
    /// Flags that the run follows from.
    pub flags: ReplayFlags,
    /// Outcome of each policy, in the order of the flags, at the highest offered load.
    pub rows: Vec<ReplayRow>,
    /// The same for each offered load that was asked for, ascending, or for the trace's own.
    pub loads: Vec<(Option<f64>, Vec<ReplayRow>)>,
    /// The trace's own schedule, if it has one.
    pub recorded: Option<Report>,
    /// Whether further runs are independent replications of a model, and not bootstrap resamples.
    pub is_generated: bool,
}

/// Outcome of a policy.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplayRow {
    /// Name of the policy.
    pub policy: String,
    /// The replay with the recorded arrivals, and then that of each draw.
    pub reports: Vec<Report>,
}

/// Reads the events of the trace that the flags name.
///
/// # Errors
/// If the trace cannot be read, or has bad rows and `--lenient` is not given.
pub fn load(flags: &ReplayFlags) -> anyhow::Result<Work> {
    flags.replay.read(&flags.trace, ReadOptions { lenient: flags.lenient })
}

/// Runs every policy with every draw, on `threads` threads or one per core.
///
/// # Errors
/// If a replay loses tasks, which would be an error of this program.
pub fn run(
    plan: &ReplayPlan,
    work: &Work,
    threads: Option<NonZeroUsize>,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> Result<ReplayRun, ReplayError> {
    let mut loads: Vec<_> = plan.scenario.offered_load.iter().copied().map(Some).collect();
    loads.resize(loads.len().max(1), None);
    let draws: Vec<u64> = (0..=plan.flags.seeds as u64).collect();
    // All policies share the workload of a load and a draw.
    let workloads = pairs(loads.iter().copied(), &draws);
    let done = counter(workloads.len() * plan.options.len(), progress);
    let replayed = Pool::new(threads)?.each(&workloads, |&(load, draw)| {
        let (work, options) = plan.prepare(work, load, draw)?;
        let one = |options: &Options| {
            Ok(work.replay(options, &mut (), false, None).inspect(|_| done(&options.name()))?)
        };
        options.par_iter().map(one).collect::<Result<Vec<Report>, ReplayError>>()
    });
    let replayed = replayed.into_iter().collect::<Result<Vec<_>, _>>()?;
    let loads = loads.into_iter().zip(replayed.chunks(draws.len())).map(|(load, by_draw)| {
        let row = |(index, options): (usize, &Options)| ReplayRow {
            policy: options.name(),
            reports: by_draw.iter().map(|reports| reports[index].clone()).collect(),
        };
        (
            load.map(|load| load.0.value()),
            plan.options.iter().enumerate().map(row).collect::<Vec<_>>(),
        )
    });
    let loads: Vec<_> = loads.collect();
    Ok(ReplayRun {
        flags: plan.flags.clone(),
        rows: loads[loads.len() - 1].1.clone(),
        loads,
        recorded: plan.recorded(work)?,
        is_generated: work.is_generated(),
    })
}
