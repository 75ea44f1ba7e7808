//! Random full cells: each plan can be carried out step by step, and none is worse than greedy's.

use std::sync::Arc;

use cell::Cell;
use cell::spec::CellBuilder;
use rand::RngExt;
use scheduler::loss::objective::stake_of;
use scheduler::state::stakes::{Activity, Setback, Stake, Stakes};
use scheduler::{Accounting, Draft, Policy, Session, Slot, Speed, Step};
use serde_json::{from_value, json};

use super::*;
use crate::stage::add_search;

fn any_cell(random: &mut ChaCha8Rng) -> Cell {
    let mut builder = CellBuilder::default();
    let machines =
        json!({ "name": "m", "count": random.random_range(2..20), "cpu": 10, "ram": 10 });
    builder.add_machine(&from_value(machines).unwrap()).unwrap();
    for number in 0..20 {
        let priority = [0, 50, 105, 117, 200][random.random_range(0..5)];
        let job = json!({
            "name": format!("j{number}"), "user": "u", "priority": priority, "count": random.random_range(1..8),
            "limit": { "cpu": random.random_range(1..8), "ram": random.random_range(1..8) },
            "different_machines": random.random_bool(0.2), "max_disrupted": random.random_bool(0.3).then_some(1),
        });
        builder.add_job(&from_value(job).unwrap()).unwrap();
    }
    builder.finish()
}

/// Carries a plan out with the checks of a master.
fn checked<'c>(
    start: &Snapshot<'c>,
    tasks: &[TaskId],
    plan: &[Assignment],
) -> (Score, Snapshot<'c>) {
    let (cell, mut draft, mut evicted) = (start.cell(), Draft::of(start.clone()), Vec::new());
    for Assignment { task, row, victims, .. } in plan {
        assert!(draft.obeys_rules(*task, *row));
        for &victim in victims {
            let job = cell.job(victim.job);
            assert!(job.priority < cell.job(task.job).priority && !job.priority.band().is_prod());
            assert!(
                job.max_disrupted.is_none()
                    || evicted.iter().all(|it: &TaskId| it.job != victim.job)
            );
            assert_eq!(draft.snapshot().placement(victim).unwrap().row, *row);
            draft.remove(victim);
            evicted.push(victim);
        }
        draft.place(*task, *row);
    }
    let end = draft.into_snapshot();
    (Objective::of(cell, start.accounting()).score(start, &end, tasks, &evicted), end)
}

/// Returns the part of a plan that a live cell carries out: no victim gets a new place, and what needed that fails.
fn live_part(start: &Snapshot<'_>, mut plan: Vec<Assignment>) -> Vec<Assignment> {
    let mut draft = Draft::of(start.clone());
    plan.retain_mut(|Assignment { task, row, victims, .. }| {
        victims.retain(|&it| start.placement(it).and(draft.snapshot().placement(it)).is_some());
        let is_possible = start.placement(*task).or(draft.snapshot().placement(*task)).is_none()
            && draft.obeys_rules(*task, *row)
            && draft.spare(*task, *row, victims);
        if is_possible {
            victims.iter().for_each(|&victim| drop(draft.remove(victim)));
            draft.place(*task, *row);
        }
        is_possible
    });
    plan
}

#[test]
fn plans_keep_the_rules_and_are_never_worse_alone_live_or_in_a_session() {
    let (mut better_count, mut better_live_count) = (0, 0);
    for seed in 0..200 {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let (cell, policy) = (any_cell(random), Policy::by_name("borg-hybrid").unwrap());
        let options = PassOptions {
            queue: policy.order_in_cell(),
            policy,
            seed,
            speed: Speed::default(),
            pending_limit: None,
        };
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Recorded);
        let budget = Budget::Steps(100);
        let mut session = Session::new(empty, &options);
        add_search(&mut session, budget, None);
        for _ in 0..8 {
            session.set_open(0, random.random_bool(0.8), 0);
            for (id, _, task) in cell.tasks() {
                match (session.snapshot().placement(id), random.random_range(0..5)) {
                    (None, 0) if !session.waiting().contains(&id) => session.submit(id, 0),
                    (Some(_), 0) => drop(session.remove(id)),
                    (Some(_), 1) => session.reserve(id, cell::MilliCpu(500), task.limit.ram),
                    _ => {}
                }
            }
            let (start, tasks) = (session.snapshot().clone(), session.waiting());
            let scores = |budget, solver| {
                let planned = plan(start.clone(), &tasks, &[], &options, budget, solver);
                let whole: Vec<_> = planned.into_iter().map(|it| it.0).collect();
                let live = live_part(&start, whole.clone());
                [whole, live].map(|it| checked(&start, &tasks, &it).0)
            };
            let [greedy, greedy_live] = scores(Budget::ZERO, None);
            let [roamed, roamed_live] = scores(budget, Some(|_, _| Vec::new()));
            let [swept, swept_live] = scores(budget, None);
            assert!(swept_live >= greedy_live && roamed_live >= greedy_live, "seed {seed}");
            better_live_count += u32::from(swept_live > greedy_live);
            let steps: Vec<Step> = session.pass(0);
            let (passed, end) =
                checked(&start, &tasks, &crate::stage::assignments(&session, &steps));
            // The session knows that its tasks have only just started, and so counts other lost work.
            assert!(swept >= greedy && roamed >= greedy && passed.net >= greedy.net, "seed {seed}");
            better_count += u32::from(swept > greedy && passed > greedy);
            assert!(
                (0..end.machine_count()).all(|row| end.free(row) == session.snapshot().free(row)),
                "seed {seed}"
            );
        }
    }
    assert!(better_count > 400, "only {better_count} of 1,600 plans are better");
    assert!(better_live_count > 400, "only {better_live_count} are better in a live cell");
}

/// Every task has waited or run for a time that its id decides.
#[derive(Debug)]
struct DrawnStakes {
    waiting: Vec<TaskId>,
}

impl Stakes for DrawnStakes {
    fn now_ms(&self) -> u64 {
        1_000_000
    }

    fn of(&self, task: TaskId) -> Stake {
        let since_ms = scheduler::mix(task.job.index() as u64 * 100 + u64::from(task.position))
            % self.now_ms();
        let working = Activity::Working { started_ms: since_ms, since_ms, unsaved_ms: 0 };
        let activity =
            if self.waiting.contains(&task) { Activity::Waiting { since_ms } } else { working };
        Stake {
            activity,
            eviction: Setback { discards_work: true, pause_ms: 0 },
            ..Stake::default()
        }
    }

    fn review_every_ms(&self) -> u64 {
        1000
    }
}

/// Returns the loss of the production tasks that a plan leaves waiting, and all other loss.
fn losses(start: &Snapshot<'_>, tasks: &[TaskId], plan: &[Assignment]) -> [f64; 2] {
    let objective = scheduler::loss::objective::Objective::new(start, true);
    let end = checked(start, tasks, plan).1;
    let (production, others): (Vec<TaskId>, Vec<TaskId>) = tasks
        .iter()
        .filter(|task| end.placement(**task).is_none())
        .partition(|task| start.cell().job(task.job).priority.band().is_prod());
    let victims = plan.iter().flat_map(|assignment| &assignment.victims);
    let evicted: f64 =
        victims.map(|&task| objective.of_eviction(start, task, &stake_of(start, task))).sum();
    [objective.of_waiting(start, &production), objective.of_waiting(start, &others) + evicted]
}

#[test]
fn plans_for_least_loss_keep_the_rules_and_never_lose_more() {
    let mut better_count = 0;
    for seed in 0..300 {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let (cell, policy) = (any_cell(random), Policy::by_name("least-loss").unwrap());
        let options = PassOptions {
            queue: policy.order_in_cell(),
            policy,
            seed,
            speed: Speed::default(),
            pending_limit: None,
        };
        let (mut tasks, earlier): (Vec<TaskId>, Vec<TaskId>) =
            cell.tasks().map(|(id, ..)| id).partition(|_| random.random_bool(0.2));
        let mut start = pass(
            &Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits),
            &earlier,
            &options,
        )
        .end;
        tasks.retain(|_| seed % 2 == 0 || random.random_bool(0.5));
        start.set_stakes(Some(Arc::new(DrawnStakes { waiting: tasks.clone() })));

        let planned = |budget| {
            plan(start.clone(), &tasks, &[], &options, budget, None)
                .into_iter()
                .map(|(assignment, _)| assignment)
                .collect::<Vec<_>>()
        };
        let (by_policy, by_search) = (planned(Budget::ZERO), planned(Budget::Steps(100)));
        if by_search != by_policy {
            let [before, after] =
                [live_part(&start, by_policy), by_search].map(|plan| losses(&start, &tasks, &plan));
            assert!(after < before, "seed {seed}: {after:?} after {before:?}");
            better_count += 1;
        }
    }
    assert!(better_count > 30, "only {better_count} of 300 plans are better");
}
