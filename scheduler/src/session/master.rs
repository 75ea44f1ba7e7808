//! The queues by the rules of the live master: a victim is away while it stops, and then has its old turn again.

use std::collections::BTreeMap;

use cell::TaskId;
use serde::{Deserialize, Serialize};

use super::Session;
use crate::stage::Renamed;

#[derive(Debug, Default)]
pub(super) struct MasterRules {
    /// The turn of each task in the queue of single tasks.
    turns: BTreeMap<TaskId, u64>,
    /// Victims, each with the time at which it has stopped.
    stopping: BTreeMap<TaskId, u64>,
}

/// The same for a pause.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedMasterRules {
    turns: Vec<(TaskId, u64)>,
    stopping: Vec<(TaskId, u64)>,
}

impl MasterRules {
    pub(super) fn save(&self) -> SavedMasterRules {
        let [turns, stopping] =
            [&self.turns, &self.stopping].map(|it| it.clone().into_iter().collect());
        SavedMasterRules { turns, stopping }
    }

    /// Returns whether the task was stopping.
    pub(super) fn withdraw(&mut self, task: TaskId) -> bool {
        self.stopping.remove(&task).is_some()
    }

    pub(super) fn wakes_at_ms(&self) -> Option<u64> {
        self.stopping.values().min().copied()
    }
}

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Switches the rules on, after the batch queue was set. The owner then has to [hold](Session::hold_victim) each victim
    /// that a pass leaves without a place.
    pub fn follow_master(&mut self) {
        self.master = Some(MasterRules::default());
        if let Some(turns) = self.placer.turns() {
            turns.follow_master();
        }
        self.jobs.iter_mut().for_each(|jobs| jobs.follow_master());
    }

    /// Does the same as [`Session::submit`], but under these rules the task goes ahead of all with later turns.
    pub fn submit_in_turn(&mut self, task: TaskId, turn: u64, now_ms: u64) {
        self.master.iter_mut().for_each(|it| _ = it.turns.insert(task, turn));
        self.submit(task, now_ms);
    }

    /// Forgets the turn of a task that has ended for good.
    pub fn forget_turn(&mut self, task: TaskId) {
        self.master.iter_mut().for_each(|it| _ = it.turns.remove(&task));
    }

    /// Keeps a victim of the last pass out of its queue until it has stopped.
    pub fn hold_victim(&mut self, task: TaskId, turn: u64, until_ms: u64) {
        let Some(master) = &mut self.master else { return };
        master.stopping.insert(task, until_ms);
        if !self.jobs.as_mut().is_some_and(|jobs| jobs.set_stopping(task, true)) {
            master.turns.insert(task, turn);
            self.placer.withdraw(task);
        }
    }

    /// Adds an admitted task to the queue of single tasks.
    pub(super) fn join_queue(&mut self, task: TaskId, now_ms: u64) {
        let turn = self.master.as_ref().and_then(|master| master.turns.get(&task).copied());
        match turn.zip(self.placer.turns()) {
            Some((turn, turns)) => turns.submit_in_turn(task, turn, now_ms),
            None => self.placer.submit(task, now_ms),
        }
    }

    pub(super) fn requeue_stopped(&mut self, now_ms: u64) {
        let Some(master) = &mut self.master else { return };
        let stopped: Vec<_> = master.stopping.extract_if(.., |_, at_ms| *at_ms <= now_ms).collect();
        for (task, _) in stopped {
            if !self.jobs.as_mut().is_some_and(|jobs| jobs.set_stopping(task, false)) {
                self.join_queue(task, now_ms);
            }
        }
    }

    pub(super) fn restore_master(&mut self, saved: SavedMasterRules, renamed: Renamed<'_>) {
        let [turns, stopping]: [BTreeMap<_, _>; 2] = [saved.turns, saved.stopping]
            .map(|all| all.into_iter().filter_map(|it| Some((renamed(it.0)?, it.1))).collect());
        if let Some(jobs) = &mut self.jobs {
            stopping.keys().for_each(|&task| _ = jobs.set_stopping(task, true));
        }
        self.master = Some(MasterRules { turns, stopping });
    }
}
