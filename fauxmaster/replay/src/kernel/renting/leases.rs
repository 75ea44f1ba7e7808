//! The life of a rented machine: it boots, takes tasks, and is drained, replaced or taken away.
#![expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "readers limit them")]

use cell::MachineId;
use scheduler::internal::{Binding, Lease};

use crate::draw::Draw;
use crate::kernel::Kernel;
use crate::metrics::event::Event;
use crate::records::EndCause;

impl Kernel<'_, '_> {
    /// Returns when a machine is ready that is asked for now.
    pub(super) fn ready_us(&self, row: usize) -> u64 {
        self.now_us + self.market.offers.types()[self.type_of(row)].boot_us
    }

    fn type_of(&self, row: usize) -> usize {
        self.market.offers.type_of(row).expect("the machine is for rent")
    }

    pub(super) fn lease(&mut self, row: usize, ready_us: u64, is_dedicated: bool) {
        let of_type = self.type_of(row);
        self.market.offers.mark_rented(row);
        self.market.timed.insert(row);
        let renting = &mut self.record.renting;
        renting.lease_count += 1;
        let (turn, mean_us) = (
            renting.lease_count,
            self.setup
                .scenario
                .spot_life_us
                .filter(|_| self.market.offers.types()[of_type].is_spot),
        );
        let ends_us = mean_us.map(|us| {
            ready_us
                + 1
                + (us as f64 * Draw::new(self.setup.options.seed, 31).exponential(turn)) as u64
        });
        renting.fleet.leases.insert(
            row,
            Lease {
                of_type,
                turn,
                requested_us: Some(self.now_us),
                ready_us,
                is_dedicated,
                ends_us,
                ..Lease::default()
            },
        );
        self.gauge.changed(row);
        if !self.is_up[row] {
            self.session.expect_machine(ready_us);
            self.note(Event::Rented);
        }
    }

    /// Takes tasks out of the queue, to start when all their machines are ready.
    pub(super) fn dedicate(&mut self, tasks: &[Binding]) {
        let ready_us = tasks.iter().map(|binding| self.ready_us(binding.row)).fold(0, u64::max);
        for &Binding { task: id, row } in tasks {
            self.lease(row, ready_us, true);
            let number = self.tasks.number(id);
            self.session.withdraw(id);
            let task = &mut self.tasks[number];
            (task.is_undecided, task.bound_to) = (true, Some(MachineId::from_index(row)));
        }
        // They may have blocked their queue.
        self.want_pass();
    }

    pub(super) fn replace(&mut self, rows: &[usize], new_row: usize) {
        let ready_us = self.ready_us(new_row);
        self.lease(new_row, ready_us, false);
        rows.iter().for_each(|&row| self.cordon(row, Some(ready_us)));
    }

    fn cordon(&mut self, row: usize, until_us: Option<u64>) {
        self.record.renting.fleet.leases.entry(row).and_modify(|it| it.leaves_us = until_us);
        self.market.timed.insert(row);
        self.session.set_open(row, until_us.is_none(), self.now_ms());
        self.gauge.changed(row);
        self.frees_room();
    }

    pub(super) fn give_back(&mut self, row: usize, is_interrupted: bool) {
        let tasks = self.session.snapshot().tasks_on(row).iter();
        let task_count =
            tasks.filter(|&&it| self.tasks[self.tasks.number(it)].is_running()).count() as u64;
        self.drain.futile_tick_count +=
            u32::from(self.now_us > self.setup.history.end_us && task_count > 0);
        self.note(Event::Returned { task_count, is_interrupted });
        if self.is_up[row] {
            self.watch.rental(self.now_us, MachineId::from_index(row), false, self.setup.history);
        }
        let cause = if is_interrupted { EndCause::Interrupted } else { EndCause::Drained };
        self.leave(MachineId::from_index(row), cause);
        self.record.renting.fleet.leases.remove(&row);
        self.market.offers.mark_returned(row);
        self.market.timed.remove(&row);
        self.gauge.changed(row);
    }

    fn timed(&self) -> impl Iterator<Item = (usize, &Lease)> {
        self.market.timed.iter().map(|row| (*row, &self.record.renting.fleet.leases[row]))
    }

    fn rows_with(&self, is_so: impl Fn(usize, &Lease) -> bool) -> Vec<usize> {
        self.timed().filter(|it| is_so(it.0, it.1)).map(|it| it.0).collect()
    }

    pub(super) fn follow_leases(&mut self) {
        let now_us = self.now_us;
        self.market.timed.retain(|row| {
            let lease = &self.record.renting.fleet.leases[row];
            !self.is_up[*row]
                || lease.leaves_us.is_some()
                || self.market.offers.types()[lease.of_type].is_spot
        });
        let ready = self.rows_with(|row, it| it.ready_us <= now_us && !self.is_up[row]);
        for machine in ready.iter().copied().map(MachineId::from_index) {
            self.watch.rental(now_us, machine, true, self.setup.history);
            self.join(machine);
        }
        if !ready.is_empty() {
            self.start_bound_tasks();
        }
        for row in self.rows_with(|_, it| it.leaves_us.is_some_and(|us| us <= now_us)) {
            match self.check_drain(&[row]) {
                Ok(()) => self.give_back(row, false),
                Err(_) => self.cordon(row, None),
            }
        }
        for row in self
            .rows_with(|_, it| it.ends_us.is_some_and(|us| us <= now_us) && !self.is_timer_off())
        {
            self.give_back(row, true);
        }
        for row in self.market.offers.beyond_supply(&self.record.renting.fleet, now_us) {
            self.give_back(row, true);
        }
    }

    fn start_bound_tasks(&mut self) {
        let mut starts = Vec::new();
        for &number in &self.market.waiting {
            let task = &mut self.tasks[number];
            if let Some(on) = task.bound_to.take_if(|it| self.is_up[it.index()]) {
                task.is_undecided = false;
                starts.push((number, on.index()));
            }
        }
        starts.iter().for_each(|&(number, row)| {
            self.session.put(self.tasks.id(number), row, None, self.now_ms())
        });
        starts.into_iter().for_each(|(number, row)| self.placed(number, row));
    }

    pub(super) fn next_lease_event(&self) -> u64 {
        let of_leases = self.timed().flat_map(|(row, it)| {
            [
                Some(it.ready_us).filter(|_| !self.is_up[row]),
                it.leaves_us,
                it.ends_us.filter(|&us| us > self.now_us),
            ]
        });
        let of_supply = self.market.offers.supply_changes_at_us(self.now_us);
        of_leases.flatten().chain(of_supply).fold(u64::MAX, u64::min)
    }
}
