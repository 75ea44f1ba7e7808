//! The GPU experiment: how much of a cell's GPUs each policy can allocate while tasks arrive,
//! before the free GPUs are of no use to anyone.
//!
//! In: [`GpuFlags`] and the trace that they name. Out: a [`GpuRun`], from which [`results`],
//! figures ([`crate::plot::arrivals`]) and [`page`] are made. The result is the same on any number
//! of threads.
//!
//! Source: Weng et al., "Beware of Fragmentation: Scheduling GPU-Sharing Workloads with
//! Fragmentation Gradient Descent" (USENIX ATC '23), figures 7 and 9a. [`fauxmaster::inflate`]
//! makes the arrivals.

pub mod output;
pub mod page;
pub mod report;
pub mod results;

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use anyhow::Context;
use fauxmaster::kube::config::find_policy;
use fauxmaster::{InflateError, InflateOptions, InflationPoint, inflate};
use scheduler::{Policy, UnknownPolicy};
use serde::{Deserialize, Serialize};
use traces::{Doctor, ReadOptions, Trace, TraceError};

use self::results::GpuResults;
use crate::manifest::Seeds;
use crate::presets::{Preset, Spec};
use crate::report::{Contents, Repeatable, STORED_FLAGS, StoredResults};
use crate::run::Progress;
use crate::study::runner::Runner;
use crate::threads::pairs;
use crate::trace_facts::TraceFacts;

/// GPU demand at which arrivals end, in percent of the cell's capacity: the paper's `tune` of 1.3.
pub const UNTIL_PERCENT: u32 = 130;

/// Number of seeds in the paper.
pub const SEEDS_OF_THE_PAPER: usize = 10;

/// Maximum number of seeds. A limit of this program: ten times the paper's.
pub const SEEDS_MAX: usize = 100;

/// Default policies: the paper's, one of Borg's and one of Kubernetes'.
const POLICIES: &str =
    "random-fit,dot-product,gpu-clustering,gpu-packing,gpu-best-fit,fgd,borg-hybrid,kube-default";

/// Flags that decide the results. `verify` reads them back from the manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields)]
pub struct GpuFlags {
    /// GPU trace to draw tasks from, such as openb:NODES,PODS
    #[arg(long, value_name = "TRACE")]
    pub trace: String,
    /// Placement policies to compare
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = POLICIES)]
    pub policies: Vec<String>,
    /// Number of seeds, each with different arrivals (the FGD paper uses 10)
    #[arg(long, value_name = "N", default_value_t = SEEDS_OF_THE_PAPER)]
    pub seeds: usize,
    /// First of the consecutive random seeds
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Skip and count invalid trace rows instead of failing
    #[arg(long)]
    pub lenient: bool,
}

/// Reason why there are no results.
#[derive(Debug, thiserror::Error)]
pub enum GpuError {
    /// The number of seeds is 0 or too large.
    #[error("--seeds {0} is not in 1..={SEEDS_MAX}")]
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
    /// The trace has no GPUs, or no tasks that ask for any.
    #[error(transparent)]
    Inflate(#[from] InflateError),
}

/// Flags that have been checked.
#[derive(Clone, Debug, PartialEq)]
pub struct GpuPlan {
    /// Flags as the user gave them.
    pub flags: GpuFlags,
    policies: Vec<Policy>,
}

impl GpuPlan {
    /// Checks the flags.
    ///
    /// # Errors
    /// If there are no seeds or too many, or a policy is unknown or named twice.
    pub fn new(flags: GpuFlags) -> Result<Self, GpuError> {
        if !(1..=SEEDS_MAX).contains(&flags.seeds) {
            return Err(GpuError::Seeds(flags.seeds));
        }
        let mut seen = BTreeSet::new();
        let mut policies = Vec::new();
        for name in &flags.policies {
            policies.push(find_policy(name)?);
            if !seen.insert(name) {
                return Err(GpuError::Twice(name.clone()));
            }
        }
        Ok(Self { flags, policies })
    }

    /// Returns the seeds as a manifest lists them.
    #[must_use]
    pub fn seeds(&self) -> Seeds {
        Seeds { base: self.flags.seed, trials: (0..self.flags.seeds).collect() }
    }
}

/// Outcome of the experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct GpuRun {
    /// Flags that the run follows from.
    pub flags: GpuFlags,
    /// Facts about the trace.
    pub trace: TraceFacts,
    /// Number of GPUs in the cell.
    pub gpu_count: u64,
    /// Outcome of each policy, in the order of the flags.
    pub rows: Vec<GpuRow>,
}

/// Outcome of a policy.
#[derive(Clone, Debug, PartialEq)]
pub struct GpuRow {
    /// Name of the policy.
    pub policy: String,
    /// For each seed, the state at every percent of GPU demand.
    pub by_seed: Vec<Vec<InflationPoint>>,
}

/// Reads the trace that the flags name.
///
/// # Errors
/// If the trace cannot be read, or has bad rows and `--lenient` is not given.
pub fn load(flags: &GpuFlags) -> Result<Trace, TraceError> {
    traces::load(&flags.trace, ReadOptions { lenient: flags.lenient })
}

/// Runs every policy with every seed, on `threads` threads or one per core.
///
/// # Errors
/// If the trace has no GPUs, or no tasks that ask for any.
pub fn run(
    plan: &GpuPlan,
    trace: &Trace,
    threads: Option<NonZeroUsize>,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> Result<GpuRun, GpuError> {
    let ran = Inflations { plan: plan.clone(), trace }.all(&Runner::new(threads, None)?, progress);
    Ok(ran.map_err(|error| {
        error.downcast::<InflateError>().expect("without a folder, only runs fail")
    })?)
}

/// A plan with its trace.
pub(crate) struct Inflations<T> {
    pub plan: GpuPlan,
    pub trace: T,
}

impl<T: Borrow<Trace> + Sync> Preset for Inflations<T> {
    /// The position of the policy, and the seed.
    type Part = (usize, u64);
    type Outcome = Vec<InflationPoint>;

    fn inputs(&self) -> (Spec, &str, Vec<String>) {
        let flags = &self.plan.flags;
        (Spec::Gpu(flags.clone()), &self.trace.borrow().sha256, flags.policies.clone())
    }

    fn name(&self, &(policy, _): &Self::Part) -> String {
        self.plan.policies[policy].name().to_owned()
    }

    fn run(&self, &(policy, seed): &Self::Part) -> anyhow::Result<Self::Outcome> {
        let policy = self.plan.policies[policy].clone();
        Ok(inflate(
            self.trace.borrow(),
            &InflateOptions { policy, seed, until_percent: UNTIL_PERCENT },
        )?)
    }
}

impl Repeatable for Inflations<Trace> {
    type Flags = GpuFlags;

    fn load(flags: GpuFlags) -> anyhow::Result<Self> {
        let plan = GpuPlan::new(flags).context(STORED_FLAGS)?;
        Ok(Self { trace: load(&plan.flags)?, plan })
    }

    fn doctor(&mut self) -> &mut Doctor {
        &mut self.trace.doctor
    }

    fn contents(
        &self,
        runner: &Runner<'_>,
        progress: &(dyn Fn(Progress<'_>) + Sync),
        stored: &StoredResults,
    ) -> anyhow::Result<Contents> {
        let run = self.all(runner, progress)?;
        Ok(output::contents(&run, &GpuResults::of(&run), stored.coded(&self.trace.doctor)))
    }
}

impl<T: Borrow<Trace> + Sync> Inflations<T> {
    pub(crate) fn all(
        &self,
        runner: &Runner<'_>,
        progress: &(dyn Fn(Progress<'_>) + Sync),
    ) -> anyhow::Result<GpuRun> {
        let (GpuPlan { flags, policies }, trace) = (&self.plan, self.trace.borrow());
        let seeds: Vec<u64> = (0..flags.seeds as u64).map(|n| flags.seed.wrapping_add(n)).collect();
        let inflated = runner.outcomes(self, &pairs(0..policies.len(), &seeds), progress)?;
        let rows = policies.iter().zip(inflated.chunks(seeds.len()));
        let rows = rows.map(|(policy, by_seed)| GpuRow {
            policy: policy.name().to_owned(),
            by_seed: by_seed.to_vec(),
        });
        let gpus = trace.cell.machines.iter().map(|machine| u64::from(machine.capacity.gpu_count));
        Ok(GpuRun {
            flags: flags.clone(),
            trace: TraceFacts::of(trace),
            gpu_count: gpus.sum(),
            rows: rows.collect(),
        })
    }
}
