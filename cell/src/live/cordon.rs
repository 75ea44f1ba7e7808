//! Machines that are out of service, but let their tasks finish, from version 6 of the rules on.
//!
//! A cordoned machine is a drained machine with an exception for some of its tasks. It therefore gets no new tasks by the
//! same rules, and programs that know only drains see that it is on its way out.

use serde::{Deserialize, Serialize};

use super::{Phase, State, Timestamp};
use crate::id::{MachineId, TaskId};

/// Longest wait of a drain for batch tasks. It equals the longest time limit.
pub(super) const DEADLINE_MS_MAX: u64 = 365 * 86_400_000;

/// The tasks that may stay on a drained machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Cordon {
    /// Time until which batch tasks stay, while other tasks leave at once. Without a deadline, all tasks stay.
    pub deadline: Option<Timestamp>,
}

/// A cordon, as users see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CordonStatus {
    /// Time at which the remaining batch tasks are evicted; `None` if no task is.
    pub deadline: Option<Timestamp>,
    /// Time by which all tasks will have ended; `None` if one of them has no time limit and no deadline applies.
    pub empty_at: Option<Timestamp>,
}

impl State {
    pub(super) fn cordon(&self, machine: MachineId) -> Option<Cordon> {
        self.extended.cordons.get(&machine.0).copied()
    }

    /// Returns whether a task has to leave its machine at this time because the machine is drained.
    #[must_use]
    pub fn is_drained_off(&self, id: TaskId, now: Timestamp) -> bool {
        let Some(place) = self.task_place(id) else { return false };
        if !self.machine_at(place.machine).is_drained {
            return false;
        }
        let Some(cordon) = self.cordon(place.machine) else { return true };
        // A task that still waits for its room is a new task.
        matches!(self.record(id).phase, Phase::Assigned(_))
            || cordon
                .deadline
                .is_some_and(|deadline| now >= deadline || !self.holds_only_batch_work(id))
    }

    /// Returns the cordon of a machine, if it has one.
    #[must_use]
    pub fn cordon_status(&self, machine: MachineId) -> Option<CordonStatus> {
        let Cordon { deadline } = self.cordon(machine)?;
        let tasks = self.machine_at(machine).tasks().iter().map(|&(_, id)| id);
        // A task that every machine has, such as one that collects logs, would hide the answer.
        let mut tasks = tasks.filter(|id| !self.job_at(id.job).is_on_every_machine());
        let empty_at =
            tasks.try_fold(self.now, |latest, id| Some(latest.max(self.gone_at(id, deadline)?)));
        Some(CordonStatus { deadline, empty_at })
    }

    /// Returns the time by which a task will have left its cordoned machine.
    fn gone_at(&self, id: TaskId, deadline: Option<Timestamp>) -> Option<Timestamp> {
        if let Phase::Stopping { deadline: killed_at, .. } = self.record(id).phase {
            return Some(killed_at);
        }
        let evicted_at = if self.is_drained_off(id, self.now) { Some(self.now) } else { deadline };
        let stopped_at = self.time_limit_at(id).into_iter().chain(evicted_at).min()?;
        Some(stopped_at.plus_ms(u64::from(self.job_at(id.job).spec.run.grace_seconds) * 1000))
    }
}
