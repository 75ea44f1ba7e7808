//! Tasks that wait, run and end as recorded, and what their runs add up to in each band.

use std::collections::BTreeMap;

use cell::Band;
use traces_model::events::{BEGIN_US, TaskEvent, TaskEventKind};
use traces_model::keys::{TaskKey, TimeUs};
use traces_model::sample::ByBand;
use traces_model::scale::{Share, priority};

use super::description::RunQuantiles;
use crate::waits::Waits;

const HOUR_US: f64 = 3.6e9;

/// The tasks after the events so far.
#[derive(Debug, Default)]
pub(super) struct Runs {
    tasks: BTreeMap<TaskKey, Task>,
    by_band: ByBand<OfBand>,
}

#[derive(Clone, Copy, Debug)]
struct Task {
    band: Band,
    cpu: Share,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The task has no rows so far.
    Unknown,
    Waiting {
        had_ended: bool,
    },
    Running {
        since: TimeUs,
    },
    Evicted,
    Ended,
}

/// The runs of one band.
#[derive(Debug, Default)]
struct OfBand {
    /// Lengths of runs that began in the trace.
    lengths: Waits,
    /// Running time of all tasks.
    ran_us: u128,
    failure_count: u64,
}

/// Meaning of an event for the task's job.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    /// Nothing that counts here.
    None,
    /// The task is submitted for the first time.
    Arrived,
    /// The task gets a machine.
    Placed {
        /// Whether the task is back after an end that was no eviction.
        had_ended: bool,
    },
    /// A run is over.
    Ran(Run),
}

/// A run that is over, or cut off by the end of the trace.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Run {
    /// Its length. Runs from before the trace count from its beginning.
    pub(super) length_us: u64,
    /// CPU limit over time, in shares of the largest machine times microseconds.
    pub(super) cpu_us: u128,
    /// Whether the task finished, in a run that began in the trace.
    pub(super) has_finished: bool,
}

impl Runs {
    /// Applies the next event.
    pub(super) fn apply(&mut self, event: &TaskEvent) -> Step {
        let band = priority(event.priority).band();
        let unknown = Task { band, cpu: Share::default(), phase: Phase::Unknown };
        let task = self.tasks.entry(event.task).or_insert(unknown);
        task.band = band;
        if event.request.cpu.is_some() {
            [task.cpu, _] = event.request.of_largest();
        }
        let before = task.phase;
        match event.kind {
            TaskEventKind::Submit => {
                task.phase = Phase::Waiting { had_ended: before == Phase::Ended };
                if before == Phase::Unknown { Step::Arrived } else { Step::None }
            }
            TaskEventKind::Schedule => {
                task.phase = Phase::Running { since: event.time };
                Step::Placed { had_ended: before == Phase::Waiting { had_ended: true } }
            }
            TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => Step::None,
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => {
                let is_evicted = event.kind == TaskEventKind::Evict;
                task.phase = if is_evicted { Phase::Evicted } else { Phase::Ended };
                let Phase::Running { since } = before else { return Step::None };
                let task = *task;
                Step::Ran(self.by_band[band].end(task, since, event.time, Some(event.kind)))
            }
        }
    }

    /// Returns the number of tasks that run, and of those that wait.
    pub(super) fn counts(&self) -> [ByBand<u64>; 2] {
        let mut counts = <[ByBand<u64>; 2]>::default();
        for task in self.tasks.values() {
            match task.phase {
                Phase::Running { .. } => counts[0][task.band] += 1,
                Phase::Waiting { .. } => counts[1][task.band] += 1,
                Phase::Unknown | Phase::Evicted | Phase::Ended => {}
            }
        }
        counts
    }

    /// Cuts off the runs that are not over at the end of the trace, and passes them on.
    pub(super) fn cut_off(&mut self, end: TimeUs, mut each: impl FnMut(TaskKey, Run)) {
        for (&key, &task) in &self.tasks {
            if let Phase::Running { since } = task.phase {
                each(key, self.by_band[task.band].end(task, since, end, None));
            }
        }
    }

    pub(super) fn lengths(&self, band: Band) -> RunQuantiles {
        let lengths = &self.by_band[band].lengths;
        let at = |share| lengths.quantile(share).map(|us| us as f64 / 1e6);
        RunQuantiles { count: lengths.count(), p25: at(0.25), p50: at(0.5), p75: at(0.75) }
    }

    pub(super) fn failures_per_task_hour(&self, band: Band) -> Option<f64> {
        let OfBand { ran_us, failure_count, .. } = self.by_band[band];
        (ran_us > 0).then(|| failure_count as f64 / (ran_us as f64 / HOUR_US))
    }
}

impl OfBand {
    /// Ends a run with an event, or with the end of the trace.
    fn end(&mut self, task: Task, since: TimeUs, at: TimeUs, kind: Option<TaskEventKind>) -> Run {
        let length_us = at.saturating_sub(since.max(BEGIN_US));
        self.ran_us += u128::from(length_us);
        self.failure_count += u64::from(kind == Some(TaskEventKind::Fail));
        let began_in_trace = since > 0;
        if began_in_trace {
            match kind {
                Some(TaskEventKind::Finish | TaskEventKind::Fail | TaskEventKind::Kill) => {
                    self.lengths.add(length_us);
                }
                _ => self.lengths.add_cut_off(length_us),
            }
        }
        Run {
            length_us,
            cpu_us: u128::from(task.cpu.0) * u128::from(length_us),
            has_finished: began_in_trace && kind == Some(TaskEventKind::Finish),
        }
    }
}
