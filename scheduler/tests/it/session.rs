//! Sessions: their gangs, when they ask hooks, and that each of their passes decides as a fresh one.

use cell::spec::{CellBuilder, JobSpec, MachineSpec};
use cell::{Bytes, Cell, MilliCpu, TaskId};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use scheduler::own::Hooks;
use scheduler::{
    Accounting, PassOptions, Policy, QueueOrder, Session, Slot, Snapshot, Speed, Step, pass_on,
};

/// Something that happens between two passes.
#[derive(Clone, Copy, Debug)]
enum Change {
    /// A task that neither waits nor runs is submitted.
    Submit(usize),
    /// A task that runs ends, or one that waits gives up.
    End(usize),
    /// A machine opens or closes.
    Turn(usize),
    /// A running task is charged this many quarters of its limit.
    Reserve(usize, u64),
    Pass,
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        4 => (0..100_usize).prop_map(Change::Submit),
        3 => (0..100_usize).prop_map(Change::End),
        1 => (0..100_usize).prop_map(Change::Turn),
        1 => (0..100_usize, 0..5_u64).prop_map(|(task, quarters)| Change::Reserve(task, quarters)),
        3 => Just(Change::Pass),
    ]
}

fn cell(machines: &[u32], jobs: &[(u16, u32, u32, bool, bool)]) -> Cell {
    let mut builder = CellBuilder::default();
    for (number, size) in machines.iter().enumerate() {
        let text = format!(r#"{{"name": "m{number}", "cpu": {size}, "ram": {size}}}"#);
        let machine: MachineSpec = serde_json::from_str(&text).unwrap();
        builder.add_machine(&machine).unwrap();
    }
    for (number, (priority, size, count, is_limited, is_spread)) in jobs.iter().enumerate() {
        let limited = if *is_limited { r#", "max_disrupted": 1"# } else { "" };
        let text = format!(
            r#"{{"name": "j{number}", "user": "u{}", "priority": {priority}, "count": {count},
                "limit": {{"cpu": {size}, "ram": {size}}}, "different_machines": {is_spread}{limited}}}"#,
            number % 2
        );
        let job: JobSpec = serde_json::from_str(&text).unwrap();
        builder.add_job(&job).unwrap();
    }
    builder.finish()
}

#[test]
fn a_gang_gets_all_its_places_or_none() {
    let check = |policy: &str| {
        // Room for two tasks of the first job, which has three, and then for the second job.
        let cell = cell(&[2, 2], &[(100, 2, 3, false, false), (100, 1, 2, false, false)]);
        let options = PassOptions {
            queue: QueueOrder::Fifo,
            policy: Policy::by_name(policy).unwrap(),
            seed: 1,
            speed: Speed::default(),
            pending_limit: None,
        };
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
        let mut session = Session::new(empty, &options);
        session.place_gangs();
        let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
        tasks.iter().for_each(|&task| session.submit(task, 0));
        let mut placed: Vec<TaskId> = Vec::new();
        for now_ms in [0, 1000] {
            placed.extend(session.pass(now_ms).into_iter().map(|step| match step {
                Step::Placed { task, .. } => task,
                Step::Evicted { .. } => panic!("a gang evicts nobody"),
            }));
            // The parts of the first gang are out of the way, and it no longer wants a place.
            tasks[..3].iter().filter(|_| now_ms == 0).for_each(|&task| session.withdraw(task));
        }
        assert_eq!(placed, tasks[3..], "{policy}");
    };
    check("best-fit");
    check("kube-default");
}

#[test]
fn many_gangs_never_keep_room_from_each_other() {
    let check = |policy: &str| {
        let jobs: Vec<_> = (0..12).map(|job| (100, 1, 2 + job % 5, false, false)).collect();
        let cell = cell(&[3, 3, 2], &jobs);
        let options = PassOptions {
            queue: QueueOrder::RoundRobin,
            policy: Policy::by_name(policy).unwrap(),
            seed: 1,
            speed: Speed::default(),
            pending_limit: None,
        };
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
        let mut session = Session::new(empty, &options);
        session.place_gangs();
        let mut left: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
        left.iter().for_each(|&task| session.submit(task, 0));
        let mut now_ms = 0;
        while !left.is_empty() {
            let steps = session.pass(now_ms);
            assert!(!steps.is_empty(), "{policy}: {} tasks wait on an empty cell", left.len());
            for step in steps {
                let Step::Placed { task, .. } = step else { panic!("a gang evicts nobody") };
                session.remove(task);
                left.retain(|&other| other != task);
            }
            now_ms += 1000;
        }
    };
    check("borg-hybrid");
    check("kube-default");
}

/// Hooks whose answers depend on the queue and on the cell, one for each bit of `which`.
fn hooks(which: u8) -> Hooks {
    let mut hooks = Hooks::default();
    if which & 1 > 0 {
        hooks = hooks.order(|_, tasks| {
            let of_job = |task: &TaskId| tasks.iter().filter(|it| it.job == task.job).count();
            tasks.iter().map(|it| (of_job(it) + it.position as usize % 2) as f64).collect()
        });
    }
    if which & 2 > 0 {
        hooks = hooks.score(|cell, _, rows| rows.iter().map(|&it| cell.free(it)[0]).collect());
    }
    if which & 4 > 0 {
        hooks = hooks.victims(|_, by, tasks| {
            let is_spared = |it: &TaskId| (it.position + by.position).is_multiple_of(3);
            tasks.iter().map(|it| if is_spared(it) { f64::INFINITY } else { 1.0 }).collect()
        });
    }
    hooks
}

#[test]
fn hooks_are_asked_only_when_a_task_may_start() {
    use std::sync::{Arc, Mutex};

    let asked = Arc::new(Mutex::new(Vec::new()));
    let (of_order, of_score) = (Arc::clone(&asked), Arc::clone(&asked));
    let hooks = Hooks::default()
        .order(move |_, tasks| {
            of_order.lock().unwrap().push(("order", tasks.len()));
            tasks.iter().map(|it| -f64::from(it.position)).collect()
        })
        .score(move |_, _, rows| {
            of_score.lock().unwrap().push(("score", rows.len()));
            vec![0.0; rows.len()]
        });
    // One large task fits, and one small one beside it.
    let cell = cell(&[4], &[(100, 3, 50, false, false), (200, 1, 1, false, false)]);
    let options = PassOptions {
        queue: QueueOrder::Fifo,
        policy: Policy::by_name("best-fit").unwrap().with_hooks("mine", hooks).unwrap(),
        seed: 1,
        speed: Speed::default(),
        pending_limit: None,
    };
    let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
    let mut session = Session::new(empty, &options);
    let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
    let check = |steps: Vec<Step>, placed: &[usize], expected: &[(&str, usize)]| {
        let placed = placed.iter().map(|&at| Step::Placed { task: tasks[at], row: 0 });
        assert_eq!(steps, Vec::from_iter(placed));
        assert_eq!(std::mem::take(&mut *asked.lock().unwrap()), expected);
    };
    tasks[1..].iter().for_each(|&task| session.submit(task, 0));
    check(session.pass(0), &[50, 49], &[("score", 1), ("order", 49), ("score", 1)]);
    session.submit(tasks[0], 0);
    session.remove(tasks[50]);
    check(session.pass(0), &[], &[]);
    session.remove(tasks[49]);
    check(session.pass(0), &[48], &[("order", 49), ("score", 1)]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn each_pass_decides_as_a_fresh_one(
        machines in prop::collection::vec(2..9_u32, 1..6),
        jobs in prop::collection::vec(
            (prop::sample::select(vec![0_u16, 100, 200]), 1..4_u32, 1..5_u32, prop::bool::weighted(0.1), any::<bool>()),
            1..8,
        ),
        changes in prop::collection::vec(change(), 1..60),
        policy in prop::sample::select(vec!["borg-hybrid", "best-fit", "e-pvm"]),
        accounting in prop::sample::select(vec![Accounting::Limits, Accounting::Recorded]),
        queue in prop::sample::select(vec![QueueOrder::RoundRobin, QueueOrder::Fifo]),
        which in prop::option::of(1..8_u8),
    ) {
        let cell = cell(&machines, &jobs);
        let with = |policy: Policy, which| policy.with_hooks("mine", hooks(which)).unwrap();
        let policy = which.into_iter().fold(Policy::by_name(policy).unwrap(), with);
        let options = PassOptions {
            queue,
            policy,
            seed: 7,
            speed: Speed::default(),
            pending_limit: None,
        };
        let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), accounting);
        let mut session = Session::new(empty, &options);
        let mut waiting: Vec<TaskId> = Vec::new();
        for change in changes {
            match change {
                Change::Submit(number) => {
                    let task = tasks[number % tasks.len()];
                    let is_new = session.snapshot().placement(task).is_none();
                    if is_new && !waiting.contains(&task) {
                        session.submit(task, 0);
                        waiting.push(task);
                    }
                }
                Change::End(number) => {
                    let task = tasks[number % tasks.len()];
                    if session.snapshot().placement(task).is_some() {
                        session.remove(task);
                    } else if let Some(at) = waiting.iter().position(|&other| other == task) {
                        session.withdraw(task);
                        waiting.remove(at);
                    }
                }
                Change::Turn(number) => {
                    let row = number % machines.len();
                    let is_open = session.snapshot().is_closed(row);
                    session.set_open(row, is_open, 0);
                }
                Change::Reserve(number, quarters) => {
                    let task = tasks[number % tasks.len()];
                    if session.snapshot().placement(task).is_some() {
                        let limit = cell.task(task).limit;
                        let (cpu, ram) = (limit.cpu.0 * quarters / 4, limit.ram.0 * quarters / 4);
                        session.reserve(task, MilliCpu(cpu), Bytes(ram));
                    }
                }
                Change::Pass => {
                    let plan = pass_on(session.snapshot().clone(), &waiting, &options);
                    let mut expected = Vec::new();
                    for assignment in &plan.assignments {
                        let by = assignment.task;
                        for &task in &assignment.victims {
                            expected.push(Step::Evicted { task, by });
                            waiting.push(task);
                        }
                        waiting.retain(|&other| other != by);
                        expected.push(Step::Placed { task: by, row: assignment.row });
                    }
                    prop_assert_eq!(session.pass(0), expected);
                    let placed = |&task: &TaskId| session.snapshot().placement(task);
                    prop_assert!(tasks.iter().map(placed).eq(
                        tasks.iter().map(|&task| plan.end.placement(task))
                    ));
                }
            }
        }
    }
}
