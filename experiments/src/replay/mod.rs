//! The replay experiment: the same hours of a cell under several policies.
//!
//! In: a [`ReplayDesign`] and the events of the trace that it names. Out: a [`ReplayRun`], from which
//! [`results`], figures ([`crate::plot::over_time`]) and [`page`] are made. The result is the same
//! on any number of threads.
//!
//! Every policy gets the recorded arrivals once. For the confidence intervals it also gets bootstrap
//! resamples of the jobs, because one trace is one sample, however many tasks it has. All policies get
//! the same resamples and the same machines, at each offered load.

mod autoscaling;
pub(crate) mod design;
pub mod effects;
pub(crate) mod explore;
pub mod output;
pub mod page;
pub mod results;
pub(crate) mod table;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use fauxmaster::internal::{Run, RunConfig, find_policy};
use fauxmaster::replay::FactorArg;
use fauxmaster::scenario::check_recorded;
use fauxmaster::work::Work;
use rayon::prelude::*;
use replay::{Options, Report, Scenario, Unbalanced};
use scheduler::{Accounting, UnknownPolicy};

use self::design::ReplayDesign;
#[doc(hidden)]
pub use crate::compat::{ReplayFlags, ReplaySettings, load};
use crate::manifest::Seeds;
use crate::run::Progress;
use crate::runner::{Pool, counter, pairs};

/// Maximum number of draws. A limit of this program: beyond it an interval hardly narrows.
pub const SEEDS_MAX: usize = 100;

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
    design: ReplayDesign,
    /// The run of the first policy, and the options of each.
    run: Run,
    options: Vec<Options>,
}

impl ReplayPlan {
    /// Checks the policies of a design that is resolved.
    pub(crate) fn of_design(mut design: ReplayDesign) -> Result<Self, ReplayError> {
        if design.seeds > SEEDS_MAX {
            return Err(ReplayError::Seeds(design.seeds));
        }
        design.config.offered_load.sort_by_key(|load| load.0.0);
        design.config.offered_load.dedup();
        let run = design.config.clone().unchecked(&design.policies);
        let mut seen = BTreeSet::new();
        let mut options = Vec::new();
        for name in &design.policies {
            if name == Scenario::RECORDED {
                check_recorded(&run.trace)?;
                continue;
            }
            find_policy(name.strip_suffix(Options::OPTIMISED).unwrap_or(name))?;
            options.push(run.with_policy(name).options(None)?);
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
        Ok(Self { flags: (&design).into(), design, run, options })
    }

    pub(crate) const fn design(&self) -> &ReplayDesign {
        &self.design
    }

    /// Returns what all policies share.
    pub(crate) const fn shared(&self) -> &Run {
        &self.run
    }

    /// Replays the trace's own schedule, if it has one, with the trace unchanged.
    fn recorded(&self, work: &Work) -> Result<Option<Report>, Unbalanced> {
        let Options { policy, accounting, never_ran, warm_up_us, sample_every_us, .. } =
            self.options[0].clone();
        // Stranded resources and the offered load need an accounting, which the trace lacks.
        let accounting =
            if accounting == Accounting::Recorded { Accounting::Limits } else { accounting };
        let options =
            Options { never_ran, warm_up_us, sample_every_us, ..Options::new(policy, accounting) };
        let replay = || {
            let mut work = work.clone();
            work.scenario.is_recorded = true;
            work.replay(&options, &mut (), false, None)
        };
        traces::traits(&self.run.trace).has_decisions.then(replay).transpose()
    }

    /// Returns the workload of a resample at an offered load, and the options of each policy for it.
    fn prepare(
        &self,
        work: &Work,
        load: Option<FactorArg>,
        draw: u64,
    ) -> anyhow::Result<(Work, Vec<Options>)> {
        let (seed, mut work) = (self.flags.seed.wrapping_add(draw), work.clone());
        let options: Vec<Options> =
            self.options.iter().map(|options| Options { seed, ..options.clone() }).collect();
        if draw > 0 {
            work.draw_jobs(seed);
        }
        let config =
            RunConfig { offered_load: load.into_iter().collect(), ..RunConfig::clone(&self.run) };
        config.unchecked(&self.design.policies).prepare_for(&mut work, &options)?;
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
    let mut loads: Vec<_> = plan.run.offered_load.iter().copied().map(Some).collect();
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
