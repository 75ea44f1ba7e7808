//! Defragments a running cell: plans the migrations that free the most whole machines or the most
//! stranded resources, or relieve overloaded machines.
//!
//! In: a state of a cell (recorded, or packed from scratch), and a limit on the number or cost of
//! moves. Out: moves, and bounds on the gain of any plan. The moves are in an order in which every
//! step fits while the task is still at its old place, so that it may be started at the new one
//! first. No task moves twice, limits on disruption count the whole plan as a single moment, and an
//! empty machine takes tasks only from given or overloaded ones.
//! Allocs, tasks in them, tasks tied to their machine and tasks on
//! unknown machines stay. A recorded state may be over-committed: its machines may be emptied too,
//! but they only take what fits.
//!
//! In a Kubernetes cluster moves also obey its filters, and the rules of `fauxmaster removable` about evictions.
//! A plan that frees nodes also leaves room for the next rollouts.

mod bound;
pub mod cluster;
mod milp;
mod spare;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use anyhow::ensure;
use cell::{JobKind, TaskId};
use fauxmaster::kube::eviction::Consent;
use fauxmaster::kube::move_limits::{limit_moves, pace_budgets};
use fauxmaster::kube::scale_down::drain_scope;
use fauxmaster::workload::{Purpose, generator};
use fauxmaster::{PackOptions, pack, stranding};
use optimizer_search::repack::board::Board;
pub use optimizer_search::repack::{Goal, Limit};
use optimizer_search::repack::{Scope, empty, reason, relieve, strand};
use rand::seq::SliceRandom;
use scheduler::{Draft, Slot, Snapshot};
use traces::Trace;

use self::spare::Sparing;
use crate::budget::Budget;
use crate::interrupt;
use crate::placements::Placements;
use crate::report::{MoveReport, RepackReport, StateReport};

/// State to start from.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Start {
    /// The recorded state.
    Recorded,
    /// A cell packed from scratch by the policy, from which some tasks are then removed.
    Packed {
        /// Share of the tasks to remove, 0..1, drawn at random.
        churn: f64,
    },
}

/// Options of a repacking.
#[derive(Clone, Debug)]
pub struct RepackOptions {
    /// Options of the packing, for a packed start; accounting and seed apply to any start.
    pub pack: PackOptions,
    /// State to start from.
    pub start: Start,
    /// Goal of the moves.
    pub goal: Goal,
    /// Limit on the moves.
    pub limit: Limit,
    /// Budget for improving greedy's plan.
    pub budget: Budget,
    /// If there are any: the names of the only machines to empty.
    pub only: Vec<String>,
    /// Share of its CPU and RAM above which a machine is overloaded and takes no task.
    pub max_load: Option<f64>,
}

/// Returns the state that a repacking starts from.
///
/// # Errors
/// If there are no machines, or the share of churn is not in 0..1.
pub fn start<'t>(trace: &'t Trace, options: &RepackOptions) -> anyhow::Result<Snapshot<'t>> {
    match options.start {
        Start::Recorded => {
            ensure!(!trace.cell.machines.is_empty(), "the cell has no machines");
            let slots = Slot::all(&trace.cell);
            Ok(Snapshot::recorded(&trace.cell, &slots, options.pack.accounting))
        }
        Start::Packed { churn } => {
            ensure!((0.0..1.0).contains(&churn), "--churn {churn} is not in 0..1");
            let mut state = pack(trace, &options.pack)?.plan.end;
            let mut placed: Vec<TaskId> = trace
                .cell
                .tasks()
                .filter(|(id, job, _)| job.kind == JobKind::Job && state.placement(*id).is_some())
                .map(|(id, _, _)| id)
                .collect();
            let gone = share_of(churn, placed.len());
            let mut random = generator(options.pack.seed, Purpose::Churn, 0);
            let (gone, _) = placed.partial_shuffle(&mut random, gone);
            for &mut task in gone {
                state.remove(task);
            }
            Ok(state)
        }
    }
}

/// A report, and what it does not say about a cluster.
#[derive(Debug)]
pub struct Repacking {
    /// The report.
    pub report: RepackReport,
    /// The nodes that could be emptied but are needed afterwards, each with the reason.
    pub spared: BTreeMap<String, String>,
}

/// Plans the moves that gain most. Of the pods that need the user's consent, it moves only those that have it.
///
/// # Errors
/// As in [`start`].
///
/// # Panics
/// If the plan is wrong, which would be a bug: each plan is replayed on the state that it starts
/// from.
pub fn repack(
    trace: &Trace,
    options: &RepackOptions,
    consent: &Consent,
) -> anyhow::Result<Repacking> {
    let mut cluster = trace.cell.kube.is_some().then(|| trace.clone());
    let testbed = spare::testbed(&trace.cell, options)?;
    if let Some(cluster) = &mut cluster {
        limit_moves(&mut cluster.cell);
        pace_budgets(&mut cluster.cell, consent);
    }
    let trace = cluster.as_ref().unwrap_or(trace);
    let began = Instant::now();
    let mut scope = Scope::asked(&trace.cell, options.goal, &options.only, options.max_load)
        .map_err(anyhow::Error::msg)?;
    let start = start(trace, options)?;
    scope.only = (0..start.machine_count())
        .filter(|&row| scope.only.contains(&start.slot(row).machine.index()))
        .collect();
    let scope = Scope {
        only: scope.only,
        headroom: scope.headroom,
        ..drain_scope(&start, &options.pack.pass(options.pack.seed), consent)
    };
    let mut report = describe(&start, options);
    let mut board = Board::new(start.clone(), options.goal, options.limit, scope.clone());
    report.before.machines_empty = empty_count(&board);
    let mut sparing = Sparing::new(testbed.as_ref(), &scope);
    let gains = match options.goal {
        Goal::Machines => free_machines(&mut board, options, &mut sparing, &mut report),
        Goal::Overload => relieve_machines(&mut board, options, &mut report),
        Goal::Stranded => {
            let most = machines(strand::most_to_gain(&board));
            let gains = strand::descend(&mut board);
            report.gain = machines(gains.iter().sum());
            report.greedy_gain = report.gain;
            report.upper_bounds.insert("stranded where moves end", most);
            gains.into_iter().map(machines).collect()
        }
    };
    check(&start, &board);
    let end = board.snapshot();
    report.after = StateReport { machines_empty: empty_count(&board), ..state(end) };
    if trace.cell.kube.is_some() && !options.pack.policy.has_usual_filters() {
        report.failures.push("the moves keep Kubernetes' usual filters, not the profile's; `fauxmaster removable` keeps both".to_owned());
    }
    report.placements = Placements::after(&start, end, &[]);
    report.upper_bound = report.upper_bounds.values().copied().fold(f64::INFINITY, f64::min);
    report.gap =
        if report.upper_bound > 0.0 { 1.0 - report.gain / report.upper_bound } else { 0.0 };
    report.moves = board
        .steps()
        .iter()
        .zip(gains)
        .map(|(step, gain)| MoveReport {
            task: trace.cell.task_name(step.task),
            from: name(end, step.from.row),
            to: name(end, step.to),
            cost: thousandths(board.info(step.task).cost),
            gain,
        })
        .collect();
    report.move_count = report.moves.len();
    report.cost = thousandths(board.cost());
    report.gain_per_move = report.gain / count(report.move_count.max(1));
    let groups = sparing.blocked(&mut board, options.goal);
    let left: Vec<String> = scope
        .only
        .iter()
        .filter(|&&row| board.is_in_use(row))
        .map(|&row| name(&start, row))
        .collect();
    let is_reached = board.opens_machines() && groups.is_empty();
    if report.moves.is_empty() && !is_reached {
        report.reason = Some(reason(options.goal, groups.clone()));
    } else if options.goal == Goal::Overload && !is_reached {
        report.reason = Some(format!(
            "the plan leaves {} overloaded",
            terminal::counted(groups.values().sum::<usize>(), "machine")
        ));
    } else if !left.is_empty() {
        report.reason = Some(format!("no plan was found that also empties {}", left.join(", ")));
    }
    if options.goal != Goal::Stranded {
        report.blocked = groups;
    }
    report.seconds = began.elapsed().as_secs_f64();
    let spared = sparing.spared.into_iter().map(|(row, reason)| (name(&start, row), reason));
    Ok(Repacking { report, spared: spared.collect() })
}

/// Plans the moves that free machines; returns the gain of each move.
fn free_machines(
    board: &mut Board<'_>,
    options: &RepackOptions,
    sparing: &mut Sparing<'_>,
    report: &mut RepackReport,
) -> Vec<f64> {
    let candidates = empty::candidates(board);
    let bounds = bound::bounds(board, &candidates);
    let greedy = empty::greedy(board, &candidates);
    let mut meter = interrupt::meter(options.budget);
    let mut random = generator(options.pack.seed, Purpose::Search, 0);
    let most = bounds.least();
    let solve: empty::Solve<_> =
        |board, of, random| milp::solve(board, of, random).map_err(|error| error.to_string());
    let found =
        empty::improve(board, greedy.clone(), &candidates, most, solve, &mut meter, &mut random);
    assert!(found.groups.len() >= greedy.len(), "a plan worse than greedy's was kept");
    assert!(found.groups.len() <= most, "more machines are free than a bound allows");
    report.steps = meter.steps();
    report.failures = bounds.failures.clone();
    report.failures.extend(found.failures);
    let chosen = sparing.choose(board, greedy, found.groups);
    report.greedy_gain = count(chosen.greedy_count);
    report.gain = count(chosen.groups.len());
    report.upper_bounds.insert("moves", count(bounds.by_moves));
    let others = [("volume", bounds.by_volume), ("prices", bounds.by_prices)];
    for (name, bound) in others {
        report.upper_bounds.extend(bound.map(|bound| (name, count(bound))));
    }
    gains(&chosen.groups)
}

/// Plans the moves that relieve overloaded machines; returns the gain of each move.
fn relieve_machines(
    board: &mut Board<'_>,
    options: &RepackOptions,
    report: &mut RepackReport,
) -> Vec<f64> {
    report.upper_bounds.insert("overloaded", count(relieve::overloaded(board).len()));
    report.upper_bounds.extend(report.max_moves.map(|most| ("moves", count(most))));
    let mut groups = relieve::greedy(board);
    report.greedy_gain = count(groups.len());
    let mut meter = interrupt::meter(options.budget);
    groups.extend(relieve::search(board, &mut meter));
    (report.gain, report.steps) = (count(groups.len()), meter.steps());
    gains(&groups)
}

/// Returns the gain of each move: 1 for the last of a group.
fn gains(groups: &[empty::Group]) -> Vec<f64> {
    let mut gains = Vec::new();
    for group in groups {
        gains.extend(std::iter::repeat_n(0.0, group.moves.len().saturating_sub(1)));
        gains.extend((!group.moves.is_empty()).then_some(1.0));
    }
    gains
}

/// Replays a plan on its start state. Checks that every step fits and obeys the rules while the
/// task is still at its old place, that no task moves twice, and that the plan leads to the state
/// that the search has.
fn check(start: &Snapshot<'_>, board: &Board<'_>) {
    let mut draft = Draft::of(start.clone());
    let mut moved = std::collections::BTreeSet::new();
    for step in board.steps() {
        assert!(moved.insert(step.task), "a task moves twice");
        assert!(draft.has_room(step.task, step.to, &[]), "a step does not fit");
        assert!(draft.obeys_rules(step.task, step.to), "a step breaks a rule");
        draft.remove(step.task);
        draft.place(step.task, step.to);
    }
    for (task, _, _) in start.cell().tasks() {
        let row = |of: &Snapshot<'_>| of.placement(task).map(|placement| placement.row);
        assert_eq!(row(draft.snapshot()), row(board.snapshot()), "the plan leads elsewhere");
    }
}

fn describe(start: &Snapshot<'_>, options: &RepackOptions) -> RepackReport {
    let (max_moves, max_move_cost) = match options.limit {
        Limit::Moves(moves) => (Some(moves), None),
        Limit::Cost(cost) => (None, Some(thousandths(cost))),
    };
    let (start_name, churn) = match options.start {
        Start::Recorded => ("recorded", None),
        Start::Packed { churn } => ("packed", Some(churn)),
    };
    let rows = 0..start.machine_count();
    let is_over = |row: &usize| start.free(*row).iter().any(|&free| free < 0);
    let is_placed = |id: TaskId| start.placement(id).is_some();
    let jobs = start.cell().tasks().filter(|(_, job, _)| job.kind == JobKind::Job);
    RepackReport {
        goal: options.goal.name(),
        start: start_name,
        policy: options.pack.policy.name().to_owned(),
        churn,
        accounting: options.pack.accounting.name(),
        seed: options.pack.seed,
        placements: Placements::default(),
        max_load: options.max_load,
        max_moves,
        max_move_cost,
        budget: options.budget.to_string(),
        machine_count: start.machine_count(),
        machines_overcommitted: rows.filter(is_over).count(),
        task_count: jobs.filter(|&(id, _, _)| is_placed(id)).count(),
        before: state(start),
        after: state(start),
        move_count: 0,
        cost: 0.0,
        gain: 0.0,
        gain_per_move: 0.0,
        greedy_gain: 0.0,
        upper_bound: 0.0,
        upper_bounds: BTreeMap::new(),
        gap: 0.0,
        blocked: BTreeMap::new(),
        reason: None,
        moves: Vec::new(),
        steps: 0,
        seconds: 0.0,
        failures: Vec::new(),
    }
}

/// Counts the machines without tasks, but for pods that go with their node.
fn empty_count(board: &Board<'_>) -> usize {
    (0..board.row_count()).filter(|&row| !board.is_in_use(row)).count()
}

fn state(of: &Snapshot<'_>) -> StateReport {
    let rows = 0..of.machine_count();
    StateReport {
        machines_empty: rows.filter(|&row| of.tasks_on(row).is_empty()).count(),
        stranding: stranding(of),
    }
}

/// Writes the moves of a plan as JSON to a temporary file, which then replaces `path`.
///
/// # Errors
/// If the file cannot be written.
pub fn save_plan(moves: &impl serde::Serialize, path: &Path) -> anyhow::Result<()> {
    crate::proof::write_file(path, &serde_json::to_vec_pretty(moves)?)
}

fn name(of: &Snapshot<'_>, row: usize) -> String {
    of.cell().machine(of.slot(row).machine).name.clone()
}

#[expect(clippy::cast_precision_loss, reason = "a count of tasks or machines")]
fn count(count: usize) -> f64 {
    count as f64
}

#[expect(clippy::cast_precision_loss, reason = "a few machines")]
fn thousandths(cost: u64) -> f64 {
    cost as f64 / 1000.0
}

#[expect(clippy::cast_precision_loss, reason = "a few machines")]
fn machines(parts: i64) -> f64 {
    parts as f64 / strand::PARTS
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "0..=count")]
fn share_of(share: f64, of: usize) -> usize {
    (share * count(of)).floor() as usize
}
