//! A comparison from end to end: runs a plan on a trace.
//!
//! In: a [`Plan`] and the trace that it names. Out: a [`Run`]. Trials run in parallel on threads of
//! their own, and the results are the same on any number of them.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::mpsc;

use anyhow::Context;
use fauxmaster::kube::config::find_policy;
use fauxmaster::report::{CompactReport, MachineFill, PackReport};
use fauxmaster::{CompactError, CompactOptions, PackOptions, QueueChoice};
use scheduler::QueueOrder;
use serde::{Deserialize, Serialize};
use traces::{Doctor, ReadOptions, Trace, TraceError};

use crate::agreement::Agreement;
use crate::plan::{CompareFlags, Plan, Queue, Row};
use crate::presets::{Preset, Spec};
use crate::report::{Contents, Repeatable, STORED_FLAGS, StoredResults};
use crate::results::Results;
use crate::run::{CompactFailure, Failure, Progress, Run, RunError, Runner, Watch, run};
use crate::study::runner::Runner as Runs;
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Part {
    /// On so many copies of the cell, or as many as it needs.
    Compact(usize, Option<usize>),
    Pack(usize),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "'de: 'static"))]
pub(crate) enum Outcome {
    Compacted(CompactReport),
    /// The copies that were too few, and the error.
    DoesNotFit(usize, String),
    Packed(PackReport, Vec<MachineFill>),
}

impl<T: Borrow<Trace> + Sync> Laboratory<T> {
    /// Runs the plan. Here each row has its turn, so that nothing else runs while a packing is timed.
    pub(crate) fn compare(&self, runs: &Runs<'_>, watch: Watch<'_>) -> Result<Run, CompareError> {
        let (flags, facts) = (&self.plan.flags, TraceFacts::of(self.trace.borrow()));
        let agreement = Agreement::of(&flags.kube_cases, &flags.kube_decisions)?;
        let known = if runs.delegates() { self.in_rounds(runs, &facts)? } else { BTreeMap::new() };
        let outcome = |part, on_trial: OnTrial<'_>| match known.get(&part) {
            Some(outcome) => Ok(outcome.clone()),
            None => Ok(runs
                .outcomes_by(self, &[part], &|_| (), |_| self.run_part(part, on_trial))?
                .remove(0)),
        };
        Ok(Run { agreement, ..run(self.plan.clone(), facts, &Rows(self, &outcome), watch)? })
    }

    /// Has all runs done side by side by other processes. Which ones are needed depends on the copies of the cell that
    /// others have needed, so each round goes through the plan as if all new runs fitted, and asks for these.
    fn in_rounds(
        &self,
        runs: &Runs<'_>,
        facts: &TraceFacts,
    ) -> anyhow::Result<BTreeMap<Part, Outcome>> {
        const UNKNOWN: usize = usize::MAX;
        let mut known: BTreeMap<Part, Outcome> = BTreeMap::new();
        loop {
            let (ask, asked) = mpsc::channel();
            let guess = |part, _: OnTrial<'_>| {
                let guessed = || match part {
                    Part::Compact(_, clones) => Outcome::Compacted(CompactReport {
                        clones: clones.unwrap_or(UNKNOWN),
                        ..Default::default()
                    }),
                    Part::Pack(_) => Outcome::Packed(
                        PackReport::default(),
                        vec![MachineFill { cpu: 0.0, ram: 0.0 }],
                    ),
                };
                if !known.contains_key(&part) && !matches!(part, Part::Compact(_, Some(UNKNOWN))) {
                    ask.send(part)?;
                }
                Ok(known.get(&part).cloned().unwrap_or_else(guessed))
            };
            run(self.plan.clone(), facts.clone(), &Rows(self, &guess), Watch::progress(&|_| ()))?;
            let parts = fauxmaster::metrics::distinct(asked.try_iter());
            if parts.is_empty() {
                return Ok(known);
            }
            let outcomes = runs.outcomes(self, &parts, &|_| ())?;
            known.extend(parts.into_iter().zip(outcomes));
        }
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

impl Repeatable for Laboratory<Trace> {
    type Flags = CompareFlags;

    fn load(flags: CompareFlags) -> anyhow::Result<Self> {
        let plan = Plan::new(flags).context(STORED_FLAGS)?;
        Ok(Self { trace: load(&plan.flags)?, plan })
    }

    fn doctor(&mut self) -> &mut Doctor {
        &mut self.trace.doctor
    }

    fn contents(
        &self,
        runner: &Runs<'_>,
        progress: &(dyn Fn(Progress<'_>) + Sync),
        stored: &StoredResults,
    ) -> anyhow::Result<Contents> {
        let run = self.compare(runner, Watch::progress(progress))?;
        Ok(crate::output::contents(&Results::of(&run), stored.coded(&self.trace.doctor)))
    }
}

type OnTrial<'a> = &'a (dyn Fn(usize) + Sync);

/// The rows of a plan, whose outcomes a function gives.
struct Rows<'a, T>(
    &'a Laboratory<T>,
    &'a (dyn Fn(Part, OnTrial<'_>) -> anyhow::Result<Outcome> + Sync),
);

impl<T> Rows<'_, T> {
    fn outcome(&self, part: Part, on_trial: OnTrial<'_>) -> Result<Outcome, Failure> {
        self.1(part, on_trial)
            .map_err(anyhow::Error::reallocate_into_boxed_dyn_error_without_backtrace)
    }
}

impl<T: Borrow<Trace> + Sync> Runner for Rows<'_, T> {
    fn compact(
        &self,
        row: &Row,
        clones: Option<usize>,
        on_trial: &(dyn Fn(usize) + Sync),
    ) -> Result<CompactReport, CompactFailure> {
        let part = Part::Compact(self.0.position(row), clones);
        match self.outcome(part, on_trial).map_err(CompactFailure::Other)? {
            Outcome::Compacted(report) => Ok(report),
            Outcome::DoesNotFit(clones, why) => {
                Err(CompactFailure::DoesNotFit { clones, why: why.into() })
            }
            Outcome::Packed(..) => unreachable!("a compaction was asked for"),
        }
    }

    fn pack(&self, row: &Row) -> Result<(PackReport, Vec<MachineFill>), Failure> {
        match self.outcome(Part::Pack(self.0.position(row)), &|_| ())? {
            Outcome::Packed(report, machines) => Ok((report, machines)),
            Outcome::Compacted(_) | Outcome::DoesNotFit(..) => {
                unreachable!("a packing was asked for")
            }
        }
    }
}

fn queue(row: &Row) -> QueueChoice {
    match row.queue {
        Queue::RoundRobin => QueueChoice::Order(QueueOrder::RoundRobin),
        Queue::Own => QueueChoice::Policy,
    }
}
