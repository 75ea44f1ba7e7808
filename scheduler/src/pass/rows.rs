//! The rows of a pass: what all scores read of each host, kept current.

use super::Pass;
use crate::random::mix;
use crate::score::terms::Mixing;
use crate::score::{HostView, inverse};
use crate::state::snapshot::{Demand, exact};

/// The values of a row that the scores of all classes read, stored side by side. Amounts are
/// integers that the floats represent exactly.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    /// NaN if the machine is closed, so that nothing fits.
    pub(super) free_cpu: f64,
    pub(super) free_ram: f64,
    /// Infinite if the accounting has no separate account for the limits of production tasks.
    pub(super) prod_free_cpu: f64,
    pub(super) prod_free_ram: f64,
    pub(super) mixing: Mixing,
}

/// Minimum free amounts that a class needs of a row. The minimum for a request of zero is minus
/// infinity, so that such a request fits everywhere.
#[derive(Clone, Debug)]
pub(super) struct Needs {
    cpu: f64,
    ram: f64,
    prod_cpu: f64,
    prod_ram: f64,
}

impl Needs {
    pub(super) fn of(demand: &Demand) -> Self {
        let at_least = |asked: i64| if asked > 0 { exact(asked) } else { f64::NEG_INFINITY };
        let prod = demand.prod_limit.unwrap_or_default();
        Self {
            cpu: at_least(demand.charge.cpu),
            ram: at_least(demand.charge.ram),
            prod_cpu: at_least(prod.cpu),
            prod_ram: at_least(prod.ram),
        }
    }

    #[inline(always)]
    pub(super) fn are_met_by(&self, row: &Room) -> bool {
        (row.free_cpu >= self.cpu)
            & (row.free_ram >= self.ram)
            & (row.prod_free_cpu >= self.prod_cpu)
            & (row.prod_free_ram >= self.prod_ram)
    }
}

impl Pass<'_, '_> {
    pub(super) fn keeps_limits_apart(&self) -> bool {
        self.snapshot.accounting.keeps_limits_apart()
    }

    pub(super) fn push_row(&mut self, row: usize) {
        let slot = self.snapshot.hosts.slot(row);
        let machine = u64::from(slot.machine.0) << 32 | u64::from(slot.clone);
        let alloc = self.snapshot.hosts[row].alloc;
        let alloc = alloc.map_or(0, |id| mix(u64::from(id.job.0) << 32 | u64::from(id.position)));
        let tie = mix(machine ^ mix(self.options.seed) ^ alloc);
        self.row_ties.push(if self.traits.least_name_wins_ties { 0 } else { tie });
        self.renew_row(row);
    }

    /// Makes the first name in alphabetical order win ties between machines, and among copies of a
    /// machine the first copy. Ties between allocs go to the lowest row.
    pub(super) fn rank_by_name(&mut self) {
        let cell = self.snapshot.cell;
        let mut rows: Vec<usize> = (0..self.snapshot.machine_count()).collect();
        rows.sort_by_key(|&row| {
            let slot = self.snapshot.slot(row);
            std::cmp::Reverse((cell.machine(slot.machine).name.as_str(), slot.clone))
        });
        for (rank, row) in (1..).zip(rows) {
            // Shifted because the lowest bit of a key is always set.
            self.row_ties[row] = rank << 1;
        }
    }

    pub(super) fn renew_row(&mut self, row: usize) {
        let host = &self.snapshot.hosts[row];
        let view = HostView::of(&self.snapshot.hosts, row);
        let kept_apart = self.keeps_limits_apart();
        let prod = |free: i64| if kept_apart { exact(free) } else { f64::INFINITY };
        let (per_cpu, per_ram) = (inverse(view.capacity[0]), inverse(view.capacity[1]));
        let share = |charged: crate::state::snapshot::Amounts| {
            (0.5 * (exact(charged.cpu) * per_cpu + exact(charged.ram) * per_ram)).min(1.0)
        };
        // Comparisons with NaN are false, even for a request of zero.
        let is_closed = self.snapshot.is_closed(row);
        let room = Room {
            free_cpu: if is_closed { f64::NAN } else { view.free[0] },
            free_ram: view.free[1],
            prod_free_cpu: prod(host.prod_free.cpu),
            prod_free_ram: prod(host.prod_free.ram),
            mixing: Mixing {
                for_prod: share(host.charged_other),
                for_others: share(host.charged_prod),
            },
        };
        let promised = kept_apart.then(|| HostView::promised(&self.snapshot.hosts, row));
        self.scorer.set_row(row, room, &view, promised.as_ref());
        if let Some(learner) = self.learner.as_mut().filter(|_| host.alloc.is_none()) {
            learner.set_machine(row, room, &self.snapshot);
        }
    }
}
