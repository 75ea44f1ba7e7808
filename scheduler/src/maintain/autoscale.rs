//! The autoscaler as a stage: what it is told about jobs, and which of them it changes.

use std::collections::BTreeMap;

use cell::MachineId;
use serde::{Deserialize, Serialize};

use super::Maintain;
use super::count::{Count, CountRule};
use super::limits::{LimitRule, Limits};
use crate::stage::TaskNumber;
use crate::state::snapshot::Snapshot;

/// The rules for the number of a service's tasks, and for limits.
pub type Rules = (Option<CountRule>, Option<LimitRule>);

/// Tasks that are scaled together. A live job has one limit; a trace's job with several counts as several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JobKey {
    /// The owner's id of the job.
    pub id: u64,
    /// The limits in the trace.
    pub submitted: [u64; 2],
    /// Its kind.
    pub kind: JobKind,
}

/// The kind of a job, which decides what may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum JobKind {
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
pub struct TaskUse {
    /// The owner's number.
    pub number: TaskNumber,
    /// Its index in the job.
    pub index: u32,
    /// Its machine.
    pub on: MachineId,
    /// The limits in force.
    pub limit: [u64; 2],
    /// What it wanted.
    pub demand: [u64; 2],
}

impl TaskUse {
    /// Returns what it got.
    #[must_use]
    pub fn used(&self) -> [u64; 2] {
        [0, 1].map(|resource| self.demand[resource].min(self.limit[resource]))
    }

    /// Whether it wanted more memory than its limit.
    #[must_use]
    pub fn is_starved(&self) -> bool {
        self.demand[1] > self.limit[1]
    }
}

/// A job in a window.
#[derive(Debug, Default)]
pub struct JobUse {
    /// All tasks that have arrived and not ended for good.
    pub tasks: Vec<TaskNumber>,
    /// Those that run.
    pub running: Vec<TaskUse>,
    /// Those that wait for a place.
    pub waiting: Vec<TaskNumber>,
    /// Tasks that scaling took away.
    pub spare: Vec<TaskNumber>,
    /// Demand for CPU that no running task takes.
    pub unplaced_milli_cpu: u64,
}

/// What a job should have; `None` leaves it as it is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Size {
    /// Number of tasks that run or wait.
    pub count: Option<usize>,
    /// Milli-cores and bytes of each.
    pub limit: Option<[u64; 2]>,
}

/// The rules, and what they remember of each job. It is part of the checkpoints of replays.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Autoscaler {
    rules: Rules,
    /// Sorted by the key.
    jobs: Vec<(JobKey, Option<Count>, Option<Limits>)>,
}

impl Autoscaler {
    pub(crate) fn new(rules: Rules) -> Self {
        Self { rules, jobs: Vec::new() }
    }
}

impl Maintain for Autoscaler {
    fn sizes(
        &mut self,
        snapshot: &Snapshot<'_>,
        jobs: &BTreeMap<JobKey, JobUse>,
        now_ms: u64,
    ) -> Vec<(JobKey, Size)> {
        let largest = snapshot.cell.machines.iter().fold([0; 2], |[cpu, ram], machine| {
            [machine.capacity.cpu.0.max(cpu), machine.capacity.ram.0.max(ram)]
        });
        let mut before = std::mem::take(&mut self.jobs).into_iter().peekable();
        let mut sizes = Vec::with_capacity(jobs.len());
        for (key, job) in jobs {
            while before.next_if(|it| it.0 < *key).is_some() {}
            let (_, count, limits) =
                before.next_if(|it| it.0 == *key).unwrap_or((*key, None, None));
            let scales =
                key.kind == JobKind::Service && job.tasks.len() > 1 && key.submitted[0] > 0;
            let rule = self.rules.0.filter(|_| scales);
            let mut count = rule.map(|rule| count.unwrap_or_else(|| Count::new(rule, now_ms, job)));
            let rule = self.rules.1.filter(|_| key.kind != JobKind::Daemon);
            let mut limits = rule.map(|rule| limits.unwrap_or_else(|| Limits::new(rule, key)));
            let mut size = Size {
                // An update or the end of its siblings can take a spare task out of a scaled job.
                count: self.rules.0.map(|_| job.tasks.len()),
                limit: limits.as_mut().map(|it| it.decide(key, &job.running, largest)),
            };
            if let Some(count) = &mut count {
                size.count = Some(count.decide(now_ms, key, job) as usize);
                // The count aims at a share of the CPU limit, so the two rules would chase each other.
                size.limit.iter_mut().for_each(|limit| limit[0] = key.submitted[0]);
            }
            sizes.push((*key, size));
            self.jobs.push((*key, count, limits));
        }
        sizes
    }

    fn autoscaler(&self) -> Option<&Autoscaler> {
        Some(self)
    }
}
