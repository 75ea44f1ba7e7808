//! Preemption by whole jobs: of lower priorities for a gang, and of equals for a discipline.
//!
//! A gang takes victims from the lowest priority up, the latest start first, until all of it fits. Then each victim
//! that it does not need is spared. A victim's gang goes as a whole. Source: Kueue's classic preemption.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{JobId, JobKind, TaskId};

use super::fit::{Room, Rooms, free, holds, minus, open_rows, plus, times};
use super::jobs::Queued;
use super::round::{Known, Round};
use crate::loss::objective::next_review_ms;
use crate::stage::{Costs, Step};

/// The room that a gang takes, and the tasks that have to go for that.
pub(super) struct GangPlan {
    pub rooms: Rooms,
    pub victims: Vec<TaskId>,
}

impl Round<'_, '_, '_> {
    /// Hands out all room of the queue to running and waiting jobs in an order, passing over those for which too
    /// little is left. Running jobs that get none are preempted. Waiting ones that get some start, unless their room is
    /// scattered over the machines. A task on a closed machine needs none of that room.
    pub fn hand_out(&mut self, order: &[Queued]) {
        if self.is_blocked {
            return;
        }
        let mut held = BTreeMap::new();
        let yields = |id: &Queued| !self.is_running(*id) || !self.ticket(*id).is_protected;
        let order: Vec<Queued> = order.iter().copied().filter(yields).collect();
        if self.queue.is_work_conserving {
            return self.hand_out_by_machine(&order);
        }
        let running = order.iter().filter(|&&id| self.is_running(id));
        running.for_each(|&id| self.count_room(&mut held, self.queue.tasks_of(id), 1));
        let snapshot = self.snapshot();
        let is_inside = |&row: &usize| {
            let machine = snapshot.cell.machine(snapshot.slot(row).machine);
            self.queue.partitions[self.key.1].iter().all(|it| it.1.allows(&machine.attributes))
        };
        let own =
            |row| if self.queue.slot.is_some() { free(snapshot, row) } else { self.room_now(row) };
        let room = |row| (row, held.get(&row).into_iter().copied().fold(own(row), plus));
        let rooms: Rooms = open_rows(snapshot).filter(is_inside).map(room).collect();
        let mut left = rooms.iter().map(|it| it.1).fold([0; 6], plus);
        let (mut starts, mut stops) = (Vec::new(), Vec::new());
        for id in order {
            let (entry, is_running) = (self.queue.entry(id), self.is_running(id));
            let need = if is_running { self.contested_room(id) } else { entry.shape.total };
            let fits = || {
                is_running || entry.shape.fit(snapshot, entry.tasks[0].job, rooms.clone()).is_some()
            };
            if holds(left, need) && fits() {
                left = minus(left, need);
                starts.extend((!is_running).then_some(id));
            } else if is_running {
                stops.extend(self.queue.tasks_of(id));
            }
        }
        for task in stops {
            self.placer.remove(task);
            self.steps.push(Step::Evicted { task, by: task });
            self.requeue(task);
        }
        self.known = Known::default();
        starts.into_iter().for_each(|id| _ = self.start(id));
    }

    /// Returns the room that a running job holds on open machines, where other jobs could use it.
    fn contested_room(&self, id: Queued) -> Room {
        let snapshot = self.snapshot();
        // Up to version 3 of its rules, a live cell counts closed machines too.
        let counts = |&task: &TaskId| {
            self.queue.has_live_rules
                || snapshot.placement(task).is_some_and(|at| !snapshot.is_closed(at.row))
        };
        self.queue.tasks_of(id).filter(counts).map(|task| snapshot.charged(task)).fold([0; 6], plus)
    }

    /// Does the same as [`Round::hand_out`], but preempts only for a job that then starts. Where victims lose their work and others take their
    /// room meanwhile, a job whose room is scattered would make them swap for ever.
    fn hand_out_by_machine(&mut self, order: &[Queued]) {
        let (mut running, waiting): (Vec<_>, Vec<_>) =
            order.iter().copied().enumerate().partition(|it| self.is_running(it.1));
        let mut hopeless = BTreeSet::new();
        for (rank, id) in waiting {
            let shape = Arc::clone(&self.queue.entry(id).shape);
            if hopeless.contains(&shape) || self.start(id) {
                continue;
            }
            running.retain(|it| it.0 > rank);
            match self.needed_victims(id, running.iter().map(|it| it.1)) {
                Some(victims) if self.start_instead(id, &victims) => {
                    running.retain(|it| !victims.contains(&it.1))
                }
                Some(_) => {}
                None => _ = hopeless.insert(shape),
            }
        }
    }

    /// Returns the running jobs that have to go for a waiting one, sparing the first ones first; `None` if all are too few.
    fn needed_victims(
        &self,
        id: Queued,
        running: impl Iterator<Item = Queued> + Clone,
    ) -> Option<Vec<Queued>> {
        let (entry, mut held) = (self.queue.entry(id), BTreeMap::new());
        let now: Rooms = open_rows(self.snapshot()).map(|row| (row, self.room_now(row))).collect();
        let fits = |held: &BTreeMap<usize, Room>| {
            let rooms = now
                .iter()
                .map(|&(row, room)| (row, held.get(&row).map_or(room, |&it| plus(room, it))));
            entry.shape.fit(self.snapshot(), entry.tasks[0].job, rooms.collect()).is_some()
        };
        running.clone().for_each(|it| self.count_room(&mut held, self.queue.tasks_of(it), 1));
        if !fits(&held) {
            return None;
        }
        let is_needed = |&job: &Queued| {
            self.count_room(&mut held, self.queue.tasks_of(job), -1);
            let is_needed = !fits(&held);
            self.count_room(&mut held, self.queue.tasks_of(job), is_needed.into());
            is_needed
        };
        Some(running.filter(is_needed).collect())
    }

    /// Starts a job in the place of running ones, or changes nothing.
    fn start_instead(&mut self, id: Queued, victims: &[Queued]) -> bool {
        let tasks = victims.iter().flat_map(|&it| self.queue.tasks_of(it));
        let places: Vec<_> =
            tasks.filter_map(|it| Some((it, self.snapshot().placement(it)?))).collect();
        places.iter().for_each(|it| _ = self.placer.remove(it.0));
        self.known = Known::default();
        let step_count = self.steps.len();
        let has_started = !places.is_empty() && self.start(id);
        for (task, at) in places.into_iter().rev() {
            if has_started {
                self.steps.insert(step_count, Step::Evicted { task, by: task });
                self.requeue(task);
            } else {
                self.placer.put(task, at.row, Some(at.gpu_devices), self.view.now_ms);
            }
        }
        self.known = Known::default();
        has_started
    }

    fn count_room(
        &self,
        sums: &mut BTreeMap<usize, Room>,
        tasks: impl Iterator<Item = TaskId>,
        sign: i64,
    ) {
        for task in tasks {
            if let Some(at) = self.snapshot().placement(task) {
                let sum = sums.entry(at.row).or_default();
                *sum = plus(*sum, times(self.snapshot().charged(task), sign));
            }
        }
    }

    /// Returns where a gang fits now within limits and without some rows, and who has to go for that.
    pub(super) fn plan_with_victims(
        &mut self,
        id: Queued,
        limits: &BTreeMap<usize, Room>,
        without: &BTreeSet<usize>,
        preempts: bool,
    ) -> Option<GangPlan> {
        let (entry, snapshot) = (self.queue.entry(id), self.snapshot());
        let fit = |more: &_| {
            let mut rooms = self.rooms(limits, more);
            rooms.retain(|(row, _)| !without.contains(row));
            entry.shape.fit(snapshot, entry.tasks[0].job, rooms)
        };
        let rooms = fit(&BTreeMap::new());
        if rooms.is_some() || !preempts {
            return Some(GangPlan { rooms: rooms?, victims: Vec::new() });
        }

        let victims = self.possible_victims(entry.tasks[0]);
        let plan_from = |victims| self.plan_from(victims, &fit);
        let Some(objective) = self.queue.objective else { return plan_from(victims) };
        let by_kueue = plan_from(victims.clone())?;
        let plan = self.least_loss_plan(&objective, id, &victims, by_kueue, &plan_from);
        if plan.is_none() {
            self.wake_at(next_review_ms(snapshot));
        }
        plan
    }

    /// Takes the first victims until a gang fits, and then spares those that it does not need.
    fn plan_from(
        &self,
        mut victims: Vec<Vec<TaskId>>,
        fit: &dyn Fn(&BTreeMap<usize, Room>) -> Option<Rooms>,
    ) -> Option<GangPlan> {
        let with = |victims: &[Vec<TaskId>]| {
            let mut freed = BTreeMap::new();
            self.count_room(&mut freed, victims.iter().flatten().copied(), 1);
            freed
        };
        fit(&with(&victims))?;
        let counts: Vec<usize> = (0..victims.len()).collect();
        victims.truncate(counts.partition_point(|&count| fit(&with(&victims[..count])).is_none()));
        let (mut freed, mut needed) = (with(&victims), Vec::new());
        let mut rooms = fit(&freed);
        for tasks in victims.into_iter().rev() {
            self.count_room(&mut freed, tasks.iter().copied(), -1);
            match fit(&freed) {
                None => {
                    self.count_room(&mut freed, tasks.iter().copied(), 1);
                    needed.extend(tasks);
                }
                found => rooms = found,
            }
        }
        Some(GangPlan { rooms: rooms?, victims: needed })
    }

    /// Returns the gangs and single tasks that may be preempted, the first to go first.
    fn possible_victims(&self, preemptor: TaskId) -> Vec<Vec<TaskId>> {
        let snapshot = self.snapshot();
        let (mut seen, mut all) = (BTreeSet::new(), Vec::new());
        for &task in open_rows(snapshot).flat_map(|row| snapshot.tasks_on(row)) {
            let job = snapshot.cell.job(task.job);
            if self.view.is_victim(job.priority)
                && job.kind == JobKind::Job
                && !seen.contains(&task)
            {
                let tasks = self.queue.running_with(task);
                seen.extend(tasks.iter().map(|it| it.0));
                let since_ms = tasks.first().map_or(0, |it| it.1);
                all.push(((job.priority, Reverse((since_ms, task))), tasks));
            }
        }
        all.sort_unstable();
        let mut all: Vec<Vec<TaskId>> =
            all.into_iter().map(|it| it.1.into_iter().map(|it| it.0).collect()).collect();
        Costs::of(
            self.queue.victims.as_deref(),
            snapshot,
            preemptor,
            all.iter().flatten().copied(),
        )
        .arrange(&mut all, Vec::as_slice);
        // A disruption budget holds within its band, as for single tasks.
        let mut taken: BTreeMap<JobId, usize> = BTreeMap::new();
        let is_within_budget = |tasks: &Vec<TaskId>| {
            let job = snapshot.cell.job(tasks[0].job);
            let count = taken.entry(tasks[0].job).or_default();
            *count += tasks.len();
            job.priority.band() < self.view.priority.band()
                || job.max_disrupted.is_none_or(|it| *count <= it as usize)
        };
        all.into_iter().filter(is_within_budget).collect()
    }
}
