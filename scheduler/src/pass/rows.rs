//! The rows of a pass: what scores read of each host, side by side, and kept current.

use super::Pass;
use crate::pass::equivalence::Class;
use crate::random::mix;
use crate::score::terms::Mixing;
use crate::score::{HostView, RowScore, inverse};
use crate::state::snapshot::exact;

/// The values of a row that the scores of all classes read, stored side by side. Amounts are
/// integers that the floats represent exactly.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row<C> {
    /// NaN if the machine is closed, so that nothing fits.
    pub(super) free_cpu: f64,
    pub(super) free_ram: f64,
    /// Infinite if the accounting has no separate account for the limits of production tasks.
    pub(super) prod_free_cpu: f64,
    pub(super) prod_free_ram: f64,
    pub(super) mixing: Mixing,
    pub(super) columns: C,
}

/// Minimum free amounts that a class needs of a row. The minimum for a request of zero is minus
/// infinity, so that such a request fits everywhere.
#[derive(Clone, Debug)]
pub(crate) struct ClassNeeds<C> {
    pub(super) cpu: f64,
    pub(super) ram: f64,
    pub(super) prod_cpu: f64,
    pub(super) prod_ram: f64,
    pub(super) score: C,
}

impl<C> ClassNeeds<C> {
    #[inline(always)]
    pub(super) fn are_met_by<R>(&self, row: &Row<R>) -> bool {
        (row.free_cpu >= self.cpu)
            & (row.free_ram >= self.ram)
            & (row.prod_free_cpu >= self.prod_cpu)
            & (row.prod_free_ram >= self.prod_ram)
    }
}

impl<S: RowScore> Pass<'_, '_, S> {
    /// Returns the columns of a row that the class's score reads. Under Borg's rule production
    /// tasks are scored in the account of limits, because that is the account that they fill.
    #[inline(always)]
    pub(super) fn columns_for(&self, class: &Class, row: usize) -> &S::Columns {
        match class.demand.prod_limit {
            Some(_) => &self.promised[row],
            None => &self.rows[row].columns,
        }
    }

    pub(super) fn keeps_limits_apart(&self) -> bool {
        self.snapshot.accounting.keeps_limits_apart()
    }

    pub(super) fn push_row(&mut self, row: usize) {
        let slot = self.snapshot.hosts[row].slot;
        let machine = u64::from(slot.machine.0) << 32 | u64::from(slot.clone);
        let alloc = self.snapshot.hosts[row].alloc;
        let alloc = alloc.map_or(0, |id| mix(u64::from(id.job.0) << 32 | u64::from(id.position)));
        let tie = mix(machine ^ mix(self.options.seed) ^ alloc);
        self.row_ties.push(if S::LEAST_NAME_WINS_TIES { 0 } else { tie });
        self.rows.push(self.row_of(row));
        if self.keeps_limits_apart() {
            self.promised.push(self.promised_of(row));
        }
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
        self.rows[row] = self.row_of(row);
        if self.keeps_limits_apart() {
            self.promised[row] = self.promised_of(row);
        }
    }

    pub(super) fn promised_of(&self, row: usize) -> S::Columns {
        self.score.columns(&HostView::promised(&self.snapshot.hosts[row]))
    }

    pub(super) fn row_of(&self, row: usize) -> Row<S::Columns> {
        let host = &self.snapshot.hosts[row];
        let view = HostView::of(host);
        let kept_apart = self.keeps_limits_apart();
        let prod = |free: i64| if kept_apart { exact(free) } else { f64::INFINITY };
        let (per_cpu, per_ram) = (inverse(view.capacity[0]), inverse(view.capacity[1]));
        let share = |charged: crate::state::snapshot::Amounts| {
            (0.5 * (exact(charged.cpu) * per_cpu + exact(charged.ram) * per_ram)).min(1.0)
        };
        // Comparisons with NaN are false, even for a request of zero.
        let is_closed = self.snapshot.is_closed(row);
        Row {
            free_cpu: if is_closed { f64::NAN } else { view.free[0] },
            free_ram: view.free[1],
            prod_free_cpu: prod(host.prod_free.cpu),
            prod_free_ram: prod(host.prod_free.ram),
            mixing: Mixing {
                for_prod: share(host.charged_other),
                for_others: share(host.charged_prod),
            },
            columns: self.score.columns(&view),
        }
    }
}
