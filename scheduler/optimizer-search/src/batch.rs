//! The online pass: places a batch of waiting tasks into a running cell.
//!
//! In: a snapshot of the running cell, the waiting tasks, a budget. Out: a plan that is never worse
//! than greedy's by [`crate::objective`].
//!
//! Running tasks stay where they are unless a task of higher priority preempts them on their
//! machine. Production tasks are never preempted, limits on disruption hold, and no task is evicted
//! that could be spared. Allocs, and tasks that run in allocs, stay as greedy decided.

use std::collections::BTreeSet;

use cell::TaskId;
use rand::Rng;
use scheduler::{Draft, PassOptions, Plan, Snapshot, pass};

use crate::budget::{Budget, Monitor};
use crate::objective::{Objective, Score};
use crate::part::Solver;
use crate::search::Search;
use crate::state::State;

/// Options for planning a batch.
#[derive(Clone, Debug)]
pub struct BatchOptions {
    /// Options of greedy's pass.
    pub pass: PassOptions<'static>,
    /// Budget of greedy and the search together. A step is one trial, or one round of MILPs.
    pub budget: Budget,
    /// Maximum number of running tasks to evict; `None` is no limit.
    pub max_victims: Option<usize>,
}

/// A plan for a batch.
#[derive(Clone, Debug)]
pub struct BatchPlan<'c> {
    /// The cell after the plan.
    pub end: Snapshot<'c>,
    /// Evicted tasks, sorted by id; some of them have another place in the end.
    pub victims: Vec<TaskId>,
    /// Score of the plan.
    pub score: Score,
}

/// Greedy's plan and the improved one.
#[derive(Clone, Debug)]
pub struct Batched<'c> {
    /// The improved plan, or greedy's if no better one was found.
    pub plan: BatchPlan<'c>,
    /// Greedy's plan.
    pub greedy: BatchPlan<'c>,
    /// Greedy's pass with every eviction, cascades included.
    pub greedy_pass: Plan<'c>,
    /// Wall time of greedy in seconds.
    pub greedy_seconds: f64,
    /// Wall time in seconds, greedy included.
    pub seconds: f64,
    /// Steps taken.
    pub steps: u64,
    /// Number of parts given to the MILP solver.
    pub solves: u64,
    /// Number of parts for which the solver found nothing within its limit.
    pub unsolved: u64,
    /// Number of trials that improved the plan, those from MILPs included.
    pub improvements: u64,
    /// Error messages of the solver.
    pub failures: Vec<String>,
}

/// Plans a batch by greedy and improves the plan within the budget.
///
/// # Panics
/// If a task already has a place; or if the search made the plan worse, which would be a bug.
#[must_use]
pub fn plan<'c>(
    start: &Snapshot<'c>,
    tasks: &[TaskId],
    objective: &Objective<'c>,
    options: &BatchOptions,
    solver: Solver,
    monitor: &'static Monitor,
    random: &mut impl Rng,
) -> Batched<'c> {
    let mut meter = options.budget.start().monitored(monitor);
    let greedy_pass = pass(start, tasks, &options.pass);
    let greedy_end = match options.max_victims {
        Some(max) => carried_out(start, &greedy_pass, max),
        None => greedy_pass.end.clone(),
    };
    let greedy_seconds = meter.elapsed().as_secs_f64();
    let mut state = State::between(start, greedy_end, objective.clone());
    state.knows_rules = start.cell().kube.is_none() || options.pass.policy.has_usual_filters();
    let plan_of = |state: &State<'c>| {
        let end = state.snapshot().clone();
        let victims: Vec<TaskId> = state.evicted().iter().copied().collect();
        let score = objective.score(start, &end, tasks, &victims);
        BatchPlan { end, victims, score }
    };
    let greedy = plan_of(&state);
    if options.budget.is_zero() {
        let seconds = meter.elapsed().as_secs_f64();
        return Batched {
            plan: greedy.clone(),
            greedy,
            greedy_pass,
            greedy_seconds,
            seconds,
            steps: 0,
            solves: 0,
            unsolved: 0,
            improvements: 0,
            failures: Vec::new(),
        };
    }
    let mut search = Search::new(&mut state, tasks);
    search.max_victims = options.max_victims;
    search.state.spare(None);
    search.pack_anew(&mut meter);
    search.roam(&mut meter, solver, random);
    let mut plan = plan_of(search.state);
    let Search { solves, unsolved, improvements, failures, .. } = search;
    // A trial is judged by its own tasks only. It may have made machines less preferred for other
    // tasks (spread), so the whole plans are compared once more.
    let mut failures = failures;
    if plan.score < greedy.score {
        failures
            .push("the search only made the spread of tasks worse; greedy's plan is used".into());
        plan = greedy.clone();
    }
    assert!(plan.score >= greedy.score, "a search that makes the plan worse");
    let seconds = meter.elapsed().as_secs_f64();
    let steps = meter.steps();
    Batched {
        plan,
        greedy,
        greedy_pass,
        greedy_seconds,
        seconds,
        steps,
        solves,
        unsolved,
        improvements,
        failures,
    }
}

/// Carries out greedy's plan, without the assignments that would evict more than `max` running
/// tasks in total.
fn carried_out<'c>(start: &Snapshot<'c>, plan: &Plan<'c>, max: usize) -> Snapshot<'c> {
    let mut draft = Draft::of(start.clone());
    let mut victims: BTreeSet<TaskId> = BTreeSet::new();
    for assignment in &plan.assignments {
        let task = assignment.task;
        // An evicted alloc takes all tasks in it along.
        let inside = |alloc: &TaskId| {
            let row = draft.snapshot().row_of_alloc(*alloc);
            row.map_or(&[][..], |row| draft.snapshot().tasks_on(row))
        };
        let leaves =
            |victim: &TaskId| start.placement(*victim).is_some() && !victims.contains(victim);
        let leaving: BTreeSet<TaskId> = assignment
            .victims
            .iter()
            .flat_map(|victim| inside(victim).iter().chain([victim]))
            .copied()
            .filter(leaves)
            .collect();
        let new = leaving.len();
        // Rows of allocs are numbered as they are placed. After a skipped alloc the plan's numbers
        // are wrong, so tasks in allocs are skipped.
        if victims.len() + new > max || assignment.row >= start.machine_count() {
            continue;
        }
        let gone = assignment.victims.iter().filter(|v| draft.snapshot().placement(**v).is_some());
        let gone: Vec<TaskId> = gone.copied().collect();
        if draft.snapshot().placement(task).is_some()
            || !draft.has_room(task, assignment.row, &gone)
            || !draft.obeys_rules(task, assignment.row)
        {
            continue;
        }
        for victim in gone {
            let left = draft.remove(victim);
            victims.extend(left.iter().filter(|task| start.placement(**task).is_some()));
        }
        draft.place(task, assignment.row);
    }
    draft.into_snapshot()
}
