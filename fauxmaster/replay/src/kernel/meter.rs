//! The price and the power of the machines that are on, kept current machine by machine.
//!
//! Source: OpenDC for the two models of power.
#![expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "readers limit them")]

use std::collections::BTreeSet;

use cell::cost::Terms;
use cell::{Cell, Machine};

use super::Kernel;
use crate::metrics::event::{Event, Rates};
use crate::what_if::original;

#[derive(Debug)]
pub(super) struct Meter {
    /// The terms of each machine, its rates, and when its usage changes next.
    machines: Vec<(Terms, Rates, u64)>,
    sums: Rates,
    changes: BTreeSet<(u64, usize)>,
}

impl Meter {
    /// Returns a meter if some machine has a price or a power.
    pub(super) fn of(cell: &Cell) -> Option<Box<Self>> {
        let terms = || cell.machines.iter().map(Machine::terms);
        terms().any(|it| it.price.is_some() || it.power.is_some()).then(|| {
            let machines = terms().map(|it| (it, Rates::default(), u64::MAX)).collect();
            Box::new(Self { machines, sums: Rates::default(), changes: BTreeSet::new() })
        })
    }

    pub(super) fn changed(&mut self, rows: &[usize]) {
        self.changes.extend(rows.iter().map(|&row| (0, row)));
    }

    fn set(&mut self, row: usize, (new, until_us): (Rates, u64)) {
        let (_, old, old_until_us) = &mut self.machines[row];
        self.sums.price += new.price - old.price;
        self.sums.microwatts += new.microwatts - old.microwatts;
        (0..3).for_each(|at| self.sums.paid_for[at] += new.paid_for[at] - old.paid_for[at]);
        self.changes.remove(&(*old_until_us, row));
        self.changes.extend((until_us < u64::MAX).then_some((until_us, row)));
        (*old, *old_until_us) = (new, until_us);
    }
}

impl Kernel<'_, '_> {
    /// Meters the time from then to now, in which no task and no machine has come or gone.
    pub(super) fn meter_since(&mut self, mut from_us: u64) {
        let Some(mut meter) = self.meter.take() else { return };
        while from_us < self.now_us {
            while let Some(&(_, row)) = meter.changes.first().filter(|it| it.0 <= from_us) {
                meter.changes.pop_first();
                meter.set(row, self.rates(row, meter.machines[row].0, from_us));
            }
            let (grams, next_us) =
                self.setup.scenario.carbon.as_ref().map_or((0.0, u64::MAX), |it| it.at(from_us));
            let to_us =
                meter.changes.first().map_or(u64::MAX, |it| it.0).min(next_us).min(self.now_us);
            self.emit(Event::Metered(to_us - from_us, &meter.sums, (grams * 1e3).round() as u64));
            from_us = to_us;
        }
        self.meter = Some(meter);
    }

    /// Returns the rates of a machine at a time, and the time up to which they hold.
    fn rates(&self, row: usize, terms: Terms, at_us: u64) -> (Rates, u64) {
        let (snapshot, mut rates, mut until_us) =
            (self.session.snapshot(), Rates::default(), u64::MAX);
        let (all, free, price) =
            (snapshot.capacities(row), snapshot.free(row), terms.price.unwrap_or(0.0));
        if self.machines.state(cell::MachineId::from_index(row))
            == super::machines::MachineState::Down
        {
            return (rates, until_us);
        }
        rates.price = (price * 1e9).round() as i128;
        rates.paid_for = [0, 1, 3]
            .map(|at| if price > 0.0 { all[at] as i128 } else { 0 } - i128::from(free[at].max(0)));
        if let Some([idle, peak]) = terms.power {
            let mut micro_cores = 0;
            for number in snapshot
                .tasks_on(row)
                .iter()
                .map(|&it| self.tasks.number(it))
                .filter(|&it| self.tasks[it].is_running())
            {
                let key = original(self.setup.history.lives[number as usize].key);
                let used = self.setup.history.usage.as_ref().and_then(|it| it.cores(key, at_us));
                let (cores, next_us) =
                    used.unwrap_or((self.tasks[number].load.milli_cpu as f64 / 1e3, u64::MAX));
                (micro_cores, until_us) =
                    (micro_cores + (cores * 1e6).round() as u128, until_us.min(next_us));
            }
            let load = (micro_cores as f64 / 1e3 / all[0].max(1.0)).min(1.0);
            let watts = idle
                + (peak - idle)
                    * if self.setup.scenario.has_sqrt_power { load.sqrt() } else { load };
            rates.microwatts = (watts * 1e6).round() as i128;
        }
        (rates, until_us)
    }
}
