//! Long queues: the indexes of waiting work leave out attempts, and change no decision.

use std::collections::BTreeMap;

use cell::spec::CellBuilder;
use cell::{Cell, JobId, TaskId};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use scheduler::queue::{Gang, JobQueue, QueueSettings, Ticket, discipline_of};
use scheduler::{Accounting, PassOptions, Session, Slot, Snapshot, Step};
use serde_json::{from_value, json};

use crate::cells::{options, policy};

#[derive(Clone, Debug)]
struct Job {
    task_count: u32,
    cpu: u32,
    ram: u32,
    gpu_count: u32,
    user: u32,
    priority: u16,
    is_spread: bool,
    needs_fast_machine: bool,
    submitted_ms: u64,
    run_ms: u64,
    requested_ms: Option<u64>,
}

#[derive(Clone, Debug)]
struct Workload {
    machine_count: u32,
    jobs: Vec<Job>,
}

impl Workload {
    fn cell(&self) -> Cell {
        let mut builder = CellBuilder::default();
        let has_gpus = self.jobs.iter().any(|job| job.gpu_count > 0);
        for number in 0..self.machine_count {
            let machine = json!({
                "name": format!("m{number}"), "cpu": 8 + 4 * (number % 2), "ram": 1000, "gpus": 4 * u32::from(has_gpus),
                "attributes": { "speed": if number % 3 == 0 { "fast" } else { "slow" } },
            });
            builder.add_machine(&from_value(machine).unwrap()).unwrap();
        }
        for (number, job) in self.jobs.iter().enumerate() {
            let fast = json!({ "attribute": "speed", "op": "=", "value": "fast" });
            let mut spec = json!({
                "name": format!("j{number}"), "user": format!("u{}", job.user), "priority": job.priority,
                "count": job.task_count, "limit": { "cpu": job.cpu, "ram": job.ram }, "different_machines": job.is_spread,
                "constraints": Vec::from_iter(job.needs_fast_machine.then_some(fast)),
            });
            if job.gpu_count > 0 {
                spec["limit"]["gpu"] = json!({ "count": job.gpu_count });
            }
            builder.add_job(&from_value(spec).unwrap()).unwrap();
        }
        builder.finish()
    }
}

/// Draws workloads in which most jobs wait at the same time. Each kind of variety is present in about half of them.
fn workloads() -> impl Strategy<Value = Workload> {
    let job = (
        (select(vec![1_u32, 1, 2, 3]), 1..7_u32, 1..600_u32, 0..4_u32),
        (0..4_u32, select(vec![0_u16, 100, 100, 200]), any::<bool>(), prop::bool::weighted(0.1)),
        (0..100_u64, 1..60_u64, prop::option::weighted(0.95, 1..120_u64)),
    );
    (1..6_u32, prop::collection::vec(job, 70..110), any::<[bool; 4]>()).prop_map(
        |(machine_count, jobs, [has_gangs, has_gpus, has_priorities, arrives_over_time])| {
            let jobs = jobs.into_iter().map(|(size, owner, times)| {
                let (task_count, cpu, ram, gpu_count) = size;
                let (user, priority, is_spread, needs_fast_machine) = owner;
                let (submitted_ms, run_ms, requested_ms) = times;
                Job {
                    task_count: if has_gangs { task_count } else { 1 },
                    cpu,
                    ram,
                    gpu_count: if has_gpus { gpu_count } else { 0 },
                    user,
                    priority: if has_priorities { priority } else { 100 },
                    is_spread: is_spread && has_gangs,
                    needs_fast_machine,
                    submitted_ms: if arrives_over_time { submitted_ms } else { 0 },
                    run_ms,
                    requested_ms,
                }
            });
            Workload { machine_count, jobs: jobs.collect() }
        },
    )
}

#[derive(Clone, Copy, Debug)]
struct Setup {
    policy: &'static str,
    /// `None` for the policy's own queue.
    discipline: Option<&'static str>,
    has_index: bool,
    /// Whether the session is saved and restored now and then.
    pauses: bool,
}

#[derive(Debug, PartialEq)]
struct PassOutcome {
    now_ms: u64,
    steps: Vec<Step>,
}

struct Outcome {
    passes: Vec<PassOutcome>,
    /// The number of tasks that the policy was asked to place.
    attempt_count: u64,
}

fn new_session<'a>(cell: &'a Cell, options: &'a PassOptions<'a>, setup: Setup) -> Session<'a, 'a> {
    let snapshot = Snapshot::empty(cell, &Slot::all(cell), Accounting::Limits);
    let mut session = Session::new(snapshot, options);
    session.shuffle_independently();
    if let Some(discipline) = setup.discipline {
        let mut settings = QueueSettings::default();
        settings.discipline = Some(discipline.to_owned());
        let discipline = (discipline_of(&settings).unwrap().make)(&settings);
        session.set_job_queue(JobQueue::new(discipline, settings));
    }
    session
}

/// Runs all jobs that can start to their ends. An evicted task begins again.
fn run(workload: &Workload, setup: Setup) -> Outcome {
    let cell = workload.cell();
    let mut options = options(policy(setup.policy), 1);
    options.speed.index = setup.has_index;
    let mut session = new_session(&cell, &options, setup);

    let mut arrivals: BTreeMap<u64, Vec<JobId>> = BTreeMap::new();
    for (number, job) in (0..).zip(&workload.jobs) {
        arrivals.entry(job.submitted_ms).or_default().push(JobId(number));
    }
    let mut ends_ms: BTreeMap<TaskId, u64> = BTreeMap::new();
    let mut passes = Vec::new();
    while let Some(&now_ms) = arrivals.keys().take(1).chain(ends_ms.values()).min() {
        session.advance(now_ms);
        for (task, _) in ends_ms.extract_if(.., |_, end_ms| *end_ms == now_ms) {
            session.remove(task);
        }
        for id in arrivals.remove(&now_ms).unwrap_or_default() {
            let job = &workload.jobs[id.index()];
            let mut ticket = Ticket::default();
            ticket.submitted = now_ms;
            ticket.left_ms = job.requested_ms;
            ticket.gang = (job.task_count > 1).then(Gang::default);
            for position in 0..job.task_count {
                session.enqueue(TaskId { job: id, position }, ticket, now_ms);
            }
        }

        let steps = session.pass(now_ms);
        for step in &steps {
            match *step {
                Step::Placed { task, .. } => {
                    ends_ms.insert(task, now_ms + workload.jobs[task.job.index()].run_ms)
                }
                Step::Evicted { task, .. } => ends_ms.remove(&task),
            };
        }
        passes.push(PassOutcome { now_ms, steps });

        if setup.pauses && passes.len() % 17 == 0 {
            let saved = session.save();
            session = new_session(&cell, &options, setup);
            session.restore(saved, &Some, now_ms);
        }
    }
    let saved = serde_json::to_value(session.save()).unwrap();
    Outcome { passes, attempt_count: saved["place"]["decision_count"].as_u64().unwrap() }
}

fn check_index(workload: &Workload, setup: Setup) -> Result<(), TestCaseError> {
    let expected = run(workload, Setup { has_index: false, ..setup }).passes;
    let found = run(workload, setup).passes;
    for (found, expected) in found.iter().zip(&expected) {
        prop_assert_eq!(found, expected, "{:?}", setup);
    }
    prop_assert_eq!(found.len(), expected.len());
    Ok(())
}

const POLICIES: [&str; 7] =
    ["borg-hybrid", "best-fit", "e-pvm", "shape-fit-2", "fgd", "random-fit", "least-loss"];

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 40, max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    fn the_index_changes_no_start_in_a_long_batch_queue(
        workload in workloads(),
        policy in select(&POLICIES),
        pauses in any::<bool>(),
    ) {
        for discipline in ["fifo", "easy", "easy-sjbf", "drf", "fair-share"] {
            check_index(&workload, Setup { policy, discipline: Some(discipline), has_index: true, pauses })?;
        }
    }

    #[test]
    fn the_index_changes_no_start_in_a_long_queue_of_a_policy(workload in workloads(), pauses in any::<bool>()) {
        for policy in POLICIES.into_iter().chain(["kube-1.34"]) {
            check_index(&workload, Setup { policy, discipline: None, has_index: true, pauses })?;
        }
    }
}

#[test]
fn attempts_grow_with_the_jobs_and_not_with_their_square() {
    let job = |number: u32| Job {
        task_count: 1,
        cpu: 1 + number * 7 % 6,
        ram: 1 + number * 211 % 599,
        gpu_count: 0,
        user: number % 3,
        priority: if number.is_multiple_of(2) { 100 } else { 110 },
        is_spread: false,
        needs_fast_machine: false,
        submitted_ms: 0,
        run_ms: u64::from(100 + number * 389 % 997),
        requested_ms: Some(u64::from(1100 + number * 577 % 1999)),
    };
    let workload = Workload { machine_count: 4, jobs: (0..400).map(job).collect() };
    for discipline in ["fifo", "easy", "easy-sjbf", "drf", "fair-share"] {
        // Without a protected job, the failed preemptions of `shape-fit-2` decide when it learns.
        let learner = (!["fifo", "drf"].contains(&discipline)).then_some("shape-fit-2");
        for policy in learner.into_iter().chain(["borg-hybrid"]) {
            let setup =
                Setup { policy, discipline: Some(discipline), has_index: true, pauses: false };
            // To try each waiting job after each end would take 400² / 2 = 80,000 attempts.
            let attempt_count = run(&workload, setup).attempt_count;
            assert!(attempt_count < 10 * 400, "{setup:?}: {attempt_count}");
        }
    }

    // With nobody to preempt, the default policy has no losses to weigh.
    let jobs = (0..400).map(|number| Job { priority: 100, ..job(number) }).collect();
    let setup =
        Setup { policy: "least-loss", discipline: Some("easy"), has_index: true, pauses: false };
    let attempt_count = run(&Workload { machine_count: 4, jobs }, setup).attempt_count;
    assert!(attempt_count < 10 * 400, "{attempt_count}");
}
