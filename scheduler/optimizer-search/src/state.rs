//! A plan that a search changes by trial: where each task is placed, which tasks were evicted, and
//! how to undo the changes.
//!
//! In: the running cell and the state that a plan leads to. All changes between [`State::begin`]
//! and [`State::keep`] or [`State::take_back`] are one trial. Room and rules are checked exactly,
//! task by task.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Bytes, JobKind, MilliCpu, TaskId};
use scheduler::state::rule_summary::{Coupling, PodFilters};
use scheduler::{Assignment, Draft, Placement, Snapshot};

use crate::disruption::Disruptions;
use crate::objective::{Objective, Score, level, millionths};
use crate::room::{Room, Rooms, Signed, fits, give_back};

/// A plan under improvement.
#[derive(Debug)]
pub(crate) struct State<'c> {
    pub(crate) objective: Objective<'c>,
    pub(crate) rooms: Rooms,
    /// Whether the draft's rules are those of the policy. If not, the search moves nothing.
    pub(crate) knows_rules: bool,
    draft: Draft<'c>,
    /// Waiting tasks that had a place at some time of the search.
    arrived: BTreeSet<TaskId>,
    /// Running tasks that were evicted at some time of the search, as they ran before.
    homes: BTreeMap<TaskId, Held>,
    /// Running tasks that now wait or run elsewhere.
    evicted: BTreeSet<TaskId>,
    /// Evicted tasks by the row that they ran on.
    evicted_from: BTreeMap<usize, BTreeSet<TaskId>>,
    disruptions: Disruptions,
    /// Evicted tasks that exceed a limit on disruption.
    beyond: BTreeSet<TaskId>,
    /// Tasks that the current trial has changed, as they were before.
    trial: BTreeMap<TaskId, Before>,
}

/// The place of a task and its charge there, which may be below its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub at: Placement,
    charge: Signed,
}

impl Held {
    pub(crate) fn of(snapshot: &Snapshot<'_>, task: TaskId) -> Option<Self> {
        Some(Self { at: snapshot.placement(task)?, charge: snapshot.charged(task) })
    }

    pub(crate) fn reservation(&self) -> (MilliCpu, Bytes) {
        (MilliCpu(self.charge[0].unsigned_abs()), Bytes(self.charge[1].unsigned_abs()))
    }
}

/// State of a task before a trial.
#[derive(Clone, Debug)]
struct Before {
    held: Option<Held>,
    was_evicted: bool,
    part: Score,
}

impl<'c> State<'c> {
    /// Begins with an empty plan for a running cell.
    pub(crate) fn new(start: Snapshot<'c>, objective: Objective<'c>) -> Self {
        let machine_count = start.machine_count();
        let mut state = Self {
            rooms: Rooms::new(machine_count, objective.mean()),
            objective,
            knows_rules: true,
            arrived: BTreeSet::new(),
            homes: BTreeMap::new(),
            evicted: BTreeSet::new(),
            evicted_from: BTreeMap::new(),
            disruptions: Disruptions::of(start.cell()),
            beyond: BTreeSet::new(),
            trial: BTreeMap::new(),
            draft: Draft::of(start),
        };
        (0..machine_count).for_each(|row| state.refresh(row));
        state
    }

    /// Begins with the plan that leads from `start` to `end`.
    pub(crate) fn between(
        start: &Snapshot<'c>,
        end: Snapshot<'c>,
        objective: Objective<'c>,
    ) -> Self {
        let mut state = Self::new(end, objective);
        for (task, _, _) in start.cell().tasks() {
            match (Held::of(start, task), state.now(task)) {
                (Some(home), now) if now.is_none_or(|now| now.row != home.at.row) => {
                    state.homes.insert(task, home);
                    state.note_evicted(task);
                }
                (None, Some(_)) => drop(state.arrived.insert(task)),
                (Some(_), _) | (None, None) => {}
            }
        }
        state
    }

    /// Makes the end of the plan the running cell, with an empty plan.
    pub(crate) fn commit(&mut self) {
        for task in self.evicted.clone() {
            self.note_home(task);
        }
        self.arrived.clear();
        self.homes.clear();
        self.trial.clear();
    }

    /// Undoes the whole plan.
    pub(crate) fn rewind(&mut self) {
        for task in self.arrived.iter().chain(self.homes.keys()).copied().collect::<Vec<_>>() {
            self.set(task, None);
        }
        for (task, home) in self.homes.clone() {
            self.set(task, Some(home));
        }
        self.commit();
    }

    /// Adds an assignment to the plan, without any check.
    pub(crate) fn assign(&mut self, assignment: &Assignment) {
        let &Assignment { task, row, gpu_devices, ref victims } = assignment;
        victims.iter().for_each(|&victim| self.force_out(victim));
        self.note_placed(task);
        self.set(
            task,
            Some(Held { at: Placement { row, gpu_devices }, charge: self.charged(task) }),
        );
    }

    /// Gives a task a place or none, without any check, and without noting it in the plan.
    pub(crate) fn set(&mut self, task: TaskId, held: Option<Held>) {
        if let Some(at) = self.now(task) {
            self.draft.remove(task);
            self.refresh(at.row);
        }
        let Some(held) = held else { return };
        self.draft.restore(task, held.at);
        if self.charged(task) != held.charge {
            let (cpu, ram) = held.reservation();
            self.draft.reserve(task, cpu, ram);
        }
        self.refresh(held.at.row);
    }

    pub(crate) fn set_open(&mut self, row: usize, is_open: bool) {
        self.draft.set_open(row, is_open);
        self.refresh(row);
    }

    pub(crate) fn set_present(&mut self, row: usize, is_present: bool) {
        self.draft.set_present(row, is_present);
    }

    /// Returns the score of the whole plan.
    pub(crate) fn score(&mut self) -> Score {
        let mut score = Score::default();
        for task in self.arrived.union(&self.evicted).copied().collect::<Vec<_>>() {
            score.add(&self.part(task));
        }
        score
    }

    /// Returns the tasks that the plan places, with their rows.
    pub(crate) fn newcomers(&self) -> Vec<(TaskId, usize)> {
        let tasks = self.arrived.union(&self.evicted);
        tasks.filter_map(|&task| Some((task, self.now(task)?.row))).collect()
    }

    pub(crate) fn draft(&self) -> &Draft<'c> {
        &self.draft
    }

    pub(crate) fn snapshot(&self) -> &Snapshot<'c> {
        self.draft.snapshot()
    }

    pub(crate) fn now(&self, task: TaskId) -> Option<Placement> {
        self.draft.snapshot().placement(task)
    }

    pub(crate) fn charged(&self, task: TaskId) -> Signed {
        self.draft.snapshot().charged(task)
    }

    pub(crate) fn room(&self, row: usize) -> &Signed {
        &self.rooms.get(row).free
    }

    pub(crate) fn priority(&self, task: TaskId) -> u16 {
        self.objective.priority(task).get()
    }

    pub(crate) fn disruptions(&self) -> &Disruptions {
        &self.disruptions
    }

    pub(crate) fn evicted(&self) -> &BTreeSet<TaskId> {
        &self.evicted
    }

    /// Returns whether any task is evicted from a row.
    pub(crate) fn has_victims(&self, row: usize) -> bool {
        self.evicted_from.contains_key(&row)
    }

    /// Returns whether the search may move a task.
    pub(crate) fn is_free(&self, task: TaskId) -> bool {
        let job = self.snapshot().cell().job(task.job);
        // A trial does not check again the pods whose affinity or spread rests on this one.
        self.knows_rules
            && PodFilters(self.snapshot(), task).coupling() < Coupling::Order
            && !self.snapshot().is_terminating(task)
            && job.kind == JobKind::Job
            && job.alloc_set.is_none()
            && !self.snapshot().cell().is_tied(task)
    }

    fn is_evictable(&self, task: TaskId) -> bool {
        // Who may preempt whom in a Kubernetes cluster, only greedy knows.
        self.snapshot().cell().kube.is_none()
            && !self.objective.priority(task).band().is_prod()
            && self.is_free(task)
    }

    /// Returns whether a task of priority `by` may preempt this task.
    pub(crate) fn may_evict(&self, task: TaskId, by: u16) -> bool {
        self.is_evictable(task)
            && self.priority(task) < by
            && (!self.is_at_home(task) || self.disruptions.left(task.job) > 0)
    }

    /// Returns whether a task runs where it ran at the start, so that its eviction loses work.
    pub(crate) fn is_at_home(&self, task: TaskId) -> bool {
        self.now(task).is_some() && !self.arrived.contains(&task) && !self.evicted.contains(&task)
    }

    pub(crate) fn obeys_rules(&mut self, task: TaskId, row: usize) -> bool {
        self.draft.obeys_rules(task, row)
    }

    pub(crate) fn has_room(&self, task: TaskId, row: usize, without: &[TaskId]) -> bool {
        self.draft.has_room(task, row, without)
    }

    /// Starts a trial.
    pub(crate) fn begin(&mut self) {
        self.trial.clear();
    }

    /// Returns what the changed tasks contribute to the score: before the trial, and now.
    pub(crate) fn compared(&mut self) -> (Score, Score) {
        let mut had = Score::default();
        let changed: Vec<TaskId> = self.trial.keys().copied().collect();
        self.trial.values().for_each(|before| had.add(&before.part));
        let mut has = Score::default();
        for task in changed {
            let part = self.part(task);
            has.add(&part);
        }
        (had, has)
    }

    /// Returns whether the trial is no worse if victims lose their new places. Takes the scores of [`Self::compared`].
    pub(crate) fn is_no_worse_without_moves(&self, mut had: Score, mut has: Score) -> bool {
        for (&task, before) in &self.trial {
            let level = level(self.objective.priority(task));
            let worth = i128::from(self.objective.worth(task));
            if before.was_evicted && before.held.is_some() {
                had.net[level] -= worth;
            }
            if self.evicted.contains(&task) && self.now(task).is_some() {
                has.net[level] -= worth;
            }
        }
        has >= had
    }

    /// Undoes the trial.
    pub(crate) fn take_back(&mut self) {
        let trial = std::mem::take(&mut self.trial);
        for &task in trial.keys() {
            self.set(task, None);
        }
        for (&task, before) in &trial {
            self.set(task, before.held);
            match (self.evicted.contains(&task), before.was_evicted) {
                (true, false) => self.note_home(task),
                (false, true) => self.note_evicted(task),
                (true, true) | (false, false) => {}
            }
        }
    }

    /// Keeps the changes of the trial.
    pub(crate) fn keep(&mut self) {
        self.trial.clear();
    }

    /// Returns the rows that the trial has changed.
    pub(crate) fn rows_changed(&self) -> BTreeSet<usize> {
        let before = self.trial.values().filter_map(|before| Some(before.held?.at));
        let now = self.trial.keys().filter_map(|&task| self.now(task));
        before.chain(now).map(|at| at.row).collect()
    }

    fn touch(&mut self, task: TaskId) {
        if !self.trial.contains_key(&task) {
            let part = self.part(task);
            let held = Held::of(self.snapshot(), task);
            let was_evicted = self.evicted.contains(&task);
            self.trial.insert(task, Before { held, was_evicted, part });
        }
    }

    /// Takes a task off its machine. The task is one of the batch, or was evicted before.
    pub(crate) fn take_off(&mut self, task: TaskId) {
        self.touch(task);
        self.set(task, None);
    }

    /// Evicts a task if the limits on disruption allow it; returns whether the task is off its
    /// machine.
    pub(crate) fn evict(&mut self, task: TaskId) -> bool {
        let may = !self.is_at_home(task) || self.disruptions.left(task.job) > 0;
        if may {
            self.force_out(task);
        }
        may
    }

    fn force_out(&mut self, task: TaskId) {
        self.touch(task);
        if let Some(home) = Held::of(self.snapshot(), task).filter(|_| self.is_at_home(task)) {
            self.homes.entry(task).or_insert(home);
            self.note_evicted(task);
        }
        self.set(task, None);
    }

    /// Places a task on a row if it fits and its rules allow it; returns whether it did.
    pub(crate) fn try_place(&mut self, task: TaskId, row: usize) -> bool {
        let home = self.homes.get(&task).copied().filter(|home| home.at.row == row);
        // A victim that returns never stopped, so it needs only its reservation. Its GPUs are chosen anew.
        let as_before = home.filter(|home| home.at.gpu_devices == 0);
        let has_room = match as_before {
            Some(home) => fits(&home.charge, self.room(row)),
            None => self.draft.has_room(task, row, &[]),
        };
        if self.now(task).is_some() || !has_room || !self.draft.obeys_rules(task, row) {
            return false;
        }
        self.touch(task);
        self.note_placed(task);
        if as_before.is_some() {
            self.set(task, as_before);
        } else {
            self.draft.place(task, row);
            self.refresh(row);
        }
        if home.is_some() {
            self.note_home(task);
        }
        true
    }

    fn refresh(&mut self, row: usize) {
        let snapshot = self.draft.snapshot();
        if row >= snapshot.machine_count() {
            return;
        }
        let mut room = Room::of(snapshot.free(row));
        for &task in snapshot.tasks_on(row).iter().filter(|&&task| self.is_evictable(task)) {
            let priority = self.objective.priority(task);
            room.add_evictable(priority.get(), level(priority), &snapshot.charged(task));
        }
        self.rooms.set(row, room, snapshot.is_closed(row));
    }

    fn note_placed(&mut self, task: TaskId) {
        if !self.evicted.contains(&task) {
            self.arrived.insert(task);
        }
    }

    fn note_evicted(&mut self, task: TaskId) {
        let home = self.homes[&task].at;
        self.evicted.insert(task);
        self.evicted_from.entry(home.row).or_default().insert(task);
        // Greedy may have exceeded a limit; the search does not.
        if !self.disruptions.take(task.job) {
            self.beyond.insert(task);
        }
    }

    fn note_home(&mut self, task: TaskId) {
        if self.evicted.remove(&task) {
            let home = self.homes[&task].at;
            // A task that exceeded its job's limit gives no disruption back. If another task of the
            // job exceeds the limit, it now takes the place that this one had within the limit.
            let beyond = self.beyond.contains(&task).then_some(task);
            let beyond =
                beyond.or_else(|| self.beyond.iter().copied().find(|other| other.job == task.job));
            match beyond {
                Some(other) => {
                    self.beyond.remove(&other);
                }
                None => self.disruptions.give_back(task.job),
            }
            if let Some(victims) = self.evicted_from.get_mut(&home.row) {
                victims.remove(&task);
                if victims.is_empty() {
                    self.evicted_from.remove(&home.row);
                }
            }
        }
    }

    /// Returns victims to their machine if it has room for them after all, the most important
    /// first. Looks at the victims of one row, or of all rows.
    pub(crate) fn spare(&mut self, row: Option<usize>) {
        let victims = row.map_or(Some(&self.evicted), |row| self.evicted_from.get(&row));
        let mut victims: Vec<TaskId> = victims.into_iter().flatten().copied().collect();
        victims.retain(|&task| self.is_free(task));
        victims.sort_by_key(|&task| {
            let first = (self.priority(task), self.objective.lost(task));
            (std::cmp::Reverse(first), task)
        });
        for task in victims {
            let home = self.homes[&task];
            // A victim that runs elsewhere takes no room on this machine, so it need not be taken
            // off first.
            if fits(&home.charge, self.room(home.at.row)) {
                let now = Held::of(self.snapshot(), task);
                self.take_off(task);
                if !self.try_place(task, home.at.row) {
                    self.set(task, now);
                }
            }
        }
    }

    /// Counts the unjustified victims of these rows. A victim is unjustified if it could run on its
    /// row with all newcomers of its priority or lower gone: no task that may preempt it needs its
    /// room.
    pub(crate) fn unjustified(&self, rows: &BTreeSet<usize>) -> usize {
        let from_here = rows.iter().filter_map(|row| Some((row, self.evicted_from.get(row)?)));
        from_here
            .flat_map(|(&row, victims)| victims.iter().map(move |&task| (task, row)))
            .filter(|&(task, row)| !self.is_justified(task, row))
            .count()
    }

    fn is_justified(&self, victim: TaskId, home: usize) -> bool {
        let snapshot = self.draft.snapshot();
        let mut room = snapshot.free(home);
        for &other in snapshot.tasks_on(home) {
            if !self.is_at_home(other) && self.priority(other) <= self.priority(victim) {
                give_back(&mut room, &snapshot.charged(other));
            }
        }
        !fits(&self.homes[&victim].charge, &room)
    }

    /// Returns a task's contribution to the score.
    fn part(&mut self, task: TaskId) -> Score {
        let mut score = Score::default();
        let level = level(self.objective.priority(task));
        let worth = self.objective.worth(task);
        let now = self.now(task);
        if self.evicted.contains(&task) {
            score.lost[level] = self.objective.lost(task);
            score.victim_count = 1;
            score.net[level] = if now.is_none() { -i128::from(worth) } else { 0 };
        } else if let Some(now) = now.filter(|_| self.arrived.contains(&task)) {
            score.net[level] = i128::from(worth);
            score.running[level] = worth;
            score.preference = millionths(self.draft.preference(task, now.row));
        }
        score
    }
}
