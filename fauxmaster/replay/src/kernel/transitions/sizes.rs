//! Changes of a task's size: updates from the trace, reservations, and autoscaling.

use cell::{Bytes, MilliCpu, TaskId};
use traces_model::events::TaskEventKind;
use traces_model::history::TaskNumber;

use crate::accounts::Accounts;
use crate::kernel::Kernel;
use crate::kernel::command::NewLimit;
use crate::kernel::tasks::{Phase, Task};
use crate::kernel::view::Notice;
use crate::metrics::event::TaskEvent;
use crate::records::{EndCause, FinalState};
use crate::tally::{CpuAndMemory, Load};

/// The minimum time that a segment of a scaled-down task takes, so that repeated segments without length come to an end.
const SEGMENT_US_MIN: u64 = 1_000_000;

impl Kernel<'_, '_> {
    /// Gives a task the limits and the priority of another of its versions.
    pub(in crate::kernel) fn update(&mut self, number: TaskNumber, version: TaskNumber) {
        self.requeue_if_starting(number);
        self.end_stay(number, true);
        self.hide(number);
        self.remove_demand(number);

        let old_id = self.tasks.id(number);
        let Task { band, load, .. } = self.tasks[version];
        self.tasks.set_version(number, version);
        self.tasks.set_size(number, band, load);
        self.emit_task(number, TaskEvent::Updated { version });

        match self.tasks[number].phase() {
            Phase::Absent | Phase::Gone => {}
            Phase::Between => self.tasks[number].is_changed = true,
            Phase::Held | Phase::Stranded { .. } => {
                self.trace_event(number, TaskEventKind::UpdatePending, None)
            }
            Phase::Waiting { .. } | Phase::Starting { .. } => {
                if self.tasks[number].is_undecided {
                    self.show(number);
                } else {
                    self.session.withdraw(old_id);
                    self.enqueue(number, self.now_us);
                    self.request_pass();
                }
                self.trace_event(number, TaskEventKind::UpdatePending, None);
            }
            Phase::Running { machine, .. } => {
                self.put_again(number, old_id);
                self.show(number);
                self.tasks[number].reserved = self.tasks[number].limit();
                self.add_demand(number);
                self.books.machine_changed(machine);
                self.notify(Notice::SizeChanged(machine));
                self.retry_waiting();
                self.trace_event(number, TaskEventKind::UpdateRunning, None);
            }
        }
    }

    /// Replaces what the scheduler knows as `old_id` by a running task as it is now. The task keeps its GPU devices.
    pub(in crate::kernel) fn put_again(&mut self, number: TaskNumber, old_id: TaskId) {
        let Phase::Running { since_us, machine } = self.tasks[number].phase() else { return };
        let devices = Some(self.gpu_devices(old_id)).filter(|&devices| devices != 0);
        self.session.remove(old_id);
        self.session.put(self.tasks.id(number), machine.index(), devices, self.now_ms());
        self.adopt(number, since_us);
    }

    pub(in crate::kernel) fn reserve(&mut self, number: TaskNumber, reservation: CpuAndMemory) {
        self.remove_demand(number);
        self.tasks[number].reserved = reservation;
        self.add_demand(number);

        if let Some(machine) = self.tasks[number].machine().filter(|_| self.session.reclaims()) {
            self.session.reserve(
                self.tasks.id(number),
                MilliCpu(reservation.milli_cpu),
                Bytes(reservation.bytes),
            );
            self.books.machine_changed(machine);
            self.emit_task(number, TaskEvent::Reserved(reservation));
        }
    }

    /// Tells the scheduler the reservation of a task that was put on its machine again, and is therefore charged its limit.
    pub(in crate::kernel) fn restore_reservation(&mut self, number: TaskNumber) {
        if self.reservations_follow_usage() && self.tasks[number].is_running() {
            self.reserve(number, self.tasks[number].reserved);
        }
    }

    /// Adds the charge of a running task to the demand that a replay with unlimited room measures.
    pub(in crate::kernel) fn add_demand(&mut self, number: TaskNumber) {
        if let Some(charge) = self.demand_of(number) {
            self.books.unlimited_demand = self.books.unlimited_demand + charge;
        }
    }

    /// Takes back [`Kernel::add_demand`], before the task stops or its charge changes.
    pub(in crate::kernel) fn remove_demand(&mut self, number: TaskNumber) {
        if let Some(charge) = self.demand_of(number) {
            self.books.unlimited_demand = self.books.unlimited_demand - charge;
        }
    }

    fn demand_of(&self, number: TaskNumber) -> Option<Accounts> {
        let task = &self.tasks[number];
        if !self.setup.options.is_unlimited || !task.is_running() {
            return None;
        }
        let charge = Accounts::from(self.snapshot().charged(self.tasks.id(number)));
        Some(if self.setup.options.reclaim.is_some() {
            charge.with_reservation(task.reserved)
        } else {
            charge
        })
    }

    /// Gives a task other limits. The session borrows the old limits, so the engine has to pause before the next step.
    pub(in crate::kernel) fn set_limit(&mut self, NewLimit { task: number, limit }: NewLimit) {
        let task = self.tasks[number];
        if limit != task.limit() {
            self.resized.push(number);
            self.tasks[number].reserved = task.reserved.min_each(limit);
            self.tasks.set_size(
                number,
                task.band,
                Load { milli_cpu: limit.milli_cpu, bytes: limit.bytes, ..task.load },
            );
        }
        self.retry_waiting();
    }

    pub(in crate::kernel) fn scale_down(&mut self, number: TaskNumber) {
        self.take_away(number, EndCause::ScaledDown);
        self.tasks[number].is_spare = true;
    }

    pub(in crate::kernel) fn scale_up(&mut self, number: TaskNumber) {
        self.tasks[number].is_spare = false;
        self.submit(number);
    }

    /// Advances a task that is scaled down through its segments, so that its load ends when the task would have ended.
    pub(in crate::kernel) fn credit_work(&mut self, number: TaskNumber, mut work_us: u64) {
        let life = self.setup.life(number);
        let segments = &self.setup.history.acts;
        self.emit_task(number, TaskEvent::Credited);
        while work_us > 0 {
            let progress = &mut self.tasks[number].progress;
            let left_us = progress.left_us(life, segments).unwrap_or(u64::MAX);
            progress.ran_us += left_us.min(work_us);
            if left_us <= work_us && progress.end_act(life, segments).back_after_us.is_none() {
                return self.retire(number, FinalState::Finished);
            }
            work_us = work_us.saturating_sub(left_us.max(SEGMENT_US_MIN));
        }
    }
}
