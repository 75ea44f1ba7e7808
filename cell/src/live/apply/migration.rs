//! Migration: the master moves running tasks, and gives their room to a waiting task or gang in the same step.
//!
//! The waiting tasks have their places at once, so that no other task takes the room, and start when it is free. Each move
//! keeps the rules of `moves`, and those of [`State::is_migratable`].

use std::sync::Arc;

use super::Context;
use crate::id::{JobId, TaskId};
use crate::job::Host;
use crate::live::account::Need;
use crate::live::{
    AfterStop, Change, Choice, EvictCause, GRACE_MS_MAX_IN_THE_WAY, Migration, Phase, Refusal,
    State, Timestamp,
};
use crate::spec::{RestartPolicy, SpecError};

const HOUR_MS: u64 = 3_600_000;

/// Time for which a task stays after a move, so that none is sent back and forth. Our choice.
const REST_MS: u64 = 600_000;

impl State {
    /// Returns the number of tasks that the master may still move in the hour of this time.
    #[must_use]
    pub fn migration_moves_left(&self, now: Timestamp) -> u32 {
        self.extended.settings.migration_moves_per_hour.saturating_sub(self.moves_in_hour(now))
    }

    fn moves_in_hour(&self, now: Timestamp) -> u32 {
        let (hour, count) = self.extended.migration_hour;
        if hour == now.0 / HOUR_MS { count } else { 0 }
    }

    /// Returns the work that a move of a task would lose. That of a service is not lost.
    fn lost_ms(&self, id: TaskId, now: Timestamp) -> u64 {
        let Phase::Running { started_at: Some(at), .. } = self.record(id).phase else { return 0 };
        let run = &self.job_at(id.job).spec.run;
        match run.extended().checkpoint_seconds {
            _ if run.restart == RestartPolicy::Always => 0,
            Some(seconds) => now.since_ms(at) % (u64::from(seconds) * 1000),
            None => now.since_ms(at),
        }
    }

    /// Returns whether the master may move a task for one of its own priority or above, as far as that depends on the task
    /// alone. It stays if it does not run well yet, has just been moved, would lose too much work, or takes so long to stop
    /// that it would hold up two machines.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn is_migratable(&self, id: TaskId, now: Timestamp) -> bool {
        let job = self.job_at(id.job);
        let stop_ms = job.drain_ms(AfterStop::Requeue(EvictCause::Moved))
            + u64::from(job.spec.run.grace_seconds) * 1000;
        let is_new_here = self.task_place(id).is_some_and(|it| now.since_ms(it.since) < REST_MS);
        job.does_well(self.record(id), now)
            && !(is_new_here && self.choice(id) == Some(Choice::Moved))
            && self.stays(id).is_none()
            && self.home(id).is_none()
            && stop_ms <= GRACE_MS_MAX_IN_THE_WAY
            && self.lost_ms(id, now) <= self.extended.settings.migration_lost_ms_max
    }

    /// Returns how many of a job's tasks may be moved at once. A service keeps the pace of its updates: a task counts as down
    /// until it has run well for `run.healthy_seconds`.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn migratable_count(&self, slot: JobId, now: Timestamp) -> u32 {
        let job = self.job_at(slot);
        let count = self.spare_count(slot).min(self.disruptions_left(slot).unwrap_or(u32::MAX));
        if job.spec.run.restart != RestartPolicy::Always {
            return count;
        }
        let living = job.tasks.iter().filter(|it| !matches!(it.phase, Phase::Dead { .. }));
        let down = living.filter(|it| it.placed_count > 0 && !job.does_well(it, now));
        count.min(down.fold(job.spec.run.update_max_down, |left, _| left.saturating_sub(1)))
    }

    /// Returns whether a migration would be carried out at this time. It is tried on a copy of the state.
    #[must_use]
    pub fn can_migrate(&self, migration: &Migration, now: Timestamp) -> bool {
        let mut trial = self.clone();
        trial.now = self.now.max(now);
        let mut context = Context::new(self.index);
        trial.migrate_in_steps(&mut context, migration).is_ok()
    }

    /// Carries out a whole migration, or nothing of it.
    pub(super) fn migrate(
        &mut self,
        context: &mut Context,
        migration: &Migration,
    ) -> Result<(), SpecError> {
        let mut trial = self.clone();
        let mut own = Context::new(context.index);
        trial.migrate_in_steps(&mut own, migration).map_err(|it| SpecError::new("migrate", it))?;
        *self = trial;
        context.applied.events.append(&mut own.applied.events);
        context.applied.changes.append(&mut own.applied.changes);
        context.unblocked.append(&mut own.unblocked);
        Ok(())
    }

    /// Leaves the state unusable if it fails.
    fn migrate_in_steps(
        &mut self,
        context: &mut Context,
        Migration { moves, starts }: &Migration,
    ) -> Result<(), &'static str> {
        let move_count = u32::try_from(moves.len()).unwrap_or(u32::MAX);
        if move_count > self.migration_moves_left(self.now) {
            return Err("the moves of this hour are used up");
        }
        let first = starts.first().and_then(|it| self.task_id(it.task));
        let slot = first.ok_or(Refusal::NotPending.text())?.job;
        let uid = self.job_at(slot).uid;
        if starts.iter().any(|it| it.task.job != uid || !it.victims.is_empty()) {
            return Err("it is for the tasks of one job, and preempts nobody");
        }
        let (mut booked, mut lost_ms) = (Vec::new(), 0_u64);
        for &(task, incarnation, to) in moves {
            let id = self.task_id(task).ok_or("a task is gone")?;
            let from = self.task_place(id).ok_or("a task has no place")?.machine;
            // A task does not count against its own move within a failure domain.
            self.count_on_machine(id, from, -1);
            self.check_move(task, incarnation, to)?;
            self.count_on_machine(id, from, 1);
            if self.cell.job(id.job).priority > self.cell.job(slot).priority
                || !self.is_migratable(id, self.now)
                || self.migratable_count(id.job, self.now) == 0
            {
                return Err("a task has to stay where it is");
            }
            lost_ms += self.lost_ms(id, self.now);
            // The room at the destination is booked until all is checked, because several tasks may go there.
            let need = Need { reservation: self.record(id).limit, ..self.need(id, to.gpu_devices) };
            self.accounts_mut(Host::Machine(to.machine)).1.add(&need);
            booked.push((id, to, need));
            self.stop(context, id, AfterStop::Requeue(EvictCause::Moved));
        }
        for assignment in starts {
            self.assign_one(context, assignment, None).map_err(Refusal::text)?;
        }
        if self.job_at(slot).is_broken_gang() {
            return Err(Refusal::NotYet.text());
        }
        self.start_gang(context, slot);
        for (id, to, need) in booked {
            self.accounts_mut(Host::Machine(to.machine)).1.remove(&need);
            self.put_move(id, Some(to));
            context.change(Change::Open(to.machine, false));
        }
        let hour = (self.now.0 / HOUR_MS, self.moves_in_hour(self.now) + move_count);
        let record = Arc::make_mut(&mut self.extended);
        record.migration_hour = hour;
        record.migration.move_count += u64::from(move_count);
        record.migration.start_count += starts.len() as u64;
        record.migration.lost_ms = record.migration.lost_ms.saturating_add(lost_ms);
        Ok(())
    }
}
