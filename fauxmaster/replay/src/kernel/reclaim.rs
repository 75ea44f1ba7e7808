//! Reservations that follow what tasks use, as in a live cell.
//!
//! Every five minutes each running task's usage is compared with its reservation. The rule is the
//! master's own ([`cell::live::estimate`]). If reservations that rise no longer fit on a machine,
//! tasks below production lose their places there, by the master's rule too.

use cell::live::estimate::{is_due, victim};
use cell::{Bytes, MachineId, MilliCpu};
use traces::history::TaskNumber;

use super::Kernel;
use super::tasks::Phase;
use super::view::Notice;
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;
use crate::usage::{self, WINDOW_US};

impl Kernel<'_, '_> {
    /// Returns the time of the next comparison; `u64::MAX` if reservations are a fixed share, or if the
    /// autoscaler's windows bring the comparisons, unless speeds follow usage.
    pub(super) fn next_review(&self) -> u64 {
        let reviews =
            self.setup.options.reclaim.is_some() && self.setup.options.autoscaling.is_none();
        if reviews { (self.now_us / WINDOW_US + 1) * WINDOW_US } else { u64::MAX }
    }

    /// Gives the tasks that run at the beginning the reservations of tasks that have run for long.
    pub(super) fn reserve_at_beginning(&mut self) {
        if let Some(estimator) = self.setup.options.reclaim.filter(|_| self.reclaims()) {
            self.advance(self.now_us);
            let given = self.session.reservations();
            for number in self.running() {
                let used = self.usage_of(number, self.now_us);
                let limit = self.limit_of(number);
                let estimate = [0, 1].map(|resource| {
                    let (used, limit) = (used[resource], limit[resource]);
                    given
                        .get(&self.tasks.id(number))
                        .and_then(|it| it[resource])
                        .unwrap_or_else(|| estimator.next(0, used, limit, estimator.hold_ms, 0))
                });
                self.reserve(number, estimate);
            }
        }
    }

    /// Compares the usage of all running tasks with their reservations.
    pub(super) fn review(&mut self) {
        if self.setup.options.autoscaling.is_some() {
            return;
        }
        // The five minutes up to now.
        self.review_by(|kernel, number| kernel.usage_of(number, kernel.now_us - 1));
    }

    /// Does so with the usage that the caller knows.
    pub(super) fn review_by(&mut self, usage_of: impl Fn(&Self, TaskNumber) -> [u64; 2]) {
        let Some(estimator) = self.setup.options.reclaim else { return };
        let mut used_on = vec![[0; 2]; self.machines.row_count()];
        let given = self.session.reservations();
        let mut has_risen: Vec<MachineId> = Vec::new();
        for number in self.running() {
            let Phase::Running { since, on } = self.tasks[number].phase() else { continue };
            let used = usage_of(self, number);
            let limit = self.limit_of(number);
            let machine = &mut used_on[on.index()];
            *machine = [machine[0] + used[0], machine[1] + used[1]];
            if !self.reclaims() {
                continue;
            }
            let age_ms = match since <= self.record.began_us {
                true => u64::MAX,
                false => (self.now_us - since) / 1000,
            };
            let reserved: [u64; 2] = self.tasks[number].reserved.into();
            let estimate = [0, 1].map(|resource| {
                let current = reserved[resource].min(limit[resource]);
                let (used, limit) = (used[resource], limit[resource]);
                estimator.next(current, used, limit, age_ms, WINDOW_US / 1000)
            });
            let own = given.get(&self.tasks.id(number)).copied().unwrap_or_default();
            let estimate = [0, 1].map(|resource| own[resource].unwrap_or(estimate[resource]));
            let changes = |at: usize| {
                own[at].map_or_else(
                    || is_due(estimate[at], reserved[at], limit[at]),
                    |it| it != reserved[at],
                )
            };
            if (0..2).any(changes) {
                self.reserve(number, estimate);
                if estimate[0] > reserved[0] || estimate[1] > reserved[1] {
                    has_risen.push(on);
                }
            }
        }
        for (machine, used) in self.setup.history.cell.machines.iter().zip(used_on) {
            let capacity = [machine.capacity.cpu.0, machine.capacity.ram.0];
            self.emit(Event::Reviewed { used, capacity });
        }
        has_risen.sort_unstable();
        has_risen.dedup();
        for machine in has_risen {
            self.make_fit(machine);
        }
        self.notify(Notice::Reviewed);
        self.retry_waiting();
    }

    /// Takes tasks off a machine until the reservations of the others fit.
    fn make_fit(&mut self, machine: MachineId) {
        let is_too_full = |kernel: &Self| {
            let free = kernel.session.snapshot().free(machine.index());
            free[0] < 0 || free[1] < 0
        };
        while !self.setup.options.is_unlimited && is_too_full(self) {
            let mut tasks = self.session.snapshot().tasks_on(machine.index()).to_vec();
            tasks.sort_by_key(|&id| self.tasks[self.tasks.number(id)].start_index);
            let tasks =
                tasks.into_iter().map(|id| (id, self.setup.history.cell.job(id.job).priority));
            let Some(id) = victim(tasks) else { break };
            self.evict(self.tasks.number(id), EndCause::OutOfRoom);
        }
    }

    /// Whether reservations can follow usage. Where there is always room they do, for the offered load.
    pub(super) fn reclaims(&self) -> bool {
        self.session.reclaims() || self.setup.options.is_unlimited
    }

    /// Adds what a task is charged to the demand, or subtracts it, if the task runs and there is
    /// always room.
    pub(super) fn charge(&mut self, number: TaskNumber, sign: i64) {
        let task = &self.tasks[number];
        if !self.setup.options.is_unlimited || !matches!(task.phase(), Phase::Running { .. }) {
            return;
        }
        let mut charged = self.session.snapshot().charged(self.tasks.id(number));
        if self.setup.options.reclaim.is_some() {
            [charged[0], charged[1]] = <[u64; 2]>::from(task.reserved).map(u64::cast_signed);
        }
        self.charged.iter_mut().zip(charged).for_each(|(sum, amount)| *sum += sign * amount);
    }

    pub(super) fn reserve(&mut self, number: TaskNumber, amounts: [u64; 2]) {
        self.charge(number, -1);
        self.tasks[number].reserved = amounts.into();
        self.charge(number, 1);
        if let Phase::Running { on, .. } = self.tasks[number].phase()
            && self.keeps_ledger
        {
            self.gauge.changed(on.index());
        }
        if self.session.reclaims() {
            self.emit_task(number, TaskEvent::Reserved(amounts.into()));
        }
        self.session.reserve(self.tasks.id(number), MilliCpu(amounts[0]), Bytes(amounts[1]));
    }

    pub(super) fn restore_reservation(&mut self, number: TaskNumber) {
        if self.reservations_follow_usage() && self.tasks[number].is_running() {
            self.reserve(number, self.tasks[number].reserved.into());
        }
    }

    pub(super) fn put_again(&mut self, number: TaskNumber, old_id: cell::TaskId) {
        let Phase::Running { since, on } = self.tasks[number].phase() else { return };
        let devices = self.devices_of(old_id);
        self.session.remove(old_id);
        self.session.put(self.tasks.id(number), on.index(), devices, self.now_ms());
        self.adopt(number, since);
    }

    fn running(&self) -> Vec<TaskNumber> {
        let is_running =
            |number: &TaskNumber| matches!(self.tasks[*number].phase(), Phase::Running { .. });
        self.tasks.numbers().filter(is_running).collect()
    }

    pub(super) fn limit_of(&self, number: TaskNumber) -> [u64; 2] {
        let load = self.tasks[number].load;
        [load.milli_cpu, load.bytes]
    }

    /// Returns the limits that the trace has for a task.
    pub(super) fn submitted_limit(&self, number: TaskNumber) -> [u64; 2] {
        let limit = self.setup.submitted.cell.task(self.tasks.id(number)).limit;
        [limit.cpu.0, limit.ram.0]
    }

    fn usage_of(&self, number: TaskNumber, at_us: u64) -> [u64; 2] {
        self.demand_of(number, self.limit_of(number), at_us)
    }

    /// Returns the CPU and the memory that a task wants which was submitted with these limits.
    pub(super) fn demand_of(
        &self,
        number: TaskNumber,
        submitted: [u64; 2],
        at_us: u64,
    ) -> [u64; 2] {
        let key = self.setup.history.lives[number as usize].key;
        usage::measured_or_modelled(
            self.setup.history.usage.as_deref(),
            self.setup.options.seed,
            key,
            submitted,
            at_us,
        )
    }
}
