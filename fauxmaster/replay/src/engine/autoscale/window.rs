//! The end of a window of five minutes: what tasks used in it, and the order of what follows.
//!
//! The tasks that are there at the end stand for the whole window. A task's demand follows from the limits in the
//! trace, never from those in force: a program does not need less because it is given less.

use std::collections::BTreeMap;

use cell::{Band, MachineId};
use traces::history::TaskNumber;

use super::count::Count;
use super::figures::Sums;
use super::limits::Limits;
use crate::engine::Engine;
use crate::engine::tasks::Phase;

/// Tasks that are scaled together. A live job has one limit; a trace's job with several counts as several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobKey {
    id: u64,
    pub submitted: [u64; 2],
    pub kind: Kind,
}

/// The kind of a job, which decides what may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Tasks are tied to machines, and stay as submitted.
    Daemon,
    /// Tasks are in production, and any of them can take another's load.
    Service,
    /// Tasks are in production or above, and each has work of its own: controllers and gangs, for example.
    Fixed,
    /// Tasks are below production.
    Batch,
}

/// A running task in a window. Pairs are milli-cores and bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Running {
    pub number: TaskNumber,
    pub index: u32,
    pub on: MachineId,
    pub limit: [u64; 2],
    pub demand: [u64; 2],
}

impl Running {
    pub(super) fn used(&self) -> [u64; 2] {
        [0, 1].map(|resource| self.demand[resource].min(self.limit[resource]))
    }

    pub(super) fn is_starved(&self) -> bool {
        self.demand[1] > self.limit[1]
    }
}

/// A job in a window.
#[derive(Debug, Default)]
pub(super) struct Job {
    /// All tasks that have arrived and not ended for good.
    pub tasks: Vec<TaskNumber>,
    pub running: Vec<Running>,
    pub waiting: Vec<TaskNumber>,
    /// Tasks that scaling took away.
    pub spare: Vec<TaskNumber>,
    /// Demand for CPU that no running task takes.
    pub unplaced_milli_cpu: u64,
}

/// The memory of a replay from window to window.
#[derive(Debug, Default)]
pub(super) struct Pilot {
    counts: BTreeMap<JobKey, Count>,
    limits: BTreeMap<JobKey, Limits>,
    pub sums: Sums,
}

impl Pilot {
    /// Measures, decides and acts. The engine has to pause afterwards: its session still has the old limits.
    pub(super) fn close_window(&mut self, engine: &mut Engine<'_, '_>, submitted: &[[u64; 2]]) {
        engine.age_spares();
        let jobs = measure(engine, submitted);
        if engine.now_us > engine.warm_us() {
            self.sums.add(engine, &jobs);
        }
        let mut used = vec![[0; 2]; engine.tasks.len()];
        for (key, job) in &jobs {
            for task in &job.running {
                used[task.number as usize] = task.used();
                // Deaths at the submitted limit are among the trace's own failures already.
                if task.is_starved() && task.limit[1] < key.submitted[1] {
                    engine.starve(task.number);
                }
            }
        }
        engine.review_by(|_, number| used[number as usize]);
        self.set_counts(engine, &jobs);
        self.set_limits(engine, &jobs);
    }

    fn set_counts(&mut self, engine: &mut Engine<'_, '_>, jobs: &BTreeMap<JobKey, Job>) {
        let Some(rule) = engine.options.autoscaling.and_then(|it| it.scale) else { return };
        let mut before = std::mem::take(&mut self.counts);
        for (key, job) in jobs {
            if key.kind != Kind::Service || job.tasks.len() < 2 || key.submitted[0] == 0 {
                // An update or the end of its siblings can take a spare task out of a scaled job.
                engine.set_count(job, job.tasks.len());
                continue;
            }
            let now_ms = engine.now_ms();
            let mut count = before.remove(key).unwrap_or_else(|| Count::new(rule, now_ms, job));
            engine.set_count(job, count.decide(now_ms, key, job) as usize);
            self.counts.insert(*key, count);
        }
    }

    fn set_limits(&mut self, engine: &mut Engine<'_, '_>, jobs: &BTreeMap<JobKey, Job>) {
        let Some(rule) = engine.options.autoscaling.and_then(|it| it.limits) else { return };
        self.limits.retain(|key, _| jobs.contains_key(key));
        let machines = &engine.history.cell.machines;
        let largest = machines.iter().fold([0; 2], |[cpu, ram], machine| {
            [machine.capacity.cpu.0.max(cpu), machine.capacity.ram.0.max(ram)]
        });
        let mut free: Vec<_> =
            (0..machines.len()).map(|row| engine.session.snapshot().free(row)).collect();
        for (key, job) in jobs.iter().filter(|(key, _)| key.kind != Kind::Daemon) {
            let limits = self.limits.entry(*key).or_insert_with(|| Limits::new(rule, key));
            let mut limit = limits.decide(key, &job.running, largest);
            // The count aims at a share of the CPU limit, so the two rules would chase each other.
            if self.counts.contains_key(key) {
                limit[0] = key.submitted[0];
            }
            job.tasks.iter().for_each(|&number| engine.set_limit(number, limit, &mut free));
        }
    }
}

/// Returns the jobs with what their tasks wanted in the five minutes up to now.
fn measure(engine: &Engine<'_, '_>, submitted: &[[u64; 2]]) -> BTreeMap<JobKey, Job> {
    let mut jobs: BTreeMap<JobKey, Job> = BTreeMap::new();
    for (number, task) in (0..).zip(&engine.tasks) {
        if matches!(task.phase, Phase::Absent | Phase::Held | Phase::Stranded { .. } | Phase::Gone)
        {
            continue;
        }
        let key = engine.history.lives[number as usize].key;
        let submitted = submitted[task.version as usize];
        let job = jobs
            .entry(JobKey { id: key.job, submitted, kind: kind_of(engine, number) })
            .or_default();
        job.tasks.push(number);
        let demand = engine.demand_of(number, submitted, engine.now_us - 1);
        if let Phase::Running { on, .. } = task.phase {
            let limit = engine.limit_of(number);
            job.running.push(Running { number, index: key.index, on, limit, demand });
        } else if task.is_spare || task.phase != Phase::Between {
            let others = if task.is_spare { &mut job.spare } else { &mut job.waiting };
            others.push(number);
            job.unplaced_milli_cpu += demand[0];
        }
    }
    for (_, job) in jobs.iter_mut().filter(|(key, _)| key.kind == Kind::Service) {
        // Each task takes its part of what is left, so that rounding loses nothing.
        for (before_count, task) in job.running.iter_mut().enumerate().rev() {
            let part = job.unplaced_milli_cpu / (before_count as u64 + 1);
            task.demand[0] += part;
            job.unplaced_milli_cpu -= part;
        }
    }
    jobs
}

fn kind_of(engine: &Engine<'_, '_>, number: TaskNumber) -> Kind {
    let task = &engine.tasks[number as usize];
    let has_own_work = || {
        engine.history.gangs
            || engine.history.lives[number as usize].parent_in.is_some()
            || engine.children.contains_key(&number)
    };
    if task.home.is_some() {
        Kind::Daemon
    } else if task.band == Band::Production && !has_own_work() {
        Kind::Service
    } else if task.band.is_prod() {
        Kind::Fixed
    } else {
        Kind::Batch
    }
}
