//! Notes which task ran where, and now and then adds up the measured usage of each machine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use cell::MachineId;
use traces_model::history::TaskNumber;
use traces_model::usage::Usage;

use crate::harm::{Harm, MachineUsage, new_windows};
use crate::kernel::tasks::Phase;
use crate::kernel::{Kernel, Setup};
use crate::metrics::event::Event;
use crate::tally::CpuAndMemory;
use crate::usage_clock::ProgressClock;
use crate::what_if::original;

/// The time between two readings. A search for the fewest machines can give up after each reading.
const READ_EVERY_US: u64 = 86_400_000_000;

pub(super) struct UsageMeter {
    usage: Arc<Usage>,
    /// The attempts that have ended since the last reading.
    stays: BTreeMap<MachineId, Vec<Stay>>,
    /// The running tasks that have changed their row or their request since the last reading, with the time of that.
    changed_us: BTreeMap<TaskNumber, u64>,
    /// When machines came up, if that was after the last reading.
    up_since_us: BTreeMap<MachineId, u64>,
}

/// A time in which a task ran on one machine with one request and one clock.
struct Stay {
    task: TaskNumber,
    request: CpuAndMemory,
    running_us: Range<u64>,
    /// `None` for the trace's clock.
    clock: Option<Box<ProgressClock>>,
}

impl UsageMeter {
    pub(super) fn new(setup: &Setup<'_>) -> Option<Self> {
        let usage = Arc::clone(setup.metered_usage()?);
        Some(Self {
            usage,
            stays: BTreeMap::new(),
            changed_us: BTreeMap::new(),
            up_since_us: BTreeMap::new(),
        })
    }
}

impl Kernel<'_, '_> {
    /// Returns the time that the next reading covers.
    fn unread_us(&self) -> Range<u64> {
        self.record.usage_read_us.max(self.clock().warm_us)..self.now_us
    }

    /// Has to be called before a task stops, or goes on with another request, another clock or in another row.
    #[inline]
    pub(in crate::kernel) fn end_stay(&mut self, task: TaskNumber, goes_on: bool) {
        let unread_us = self.unread_us();
        let clock = self.usage_clock(task).map(Box::new);
        let Some(meter) = &mut self.books.usage_meter else { return };
        let Phase::Running { since_us, machine } = self.tasks[task].phase() else { return };

        let changed_us = if goes_on {
            meter.changed_us.insert(task, self.now_us)
        } else {
            meter.changed_us.remove(&task)
        };
        let running_us = changed_us.unwrap_or(since_us).max(unread_us.start)..unread_us.end;
        if !running_us.is_empty() {
            meter.stays.entry(machine).or_default().push(Stay {
                task,
                request: self.tasks[task].limit(),
                running_us,
                clock,
            });
        }
    }

    /// Has to be called when a machine has come up or gone down.
    pub(in crate::kernel) fn meter_machine(&mut self, machine: MachineId) {
        let Some(meter) = &mut self.books.usage_meter else { return };
        if self.machines.is_up(machine) {
            meter.up_since_us.insert(machine, self.now_us);
        } else {
            self.count_windows(machine);
        }
    }

    /// Counts the windows of a machine that has been up until now.
    fn count_windows(&mut self, machine: MachineId) {
        let mut up_us = self.unread_us();
        let since_us =
            self.books.usage_meter.as_mut().and_then(|meter| meter.up_since_us.remove(&machine));
        up_us.start = up_us.start.max(since_us.unwrap_or(0));
        let counted = self.record.counted_windows.entry(machine.index()).or_default();
        let window_count = new_windows(&up_us, &mut counted.up);
        self.emit(Event::Harmed(&Harm { window_count, ..Harm::default() }));
    }

    #[inline]
    pub(super) fn read_usage_if_due(&mut self) {
        if self.books.usage_meter.is_some() && self.now_us >= self.unread_us().start + READ_EVERY_US
        {
            self.read_usage();
        }
    }

    /// Tells the collectors of the harm since the last reading.
    pub(in crate::kernel) fn read_usage(&mut self) {
        if self.books.usage_meter.is_none() || self.unread_us().is_empty() {
            return;
        }
        for machine in self.machines.ids() {
            if self.machines.is_up(machine) {
                self.count_windows(machine);
            }
            for task in self.tasks_on(machine).collect::<Vec<_>>() {
                self.end_stay(task, false);
            }
        }

        let mut machine_usage = MachineUsage::new(&self.unread_us());
        let Some(meter) = &mut self.books.usage_meter else { return };
        let mut harm = Harm::default();
        for (machine, stays) in std::mem::take(&mut meter.stays) {
            for Stay { task, request, running_us, clock } in stays {
                let curve = meter.usage.curve(original(self.setup.life(task).key));
                let steps = match clock {
                    Some(clock) => clock.steps_within(curve, &running_us).into(),
                    None => curve.around(&running_us),
                };
                machine_usage.add_task(running_us, &steps, request);
            }
            let capacity = &self.setup.history.cell.machine(machine).capacity;
            let counted = self.record.counted_windows.entry(machine.index()).or_default();
            harm += machine_usage.take_harm(capacity.into(), counted);
        }
        self.record.usage_read_us = self.now_us;
        self.emit(Event::Harmed(&harm));
    }
}
