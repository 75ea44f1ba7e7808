//! Places that somebody else than the master's own scheduler chose, and tasks that are on their way to one.
//!
//! Most cells have neither, so they are not part of the tasks' records.

use serde::{Deserialize, Serialize};

use super::State;
use super::hash::{of_choice, of_move};
use crate::id::{MachineId, TaskId};

/// Reason for a place that the master's own scheduler did not choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Choice {
    /// The optimiser kept the place that the cell's policy gives the task.
    BestScore,
    /// The optimiser found room for a task that the policy would have left waiting.
    FoundRoom,
    /// The optimiser found a place that costs other tasks less than the policy's preemption.
    LessHarm,
    /// The optimiser needed the policy's place for other tasks.
    MakesWay,
    /// A user or the master's migration moved the task.
    Moved,
}

impl Choice {
    /// Says who made the choice.
    #[must_use]
    pub const fn by(self) -> &'static str {
        match self {
            Self::BestScore | Self::FoundRoom | Self::LessHarm | Self::MakesWay => "the optimizer",
            Self::Moved => "migration or `borgcfg repack`",
        }
    }

    /// Says what the place was preferred for.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::BestScore => {
                "the policy prefers this machine, and the search found no better one"
            }
            Self::FoundRoom => "the policy alone would have left the task waiting",
            Self::LessHarm => "the preemption that the policy chose would have cost more",
            Self::MakesWay => "this leaves better room for the other tasks that waited",
            Self::Moved => "this frees room on the task's last machine",
        }
    }
}

/// The place to which a task is moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// The machine.
    pub machine: MachineId,
    /// GPU devices for the task, one bit each.
    pub gpu_devices: u16,
}

impl State {
    /// Returns the reason for a task's place; `None` if it has none, or the master's own scheduler chose it.
    #[must_use]
    pub fn choice(&self, id: TaskId) -> Option<Choice> {
        self.choices.get(&id).copied()
    }

    /// Returns whether schedulers may place tasks on a machine: it is open, and keeps no room for a task that is
    /// being moved there.
    ///
    /// # Panics
    /// If there is no such machine.
    #[must_use]
    pub fn takes_tasks(&self, machine: MachineId) -> bool {
        self.machine_at(machine).is_open() && self.destinations().all(|to| to != machine)
    }

    /// Iterates over the machines to which tasks are being moved.
    pub fn destinations(&self) -> impl Iterator<Item = MachineId> {
        self.moves.values().map(|to| to.machine)
    }

    /// Replaces the reason for a task's place, and the hash with it.
    pub(super) fn put_choice(&mut self, id: TaskId, choice: Option<Choice>) {
        if let Some(before) = self.choices.remove(&id) {
            self.sum.remove(of_choice(id, before));
        }
        if let Some(choice) = choice {
            self.sum.add(of_choice(id, choice));
            self.choices.insert(id, choice);
        }
    }

    /// Replaces the destination of a task, and the hash with it. Returns the former one.
    pub(super) fn put_move(&mut self, id: TaskId, to: Option<Destination>) -> Option<Destination> {
        let before = self.moves.remove(&id).inspect(|&it| self.sum.remove(of_move(id, it)));
        if let Some(to) = to {
            self.sum.add(of_move(id, to));
            self.moves.insert(id, to);
        }
        before
    }
}
