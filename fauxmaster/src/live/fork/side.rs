//! One side of a comparison: a cell's state, and figures about what happened in it.

use std::collections::BTreeMap;

use borgmaster_core::ask::with_snapshot;
use cell::borglet::TaskKey;
use cell::live::{Applied, DeathCause, Entry, Phase, State, TaskStep, Timestamp, What};
use cell::{JobKind, TaskId};
use serde::Serialize;

use crate::compact::nearest_rank;
use crate::live::seconds;
use crate::pack::{allocation, stranding};
use crate::report::ByResource;

/// Number of intervals between the counts of tasks, which are evenly spread over the time of the
/// fork.
const SAMPLE_COUNT: u64 = 20;

/// The results of one side.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SideReport {
    /// Numbers of placed and pending tasks over time.
    pub over_time: Vec<Sample>,
    /// Waiting times of tasks that were placed.
    pub waits: Waits,
    /// Waiting times until the end of tasks that are still pending then.
    pub still_waiting: Waits,
    /// Number of evictions by cause.
    pub evictions: BTreeMap<&'static str, usize>,
    /// Number of tasks that finished their work.
    pub finished: usize,
    /// Number of runs that ended by themselves without finishing, whether the task is started again
    /// or has failed for good.
    pub failed: usize,
    /// Number of machines with a task or an alloc at the end.
    pub machines_used: usize,
    /// Charged resources as a share of the machines' capacity at the end, 0..=1.
    pub allocation: ByResource,
    /// Stranded resources as a share of the machines' capacity at the end, 0..=1; see
    /// [`stranding`].
    pub stranding: ByResource,
}

/// The numbers of placed and pending tasks at one time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Sample {
    /// Time since the beginning, in seconds.
    pub seconds: f64,
    /// Number of tasks that have a place; allocs are not counted.
    pub placed: usize,
    /// Number of tasks that wait for a place; allocs are not counted.
    pub pending: usize,
}

/// Waiting times in seconds. A wait begins when the task could first have been placed (when it was
/// submitted, came off a machine, or had backed off) and ends when it is placed.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Waits {
    /// Number of waits.
    pub count: usize,
    /// Mean.
    pub mean: f64,
    /// Median (nearest rank).
    pub p50: f64,
    /// 90th percentile (nearest rank).
    pub p90: f64,
}

impl Waits {
    fn of(mut waits_ms: Vec<usize>) -> Self {
        if waits_ms.is_empty() {
            return Self::default();
        }
        waits_ms.sort_unstable();
        let rank = |percent| seconds(nearest_rank(&waits_ms, percent) as u64);
        let sum: u64 = waits_ms.iter().map(|&ms| ms as u64).sum();
        #[expect(clippy::cast_precision_loss, reason = "a count of tasks")]
        let mean = seconds(sum) / waits_ms.len() as f64;
        Self { count: waits_ms.len(), mean, p50: rank(50), p90: rank(90) }
    }
}

/// A state and the figures about it.
#[derive(Debug)]
pub(super) struct Side {
    pub state: State,
    pub begin: Timestamp,
    end: Timestamp,
    samples: Vec<Sample>,
    waits_ms: Vec<usize>,
    evictions: BTreeMap<&'static str, usize>,
    finished: usize,
    failed: usize,
    pub refused_assignments: usize,
}

impl Side {
    /// Creates a side that begins at the time `begin` with this state, and ends at the time `end`.
    pub(super) fn new(state: State, begin: Timestamp, end: Timestamp) -> Self {
        Self {
            begin,
            end,
            state,
            samples: Vec::new(),
            waits_ms: Vec::new(),
            evictions: BTreeMap::new(),
            finished: 0,
            failed: 0,
            refused_assignments: 0,
        }
    }

    /// Returns the time of the next sample; `None` after the last one.
    fn next_sample(&self) -> Option<Timestamp> {
        let number = self.samples.len() as u64;
        let span = self.end.since_ms(self.begin);
        let at = self.begin.plus_ms(span.saturating_mul(number) / SAMPLE_COUNT);
        (number <= SAMPLE_COUNT).then_some(at)
    }

    /// Takes the samples that are due before `now`. The state has not changed since they were due.
    fn sample_before(&mut self, now: Timestamp) {
        while let Some(at) = self.next_sample().filter(|&at| at < now) {
            self.sample(at);
        }
    }

    fn sample(&mut self, at: Timestamp) {
        let (mut placed, mut pending) = (0, 0);
        for (_, job) in self.state.jobs() {
            if job.kind == JobKind::AllocSet || job.ended.is_some() {
                continue;
            }
            for task in &job.tasks {
                match task.phase {
                    Phase::Waiting { .. } => pending += 1,
                    Phase::Assigned(_) | Phase::Running { .. } => placed += 1,
                    Phase::Stopping { .. } | Phase::Dead { .. } => {}
                }
            }
        }
        let seconds = seconds(at.since_ms(self.begin));
        self.samples.push(Sample { seconds, placed, pending });
    }

    /// Applies an entry and updates the figures.
    pub(super) fn apply(&mut self, index: u64, entry: &Entry) -> Applied {
        self.sample_before(entry.at);
        let mut since: BTreeMap<TaskKey, Timestamp> = BTreeMap::new();
        for command in &entry.commands {
            for task in command.op.assignments().map(|assignment| assignment.task) {
                if let Some(at) = self.task(task).and_then(|id| self.waits_since(id)) {
                    since.insert(task, at);
                }
            }
        }
        let applied = self.state.apply(index, entry);
        for event in &applied.events {
            let What::Task { task, step, .. } = &event.what else { continue };
            match step {
                TaskStep::Scheduled | TaskStep::Chosen(_) => {
                    if let Some(&since) = since.get(task) {
                        let ms = event.at.since_ms(since);
                        self.waits_ms.push(usize::try_from(ms).unwrap_or(usize::MAX));
                    }
                }
                TaskStep::Evicted(cause) => {
                    *self.evictions.entry(cause.name()).or_default() += 1;
                }
                TaskStep::Exited(cell::borglet::ExitCause::Finished)
                | TaskStep::Died(DeathCause::Finished) => self.finished += 1,
                TaskStep::Exited(_) | TaskStep::Died(DeathCause::Failed(_)) => self.failed += 1,
                TaskStep::Started
                | TaskStep::Notified(_)
                | TaskStep::Died(DeathCause::Killed)
                | TaskStep::Health(_)
                | TaskStep::Unassigned => {}
            }
        }
        self.refused_assignments += applied.refused.len();
        applied
    }

    /// Takes the remaining samples.
    pub(super) fn finish(&mut self) {
        while let Some(at) = self.next_sample() {
            self.sample(at);
        }
    }

    /// Returns the position of a task; `None` for allocs and for tasks that no longer exist.
    fn task(&self, key: TaskKey) -> Option<TaskId> {
        let id = self.state.task_id(key)?;
        (self.state.job_at(id.job).kind == JobKind::Job).then_some(id)
    }

    fn waits_since(&self, id: TaskId) -> Option<Timestamp> {
        match self.state.record(id).phase {
            Phase::Waiting { since, not_before, .. } => Some(since.max(not_before)),
            Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. }
            | Phase::Dead { .. } => None,
        }
    }

    pub(super) fn report(&self) -> SideReport {
        let state = &self.state;
        let waiting = state.waiting().filter_map(|key| self.waits_since(self.task(key)?));
        let still = waiting
            .map(|since| usize::try_from(self.end.since_ms(since)).unwrap_or(usize::MAX))
            .collect();
        let (allocation, stranding) =
            with_snapshot(state, |snapshot| (allocation(snapshot), stranding(snapshot)));
        SideReport {
            over_time: self.samples.clone(),
            waits: Waits::of(self.waits_ms.clone()),
            still_waiting: Waits::of(still),
            evictions: self.evictions.clone(),
            finished: self.finished,
            failed: self.failed,
            machines_used: state.machines().filter(|(_, m)| !m.tasks().is_empty()).count(),
            allocation,
            stranding,
        }
    }
}
