//! A small workload in a replay and in a virtual cell, which runs the master's own code.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use borglet_agent::fake::{Behaviour, OnSigterm};
use cell::borglet::{ExitCause, Usage, WantedTask};
use cell::live::{Op, Settings, TaskStep, What};
use cell::spec::{JobSpec, MachineSpec};
use fauxmaster::checkpoint::Checkpoint;
use fauxmaster::live::virtual_cell::VirtualCell;
use fauxmaster::work::Work;
use replay::{Options, Paused, Watch, replay};
use scheduler::{Accounting, Policy};
use traces::ReadOptions;
use traces::events::{Happened, TaskEventKind};
use traces::history::{History, HistoryOptions};

/// Machines by cores and GiB, all different, so that best fit has no ties.
const MACHINES: [(u32, u32); 4] = [(8, 64), (6, 48), (4, 32), (3, 24)];

struct Job {
    at_s: u64,
    /// Priority in the cell and in the trace.
    priority: (u16, u8),
    cores: u32,
    gib: u32,
    count: u32,
    runs_s: u64,
}

const fn job(at_s: u64, priority: (u16, u8), size: (u32, u32), count: u32, runs_s: u64) -> Job {
    Job { at_s, priority, cores: size.0, gib: size.1, count, runs_s }
}

const BATCH: (u16, u8) = (104, 4);
const PRODUCTION: (u16, u8) = (200, 9);

/// The fourth job fits only if tasks of batch jobs are evicted, and the last one waits for an end.
const JOBS: [Job; 6] = [
    job(10, BATCH, (2, 16), 3, 300),
    job(20, PRODUCTION, (3, 8), 2, 60),
    job(30, BATCH, (1, 8), 5, 200),
    job(40, PRODUCTION, (5, 40), 1, 100),
    job(120, BATCH, (4, 8), 1, 50),
    job(130, BATCH, (8, 16), 1, 20),
];

/// A placement: the job's number, the task's index, and the machine's name.
type Placed = (usize, u32, String);

fn in_the_virtual_cell() -> Vec<Placed> {
    let machines = MACHINES.iter().enumerate().map(|(number, (cores, gib))| {
        let text = format!(r#"{{"name": "{number}", "cpu": {cores}, "ram": "{gib}GiB"}}"#);
        serde_json::from_str(&text).unwrap()
    });
    let machines: Vec<MachineSpec> = machines.collect();
    let behaviour = |task: &WantedTask| {
        let job = task.name.trim_start_matches('j').split('/').next().unwrap();
        Behaviour {
            start_up_ms: 0,
            runtime_ms: Some(JOBS[job.parse::<usize>().unwrap()].runs_s * 1000),
            exit: ExitCause::Finished,
            usage: Usage { cpu_milli: 0, ram_bytes: 0 },
            is_healthy: true,
            on_sigterm: OnSigterm::Ends { after_ms: 1 },
        }
    };
    let settings = Settings {
        policy: "best-fit".to_owned(),
        needs_quota: false,
        // Reservations stay at the limits, as in a replay by limits.
        reservation_hold_ms: 3_600_000,
        ..Settings::default()
    };
    let mut cell = VirtualCell::new(settings, &machines, "ann", 1, Box::new(behaviour)).unwrap();
    let begin_ms = cell.now_ms();
    for (number, job) in JOBS.iter().enumerate() {
        cell.advance(begin_ms + job.at_s * 1000);
        let Job { priority: (priority, _), cores, gib, count, .. } = job;
        let spec = format!(
            r#"{{"name": "j{number}", "user": "ann", "priority": {priority}, "count": {count},
                "limit": {{"cpu": {cores}, "ram": "{gib}GiB"}},
                "run": {{"command": ["true"], "restart": "never"}}}}"#
        );
        let spec: Box<JobSpec> = serde_json::from_str(&spec).unwrap();
        cell.ask(Op::Submit { spec, is_alloc_set: false }).unwrap();
    }
    cell.advance(begin_ms + 600_000);
    let placed = cell.events().iter().filter_map(|event| {
        let What::Task { job, task, machine, step: TaskStep::Scheduled, .. } = &event.what else {
            return None;
        };
        let job = job.trim_start_matches('j').parse().unwrap();
        Some((job, task.index, machines[machine.unwrap().index()].name.clone()))
    });
    placed.collect()
}

/// Writes the workload as a recording in which every task ran at once, wherever.
fn history() -> History {
    let folder = tempfile::tempdir().unwrap();
    let mut machines = String::new();
    for (number, (cores, gib)) in MACHINES.iter().enumerate() {
        let (cpu, ram) = (f64::from(*cores) / 32.0, f64::from(*gib) / 128.0);
        let _ = writeln!(machines, "0,{number},0,,{cpu},{ram}");
    }
    let mut rows: Vec<(u64, String)> = Vec::new();
    for (number, job) in JOBS.iter().enumerate() {
        let (cpu, ram) = (f64::from(job.cores) / 32.0, f64::from(job.gib) / 128.0);
        for index in 0..job.count {
            let begin_s = 600 + job.at_s;
            for (at_s, kind) in [(begin_s, 0), (begin_s, 1), (begin_s + job.runs_s, 4)] {
                let (at_us, priority) = (at_s * 1_000_000, job.priority.1);
                let row =
                    format!("{at_us},,{number},{index},0,{kind},ann,0,{priority},{cpu},{ram},0,0");
                rows.push((at_us, row));
            }
        }
    }
    rows.sort_by_key(|&(at_us, _)| at_us); // stable
    // A replay ends with the recording, so a job that nobody can place makes that longer.
    rows.push((0, "1300000000,,99,0,,0,ann,0,0,1,1,0,0".to_owned()));
    let tasks = rows.iter().fold(String::new(), |text, (_, row)| text + row + "\n");
    for (table, text) in [("machine_events", machines), ("task_events", tasks)] {
        std::fs::create_dir(folder.path().join(table)).unwrap();
        std::fs::write(folder.path().join(table).join("part-0.csv"), text).unwrap();
    }
    let trace = format!("google-2011:{}", folder.path().display());
    traces::history(&trace, ReadOptions::default(), HistoryOptions::default()).unwrap()
}

#[derive(Default)]
struct Placements {
    placed: Vec<Placed>,
}

impl Watch for Placements {
    fn happened(&mut self, event: Happened, history: &History) {
        if event.kind == TaskEventKind::Schedule {
            let key = history.lives[event.task as usize].key;
            let machine = history.cell.machine(event.machine.unwrap()).name.clone();
            self.placed.push((usize::try_from(key.job).unwrap(), key.index, machine));
        }
    }
}

#[test]
fn a_replay_places_as_the_master_does() {
    let history = history();
    let policy = Policy::by_name("best-fit").unwrap();
    let options = Options { pass_every_us: 0, ..Options::new(policy, Accounting::Limits) };
    let mut replayed = Placements::default();
    replay(&history, &options, &mut replayed).unwrap();
    let live = in_the_virtual_cell();
    assert_eq!(replayed.placed, live);
    // Some tasks were evicted and placed again, or the workload would show little.
    let mut times: BTreeMap<(usize, u32), u32> = BTreeMap::new();
    live.iter().for_each(|(job, task, _)| *times.entry((*job, *task)).or_default() += 1);
    assert!(times.values().any(|&times| times > 1), "{live:?}");
}

/// Saves the state of a replay whenever it may.
struct Saves(Checkpoint);

impl Watch for Saves {
    fn paused(&mut self, paused: &Paused) {
        self.0.write(paused).unwrap();
    }
}

#[test]
fn a_replay_goes_on_from_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state");
    let of = |policy: &str| Checkpoint::new(path.clone(), serde_json::json!({ "policy": policy }));
    let work = Work::new(history(), Some("synthetic:1".parse().unwrap()));
    let options = Options::new(Policy::by_name("best-fit").unwrap(), Accounting::Limits);
    assert!(of("best-fit").read().unwrap().is_none());
    let whole = work.replay(&options, &mut Saves(of("best-fit")), true, None).unwrap();
    let paused = of("best-fit").read().unwrap().unwrap();
    assert!(paused.now_us() > 0);
    let rest = work.replay(&options, &mut (), true, Some(paused)).unwrap();
    assert_eq!(rest, whole);
    let refusal = of("e-pvm").read().unwrap_err().to_string();
    assert!(refusal.contains("policy \"best-fit\" instead of \"e-pvm\""), "{refusal}");
    let bytes = std::fs::read(&path).unwrap();
    std::fs::write(&path, &bytes[..bytes.len() / 2]).unwrap();
    let refusal = of("best-fit").read().unwrap_err().to_string();
    assert!(refusal.contains("damaged"), "{refusal}");
    of("best-fit").remove().unwrap();
    assert!(!path.exists());
}

#[test]
fn a_long_queue_is_decided_alike_with_and_without_the_backlog() {
    let of = HistoryOptions { until_us: 3_600_000_000, ..HistoryOptions::default() };
    let mut work = Work::read("part:100:google-2011-4h", ReadOptions::default(), of).unwrap();
    let named = |name| Policy::by_name(name).unwrap();
    let mut sampling = named("best-fit");
    sampling.examine = scheduler::Examine::Relaxed { enough: 2 };
    for policy in [named("borg-hybrid"), sampling, named("random-fit"), named("nomad-binpack")] {
        for start in [replay::Start::Recorded, replay::Start::Empty] {
            work.scenario.start = start;
            let [with, without] = [true, false].map(|cache| {
                let mut options = Options::new(policy.clone(), Accounting::Limits);
                (options.speed.cache, options.warm_up_us) = (cache, 0);
                let mut seen = Placements::default();
                assert!(work.replay(&options, &mut seen, false, None).unwrap().tasks.waiting > 10);
                seen.placed
            });
            assert!(with == without, "{} from {start:?}", policy.name());
        }
    }
}
