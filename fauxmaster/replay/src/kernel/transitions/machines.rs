//! The transitions of a machine: it joins, leaves or changes its capacity; it is rented, cordoned and returned.

use cell::MachineId;
use traces_model::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::command::BoundTask;
use crate::kernel::machines::{MachineState, Machines, Rental};
use crate::kernel::tasks::Phase;
use crate::kernel::view::Notice;
use crate::metrics::event::{Event, TaskEvent};
use crate::records::{EndCause, ReturnCause};

impl<'a> Kernel<'a, '_> {
    /// Changes the state of a machine, and brings the scheduler's view and the metrics up to date.
    fn change_machine(&mut self, machine: MachineId, change: impl FnOnce(&mut Machines<'a>)) {
        let was_open = self.machines.state(machine) == MachineState::Open;
        let was_up = self.machines.is_up(machine);
        change(&mut self.machines);
        if self.machines.is_up(machine) != was_up {
            self.meter_machine(machine);
            if self.setup.history.cell.kube.is_some() {
                self.session.set_present(machine.index(), !was_up, self.now_ms());
                // A spread constraint may allow more once a domain is gone.
                self.retry_waiting();
            }
        }
        let is_open = self.machines.state(machine) == MachineState::Open;
        if is_open != was_open {
            self.session.set_open(machine.index(), is_open, self.now_ms());
        }
        self.books.machine_changed(machine);
        if let Some(timeline) = &mut self.timeline {
            timeline.outdate_machines();
        }
    }

    pub(in crate::kernel) fn leave(&mut self, machine: MachineId, cause: EndCause) {
        if !self.machines.is_up(machine) {
            return;
        }

        self.change_machine(machine, |machines| machines.set_up(machine, false));
        // A recorded schedule has evictions of its own, which come a little later.
        if !self.setup.scenario.is_recorded {
            for number in self.tasks_on(machine).collect::<Vec<_>>() {
                if self.setup.history.cell.is_daemon(self.tasks.id(number)) {
                    // A daemon is not missed, and starts again if its node comes back.
                    self.take_away(number, EndCause::ScaledDown);
                    self.submit(number);
                } else {
                    self.evict(number, cause);
                }
            }
        }
        self.emit(Event::MachineDown(machine));
    }

    pub(in crate::kernel) fn join(&mut self, machine: MachineId) {
        if self.machines.is_up(machine) {
            return;
        }

        self.machines.cancel_repair(machine);
        self.change_machine(machine, |machines| machines.set_up(machine, true));
        self.emit_machine_up(machine);
        self.notify(Notice::RoomFreed(machine));
        for number in self.stranded.remove(&machine).unwrap_or_default() {
            if !self.setup.history.cell.is_daemon(self.tasks.id(number)) {
                self.start_at_home(number, machine);
            } else if self.tasks[number].phase() != Phase::Gone {
                self.tasks[number].home = Some(machine);
                self.submit(number);
            }
        }
        self.retry_waiting();
    }

    /// Takes a machine down until it is repaired. A rented machine is not repaired: its rental ends.
    pub(in crate::kernel) fn fail(&mut self, machine: MachineId, repair_us: u64) {
        if self.machines.is_rented(machine) {
            self.give_back(machine, ReturnCause::Failed);
        } else {
            if self.workload_on(machine).next().is_some() {
                self.count_disruption_round();
            }
            self.books.watch.rental(self.now_us, machine, false, self.setup.history);
            self.leave(machine, EndCause::MachineFailed);
            self.machines.plan_repair(machine, self.now_us + repair_us);
        }
        self.notify(Notice::Failed);
    }

    pub(in crate::kernel) fn emit_machine_up(&mut self, machine: MachineId) {
        let is_dedicated = self.machines.state(machine) == MachineState::Dedicated;
        self.emit(Event::MachineUp { machine, is_dedicated });
    }

    /// Follows a machine that changes its capacity in the trace, which has a row for each capacity. Running tasks go on.
    pub(in crate::kernel) fn change_capacity(&mut self, old: MachineId, new: MachineId) {
        for number in self.tasks_on(old).collect::<Vec<_>>() {
            self.requeue_if_starting(number);
        }
        self.books.rename_machine(old, new);
        if let Some(time_us) = self.machines.cancel_repair(old) {
            self.machines.plan_repair(new, time_us);
        }
        for number in self.tasks_on(old).collect::<Vec<_>>() {
            self.carry_over(number, new);
        }
        self.notify(Notice::SizeChanged(new));
        self.move_homes(old, new);

        let was_up = self.machines.is_up(old);
        let is_up = was_up || self.machines.is_up(new);
        self.change_machine(old, |machines| machines.set_up(old, false));
        self.change_machine(new, |machines| machines.set_up(new, is_up));
        if was_up {
            self.emit(Event::MachineDown(old));
            self.emit_machine_up(new);
        }
        self.retry_waiting();
    }

    /// Pins the tasks of a machine's old row to its new row, on which its running tasks are already.
    fn move_homes(&mut self, old: MachineId, new: MachineId) {
        // The later daemons of a Kubernetes node have their own rows, so a large cluster need not be searched.
        let candidates: Vec<TaskNumber> = if self.setup.history.cell.kube_recording().is_some() {
            if let Some(daemons) = self.stranded.remove(&old) {
                self.stranded.entry(new).or_default().extend(daemons);
            }
            self.tasks_on(new).collect()
        } else {
            self.tasks.numbers().filter(|&number| self.tasks[number].home.is_some()).collect()
        };
        for number in candidates {
            if self.tasks[number].home == Some(old) {
                self.tasks[number].home = Some(new);
            }
        }
    }

    /// Lets an attempt go on in another row of the same machine.
    fn carry_over(&mut self, number: TaskNumber, machine: MachineId) {
        let Phase::Running { since_us, .. } = self.tasks[number].phase() else { return };
        self.end_stay(number, true);
        self.remove_demand(number);
        self.tasks.set_phase(number, Phase::Running { since_us, machine });
        self.tasks[number].reserved = self.tasks[number].limit();
        self.put_again(number, self.tasks.id(number));
        self.emit_task(number, TaskEvent::Assigned { machine, is_given: true });
        self.show(number);
        self.add_demand(number);
    }

    /// Begins the rentals of the machines for rent that are up when the replay begins.
    pub(in crate::kernel) fn rent_initial_machines(&mut self) {
        for machine in self.machines.ids() {
            if self.machines.is_up(machine)
                && self.machines.market().type_of(machine.index()).is_some()
            {
                self.rent(machine, 0, false);
            }
        }
    }

    pub(in crate::kernel) fn rent(&mut self, machine: MachineId, boot_us: u64, is_dedicated: bool) {
        let ready_us = self.now_us + boot_us;
        let rental =
            Rental { requested_us: self.now_us, ready_us, is_dedicated, is_cordoned: false };
        self.change_machine(machine, |machines| machines.begin_rental(machine, rental));
        self.notify(Notice::Rented(machine));
        if !self.machines.is_up(machine) {
            self.session.expect_machine(ready_us);
            self.emit(Event::Rented);
        }
    }

    pub(in crate::kernel) fn rent_dedicated(&mut self, tasks: &[BoundTask]) {
        let boot_us =
            tasks.iter().map(|bound| self.machines.boot_us(bound.machine)).fold(0, u64::max);
        for &BoundTask { task, machine } in tasks {
            self.rent(machine, boot_us, true);
            self.session.withdraw(self.tasks.id(task));
            self.tasks[task].is_undecided = true;
            self.tasks[task].bound_to = Some(machine);
        }
        // The tasks may have blocked their queue.
        self.request_pass();
    }

    pub(in crate::kernel) fn finish_boot(&mut self, machine: MachineId) {
        self.books.watch.rental(self.now_us, machine, true, self.setup.history);
        self.join(machine);
    }

    pub(in crate::kernel) fn start_bound(&mut self, tasks: &[BoundTask]) {
        for &BoundTask { task, machine } in tasks {
            self.tasks[task].is_undecided = false;
            self.tasks[task].bound_to = None;
            self.session.put(self.tasks.id(task), machine.index(), None, self.now_ms());
        }
        for bound in tasks {
            self.assign(bound.task, bound.machine);
        }
    }

    pub(in crate::kernel) fn unbind(&mut self, number: TaskNumber) {
        self.tasks[number].is_undecided = false;
        self.tasks[number].bound_to = None;
        self.enqueue(number, self.now_us);
        self.request_pass();
    }

    pub(in crate::kernel) fn cordon(&mut self, machine: MachineId, is_cordoned: bool) {
        self.change_machine(machine, |machines| machines.set_cordoned(machine, is_cordoned));
        self.retry_waiting();
    }

    pub(in crate::kernel) fn give_back(&mut self, machine: MachineId, cause: ReturnCause) {
        let task_count =
            self.workload_on(machine).filter(|&task| self.tasks[task].is_running()).count() as u64;
        let is_interrupted = cause == ReturnCause::Interrupted;
        // A task that is about to start is kept from ending too, and so is a gang for which empty machines are collected.
        if self.workload_on(machine).next().is_some() || is_interrupted && self.tasks.any_waiting()
        {
            self.count_disruption_round();
        }

        self.write_rental_row(machine, Some(cause));
        if cause != ReturnCause::Failed {
            self.emit(Event::Returned { task_count, is_interrupted });
        }
        if self.machines.is_up(machine) {
            self.books.watch.rental(self.now_us, machine, false, self.setup.history);
        }
        self.leave(machine, cause.for_tasks());
        self.change_machine(machine, |machines| machines.end_rental(machine));
        self.notify(Notice::Returned(machine));
    }
}
