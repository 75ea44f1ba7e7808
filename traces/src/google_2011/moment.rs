//! Task events of one time, in an order that is possible.
//!
//! In: events of one time, in the order of the table. Out: the same events. If those of a task
//! cannot have happened in their order, such as a SCHEDULE above its SUBMIT, they are put into a
//! possible order, if there is one. Tables that were sorted by another column, or joined, contain
//! such rows. Events of different tasks keep their places.

use std::vec::Drain;

use traces_model::events::{TaskEvent, TaskEventKind};
use traces_model::keys::{TaskKey, TimeUs};

use super::audit::{Phase, after, allows};

/// The task events of the latest time so far.
#[derive(Debug, Default)]
pub(super) struct Moment {
    events: Vec<TaskEvent>,
}

impl Moment {
    /// Returns whether an event of this time belongs to another moment, so that this one is
    /// complete.
    pub(super) fn is_over(&self, time: TimeUs) -> bool {
        self.events.last().is_some_and(|event| event.time != time)
    }

    pub(super) const fn len(&self) -> usize {
        self.events.len()
    }

    /// Adds an event of the moment's time.
    pub(super) fn add(&mut self, event: TaskEvent) {
        self.events.push(event);
    }

    /// Returns the moment's events in a possible order, and begins the next moment. `phase` tells a
    /// task's phase before this moment.
    pub(super) fn take(
        &mut self,
        phase: impl Fn(TaskKey) -> Option<Phase>,
    ) -> Drain<'_, TaskEvent> {
        if self.events.len() > 1 {
            self.order(phase);
        }
        self.events.drain(..)
    }

    fn order(&mut self, phase: impl Fn(TaskKey) -> Option<Phase>) {
        let events = &self.events;
        let mut by_task: Vec<usize> = (0..events.len()).collect();
        by_task.sort_by_cached_key(|at| events[*at].task); // stable: a task's events keep their order
        let mut from: Vec<usize> = (0..events.len()).collect();
        let mut is_moved = false;
        for of_task in by_task.chunk_by(|a, b| events[*a].task == events[*b].task) {
            if of_task.len() == 1 {
                continue;
            }
            let before = phase(events[of_task[0]].task);
            let is_possible =
                |order: &[usize]| can_happen(before, order.iter().map(|at| events[*at].kind));
            if is_possible(of_task) {
                continue;
            }
            let orders = [NEW_FIRST, OLD_FIRST].map(|rank| {
                let mut order = of_task.to_vec();
                order.sort_by_key(|at| rank(events[*at].kind));
                order
            });
            if let Some(order) = orders.iter().find(|order| is_possible(order)) {
                is_moved = true;
                for (to, at) in of_task.iter().zip(order) {
                    from[*to] = *at;
                }
            }
        }
        if is_moved {
            let mut events: Vec<Option<TaskEvent>> = self.events.drain(..).map(Some).collect();
            self.events.extend(from.into_iter().filter_map(|at| events[at].take()));
        }
    }
}

/// Rank of each event of a task that begins in this moment.
const NEW_FIRST: fn(TaskEventKind) -> u8 = |kind| match kind {
    TaskEventKind::Submit => 0,
    TaskEventKind::UpdatePending => 1,
    TaskEventKind::Schedule => 2,
    TaskEventKind::UpdateRunning => 3,
    TaskEventKind::Evict
    | TaskEventKind::Fail
    | TaskEventKind::Finish
    | TaskEventKind::Kill
    | TaskEventKind::Lost => 4,
};

/// Rank of each event of a task that ends in this moment and is submitted again.
const OLD_FIRST: fn(TaskEventKind) -> u8 = |kind| match kind {
    TaskEventKind::Evict
    | TaskEventKind::Fail
    | TaskEventKind::Finish
    | TaskEventKind::Kill
    | TaskEventKind::Lost => 0,
    TaskEventKind::Submit => 1,
    TaskEventKind::UpdatePending => 2,
    TaskEventKind::Schedule => 3,
    TaskEventKind::UpdateRunning => 4,
};

/// Returns whether a task that was in phase `before` can have these events in this order.
fn can_happen(before: Option<Phase>, kinds: impl Iterator<Item = TaskEventKind>) -> bool {
    let mut phase = before.unwrap_or(Phase::Dead);
    for kind in kinds {
        if !allows(phase, kind) {
            return false;
        }
        phase = after(kind);
    }
    true
}
