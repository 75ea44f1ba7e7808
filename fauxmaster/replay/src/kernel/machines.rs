//! The life of a machine: leaving, joining, getting another capacity.

use cell::MachineId;

use super::Kernel;
use super::tasks::Phase;
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;
use crate::tally::Load;

impl Kernel<'_, '_> {
    pub(super) fn leave(&mut self, machine: MachineId, why: EndCause) {
        if !std::mem::replace(&mut self.is_up[machine.index()], false) {
            return;
        }
        self.capacity -= self.capacity_of(machine);
        if !self.record.renting.closes(machine.index()) {
            self.session.set_open(machine.index(), false, self.now_ms());
        }
        self.gauge.changed(machine.index());
        // The trace has evictions of its own, which come a little later.
        if !self.setup.scenario.is_recorded {
            for id in self.session.snapshot().tasks_on(machine.index()).to_vec() {
                self.evict(self.tasks.number(id), why);
            }
        }
        self.note(Event::MachineDown(machine));
    }

    pub(super) fn join(&mut self, machine: MachineId) {
        if std::mem::replace(&mut self.is_up[machine.index()], true) {
            return;
        }
        self.capacity += self.capacity_of(machine);
        if !self.record.renting.closes(machine.index()) {
            self.session.set_open(machine.index(), true, self.now_ms());
        }
        self.gauge.changed(machine.index());
        self.note_up(machine);
        for number in self.stranded.remove(&machine).unwrap_or_default() {
            self.bring_home(number, machine);
        }
        self.frees_room();
    }

    /// Puts a machine of another capacity in the place of a machine. Its tasks stay.
    pub(super) fn resize(&mut self, from: MachineId, to: MachineId) {
        for id in self.session.snapshot().tasks_on(from.index()).to_vec() {
            self.requeue_unstarted(self.tasks.number(id));
        }
        let jobs = std::mem::take(&mut self.index.on_machine[from.index()]);
        for (job, count) in jobs {
            (0..count).for_each(|_| _ = self.index.add(job, to));
        }
        [from, to].into_iter().for_each(|machine| self.gauge.changed(machine.index()));
        for id in self.session.snapshot().tasks_on(from.index()).to_vec() {
            let devices = self.devices_of(id);
            self.session.remove(id);
            self.session.put(id, to.index(), devices, self.now_ms());
            let number = self.tasks.number(id);
            self.note_task(number, TaskEvent::Assigned { machine: to, is_given: true });
            self.charge(number, -1);
            let task = &mut self.tasks[number];
            task.reserved = [task.load.milli_cpu, task.load.bytes].into();
            if let Phase::Running { since, .. } = task.phase() {
                self.tasks.set_phase(number, Phase::Running { since, on: to });
                self.adopt(number, since);
                self.show(number);
            }
            self.charge(number, 1);
        }
        self.outdate_speeds(Some(to));
        for number in self.tasks.numbers() {
            if self.tasks[number].home == Some(from) {
                self.tasks[number].home = Some(to);
            }
        }
        if std::mem::replace(&mut self.is_up[from.index()], false) {
            self.capacity -= self.capacity_of(from);
            self.capacity += self.capacity_of(to);
            self.is_up[to.index()] = true;
            self.session.set_open(from.index(), false, self.now_ms());
            self.session.set_open(to.index(), true, self.now_ms());
            self.note(Event::MachineDown(from));
            self.note_up(to);
        }
        self.frees_room();
    }

    pub(super) fn note_up(&mut self, machine: MachineId) {
        let lease = self.record.renting.fleet.leases.get(&machine.index());
        let is_dedicated = lease.is_some_and(|lease| lease.is_dedicated);
        self.note(Event::MachineUp { machine, is_dedicated });
    }

    pub(super) fn capacity_of(&self, machine: MachineId) -> Load {
        let capacity = &self.setup.history.cell.machine(machine).capacity;
        Load {
            count: 1,
            milli_cpu: capacity.cpu.0,
            bytes: capacity.ram.0,
            milli_gpu: u64::from(capacity.gpu_count) * 1000,
            worth: 0,
        }
    }
}
