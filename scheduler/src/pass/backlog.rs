//! The queue of a standing pass, kept by priority and equivalence class, so that a pass costs what
//! has changed and not what waits.
//!
//! A class that found neither room nor victims can only succeed on a machine that has gained room
//! since. So it is tried on these few alone, and mostly not at all. If such classes are many, they
//! are [parked](super::parked), and a pass does not even look at each. The decisions, and the random
//! numbers of each, are those of a pass over the whole queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use cell::{Cell, JobKind, Priority, TaskId, UserId};

use super::least_loss::Kind;
use super::parked::Parked;
use super::{Decisions, Pass};
use crate::pass::equivalence::ClassIndex;
use crate::stage::{FailedGroup, QueueOrder, Renamed, SavedFailures};

/// Number of changes beyond which score tables are faster than a look at each machine. Our choice.
const FREED_MAX: usize = 512;

/// Number of new groups of a priority beyond which those that have failed are parked. Our choice: to look at so many costs less
/// than to index them.
const UNPARKED_MAX: usize = 32;

/// The number of leading amounts that are CPU and RAM.
const CPU_AND_RAM: usize = 2;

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
pub(super) type Lane = Option<UserId>;

/// The waiting tasks by priority.
#[derive(Debug, Default)]
pub(super) struct Backlog(BTreeMap<Priority, Level>);

#[derive(Debug, Default)]
pub(super) struct Level {
    /// Each lane's tasks by their turns, ascending. No list is empty.
    pub lanes: BTreeMap<Lane, VecDeque<(u64, TaskId, ClassIndex)>>,
    /// What the pass's [`Rota`](crate::Rota) says about the user of each lane.
    last_turns: BTreeMap<Lane, u64>,
    pub groups: BTreeMap<ClassIndex, Group>,
    /// Each group is either in `parked`, or in this set.
    unparked: BTreeSet<ClassIndex>,
    parked: Parked,
    /// The number of failed groups that the last parking has left out, or fewer.
    left_out_count: usize,
    task_count: u64,
    /// [`Freed::now`] at the last pass.
    seen: usize,
}

/// The tasks of one class and priority.
#[derive(Debug, Default)]
pub(super) struct Group {
    tasks: BTreeMap<Lane, VecDeque<(u64, TaskId)>>,
    /// What each is charged, in the order and units of [`crate::Occupancy::free`].
    pub charge: [i64; 6],
    /// Whether the last pass found no place for them, or they have all chosen to wait for free room.
    has_failed: bool,
    /// Whether they have failed although a freed row had room, for example by a constraint. Parking would spare no attempt.
    lacks_more_than_room: bool,
}

impl Group {
    fn task_count(&self) -> usize {
        self.tasks.values().map(VecDeque::len).sum()
    }

    /// Iterates over the lanes in which the group has tasks, each with the turn of the first.
    pub(super) fn first_turns(&self) -> impl Iterator<Item = (Lane, u64)> + '_ {
        self.tasks.iter().map(|(&lane, tasks)| (lane, tasks[0].0))
    }
}

impl Backlog {
    /// Makes the next pass try some tasks on all machines.
    pub(super) fn try_again(&mut self, Kind { priority, class }: Kind) {
        if let Some(level) = self.0.get_mut(&priority) {
            level.set_failed(class, false);
        }
    }
}

/// The place of a lane among the others: the last turn that its user has had, and the turn of its oldest task.
type LanePlace = (u64, u64);

/// The place of a task in its level's order: its rank in its lane, and the place of that.
type Place = (usize, LanePlace);

/// The next task of a group in a lane.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    place: Place,
    class: ClassIndex,
    lane: Lane,
    /// Its position among the group's tasks in the lane.
    position: usize,
}

/// A place before which no parked task of a lane fits the freed room.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Bookmark {
    place: Place,
    lane: Lane,
}

/// The tasks of a level whose turn is still to come in a pass.
#[derive(Default)]
struct Agenda {
    heads: BinaryHeap<Reverse<Head>>,
    bookmarks: BinaryHeap<Reverse<Bookmark>>,
}

impl Agenda {
    fn of(level: &Level, turn: &Turn) -> Self {
        let mut agenda = Self::default();
        if turn.rooms.is_none() || level.unparked.len() > level.groups.len() / 2 {
            // To look at all groups costs less than to look up most of them.
            for class in turn.hopeful(level.groups.iter()) {
                agenda.add_group(level, class);
            }
            return agenda;
        }

        let unparked = level.unparked.iter().map(|class| (class, &level.groups[class]));
        turn.hopeful(unparked).for_each(|class| agenda.add_group(level, class));
        agenda.bookmarks.extend(
            level.parked.lanes().map(|lane| Reverse(Bookmark { place: Place::default(), lane })),
        );
        agenda
    }

    fn add_group(&mut self, level: &Level, class: ClassIndex) {
        for (lane, turn) in level.groups[&class].first_turns() {
            self.heads.push(Reverse(Head {
                place: level.place_of(lane, turn),
                class,
                lane,
                position: 0,
            }));
        }
    }

    /// Takes out the next task that may succeed. If its group is parked, that ends.
    fn pop(&mut self, level: &mut Level, turn: &Turn) -> Option<Head> {
        while let Some(Reverse(Bookmark { place, .. })) = self.bookmarks.peek()
            && self.heads.peek().is_none_or(|Reverse(head)| *place < head.place)
            && let Some(Reverse(Bookmark { place, lane })) = self.bookmarks.pop()
        {
            let Some(front) = level.parked.first_that(lane, |charge| turn.has_room_for(charge))
            else {
                continue;
            };
            let next = level.place_of(lane, front.turn);
            // Otherwise other tasks come first, and may take the room.
            if next == place {
                level.unpark(front.class);
                self.add_group(level, front.class);
            }
            self.bookmarks.push(Reverse(Bookmark { place: next, lane }));
        }
        self.heads.pop().map(|Reverse(head)| head)
    }
}

impl Level {
    fn set_failed(&mut self, class: ClassIndex, has_failed: bool) {
        if !has_failed {
            self.unpark(class);
        }
        self.groups.entry(class).and_modify(|group| group.has_failed = has_failed);
    }

    fn has_failed_groups(&self) -> bool {
        !self.parked.is_empty() || self.unparked.iter().any(|class| self.groups[class].has_failed)
    }

    /// Parks the groups that lack room, if many groups have come or were unparked since the last time.
    fn park_if_due(&mut self) {
        self.left_out_count = self.left_out_count.min(self.unparked.len());
        if self.unparked.len() <= self.left_out_count + UNPARKED_MAX {
            return;
        }

        let lacks_room = |class: &ClassIndex| {
            let group = &self.groups[class];
            group.has_failed && !group.lacks_more_than_room
        };
        for class in self.unparked.extract_if(.., lacks_room) {
            self.parked.insert(class, &self.groups[&class]);
        }
        self.left_out_count =
            self.unparked.iter().filter(|class| self.groups[class].has_failed).count();
    }

    /// Has to be called before a group's tasks change. Does nothing if the group is not parked.
    fn unpark(&mut self, class: ClassIndex) {
        if !self.parked.is_empty()
            && let Some(group) = self.groups.get(&class)
            && self.unparked.insert(class)
        {
            self.parked.remove(class, group);
        }
    }

    pub(super) fn place_of_lane(&self, lane: Lane, oldest_turn: u64) -> LanePlace {
        (self.last_turns.get(&lane).copied().unwrap_or(0), oldest_turn)
    }

    fn place_of(&self, lane: Lane, turn: u64) -> Place {
        let turns = &self.lanes[&lane];
        (turns.partition_point(|other| other.0 < turn), self.place_of_lane(lane, turns[0].0))
    }

    /// Returns the number of tasks ahead of a place.
    fn ahead_of(&self, (rank, of_lane): Place) -> u64 {
        let ahead = |(&lane, turns): (&Lane, &VecDeque<(u64, _, _)>)| {
            turns.len().min(rank + usize::from(self.place_of_lane(lane, turns[0].0) < of_lane))
        };
        self.lanes.iter().map(ahead).sum::<usize>() as u64
    }
}

/// Whether a room is enough for a charge, in as many resources as the room lists.
fn holds(room: &[i64], charge: &[i64; 6]) -> bool {
    room.iter().zip(charge).all(|(room, charge)| room >= charge)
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
        let charge = self.class(class).demand.amounts();
        let level = self.backlog.0.entry(job.priority).or_default();
        if let Some(rota) = &self.rota {
            level.last_turns.insert(lane, rota.last_turn(job));
        }
        level.unpark(class);
        let group = level.groups.entry(class).or_insert_with(|| {
            level.unparked.insert(class);
            Group { charge, ..Group::default() }
        });
        if waits {
            level.task_count += 1;
            insert(&mut level.lanes, lane, (turn, task, class));
            insert(&mut group.tasks, lane, (turn, task));
            group.has_failed &=
                self.weighing.patient_count(Kind { priority: job.priority, class }) == 0;
            return;
        }
        level.task_count -= 1;
        remove(&mut level.lanes, lane, &(turn, task, class));
        remove(&mut group.tasks, lane, &(turn, task));
        if group.tasks.is_empty() {
            level.groups.remove(&class);
            level.unparked.remove(&class);
        }
    }

    pub(super) fn save_failures(&self) -> SavedFailures {
        let mut groups = Vec::new();
        for level in self.backlog.0.values() {
            let failed = level.groups.values().filter(|group| group.has_failed);
            let firsts = failed.filter_map(|group| group.tasks.values().next()?.front());
            groups.extend(firsts.map(|&(_, task)| FailedGroup { task, seen: level.seen }));
        }
        let Freed { rows, dropped_count } = &self.freed;
        SavedFailures { freed_rows: rows.clone(), dropped_count: *dropped_count, groups }
    }

    pub(super) fn restore_freed(&mut self, saved: &SavedFailures) {
        self.freed = Freed { rows: saved.freed_rows.clone(), dropped_count: saved.dropped_count };
    }

    /// The backlog has to have its tasks and its freed rows already.
    pub(super) fn restore_failures(&mut self, saved: SavedFailures, renamed: Renamed<'_>) {
        for FailedGroup { task, seen } in saved.groups {
            let Some(task) = renamed(task) else { continue };
            let (class, priority) =
                (self.class_of(task), self.snapshot.cell.job(task.job).priority);
            let level = self.backlog.0.get_mut(&priority).expect("the task waits");
            level.seen = seen;
            level.set_failed(class, true);
        }
    }

    /// Decides about the backlog. The owner then takes out what was placed, and adds the victims.
    pub(super) fn decide_backlog(&mut self) -> Decisions {
        let Backlog(mut levels) = std::mem::take(&mut self.backlog);
        let mut decisions = Decisions::default();
        let mut next = levels.keys().next_back().copied();
        while let Some(priority) = next.filter(|_| !self.is_stopped) {
            let known = decisions.evicted.len();
            let resource_count = self.decisive_resource_count(levels.len());
            let level = levels.entry(priority).or_default();
            self.decide_level(priority, level, resource_count, &mut decisions);
            for (_, victim) in &decisions.evicted[known..] {
                levels.entry(self.snapshot.cell.job(victim.job).priority).or_default();
            }
            next = levels.range(..priority).next_back().map(|(&lower, _)| lower);
        }
        self.backlog = Backlog(levels);
        decisions
    }

    /// Returns how many of the leading resources a parked task has to find on a freed row in order to be tried.
    ///
    /// An attempt that lacks only disk or GPUs fails too. But under `least-loss` it renews a choice to wait, and it keeps the
    /// class at a lower priority from making a learner refit.
    fn decisive_resource_count(&self, level_count: usize) -> usize {
        let failures_matter =
            self.options.objective.is_some() || self.traits.learns && level_count > 1;
        if failures_matter { CPU_AND_RAM } else { 6 }
    }

    fn decide_level(
        &mut self,
        priority: Priority,
        level: &mut Level,
        resource_count: usize,
        decisions: &mut Decisions,
    ) {
        if self.options.speed.index && self.options.order.is_none() {
            level.park_if_due();
        }

        let seen = std::mem::replace(&mut level.seen, self.freed.now());
        let freed = self.freed.since(seen).filter(|_| level.has_failed_groups());
        let with_room = |&row: &usize| FreedRow { row, room: self.room(row, priority) };
        let mut turn = Turn {
            rooms: freed.map(|rows| rows.iter().map(with_room).collect()),
            resource_count,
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
                level.set_failed(class, has_failed);
            }
        }
    }

    fn decide_in_turn(
        &mut self,
        level: &mut Level,
        victims: &[TaskId],
        turn: &mut Turn,
        decisions: &mut Decisions,
    ) {
        let mut agenda = Agenda::of(level, turn);
        let before = self.decision_count;
        while let Some(Head { place, class, lane, position }) = agenda.pop(level, turn) {
            let group = &level.groups[&class];
            if !self.narrow(class, Some(group), turn) {
                continue;
            }
            self.decision_count = before + level.ahead_of(place) + 1;
            let tasks = &group.tasks[&lane];
            let task = tasks[position].1;
            if !self.attempt(class, task, turn, decisions) {
                if !group.lacks_more_than_room && turn.has_room_for(&group.charge) {
                    level.groups.entry(class).and_modify(|group| group.lacks_more_than_room = true);
                }
                continue;
            }
            let patient_count = self.weighing.patient_count(self.kind_of(class, task));
            if patient_count > 0 && patient_count == group.task_count() {
                turn.patient.insert(class);
            } else if let Some(&(next, _)) = tasks.get(position + 1) {
                let place = level.place_of(lane, next);
                agenda.heads.push(Reverse(Head { place, class, lane, position: position + 1 }));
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
        let fitting = rooms.iter().filter(|freed| holds(&freed.room[..CPU_AND_RAM], &group.charge));
        let rows = fitting.map(|freed| freed.row);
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
        for freed in turn.rooms.iter_mut().flatten().filter(|freed| freed.row == row) {
            freed.room = self.room(row, self.snapshot.cell.job(task.job).priority);
        }
        true
    }

    /// Returns the room that a row has for a priority, if that preempts all that it may.
    fn room(&self, row: usize, priority: Priority) -> [i64; 6] {
        let mut room = self.snapshot.free(row);
        for &task in self.snapshot.tasks_on(row) {
            let theirs = self.snapshot.cell.job(task.job).priority;
            if theirs < priority && !theirs.band().is_prod() {
                for (amount, charged) in room.iter_mut().zip(self.snapshot.charged(task)) {
                    *amount = amount.saturating_add(charged);
                }
            }
        }
        // A request of zero fits an overcommitted machine.
        room.map(|amount| amount.max(0))
    }
}

/// A row that may have gained room since the last pass.
struct FreedRow {
    row: usize,
    room: [i64; 6],
}

/// What a pass knows while it decides about one priority.
pub(super) struct Turn {
    /// `None` if the freed rows are too many, or no group has failed.
    rooms: Option<Vec<FreedRow>>,
    /// See [`Pass::decisive_resource_count`].
    resource_count: usize,
    /// Classes that found neither room nor victims.
    failed: BTreeSet<ClassIndex>,
    /// Classes whose victims a stage has spared. It may answer otherwise at any time.
    spared: BTreeSet<ClassIndex>,
    /// Classes whose tasks have all chosen to wait under `least-loss`.
    patient: BTreeSet<ClassIndex>,
}

impl Turn {
    /// Returns the classes of those groups that may succeed.
    pub(super) fn hopeful<'t>(
        &'t self,
        groups: impl Iterator<Item = (&'t ClassIndex, &'t Group)>,
    ) -> impl Iterator<Item = ClassIndex> {
        let most: [i64; CPU_AND_RAM] = std::array::from_fn(|resource| {
            self.rooms.iter().flatten().map(|freed| freed.room[resource]).max().unwrap_or(-1)
        });
        let has_room = move |charge| {
            self.rooms.as_ref().is_none_or(|rooms| {
                holds(&most, charge)
                    && rooms.iter().any(|freed| holds(&freed.room[..CPU_AND_RAM], charge))
            })
        };
        groups
            .filter(move |(_, group)| !group.has_failed || has_room(&group.charge))
            .map(|(&class, _)| class)
    }

    /// Whether a freed row has room for a parked task.
    fn has_room_for(&self, charge: &[i64; 6]) -> bool {
        self.rooms.iter().flatten().any(|freed| holds(&freed.room[..self.resource_count], charge))
    }
}

#[cfg(test)]
mod tests {
    use cell::JobId;

    use super::*;

    #[test]
    fn a_pass_visits_one_of_many_failed_groups_if_only_that_one_finds_room() {
        let mut level = Level::default();
        for number in 0..100_u32 {
            let class = number as usize;
            let task = TaskId { job: JobId(number), position: 0 };
            let mut group =
                Group { charge: [1, 200 - i64::from(number), 0, 0, 0, 0], ..Group::default() };
            insert(&mut group.tasks, None, (number.into(), task));
            insert(&mut level.lanes, None, (number.into(), task, class));
            level.groups.insert(class, group);
            level.unparked.insert(class);
        }
        level.park_if_due();
        (0..100).for_each(|class| level.set_failed(class, true));
        level.park_if_due();

        let mut turn = Turn {
            rooms: Some(vec![FreedRow { row: 0, room: [1, 150, 0, 0, 0, 0] }]),
            resource_count: 6,
            failed: BTreeSet::new(),
            spared: BTreeSet::new(),
            patient: BTreeSet::new(),
        };
        let mut agenda = Agenda::of(&level, &turn);
        assert_eq!(agenda.pop(&mut level, &turn).map(|head| head.class), Some(50));
        turn.rooms = Some(vec![FreedRow { row: 0, room: [0; 6] }]);
        assert!(agenda.pop(&mut level, &turn).is_none());
        assert_eq!(level.unparked, BTreeSet::from([50]));
    }
}
