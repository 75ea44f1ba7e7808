//! Migration: moves a few running tasks off a machine, so that a task that fits nowhere can start there.
//!
//! For each waiting task, the machines that lack least are tried in turn. On each, tasks that have room elsewhere are
//! picked greedily by how much of the lack they cover, the smaller of two equal ones first. The policy places them, so
//! the stage works with any score. Everything is done by trial and undone: the owner of the cell carries a plan out.
//!
//! Under [`least-loss`](crate::loss), the tasks and the machines whose moves lose least come first, and a task waits while that
//! loses less than the moves would.
//!
//! No task moves twice in a plan, or to a machine that another one leaves. Allocs and the tasks in them stay.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Bytes, GpuRequest, JobId, JobKind, MilliCpu, TaskId};

use crate::loss::objective::stake_of;
use crate::loss::{Loss, Objective, alternatives};
use crate::score::inverse;
use crate::stage::Planner;
use crate::state::feasible::HardRules;
use crate::state::job_state::{JobState, has_own_rules};
use crate::state::snapshot::{Gpus, Placement, Snapshot};
use crate::state::stakes::{Outcome, Patience, Way};

/// Our choices, by `docs/reference/benchmark.md`: the most moves for one task, the machines that are looked at for it, and those
/// of them on which the policy is asked.
const MOVES_FOR_A_TASK_MAX: usize = 8;
const MACHINE_COUNT_MAX: usize = 32;
const TRIAL_COUNT_MAX: usize = 4;

/// A plan ends when so many kinds of task have failed, which bounds its time.
const FAILURE_COUNT_MAX: usize = 16;

/// What a plan may move.
#[derive(Clone, Copy)]
pub struct MoveLimits<'a> {
    /// Most moves in all.
    pub move_count_max: usize,
    /// Returns how many tasks of a running task's job may move now for a waiting task, which is the second argument; 0 if
    /// this one may not.
    pub spare_count: &'a dyn Fn(TaskId, TaskId) -> usize,
}

impl std::fmt::Debug for MoveLimits<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MoveLimits").finish_non_exhaustive()
    }
}

/// Moves, and the task or the gang that can start after them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clearing {
    /// The running tasks with their new places.
    pub moves: Vec<(TaskId, Placement)>,
    /// The waiting tasks with theirs.
    pub starts: Vec<(TaskId, Placement)>,
}

/// The result of a search.
#[derive(Debug, Default)]
pub(crate) struct Clearings {
    pub all: Vec<Clearing>,
    /// Whether a task waits although moves could make room for it, because they would lose more.
    pub has_patient_tasks: bool,
}

/// In the order and units of [`Snapshot::charged`].
type Amounts = [i64; 6];

fn holds(room: &Amounts, need: &Amounts) -> bool {
    need.iter().zip(room).all(|(need, room)| *need <= 0 || need <= room)
}

/// The free room of a machine.
#[derive(Clone, Copy)]
struct Room(Amounts, Gpus);

impl Room {
    fn of(snapshot: &Snapshot<'_>, row: usize) -> Self {
        Self(snapshot.free(row), snapshot.gpus(row))
    }

    fn without(mut self, snapshot: &Snapshot<'_>, task: TaskId) -> Self {
        if let Some(placed) = snapshot.placed(task) {
            let amounts = placed.demand.amounts();
            self.0 = std::array::from_fn(|at| self.0[at].saturating_add(amounts[at]));
            self.1.give_back(placed.at().gpu_devices, placed.demand.gpu);
        }
        self
    }

    /// Returns what is missing for a task, in mean machines. Of GPUs, the emptiest devices count.
    fn lack(mut self, (need, gpu): (&Amounts, GpuRequest), per_unit: &[f64; 6]) -> f64 {
        if gpu.count > 0 {
            self.1.free.sort_unstable();
            self.0[3] =
                self.1.free.iter().rev().take(gpu.count as usize).map(|&it| i64::from(it)).sum();
        }
        let missing = |at: usize| need[at].saturating_sub(self.0[at]).max(0) as f64 * per_unit[at];
        (0..6).filter(|&at| need[at] > 0).map(missing).sum()
    }
}

struct Mover<'p, 'c> {
    placer: &'p mut dyn Planner<'c>,
    limits: MoveLimits<'p>,
    objective: Option<Objective>,
    has_patient_tasks: bool,
    is_open: &'p dyn Fn(TaskId, usize) -> bool,
    now_ms: u64,
    per_unit: [f64; 6],
    /// Each task that has got a place by trial, with its former one and its charge there.
    log: Vec<(TaskId, Option<(Placement, Amounts)>)>,
    /// The sum of all free room, and the rooms that no other exceeds in every resource; `None` after a change.
    rooms: Option<(Amounts, Vec<Amounts>)>,
}

/// Plans moves for waiting tasks, each alone or with its gang. `is_open` says whether a task may be put on a row.
pub(crate) fn plan<'t>(
    placer: &mut dyn Planner<'_>,
    groups: impl Iterator<Item = &'t [TaskId]>,
    limits: MoveLimits<'_>,
    objective: Option<Objective>,
    is_open: &dyn Fn(TaskId, usize) -> bool,
    now_ms: u64,
) -> Clearings {
    let [cpu, ram, disk, gpu] = placer.snapshot().mean_capacity().map(inverse);
    let per_unit = [cpu, ram, disk, gpu, cpu, ram];
    let mut mover = Mover {
        placer,
        limits,
        objective,
        has_patient_tasks: false,
        is_open,
        now_ms,
        per_unit,
        log: Vec::new(),
        rooms: None,
    };
    let (mut plan, mut failed, mut failure_count) = (Vec::new(), BTreeSet::new(), 0);
    for tasks in groups {
        if failure_count == FAILURE_COUNT_MAX || mover.moves().count() >= limits.move_count_max {
            break;
        }
        let (snapshot, first) = (mover.placer.snapshot(), tasks[0]);
        let job = snapshot.cell.job(first.job);
        let has_rules =
            has_own_rules(job) || !job.constraints.is_empty() || snapshot.cluster.is_some();
        let kind = (snapshot.charged(first), tasks.len(), has_rules.then_some(first.job));
        if job.kind != JobKind::Job || job.alloc_set.is_some() || failed.contains(&kind) {
            continue;
        }
        if mover.has_room_in_all(tasks) {
            if let Some(clearing) = mover.clear_for(tasks) {
                plan.push(clearing);
                continue;
            }
            failure_count += 1;
        }
        failed.insert(kind);
    }
    mover.undo_to(0);
    Clearings { all: plan, has_patient_tasks: mover.has_patient_tasks }
}

impl Mover<'_, '_> {
    fn moves(&self) -> impl Iterator<Item = TaskId> {
        self.log.iter().filter(|it| it.1.is_some()).map(|it| it.0)
    }

    fn rooms(&mut self) -> &(Amounts, Vec<Amounts>) {
        let snapshot = self.placer.snapshot();
        self.rooms.get_or_insert_with(|| {
            let (mut sum, mut largest) = ([0_i64; 6], Vec::new());
            for row in (0..snapshot.machine_count()).filter(|&row| !snapshot.is_closed(row)) {
                let room = snapshot.free(row);
                sum = std::array::from_fn(|at| sum[at].saturating_add(room[at].max(0)));
                if !largest.iter().any(|it| holds(it, &room)) {
                    largest.retain(|it| !holds(&room, it));
                    largest.push(room);
                }
            }
            (sum, largest)
        })
    }

    /// Whether all machines together have room for some tasks.
    fn has_room_in_all(&mut self, tasks: &[TaskId]) -> bool {
        let add =
            |sum: Amounts, it: Amounts| std::array::from_fn(|at| sum[at].saturating_add(it[at]));
        let need = tasks.iter().map(|&task| self.placer.snapshot().charged(task)).fold([0; 6], add);
        holds(&self.rooms().0, &need)
    }

    fn put(&mut self, task: TaskId, at: Placement) {
        self.placer.put(task, at.row, Some(at.gpu_devices), self.now_ms);
    }

    fn undo_to(&mut self, count: usize) {
        let undone = self.log.split_off(count);
        // All leave before any comes back, so that each finds its GPU devices free.
        for &(task, _) in &undone {
            if self.placer.snapshot().placement(task).is_some() {
                self.placer.remove(task);
            }
            self.rooms = None;
        }
        for (task, (at, charge)) in undone.into_iter().filter_map(|it| Some((it.0, it.1?))) {
            self.put(task, at);
            if self.placer.snapshot().charged(task) != charge
                && let Some(reclaiming) = self.placer.reclaiming()
            {
                let [cpu, ram, ..] = charge.map(i64::unsigned_abs);
                reclaiming.reserve(task, MilliCpu(cpu), Bytes(ram));
            }
        }
    }

    /// Gives all tasks places, or none. A lone task that fits somewhere waits for another reason, and is left to the policy.
    fn clear_for(&mut self, tasks: &[TaskId]) -> Option<Clearing> {
        let known = self.log.len();
        let is_whole = tasks.iter().all(|&task| self.place(task, tasks.len() > 1));
        let mut clearing = Clearing::default();
        for &(task, was) in self.log[known..].iter().filter(|_| is_whole) {
            let at = self.placer.snapshot().placement(task)?;
            if was.is_some() { &mut clearing.moves } else { &mut clearing.starts }.push((task, at));
        }
        let is_too_costly = !self.is_worth_it(tasks, &clearing);
        self.has_patient_tasks |= is_too_costly;
        if clearing.moves.is_empty() || is_too_costly {
            self.undo_to(known);
            return None;
        }
        Some(clearing)
    }

    /// Whether the moves lose no more than waiting would. A task that may not wait to spare a task does not count that task's loss.
    fn is_worth_it(&self, waiting: &[TaskId], clearing: &Clearing) -> bool {
        let Some(objective) = &self.objective else { return true };
        let snapshot = self.placer.snapshot();
        let priority = |task: TaskId| snapshot.cell.job(task.job).priority;
        let is_patient = objective.patience(snapshot, waiting) == Patience::Patient;
        let counts = |&moved: &TaskId| {
            is_patient
                || priority(moved) >= priority(waiting[0])
                || priority(moved).band().is_prod()
        };
        let moved = || clearing.moves.iter().map(|&(task, _)| task);
        let counted: Loss = moved().filter(counts).map(|task| self.loss_of_move(task)).sum();
        let is_worth_it = counted <= objective.of_waiting(snapshot, waiting);

        let outcome = if is_worth_it { Outcome::MakesRoom } else { Outcome::Waits };
        if !clearing.moves.is_empty() && alternatives::are_wanted(snapshot, waiting[0], outcome) {
            let rows = clearing.starts.iter().map(|(_, at)| at.row);
            let loss = moved().map(|task| self.loss_of_move(task)).sum();
            alternatives::report(
                objective,
                snapshot,
                waiting,
                vec![Way {
                    is_move: true,
                    ..alternatives::way(snapshot, rows, moved().collect(), loss)
                }],
            );
        }
        is_worth_it
    }

    /// Returns the loss of a move; 0 under a policy that weighs no losses.
    fn loss_of_move(&self, task: TaskId) -> Loss {
        let snapshot = self.placer.snapshot();
        let loss =
            |objective: &Objective| objective.of_move(snapshot, task, &stake_of(snapshot, task));
        self.objective.as_ref().and_then(loss).unwrap_or(0.0)
    }

    fn place(&mut self, task: TaskId, takes_free_room: bool) -> bool {
        let mut trial_count = 0;
        let mut machines = self.nearest(task);
        if self.objective.is_some() {
            machines.sort_by_cached_key(|&(lack, row)| {
                let leaving = if lack > 0.0 { self.pick(task, row) } else { Some(Vec::new()) };
                let loss = |tasks: Vec<TaskId>| {
                    tasks.into_iter().fold(0.0, |sum, task| sum + self.loss_of_move(task))
                };
                leaving.map_or(Loss::INFINITY, loss).to_bits()
            });
        }
        for (lack, row) in machines {
            let leaving = if lack > 0.0 { self.pick(task, row) } else { Some(Vec::new()) };
            let Some(leaving) = leaving else { continue };
            if leaving.is_empty() && !takes_free_room {
                return false;
            }
            let known = self.log.len();
            if self.try_on(task, row, &leaving).is_some() {
                return true;
            }
            self.undo_to(known);
            trial_count += 1;
            if trial_count == TRIAL_COUNT_MAX {
                break;
            }
        }
        false
    }

    /// Returns the machines that lack least for a task, among those that its rules allow and that are large enough.
    fn nearest(&self, task: TaskId) -> Vec<(f64, usize)> {
        let snapshot = self.placer.snapshot();
        let (job, of_task) = (snapshot.cell.job(task.job), snapshot.cell.task(task));
        let (need, state) = (snapshot.charged(task), JobState::of(snapshot, task.job));
        let placed = has_own_rules(job).then_some(&state);
        let rules =
            HardRules { job, task, avoid: &of_task.avoid, only_on: of_task.only_on, placed };
        let is_large = |&row: &usize| {
            let (all, gpus) = (snapshot.hosts[row].capacity, snapshot.hosts[row].gpus.count);
            holds(&[all.cpu, all.ram, all.disk, i64::from(gpus) * 1000, all.cpu, all.ram], &need)
        };
        let lack =
            |row| (Room::of(snapshot, row).lack((&need, of_task.limit.gpu), &self.per_unit), row);
        let mut all: Vec<_> = (0..snapshot.machine_count()).filter(is_large).map(lack).collect();
        all.sort_unstable_by_key(|it| (it.0.to_bits(), it.1));
        let is_allowed =
            |it: &(f64, usize)| rules.allow(snapshot, it.1) && (self.is_open)(task, it.1);
        all.into_iter().filter(is_allowed).take(MACHINE_COUNT_MAX).collect()
    }

    /// Picks the tasks that have to leave a machine.
    fn pick(&mut self, task: TaskId, row: usize) -> Option<Vec<TaskId>> {
        let elsewhere = self.rooms().1.clone();
        let snapshot = self.placer.snapshot();
        let mut moved: BTreeMap<JobId, usize> = BTreeMap::new();
        self.moves().for_each(|it| *moved.entry(it.job).or_default() += 1);
        let most = MOVES_FOR_A_TASK_MAX
            .min(self.limits.move_count_max.saturating_sub(moved.values().sum()));
        let may_move = |&other: &TaskId| {
            let (job, need) = (snapshot.cell.job(other.job), snapshot.charged(other));
            job.kind == JobKind::Job
                && !job.tied_to_machines
                && elsewhere.iter().any(|it| holds(it, &need))
                && self.log.iter().all(|it| it.0 != other)
        };
        let with_budget = |other: TaskId| (other, (self.limits.spare_count)(other, task));
        let mut left: Vec<_> =
            snapshot.tasks_on(row).iter().copied().filter(may_move).map(with_budget).collect();
        let (need, gpu) = (snapshot.charged(task), snapshot.cell.task(task).limit.gpu);
        let lack = |room: Room| room.lack((&need, gpu), &self.per_unit);
        let size = |task| {
            snapshot.charged(task).into_iter().zip(self.per_unit).map(|it| it.0 as f64 * it.1).sum()
        };
        let (mut room, mut leaving) = (Room::of(snapshot, row), Vec::new());
        while lack(room) > 0.0 {
            left.retain(|(other, spare_count)| {
                moved.get(&other.job).unwrap_or(&0) < spare_count && !leaving.contains(other)
            });
            let after = left.iter().map(|it| (lack(room.without(snapshot, it.0)), it.0));
            let helpful = after.filter(|it| it.0 < lack(room) && leaving.len() < most);
            let (_, next) = helpful.min_by_key(|&(lack_after, other)| {
                let price = self.loss_of_move(other) / (lack(room) - lack_after);
                (price.to_bits(), lack_after.to_bits(), f64::to_bits(size(other)), other)
            })?;
            room = room.without(snapshot, next);
            *moved.entry(next.job).or_default() += 1;
            leaving.push(next);
        }
        Some(leaving)
    }

    /// Puts a task on a machine in the place of others, and lets the policy place these elsewhere.
    fn try_on(&mut self, task: TaskId, row: usize, leaving: &[TaskId]) -> Option<()> {
        self.rooms = None;
        for &other in leaving {
            let snapshot = self.placer.snapshot();
            self.log.push((other, Some((snapshot.placement(other)?, snapshot.charged(other)))));
            self.placer.remove(other);
        }
        let snapshot = self.placer.snapshot();
        let gpu_devices = snapshot.gpus(row).choose(snapshot.cell.task(task).limit.gpu)?;
        let at = Some(Placement { row, gpu_devices }).filter(|&at| self.placer.admits(task, at))?;
        self.log.push((task, None));
        self.put(task, at);
        for &other in leaving {
            let to = self.placer.place_one(other, false, self.now_ms, &mut Vec::new())?;
            let is_left = self.log.iter().any(|it| it.1.is_some_and(|was| was.0.row == to));
            (!is_left && (self.is_open)(other, to)).then_some(())?;
        }
        Some(())
    }
}
