//! How the room on each machine will change: running tasks end at their requested times, and reservations begin
//! and end.
//!
//! Only changes are kept. They are added to the room that is free at the time of a question, so tasks that the batch
//! queue does not know need no entry.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use cell::Priority;

use super::fit::{Room, Rooms, plus, times};

/// Room that is kept for a waiting job.
#[derive(Clone, Debug)]
pub(super) struct Reservation {
    pub from_ms: u64,
    pub until_ms: Option<u64>,
    pub priority: Priority,
    pub rooms: Rooms,
}

/// What changes the room. Room comes back before it is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    TaskEnds,
    ReservationEnds,
    ReservationBegins,
}

/// The changes on each row.
#[derive(Debug, Default)]
pub(super) struct Calendar {
    changes: Vec<BTreeMap<(u64, Cause, Priority), Room>>,
    /// For each row, the number of reservations by their beginning.
    reserved: BTreeMap<usize, BTreeMap<u64, i64>>,
}

/// Who asks, and when.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    pub now_ms: u64,
    /// Reservations of lower priorities do not count.
    pub priority: Priority,
    /// Whether the room of possible victims counts as free already, and so does not come back.
    pub has_victims: bool,
}

impl View {
    pub(super) fn is_victim(self, priority: Priority) -> bool {
        self.has_victims && priority < self.priority && !priority.band().is_prod()
    }
}

impl Calendar {
    fn change(&mut self, row: usize, key: (u64, Cause, Priority), by: Room) {
        if row >= self.changes.len() {
            self.changes.resize_with(row + 1, BTreeMap::new);
        }
        match self.changes[row].entry(key) {
            Entry::Vacant(entry) if by != [0; 6] => drop(entry.insert(by)),
            Entry::Vacant(_) => {}
            Entry::Occupied(mut entry) => match plus(*entry.get(), by) {
                [0, 0, 0, 0, 0, 0] => drop(entry.remove()),
                sum => *entry.get_mut() = sum,
            },
        }
    }

    /// Enters the end of a running task, or takes it out with the negated room.
    pub(super) fn task_ends(&mut self, row: usize, at_ms: u64, priority: Priority, room: Room) {
        self.change(row, (at_ms, Cause::TaskEnds, priority), room);
    }

    /// Enters a reservation with the sign 1, and takes it out with -1.
    pub(super) fn book(&mut self, reservation: &Reservation, sign: i64) {
        let &Reservation { from_ms, until_ms, priority, ref rooms } = reservation;
        for &(row, room) in rooms {
            self.change(row, (from_ms, Cause::ReservationBegins, priority), times(room, -sign));
            if let Some(until_ms) = until_ms {
                self.change(row, (until_ms, Cause::ReservationEnds, priority), times(room, sign));
            }
            let counts = self.reserved.entry(row).or_default();
            *counts.entry(from_ms).or_default() += sign;
            if counts[&from_ms] == 0 && counts.remove(&from_ms).is_some() && counts.is_empty() {
                self.reserved.remove(&row);
            }
        }
    }

    pub(super) fn reserved_rows(&self) -> impl Iterator<Item = usize> + '_ {
        self.reserved.keys().copied()
    }

    /// Returns when the last reservation on a row begins. After that, its room only grows.
    pub(super) fn last_reserved_ms(&self, row: usize) -> Option<u64> {
        self.reserved.get(&row)?.last_key_value().map(|(&at_ms, _)| at_ms)
    }

    /// Iterates over the room of a row: now, and at each time at which it changes.
    pub(super) fn points(
        &self,
        row: usize,
        view: View,
        mut room: Room,
    ) -> impl Iterator<Item = (u64, Room)> + '_ {
        let counts =
            move |&(&(_, cause, priority), _): &(&(u64, Cause, Priority), &Room)| match cause {
                Cause::TaskEnds => !view.is_victim(priority),
                Cause::ReservationEnds | Cause::ReservationBegins => priority >= view.priority,
            };
        let mut changes = self.changes.get(row).into_iter().flatten().filter(counts).peekable();
        // A task that is overdue ends in the next moment.
        let (mut next_ms, mut overdue) = (Some(view.now_ms), None);
        std::iter::from_fn(move || {
            let at_ms = next_ms?;
            room = overdue.take().map_or(room, |it| plus(room, it));
            while let Some((&(_, cause, _), &by)) = changes.next_if(|(key, _)| key.0 <= at_ms) {
                match cause == Cause::TaskEnds && at_ms == view.now_ms {
                    true => overdue = Some(plus(overdue.unwrap_or_default(), by)),
                    false => room = plus(room, by),
                }
            }
            next_ms = overdue.map(|_| at_ms + 1).or_else(|| changes.peek().map(|(key, _)| key.0));
            Some((at_ms, room))
        })
    }
}
