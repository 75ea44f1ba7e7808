//! Random workloads in a replay and in a virtual cell, which runs the master's own `Core`.
//!
//! Both have to run the same tasks on the same machines between any two events. The two break ties by
//! different random numbers, so workloads have either one machine, or machines and priorities that
//! all differ. The replay has the master's rules; `docs/reference/validation.md` lists the differences that are left.

use std::collections::BTreeMap;

use borglet_agent::fake::{Behaviour, OnSigterm};
use cell::MachineId;
use cell::borglet::{ExitCause, Usage, WantedTask};
use cell::live::estimate::Estimator;
use cell::live::{Op, Settings, TaskStep, What};
use cell::queue::QueueSettings;
use fauxmaster::live::virtual_cell::VirtualCell;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use replay::{AfterEviction, Options, Report, Scenario, Watch, Whole};
use scheduler::queue::DISCIPLINES;
use scheduler::{Accounting, Policy, QueueOrder};
use serde_json::{from_value, json};
use traces::events::{Happened, TaskEventKind, priority};
use traces::history::{History, HistoryOptions};

use crate::tables::{Job, Site};

#[derive(Debug, Default)]
struct Workload {
    policy: &'static str,
    machines: Vec<(f64, f64)>,
    jobs: Vec<Job>,
    /// When a machine is lost, and which.
    loss: Option<(u64, u32)>,
    /// With reclamation: when tasks go from using one core to using two.
    rise_s: Option<u64>,
    /// Times at which the two are compared, unless something happens just then.
    checks_s: Vec<u64>,
    /// Under a discipline all jobs are gangs, and ask for 50 s more than they need.
    queue: QueueSettings,
    /// Time that a victim takes to stop.
    grace_s: u64,
}

/// Starts on a machine, and ends: the time in seconds, the job and the index.
#[derive(Debug, Default)]
struct Moves(Vec<(u64, (u64, u32), Option<MachineId>)>);

impl Moves {
    fn running_at(&self, at_s: u64) -> BTreeMap<(u64, u32), MachineId> {
        let last: BTreeMap<_, _> =
            self.0.iter().filter(|it| it.0 <= at_s).map(|it| (it.1, it.2)).collect();
        last.into_iter().filter_map(|(task, on)| Some((task, on?))).collect()
    }
}

impl Watch for Moves {
    fn happened(&mut self, event: Happened, history: &History) {
        let key = history.lives[event.task as usize].key;
        let on = event.machine.filter(|_| event.kind == TaskEventKind::Schedule);
        self.0.push((event.time_us / 1_000_000, (key.job, key.index), on));
    }
}

const fn usage(cpu_milli: u64) -> Usage {
    Usage { cpu_milli, ram_bytes: 1 << 30 }
}

impl Workload {
    fn end_s(&self) -> u64 {
        *self.checks_s.last().unwrap()
    }

    fn replayed(&self) -> (Moves, Report) {
        let site = Site::google(&self.machines, &self.jobs);
        if let Some((at_s, machine)) = self.loss {
            site.write("machine_events/part-1.csv", [format!("{at_s}000000,{machine},1,,,")]);
        }
        if let Some(rise_s) = self.rise_s {
            let tasks = || {
                self.jobs
                    .iter()
                    .enumerate()
                    .flat_map(|(id, job)| (0..job.count).map(move |at| (id, at)))
            };
            let rows = (600..self.end_s()).step_by(300).flat_map(|at_s| {
                let cpu = if at_s < rise_s { 1.0 / 32.0 } else { 2.0 / 32.0 };
                tasks().map(move |(id, at)| {
                    format!("{at_s}000000,0,{id},{at},0,{cpu},0.0078125{}", ",0".repeat(13))
                })
            });
            site.write("task_usage/part-0.csv", rows);
        }
        let of = HistoryOptions { reads_usage: true, ..HistoryOptions::default() };
        let mut history = traces::history(&site.trace, Default::default(), of).unwrap();
        history.end_us = self.end_s() * 1_000_000;
        let options = Options {
            warm_up_us: 0,
            pass_every_us: 0,
            queue: QueueOrder::RoundRobin,
            after_eviction: AfterEviction::Restart,
            reclaim: self.rise_s.map(|_| Estimator { hold_ms: 300_000, margin_permille: 0 }),
            ..Options::new(Policy::by_name(self.policy).unwrap(), Accounting::Recorded)
        };
        let mut moves = Moves::default();
        let mut scenario = Scenario {
            has_master_rules: true,
            has_rules_6: true,
            grace_us: self.grace_s * 1_000_000,
            ..Scenario::default()
        };
        scenario.queueing.settings = self.queue.clone();
        history.gangs = self.queue.discipline.is_some();
        let requested = (0..)
            .zip(&self.jobs)
            .filter_map(|(id, job)| Some((id, (job.runs_s? + 50) * 1_000_000)));
        history.requested_us = requested.collect::<BTreeMap<_, _>>().into();
        let whole = &mut Whole { history: &history, pause_every_us: None };
        let report =
            replay::replay_in_stretches(whole, &options, &scenario, &mut moves, None).unwrap();
        (moves, report)
    }

    fn cell(&self) -> VirtualCell {
        let machines = self.machines.iter().enumerate().map(|(id, (cores, gib))| {
            from_value(json!({ "name": id.to_string(), "cpu": cores, "ram": format!("{gib}GiB") }))
                .unwrap()
        });
        let (jobs, after_ms) = (self.jobs.clone(), 1 + self.grace_s * 1000);
        let behaviour = move |task: &WantedTask| Behaviour {
            start_up_ms: 0,
            runtime_ms: jobs[task.name.split('/').next().unwrap().parse::<usize>().unwrap()]
                .runs_s
                .map(|s| s * 1000),
            exit: ExitCause::Finished,
            usage: usage(1000),
            is_healthy: true,
            on_sigterm: OnSigterm::Ends { after_ms },
        };
        // Estimates decay in whole milli-cores, so they stop short of the usage if polls are frequent.
        let poll_interval_ms = self.rise_s.map_or(500, |_| 20_000);
        let settings = Settings {
            policy: self.policy.to_owned(),
            admins: vec!["ann".to_owned()],
            needs_quota: false,
            poll_interval_ms,
            silent_after_ms: 3 * poll_interval_ms,
            reservation_hold_ms: self.rise_s.map_or(86_400_000, |_| 300_000),
            reservation_margin_permille: 0,
            ..Settings::default()
        };
        VirtualCell::new(settings, &machines.collect::<Vec<_>>(), "ann", 1, Box::new(behaviour))
            .unwrap()
    }

    fn live(&self) -> Moves {
        let (mut cell, mut moves) = (self.cell(), Moves::default());
        cell.adopt_newest_rules();
        cell.ask(Op::ConfigureQueue(self.queue.clone())).unwrap();
        let has_gangs = self.queue.discipline.is_some();
        let (begin_ms, mut seen) = (cell.now_ms(), 0);
        for now_s in 600..=self.end_s() {
            for (id, job) in self.jobs.iter().enumerate().filter(|(_, job)| job.at_s == now_s) {
                let spec = json!({
                    "name": id.to_string(), "user": job.user, "priority": priority(job.priority).get(),
                    "count": job.count, "limit": { "cpu": job.cores, "ram": format!("{}GiB", job.gib) },
                    "run": { "command": ["true"], "restart": "never", "gang": has_gangs,
                        "time_limit_seconds": job.runs_s.map(|it| it + 50) },
                });
                cell.ask(Op::Submit { spec: from_value(spec).unwrap(), is_alloc_set: false })
                    .unwrap();
            }
            if let Some((_, machine)) = self.loss.filter(|it| it.0 == now_s) {
                cell.disconnect(MachineId(machine));
            }
            if self.rise_s == Some(now_s) {
                cell.report_usage(usage(2000));
            }
            cell.advance(begin_ms + (now_s - 599) * 1000);
            for event in &cell.events()[std::mem::replace(&mut seen, cell.events().len())..] {
                if let What::Task { job, task, machine, step, .. } = &event.what
                    && matches!(
                        step,
                        TaskStep::Started
                            | TaskStep::Notified(_)
                            | TaskStep::Evicted(_)
                            | TaskStep::Died(_)
                            | TaskStep::Unassigned
                    )
                {
                    let on = machine.filter(|_| *step == TaskStep::Started);
                    moves.0.push((now_s, (job.parse().unwrap(), task.index), on));
                }
            }
        }
        moves
    }
}

/// Compares the workloads of some seeds, and returns the reports of their replays.
fn compare(seed_count: u64, draw: impl Fn(&mut ChaCha8Rng) -> Workload) -> Vec<Report> {
    let mut reports = Vec::new();
    for (seed, policy) in
        (0..seed_count).zip(["borg-hybrid", "best-fit", "e-pvm"].into_iter().cycle())
    {
        let workload = Workload { policy, ..draw(&mut ChaCha8Rng::seed_from_u64(seed)) };
        let ((replayed, report), live) = (workload.replayed(), workload.live());
        // The master needs a moment to hear of an end or of a loss.
        let is_calm = |&&at_s: &&u64| replayed.0.iter().all(|it| !(it.0..it.0 + 4).contains(&at_s));
        for &at_s in workload.checks_s.iter().filter(is_calm) {
            let [ours, theirs] = [&replayed, &live].map(|moves| moves.running_at(at_s));
            assert_eq!(
                ours, theirs,
                "seed {seed} at {at_s} s: {workload:?}\n{replayed:?}\n{live:?}"
            );
        }
        reports.push(report);
    }
    reports
}

fn preemptions(report: &Report) -> f64 {
    report.metrics.value("preemptions").unwrap()
}

/// Makes endless jobs that arrive 20 s apart.
fn jobs(count: u64, mut change: impl FnMut(Job) -> Job) -> Vec<Job> {
    (0..count).map(|at| change(Job { runs_s: None, ..Job::new(620 + 20 * at, 0, 2.0) })).collect()
}

#[test]
fn placements_and_preemptions_agree_when_a_machine_is_lost() {
    let reports = compare(60, |random| {
        let mut priorities: Vec<u8> = (0..=10).collect();
        priorities.shuffle(random);
        Workload {
            machines: vec![(8.25, 61.0), (6.5, 47.0), (7.75, 37.0), (5.125, 29.0)],
            jobs: jobs(11, |job| Job {
                priority: priorities.pop().unwrap(),
                cores: random.random_range(1..=5).into(),
                gib: random.random_range(1..=20).into(),
                ..job
            }),
            loss: Some((650 + 20 * random.random_range(0..8), random.random_range(0..4))),
            checks_s: (600..860).collect(),
            ..Workload::default()
        }
    });
    assert!(reports.iter().any(|report| preemptions(report) > 0.0
        && report.bands.iter().any(|band| band.machine_removed > 0)));
}

#[test]
fn users_take_the_same_turns_when_a_large_task_ends() {
    let reports = compare(30, |random| {
        let mut jobs = jobs(8, |job| Job {
            user: ["ann", "ben", "cid"][random.random_range(0..3)],
            priority: u8::from(job.at_s < 660),
            count: random.random_range(1..=4),
            cores: random.random_range(1..=3).into(),
            ..job
        });
        jobs[0] = Job { priority: 9, ..Job::new(610, 180, 12.0) };
        Workload {
            machines: vec![(16.0, 64.0)],
            jobs,
            checks_s: (600..820).collect(),
            ..Workload::default()
        }
    });
    assert!(reports.iter().flat_map(|report| &report.bands).any(|band| band.finished > 0));
}

#[test]
fn victims_stop_in_the_same_time_and_come_back_in_the_same_order() {
    // One task runs at a time, so that the choice of victims has no ties.
    let reports = compare(30, |random| {
        let jobs = (0..10).map(|at: u32| Job {
            user: ["ann", "ben"][random.random_range(0..2)],
            priority: if at % 3 == 2 { 9 } else { 0 },
            ..Job::new(
                620 + 100 * u64::from(at),
                100 * random.random_range(1..5) + 37,
                2.0 + f64::from(at) / 8.0,
            )
        });
        Workload {
            machines: vec![(4.0, 64.0)],
            jobs: jobs.collect(),
            grace_s: 8,
            checks_s: (600..2400).collect(),
            ..Workload::default()
        }
    });
    assert!(reports.iter().map(preemptions).sum::<f64>() > 20.0);
}

#[test]
fn reclaimed_room_goes_to_the_same_tasks_and_is_taken_from_the_same() {
    // The master leaves a reservation up to 5 % of its limit too high, for which the machine has slack.
    let reports = compare(6, |random| Workload {
        machines: vec![(8.875, 64.0)],
        jobs: jobs(6, |job| Job {
            priority: u8::from(job.at_s < 660),
            count: random.random_range(1..=3),
            ..job
        }),
        rise_s: Some(5100),
        checks_s: vec![800, 5000, 5500],
        ..Workload::default()
    });
    assert!(reports.iter().flat_map(|report| &report.bands).any(|band| band.out_of_room > 0));
}

#[test]
fn disciplines_start_the_same_jobs() {
    // The cycles of Slurm's backfilling follow the clock, which the two do not share.
    let disciplines = DISCIPLINES.iter().filter(|it| it.name != "slurm");
    for (seed, discipline) in (0..30).zip(disciplines.cycle()) {
        // Each pass reorders its queues, and the master makes one every second.
        if discipline.name == "tiresias-nsdi" {
            continue;
        }
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        // The master hears of an end a moment late, so no job arrives, ends or changes its rank near another event.
        let jobs = (0..9).map(|at| Job {
            user: ["ann", "ben", "cid"][random.random_range(0..3)],
            count: random.random_range(1..=3),
            ..Job::new(
                620 + 100 * at,
                300 * random.random_range(1..5) + 13 + 7 * at,
                random.random_range(1..=2).into(),
            )
        });
        let mut queue = QueueSettings::default();
        queue.discipline = Some(discipline.name.to_owned());
        queue.thresholds_ms = vec![1_000_000];
        let jobs = jobs.collect();
        let workload = Workload {
            policy: "best-fit",
            machines: vec![(6.0, 64.0)],
            jobs,
            queue,
            checks_s: vec![4000],
            ..Workload::default()
        };
        let order = |moves: Moves| {
            let mut starts: Vec<_> = moves
                .0
                .iter()
                .filter(|it| it.1.1 == 0 && it.2.is_some())
                .map(|it| (it.1.0, it.0))
                .collect();
            starts.sort_unstable();
            starts
        };
        let (replayed, live) = (order(workload.replayed().0), order(workload.live()));
        let is_same = |(a, b): (&(u64, u64), &(u64, u64))| a.0 == b.0 && a.1.abs_diff(b.1) <= 10;
        let early = replayed.iter().filter(|it| it.1 < 3900);
        assert!(
            early.clone().count() > 3
                && early.clone().count() == live.iter().filter(|it| it.1 < 3900).count()
                && early.zip(live.iter().filter(|it| it.1 < 3900)).all(is_same),
            "seed {seed}, {}: {:?}\n{replayed:?}\n{live:?}",
            discipline.name,
            workload.jobs
        );
    }
}
