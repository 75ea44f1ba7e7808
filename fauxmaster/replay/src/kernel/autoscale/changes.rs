//! Applies the autoscaler's decisions to the tasks of a replay.

use cell::{Bytes, MilliCpu, Resources};
use scheduler::internal::JobUse;
use traces::events::TaskEventKind;
use traces::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::tasks::Phase;
use crate::metrics::event::TaskEvent;
use crate::records::EndCause;
use crate::records::FinalState;
use crate::tally::Load;
use crate::usage::WINDOW_US;

/// Least time that a spare task's act takes, so that repeated acts without length come to an end.
const ACT_US_MIN: u64 = 1_000_000;

impl Kernel<'_, '_> {
    /// Ends a task that ran out of memory, and lets it wait for a place again.
    pub(super) fn starve(&mut self, number: TaskNumber) {
        let on = self.end_attempt(number, EndCause::OutOfMemory, 0);
        self.session.remove(self.tasks.id(number));
        self.trace_event(number, TaskEventKind::Fail, Some(on));
        self.submit(number);
    }

    /// Takes tasks away, the waiting ones first, or brings spare ones back, until `count` run or wait.
    pub(super) fn set_count(&mut self, job: &JobUse, count: usize) {
        let present = job.running.iter().map(|task| &task.number).chain(&job.waiting);
        for &number in present.skip(count) {
            self.take_away(number, EndCause::ScaledDown);
            let task = &mut self.tasks[number];
            task.is_spare = true;
        }
        let lacking = count.saturating_sub(job.running.len() + job.waiting.len());
        for &number in job.spare.iter().take(lacking) {
            self.tasks[number].is_spare = false;
            self.submit(number);
        }
    }

    /// Lets a window pass for spare tasks. Their siblings do their work, so their load ends when they would have.
    pub(super) fn age_spares(&mut self) {
        let history = self.setup.history;
        for (number, life) in (0..).zip(&history.lives) {
            let mut rest_us = WINDOW_US;
            loop {
                let task = &mut self.tasks[number];
                if !task.is_spare || task.phase() == Phase::Gone || rest_us == 0 {
                    break;
                }
                let left_us = task.progress.left_us(life, &history.acts).unwrap_or(u64::MAX);
                task.progress.run(left_us.min(rest_us));
                if left_us <= rest_us
                    && task.progress.end_act(life, &history.acts).back_after_us.is_none()
                {
                    self.retire(number, FinalState::Finished);
                }
                self.emit_task(number, TaskEvent::Credited);
                rest_us = rest_us.saturating_sub(left_us.max(ACT_US_MIN));
            }
        }
    }

    /// Gives a task other limits, except in the scheduler's view. A running task stays where it is, and a limit of
    /// it rises only into the room in `free`, which has a row for each machine.
    pub(super) fn set_limit(
        &mut self,
        number: TaskNumber,
        mut limit: [u64; 2],
        free: &mut [[i64; 6]],
    ) {
        if limit == self.limit_of(number) {
            return;
        }
        if let Some(on) = self.tasks[number].machine() {
            limit = self.claim(number, limit, &mut free[on.index()]);
        }
        if limit != self.limit_of(number) {
            self.resized.push(number);
        }
        let task = &mut self.tasks[number];
        let new = Load { milli_cpu: limit[0], bytes: limit[1], ..task.load };
        task.reserved =
            [task.reserved.milli_cpu.min(limit[0]), task.reserved.bytes.min(limit[1])].into();
        let band = task.band;
        self.tasks.set_size(number, band, new);
        self.retry_waiting();
    }

    /// Returns the wanted limits, but the old one of a resource for which the machine has no room. `free` is as in
    /// [`scheduler::Snapshot::free`], and loses what is claimed.
    fn claim(&self, number: TaskNumber, wanted: [u64; 2], free: &mut [i64; 6]) -> [u64; 2] {
        let (old, accounting) = (self.limit_of(number), self.setup.options.accounting);
        let task = &self.tasks[number];
        let charge = |[cpu, ram]: [u64; 2]| {
            if self.setup.options.reclaim.is_some() && self.session.reclaims() {
                return [cpu.min(task.reserved.milli_cpu), ram.min(task.reserved.bytes)];
            }
            let limit = Resources { cpu: MilliCpu(cpu), ram: Bytes(ram), ..Resources::default() };
            let charged = accounting.charge(&cell::Task::new(0, limit));
            [charged.cpu.0, charged.ram.0]
        };
        let is_apart = task.band.is_prod() && accounting.keeps_limits_apart();
        [0, 1].map(|resource| {
            let rise = |from: [u64; 2], to: [u64; 2]| {
                to[resource].cast_signed() - from[resource].cast_signed()
            };
            let rises = [
                (resource, rise(charge(old), charge(wanted))),
                (4 + resource, if is_apart { rise(old, wanted) } else { 0 }),
            ];
            if rises.iter().any(|&(account, rise)| rise > free[account].max(0)) {
                return old[resource];
            }
            rises.into_iter().for_each(|(account, rise)| free[account] -= rise);
            wanted[resource]
        })
    }
}
