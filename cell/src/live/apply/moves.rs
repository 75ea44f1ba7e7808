//! Moves: a running task stops, and starts again on a machine that a user or a migration chose.
//!
//! A task never runs twice, so it is down in between. The machine takes no other task while it stops, and so
//! still has room for it then.

use super::Context;
use crate::borglet::{Incarnation, TaskKey};
use crate::id::{JobId, TaskId};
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

    pub(super) fn check_move(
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
        if !self.can_disrupt(&[id]) {
            return Err(Refusal::DisruptionBudget.text());
        }
        self.can_spare_a_task(id.job)
            .then_some(id)
            .ok_or("too many of the job's tasks are down or unhealthy")
    }

    /// Returns whether a job can do without one of its tasks during a move. Tasks that crash or are unhealthy use
    /// up `max_disrupted` here, although nobody disrupted them, and the last healthy task beside them stays.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn can_spare_a_task(&self, slot: JobId) -> bool {
        self.spare_count(slot) > 0
    }

    /// Returns for how many tasks, one after the other, [`State::can_spare_a_task`] holds.
    pub(super) fn spare_count(&self, slot: JobId) -> u32 {
        let job = self.job_at(slot);
        let (mut well_count, mut down_count) = (0_u32, 0_u32);
        for task in job.tasks.iter().filter(|task| task.placed_count > 0) {
            match task.phase {
                Phase::Running { started_at: Some(_), is_healthy: true, .. } => well_count += 1,
                Phase::Dead { .. } => {}
                Phase::Waiting { .. }
                | Phase::Assigned(_)
                | Phase::Running { .. }
                | Phase::Stopping { .. } => down_count += 1,
            }
        }
        let left = job.spec.max_disrupted.map_or(u32::MAX, |max| max.saturating_sub(down_count));
        well_count.saturating_sub(1).min(left).max(u32::from(down_count == 0))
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
        } else if job.spec.run.gang {
            Some("the tasks of a gang stay where they are")
        } else if job.spec.run.extended().at_most_once {
            Some("the task runs at most once")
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
        // The machine may keep room for other tasks of the same migration, which does not close it to this one.
        let others = std::mem::take(&mut self.moves);
        let checked = self.check_assignment(&assignment(self.key(id), to));
        self.moves = others;
        if let Ok((_, on, _)) = checked {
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
