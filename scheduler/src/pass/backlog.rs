//! The queue of a standing pass, kept by priority and equivalence class, so that a pass costs what
//! has changed and not what waits.
//!
//! A class that found neither room nor victims can only succeed on a machine that has gained room
//! since. So it is tried on these few alone, and mostly not at all. The decisions, and the random
//! numbers of each, are those of a pass over the whole queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use cell::{Cell, JobKind, Priority, TaskId, UserId};

use super::least_loss::Kind;
use super::{Decisions, Pass};
use crate::pass::equivalence::ClassIndex;
use crate::stage::QueueOrder;

/// Number of changes beyond which score tables are faster than a look at each machine. Our choice.
const FREED_MAX: usize = 512;

/// Whether a task that leaves a machine can help others on that machine alone, and only by its room.
pub(super) fn has_local_rules(cell: &Cell) -> bool {
    cell.kube.is_none()
        && cell.jobs.iter().all(|job| {
            job.kind == JobKind::Job
                && job.ports.is_empty()
                && job.max_disrupted.is_none()
                && job.spread.iter().all(|spread| spread.max_per_domain.is_none())
        })
}

/// The latest rows that may have gained room, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Freed {
    rows: Vec<usize>,
    dropped_count: usize,
}

impl Freed {
    pub(super) fn push(&mut self, row: usize) {
        if self.rows.len() == 2 * FREED_MAX {
            self.rows.drain(..FREED_MAX);
            self.dropped_count += FREED_MAX;
        }
        self.rows.push(row);
    }

    pub(crate) fn now(&self) -> usize {
        self.dropped_count + self.rows.len()
    }

    /// Returns the rows since an earlier [`Freed::now`]; `None` if they are too many.
    pub(crate) fn since(&self, seen: usize) -> Option<&[usize]> {
        (self.now() - seen <= FREED_MAX).then(|| &self.rows[seen - self.dropped_count..])
    }
}

/// The tasks of one user, who take turns with those of others; in FIFO order, all tasks.
type Lane = Option<UserId>;

/// The waiting tasks by priority.
#[derive(Debug, Default)]
pub(super) struct Backlog(BTreeMap<Priority, Level>);

#[derive(Debug, Default)]
pub(super) struct Level {
    /// Each lane's tasks by their turns, ascending. No list is empty.
    pub lanes: BTreeMap<Lane, VecDeque<(u64, TaskId, ClassIndex)>>,
    pub groups: BTreeMap<ClassIndex, Group>,
    task_count: u64,
    /// [`Freed::now`] at the last pass.
    seen: usize,
}

/// The tasks of one class and priority.
#[derive(Debug, Default)]
pub(super) struct Group {
    tasks: BTreeMap<Lane, VecDeque<(u64, TaskId)>>,
    /// CPU and RAM that each is charged.
    charge: [i64; 2],
    /// Whether the last pass found no place for them, or they have all chosen to wait for free room.
    has_failed: bool,
}

impl Group {
    fn task_count(&self) -> usize {
        self.tasks.values().map(VecDeque::len).sum()
    }
}

impl Backlog {
    /// Makes the next pass try some tasks on all machines.
    pub(super) fn try_again(&mut self, Kind { priority, class }: Kind) {
        if let Some(group) =
            self.0.get_mut(&priority).and_then(|level| level.groups.get_mut(&class))
        {
            group.has_failed = false;
        }
    }
}

/// The place of a task in its level's order: its rank in its lane, and the lane's oldest turn.
type Place = (usize, u64);

impl Level {
    fn place_of(&self, lane: Lane, turn: u64) -> Place {
        let turns = &self.lanes[&lane];
        (turns.partition_point(|other| other.0 < turn), turns[0].0)
    }

    /// Returns the number of tasks ahead of a place.
    fn ahead_of(&self, (rank, oldest): Place) -> u64 {
        let ahead = |turns: &VecDeque<(u64, _, _)>| {
            turns.len().min(rank + usize::from(turns[0].0 < oldest))
        };
        self.lanes.values().map(ahead).sum::<usize>() as u64
    }
}

fn holds(room: [i64; 2], charge: [i64; 2]) -> bool {
    room[0] >= charge[0] && room[1] >= charge[1]
}

/// Adds an item to the sorted list of a lane. Nearly all go to its end.
fn insert<T: Ord>(lanes: &mut BTreeMap<Lane, VecDeque<T>>, lane: Lane, item: T) {
    let items = lanes.entry(lane).or_default();
    match items.back() {
        Some(last) if *last > item => items.insert(items.partition_point(|it| *it < item), item),
        Some(_) | None => items.push_back(item),
    }
}

/// Removes an item from the sorted list of a lane, and the list if that empties it.
fn remove<T: Ord>(lanes: &mut BTreeMap<Lane, VecDeque<T>>, lane: Lane, item: &T) {
    let items = lanes.get_mut(&lane).expect("the task waits");
    items.remove(items.binary_search(item).expect("the task waits"));
    if items.is_empty() {
        lanes.remove(&lane);
    }
}

impl Pass<'_, '_> {
    /// Adds a task in its turn, or takes it out.
    pub(super) fn set_waiting(&mut self, turn: u64, task: TaskId, waits: bool) {
        let (class, job) = (self.class_of(task), self.snapshot.cell.job(task.job));
        let lane = (self.options.queue == QueueOrder::RoundRobin).then_some(job.user);
        let charge = self.class(class).demand.charge;
        let level = self.backlog.0.entry(job.priority).or_default();
        let group = level.groups.entry(class).or_default();
        if waits {
            level.task_count += 1;
            insert(&mut level.lanes, lane, (turn, task, class));
            insert(&mut group.tasks, lane, (turn, task));
            group.charge = [charge.cpu, charge.ram];
            group.has_failed &=
                self.weighing.patient_count(Kind { priority: job.priority, class }) == 0;
            return;
        }
        level.task_count -= 1;
        remove(&mut level.lanes, lane, &(turn, task, class));
        remove(&mut group.tasks, lane, &(turn, task));
        if group.tasks.is_empty() {
            level.groups.remove(&class);
        }
    }

    /// Decides about the backlog. The owner then takes out what was placed, and adds the victims.
    pub(super) fn decide_backlog(&mut self) -> Decisions {
        let Backlog(mut levels) = std::mem::take(&mut self.backlog);
        let mut decisions = Decisions::default();
        let mut next = levels.keys().next_back().copied();
        while let Some(priority) = next.filter(|_| !self.is_stopped) {
            let known = decisions.evicted.len();
            self.decide_level(priority, levels.entry(priority).or_default(), &mut decisions);
            for (_, victim) in &decisions.evicted[known..] {
                levels.entry(self.snapshot.cell.job(victim.job).priority).or_default();
            }
            next = levels.range(..priority).next_back().map(|(&lower, _)| lower);
        }
        self.backlog = Backlog(levels);
        decisions
    }

    fn decide_level(&mut self, priority: Priority, level: &mut Level, decisions: &mut Decisions) {
        let seen = std::mem::replace(&mut level.seen, self.freed.now());
        let freed =
            self.freed.since(seen).filter(|_| level.groups.values().any(|it| it.has_failed));
        let rooms =
            freed.map(|rows| rows.iter().map(|&row| (row, self.room(row, priority))).collect());
        let mut turn = Turn {
            rooms,
            failed: BTreeSet::new(),
            spared: BTreeSet::new(),
            patient: BTreeSet::new(),
        };
        // Victims of this pass come behind all others.
        let victims = decisions.evicted.iter().map(|it| it.1).filter(|_| self.requeues);
        let victims: Vec<TaskId> =
            victims.filter(|it| self.snapshot.cell.job(it.job).priority == priority).collect();
        let before = self.decision_count;
        match self.options.order.clone() {
            Some(order) => self.decide_ordered(&*order, (level, &victims), &mut turn, decisions),
            None => self.decide_in_turn(level, &victims, &mut turn, decisions),
        }
        self.decision_count = before + level.task_count + victims.len() as u64;
        for (classes, has_failed) in
            [(turn.spared, false), (turn.patient, true), (turn.failed, true)]
        {
            for class in classes {
                level.groups.entry(class).and_modify(|group| group.has_failed = has_failed);
            }
        }
    }

    fn decide_in_turn(
        &mut self,
        level: &Level,
        victims: &[TaskId],
        turn: &mut Turn,
        decisions: &mut Decisions,
    ) {
        let mut heads = BinaryHeap::new();
        for (&class, group) in turn.hopeful(level) {
            for (&lane, tasks) in &group.tasks {
                heads.push(Reverse((level.place_of(lane, tasks[0].0), class, lane, 0)));
            }
        }
        let before = self.decision_count;
        while let Some(Reverse((place, class, lane, index))) = heads.pop() {
            let group = &level.groups[&class];
            if !self.narrow(class, Some(group), turn) {
                continue;
            }
            self.decision_count = before + level.ahead_of(place) + 1;
            let tasks = &group.tasks[&lane];
            let task = tasks[index].1;
            if !self.attempt(class, task, turn, decisions) {
                continue;
            }
            let patient_count = self.weighing.patient_count(self.kind_of(class, task));
            if patient_count > 0 && patient_count == group.task_count() {
                turn.patient.insert(class);
            } else if let Some(&(next, _)) = tasks.get(index + 1) {
                heads.push(Reverse((level.place_of(lane, next), class, lane, index + 1)));
            }
        }
        self.decision_count = before + level.task_count;
        for &victim in victims {
            self.decision_count += 1;
            let class = self.class_of(victim);
            let has_patient_tasks = self.weighing.patient_count(self.kind_of(class, victim)) > 0;
            if self.narrow(class, level.groups.get(&class).filter(|_| !has_patient_tasks), turn) {
                self.attempt(class, victim, turn, decisions);
            }
        }
    }

    /// Limits the next attempt to the rows on which a class may succeed. Returns false if there are none.
    pub(super) fn narrow(&mut self, class: ClassIndex, group: Option<&Group>, turn: &Turn) -> bool {
        if self.is_stopped || turn.failed.contains(&class) {
            return false;
        }
        let Some((group, rooms)) = group.filter(|it| it.has_failed).zip(turn.rooms.as_ref()) else {
            return true;
        };
        let rows = rooms.iter().filter(|it| holds(it.1, group.charge)).map(|it| it.0);
        self.candidates = Some(rows.collect()).filter(|rows: &Vec<usize>| !rows.is_empty());
        self.candidates.is_some()
    }

    /// Places a task if it can. Returns whether the next of its class is worth an attempt.
    pub(super) fn attempt(
        &mut self,
        class: ClassIndex,
        task: TaskId,
        turn: &mut Turn,
        decisions: &mut Decisions,
    ) -> bool {
        let held_count = self.held_back.len() + self.weighing.wait_count;
        let found = self.find_place(class, task);
        self.candidates = None;
        let Some((row, victims)) = found else {
            let is_spared = self.held_back.len() + self.weighing.wait_count > held_count;
            if is_spared { &mut turn.spared } else { &mut turn.failed }.insert(class);
            return is_spared;
        };
        self.assign(task, row, victims, decisions);
        for (_, room) in turn.rooms.iter_mut().flatten().filter(|it| it.0 == row) {
            *room = self.room(row, self.snapshot.cell.job(task.job).priority);
        }
        true
    }

    /// Returns the CPU and RAM that a row has for a priority, if that preempts all that it may.
    fn room(&self, row: usize, priority: Priority) -> [i64; 2] {
        let host = &self.snapshot.hosts[row];
        let mut room = host.free;
        for &task in &host.tasks {
            let theirs = self.snapshot.cell.job(task.job).priority;
            if theirs < priority && !theirs.band().is_prod() {
                room.add(self.snapshot.placed(task).expect("it is on the row").demand.charge);
            }
        }
        // A request of zero fits an overcommitted machine.
        [room.cpu.max(0), room.ram.max(0)]
    }
}

/// What a pass knows while it decides about one priority.
pub(super) struct Turn {
    /// The rows that may have gained room since the last pass, with their room; `None` if that does not help.
    rooms: Option<Vec<(usize, [i64; 2])>>,
    /// Classes that found neither room nor victims.
    failed: BTreeSet<ClassIndex>,
    /// Classes whose victims a stage has spared. It may answer otherwise at any time.
    spared: BTreeSet<ClassIndex>,
    /// Classes whose tasks have all chosen to wait under `least-loss`.
    patient: BTreeSet<ClassIndex>,
}

impl Turn {
    /// Returns the groups that may succeed.
    pub(super) fn hopeful<'t>(
        &'t self,
        level: &'t Level,
    ) -> impl Iterator<Item = (&'t ClassIndex, &'t Group)> {
        let most = self.rooms.as_ref().map_or([i64::MAX; 2], |rooms| {
            [0, 1].map(|resource| rooms.iter().map(|it| it.1[resource]).max().unwrap_or(-1))
        });
        let has_room = move |charge| {
            holds(most, charge)
                && self.rooms.as_ref().is_none_or(|all| all.iter().any(|it| holds(it.1, charge)))
        };
        level.groups.iter().filter(move |(_, it)| !it.has_failed || has_room(it.charge))
    }
}
