//! Whose turn it is under [`QueueOrder::RoundRobin`](super::QueueOrder::RoundRobin), from one pass to the next.

use std::collections::BTreeMap;

use cell::{Cell, Job, TaskId};
use serde::{Deserialize, Serialize};

/// The last turn of each user at each priority. It is part of the checkpoints of replays.
///
/// A pass alone begins with the user of the oldest task. If one place becomes free at a time, that user would get them all.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Rota {
    /// By priority, and then by user.
    last_turns: BTreeMap<u16, BTreeMap<u32, u64>>,
    turn_count: u64,
}

impl Rota {
    /// Notes that the user of a job has had a turn.
    pub fn serve(&mut self, job: &Job) {
        self.turn_count += 1;
        self.last_turns.entry(job.priority.get()).or_default().insert(job.user.0, self.turn_count);
    }

    /// Orders a queue so that a round-robin pass begins with the users whose last turn is longest ago. The tasks of one user
    /// and priority keep their order.
    pub fn sort(&self, cell: &Cell, tasks: &mut [TaskId]) {
        tasks.sort_by_cached_key(|task| self.last_turn(cell.job(task.job)));
    }

    /// Returns the number of the last turn of a job's user; 0 before the first.
    pub(crate) fn last_turn(&self, job: &Job) -> u64 {
        let users = self.last_turns.get(&job.priority.get());
        users.and_then(|users| users.get(&job.user.0)).copied().unwrap_or(0)
    }
}
