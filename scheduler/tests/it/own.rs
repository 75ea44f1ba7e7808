//! Policies from outside: scores in Rust, and judges that see machines as columns.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use cell::Cell;
use cell::spec::{CellBuilder, JobSpec, MachineSpec};
use proptest::prelude::*;
use scheduler::own::score::{Machine, Prefers, Score, Task};
use scheduler::own::{Asked, Hooks, Judge, Scene, Stopped, Wanted, add_policy};
use scheduler::score::best_fit::BestFit;
use scheduler::score::terms::Weights;
use scheduler::{
    Accounting, PassOptions, Plan, Policy, Session, Slot, Snapshot, Speed, UsageRatio, pass,
};

use crate::cells::{all_tasks, options};

/// Prefers the machine with the least CPU left, or plans a queue by taking machines in turn.
struct Tightest {
    asked: Asked,
    /// Largest number of rows in a question after the first.
    question_count: AtomicUsize,
    refused: Mutex<Vec<String>>,
    /// Whether the judge gives up at once.
    is_broken: bool,
}

impl Tightest {
    fn new(asked: Asked) -> Self {
        Self {
            asked,
            question_count: AtomicUsize::new(0),
            refused: Mutex::default(),
            is_broken: false,
        }
    }
}

impl Judge for Tightest {
    fn asked(&self) -> Asked {
        self.asked
    }

    fn score(&self, task: Wanted<'_>, rows: &[u32], scene: Scene<'_>) -> Result<Vec<f64>, Stopped> {
        if self.is_broken {
            return Err(Stopped);
        }
        self.question_count.fetch_add(rows.len(), Ordering::Relaxed);
        let (free, capacity) = (&scene.machines.free[0], &scene.machines.capacity[0]);
        let left = |&row: &u32| free[row as usize] - task.ask.cpu / 1000.0;
        Ok(rows.iter().map(|row| -left(row) / capacity[*row as usize]).collect())
    }

    fn plan(&self, tasks: &[Wanted<'_>], scene: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped> {
        let count = u32::try_from(scene.machines.free[0].len()).unwrap();
        Ok((0..).zip(tasks).map(|(turn, _)| Some(turn % (count + 1))).collect())
    }

    fn refused(&self, task: Wanted<'_>, row: u32) {
        self.refused.lock().unwrap().push(format!("{}/{} {row}", task.job.name, task.task.index));
    }
}

fn cell(machines: &[u32], jobs: &[(u16, u32, u32, bool)]) -> Cell {
    let mut builder = CellBuilder::default();
    for (number, size) in machines.iter().enumerate() {
        let text = format!(r#"{{"name": "m{number}", "cpu": {size}, "ram": {size}}}"#);
        builder.add_machine(&serde_json::from_str::<MachineSpec>(&text).unwrap()).unwrap();
    }
    for (number, (priority, size, count, is_spread)) in jobs.iter().enumerate() {
        let text = format!(
            r#"{{"name": "j{number}", "user": "u{}", "priority": {priority}, "count": {count},
                "limit": {{"cpu": {size}, "ram": {size}}}, "different_machines": {is_spread}}}"#,
            number % 2
        );
        builder.add_job(&serde_json::from_str::<JobSpec>(&text).unwrap()).unwrap();
    }
    builder.finish()
}

fn place<'c>(cell: &'c Cell, policy: Policy, accounting: Accounting) -> Plan<'c> {
    let options = PassOptions {
        queue: policy.queue,
        policy,
        seed: 3,
        speed: Speed::default(),
        pending_limit: None,
    };
    let tasks: Vec<_> = cell.tasks().map(|(id, ..)| id).collect();
    pass(&Snapshot::empty(cell, &Slot::all(cell), accounting), &tasks, &options)
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_judge_decides_alike_for_each_task_and_for_each_class(
        machines in prop::collection::vec(2..9_u32, 1..8),
        jobs in prop::collection::vec(
            (prop::sample::select(vec![0_u16, 100, 200]), 1..4_u32, 1..6_u32, any::<bool>()),
            1..8,
        ),
        is_reclaimed in any::<bool>(),
    ) {
        let cell = cell(&machines, &jobs);
        let accounting = match is_reclaimed {
            true => Accounting::Reclaimed(UsageRatio::GOOGLE_2011_SAMPLE),
            false => Accounting::Limits,
        };
        let judged = |asked| Policy::judged("tightest", "", Arc::new(Tightest::new(asked)));
        let by_task = place(&cell, judged(Asked::EachTask), accounting);
        let by_class = place(&cell, judged(Asked::EachClass), accounting);
        prop_assert_eq!(by_task.assignments, by_class.assignments);
        prop_assert_eq!(by_task.pending, by_class.pending);
    }
}

#[test]
fn an_own_score_decides_as_the_built_in_one() {
    let cell = cell(&[4, 8, 8, 3], &[(100, 2, 5, false), (200, 3, 2, true), (0, 1, 9, false)]);
    let mut own = Policy::own("mine", "", BestFit);
    own.weights = Weights::BORG;
    let ours = place(&cell, own.clone(), Accounting::Limits);
    let builtin = place(&cell, Policy::by_name("best-fit").unwrap(), Accounting::Limits);
    assert_eq!(ours.assignments, builtin.assignments);
    add_policy(own).unwrap();
    assert_eq!(Policy::by_name("mine").unwrap().name(), "mine");
    for name in ["best-fit", "shape-fit-2"] {
        let taken = add_policy(Policy::own(name, "", BestFit)).unwrap_err().to_string();
        assert!(taken.contains(name) && taken.contains("another"), "{taken}");
    }
}

/// Best fit, written as a user would.
#[derive(Clone)]
struct LeastLeft;

impl Score for LeastLeft {
    fn score(&self, task: &Task, machine: &Machine) -> f64 {
        let cpu_left = (machine.free_cpu - task.cpu) / machine.cpu;
        let ram_left = (machine.free_ram - task.ram) / machine.ram;
        1.0 - (cpu_left + ram_left) / 2.0
    }
}

/// The same with a promise, which is true for [`Prefers::Fuller`] alone.
#[derive(Clone)]
struct Promised<const IS_TRUE: bool>;

impl<const IS_TRUE: bool> Score for Promised<IS_TRUE> {
    const PREFERS: Prefers = if IS_TRUE { Prefers::Fuller } else { Prefers::Emptier };

    fn score(&self, task: &Task, machine: &Machine) -> f64 {
        LeastLeft.score(task, machine)
    }
}

/// Jobs of many sizes on equal machines, which are full to different degrees before long.
fn mixed_cell() -> Cell {
    let jobs: Vec<_> = (0..60).map(|job| (100, 1 + job % 7, 1 + job % 5, false)).collect();
    cell(&[16; 70], &jobs)
}

#[test]
fn a_promise_changes_no_decision() {
    let cell = mixed_cell();
    for accounting in [Accounting::Limits, Accounting::Reclaimed(UsageRatio::GOOGLE_2011_SAMPLE)] {
        let slow = place(&cell, Policy::own("slow", "", LeastLeft), accounting);
        let quick = place(&cell, Policy::own("quick", "", Promised::<true>), accounting);
        assert_eq!(slow.assignments, quick.assignments);
    }
}

#[test]
#[should_panic(expected = "does not always prefer the machine that is Emptier: remove PREFERS")]
fn a_broken_promise_is_noticed() {
    place(&mixed_cell(), Policy::own("liar", "", Promised::<false>), Accounting::Limits);
}

/// Returns a share of a core where a share of a machine is meant.
#[derive(Clone)]
struct OutOfRange;

impl Score for OutOfRange {
    fn score(&self, task: &Task, machine: &Machine) -> f64 {
        machine.free_cpu - task.cpu
    }
}

#[test]
fn a_plain_function_decides_as_the_built_in_score() {
    let cell = cell(&[4, 8, 8, 3], &[(100, 2, 5, false), (200, 3, 2, true), (0, 1, 9, false)]);
    for accounting in [Accounting::Limits, Accounting::Reclaimed(UsageRatio::GOOGLE_2011_SAMPLE)] {
        let ours = place(&cell, Policy::own("plain", "", LeastLeft), accounting);
        let builtin = place(&cell, Policy::own("builtin", "", BestFit), accounting);
        assert_eq!(ours.assignments, builtin.assignments);
    }
}

#[test]
#[should_panic(expected = "OutOfRange returned 6, but a score has to be in 0..=1: Task { cpu: 2.0")]
fn a_score_out_of_range_ends_the_run_and_names_the_task() {
    let cell = cell(&[8], &[(100, 2, 1, false)]);
    place(&cell, Policy::own("wrong", "", OutOfRange), Accounting::Limits);
}

#[test]
fn what_does_not_fit_is_refused_and_named() {
    // Two machines take two tasks each; the third row does not exist.
    let cell = cell(&[2, 2], &[(100, 1, 9, false)]);
    let judge = Arc::new(Tightest::new(Asked::Queue(7)));
    let plan = place(&cell, Policy::judged("in-turn", "", judge.clone()), Accounting::Limits);
    assert_eq!((plan.assignments.len(), plan.pending.len(), plan.is_complete), (4, 5, true));
    assert_eq!(*judge.refused.lock().unwrap(), ["j0/2 2", "j0/5 2", "j0/6 0", "j0/7 0", "j0/8 1"]);
}

#[test]
fn a_plan_keeps_the_rules_of_its_own_job() {
    let cell = cell(&[4, 4], &[(100, 1, 4, true)]);
    let judge = Arc::new(Tightest::new(Asked::Queue(9)));
    let plan = place(&cell, Policy::judged("in-turn", "", judge.clone()), Accounting::Limits);
    assert_eq!((plan.assignments.len(), plan.pending.len()), (2, 2));
    // The third row does not exist, and the first machine has a task of the job.
    assert_eq!(*judge.refused.lock().unwrap(), ["j0/2 2", "j0/3 0"]);
}

#[test]
fn a_judge_that_gives_up_ends_the_pass() {
    let cell = cell(&[2, 2], &[(100, 1, 9, false)]);
    let broken = Tightest { is_broken: true, ..Tightest::new(Asked::EachTask) };
    let plan = place(&cell, Policy::judged("broken", "", Arc::new(broken)), Accounting::Limits);
    assert!(plan.assignments.is_empty() && !plan.is_complete);
}

/// Sees the queue in parts of four tasks, and answers for the first of them: the last row that fits.
#[derive(Default)]
struct Ahead {
    seen: Mutex<Vec<(usize, Vec<u32>)>>,
}

impl Judge for Ahead {
    fn asked(&self) -> Asked {
        Asked::Queue(4)
    }

    fn score(&self, _: Wanted<'_>, _: &[u32], _: Scene<'_>) -> Result<Vec<f64>, Stopped> {
        Err(Stopped)
    }

    fn plan(&self, tasks: &[Wanted<'_>], scene: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped> {
        let rows = scene.fitting.rows(0);
        let last = rows.last().copied();
        self.seen.lock().unwrap().push((tasks.len(), rows));
        Ok(vec![last])
    }

    fn refused(&self, _: Wanted<'_>, _: u32) {
        unreachable!("only rows that fit are chosen");
    }
}

#[test]
fn a_plan_for_the_first_task_sees_what_follows_and_where_it_fits() {
    // Machines 1 and 2 have room for two tasks, but may run only one task of the job each.
    let cell = cell(&[1, 4, 4], &[(100, 2, 5, true)]);
    let judge = Arc::new(Ahead::default());
    let plan = place(&cell, Policy::judged("ahead", "", judge.clone()), Accounting::Limits);
    assert_eq!((plan.assignments.len(), plan.pending.len(), plan.is_complete), (2, 3, true));
    let seen = [(4, vec![1, 2]), (4, vec![1]), (3, vec![]), (2, vec![]), (1, vec![])];
    assert_eq!(*judge.seen.lock().unwrap(), seen);
}

#[test]
fn the_rows_on_which_a_task_fits_stay_current_from_pass_to_pass() {
    // So few of these machines change between two passes that the list of rows is updated, and not made anew.
    const MACHINE_COUNT: usize = 24;
    let cell = cell(&[1; MACHINE_COUNT], &[(100, 1, 40, false)]);
    let judge = Arc::new(Ahead::default());
    let options = options(Policy::judged("ahead", "", judge.clone()), 1);
    let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
    let mut session = Session::new(empty, &options);
    let tasks = all_tasks(&cell);
    for (number, &task) in tasks.iter().enumerate() {
        if number % 2 == 1 {
            session.remove(tasks[number / 2]);
        }
        if number % 3 == 2 {
            let row = number % 5;
            session.set_open(row, session.snapshot().is_closed(row), 0);
        }
        let snapshot = session.snapshot();
        let used_rows: Vec<usize> =
            tasks.iter().filter_map(|&other| Some(snapshot.placement(other)?.row)).collect();
        let free_rows: Vec<u32> = (0..MACHINE_COUNT)
            .filter(|&row| !used_rows.contains(&row) && !snapshot.is_closed(row))
            .map(|row| u32::try_from(row).unwrap())
            .collect();
        session.submit(task, 0);
        session.pass(0);
        let seen = std::mem::take(&mut *judge.seen.lock().unwrap());
        assert_eq!(seen, [(1, free_rows)], "task {number}");
    }
}

#[test]
fn tasks_of_an_alloc_set_run_in_its_allocs_under_a_plan() {
    let mut builder = CellBuilder::default();
    let machine = r#"{"name": "m", "count": 2, "cpu": 8, "ram": 8}"#;
    builder.add_machine(&serde_json::from_str::<MachineSpec>(machine).unwrap()).unwrap();
    let spec = |text: &str| serde_json::from_str::<JobSpec>(text).unwrap();
    let set = r#"{"name": "set", "user": "u", "priority": 200, "count": 1, "limit": {"cpu": 4, "ram": 4}}"#;
    builder.add_alloc_set(&spec(set)).unwrap();
    let job = r#"{"name": "in", "user": "u", "priority": 200, "count": 3, "limit": {"cpu": 2, "ram": 2}, "alloc_set": "set"}"#;
    builder.add_job(&spec(job)).unwrap();
    let cell = builder.finish();
    let plan =
        place(&cell, Policy::judged("ahead", "", Arc::new(Ahead::default())), Accounting::Limits);
    // The alloc holds two of the three tasks, though the machines have room for all.
    assert_eq!((plan.assignments.len(), plan.pending.len()), (3, 1));
}

#[test]
fn cheap_victims_stay_within_their_disruption_budget() {
    let mut cell = cell(&[4], &[(100, 1, 2, false), (101, 1, 2, false), (102, 2, 1, false)]);
    let tasks: Vec<_> = cell.tasks().map(|it| it.0).collect();
    let hooks = Hooks::default()
        .victims(|_, _, tasks| tasks.iter().map(|it| f64::from(9 - it.job.0)).collect());
    let policy = Policy::by_name("best-fit").unwrap().with_hooks("mine", hooks).unwrap();
    let options = PassOptions {
        queue: policy.queue,
        policy,
        seed: 1,
        speed: Speed::default(),
        pending_limit: None,
    };
    for (budget, jobs) in [(None, [1, 1]), (Some(1), [0, 1])] {
        cell.jobs[1].max_disrupted = budget;
        let mut full = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
        tasks[..4].iter().for_each(|&task| full.place(task, 0));
        let plan = pass(&full, &tasks[4..], &options);
        assert_eq!(plan.assignments[0].victims.iter().map(|it| it.job.0).collect::<Vec<_>>(), jobs);
    }
}

#[test]
#[should_panic(expected = "returned 1 numbers for 2 tasks, from j0/0 on")]
fn a_wrong_answer_of_a_hook_names_the_task() {
    let policy = Policy::by_name("best-fit")
        .unwrap()
        .with_hooks("mine", Hooks::default().order(|_, _| vec![0.0]));
    place(&cell(&[4], &[(100, 1, 2, false)]), policy.unwrap(), Accounting::Limits);
}

#[test]
fn each_packing_gets_a_fresh_state() {
    let in_turn = Hooks::with_state(|| 0).score(|turn, _, _, rows| {
        *turn += 1;
        rows.iter().map(|&row| f64::from(row == (*turn - 1) % 3)).collect()
    });
    let policy = Policy::by_name("best-fit").unwrap().with_hooks("mine", in_turn.into()).unwrap();
    let cell = cell(&[8, 8, 8], &[(100, 1, 4, false)]);
    for _ in 0..2 {
        let plan = place(&cell, policy.clone(), Accounting::Limits);
        assert_eq!(plan.assignments.iter().map(|it| it.row).collect::<Vec<_>>(), [0, 1, 2, 0]);
    }
}

#[test]
#[should_panic(expected = "returned NaN for machine m0 (task j0/0): a finite number is needed")]
fn a_wrong_score_of_a_hook_names_machine_and_task() {
    let hooks = Hooks::default().score(|_, _, _| vec![f64::NAN]);
    let policy = Policy::by_name("best-fit").unwrap().with_hooks("mine", hooks);
    place(&cell(&[4], &[(100, 1, 2, false)]), policy.unwrap(), Accounting::Limits);
}
