//! Migration: asks the scheduler for moves that make room, within the budgets, and carries moves out.

use cell::{MachineId, TaskId};
use scheduler::Placement;
use scheduler::internal::{Clearing, MoveLimits};
use serde::{Deserialize, Serialize};
use traces::events::TaskEventKind;
use traces::history::TaskNumber;

use super::Kernel;
use crate::metrics::event::TaskEvent;
use crate::records::EndCause;

const HOUR_US: u64 = 3_600_000_000;

/// Pause after a search that has left tasks waiting. Our choice: it bounds the time that a full cell spends on searches.
const PAUSE_US: u64 = 10_000_000;

/// What migration has used up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Spent {
    /// The hour of the last move, and the moves in it.
    hour: u64,
    move_count: u64,
    pauses_until_us: u64,
    /// The end of each move that is under way in a job with a disruption budget, with the job's number in the trace.
    moving: Vec<(u64, u64)>,
}

impl Kernel<'_, '_> {
    /// Moves tasks so that some of those can start that the pass has left waiting.
    pub(crate) fn make_room(&mut self) {
        let Some(migration) = self.setup.scenario.migration.filter(|_| self.tasks.any_waiting())
        else {
            return;
        };
        let (hour, pauses_until_us) =
            (self.now_us / HOUR_US, self.record.migration.pauses_until_us);
        if self.now_us < pauses_until_us {
            return self.request_later_pass(pauses_until_us);
        }
        let spent = Some(&self.record.migration).filter(|it| it.hour == hour);
        let mut move_count = spent.map_or(0, |it| it.move_count);
        let budget = migration.budget.unwrap_or(self.machines.capacity().count);
        if move_count >= budget {
            return self.request_later_pass((hour + 1) * HOUR_US);
        }
        let mut moving = std::mem::take(&mut self.record.migration.moving);
        moving.retain(|it| it.0 > self.now_us);
        let (history, tasks) = (self.setup.history, &self.tasks);
        let spare_count = |task: TaskId, _| {
            let job = history.cell.job(task.job);
            let number = history.lives[history.number(task) as usize].key.job;
            let moving_count = || moving.iter().filter(|it| it.1 == number).count();
            let down_count = || tasks.disrupted_count(task.job) + moving_count();
            match job.max_disrupted {
                // A move would stall the whole gang.
                _ if history.is_gang(task.job) => 0,
                Some(most) => (most as usize).saturating_sub(down_count()),
                None => usize::MAX,
            }
        };
        let move_count_max = usize::try_from(budget - move_count).unwrap_or(usize::MAX);
        let plan = self.session.make_room(MoveLimits { move_count_max, spare_count: &spare_count });
        let has_moves = !plan.is_empty();
        for Clearing { moves, starts } in plan {
            move_count += moves.len() as u64;
            let budgeted =
                moves.iter().filter(|it| history.cell.job(it.0.job).max_disrupted.is_some());
            let until_us = self.now_us + migration.cost_us;
            moving.extend(
                budgeted.map(|it| (until_us, history.lives[history.number(it.0) as usize].key.job)),
            );
            moves.into_iter().for_each(|(task, to)| {
                self.migrate(self.tasks.number(task), to, migration.cost_us)
            });
            self.session.rearrange(&starts, self.now_ms());
            starts.into_iter().for_each(|(task, at)| {
                self.assign(self.tasks.number(task), cell::MachineId::from_index(at.row))
            });
        }
        let pause_us = if self.tasks.any_waiting() { PAUSE_US } else { 0 };
        if let Some(&(until_us, _)) = moving.first().filter(|_| self.tasks.any_waiting()) {
            self.request_later_pass(until_us);
        }
        self.record.migration =
            Spent { hour, move_count, pauses_until_us: self.now_us + pause_us, moving };
        // The room that is left over may hold others.
        if has_moves && self.tasks.any_waiting() {
            self.request_later_pass(self.now_us);
        }
    }

    /// Traces have no event for a migration, so it is an eviction, a submission and a start in one instant.
    pub(super) fn migrate(&mut self, number: TaskNumber, to: Placement, cost_us: u64) {
        let (id, on) = (self.tasks.id(number), MachineId::from_index(to.row));
        if self.unassign(number).is_some() {
            self.session.rearrange(&[(id, to)], self.now_ms());
            return self.assign(number, cell::MachineId::from_index(to.row));
        }
        let from = self.end_attempt(number, EndCause::Migrated, cost_us);
        // The batch queue keeps a gang as one job; a single task gets a new ticket with the cost in it.
        if self.setup.history.is_gang(id.job) {
            self.session.rearrange(&[(id, to)], self.now_ms());
        } else {
            self.session.remove(id);
            self.session.put(id, to.row, Some(to.gpu_devices), self.now_ms());
        }
        self.trace_event(number, TaskEventKind::Evict, Some(from));
        self.trace_event(number, TaskEventKind::Submit, None);
        self.emit_task(number, TaskEvent::Assigned { machine: on, is_given: false });
        self.tasks[number].is_placed = true;
        self.begin_attempt(number, on);
    }
}
