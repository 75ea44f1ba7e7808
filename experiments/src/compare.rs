//! A comparison from end to end: runs a plan on a trace.
//!
//! In: a [`Plan`] and the trace that it names. Out: a [`Run`]. Trials run in parallel on threads of
//! their own, and the results are the same on any number of them.

use std::borrow::Borrow;
use std::num::NonZeroUsize;

use fauxmaster::internal::find_policy;
use fauxmaster::report::{CompactReport, MachineFill, PackReport};
use fauxmaster::{CompactError, CompactOptions, PackOptions, QueueChoice};
use scheduler::QueueOrder;
use serde::{Deserialize, Serialize};
use traces::{ReadOptions, Trace, TraceError};

use crate::agreement::Agreement;
use crate::plan::{CompareFlags, Plan, Queue, Row, TableKind};
use crate::presets::{Preset, Spec};
use crate::run::{CompactFailure, Failure, Run, RunError, Runner, Watch, in_turn, run};
use crate::study::runner::{Pending, Runner as Runs};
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
    Laboratory { trace, plan }.compare(&Runs::new(threads, None)?, watch)
}

/// A plan with its trace.
#[derive(Debug)]
pub(crate) struct Laboratory<T> {
    pub trace: T,
    pub plan: Plan,
}

/// A run, by the position of its row among all of the plan.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    /// On so many copies of the cell, or as many as it needs.
    Compact(usize, Option<usize>),
    Pack(usize),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "'de: 'static"))]
pub(crate) enum Outcome {
    Compacted(CompactReport),
    /// The copies that were too few, and the error.
    DoesNotFit(usize, String),
    Packed(PackReport, Vec<MachineFill>),
}

impl<T: Borrow<Trace> + Sync> Laboratory<T> {
    /// Runs the plan. [`pending`] tells whether it has failed only because other processes have runs.
    pub(crate) fn compare(&self, runs: &Runs<'_>, watch: Watch<'_>) -> Result<Run, CompareError> {
        let flags = &self.plan.flags;
        let agreement = Agreement::of(&flags.kube_cases, &flags.kube_decisions)?;
        if runs.delegates() {
            self.run_ahead(runs)?;
        }
        let (facts, rows) = (TraceFacts::of(self.trace.borrow()), Rows { laboratory: self, runs });
        Ok(Run { agreement, ..run(self.plan.clone(), facts, &rows, watch)? })
    }

    /// Has the runs done side by side that [`run`] will ask for one by one: all, unless a row needs more copies of the
    /// cell than the first of its table.
    fn run_ahead(&self, runs: &Runs<'_>) -> anyhow::Result<()> {
        let Plan { tables, sweep, .. } = &self.plan;
        let mut parts: Vec<Part> = Vec::new();
        let tables: Vec<_> = tables.iter().filter(|it| !it.rows.is_empty()).collect();
        let first = |rows: &[Row]| self.position(&rows[in_turn(rows)[0]]);
        parts.extend(tables.iter().map(|table| Part::Compact(first(&table.rows), None)));
        parts.extend(
            tables.iter().flat_map(|it| &it.rows).map(|row| Part::Pack(self.position(row))),
        );
        let mut others = Vec::new();
        for (table, outcome) in tables.iter().zip(runs.outcomes(self, &parts, &|_| ())?) {
            let Outcome::Compacted(report) = outcome else { return Ok(()) };
            let rows = table
                .rows
                .iter()
                .map(|row| self.position(row))
                .filter(|&it| it != first(&table.rows));
            let sweep =
                sweep.iter().flat_map(|it| &it.rows).filter(|_| table.kind == TableKind::Reclaimed);
            let rows = rows.chain(sweep.map(|row| self.position(row)));
            others.extend(rows.map(|row| Part::Compact(row, Some(report.clones))));
        }
        runs.outcomes(self, &others, &|_| ()).map(drop)
    }

    fn rows(&self) -> impl Iterator<Item = &Row> {
        let Plan { tables, sweep, .. } = &self.plan;
        tables.iter().flat_map(|it| &it.rows).chain(sweep.iter().flat_map(|it| &it.rows))
    }

    fn position(&self, row: &Row) -> usize {
        self.rows().position(|it| it == row).expect("the row is of the plan")
    }

    fn row(&self, (Part::Compact(at, _) | Part::Pack(at)): Part) -> &Row {
        self.rows().nth(at).expect("the part is of the plan")
    }

    fn run_part(&self, part: Part, on_trial: &(dyn Fn(usize) + Sync)) -> anyhow::Result<Outcome> {
        let (row, flags, trace) = (self.row(part), &self.plan.flags, self.trace.borrow());
        let (policy, accounting, queue) = (find_policy(&row.policy)?, row.accounting, queue(row));
        let Part::Compact(_, clones) = part else {
            let options = PackOptions { accounting, queue, ..PackOptions::new(policy, flags.seed) };
            let packing = fauxmaster::pack(trace, &options)?;
            return Ok(Outcome::Packed(packing.report, packing.machines));
        };
        let options = CompactOptions {
            accounting,
            queue,
            trials: flags.trials,
            clones,
            pending_allowance: flags.pending_allowance,
            ..CompactOptions::new(policy, flags.seed)
        };
        match fauxmaster::compact(trace, &options, on_trial) {
            Err(error @ CompactError::DoesNotFit { clones, .. }) => {
                Ok(Outcome::DoesNotFit(clones, error.to_string()))
            }
            report => Ok(Outcome::Compacted(report?)),
        }
    }
}

impl<T: Borrow<Trace> + Sync> Preset for Laboratory<T> {
    type Part = Part;
    type Outcome = Outcome;

    fn inputs(&self) -> (Spec, &str, Vec<String>) {
        let policies = self.rows().map(|row| row.policy.clone()).collect();
        (Spec::Compare(self.plan.flags.clone()), &self.trace.borrow().sha256, policies)
    }

    fn name(&self, part: &Part) -> String {
        let verb = if matches!(part, Part::Pack(_)) { "packing" } else { "compacting" };
        format!("{verb} {}", self.row(*part).id())
    }

    fn run(&self, part: &Part) -> anyhow::Result<Outcome> {
        self.run_part(*part, &|_| ())
    }
}

/// Gets each row from the runner when its turn comes, so that here nothing else runs while a packing is timed.
struct Rows<'a, T> {
    laboratory: &'a Laboratory<T>,
    runs: &'a Runs<'a>,
}

impl<T: Borrow<Trace> + Sync> Rows<'_, T> {
    fn outcome(&self, part: Part, on_trial: &(dyn Fn(usize) + Sync)) -> Result<Outcome, Failure> {
        let run = |part: &Part| self.laboratory.run_part(*part, on_trial);
        let outcomes = self.runs.outcomes_by(self.laboratory, &[part], &|_| (), run);
        Ok(outcomes
            .map_err(anyhow::Error::reallocate_into_boxed_dyn_error_without_backtrace)?
            .remove(0))
    }
}

impl<T: Borrow<Trace> + Sync> Runner for Rows<'_, T> {
    fn compact(
        &self,
        row: &Row,
        clones: Option<usize>,
        on_trial: &(dyn Fn(usize) + Sync),
    ) -> Result<CompactReport, CompactFailure> {
        let part = Part::Compact(self.laboratory.position(row), clones);
        match self.outcome(part, on_trial).map_err(CompactFailure::Other)? {
            Outcome::Compacted(report) => Ok(report),
            Outcome::DoesNotFit(clones, why) => {
                Err(CompactFailure::DoesNotFit { clones, why: why.into() })
            }
            Outcome::Packed(..) => unreachable!("a compaction was asked for"),
        }
    }

    fn pack(&self, row: &Row) -> Result<(PackReport, Vec<MachineFill>), Failure> {
        match self.outcome(Part::Pack(self.laboratory.position(row)), &|_| ())? {
            Outcome::Packed(report, machines) => Ok((report, machines)),
            Outcome::Compacted(_) | Outcome::DoesNotFit(..) => {
                unreachable!("a packing was asked for")
            }
        }
    }
}

/// Returns the error of a comparison as that of the runner, if it is one.
pub(crate) fn pending(error: CompareError) -> anyhow::Error {
    match error {
        CompareError::Agreement(error) => error,
        CompareError::Run(
            RunError::Compact { source: CompactFailure::Other(source), .. }
            | RunError::Pack { source, .. },
        ) if source.is::<Pending>() => {
            source.downcast::<Pending>().map_or_else(|it| anyhow::anyhow!(it), |it| (*it).into())
        }
        CompareError::Threads(_) | CompareError::Run(_) => error.into(),
    }
}

fn queue(row: &Row) -> QueueChoice {
    match row.queue {
        Queue::RoundRobin => QueueChoice::Order(QueueOrder::RoundRobin),
        Queue::Own => QueueChoice::Policy,
    }
}
