//! The groups of a long [backlog](super::backlog) that have failed, indexed by their requests.
//!
//! A pass looks at a parked group only if its turn comes while a freed machine still has room for it. Which groups are parked
//! changes no decision, so it is not saved.

use std::collections::BTreeMap;

use super::backlog::{Group, Lane};
use super::equivalence::ClassIndex;
use crate::need_index::{Need, NeedIndex};

/// The first task of a group in a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Front {
    pub turn: u64,
    pub class: ClassIndex,
}

/// The parked groups of one priority. No lane is empty.
#[derive(Debug, Default)]
pub(super) struct Parked(BTreeMap<Lane, NeedIndex<Front>>);

impl Parked {
    /// Adds a group, whose tasks must not change until it is removed.
    pub(super) fn insert(&mut self, class: ClassIndex, group: &Group) {
        for (lane, turn) in group.first_turns() {
            let fronts = self.0.entry(lane).or_default();
            fronts.insert(Need::of_task(group.charge), Front { turn, class });
        }
    }

    pub(super) fn remove(&mut self, class: ClassIndex, group: &Group) {
        for (lane, turn) in group.first_turns() {
            let fronts = self.0.get_mut(&lane).expect("the group is parked");
            fronts.remove(&Need::of_task(group.charge), Front { turn, class });
            if fronts.first().is_none() {
                self.0.remove(&lane);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn lanes(&self) -> impl Iterator<Item = Lane> + '_ {
        self.0.keys().copied()
    }

    /// Returns the first task of a lane whose charge fits.
    pub(super) fn first_that(&self, lane: Lane, fits: impl Fn(&[i64; 6]) -> bool) -> Option<Front> {
        self.0.get(&lane)?.first_that(&|need| fits(&need.task))
    }
}
