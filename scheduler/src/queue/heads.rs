//! An index of the first job of each class in one queue, by what the jobs need.
//!
//! The index follows from the queue, so it is not saved. The queue reports the jobs that become and cease to be the first
//! of their class, and the next [backfilling](super::backfill) enters the new ones.

use std::collections::{BTreeMap, BTreeSet};

use cell::UserId;

use super::jobs::{Queued, Turn};
use crate::need_index::{Need, NeedIndex};

/// The jobs of one user if the order of users changes, and otherwise all jobs.
pub(super) type Lane = Option<UserId>;

/// The place of a job in its lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub key: u64,
    pub turn: Turn,
}

impl Rank {
    pub(super) const fn job(self) -> Queued {
        self.turn.3
    }
}

/// A job as the index has it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Head {
    pub lane: Lane,
    pub rank: Rank,
    pub need: Need,
}

#[derive(Debug, Default)]
pub(super) struct HeadIndex {
    /// No lane is empty.
    lanes: BTreeMap<Lane, NeedIndex<Rank>>,
    entered: BTreeMap<Turn, Head>,
    /// The jobs that have yet to be entered.
    new: BTreeSet<Turn>,
    /// The jobs that have had their turn in the present round. They are in no lane until it ends.
    tried: BTreeSet<Turn>,
}

impl HeadIndex {
    pub(super) fn of(heads: &BTreeSet<Turn>) -> Self {
        Self { new: heads.clone(), ..Self::default() }
    }

    /// Notes that a job has become the first of its class.
    pub(super) fn add(&mut self, turn: Turn) {
        self.new.insert(turn);
    }

    /// Notes that a job is no longer the first of its class.
    pub(super) fn remove(&mut self, turn: Turn) {
        self.new.remove(&turn);
        self.tried.remove(&turn);
        let Some(head) = self.entered.remove(&turn) else { return };
        let lane = self.lanes.get_mut(&head.lane).expect("an entered job is in its lane");
        lane.remove(&head.need, head.rank);
        if lane.first().is_none() {
            self.lanes.remove(&head.lane);
        }
    }

    /// Takes out a job that the caller then has to [enter](Self::enter).
    pub(super) fn pop_new(&mut self) -> Option<Turn> {
        self.new.pop_first()
    }

    pub(super) fn enter(&mut self, head: Head) {
        self.lanes.entry(head.lane).or_default().insert(head.need, head.rank);
        self.entered.insert(head.rank.turn, head);
    }

    /// Hides a job from searches until the round ends.
    pub(super) fn mark_tried(&mut self, turn: Turn) {
        self.remove(turn);
        self.tried.insert(turn);
    }

    pub(super) fn end_round(&mut self) {
        self.new.append(&mut self.tried);
    }

    /// Returns the rank of a job that has not been tried in this round.
    pub(super) fn rank_of_untried(&self, turn: Turn) -> Option<Rank> {
        self.entered.get(&turn).map(|head| head.rank)
    }

    pub(super) const fn lanes(&self) -> &BTreeMap<Lane, NeedIndex<Rank>> {
        &self.lanes
    }
}
