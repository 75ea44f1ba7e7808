//! What a task remembers of its earlier runs, from version 5 of the rules on.
//!
//! The stored form of a task's record is released, so a saved state lists these data separately.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::script::StepEndpoint;
use super::{Phase, State, TaskRecord, Timestamp};
use crate::borglet::Incarnation;
use crate::ending::{CellFault, EndCause};
use crate::id::{MachineId, TaskId};

/// The latest run of a task that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    /// The number of the placement.
    pub incarnation: Incarnation,
    /// The machine.
    pub machine: MachineId,
    /// Time of the placement.
    pub placed_at: Timestamp,
    /// Why the run ended.
    pub cause: EndCause,
    /// Time for which the program ran, in milliseconds; `None` if it did not run, or nobody saw its end.
    pub ran_ms: Option<u64>,
    /// Highest memory usage in bytes; `None` if the machine could not tell.
    pub peak_ram_bytes: Option<u64>,
}

/// A placement in which a task's program was started successfully.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// The machine.
    pub machine: MachineId,
    /// Time of the placement.
    pub placed_at: Timestamp,
}

/// The starts of a task that have failed in a row, while it is open whether the task or the machines are to blame.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailedStarts {
    /// The machines, ordered by their latest failure.
    pub machines: Vec<MachineId>,
    /// Time of the first failure.
    pub since: Timestamp,
    /// Number of failures on a machine that was in the list already.
    pub repeat_count: u32,
    /// Time at which the task may try the first machine of the list again.
    pub retry_at: Option<Timestamp>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Past {
    pub last_run: Option<LastRun>,
    pub failed_starts: FailedStarts,
    /// The job's version in the latest ended run whose program was started.
    pub started_version: Option<u32>,
    /// Number of runs that a shortage of memory or disk space has ended since the task last ended by itself.
    pub shortage_count: u32,
    /// The placement that was stopped at the job's time limit.
    pub timed_out: Option<Incarnation>,
    /// The placement of a batch script that may not requeue itself, because a user has killed it or another node of its job.
    pub killed: Option<Incarnation>,
    /// Number of ended runs whose program was started.
    pub run_count: u32,
    /// Where the present run accepts job steps, if it is a node of a batch script.
    pub step_endpoint: Option<(Incarnation, StepEndpoint)>,
}

impl Past {
    /// Translates the ids of machines for another state, and forgets the machines that are unknown there.
    pub(super) fn translate(&mut self, new_id: impl Fn(MachineId) -> Option<MachineId>) {
        self.last_run =
            self.last_run.and_then(|run| Some(LastRun { machine: new_id(run.machine)?, ..run }));
        let machines = &mut self.failed_starts.machines;
        *machines = machines.iter().filter_map(|&machine| new_id(machine)).collect();
    }

    pub(super) fn machines(&self) -> impl Iterator<Item = MachineId> {
        self.failed_starts.machines.iter().copied().chain(self.last_run.map(|run| run.machine))
    }
}

impl TaskRecord {
    pub(super) fn past_mut(&mut self) -> &mut Past {
        Arc::make_mut(self.past.get_or_insert_default())
    }

    /// Returns the job's version in the latest run whose program was started.
    pub(super) fn started_version(&self) -> Option<u32> {
        if matches!(self.phase, Phase::Running { started_at: Some(_), .. }) {
            return Some(self.version);
        }
        self.past.as_ref()?.started_version
    }

    /// Keeps the task away from the machines of its failed starts, and from no others.
    pub(super) fn avoid_failed_starts(&mut self) {
        self.avoid = self.failed_start_machines().to_vec();
        self.avoid.sort_unstable();
    }

    /// Returns whether the task waits for the time of its next attempt, and not for quota or for its schedule.
    pub(super) fn pauses_after_failed_start(&self, now: Timestamp) -> bool {
        let retry_at = self.past.as_ref().and_then(|past| past.failed_starts.retry_at);
        matches!(self.phase, Phase::Waiting { not_before, .. } if not_before > now && Some(not_before) == retry_at)
    }

    /// Forgets the failed starts, and lets the task use their machines again.
    pub(super) fn forget_failed_starts(&mut self) {
        if !self.failed_start_machines().is_empty() {
            let failed = std::mem::take(&mut self.past_mut().failed_starts);
            self.avoid.retain(|machine| !failed.machines.contains(machine));
        }
    }

    /// Returns the machines on which the task's latest starts have failed.
    #[must_use]
    pub fn failed_start_machines(&self) -> &[MachineId] {
        self.past.as_ref().map_or(&[], |past| &past.failed_starts.machines)
    }

    /// Returns the latest run that has ended.
    #[must_use]
    pub fn last_run(&self) -> Option<&LastRun> {
        self.past.as_ref()?.last_run.as_ref()
    }

    /// Returns the fault of the cell that ended the latest run, if there was one.
    #[must_use]
    pub fn last_fault(&self) -> Option<CellFault> {
        if let EndCause::Fault(fault) = self.last_run()?.cause { Some(fault) } else { None }
    }

    /// Returns the present or the last placement, if the task's program was started there.
    #[must_use]
    pub fn last_start(&self) -> Option<Start> {
        if let Phase::Running { place, started_at: Some(_), .. } = self.phase {
            return Some(Start { machine: place.machine, placed_at: place.since });
        }
        let run = self.last_run().filter(|run| run.ran_ms.is_some())?;
        Some(Start { machine: run.machine, placed_at: run.placed_at })
    }
}

impl State {
    /// Returns the fault of the cell that an event is about. Only the latest run of each task is known.
    #[must_use]
    pub fn fault_behind(&self, event: &super::Event) -> Option<CellFault> {
        use super::TaskStep::{Evicted, Exited};
        let super::What::Task { task, incarnation, step: Evicted(_) | Exited(_), .. } = &event.what
        else {
            return None;
        };
        let record = self.record(self.task_id(*task)?);
        record.last_fault().filter(|_| record.last_run().map(|run| run.incarnation) == *incarnation)
    }

    /// Lists the pasts of all tasks that have one, for a saved state.
    pub(super) fn pasts(&self) -> Vec<(TaskId, &Past)> {
        let mut pasts = Vec::new();
        for (slot, job) in self.jobs() {
            for (position, task) in (0..).zip(&job.tasks) {
                pasts.extend(
                    task.past.as_deref().map(|past| (TaskId { job: slot, position }, past)),
                );
            }
        }
        pasts
    }
}
