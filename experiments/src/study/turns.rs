//! The order of the runs that this process does, which does not depend on its threads.
//!
//! A host that passes on what the user's code has collected in each run follows this order.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::runner::Job;

/// The runs of a study that have to be done.
#[derive(Debug, Default)]
pub(super) struct Turns {
    position_by_id: BTreeMap<String, usize>,
    unfinished: BTreeSet<usize>,
}

/// The place of a run among the others.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Turn {
    position: usize,
    /// All runs before this position have ended.
    first_unfinished: usize,
}

impl Turn {
    /// The key under which a host finds the turn among a run's parameters. No parameter can have this name.
    pub(super) const KEY: &str = "#turn";
}

impl Turns {
    pub(super) fn of(jobs: &[&Job]) -> Self {
        Self {
            position_by_id: jobs.iter().map(|job| job.id.clone()).zip(0..).collect(),
            unfinished: (0..jobs.len()).collect(),
        }
    }

    /// Returns the turn of a run, unless the run has ended or is none of these.
    pub(super) fn turn_of(&self, id: &str) -> Option<Turn> {
        let position = *self.unfinished.get(self.position_by_id.get(id)?)?;
        Some(Turn { position, first_unfinished: *self.unfinished.first()? })
    }

    pub(super) fn end(&mut self, turn: Turn) {
        self.unfinished.remove(&turn.position);
    }
}
