//! Lets a session make its pass, and corrects the pass if the search finds a better plan.

use std::collections::{BTreeMap, BTreeSet};

use cell::{JobId, TaskId};
use scheduler::session::Correction;
use scheduler::{Assignment, Placement, Session, Step};

use super::moment::Decided;
use super::{Better, SearchLog, search};
use crate::budget::Budget;
use crate::state::{Held, State};

/// While tasks wait by choice and the policy evicts nobody, the search considers evictions once in this time. Our choice: under
/// the master's rules, a search at each of the policy's reviews made a replay forty times as slow.
const REVIEW_EVERY_MS: u64 = 60_000;

/// Makes one pass. `state` is a copy of the session's cell, before and after.
pub(crate) fn pass<'a, 'c: 'a>(
    session: &mut Session<'a, 'c>,
    state: &mut State<'c>,
    budget: Budget,
    log: Option<&SearchLog>,
    now_ms: u64,
) -> Vec<Step> {
    let mut meter = budget.start();
    // Tasks that have chosen to wait ask for a pass at each of their reviews.
    let is_review = session
        .wakes_at_ms()
        .is_some_and(|at_ms| at_ms.next_multiple_of(REVIEW_EVERY_MS) <= now_ms);
    let mut steps = session.place_admitted(now_ms);

    let evicted: BTreeSet<TaskId> = evictions(&steps)
        .map(|eviction| eviction.task)
        .filter(|&task| state.now(task).is_some())
        .collect();
    let may_evict = is_review || !evicted.is_empty();
    if (may_evict || !steps.is_empty()) && only_makes_room(session, &steps) {
        let decided = Decided {
            end: session.snapshot(),
            groups: groups(session, state, &steps),
            evicted,
            resettles_victims: true,
            may_evict,
            is_open: &|task, row| session.leaves_open(task, row),
        };
        if let Some(better) = search(state, &decided, &mut meter, now_ms, log) {
            steps = replace(session, state, &steps, better, now_ms);
        }
    }

    let changed: BTreeSet<TaskId> = steps.iter().map(task_of).collect();
    changed.iter().for_each(|&task| state.set(task, None));
    changed.iter().for_each(|&task| state.set(task, Held::of(session.snapshot(), task)));
    steps
}

struct Eviction {
    task: TaskId,
    /// False if the task goes with its gang, or for the discipline of the batch queue.
    has_preemptor: bool,
}

fn evictions(steps: &[Step]) -> impl Iterator<Item = Eviction> {
    steps.iter().filter_map(|step| match *step {
        Step::Evicted { task, by } => Some(Eviction { task, has_preemptor: task != by }),
        Step::Placed { .. } => None,
    })
}

const fn task_of(step: &Step) -> TaskId {
    let (Step::Evicted { task, .. } | Step::Placed { task, .. }) = *step;
    task
}

/// Whether a pass evicts tasks only for their room. A moment describes neither moves nor the preemptions of a discipline.
fn only_makes_room(session: &Session<'_, '_>, steps: &[Step]) -> bool {
    let hit_gangs: BTreeSet<JobId> = evictions(steps)
        .filter(|eviction| eviction.has_preemptor)
        .filter_map(|eviction| gang_of(session, eviction.task))
        .collect();
    evictions(steps)
        .all(|eviction| eviction.has_preemptor || hit_gangs.contains(&eviction.task.job))
        && session.victims_to_move(steps).is_empty()
}

fn gang_of(session: &Session<'_, '_>, task: TaskId) -> Option<JobId> {
    session.job_queue()?.ticket(task)?.gang.map(|_| task.job)
}

/// Returns the gangs and single tasks that waited before a pass, and had their turn in it.
fn groups(session: &Session<'_, '_>, before: &State<'_>, steps: &[Step]) -> Vec<Vec<TaskId>> {
    let has_waited = |task: &TaskId| before.now(*task).is_none();
    let mut started: Vec<TaskId> = steps
        .iter()
        .map(task_of)
        .filter(|task| has_waited(task) && session.snapshot().placement(*task).is_some())
        .collect();
    started.sort_unstable();
    started.dedup();

    let are_one_gang = |one: &TaskId, other: &TaskId| gang_of(session, *one) == Some(other.job);
    let left_waiting =
        session.passed_over().into_iter().filter(|tasks| tasks.iter().all(has_waited));
    started.chunk_by(are_one_gang).map(<[TaskId]>::to_vec).chain(left_waiting).collect()
}

/// Replaces the steps of the last pass by a better plan, and returns the new steps.
fn replace<'a, 'c: 'a>(
    session: &mut Session<'a, 'c>,
    before: &State<'_>,
    old_steps: &[Step],
    better: Better,
    now_ms: u64,
) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut corrections = BTreeMap::new();
    for Assignment { task, row, gpu_devices, victims } in better.assignments {
        steps.extend(victims.into_iter().map(|victim| Step::Evicted { task: victim, by: task }));
        steps.push(Step::Placed { task, row });
        corrections.insert(task, Correction::Starts(Placement { row, gpu_devices }));
    }
    steps.extend(better.rest_of_gangs.into_iter().map(|task| Step::Evicted { task, by: task }));

    let victims: BTreeSet<TaskId> = evictions(&steps).map(|eviction| eviction.task).collect();
    let old_tasks: BTreeSet<TaskId> = old_steps.iter().map(task_of).collect();
    for &task in victims.difference(&old_tasks) {
        corrections.insert(task, Correction::IsEvicted);
    }
    for task in old_tasks {
        if let Some(held) = Held::of(before.snapshot(), task).filter(|_| !victims.contains(&task)) {
            let (cpu, ram) = held.reservation();
            corrections.insert(task, Correction::Stays { at: held.at, cpu, ram });
        } else if session.snapshot().placement(task).is_some() {
            corrections.entry(task).or_insert(Correction::Waits);
        }
    }
    session.correct(&Vec::from_iter(corrections), now_ms);

    // The policy finds new places for the victims, and gives away the room that the rule of room keeps from lower priorities.
    if !session.holds_victims() {
        session.place_admitted(now_ms).into_iter().for_each(|step| append(&mut steps, step));
    } else if victims.is_empty() {
        steps.extend(session.place_admitted(now_ms));
    }
    steps
}

/// Appends a step. If it evicts a task that an earlier step has placed, that task never starts, so both steps are left out.
fn append(steps: &mut Vec<Step>, step: Step) {
    let is_its_start = |earlier: &Step| matches!((earlier, &step), (Step::Placed { task, .. }, Step::Evicted { task: victim, .. }) if task == victim);
    match steps.iter().rposition(is_its_start) {
        Some(position) => _ = steps.remove(position),
        None => steps.push(step),
    }
}
