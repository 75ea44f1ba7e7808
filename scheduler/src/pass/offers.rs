//! Offers of machines to a class of tasks that would preempt there, kept by equivalence class and
//! priority as scores are.
//!
//! An offer is a rank: how much the best preemption on the machine would hurt. For most
//! machines only a lower bound of the rank is kept, which is cheap to compute. The bound is
//! made exact when it is the best of all. A class therefore finds the best machine by choosing
//! victims on only a few. A [`ScoreTable`] finds the best rank as it finds the best score.

use std::collections::BTreeMap;

use cell::Priority;

use crate::pass::equivalence::ClassIndex;
use crate::pass::score_cache::Fresh;
use crate::pass::score_table::{Key, ScoreTable};

/// How much a preemption on a machine hurts; lower is better.
pub(crate) type Rank = u64;

/// The rank of a machine where no preemption is possible.
pub(crate) const NO_OFFER: Rank = Rank::MAX;

/// Maximum memory for kept offers. Our choice: it holds 590 classes for 12,500 machines, where the
/// 2011 cell has 450 alive at a time.
const BYTES_MAX: usize = 64 << 20;

/// Memory for each machine.
const BYTES_EACH: usize = size_of::<Key>() + size_of::<bool>();

/// Positions in the journals up to which offers are current.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seen {
    pub changes: Fresh,
    /// Position in the journal of limits on disruption.
    pub disruptions: usize,
}

/// The exact rank of each machine or a lower bound of it, and the journal positions up to which the
/// ranks are valid (`None`: they were never computed).
#[derive(Clone, Debug)]
pub(crate) struct Offers {
    pub seen: Option<Seen>,
    /// The complement of each rank, because in a table the largest key is the best and 0 means
    /// that there is none.
    table: ScoreTable,
    is_exact: Vec<bool>,
    /// Number of bounds that may still be made exact, if they were set without a look at the machines.
    pub tries_left: Option<usize>,
}

impl Offers {
    pub(crate) fn none(machine_count: usize) -> Self {
        let mut table = ScoreTable::default();
        table.fill(std::iter::repeat_n(!NO_OFFER, machine_count));
        Self { seen: None, table, is_exact: vec![true; machine_count], tries_left: None }
    }

    /// Sets lower bounds for the ranks of all machines.
    pub(crate) fn bound_all(&mut self, ranks: impl ExactSizeIterator<Item = Rank>) {
        self.table.fill(ranks.map(|rank| !rank));
        self.is_exact.fill(false);
    }

    /// Sets a lower bound for the rank of a machine.
    pub(crate) fn bound(&mut self, row: usize, rank: Rank) {
        self.is_exact[row] = rank == NO_OFFER;
        self.table.set(row, !rank);
    }

    /// Returns the row with the best rank, and of equally good ones the lowest. `rank` computes the
    /// exact rank of a row. Also `None` if no tries are left.
    pub(crate) fn best(&mut self, mut rank: impl FnMut(usize) -> Rank) -> Option<usize> {
        loop {
            let row = self.table.best()?.row;
            if self.is_exact[row] {
                return Some(row);
            }
            if let Some(left) = &mut self.tries_left {
                *left = left.checked_sub(1)?;
            }
            self.is_exact[row] = true;
            self.table.set(row, !rank(row));
        }
    }
}

/// The offers to each class. The least recently used ones are dropped when space runs out.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeptOffers {
    kept: BTreeMap<(ClassIndex, Priority), (u64, Offers)>,
    /// Keys by the time of their last use.
    by_use: BTreeMap<u64, (ClassIndex, Priority)>,
    use_count: u64,
}

impl KeptOffers {
    /// Takes out the offers to a class; [`KeptOffers::put_back`] returns them.
    pub(crate) fn take(&mut self, class: ClassIndex, priority: Priority) -> Option<Offers> {
        let (used, offers) = self.kept.remove(&(class, priority))?;
        self.by_use.remove(&used);
        Some(offers)
    }

    pub(crate) fn put_back(&mut self, class: ClassIndex, priority: Priority, offers: Offers) {
        let bytes = offers.is_exact.len() * BYTES_EACH;
        let count_max = (BYTES_MAX / bytes.max(1)).max(1);
        self.use_count += 1;
        self.kept.insert((class, priority), (self.use_count, offers));
        self.by_use.insert(self.use_count, (class, priority));
        while self.kept.len() > count_max {
            let (_, oldest) = self.by_use.pop_first().expect("as many as are kept");
            self.kept.remove(&oldest);
        }
    }

    /// Forgets the offers to all classes.
    pub(crate) fn forget_all(&mut self) {
        self.kept.clear();
        self.by_use.clear();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, prop_assert_eq, proptest};

    use super::*;

    proptest! {
        #[test]
        fn blocks_and_bounds_find_what_a_scan_finds(
            count in 1_usize..300,
            changes in proptest::collection::vec(
                (any::<prop::sample::Index>(), 0_u64..9, 0_u64..4, any::<bool>()),
                0..400,
            ),
        ) {
            let mut offers = Offers::none(count);
            let mut ranks = vec![NO_OFFER; count];
            for (at, rank, less, is_asked) in changes {
                let row = at.index(count);
                // Rank 8 stands for a machine without an offer.
                ranks[row] = if rank == 8 { NO_OFFER } else { rank };
                offers.bound(row, ranks[row].saturating_sub(less));
                if is_asked {
                    let best = ranks.iter().copied().zip(0..).min();
                    let expected = best.filter(|&(rank, _)| rank != NO_OFFER).map(|(_, row)| row);
                    prop_assert_eq!(offers.best(|row| ranks[row]), expected);
                }
            }
        }
    }

    #[test]
    fn the_least_recently_used_make_room() {
        let priority = Priority::MAX;
        let machine_count = BYTES_MAX / BYTES_EACH / 2;
        let mut kept = KeptOffers::default();
        kept.put_back(0, priority, Offers::none(machine_count));
        kept.put_back(1, priority, Offers::none(machine_count));
        let used = kept.take(0, priority).unwrap();
        kept.put_back(0, priority, used);
        kept.put_back(2, priority, Offers::none(machine_count));
        assert!(kept.take(1, priority).is_none());
        assert!(kept.take(0, priority).is_some() && kept.take(2, priority).is_some());
    }
}
