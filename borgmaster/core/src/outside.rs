//! Leaves waiting tasks to a scheduler outside of the master, for as long as it does its work.
//!
//! Each of its plans names a state and a patience. The leader holds its own plans back until that state is as old
//! as the patience, so a scheduler that is dead, slow or cut off delays no task for longer. Meanwhile the leader
//! makes a pass twice in each patience, in case the scheduler overlooks tasks. It places those that have waited
//! for the whole patience, and for which two such passes in a row found room.
//!
//! Source: Omega (EuroSys '13) §3.4 for schedulers that share a cell's state; the patience is our own.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cell::borglet::TaskKey;
use cell::live::{Assignment, Phase, Proposal, State, Timestamp};

use crate::plan::PASS_TASK_COUNT_MAX;

/// The leader's view of schedulers outside of the master.
#[derive(Debug, Default)]
pub(crate) struct Outside {
    /// Recent indexes of the state, each with the last tick at which it was the newest.
    indexes: VecDeque<(u64, Timestamp)>,
    until: Timestamp,
    patience_ms: u64,
    /// Time of the leader's last pass while it holds its plans back.
    looked: Option<Timestamp>,
    /// Tasks for which that pass found room, by the leader's scheduler.
    placeable: BTreeMap<u32, BTreeSet<TaskKey>>,
}

/// Part of the queue that the leader's own schedulers look at in a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Look {
    Nothing,
    AsUsual,
    Everything,
}

impl Outside {
    /// Notes a plan, with or without assignments.
    pub(crate) fn heard(&mut self, state: &State, now: Timestamp, proposal: &Proposal) {
        let was_current = match proposal.index >= state.index() {
            true => Some(now),
            false => self.indexes.iter().rfind(|it| it.0 <= proposal.index).map(|it| it.1),
        };
        self.patience_ms = proposal.patience_ms;
        self.until = was_current.map_or(now, |at| at.plus_ms(proposal.patience_ms));
    }

    /// Returns whether waiting tasks are left to others. A queue that is longer than a pass never is.
    pub(crate) fn is_present(&self, state: &State, now: Timestamp) -> bool {
        now < self.until && state.waiting_count() <= PASS_TASK_COUNT_MAX
    }

    /// Returns whether waiting tasks were left to others at the last tick.
    pub(crate) const fn was_present(&self) -> bool {
        self.looked.is_some()
    }

    pub(crate) fn tick(&mut self, state: &State, now: Timestamp) -> Look {
        self.indexes.pop_back_if(|it| it.0 == state.index());
        self.indexes.push_back((state.index(), now));
        while self
            .indexes
            .pop_front_if(|it| now.since_ms(it.1) > Proposal::PATIENCE_MS_MAX)
            .is_some()
        {}
        if !self.is_present(state, now) {
            self.placeable.clear();
            return if self.looked.take().is_some() { Look::Everything } else { Look::AsUsual };
        }
        if now.since_ms(*self.looked.get_or_insert(now)) < self.patience_ms / 2 {
            return Look::Nothing;
        }
        self.looked = Some(now);
        Look::Everything
    }

    /// Removes those assignments of the leader's own pass whose tasks are still left to others.
    pub(crate) fn hold_back(
        &mut self,
        state: &State,
        now: Timestamp,
        scheduler: u32,
        assignments: &mut Vec<Assignment>,
    ) {
        if !self.was_present() {
            return;
        }
        let tasks = assignments.iter().map(|it| it.task).collect();
        let before = self.placeable.insert(scheduler, tasks).unwrap_or_default();
        let is_overdue = |id| matches!(state.record(id).phase, Phase::Waiting { since, .. } if now.since_ms(since) >= self.patience_ms);
        assignments.retain(|it| {
            before.contains(&it.task) && state.task_id(it.task).is_some_and(is_overdue)
        });
    }
}
