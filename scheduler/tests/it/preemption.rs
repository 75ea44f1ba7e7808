//! Preemption takes a minimal set of victims, lowest priority first, never production, and within
//! each job's limit on disruption. Source: Borg §2.5, §3.2, §4.

use std::collections::{BTreeMap, BTreeSet};

use cell::{JobId, TaskId};
use proptest::prelude::{TestCaseError, any, prop_assert, prop_assert_eq, proptest};
use scheduler::{Plan, Slot, Snapshot, pass, policies};
use serde_json::{Value, json};

use crate::cells::{
    ACCOUNTINGS, SMALL, all_tasks, borg_policies, build, cases, cells, host_of, options,
    pack_recorded,
};
use crate::model;

/// Returns the priority that counts for a victim; for an alloc, the highest of its own and those
/// of the tasks inside.
fn importance(now: &Snapshot<'_>, task: TaskId) -> u16 {
    let cell = now.cell();
    let of = |id: TaskId| cell.job(id.job).priority.get();
    let inside = cell.tasks().filter(|(id, _, _)| {
        let placement = now.placement(*id);
        placement.is_some_and(|placement| now.alloc(placement.row) == Some(task))
    });
    inside.map(|(id, _, _)| of(id)).fold(of(task), u16::max)
}

/// Returns the tasks on a row that a task of this priority may preempt.
fn evictable(now: &Snapshot<'_>, row: usize, priority: u16) -> Vec<TaskId> {
    let may = |id: &&TaskId| importance(now, **id) < priority.min(120);
    now.tasks_on(row).iter().filter(may).copied().collect()
}

/// Number of evicted tasks of each job.
type Evicted = BTreeMap<JobId, u32>;

/// Counts the eviction of a task, or of an alloc with the tasks inside it.
fn count_evicted(now: &Snapshot<'_>, task: TaskId, evicted: &mut Evicted) {
    for (id, _, _) in now.cell().tasks() {
        let row = now.placement(id).map(|placement| placement.row);
        if id == task || row.is_some_and(|row| now.alloc(row) == Some(task)) {
            *evicted.entry(id.job).or_default() += 1;
        }
    }
}

/// Whether the limits of all jobs also allow the eviction of `leaving`.
fn is_within_limits(now: &Snapshot<'_>, leaving: &[TaskId], evicted: &Evicted) -> bool {
    let mut evicted = evicted.clone();
    leaving.iter().for_each(|&task| count_evicted(now, task, &mut evicted));
    keeps_limits(now, &evicted)
}

fn keeps_limits(now: &Snapshot<'_>, evicted: &Evicted) -> bool {
    evicted
        .iter()
        .all(|(&job, &count)| now.cell().job(job).max_disrupted.is_none_or(|max| count <= max))
}

/// Maximum number of tasks with a limit on a host for which all combinations are tried.
const TRIED_MAX: usize = 8;

/// Whether evicting some of the candidates makes room within the limits; `None` if there are too
/// many combinations to try.
fn some_make_room(
    now: &Snapshot<'_>,
    task: TaskId,
    row: usize,
    candidates: &[TaskId],
    evicted: &Evicted,
) -> Option<bool> {
    if !model::has_room(now, task, row, candidates) {
        return Some(false);
    }
    if is_within_limits(now, candidates, evicted) {
        return Some(true);
    }
    let has_limit = |id: &TaskId| {
        let mut disrupted = Evicted::new();
        count_evicted(now, *id, &mut disrupted);
        disrupted.keys().any(|&job| now.cell().job(job).max_disrupted.is_some())
    };
    let (limited, others): (Vec<TaskId>, Vec<TaskId>) =
        candidates.iter().copied().partition(has_limit);
    (limited.len() <= TRIED_MAX).then(|| {
        (0_u32..1 << limited.len()).any(|chosen| {
            let of_limited = limited.iter().zip(0..).filter(|(_, bit)| chosen >> bit & 1 == 1);
            let leaving: Vec<TaskId> =
                others.iter().copied().chain(of_limited.map(|(&id, _)| id)).collect();
            is_within_limits(now, &leaving, evicted) && model::has_room(now, task, row, &leaving)
        })
    })
}

/// Returns the lowest priority up to which tasks have to be evicted from a row to make room, or
/// [`u16::MAX`] if no eviction makes enough. `None` if there are too many combinations to try.
fn threshold(now: &Snapshot<'_>, task: TaskId, row: usize, evicted: &Evicted) -> Option<u16> {
    let priority = now.cell().job(task.job).priority.get();
    let candidates = evictable(now, row, priority);
    let levels: BTreeSet<u16> = candidates.iter().map(|&id| importance(now, id)).collect();
    for level in levels {
        let leaving: Vec<TaskId> =
            candidates.iter().copied().filter(|&id| importance(now, id) <= level).collect();
        if some_make_room(now, task, row, &leaving, evicted)? {
            return Some(level);
        }
    }
    Some(u16::MAX)
}

/// Totals over a plan.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    victims: usize,
    /// Number of jobs that lost at least one task and reached their limit.
    at_limit: usize,
}

/// Replays a plan and checks the victims of each assignment.
fn check(start: &Snapshot<'_>, plan: &Plan<'_>) -> Result<Tally, TestCaseError> {
    let cell = start.cell();
    let mut now = start.clone();
    let mut tally = Tally::default();
    let mut evicted = Evicted::new();
    for assignment in &plan.assignments {
        let (task, row, victims) = (assignment.task, assignment.row, &assignment.victims);
        let priority = cell.job(task.job).priority.get();
        prop_assert!(model::keeps_rules(&now, task, row));
        prop_assert!(model::has_room(&now, task, row, victims));
        if !victims.is_empty() {
            tally.victims += victims.len();
            prop_assert!(model::feasible_rows(&now, task).is_empty(), "it had room elsewhere");
            for victim in victims {
                prop_assert!(importance(&now, *victim) < priority);
                prop_assert!(importance(&now, *victim) < 120, "a victim is production");
                prop_assert_eq!(now.placement(*victim).map(|placement| placement.row), Some(row));
                let others: Vec<TaskId> =
                    victims.iter().copied().filter(|other| other != victim).collect();
                prop_assert!(!model::has_room(&now, task, row, &others), "a victim can be spared");
            }
            let of = |id: &TaskId| importance(&now, *id);
            prop_assert!(victims.is_sorted_by_key(of), "not lowest first");
            // No other host could make room with less important victims.
            let rows = model::host_rows(&now, task);
            let thresholds: Option<Vec<u16>> = rows
                .into_iter()
                .filter(|&row| model::keeps_rules(&now, task, row))
                .map(|row| threshold(&now, task, row, &evicted))
                .collect();
            if let Some(thresholds) = thresholds {
                prop_assert_eq!(victims.iter().map(of).max(), thresholds.into_iter().min());
            }
            for victim in victims {
                count_evicted(&now, *victim, &mut evicted);
                now.remove(*victim);
            }
            prop_assert!(keeps_limits(&now, &evicted), "more of a job than may be disrupted");
        }
        now.place_on(task, row, Some(assignment.gpu_devices));
    }
    for (id, _, _) in cell.tasks() {
        prop_assert_eq!(now.placement(id), plan.end.placement(id));
    }
    tally.at_limit = evicted
        .iter()
        .filter(|&(&job, &count)| count > 0 && cell.job(job).max_disrupted == Some(count))
        .count();
    Ok(tally)
}

proptest! {
    #![proptest_config(cases(200))]

    #[test]
    fn victims_are_few_and_matter_least(
        text in cells(SMALL),
        seed in any::<u64>(),
        accounting in proptest::sample::select(ACCOUNTINGS.to_vec()),
    ) {
        let cell = text.build();
        // `least-loss` has another rule, for which `scheduler/src/loss/cover.rs` has the oracle.
        for policy in borg_policies().into_iter().filter(|policy| !policy.abilities().weighs_losses) {
            let options = options(policy, seed);
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), accounting);
            // The less important tasks are placed first, so that the others have
            // something to preempt.
            let (first, second): (Vec<TaskId>, Vec<TaskId>) = all_tasks(&cell)
                .into_iter()
                .partition(|id| cell.job(id.job).priority.get() < 117);
            let before = pass(&empty, &first, &options);
            let after = pass(&before.end, &second, &options);
            check(&empty, &before)?;
            check(&before.end, &after)?;
        }
    }
}

/// Makes sure that the property above is tested at all: it would also hold for a scheduler
/// that never preempts.
#[test]
fn random_cells_do_preempt() {
    use proptest::strategy::{Strategy, ValueTree};
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let (mut victims, mut at_limit) = (0, 0);
    for _ in 0..100 {
        let cell = cells(SMALL).new_tree(&mut runner).unwrap().current().build();
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), ACCOUNTINGS[0]);
        let options = options(policies().remove(0), 1);
        let (first, second): (Vec<TaskId>, Vec<TaskId>) =
            all_tasks(&cell).into_iter().partition(|id| cell.job(id.job).priority.get() < 117);
        let before = pass(&empty, &first, &options);
        let tally = check(&before.end, &pass(&before.end, &second, &options)).unwrap();
        victims += tally.victims;
        at_limit += tally.at_limit;
    }
    assert!(victims > 20 && at_limit > 5, "{victims} victims, {at_limit} jobs at their limit");
}

/// Checks which of the tasks `running` (name, priority, CPU) on a machine of 8 CPU are evicted for
/// the task `waiting` (priority, CPU).
fn check_victims(running: &[(&str, u16, u32)], waiting: (u16, u32), expected: &[&str]) {
    let job = |name: &str, priority: u16, cpu: u32, tasks: Value| {
        json!({"name": name, "priority": priority, "limit": {"cpu": cpu, "ram": 1},
            "tasks": tasks})
    };
    let mut jobs: Vec<Value> = running
        .iter()
        .map(|(name, priority, cpu)| {
            job(name, *priority, *cpu, json!([{"index": 0, "machine": "m"}]))
        })
        .collect();
    jobs.push(job("wants", waiting.0, waiting.1, json!([])));
    let cell = build(&[json!({"name": "m", "cpu": 8, "ram": 100})], &[], &jobs);
    for policy in borg_policies() {
        let plan = pack_recorded(&cell, policy.name(), 1);
        let gone: Vec<&str> = running
            .iter()
            .map(|(name, _, _)| *name)
            .filter(|name| host_of(&plan, &format!("{name}/0")) == "-")
            .collect();
        assert_eq!(gone, expected, "{}", policy.name());
        let placed = host_of(&plan, "wants/0") == "m";
        assert_eq!(placed, !expected.is_empty(), "{}", policy.name());
    }
}

#[test]
fn the_lowest_band_goes_first() {
    check_victims(&[("batch", 100, 4), ("free", 0, 4)], (200, 4), &["free"]);
    check_victims(&[("mid", 117, 4), ("batch", 100, 4)], (360, 4), &["batch"]);
    check_victims(&[("batch", 100, 4), ("free", 0, 4)], (200, 5), &["batch", "free"]);
}

#[test]
fn of_equal_priority_few_large_ones_go() {
    check_victims(&[("small", 100, 1), ("large", 100, 4), ("tiny", 100, 1)], (200, 6), &["large"]);
}

#[test]
fn victims_that_are_not_needed_are_spared() {
    // All 8 CPU are used and 5 are needed. Going up from the lowest priority, `free` (1) and then
    // `batch` (6) would be evicted, but `batch` alone is enough.
    check_victims(&[("free", 0, 1), ("batch", 100, 6), ("web", 200, 1)], (200, 5), &["batch"]);
}

#[test]
fn production_never_preempts_production() {
    // Cascades of preemptions are avoided this way (Borg §2.5).
    check_victims(&[("web", 130, 8)], (200, 8), &[]);
    check_victims(&[("web", 120, 8)], (360, 8), &[]);
    check_victims(&[("watch", 360, 8)], (450, 8), &[]);
    // The 4 CPU beside production are enough for a task of 4, but not for one of 5.
    check_victims(&[("web", 120, 4), ("batch", 115, 4)], (450, 5), &[]);
    check_victims(&[("web", 120, 4), ("batch", 115, 4)], (450, 4), &["batch"]);
}

#[test]
fn equal_and_higher_priority_is_safe() {
    check_victims(&[("batch", 100, 8)], (100, 8), &[]);
    check_victims(&[("batch", 101, 8)], (100, 8), &[]);
    check_victims(&[("batch", 100, 8)], (101, 8), &["batch"]);
}

#[test]
fn a_victim_goes_back_to_the_queue_and_may_be_placed_elsewhere() {
    // Only `a` has the disk that `web` needs, so `batch` moves to `b` and preempts `free` there.
    let cell = build(
        &[
            json!({"name": "a", "cpu": 8, "ram": 100, "disk": 10}),
            json!({"name": "b", "cpu": 8, "ram": 100, "disk": 1}),
        ],
        &[],
        &[
            json!({"name": "batch", "priority": 100, "limit": {"cpu": 8, "ram": 1},
                "tasks": [{"index": 0, "machine": "a"}]}),
            json!({"name": "free", "priority": 0, "limit": {"cpu": 1, "ram": 1},
                "tasks": [{"index": 0, "machine": "b"}]}),
            json!({"name": "web", "limit": {"cpu": 8, "ram": 1, "disk": 10}}),
        ],
    );
    for policy in policies() {
        let plan = pack_recorded(&cell, policy.name(), 1);
        let hosts = ["web/0", "batch/0", "free/0"].map(|task| host_of(&plan, task));
        assert_eq!(hosts, ["a", "b", "-"], "{}", policy.name());
        assert_eq!(plan.pending, [cell.find_task("free/0").unwrap()]);
    }
}

/// Checks which tasks (`JOB/INDEX`) are evicted from the machines `m-0`, `m-1`, … of 8 CPU when
/// production tasks with these amounts of CPU arrive.
fn check_limits(machine_count: u32, running: &[Value], waiting: &[u32], expected: &[&str]) {
    let mut jobs = running.to_vec();
    for (index, cpu) in waiting.iter().enumerate() {
        jobs.push(json!({"name": format!("web{index}"), "limit": {"cpu": cpu, "ram": 1}}));
    }
    let machines = json!({"name": "m", "count": machine_count, "cpu": 8, "ram": 100});
    let cell = build(&[machines], &[], &jobs);
    for policy in borg_policies() {
        let plan = pack_recorded(&cell, policy.name(), 1);
        let evicted: BTreeSet<String> = plan
            .assignments
            .iter()
            .flat_map(|made| &made.victims)
            .map(|&id| cell.task_name(id))
            .collect();
        let evicted: Vec<&str> = evicted.iter().map(String::as_str).collect();
        assert_eq!(evicted, expected, "{}", policy.name());
    }
}

#[test]
fn a_job_loses_no_more_tasks_than_it_may() {
    let running = |max: Value| {
        json!({"name": "batch", "priority": 100, "count": 2, "limit": {"cpu": 4, "ram": 1},
            "max_disrupted": max,
            "tasks": [{"index": 0, "machine": "m-0"}, {"index": 1, "machine": "m-0"}]})
    };
    let check = |max: Value, waiting: &[u32], expected: &[&str]| {
        check_limits(2, &[running(max), filler()], waiting, expected);
    };
    // Machine `m-1` is full of production.
    check(json!(null), &[8], &["batch/0", "batch/1"]);
    check(json!(2), &[8], &["batch/0", "batch/1"]);
    check(json!(1), &[8], &[]);
    check(json!(1), &[4], &["batch/0"]);
    check(json!(1), &[4, 4], &["batch/0"]);
    check(json!(0), &[4], &[]);
}

fn filler() -> Value {
    json!({"name": "prod", "priority": 130, "limit": {"cpu": 8, "ram": 1},
        "tasks": [{"index": 0, "machine": "m-1"}]})
}

#[test]
fn where_a_limit_is_used_up_more_important_jobs_have_to_leave() {
    let batch = |max: u32| {
        json!({"name": "batch", "priority": 100, "count": 2, "limit": {"cpu": 8, "ram": 1},
            "max_disrupted": max,
            "tasks": [{"index": 0, "machine": "m-0"}, {"index": 1, "machine": "m-1"}]})
    };
    let mid = json!({"name": "mid", "priority": 117, "limit": {"cpu": 8, "ram": 1},
        "tasks": [{"index": 0, "machine": "m-2"}]});
    check_limits(3, &[batch(2), mid.clone()], &[8, 8], &["batch/0", "batch/1"]);
    check_limits(3, &[batch(0), mid.clone()], &[8, 8], &["mid/0"]);
}

#[test]
fn a_search_finds_the_tasks_of_a_job_whose_eviction_helps() {
    // 6 bytes of RAM are missing, and only one task may be evicted. The task with more CPU would be
    // evicted first, but has only 1 byte of RAM.
    let batch = json!({"name": "batch", "priority": 100, "count": 2, "limit": {"cpu": 2, "ram": 1},
        "max_disrupted": 1,
        "tasks": [{"index": 0, "machine": "m"}, {"index": 1, "machine": "m",
            "limit": {"cpu": 1, "ram": 10}}]});
    let web = json!({"name": "web", "limit": {"cpu": 1, "ram": 10}});
    let cell = build(&[json!({"name": "m", "cpu": 8, "ram": 15})], &[], &[batch, web]);
    for policy in borg_policies() {
        let plan = pack_recorded(&cell, policy.name(), 1);
        assert_eq!(host_of(&plan, "web/0"), "m", "{}", policy.name());
        assert_eq!(plan.assignments[0].victims, [cell.find_task("batch/1").unwrap()]);
    }
}

#[test]
fn an_alloc_counts_for_its_set_and_tasks_inside_for_their_job() {
    let outcome = |of_set: Value, of_job: Value| {
        let set = json!({"name": "set", "priority": 100, "limit": {"cpu": 8, "ram": 50},
            "max_disrupted": of_set, "tasks": [{"index": 0, "machine": "m"}]});
        let inside = json!({"name": "inside", "priority": 100, "count": 2, "alloc_set": "set",
            "limit": {"cpu": 1, "ram": 1}, "max_disrupted": of_job,
            "tasks": [{"index": 0, "alloc": 0}, {"index": 1, "alloc": 0}]});
        let web = json!({"name": "web", "limit": {"cpu": 8, "ram": 1}});
        let cell = build(&[json!({"name": "m", "cpu": 8, "ram": 100})], &[set], &[inside, web]);
        let plan = pack_recorded(&cell, "borg-hybrid", 1);
        host_of(&plan, "web/0")
    };
    assert_eq!(outcome(json!(null), json!(null)), "m");
    assert_eq!(outcome(json!(1), json!(2)), "m");
    assert_eq!(outcome(json!(0), json!(2)), "-");
    assert_eq!(outcome(json!(1), json!(1)), "-");
}
