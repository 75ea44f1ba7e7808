//! The stage that improves the decisions of the others.

use cell::TaskId;
use serde::{Deserialize, Serialize};

use super::Session;
use crate::stage::{Renamed, Step};
use crate::state::snapshot::Snapshot;

/// What a search keeps over a pause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedSearch {
    /// Time of the first pass.
    pub began_ms: Option<u64>,
    /// Tasks that have started since, each with the time that had elapsed then.
    pub started_ms: Vec<(TaskId, u64)>,
    /// The running tasks, in the order that each machine has in the search's copy of the cell.
    pub running: Vec<TaskId>,
}

/// A search that makes each pass of a session better. It keeps its own copy of the cell.
pub trait Improve<'c> {
    /// Makes a pass of `greedy`, which is the session without this stage, and corrects it.
    fn pass<'a>(&mut self, greedy: &mut Session<'a, 'c>, now_ms: u64) -> Vec<Step>
    where
        'c: 'a;

    /// Is told that the place or the reservation of a task has changed between passes.
    fn follow(&mut self, snapshot: &Snapshot<'c>, task: TaskId);

    /// Is told that a machine has opened or closed.
    fn set_open(&mut self, row: usize, is_open: bool);

    /// Returns what its decisions depend on, beside the places of tasks.
    fn save(&self) -> SavedSearch;

    /// Goes on from a saved state. It has been told of the places already.
    fn restore(&mut self, saved: SavedSearch, renamed: Renamed<'_>);
}

impl<'a, 'c> Session<'a, 'c> {
    /// Adds the stage that improves passes. This is unstable.
    #[doc(hidden)]
    pub fn improve_by(&mut self, stage: impl Improve<'c> + 'a) {
        self.improve = Some(Box::new(stage));
    }

    pub(super) fn changed(&mut self, task: TaskId) {
        if let Some(stage) = &mut self.improve {
            stage.follow(self.placer.snapshot(), task);
        }
    }
}
