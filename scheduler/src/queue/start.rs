//! Starts a job: the policy places its tasks one by one, and all of that is undone unless each gets a place.
//!
//! No policy knows reservations or racks. If it chooses a machine that these rule out, all such machines are closed
//! while it chooses again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use cell::TaskId;
use cell::queue::Rack;

use super::calendar::Reservation;
use super::fit::{Room, Rooms, free, holds, least, minus, open_rows, plus, rack_of, rows_of_racks};
use super::jobs::Queued;
use super::round::{Known, Round};
use super::victims::GangPlan;
use crate::stage::Step;

/// What a job may take at most.
#[derive(Clone, Debug, Default)]
struct Limits<'c> {
    /// Of the rows that have reservations or are barred.
    rows: BTreeMap<usize, Room>,
    /// Of each rack, if the job cares.
    racks: Option<BTreeMap<Result<&'c str, usize>, Room>>,
}

impl<'c> Round<'_, '_, 'c> {
    /// Starts a waiting job if all its tasks fit now, if need be in the place of lower priorities, and if that delays
    /// no other job's reservation. Returns whether it did.
    pub fn start(&mut self, job: Queued) -> bool {
        let is_gang = self.queue.entry(job).tasks.len() > 1;
        if is_gang || self.is_one_pool() {
            self.sum_free_room();
        }
        if self.is_blocked || !self.may_fit(job) || self.is_running(job) {
            return false;
        }
        self.settle_protection();
        let own = self.queue.release(job);
        if own.is_some() {
            self.known = Known::default();
        }
        let due = own.as_ref().filter(|it| it.from_ms <= self.now_ms());
        let Some(victims) = self
            .place(job, due, self.view.has_victims)
            .or_else(|| self.place_by_moving_reservation(job))
        else {
            if own.is_some() {
                self.book(job, own);
            }
            if is_gang && self.queue.migrates && !self.queue.refused_gangs.contains(&job) {
                self.queue.refused_gangs.push(job);
            }
            if self.barred_rows.is_empty() {
                self.queue.note_failed_start(job);
            }
            return false;
        };
        let tasks = &self.queue.entry(job).tasks;
        let by = tasks[0];
        self.steps.extend(victims.iter().map(|&task| Step::Evicted { task, by }));
        let snapshot = self.placer.snapshot();
        let row = |task| snapshot.placement(task).expect("it was placed").row;
        self.steps.extend(tasks.iter().map(|&task| Step::Placed { task, row: row(task) }));
        self.protects_first |= self.protected() == Some(job);
        self.queue.start(snapshot, job);
        if let Some(rota) = &mut self.queue.rota {
            rota.serve(snapshot.cell.job(by.job));
        }
        victims.into_iter().for_each(|task| self.requeue(task));
        self.known = Known::default();
        true
    }

    /// Does the same as [`Round::start`] without the machines in some rows. The calendar must not be one pool.
    pub(super) fn start_outside(&mut self, job: Queued, rows: Vec<usize>) -> bool {
        self.barred_rows = rows;
        let has_started = self.start(job);
        self.barred_rows.clear();
        // Migration and the optimizer would find room for a refused job on any machine.
        let first_task = self.tasks(job)[0];
        self.queue.refused.remove(&first_task);
        self.queue.refused_gangs.retain(|&gang| gang != job);
        has_started
    }

    /// Whether no waiting job can start, and trying would change nothing. It looks at the first job of each class.
    pub(crate) fn is_hopeless(&mut self) -> bool {
        if !self.placer.speed().cache || self.queue.migrates {
            return false;
        }
        let mut after = Bound::Unbounded;
        // An attempt sums the free room only for gangs, and that decides which single tasks reach the policy.
        let known = self.known.free;
        self.sum_free_room();
        let mut is_hopeless = !self.view.has_victims;
        while is_hopeless
            && let Some(&turn) = self.level().heads.range((after, Bound::Unbounded)).next()
        {
            after = Bound::Excluded(turn);
            is_hopeless = !self.is_possible(turn.3) || self.is_out_of_reach(turn.3);
        }
        self.known.free = known;
        is_hopeless
    }

    /// Whether a job has no room without victims, and its attempt would leave no trace.
    fn is_out_of_reach(&self, id: Queued) -> bool {
        let (entry, snapshot) = (self.queue.entry(id), self.snapshot());
        if entry.tasks.len() > 1 || self.is_one_pool() {
            return !self.may_fit(id);
        }
        // A failure uses up a random number, and the optimizer may make room by moving what this pass has placed.
        !self.placer.draws()
            && self.steps.is_empty()
            && !open_rows(snapshot).any(|row| holds(free(snapshot, row), entry.shape.total))
    }

    /// Lets a task wait again that was taken off its machine.
    pub(super) fn requeue(&mut self, task: TaskId) {
        if !self.queue.preempted(task) {
            self.placer.submit(task, self.view.now_ms);
            self.wake_at(self.now_ms());
        }
    }

    /// Prepares [`Round::may_fit`]. For single tasks on many machines, the policy's indexes are faster.
    pub(super) fn sum_free_room(&mut self) {
        if self.known.free.is_none() && !self.view.has_victims {
            let snapshot = self.snapshot();
            let rooms = open_rows(snapshot).map(|row| free(snapshot, row).map(|it| it.max(0)));
            self.known.free = Some(rooms.fold([0; 6], plus));
        }
    }

    /// Whether all machines together have room for a job, as far as that is known.
    pub(super) fn may_fit(&self, id: Queued) -> bool {
        self.known.free.is_none_or(|free| holds(free, self.queue.entry(id).shape.total))
    }

    /// Does the same as [`Round::may_fit`], and in one pool also asks the reservations.
    pub(super) fn may_start(&mut self, id: Queued) -> bool {
        self.sum_free_room();
        self.may_fit(id) && (!self.is_one_pool() || self.limits(id, None).is_some())
    }

    /// Places all tasks of a job, and returns the victims.
    fn place(
        &mut self,
        id: Queued,
        due: Option<&Reservation>,
        preempts: bool,
    ) -> Option<Vec<TaskId>> {
        let limits = self.limits(id, due)?;
        let entry = self.queue.entry(id);
        if entry.tasks.len() == 1 {
            let task = entry.tasks[0];
            let victims = self.place_tasks(id, limits, preempts);
            self.queue.refused.extend(victims.is_none().then_some(task));
            return victims;
        }
        self.place_gang(id, limits, preempts)
    }

    /// Places all tasks of a gang, and returns the victims.
    ///
    /// Racks are chosen by their free room alone. If the policy's filters refuse the chosen racks, the others are tried.
    fn place_gang(
        &mut self,
        id: Queued,
        limits: Limits<'c>,
        preempts: bool,
    ) -> Option<Vec<TaskId>> {
        let mut refused_rows = BTreeSet::new();
        let rack = self.queue.entry(id).shape.rack;
        while let Some(GangPlan { rooms: plan, victims }) =
            self.plan_with_victims(id, &limits.rows, &refused_rows, preempts)
        {
            if self.place_as_planned(id, limits.clone(), &plan, &victims) {
                return Some(victims);
            }
            if rack.is_none() || self.queue.has_live_rules {
                return None;
            }
            refused_rows.extend(rows_of_racks(self.snapshot(), &plan));
        }
        if rack == Some(Rack::Preferred) && !refused_rows.is_empty() {
            self.place_tasks(id, limits, false)
        } else {
            None
        }
    }

    /// Lets the policy place a gang instead of some victims, in the racks of a plan. If that fails, nothing changes.
    fn place_as_planned(
        &mut self,
        id: Queued,
        mut limits: Limits<'c>,
        plan: &Rooms,
        victims: &[TaskId],
    ) -> bool {
        if self.queue.entry(id).shape.rack.is_some() {
            let racks = limits.racks.insert(BTreeMap::new());
            for &(row, room) in plan {
                let sum = racks.entry(rack_of(self.snapshot(), row)).or_default();
                *sum = plus(*sum, room);
            }
        }
        let places: Vec<_> =
            victims.iter().filter_map(|&it| self.snapshot().placement(it)).collect();
        victims.iter().for_each(|&task| _ = self.placer.remove(task));
        if self.place_tasks(id, limits, false).is_some() {
            return true;
        }
        for (&task, at) in victims.iter().zip(places) {
            self.placer.put(task, at.row, Some(at.gpu_devices), self.view.now_ms);
        }
        false
    }

    /// Returns what the reservations of others leave for a job that starts now; `None` if that is plainly too little.
    fn limits(&mut self, id: Queued, due: Option<&Reservation>) -> Option<Limits<'c>> {
        let until_ms = self.end_ms(id, self.now_ms()).unwrap_or(u64::MAX);
        if self.is_one_pool() {
            let room = if due.is_some() { None } else { self.unreserved(0, until_ms) };
            return room.is_none_or(|it| holds(it, self.need_of_pool(id))).then(Limits::default);
        }
        let reserved: Vec<usize> = self.queue.calendar.reserved_rows().collect();
        let left =
            reserved.into_iter().filter_map(|row| Some((row, self.unreserved(row, until_ms)?)));
        let mut rows: BTreeMap<usize, Room> = left.collect();
        // A job that starts late keeps its own room, although it will hold up the next one there a little.
        let mut own: BTreeMap<usize, Room> = BTreeMap::new();
        for &(row, room) in due.iter().flat_map(|it| &it.rooms) {
            let sum = own.entry(row).or_default();
            *sum = plus(*sum, room);
            rows.entry(row)
                .and_modify(|limit| *limit = std::array::from_fn(|at| limit[at].max(sum[at])));
        }
        rows.extend(self.barred_rows.iter().map(|&row| (row, Room::default())));
        Some(Limits { rows, racks: None })
    }

    /// Returns the room on each open machine: what is free now and not reserved.
    pub(super) fn rooms(
        &self,
        limits: &BTreeMap<usize, Room>,
        more: &BTreeMap<usize, Room>,
    ) -> Rooms {
        let room = |row: usize| {
            let room = more.get(&row).into_iter().copied().fold(free(self.snapshot(), row), plus);
            (row, limits.get(&row).into_iter().copied().fold(room, least))
        };
        open_rows(self.snapshot()).map(room).collect()
    }

    /// Places a job in spite of the protected one, if that still has a gap at its time on other machines.
    fn place_by_moving_reservation(&mut self, id: Queued) -> Option<Vec<TaskId>> {
        let protected = self.protected().filter(|_| !self.is_one_pool())?;
        let old = self.queue.release(protected)?;
        self.known = Known::default();
        let mut new = None;
        if self.place(id, None, false).is_some() {
            // Tasks that the calendar does not know never end, which for a job that reaches the reservation is right.
            new = self.earliest(protected, old.from_ms).filter(|it| it.from_ms == old.from_ms);
            if new.is_none() {
                self.queue.entry(id).tasks.iter().for_each(|&task| _ = self.placer.remove(task));
            }
        }
        let victims = new.is_some().then(Vec::new);
        self.book(protected, new.or(Some(old)));
        victims
    }

    /// Lets the policy place each task of a job within limits. Only a single task preempts here, by the policy's rules.
    fn place_tasks(
        &mut self,
        id: Queued,
        mut limits: Limits<'c>,
        preempts: bool,
    ) -> Option<Vec<TaskId>> {
        let (tasks, now_ms) = (&self.queue.entry(id).tasks, self.view.now_ms);
        let (placer, mut closed) = (&mut *self.placer, Vec::new());
        let (mut victims, mut count, mut last_need) = (Vec::new(), 0, None);
        // A preemption is not undone, so its machine has to be right at the first try.
        let mut closes = preempts && !limits.rows.is_empty();
        while let Some(&task) = tasks.get(count) {
            let need = placer.snapshot().charged(task);
            if last_need.replace(need) != Some(need) {
                closed.drain(..).for_each(|row| placer.set_open(row, true, now_ms));
            }
            let allows = |limits: &Limits<'c>, rack, row| {
                let has_rack =
                    |racks: &BTreeMap<_, Room>| racks.get(&rack).is_some_and(|it| holds(*it, need));
                limits.rows.get(&row).is_none_or(|it| holds(*it, need))
                    && limits.racks.as_ref().is_none_or(has_rack)
            };
            if closes {
                let snapshot = placer.snapshot();
                let wrong = open_rows(snapshot)
                    .filter(|&row| !allows(&limits, rack_of(snapshot, row), row));
                let known = closed.len();
                closed.extend(wrong.filter(|&row| preempts || holds(free(snapshot, row), need)));
                closed[known..].iter().for_each(|&row| placer.set_open(row, false, now_ms));
            }
            let Some(row) = placer.place_one(task, preempts, now_ms, &mut victims) else { break };
            let rack = rack_of(placer.snapshot(), row);
            if !allows(&limits, rack, row) {
                placer.remove(task);
                if std::mem::replace(&mut closes, true) {
                    break;
                }
                continue;
            }
            let of_rack = limits.racks.as_mut().and_then(|it| it.get_mut(&rack));
            for room in limits.rows.get_mut(&row).into_iter().chain(of_rack) {
                *room = minus(*room, need);
            }
            (count, closes) = (count + 1, false);
        }
        closed.into_iter().for_each(|row| placer.set_open(row, true, now_ms));
        if count == tasks.len() {
            return Some(victims);
        }
        tasks[..count].iter().rev().for_each(|&task| _ = placer.remove(task));
        for task in victims {
            self.steps.push(Step::Evicted { task, by: task });
            self.requeue(task);
        }
        None
    }
}
