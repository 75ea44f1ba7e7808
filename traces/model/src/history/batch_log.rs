//! What the log of a batch system tells beside the workload.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use cell::JobId;
use cell::queue::{Rack, SlurmSettings};
use serde::{Deserialize, Serialize};
use warnings::Note;

use crate::extra_columns::ExtraColumns;
use crate::history::{Decision, DecisionKind, History};
use crate::keys::{TaskKey, original_job};
use crate::speeds::{Profile, WorkUnit};
use crate::usage::curves::TaskRange;

/// The recorded schedule, the accounts and the scheduler's settings. Jobs are named by their ids in the history.
///
/// The workload of `--events` stores it, so a new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchLog {
    /// When jobs started, by ascending id. Whatever changes the load empties it.
    pub starts: Arc<[Start]>,
    /// The names of the accounts; empty if the log has none.
    pub accounts: Arc<[String]>,
    /// The position there of each job's account.
    pub account_of: Arc<BTreeMap<u64, u32>>,
    /// The settings of `--slurm-conf`.
    pub slurm: Option<Arc<SlurmSettings>>,
    /// How each job queued, if it ran in a live cell.
    #[serde(default)]
    pub terms: Arc<BTreeMap<u64, JobTerms>>,
    /// The time and the task of each recorded eviction that cost work, ascending, with that work. No act contains it.
    #[serde(default)]
    pub losses: Arc<[(u64, TaskKey, u64)]>,
    /// Whether jobs arrive when they were submitted, also those that then waited for others.
    #[serde(default)]
    pub has_early_submissions: bool,
    /// The names of the kinds of jobs, of which the first is empty; none if no job has a profile.
    #[serde(default)]
    pub kinds: Arc<[String]>,
    /// The profiles of the jobs that have one.
    #[serde(default)]
    pub profiles: Arc<BTreeMap<u64, Profile>>,
    /// Microseconds from 1970 to the 0 of the trace's clock; 0 if it has no dates.
    #[serde(default)]
    pub origin_us: u64,
    /// The ids of the jobs that the trace calls services.
    #[serde(default)]
    pub services: Arc<BTreeSet<u64>>,
    /// The rows of a job table that belong to services, if the table has ids.
    #[serde(default)]
    pub service_rows: Arc<[ServiceRow]>,
    /// The rows of a job table whose tasks the reader has divided among machines, by their first task.
    #[serde(default)]
    pub divided_rows: Arc<[DividedRow]>,
    /// The pods of a recording that replaced a victim, and so are the victim's task. They are sorted by task, then by time.
    #[serde(default)]
    pub replacement_pods: Arc<[ReplacementPod]>,
    /// The starts that say when jobs' usage was measured, by ascending id, unless `starts` do. They need not make a schedule,
    /// and a wait counts from when the job would have started if nobody had waited.
    #[serde(default)]
    pub loose_starts: Arc<[Start]>,
    /// The same for the pods of a recording that end by themselves, by ascending task.
    #[serde(default)]
    pub pod_starts: Arc<[PodStart]>,
    /// The [machines without attributes](History::bare_rows). A history that is written to a file has none.
    #[serde(skip)]
    pub bare_rows: Arc<[Range<usize>]>,
    /// The extra columns of a job table. A history that is written to a file has none.
    #[serde(skip)]
    pub extra_columns: Arc<ExtraColumns>,
}

/// The tasks that one row of a job table adds to its service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRow {
    /// The id in the row.
    pub id: String,
    /// The tasks of the row.
    pub tasks: TaskRange,
}

/// A row of a job table in which one stated task has become several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DividedRow {
    /// The parts of all tasks of the row.
    pub tasks: TaskRange,
    /// The number of parts of one stated task.
    pub part_count: u64,
    /// The CPU that those parts request together.
    pub milli_cpu: u64,
    /// The memory that those parts request together.
    pub bytes: u64,
}

/// A later pod of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacementPod {
    /// The task.
    pub task: TaskKey,
    /// The pod's name, without its namespace.
    pub name: String,
}

/// The first recorded start of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodStart {
    /// The task.
    pub task: TaskKey,
    /// The start.
    pub start: Start,
}

/// How a job of a live cell queues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobTerms {
    /// Whether its tasks form a gang.
    pub is_gang: bool,
    /// Number of these that is enough to start; `None`: all.
    pub gang_min: Option<u32>,
    /// The gang's wish for one rack.
    pub gang_rack: Option<Rack>,
    /// Whether it passes by a discipline's queue.
    pub is_service: bool,
}

/// The recorded start of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// The job's id.
    pub job: u64,
    /// The time on the trace's clock.
    pub at_us: u64,
    /// The time since it entered the queue.
    pub waited_us: u64,
}

impl Start {
    /// Makes the start of a job at `at_us`, after it has waited for `waited_us`.
    #[must_use]
    pub const fn new(job: u64, at_us: u64, waited_us: u64) -> Self {
        Self { job, at_us, waited_us }
    }
}

impl BatchLog {
    /// Returns the recorded start of a job.
    #[must_use]
    pub fn start_of(&self, job: u64) -> Option<&Start> {
        self.starts.binary_search_by_key(&job, |it| it.job).ok().map(|at| &self.starts[at])
    }

    /// Returns the recorded start of a task, even if the starts make no schedule.
    #[must_use]
    pub fn any_start_of(&self, task: TaskKey) -> Option<&Start> {
        if let Ok(position) = self.pod_starts.binary_search_by_key(&task, |pod| pod.task) {
            return Some(&self.pod_starts[position].start);
        }
        match self.loose_starts.binary_search_by_key(&task.job, |start| start.job) {
            Ok(position) => Some(&self.loose_starts[position]),
            Err(_) => self.start_of(task.job),
        }
    }

    /// Gives up the recorded schedule, while a trace is read.
    pub fn loosen_starts(&mut self) {
        let starts = std::mem::take(&mut self.starts);
        if self.loose_starts.is_empty() {
            self.loose_starts = starts;
        }
    }

    /// Returns the row of a task that is a part of a divided one.
    #[must_use]
    pub fn divided_row_of(&self, task: TaskKey) -> Option<&DividedRow> {
        let next = self.divided_rows.partition_point(|row| row.tasks.first <= task);
        self.divided_rows[..next].last().filter(|row| row.tasks.contains(task))
    }

    /// Iterates over the names of a task's later pods.
    pub fn replacement_pods_of(&self, task: TaskKey) -> impl Iterator<Item = &str> {
        let first = self.replacement_pods.partition_point(|pod| pod.task < task);
        let own = self.replacement_pods[first..].iter().take_while(move |pod| pod.task == task);
        own.map(|pod| &*pod.name)
    }

    /// Returns the work that a recorded eviction cost, if the trace tells it.
    #[must_use]
    pub fn lost_us(&self, time_us: u64, task: TaskKey) -> Option<u64> {
        let at = self.losses.binary_search_by_key(&(time_us, task), |it| (it.0, it.1)).ok()?;
        Some(self.losses[at].2)
    }

    /// Whether a stored one is as a reader makes it.
    pub fn is_sound(&self) -> bool {
        let is_in_range = |it: &Arc<SlurmSettings>| {
            let times = [it.age_ms_max, it.half_life_ms, it.window_ms];
            times.into_iter().chain(it.backfill_every_ms).all(|ms| (1..1 << 60).contains(&ms))
        };
        let of_pods = self.pod_starts.iter().map(|pod| &pod.start);
        let mut starts = self.starts.iter().chain(self.loose_starts.iter()).chain(of_pods);
        self.starts.is_sorted_by_key(|it| it.job)
            && starts.all(|it| it.at_us.max(it.waited_us) < 1 << 56)
            && self.account_of.values().all(|&at| (at as usize) < self.accounts.len())
            && self.losses.iter().all(|it| it.2 < 1 << 56)
            && self.profiles.values().all(|it| (it.kind as usize) < self.kinds.len())
            && self
                .profiles
                .values()
                .filter_map(|it| it.task_counts)
                .all(|it| it[0] > 0 && it.is_sorted())
            && self.slurm.iter().all(is_in_range)
    }

    /// Takes the starts of a log with so many jobs that ran, unless it lacks those of more than a tenth. Our choice.
    /// Returns what to tell the user if it has some and lacks others.
    pub fn set_starts(&mut self, mut starts: Vec<Start>, ran_count: usize) -> Option<Note> {
        let (count, is_enough) = (starts.len(), starts.len() * 10 >= ran_count * 9);
        starts.sort_unstable_by_key(|it| it.job);
        self.starts = starts.into();
        if !is_enough {
            self.loosen_starts();
        }
        (1..ran_count).contains(&count).then(|| Note::MissingStarts {
            job_count: ran_count - count,
            ran_count,
            keeps_schedule: is_enough,
        })
    }
}

impl History {
    /// Returns the profile of a job.
    #[must_use]
    pub fn profile(&self, job: JobId) -> Profile {
        let first = self.first_numbers.get(job.index()).filter(|_| !self.log.profiles.is_empty());
        let life = first.and_then(|&it| self.lives.get(it as usize));
        life.and_then(|it| self.log.profiles.get(&original_job(it.key.job)))
            .copied()
            .unwrap_or_default()
    }

    /// Whether the work of some job is in steps.
    #[must_use]
    pub fn has_steps(&self) -> bool {
        self.log.profiles.values().any(|it| it.unit == WorkUnit::Steps)
    }

    /// Returns how a job queued, if it ran in a live cell.
    #[must_use]
    pub fn terms(&self, job: JobId) -> Option<&JobTerms> {
        let first = self.first_numbers.get(job.index()).filter(|_| !self.log.terms.is_empty())?;
        self.log.terms.get(&original_job(self.lives.get(*first as usize)?.key.job))
    }

    /// Whether the tasks of a job start together.
    #[must_use]
    pub fn is_gang(&self, job: JobId) -> bool {
        self.gangs && self.terms(job).map_or(self.cell.job(job).tasks.len() > 1, |it| it.is_gang)
    }

    /// Whether the tasks of a job are replicas of a service: the trace says so, or they are among several production tasks
    /// that are neither a gang nor pinned.
    #[must_use]
    pub fn is_service(&self, id: JobId) -> bool {
        let job = self.cell.job(id);
        if job.tasks.is_empty() || job.tied_to_machines || self.is_gang(id) {
            return false;
        }

        let first = self.first_numbers[id.index()] as usize;
        let key = self.lives[first].key;
        // Beside gangs, each task of a service is a job of the cell.
        let has_sibling =
            key.index > 0 || self.lives.get(first + 1).is_some_and(|next| next.key.job == key.job);
        has_sibling && job.priority.band().is_prod()
            || self.log.services.contains(&original_job(key.job))
    }

    /// Makes a job of each task that is in no gang, for schedulers that take every job for one.
    pub fn split_beside_gangs(&mut self) {
        let terms = Arc::clone(&self.log.terms);
        if self.gangs && !terms.is_empty() {
            self.split_jobs(|id| terms.get(&original_job(id)).is_some_and(|it| !it.is_gang));
        }
    }

    /// Whether it has the schedule of its own scheduler, as decisions or as starts.
    #[must_use]
    pub fn has_recorded_schedule(&self) -> bool {
        !self.log.starts.is_empty() || self.totals().has_decisions()
    }

    /// Makes a decision for each task of the recorded starts, which takes too much memory to do for every replay. Returns
    /// the number of jobs that ran and have no start: they start when they arrive.
    pub fn decide_by_starts(&mut self) -> usize {
        if self.log.starts.is_empty() {
            return 0;
        }
        let arrivals_us = self.arrivals_us();
        let (mut decisions, mut unknown) = (Vec::new(), Vec::new());
        for (task, life) in (0..).zip(&self.lives).filter(|it| it.1.has_run) {
            let start = self.log.start_of(life.key.job);
            unknown.extend(start.is_none().then_some(life.key.job));
            let time_us = start.map_or(arrivals_us[task as usize], |it| it.at_us);
            decisions.push(Decision { time_us, task, kind: DecisionKind::Place(None) });
        }
        decisions.retain(|it| it.time_us < u64::MAX);
        decisions.sort_by_key(|it| it.time_us);
        self.decisions = decisions.into();
        unknown.dedup();
        unknown.len()
    }

    /// Whether at least half of the machines have GPUs, and some task asks for one.
    #[must_use]
    pub fn is_gpu_cluster(&self) -> bool {
        let machines = &self.cell.machines;
        machines.iter().filter(|it| it.capacity.gpu_count > 0).count() * 2 >= machines.len()
            && self.cell.tasks().any(|(.., task)| task.limit.gpu.count > 0)
    }
}
