//! Random histories: no task is lost, no machine is overfilled, and what a replay writes down can be
//! replayed.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use cell::live::estimate::Estimator;
use cell::{MachineId, TaskId};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use replay::{AfterEviction, Away, NeverRan, Options, Watch, replay};
use scheduler::own::{Hooks, View};
use scheduler::{Accounting, Policy};
use traces::ReadOptions;
use traces::events::{Happened, TableWriter, TaskEventKind};
use traces::history::{History, HistoryOptions};

const SECOND: u64 = 1_000_000;

/// The same cases on every run.
pub(crate) fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig { cases, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() }
}

/// Rows of the tables, as far as they are drawn.
#[derive(Clone, Debug)]
pub(crate) struct Drawn {
    /// For each machine its size, and when it leaves and comes back.
    pub(crate) machines: Vec<(u64, Option<(u64, u64)>)>,
    tasks: Vec<DrawnTask>,
}

#[derive(Clone, Debug)]
struct DrawnTask {
    job: u64,
    user: u64,
    priority: u8,
    size: u64,
    different_machines: bool,
    submitted_s: u64,
    /// Waiting time, running time and the code of the end, for each run.
    runs: Vec<(u64, u64, u8)>,
    /// Whether the task changes its size while it waits for the second time or runs.
    updated_s: Option<u64>,
}

pub(crate) fn drawn() -> impl Strategy<Value = Drawn> {
    drawn_of(24)
}

/// Draws fewer tasks than `count`.
pub(crate) fn drawn_of(count: usize) -> impl Strategy<Value = Drawn> {
    let outage = proptest::option::weighted(0.4, (600..900_u64, 1..300_u64));
    let run = (0..20_u64, 0..200_u64, 2..6_u8);
    let task = (
        (1..9_u64, 1..6_u64),
        prop_oneof![Just(0), 600..900_u64],
        prop::collection::vec(run, 0..4),
        proptest::option::weighted(0.2, 600..1000_u64),
    );
    let task = task.prop_map(|((job, size), submitted_s, runs, updated_s)| DrawnTask {
        job,
        // As in the trace, the tasks of a job have these in common.
        user: job % 3,
        priority: match job % 4 {
            0 => 0,
            1 => 1,
            2 => 4,
            _ => 9,
        },
        different_machines: job > 4,
        size,
        submitted_s,
        runs,
        updated_s,
    });
    let machine = (4..11_u64, outage);
    (prop::collection::vec(machine, 1..5), prop::collection::vec(task, 1..count))
        .prop_map(|(machines, tasks)| Drawn { machines, tasks })
}

impl Drawn {
    /// Writes the tables to a folder. Some of the rows contradict each other.
    pub(crate) fn write(&self, folder: &std::path::Path) {
        let mut rows: Vec<(u64, String)> = Vec::new();
        for (id, &(size, outage)) in (1..).zip(&self.machines) {
            let size = share(size);
            rows.push((0, format!("0,{id},0,p,{size},{size}")));
            if let Some((from, lasts)) = outage {
                rows.push((from, format!("{},{id},1,p,,", from * SECOND)));
                let back = from + lasts;
                rows.push((back, format!("{},{id},0,p,{size},{size}", back * SECOND)));
            }
        }
        save(folder, "machine_events", rows);
        // The trace needs a state from which it begins.
        let mut rows = vec![
            (0, "0,,99,99,1,0,u9,0,0,0.1,0.1,0,0".to_owned()),
            (0, "0,,99,99,1,1,u9,0,0,0.1,0.1,0,0".to_owned()),
        ];
        for (index, task) in (0..).zip(&self.tasks) {
            task.add_rows(index, self.machines.len() as u64, &mut rows);
        }
        save(folder, "task_events", rows);
        save(folder, "job_events", Vec::new());
    }
}

impl Drawn {
    /// Makes jobs 4 and 5 children of jobs 1 and 2, which have the same users: each child is killed a
    /// little after the last task of its parent has ended.
    pub(crate) fn relate(&self, folder: &std::path::Path) {
        let mut rows = Vec::new();
        let events = folder.join("task_events/part-0.csv");
        let mut events: Vec<(u64, String)> = std::fs::read_to_string(events)
            .unwrap()
            .lines()
            .map(|row| (row.split(',').next().unwrap().parse().unwrap(), row.to_owned()))
            .collect();
        for (parent, child, user) in [(1, 4, 1), (2, 5, 2)] {
            let end = |task: &DrawnTask| {
                let lengths = task.runs.iter().map(|&(waits, runs, _)| waits + runs);
                task.submitted_s.max(600) + lengths.sum::<u64>()
            };
            let of_parent = self.tasks.iter().filter(|task| task.job == parent);
            let Some(ended_s) = of_parent.map(end).max() else { continue };
            let at_us = ended_s * SECOND;
            rows.push((at_us, format!("{at_us},,{parent},4,u{user},0,,")));
            let killed_us = at_us + 9000;
            rows.push((killed_us, format!("{killed_us},,{child},5,u{user},0,,")));
            let children = self.tasks.iter().zip(0..).filter(|(task, _)| task.job == child);
            for (DrawnTask { priority, size, .. }, index) in children {
                let size = share(*size);
                let row = format!(
                    "{killed_us},,{child},{index},1,5,u{user},0,{priority},{size},{size},0,0"
                );
                events.push((killed_us, row));
            }
        }
        save(folder, "task_events", events);
        save(folder, "job_events", rows);
    }
}

impl DrawnTask {
    fn add_rows(&self, index: u64, machine_count: u64, rows: &mut Vec<(u64, String)>) {
        let Self { job, user, priority, size, different_machines, .. } = self;
        let mut add = |at_s: u64, machine: Option<u64>, kind: u8, size: u64| {
            let machine = machine.map_or(String::new(), |machine| machine.to_string());
            let (size, at_us) = (share(size), at_s * SECOND);
            let flag = u8::from(*different_machines);
            rows.push((
                at_s,
                format!(
                    "{at_us},,{job},{index},{machine},{kind},u{user},0,{priority},{size},{size},0,{flag}"
                ),
            ));
        };
        let mut now = self.submitted_s;
        add(now, None, 0, *size);
        for (number, &(waits, runs, end)) in (0..).zip(&self.runs) {
            let machine = Some((index + number) % machine_count + 1);
            now = if number == 0 && now == 0 { 0 } else { now.max(600) + waits };
            add(now, machine, 1, *size);
            now = now.max(600) + runs;
            add(now, machine, end, *size);
            add(now, None, 0, *size);
        }
        if let Some(at) = self.updated_s.filter(|&at| at > self.submitted_s) {
            add(at, None, 8, size + 1);
        }
    }
}

fn share(tenths: u64) -> String {
    format!("{}.{}", tenths / 10, tenths % 10)
}

pub(crate) fn save(folder: &std::path::Path, table: &str, mut rows: Vec<(u64, String)>) {
    rows.sort_by_key(|(at, _)| *at); // stable
    let mut text = String::new();
    for (_, row) in rows {
        let _ = writeln!(text, "{row}");
    }
    std::fs::create_dir_all(folder.join(table)).unwrap();
    std::fs::write(folder.join(table).join("part-0.csv"), text).unwrap();
}

pub(crate) fn read(folder: &std::path::Path) -> History {
    let trace = format!("google-2011:{}", folder.display());
    traces::history(&trace, ReadOptions { lenient: false }, HistoryOptions::default()).unwrap()
}

/// Checks that placements leave machines within their room, and writes everything down.
struct Checks {
    used: BTreeMap<MachineId, u64>,
    on: BTreeMap<TaskId, (MachineId, u64)>,
    tables: TableWriter,
    events: Vec<String>,
}

impl Watch for Checks {
    fn happened(&mut self, event: Happened, history: &History) {
        let Happened { time_us, task, id, kind, machine } = event;
        self.tables.write(event, history).unwrap();
        let key = history.lives[task as usize].key;
        let name = machine.map(|machine| &history.cell.machine(machine).name);
        self.events.push(format!("{time_us} {}/{} {kind:?} {name:?}", key.job, key.index));
        let first = TaskId { job: cell::JobId(0), position: key.index };
        let cpu = history.cell.task(id).limit.cpu.0;
        match kind {
            TaskEventKind::Schedule => {
                let machine = machine.expect("it was placed somewhere");
                let used = self.used.entry(machine).or_default();
                *used += cpu;
                let room = history.cell.machine(machine).capacity.cpu.0;
                assert!(time_us == 0 || *used <= room, "{event:?} overfills its machine");
                assert!(self.on.insert(first, (machine, cpu)).is_none(), "{event:?}: it runs");
            }
            TaskEventKind::UpdateRunning => {
                let (machine, before) = self.on[&first];
                *self.used.get_mut(&machine).unwrap() += cpu;
                *self.used.get_mut(&machine).unwrap() -= before;
                self.on.insert(first, (machine, cpu));
            }
            TaskEventKind::Submit | TaskEventKind::UpdatePending => {}
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => {
                if let Some((machine, cpu)) = self.on.remove(&first) {
                    *self.used.get_mut(&machine).unwrap() -= cpu;
                }
            }
        }
    }
}

/// Replays a history, writes what happens to a folder, and returns it.
fn run(history: &History, options: &Options, folder: &std::path::Path) -> Vec<String> {
    let mut checks = Checks {
        used: BTreeMap::new(),
        on: BTreeMap::new(),
        tables: TableWriter::create(folder, history).unwrap(),
        events: Vec::new(),
    };
    let report = replay(history, options, &mut checks).unwrap();
    assert_eq!(report.samples.last().unwrap().time_us, history.end_us);
    let Checks { tables, events, .. } = checks;
    tables.finish().unwrap();
    events
}

proptest! {
    #![proptest_config(seeded(200))]

    #[test]
    fn nothing_is_lost_or_overfilled_and_a_replay_can_be_replayed(
        drawn in drawn(),
        policy in prop::sample::select(vec!["borg-hybrid", "best-fit", "kube-default"]),
        pass_every_us in prop::sample::select(vec![0, SECOND, 7 * SECOND]),
        is_away in any::<bool>(),
        restarts in any::<bool>(),
    ) {
        let folder = tempfile::tempdir().unwrap();
        let (first, second, third) =
            (folder.path().join("1"), folder.path().join("2"), folder.path().join("3"));
        drawn.write(&first);
        let history = read(&first);
        let mut options = Options::new(Policy::by_name(policy).unwrap(), Accounting::Limits);
        options.pass_every_us = pass_every_us;
        options.sample_every_us = 60 * SECOND;
        options.away = is_away.then_some(Away { for_us: 20 * SECOND, every_us: 90 * SECOND });
        let events = run(&history, &options, &second);
        if restarts {
            options.after_eviction = AfterEviction::Restart;
            run(&history, &options, &third);
        } else {
            // Held tasks are left out of the tables; all others were offered to the policy.
            options.never_ran = NeverRan::Offer;
            let again = run(&read(&second), &options, &third);
            prop_assert_eq!(events, again);
        }
    }
}

proptest! {
    #![proptest_config(seeded(100))]

    #[test]
    fn nothing_is_lost_while_reservations_follow_usage(
        drawn in drawn(),
        search_steps in prop::option::of(1..50_u64),
        margin_permille in prop::sample::select(vec![0, 300]),
        policy in prop::sample::select(vec!["borg-hybrid", "kube-default"]),
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        let history = read(folder.path());
        let reclaim = Some(Estimator { hold_ms: 60_000, margin_permille });
        let policy = Policy::by_name(policy).unwrap();
        let options = Options { reclaim, search_steps, ..Options::new(policy, Accounting::Recorded) };
        // Losing a task would be an error.
        let report = replay(&history, &options, &mut ()).unwrap();
        prop_assert_eq!(&report, &replay(&history, &options, &mut ()).unwrap());
        prop_assert!(report.metrics.value("memory_shortages").is_some());
    }
}

#[test]
fn the_trace_s_own_table_of_usage_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    save(path, "machine_events", vec![(0, "0,1,0,p,0.5,0.5".to_owned())]);
    let mut tasks = Vec::new();
    let mut usage = Vec::new();
    for index in 0..2 {
        tasks.push((0, format!("0,,7,{index},1,0,ann,0,0,0.2,0.2,0,0")));
        tasks.push((0, format!("0,,7,{index},1,1,ann,0,0,0.2,0.2,0,0")));
        // In the second window both use more memory than the machine has, whatever their limits.
        for (window, memory) in [(2_u64, "0.1"), (3, "0.3"), (4, "0.1")] {
            let (from, to) = (window * 300 * SECOND, (window + 1) * 300 * SECOND);
            usage.push((from, format!("{from},{to},7,{index},1,0.1,{memory},,,,,,,,,,,,,")));
        }
    }
    tasks.push((1499, format!("{},,8,0,,0,ann,0,0,0.5,0.5,0,0", 1499 * SECOND)));
    save(path, "task_events", tasks);
    save(path, "task_usage", usage);
    let trace = format!("google-2011:{}", path.display());
    let shortages = |reads_usage| {
        let of = HistoryOptions { reads_usage, ..HistoryOptions::default() };
        let history = traces::history(&trace, ReadOptions::default(), of).unwrap();
        let reclaim = Some(Estimator { hold_ms: 60_000, margin_permille: 0 });
        let policy = Policy::by_name("best-fit").unwrap();
        let options =
            Options { reclaim, warm_up_us: 0, ..Options::new(policy, Accounting::Recorded) };
        replay(&history, &options, &mut ()).unwrap().metrics.value("memory_shortages")
    };
    assert_eq!((shortages(true), shortages(false)), (Some(1.0), Some(0.0)));
}

/// Returns a number from 0 to 9 for each task, which changes with the time.
pub(crate) fn noise(view: &View<'_>, tasks: &[TaskId]) -> Vec<f64> {
    let of =
        |it: &TaskId| scheduler::mix(view.now().to_bits() ^ u64::from(it.job.0 << 8 | it.position));
    tasks.iter().map(|it| (of(it) % 10) as f64).collect()
}

proptest! {
    #![proptest_config(seeded(100))]

    #[test]
    fn random_hooks_lose_nothing_and_overfill_nothing(drawn in drawn(), schedules in any::<bool>()) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        let mut hooks = Hooks::default()
            .order(noise)
            .admit(|view, tasks| noise(view, tasks).iter().map(|it| view.now() + it - 4.0).collect())
            .victims(|view, _, tasks| noise(view, tasks))
            .timer(Duration::from_secs(13), Duration::from_secs(1), |view| {
                let rows = (0..view.snapshot.machine_count()).map(Some).chain([None]);
                view.running().into_iter().rev().zip(rows.cycle()).collect()
            });
        if schedules {
            hooks = hooks.schedule(|round, jobs| {
                for &job in jobs.iter().chain(jobs) {
                    round.start(job);
                    round.protect(job);
                    round.reserve(job);
                }
            });
        }
        let policy = Policy::by_name("borg-hybrid").unwrap().with_hooks("random", hooks).unwrap();
        let (history, options) = (read(folder.path()), Options::new(policy, Accounting::Limits));
        let [first, second] = ["1", "2"].map(|name| run(&history, &options, &folder.path().join(name)));
        prop_assert_eq!(first, second);
    }
}

#[test]
fn a_timer_keeps_to_disruption_budgets() {
    let folder = tempfile::tempdir().unwrap();
    save(folder.path(), "machine_events", [1, 2].map(|id| (0, format!("0,{id},0,p,1,1"))).into());
    let rows = |index| {
        [(0, "", 0), (0, "1", 1), (700 * SECOND, "1", 4)]
            .map(|(at, on, kind)| (at, format!("{at},,1,{index},{on},{kind},u,0,9,0.1,0.1,0,0")))
    };
    save(folder.path(), "task_events", (0..3).flat_map(rows).collect());
    let mut history = read(folder.path());
    history.cell.jobs[0].max_disrupted = Some(2);
    let hooks = Hooks::default().timer(Duration::from_secs(650), Duration::ZERO, |view| {
        view.running().into_iter().map(|it| (it, Some(1))).collect()
    });
    let policy = Policy::by_name("best-fit").unwrap().with_hooks("drain", hooks).unwrap();
    let report = replay(
        &history,
        &Options { warm_up_us: 0, ..Options::new(policy, Accounting::Limits) },
        &mut (),
    )
    .unwrap();
    assert_eq!(report.metrics.value("migrations"), Some(2.0));
    let warning = report.warnings[0].to_string();
    assert!(warning.contains("conservation.rs, line") && warning.contains("disruption budget"));
}
