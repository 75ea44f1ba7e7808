//! A comparison from end to end: runs a plan on a trace.
//!
//! In: a [`Plan`] and the trace that it names. Out: a [`Run`]. Trials run in parallel on threads of
//! their own, and the results are the same on any number of them.

use std::num::NonZeroUsize;

use fauxmaster::report::{CompactReport, MachineFill, PackReport};
use fauxmaster::{CompactError, CompactOptions, PackOptions, QueueChoice};
use scheduler::{Policy, QueueOrder, UnknownPolicy};
use traces::{ReadOptions, Trace, TraceError};

use crate::agreement::Agreement;
use crate::plan::{CompareFlags, Plan, Queue, Row};
use crate::run::{CompactFailure, Failure, Run, RunError, Runner, Watch, run};
use crate::runner::Pool;
use crate::trace_facts::TraceFacts;

/// Reason why a comparison has no results.
#[derive(Debug, thiserror::Error)]
pub enum CompareError {
    /// The threads cannot be started.
    #[error("cannot start threads")]
    Threads(#[from] rayon::ThreadPoolBuildError),
    /// The cases or recordings of kube-scheduler cannot be read.
    #[error("{0:#}")]
    Agreement(#[from] anyhow::Error),
    /// A row failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

/// Reads the trace that the flags name.
///
/// # Errors
/// If the trace cannot be read, or has bad rows and `--lenient` is not given.
pub fn load(flags: &CompareFlags) -> Result<Trace, TraceError> {
    traces::load(&flags.trace, ReadOptions { lenient: flags.lenient })
}

/// Runs the plan on the trace, with `threads` threads or one per core.
///
/// # Errors
/// If a row cannot be packed or compacted.
pub fn compare(
    plan: Plan,
    trace: &Trace,
    threads: Option<NonZeroUsize>,
    watch: Watch<'_>,
) -> Result<Run, CompareError> {
    let pool = Pool::new(threads)?;
    let agreement = Agreement::of(&plan.flags.kube_cases, &plan.flags.kube_decisions)?;
    let laboratory = Laboratory { trace, flags: plan.flags.clone() };
    let run = pool.install(|| run(plan, TraceFacts::of(trace), &laboratory, watch))?;
    Ok(Run { agreement, ..run })
}

/// Trace with the flags that all rows share.
#[derive(Debug)]
struct Laboratory<'t> {
    trace: &'t Trace,
    flags: CompareFlags,
}

impl Runner for Laboratory<'_> {
    fn compact(
        &self,
        row: &Row,
        clones: Option<usize>,
        on_trial: &(dyn Fn(usize) + Sync),
    ) -> Result<CompactReport, CompactFailure> {
        let policy = policy(row).map_err(|error| CompactFailure::Other(Box::new(error)))?;
        let options = CompactOptions {
            accounting: row.accounting,
            queue: queue(row),
            trials: self.flags.trials,
            clones,
            pending_allowance: self.flags.pending_allowance,
            ..CompactOptions::new(policy, self.flags.seed)
        };
        fauxmaster::compact(self.trace, &options, on_trial).map_err(|error| match error {
            CompactError::DoesNotFit { clones, .. } => {
                CompactFailure::DoesNotFit { clones, why: Box::new(error) }
            }
            CompactError::Nothing | CompactError::Allowance(_) => {
                CompactFailure::Other(Box::new(error))
            }
        })
    }

    fn pack(&self, row: &Row) -> Result<(PackReport, Vec<MachineFill>), Failure> {
        let options = PackOptions {
            accounting: row.accounting,
            queue: queue(row),
            ..PackOptions::new(policy(row)?, self.flags.seed)
        };
        let packing = fauxmaster::pack(self.trace, &options)?;
        Ok((packing.report, packing.machines))
    }
}

fn policy(row: &Row) -> Result<Policy, UnknownPolicy> {
    fauxmaster::internal::find_policy(&row.policy)
}

fn queue(row: &Row) -> QueueChoice {
    match row.queue {
        Queue::RoundRobin => QueueChoice::Order(QueueOrder::RoundRobin),
        Queue::Own => QueueChoice::Policy,
    }
}
