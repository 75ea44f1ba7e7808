//! The machines that are left to rent while an autoscaler plans. The market itself stays as it is.

use std::collections::{BTreeMap, BTreeSet};

use super::market::{Market, Size};

/// The market after the rentals and returns that are planned so far. A clone is cheap.
#[derive(Clone)]
pub(super) struct Stock<'a> {
    pub market: &'a Market,
    /// Whether the machines that are rented now count as spare too.
    includes_rented: bool,
    /// The number of machines that each spot pool has left.
    pool_balances: Vec<i64>,
    /// The changes of the plan, by type.
    changes: BTreeMap<usize, Changes>,
}

/// What a plan has done with one type.
#[derive(Clone, Default)]
struct Changes {
    /// The market's spare rows below this one are taken.
    spare_from: usize,
    /// The rows that are returned, and not taken again.
    returned: BTreeSet<usize>,
}

impl<'a> Stock<'a> {
    /// Returns what can be rented now.
    pub(super) fn now(market: &'a Market, now_us: u64) -> Self {
        let pool_balances = market.pools.iter().map(|pool| pool.balance(now_us)).collect();
        Self { market, includes_rented: false, pool_balances, changes: BTreeMap::new() }
    }

    /// Returns what could be rented if all machines were returned, at the peak of the future spot supply.
    pub(super) fn at_best(market: &'a Market, now_us: u64) -> Self {
        let pool_balances = market.pools.iter().map(|pool| pool.peak_from(now_us)).collect();
        Self { market, includes_rented: true, pool_balances, changes: BTreeMap::new() }
    }

    /// Returns the lowest row of a type that can be rented; `None` if the type has run out.
    pub(super) fn next_row(&self, of_type: usize) -> Option<usize> {
        let machine_type = &self.market.types()[of_type];
        if machine_type.pool.is_some_and(|pool| self.pool_balances[pool] <= 0) {
            return None;
        }
        let changes = self.changes.get(&of_type);
        let from = changes.map_or(0, |changes| changes.spare_from);
        let spare = if self.includes_rented {
            machine_type.rows.get(machine_type.rows.partition_point(|&row| row < from))
        } else if from == 0 {
            machine_type.spare.front()
        } else {
            machine_type.spare.get(machine_type.spare.partition_point(|&row| row < from))
        };
        let returned = changes.and_then(|changes| changes.returned.first());
        spare.into_iter().chain(returned).min().copied()
    }

    /// Returns a size that covers every machine that is left; `None` if no machine is.
    pub(super) fn size_bound(&self) -> Option<Size> {
        let types =
            (0..self.market.types().len()).filter(|&of_type| self.next_row(of_type).is_some());
        types.map(|of_type| self.market.sizes[of_type]).reduce(Size::union)
    }

    /// Plans to rent the machine in the [next row](Self::next_row) of a type.
    pub(super) fn take(&mut self, of_type: usize) {
        let row = self.next_row(of_type).expect("the type has a machine left");
        let changes = self.changes.entry(of_type).or_default();
        if !changes.returned.remove(&row) {
            changes.spare_from = row + 1;
        }
        if let Some(pool) = self.market.types()[of_type].pool {
            self.pool_balances[pool] -= 1;
        }
    }

    /// Plans to return a rented machine.
    pub(super) fn give_back(&mut self, row: usize) {
        let of_type = self.market.type_of(row).expect("the machine is rented");
        self.changes.entry(of_type).or_default().returned.insert(row);
        if let Some(pool) = self.market.types()[of_type].pool {
            self.pool_balances[pool] += 1;
        }
    }
}
