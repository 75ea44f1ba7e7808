//! One moment of a cell, as the search sees it: the groups that wait, the victims that they may evict, and the loss of each.
//!
//! A plan starts some groups and evicts some victims. Its loss is that of its victims and of the groups that go on waiting.
//! It follows these rules:
//!
//! - A group starts as a whole, and a victim leaves as a whole.
//! - The *rule of room*: a task uses only room that is free, or that victims of a lower priority leave. For example, if
//!   production evicts a large task of priority 0, no other task of priority 0 gets the rest of that room. Otherwise its long
//!   wait would pay for the eviction of an equal.
//! - Every group that the policy starts within the rule of room also starts in the plan, so it loses no turn to the search.
//! - The waiting of production counts before any other loss.
//!
//! A moment leaves out the groups that cannot start, and the victims that lose more than any plan could gain.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::{JobId, JobKind, Priority, TaskId};
use scheduler::Snapshot;
use scheduler::loss::objective::{Loss, Objective, stake_of};
use scheduler::loss::space::{Space, demand_of};
use scheduler::state::rule_summary::machine_limit;
use scheduler::state::snapshot::Demand;

use crate::room::fits;
use crate::state::State;

/// The maximum number of groups that the policy has left waiting. Our choice: it bounds the time of a search behind a long queue.
const WAITING_COUNT_MAX: usize = 100;

/// What the policy has decided in one pass.
pub(super) struct Decided<'d, 'c> {
    /// The cell after the pass.
    pub end: &'d Snapshot<'c>,
    /// The gangs and single tasks that waited before the pass, and had their turn.
    pub groups: Vec<Vec<TaskId>>,
    /// The tasks that ran before the pass, and were evicted.
    pub evicted: BTreeSet<TaskId>,
    /// Whether those keep the new places that the policy has found for them. The search then leaves that room alone.
    pub resettles_victims: bool,
    /// Whether the search may evict other tasks than the policy's victims.
    pub may_evict: bool,
    /// Whether the search may choose a row for a task.
    pub is_open: &'d dyn Fn(TaskId, usize) -> bool,
}

/// The problem of one search.
#[derive(Clone, Debug)]
pub struct Moment {
    /// The free room of each machine, by row.
    pub free: Vec<Space>,
    /// The groups that wait.
    pub groups: Vec<Group>,
    /// The kinds of their tasks.
    pub kinds: Vec<Kind>,
    /// The tasks and gangs that may be evicted.
    pub victims: Vec<Victim>,
}

/// A waiting gang or single task.
#[derive(Clone, Debug)]
pub struct Group {
    /// Its priority.
    pub priority: Priority,
    /// The loss if it goes on waiting.
    pub loss: Loss,
    /// Whether the policy starts it.
    pub is_started_by_policy: bool,
    /// Whether every plan has to start it, because the policy does so within the rule of room.
    pub must_start: bool,
    /// Its tasks.
    pub tasks: Vec<Waiter>,
}

/// A waiting task.
#[derive(Clone, Copy, Debug)]
pub struct Waiter {
    /// The task.
    pub task: TaskId,
    /// The position of its kind.
    pub kind: usize,
}

/// Waiting tasks that may have the same places.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// Their priority.
    pub priority: Priority,
    /// What each of them needs.
    pub demand: Demand,
    /// The machines that they may use, ascending.
    pub rows: Vec<usize>,
    /// The maximum number of tasks of their job that one machine may get.
    pub machine_limit: Option<u32>,
}

/// A running task, or the running tasks of a gang.
#[derive(Clone, Debug)]
pub struct Victim {
    /// Its priority.
    pub priority: Priority,
    /// The loss if it is evicted.
    pub loss: Loss,
    /// Its tasks.
    pub shares: Vec<Share>,
}

/// One task of a victim.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    /// The task.
    pub task: TaskId,
    /// Its machine.
    pub row: usize,
    /// Its room there.
    pub space: Space,
}

impl Victim {
    pub(super) fn is_among(&self, tasks: &BTreeSet<TaskId>) -> bool {
        self.shares.iter().any(|share| tasks.contains(&share.task))
    }
}

impl Moment {
    /// Returns `None` if a search cannot gain, or if the policy's plan involves more than a moment describes.
    pub(super) fn new(start: &mut State<'_>, decided: &Decided<'_, '_>) -> Option<Self> {
        let snapshot = start.snapshot();
        let objective = Objective::new(snapshot, true);
        let is_plain = |task: &TaskId| {
            let job = snapshot.cell().job(task.job);
            job.kind == JobKind::Job && job.alloc_set.is_none()
        };
        let has_started = |task: &TaskId| decided.end.placement(*task).is_some();
        let started = decided.groups.iter().flatten().filter(|task| has_started(task));
        if !started.chain(&decided.evicted).all(is_plain)
            || snapshot.cell().kube.is_some() && !decided.evicted.is_empty()
        {
            return None;
        }

        let group = |tasks: &Vec<TaskId>| Group {
            priority: snapshot.cell().job(tasks[0].job).priority,
            loss: objective.of_waiting(snapshot, tasks),
            is_started_by_policy: has_started(&tasks[0]),
            must_start: false,
            tasks: tasks.iter().map(|&task| Waiter { task, kind: 0 }).collect(),
        };
        let takes_part = |tasks: &&Vec<TaskId>| {
            has_started(&tasks[0]) || tasks.iter().all(|&task| start.is_free(task))
        };
        let groups: Vec<Group> = decided.groups.iter().filter(takes_part).map(group).collect();
        let top_priority = groups.iter().map(|group| group.priority).max()?;
        let mut moment = Self {
            free: free_rooms(snapshot, decided),
            groups,
            kinds: Vec::new(),
            victims: victims(start, &objective, decided, top_priority),
        };

        // Fewer groups can pay for fewer victims, and fewer victims leave room for fewer groups.
        moment.drop_hopeless_groups(snapshot);
        moment.drop_costly_victims(decided);
        moment.drop_hopeless_groups(snapshot);
        if decided.evicted.is_empty()
            && moment.groups.iter().all(|group| group.is_started_by_policy)
        {
            return None;
        }

        moment.groups.sort_by_key(|group| {
            (
                !group.is_started_by_policy,
                !group.priority.band().is_prod(),
                Reverse(group.loss.to_bits()),
            )
        });
        moment.groups.truncate(
            moment.groups.partition_point(|group| group.is_started_by_policy) + WAITING_COUNT_MAX,
        );
        moment.find_kinds(start, decided);
        moment.drop_costly_victims(decided);
        (!moment.groups.is_empty()).then_some(moment)
    }

    /// Returns the room of each machine without all victims below a priority.
    fn rooms_for(&self, priority: Priority) -> Vec<Space> {
        let mut rooms = self.free.clone();
        for share in self
            .victims
            .iter()
            .filter(|victim| victim.priority < priority)
            .flat_map(|victim| &victim.shares)
        {
            rooms[share.row] = rooms[share.row].plus(&share.space);
        }
        rooms
    }

    /// Drops the groups that would lack room even if all their victims left.
    fn drop_hopeless_groups(&mut self, snapshot: &Snapshot<'_>) {
        let mut rooms_by_priority = BTreeMap::new();
        let mut answers = BTreeMap::new();
        let mut groups = std::mem::take(&mut self.groups);
        groups.retain(|Group { priority, tasks, is_started_by_policy, .. }| {
            let demand = demand_of(snapshot, tasks[0].task);
            let need_count =
                tasks.iter().filter(|waiter| demand_of(snapshot, waiter.task) == demand).count();
            let has_slots = || {
                let rooms =
                    rooms_by_priority.entry(*priority).or_insert_with(|| self.rooms_for(*priority));
                let open = rooms.iter().enumerate().filter(|&(row, _)| !snapshot.is_closed(row));
                open.flat_map(|(_, &room)| slots(room, &demand)).nth(need_count - 1).is_some()
            };
            *is_started_by_policy
                || *answers.entry((*priority, demand, need_count)).or_insert_with(has_slots)
        });
        self.groups = groups;
    }

    /// Drops the victims that lose more than the policy's victims and all higher groups that the policy has left waiting.
    fn drop_costly_victims(&mut self, decided: &Decided<'_, '_>) {
        let by_policy: Loss = self
            .victims
            .iter()
            .filter(|victim| victim.is_among(&decided.evicted))
            .map(|victim| victim.loss)
            .sum();
        let left_waiting = || self.groups.iter().filter(|group| !group.is_started_by_policy);
        // Production may evict at any loss, and other groups may have to make way for it.
        if left_waiting().any(|group| group.priority.band().is_prod()) {
            return;
        }
        let gain_max = by_policy + left_waiting().map(|group| group.loss).sum::<Loss>();
        let top_priority = self.groups.iter().map(|group| group.priority).max();
        self.victims.retain(|victim| {
            victim.is_among(&decided.evicted)
                || victim.loss < gain_max && Some(victim.priority) < top_priority
        });
    }

    /// Gives each task its kind, and drops the groups that their rules keep from every machine with room.
    fn find_kinds(&mut self, start: &mut State<'_>, decided: &Decided<'_, '_>) {
        let mut rooms_by_priority = BTreeMap::new();
        let mut positions: BTreeMap<Kind, usize> = BTreeMap::new();
        let mut groups = std::mem::take(&mut self.groups);
        groups.retain_mut(|Group { priority, tasks, .. }| {
            let rooms =
                rooms_by_priority.entry(*priority).or_insert_with(|| self.rooms_for(*priority));
            tasks.iter_mut().all(|waiter| {
                let kind = kind_of(start, decided, waiter.task, rooms);
                let has_rows = !kind.rows.is_empty();
                let next = positions.len();
                waiter.kind = *positions.entry(kind).or_insert(next);
                has_rows
            })
        });
        self.groups = groups;

        let by_position: BTreeMap<usize, Kind> =
            positions.into_iter().map(|(kind, position)| (position, kind)).collect();
        self.kinds = by_position.into_values().collect();
    }
}

fn free_rooms(start: &Snapshot<'_>, decided: &Decided<'_, '_>) -> Vec<Space> {
    let mut rooms: Vec<Space> =
        (0..start.machine_count()).map(|row| Space::free_on(start, row)).collect();
    for &task in decided.evicted.iter().filter(|_| decided.resettles_victims) {
        if let Some(at) = decided.end.placement(task) {
            let room = rooms[at.row];
            rooms[at.row] = room.minus(&room.least(&Space::held_by(decided.end, task)));
        }
    }
    rooms
}

/// Yields once for each task that some room holds.
fn slots(mut room: Space, demand: &Demand) -> impl Iterator<Item = ()> {
    std::iter::from_fn(move || room.holds(demand).then(|| room.take(demand)))
}

/// `rooms` has the most room that the task could get on each machine. It may always have the place that the policy gave it.
fn kind_of(
    start: &mut State<'_>,
    decided: &Decided<'_, '_>,
    task: TaskId,
    rooms: &[Space],
) -> Kind {
    let snapshot = start.snapshot();
    let demand = demand_of(snapshot, task);
    let priority = snapshot.cell().job(task.job).priority;
    let machine_limit = machine_limit(snapshot.cell(), task.job);
    // Production's limits have to fit beside its other limits, and no victim frees any of that room.
    let [.., production_cpu, production_ram] = snapshot.charged(task);
    let promised = [0, 0, 0, 0, production_cpu, production_ram];

    let chosen_row = decided.end.placement(task).map(|at| at.row);
    let may_choose = start.is_free(task);
    let is_allowed = |&row: &usize| {
        Some(row) == chosen_row
            || may_choose
                && rooms[row].holds(&demand)
                && fits(&promised, start.room(row))
                && (decided.is_open)(task, row)
                && start.obeys_rules(task, row)
    };
    Kind { priority, demand, rows: (0..rooms.len()).filter(is_allowed).collect(), machine_limit }
}

/// Returns the policy's victims, and the other tasks and gangs that a priority may evict.
///
/// Disruption budgets and gangs that can shrink are left to the policy: of their tasks, only its own victims may leave.
fn victims(
    start: &State<'_>,
    objective: &Objective,
    decided: &Decided<'_, '_>,
    top_priority: Priority,
) -> Vec<Victim> {
    let snapshot = start.snapshot();
    let rows = (0..snapshot.machine_count()).filter(|_| decided.may_evict);
    let may_evict = |task: &TaskId| {
        start.may_evict(*task, top_priority.get())
            && start.disruptions().limits(task.job).is_empty()
    };
    let mut tasks: Vec<TaskId> =
        rows.flat_map(|row| snapshot.tasks_on(row)).copied().filter(may_evict).collect();
    tasks.extend(&decided.evicted);
    tasks.sort_unstable();
    tasks.dedup();

    let victim = |tasks: &[TaskId]| {
        let share = |&task: &TaskId| {
            Some(Share {
                task,
                row: snapshot.placement(task)?.row,
                space: Space::held_by(snapshot, task),
            })
        };
        Victim {
            priority: snapshot.cell().job(tasks[0].job).priority,
            loss: tasks
                .iter()
                .map(|&task| objective.of_eviction(snapshot, task, &stake_of(snapshot, task)))
                .sum(),
            shares: tasks.iter().filter_map(share).collect(),
        }
    };
    let mut victims = Vec::new();
    for of_job in tasks.chunk_by(|one, other| one.job == other.job) {
        let gang_min = stake_of(snapshot, of_job[0]).gang_min as usize;
        if gang_min == 0 {
            victims.extend(of_job.chunks(1).map(victim));
            continue;
        }

        let running = running_tasks(snapshot, of_job[0].job);
        let evicted: Vec<TaskId> =
            of_job.iter().copied().filter(|task| decided.evicted.contains(task)).collect();
        if running.len() <= gang_min {
            victims.extend((!evicted.is_empty() || of_job == running).then(|| victim(&running)));
        } else if !evicted.is_empty() {
            victims.push(victim(&evicted));
        }
    }
    victims
}

fn running_tasks(snapshot: &Snapshot<'_>, job: JobId) -> Vec<TaskId> {
    let positions = (0..).take(snapshot.cell().job(job).tasks.len());
    positions
        .map(|position| TaskId { job, position })
        .filter(|&task| snapshot.placement(task).is_some())
        .collect()
}
