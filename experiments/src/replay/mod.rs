//! The replay experiment: the same hours of a cell under several policies.
//!
//! In: [`ReplayFlags`] and the events of the trace that they name. Out: a [`ReplayRun`], from which
//! [`results`], figures ([`crate::plot::over_time`]) and [`page`] are made. The result is the same
//! on any number of threads.
//!
//! Every policy gets the recorded arrivals once. For the intervals it also gets several draws of as
//! many jobs, with replacement: one trace is one sample, however many tasks it has. All policies get
//! the same draws.

mod autoscaling;
pub mod output;
pub mod page;
pub mod results;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use fauxmaster::args::AccountingName;
use fauxmaster::replay::ReplayArgs;
use fauxmaster::work::Work;
use rayon::prelude::*;
use replay::{Options, Report, Unbalanced};
use scheduler::{Policy, UnknownPolicy, UsageRatio};
use serde::{Deserialize, Serialize};
use traces::ReadOptions;

use crate::manifest::Seeds;
use crate::plan::Ratio;
use crate::run::Progress;

/// Maximum number of draws. A limit of this program: beyond it an interval hardly narrows.
pub const SEEDS_MAX: usize = 100;

/// Flags that decide the results. `verify` reads them back from the manifest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, clap::Args)]
pub struct ReplayFlags {
    /// Trace to replay: google-2011-4h, which is bundled, google-2011:DIR, or another of `fauxmaster replay --help`
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h")]
    pub trace: String,
    /// Policies to compare; differences are to the first. The optimizer improves NAME+optimizer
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
}

impl ReplayPlan {
    /// Checks the flags.
    ///
    /// # Errors
    /// If there are too many draws, a policy is unknown or named twice, or an option of the replay
    /// is out of range.
    pub fn new(flags: ReplayFlags) -> Result<Self, ReplayError> {
        if flags.seeds > SEEDS_MAX {
            return Err(ReplayError::Seeds(flags.seeds));
        }
        let mut seen = BTreeSet::new();
        let mut options = Vec::new();
        for name in &flags.policies {
            let accounting = flags.accounting.at(flags.usage_ratio.get());
            let policy = Policy::by_name(name.strip_suffix(Options::OPTIMISED).unwrap_or(name))?;
            options.push(flags.replay.options_of(name, |_| Ok(policy), accounting)?);
            if !seen.insert(name) {
                return Err(ReplayError::Twice(name.clone()));
            }
        }
        Ok(Self { flags, options })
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
    /// Outcome of each policy, in the order of the flags.
    pub rows: Vec<ReplayRow>,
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
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(threads.map_or(0, NonZeroUsize::get)) // 0: one a core
        .build()?;
    let flags = &plan.flags;
    let draws: Vec<u64> = (0..=flags.seeds as u64).collect();
    let (done, total) = (AtomicUsize::new(0), plan.options.len() * draws.len());
    let one = |options: &Options, work: &Work, seed: u64| {
        let options_of_draw = Options { seed, ..options.clone() };
        let report = work.replay(&options_of_draw, &mut (), false, None)?;
        let done = done.fetch_add(1, Ordering::Relaxed) + 1;
        progress(Progress { done, total, row: &options.name() });
        Ok(report)
    };
    let by_draw: Result<Vec<Vec<Report>>, Unbalanced> = pool.install(|| {
        let of_draw = |&draw: &u64| {
            let seed = flags.seed.wrapping_add(draw);
            let mut work = work.clone();
            if draw > 0 {
                work.draw_jobs(seed);
            }
            flags.replay.change(&mut work, seed);
            plan.options.par_iter().map(|options| one(options, &work, seed)).collect()
        };
        draws.par_iter().map(of_draw).collect()
    });
    let mut rows: Vec<ReplayRow> = flags
        .policies
        .iter()
        .map(|policy| ReplayRow { policy: policy.clone(), reports: Vec::new() })
        .collect();
    for reports in by_draw? {
        rows.iter_mut().zip(reports).for_each(|(row, report)| row.reports.push(report));
    }
    Ok(ReplayRun { flags: flags.clone(), rows })
}
