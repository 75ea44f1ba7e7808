//! Reservations: the earliest time at which a job fits for all its requested time, and the machines that it gets then.
//!
//! A task without a time limit never ends in a plan. Tasks that the job could preempt count as gone.

use std::collections::BTreeSet;

use cell::{Job, JobKind};

use super::calendar::Reservation;
use super::fit::{Room, Rooms, capacity, free, holds, least, open_rows, plus, slots};
use super::jobs::Queued;
use super::round::{Known, Round};

/// Time for which a reservation keeps its place although its job could not start. Tasks start and end a little later
/// than planned, which must not send a job to the end of the calendar. Our choice: twice the longest stop of a victim.
const LATE_MS_MAX: u64 = 120_000;

impl Round<'_, '_, '_> {
    /// Reserves the earliest gap for a waiting job, beside all other reservations, until it starts. Returns the time;
    /// `None` if there is no gap. A reservation that the job has already only moves later if it is long overdue.
    ///
    /// Beyond the [limit](super::JobQueue::limit_reservations) a job keeps what it has, or is told to try now.
    pub fn reserve(&mut self, job: Queued) -> Option<u64> {
        if self.is_running(job) {
            return None;
        }
        self.queue.reserve_count += 1;
        if self.queue.reserve_count > self.queue.reserve_count_max {
            return self.reserved_ms(job).or(Some(self.now_ms()));
        }
        let kept = self.queue.release(job).filter(|it| self.now_ms() < it.from_ms + LATE_MS_MAX);
        let found = if self.is_possible(job) { self.earliest(job, 0) } else { return None };
        let kept = kept.filter(|_| found.is_some() || !self.queue.is_work_conserving);
        let best = kept.into_iter().chain(found).rev().min_by_key(|it| it.from_ms);
        self.book(job, best)
    }

    /// Reserves whole machines for a job that has no reservation, unless its first gap is after `latest_ms`. Returns whether
    /// it did.
    pub(super) fn reserve_machines(&mut self, job: Queued, latest_ms: u64) -> bool {
        let Some(mut found) = self.earliest(job, 0).filter(|it| it.from_ms <= latest_ms) else {
            return false;
        };
        if !self.is_one_pool() {
            let rows = BTreeSet::from_iter(found.rooms.iter().map(|it| it.0));
            found.rooms =
                rows.into_iter().map(|row| (row, capacity(self.snapshot(), row))).collect();
        }
        self.book(job, Some(found));
        true
    }

    /// Returns the time of a job's reservation.
    #[must_use]
    pub fn reserved_ms(&self, job: Queued) -> Option<u64> {
        self.queue.entry(job).reservation.as_ref().map(|it| it.from_ms)
    }

    /// Asks for a pass when a job's reservation begins, or has to be given up.
    pub fn wake_for(&mut self, job: Queued) {
        if let Some(at_ms) = self.reserved_ms(job) {
            self.wake_at(if at_ms > self.now_ms() { at_ms } else { at_ms + LATE_MS_MAX });
        }
    }

    /// Gives a waiting job a reservation for this pass alone, unless an earlier call has given one to another job of
    /// the queue. Its machines may change, as long as its time stays.
    pub fn protect(&mut self, job: Queued) {
        if self.protected().is_none() && !self.is_running(job) {
            self.to_protect.push(job);
        }
    }

    /// Does the same as [`Round::protect`] for the first waiting job that has a gap.
    pub fn protect_first(&mut self) {
        self.protects_first = true;
    }

    pub(super) fn protected(&self) -> Option<Queued> {
        self.queue.protected.get(&self.key).copied()
    }

    /// Makes the reservation that was put off, because most passes start nothing that could delay it.
    pub(super) fn settle_protection(&mut self) {
        let mut jobs = std::mem::take(&mut self.to_protect);
        if std::mem::take(&mut self.protects_first) {
            jobs.extend(self.level().heads.iter().take(PROTECTED_TRIES_MAX).map(|turn| turn.3));
        }
        jobs.retain(|&job| self.reserved_ms(job).is_none());
        let found = jobs.into_iter().find_map(|id| Some((id, self.earliest(id, 0)?)));
        if let Some((id, reservation)) = found {
            self.book(id, Some(reservation));
            self.queue.protected.insert(self.key, id);
        }
    }

    pub(super) fn book(&mut self, job: Queued, reservation: Option<Reservation>) -> Option<u64> {
        self.queue.book(job, reservation);
        self.known = Known::default();
        self.reserved_ms(job)
    }

    /// Whether the open machines would hold a job if they were empty. If not, it leaves its queue until they change.
    pub(crate) fn is_possible(&mut self, id: Queued) -> bool {
        let (entry, snapshot) = (self.queue.entry(id), self.snapshot());
        if let Some(known) = entry.is_possible {
            return known;
        }
        let filters = (!self.queue.has_live_rules).then(|| self.placer.filters());
        let is_possible = entry.shape.fits_empty_cell(snapshot, entry.tasks[0], filters);
        self.queue.entry_mut(id).is_possible = Some(is_possible);
        if !is_possible {
            self.queue.release(id);
            self.queue.set_waiting(id, false);
        }
        is_possible
    }

    /// Whether the calendar has only one row.
    pub(super) fn is_one_pool(&self) -> bool {
        self.queue.slot.is_some() || self.snapshot().machine_count() == 1
    }

    /// Returns what a job takes of the only row of the calendar.
    pub(super) fn need_of_pool(&self, id: Queued) -> Room {
        let shape = &self.queue.entry(id).shape;
        self.queue.slot.map_or(shape.total, |_| [shape.parts[0].count, 0, 0, 0, 0, 0])
    }

    /// Returns the room that a row of the calendar has now, with that of possible victims.
    pub(super) fn room_now(&self, bin: usize) -> Room {
        let snapshot = self.snapshot();
        if let Some(slot) = self.queue.slot {
            return [
                open_rows(snapshot).map(|row| slots(free(snapshot, row), slot)).sum(),
                0,
                0,
                0,
                0,
                0,
            ];
        }
        let tasks = if self.view.has_victims { snapshot.tasks_on(bin) } else { &[] };
        let victims = tasks.iter().filter(|it| self.is_sure_victim(snapshot.cell.job(it.job)));
        victims.map(|&task| snapshot.charged(task)).fold(free(snapshot, bin), plus)
    }

    /// Whether a job of this queue can count on preempting the tasks of another.
    fn is_sure_victim(&self, job: &Job) -> bool {
        self.view.is_victim(job.priority)
            && job.kind == JobKind::Job
            && (job.max_disrupted.is_none() || job.priority.band() < self.view.priority.band())
    }

    /// Returns the least room that the reservations on a row of the calendar leave until a time; `None` if it has none.
    pub(super) fn unreserved(&mut self, bin: usize, until_ms: u64) -> Option<Room> {
        let last_ms = self.queue.calendar.last_reserved_ms(bin)?.max(self.now_ms());
        if !self.known.lows.contains_key(&bin) {
            let points = self.queue.calendar.points(bin, self.view, self.room_now(bin));
            let mut lows: Vec<(u64, Room)> = Vec::new();
            for (at_ms, room) in points.take_while(|it| it.0 <= last_ms) {
                let low = lows.last().map_or(room, |it| least(it.1, room));
                if lows.last().is_none_or(|it| it.1 != low) {
                    lows.push((at_ms, low));
                }
            }
            self.known.lows.insert(bin, lows);
        }
        self.known.lows[&bin].iter().rfind(|it| it.0 < until_ms).map(|it| it.1)
    }

    /// Returns when a job that starts at a time ends in a plan.
    pub(super) fn end_ms(&self, id: Queued, from_ms: u64) -> Option<u64> {
        self.queue.entry(id).ticket.left_ms.map(|it| from_ms.saturating_add(it.max(1)))
    }

    /// Finds the first gap for a job from a time on.
    pub(super) fn earliest(&self, id: Queued, not_before_ms: u64) -> Option<Reservation> {
        let first_ms = not_before_ms.max(self.now_ms());
        let (from_ms, rooms) = match self.is_one_pool() {
            true => (self.gap_in_pool(id, first_ms)?, vec![(0, self.need_of_pool(id))]),
            false => self.gap_on_machines(id, first_ms)?,
        };
        Some(Reservation {
            from_ms,
            until_ms: self.end_ms(id, from_ms),
            priority: self.view.priority,
            rooms,
        })
    }

    fn gap_in_pool(&self, id: Queued, first_ms: u64) -> Option<u64> {
        let (calendar, need) = (&self.queue.calendar, self.need_of_pool(id));
        let last_ms = calendar.last_reserved_ms(0).unwrap_or(0);
        let mut found: Option<u64> = None;
        for (at_ms, room) in calendar.points(0, self.view, self.room_now(0)) {
            let is_over =
                |from_ms| at_ms > last_ms || self.end_ms(id, from_ms).is_some_and(|it| it <= at_ms);
            if found.is_some_and(is_over) {
                break;
            }
            found = holds(room, need).then(|| found.unwrap_or(at_ms.max(first_ms)));
        }
        found
    }

    fn gap_on_machines(&self, id: Queued, first_ms: u64) -> Option<(u64, Rooms)> {
        let (entry, snapshot) = (self.queue.entry(id), self.snapshot());
        let (job, largest) = (entry.tasks[0].job, &entry.shape.parts[0]);
        let constraints = &snapshot.cell.job(job).constraints;
        let is_allowed = |&row: &usize| {
            let machine = snapshot.cell.machine(snapshot.slot(row).machine);
            constraints.iter().all(|it| it.allows(&machine.attributes))
        };
        let points = |row| self.queue.calendar.points(row, self.view, self.room_now(row)).collect();
        let mut rows: Vec<(usize, Vec<(u64, Room)>)> =
            open_rows(snapshot).filter(is_allowed).map(|row| (row, points(row))).collect();
        // Busy machines first, which leaves the free ones for backfilling.
        rows.sort_by_cached_key(|(_, points)| (slots(points[0].1, largest.need), points[0].1));
        // Only times at which the largest tasks fit for a moment are tried.
        let mut changes = Vec::new();
        for (_, points) in &rows {
            let mut before = 0;
            for &(at_ms, room) in points {
                let count = slots(room, largest.need);
                changes.push((at_ms.max(first_ms), count - std::mem::replace(&mut before, count)));
            }
        }
        changes.sort_unstable();
        let mut count = 0;
        changes.chunk_by(|a, b| a.0 == b.0).find_map(|changes| {
            count += changes.iter().map(|it| it.1).sum::<i64>();
            let from_ms = (count >= largest.count).then_some(changes[0].0)?;
            let until_ms = self.end_ms(id, from_ms).unwrap_or(u64::MAX);
            let low = |(row, points): &(usize, Vec<(u64, Room)>)| {
                let during = &points[points.partition_point(|it| it.0 <= from_ms) - 1..];
                let during = during.iter().take_while(|it| it.0 < until_ms);
                (*row, during.map(|it| it.1).fold([i64::MAX; 6], least))
            };
            Some((from_ms, entry.shape.fit(snapshot, job, rows.iter().map(low).collect())?))
        })
    }
}

/// Number of jobs at the head of a queue that are tried for a reservation. Without time limits none has a gap, and each
/// try visits all machines. Our choice.
const PROTECTED_TRIES_MAX: usize = 8;
