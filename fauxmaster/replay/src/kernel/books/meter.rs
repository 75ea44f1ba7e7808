//! The price and the power of the machines that are up or booting, kept current machine by machine.
//!
//! Source: OpenDC for the two models of power.
#![expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "readers limit them")]

use std::collections::{BTreeMap, BTreeSet};

use cell::cost::Terms;
use cell::{Cell, Machine, MachineId};

use crate::accounts::Accounts;
use crate::kernel::Kernel;
use crate::kernel::machines::MachineState;
use crate::metrics::event::{Billable, Rates};
use crate::scenario::PowerLoad;
use crate::what_if::original;

#[derive(Debug, Default)]
pub(super) struct Meter {
    /// The last reading of each machine that has ever been on.
    readings: BTreeMap<MachineId, Reading>,
    total: Rates,
    /// The machines whose tasks or state have changed.
    outdated: Vec<MachineId>,
    /// When the measured usage on each machine changes next.
    expiries: BTreeSet<Expiry>,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    terms: Terms,
    rates: Rates,
    valid_until_us: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Expiry {
    time_us: u64,
    machine: MachineId,
}

/// A period in which the rates of the cell stay the same, unless a task or a machine comes or goes.
pub(super) struct Period {
    pub rates: Rates,
    /// Milligrams of CO₂ per kilowatt-hour.
    pub carbon_milligrams: u64,
    pub until_us: u64,
}

impl Meter {
    /// Returns a meter if some machine has a price or a power.
    pub(super) fn new(cell: &Cell) -> Option<Self> {
        let mut terms = cell.machines.iter().map(Machine::terms);
        terms.any(|terms| terms.price.is_some() || terms.power.is_some()).then(Self::default)
    }

    pub(super) fn outdate(&mut self, rows: &[usize]) {
        self.outdated.extend(rows.iter().copied().map(MachineId::from_index));
    }

    /// Returns the period that begins at a time.
    pub(super) fn read(&mut self, kernel: &Kernel<'_, '_>, from_us: u64) -> Period {
        self.outdated.sort_unstable();
        self.outdated.dedup();
        while let Some(machine) = self.outdated.pop() {
            self.update(kernel, machine, from_us);
        }
        while let Some(expired) = self.expiries.first().filter(|expiry| expiry.time_us <= from_us) {
            self.update(kernel, expired.machine, from_us);
        }

        let carbon = kernel.setup.scenario.carbon.as_ref();
        let (grams, carbon_changes_us) =
            carbon.map_or((0.0, u64::MAX), |series| series.at(from_us));
        let usage_changes_us = self.expiries.first().map_or(u64::MAX, |expiry| expiry.time_us);
        Period {
            rates: self.total,
            carbon_milligrams: (grams * 1e3).round() as u64,
            until_us: usage_changes_us.min(carbon_changes_us),
        }
    }

    fn update(&mut self, kernel: &Kernel<'_, '_>, machine: MachineId, at_us: u64) {
        let is_on = kernel.machines.state(machine) != MachineState::Down;
        if !is_on && !self.readings.contains_key(&machine) {
            return;
        }
        let first = || Reading::off(kernel.setup.history.machine_model(machine).terms());
        let reading = self.readings.entry(machine).or_insert_with(first);
        self.total.add(&reading.rates, -1);
        self.expiries.remove(&Expiry { time_us: reading.valid_until_us, machine });

        *reading = Reading::off(reading.terms);
        if is_on {
            reading.add_price(kernel, machine);
            reading.add_power(kernel, machine, at_us);
        }

        self.total.add(&reading.rates, 1);
        if reading.valid_until_us < u64::MAX {
            self.expiries.insert(Expiry { time_us: reading.valid_until_us, machine });
        }
    }
}

impl Reading {
    fn off(terms: Terms) -> Self {
        Self { terms, rates: Rates::default(), valid_until_us: u64::MAX }
    }

    fn add_price(&mut self, kernel: &Kernel<'_, '_>, machine: MachineId) {
        let price = self.terms.price.unwrap_or(0.0);
        let capacity = &kernel.setup.history.cell.machine(machine).capacity;
        let free = Accounts::from(kernel.snapshot().free(machine.index()));
        let paid_for = |capacity: u64, free: i64| {
            i128::from(if price > 0.0 { capacity } else { 0 }) - i128::from(free.max(0))
        };

        self.rates.price = (price * 1e9).round() as i128;
        self.rates.paid_for = Billable {
            milli_cpu: paid_for(capacity.cpu.0, free.milli_cpu),
            bytes: paid_for(capacity.ram.0, free.bytes),
            milli_gpu: paid_for(u64::from(capacity.gpu_count) * 1000, free.milli_gpu),
        };
    }

    /// Adds the power for the measured usage of the running tasks, or for their limits.
    fn add_power(&mut self, kernel: &Kernel<'_, '_>, machine: MachineId, at_us: u64) {
        let Some([idle_watts, peak_watts]) = self.terms.power else { return };
        let history = kernel.setup.history;
        let mut micro_cores = 0;
        let mut milli_gpus = 0;
        for task in kernel.tasks_on(machine).filter(|&task| kernel.tasks[task].is_running()) {
            let key = original(kernel.setup.life(task).key);
            let clock = kernel.usage_clock(task);
            let reading_us = clock.map_or(at_us, |clock| clock.reading_at(at_us));
            let measured = history.usage.as_ref().and_then(|usage| usage.cores(key, reading_us));
            let (cores, until_us) = measured.unwrap_or_else(|| {
                let begin_us = history.usage.as_ref().and_then(|usage| usage.curve(key).begin_us());
                (kernel.tasks[task].load.milli_cpu as f64 / 1e3, begin_us.unwrap_or(u64::MAX))
            });
            milli_gpus += kernel.tasks[task].load.milli_gpu;
            micro_cores += (cores * 1e6).round() as u128;
            let until_us = clock.map_or(until_us, |clock| clock.time_of(until_us).max(at_us + 1));
            self.valid_until_us = self.valid_until_us.min(until_us);
        }

        let capacity = &history.cell.machine(machine).capacity;
        let cpu_load = micro_cores as f64 / 1e3 / capacity.cpu.0.max(1) as f64;
        let gpu_load = milli_gpus as f64 / 1e3 / f64::from(capacity.gpu_count.max(1));
        let load = match kernel.setup.scenario.power_load {
            PowerLoad::Gpus if capacity.gpu_count > 0 => gpu_load,
            PowerLoad::Cpu | PowerLoad::Gpus => cpu_load,
            PowerLoad::Busier => cpu_load.max(gpu_load),
        };
        let load = load.min(1.0);
        let share_of_peak = if kernel.setup.scenario.has_sqrt_power { load.sqrt() } else { load };
        self.rates.microwatts =
            ((idle_watts + (peak_watts - idle_watts) * share_of_peak) * 1e6).round() as i128;
    }
}
