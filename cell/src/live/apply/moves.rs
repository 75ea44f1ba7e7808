//! Moves: a running task stops, and starts again on a machine that a user chose.
//!
//! A task never runs twice, so it is down in between. The machine takes no other task while it stops, and so
//! still has room for it then.

use super::Context;
use crate::borglet::{Incarnation, TaskKey};
use crate::id::TaskId;
use crate::live::{
    AfterStop, Assignment, Change, Choice, Destination, Done, EvictCause, Outcome, Phase, Refusal,
    State, Target,
};
use crate::spec::SpecError;

impl State {
    pub(super) fn begin_move(
        &mut self,
        context: &mut Context,
        task: TaskKey,
        incarnation: Incarnation,
        to: Destination,
    ) -> Outcome {
        let id = self
            .check_move(task, incarnation, to)
            .map_err(|problem| SpecError::new("move", problem))?;
        self.put_move(id, Some(to));
        context.change(Change::Open(to.machine, false));
        self.stop(context, id, AfterStop::Requeue(EvictCause::Moved));
        Ok(Done::Done)
    }

    fn check_move(
        &self,
        task: TaskKey,
        incarnation: Incarnation,
        to: Destination,
    ) -> Result<TaskId, &'static str> {
        const GONE: &str = "the task no longer runs where it did";
        let id = self.task_id(task).ok_or(GONE)?;
        let Phase::Running { place, .. } = self.record(id).phase else { return Err(GONE) };
        if place.incarnation != incarnation || place.machine == to.machine {
            return Err(GONE);
        }
        if let Some(reason) = self.stays(id) {
            return Err(reason);
        }
        self.check_place(id, &assignment(task, to)).map_err(Refusal::text)?;
        self.can_disrupt(&[id]).then_some(id).ok_or(Refusal::DisruptionBudget.text())
    }

    /// Says why a task cannot be moved to any machine now; `None` if it can.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn stays(&self, id: TaskId) -> Option<&'static str> {
        let (job, task) = (self.job_at(id.job), self.record(id));
        let Phase::Running { place, .. } = task.phase else { return Some("the task does not run") };
        if !self.is_task(id) || job.alloc_set.is_some() {
            Some("allocs and the tasks in them stay where they are")
        } else if self.machine_at(place.machine).is_down() {
            Some("the task's machine is silent")
        } else {
            job.is_outdated(task).then_some("the task's job is being updated")
        }
    }

    /// Places a task that has stopped for a move. If that has become impossible, the task waits like any other.
    pub(super) fn finish_move(&mut self, context: &mut Context, id: TaskId) {
        let Some(to) = self.put_move(id, None) else { return };
        context.change(Change::Open(to.machine, self.takes_tasks(to.machine)));
        if let Ok((_, on, _)) = self.check_assignment(&assignment(self.key(id), to)) {
            self.place(context, id, on, to.gpu_devices, Some(Choice::Moved));
        }
    }
}

fn assignment(task: TaskKey, to: Destination) -> Assignment {
    Assignment {
        task,
        on: Target::Machine(to.machine),
        gpu_devices: to.gpu_devices,
        victims: Vec::new(),
    }
}
