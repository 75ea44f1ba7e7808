//! Migrations, and the starts for which they make room.

use cell::MachineId;
use scheduler::{Assignment, Placement};
use traces_model::events::TaskEventKind;
use traces_model::history::TaskNumber;

use crate::kernel::command::Place;
use crate::kernel::view::Notice;
use crate::kernel::{Kernel, checks};
use crate::metrics::event::TaskEvent;
use crate::records::EndCause;

impl Kernel<'_, '_> {
    /// Returns the place that a task could have on a machine now, by room and by all hard rules of the policy.
    pub(in crate::kernel) fn free_place(
        &mut self,
        task: TaskNumber,
        machine: MachineId,
    ) -> Option<Place> {
        let id = self.tasks.id(task);
        let row = machine.index();
        let gpu_devices =
            self.snapshot().gpus(row).choose(self.setup.history.cell.task(id).limit.gpu)?;
        let at = Placement { row, gpu_devices };
        (checks::is_open_to(self, task, machine) && self.session.admits(id, at))
            .then_some(Place { task, at })
    }

    /// Whether the policy admits all these places at once. It tries them out, and takes them back.
    pub(in crate::kernel) fn fit_together(&mut self, moves: &[Place], starts: &[Place]) -> bool {
        let assignment = |place: &Place| Assignment {
            task: self.tasks.id(place.task),
            row: place.at.row,
            gpu_devices: place.at.gpu_devices,
            victims: Vec::new(),
        };
        let plan: Vec<Assignment> = moves.iter().chain(starts).map(assignment).collect();
        let fits = self.session.admits_all(&plan);
        if !fits {
            for place in moves {
                self.restore_reservation(place.task);
            }
        }
        fits
    }

    /// Moves a task. Traces have no event for that, so observers see an eviction, a submission and a start in one instant.
    pub(in crate::kernel) fn migrate(&mut self, Place { task, at }: Place, pause_us: u64) {
        let id = self.tasks.id(task);
        let machine = MachineId::from_index(at.row);
        *self.moved_now.entry(id.job).or_default() += 1;
        if self.unassign(task) {
            self.session.rearrange(&[(id, at)], self.now_ms());
            self.assign(task, machine);
            return self.cancel_start_of_gang(task);
        }

        let old_machine = self.end_attempt(task, EndCause::Migrated, pause_us);
        // The batch queue keeps a gang as one job. A single task gets a new ticket, which includes the pause.
        if self.setup.history.is_gang(id.job) {
            self.session.rearrange(&[(id, at)], self.now_ms());
        } else {
            self.session.remove(id);
            self.session.put(id, at.row, Some(at.gpu_devices), self.now_ms());
        }
        self.trace_event(task, TaskEventKind::Evict, Some(old_machine));
        self.start_without_wait(task, machine);
    }

    /// Begins to move a victim for which the pass has another place. Returns false if the task may not move.
    pub(in crate::kernel) fn stop_for_move(&mut self, task: TaskNumber) -> bool {
        let may_move = self.tasks[task].is_running() && checks::disruption(self, task, 1).is_ok();
        let Some(migration) = self.setup.scenario.migration.filter(|_| may_move) else {
            return false;
        };

        *self.moved_now.entry(self.tasks.id(task).job).or_default() += 1;
        let old_machine = self.end_attempt(task, EndCause::Migrated, migration.cost_us);
        self.trace_event(task, TaskEventKind::Evict, Some(old_machine));
        self.trace_event(task, TaskEventKind::Submit, None);
        self.begin_wait(task);
        self.notify(Notice::VictimMoved(task));
        true
    }

    /// Submits a task that the scheduler has on a machine, and starts it in the same instant.
    pub(in crate::kernel) fn start_without_wait(&mut self, number: TaskNumber, machine: MachineId) {
        self.trace_event(number, TaskEventKind::Submit, None);
        self.emit_task(number, TaskEvent::Assigned { machine, is_given: false });
        self.tasks[number].is_placed = true;
        self.begin_attempt(number, machine);
    }

    /// Gives places to tasks that wait in the policy's queue.
    pub(in crate::kernel) fn start_from_queue(&mut self, places: &[Place]) {
        let for_session: Vec<_> =
            places.iter().map(|place| (self.tasks.id(place.task), place.at)).collect();
        self.session.rearrange(&for_session, self.now_ms());
        for place in places {
            self.assign(place.task, MachineId::from_index(place.at.row));
        }
    }
}
