//! Events that follow from running, by their time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use serde::{Deserialize, Serialize};
use traces::history::{Outside, TaskNumber, What};

/// Place of an event among those of one time: its kind, and then the number of its machine or task.
/// Events that free room come before those that ask for it.
pub(crate) type Rank = (u8, u32);

/// An event that will happen unless the task's situation changes before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Due {
    pub time_us: u64,
    pub what: DueKind,
    pub task: TaskNumber,
    /// The task's stamp when the event was foreseen. If it is another one now, the event is void.
    pub stamp: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum DueKind {
    /// The task's act ends.
    End,
    /// The task is killed because its parent has ended.
    Kill,
    /// The task has run long enough to submit others.
    Submits,
    /// The task waits for a place again.
    Return,
    /// The room that the task waits for may be free.
    Vacated,
    /// The task's start delay is over.
    Start,
}

impl Due {
    pub(crate) fn rank(&self) -> Rank {
        let kind = match self.what {
            DueKind::End => 1,
            DueKind::Kill => 2,
            DueKind::Submits | DueKind::Return => 6,
            DueKind::Vacated | DueKind::Start => 7,
        };
        (kind, self.task)
    }
}

pub(crate) fn rank(outside: &Outside) -> Rank {
    match outside.what {
        What::Kill(task) => (2, task),
        What::Leave(machine) => (3, machine.0),
        What::Join(machine) | What::Resize(machine, _) => (4, machine.0),
        What::Update(task, _) => (5, task),
        What::Submit(task) => (6, task),
    }
}

/// The events to come.
#[derive(Debug, Default)]
pub(crate) struct Queue(BinaryHeap<Reverse<Due>>);

impl Queue {
    pub(crate) fn push(&mut self, due: Due) {
        self.0.push(Reverse(due));
    }

    /// Returns all events, in any order.
    pub(crate) fn into_events(self) -> impl Iterator<Item = Due> {
        self.0.into_iter().map(|Reverse(due)| due)
    }

    /// Returns all events, in any order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Due> {
        self.0.iter().map(|Reverse(due)| due)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&Due) -> bool) {
        self.0.retain(|Reverse(due)| is_kept(due));
    }

    pub(crate) fn peek(&self) -> Option<&Due> {
        self.0.peek().map(|Reverse(due)| due)
    }

    pub(crate) fn pop(&mut self) -> Option<Due> {
        self.0.pop().map(|Reverse(due)| due)
    }
}
