//! The length of the act that a task gets if it never ran: the median of the acts that finished in jobs of the same name, or
//! else in its band.

use std::collections::BTreeMap;

use cell::Band;
use serde::{Deserialize, Serialize};

/// The acts that have one median.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Sort {
    Named(usize),
    /// By the band's position.
    InBand(usize),
}

impl Sort {
    /// Iterates over the sorts of a task's acts, the narrower one first.
    pub(super) fn all_of(name: Option<usize>, band: Band) -> impl Iterator<Item = Self> {
        name.map(Self::Named).into_iter().chain([Self::InBand(band as usize)])
    }
}

/// An act that finished, as one of a sort.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Finished {
    pub(super) sort: Sort,
    pub(super) work_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct UsualWork {
    medians_us: BTreeMap<Sort, u64>,
}

/// Collects all acts of some sorts.
pub(super) struct Medians {
    known: UsualWork,
    works_us: BTreeMap<Sort, Vec<u64>>,
}

impl UsualWork {
    pub(super) const fn of_more(self) -> Medians {
        Medians { known: self, works_us: BTreeMap::new() }
    }

    pub(super) fn us(&self, name: Option<usize>, band: Band) -> Option<u64> {
        Sort::all_of(name, band).find_map(|sort| self.medians_us.get(&sort).copied())
    }
}

impl Medians {
    pub(super) fn add(&mut self, act: Finished) {
        self.works_us.entry(act.sort).or_default().push(act.work_us);
    }

    pub(super) fn finish(mut self) -> UsualWork {
        for (sort, mut works_us) in self.works_us {
            let middle = works_us.len() / 2;
            self.known.medians_us.insert(sort, *works_us.select_nth_unstable(middle).1);
        }
        self.known
    }
}
