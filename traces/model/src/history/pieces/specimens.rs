//! One job of each kind in a history.
//!
//! Some rules of a replay depend on all jobs, including those that have not arrived. For example, the batch queue counts slots
//! only if all tasks are alike, and a cell is a GPU cluster only if some task asks for a GPU. Each stretch of a long trace
//! therefore has a *specimen* of each kind of job, which never arrives. Whatever holds for some job or for all jobs of the
//! whole then holds in every stretch, as long as [`Kind`] has the property.

use std::collections::BTreeSet;

use cell::{Job, JobId, Priority, Resources, Task, TaskState, UserId};
use serde::{Deserialize, Serialize};

use super::Piece;
use crate::history::{Arrival, History, Life};
use crate::keys::{JOB_IDS, TaskKey, original_job};

/// Added to the id of a specimen's job. It is a multiple of [`JOB_IDS`], so the log's entries about the job apply.
const SPECIMEN: u64 = 1 << 63;

/// Whether the job with this id is a copy that a resample or a higher load has made.
#[must_use]
pub const fn is_copy(job: u64) -> bool {
    job % SPECIMEN >= JOB_IDS
}

/// The specimens of the pieces so far.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Specimens {
    all: Vec<Specimen>,
    #[serde(skip)]
    kinds: BTreeSet<Kind>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Specimen {
    /// A job with one or two equal tasks.
    job: Job,
    key: TaskKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Task {
        priority: Priority,
        of_job: [bool; 12],
        of_limit: [bool; 5],
    },
    /// Slurm's fair share divides an account among all its users.
    Member {
        account: u32,
        user: UserId,
    },
}

impl Specimens {
    /// Adds the kinds that a piece is the first to have.
    pub fn add(&mut self, piece: &Piece) {
        let history = &piece.history;
        for (position, (job, numbers)) in piece.jobs().enumerate() {
            let Some(life) = history.lives[numbers].first() else { continue };
            let of_job = properties_of_job(history, JobId::from_index(position), life.key);
            let account = history.log.account_of.get(&original_job(life.key.job));
            let member = account.map(|&account| Kind::Member { account, user: job.user });

            for alike in job.tasks.chunk_by(|a, b| a.limit == b.limit) {
                let task = &alike[0];
                let first_limit =
                    self.all.first().map_or(task.limit, |first| first.job.tasks[0].limit);
                let of_limit = properties_of_limit(task.limit, first_limit);
                let is_new_task =
                    self.kinds.insert(Kind::Task { priority: job.priority, of_job, of_limit });
                if member.is_some_and(|member| self.kinds.insert(member)) || is_new_task {
                    // A replica that is a job of its own shows by its index that it has siblings.
                    let index =
                        life.key.index.max(history.is_service(JobId::from_index(position)).into());
                    self.all.push(Specimen::of(job, task, TaskKey { index, ..life.key }));
                }
            }
        }
    }

    /// Adds the specimens after the jobs of a history.
    pub fn append_to(&self, history: &mut History) {
        for Specimen { job, key } in &self.all {
            history.cell.jobs.push(job.clone());
            history.lives.extend((key.index..).take(job.tasks.len()).map(|index| Life {
                key: TaskKey { job: key.job | SPECIMEN, index },
                arrival: Arrival::FromOutside,
                acts: 0..0,
                repeated_count: 0,
                has_run: true,
                parent_in: None,
            }));
        }
        history.renumber();
    }
}

impl Specimen {
    fn of(job: &Job, task: &Task, key: TaskKey) -> Self {
        let indexes = (0..).take(job.tasks.len().min(2));
        let tasks = indexes.map(|index| Task { index, state: TaskState::Pending, ..task.clone() });
        Self { job: Job { tasks: tasks.collect(), ..job.clone() }, key }
    }
}

fn properties_of_job(history: &History, id: JobId, key: TaskKey) -> [bool; 12] {
    let job = history.cell.job(id);
    [
        job.tasks.len() > 1,
        job.constraints.is_empty(),
        job.different_machines,
        job.spread.is_empty(),
        job.spread.iter().any(|spread| spread.max_per_domain.is_some()),
        job.ports.is_empty(),
        job.tied_to_machines,
        job.max_disrupted.is_some(),
        history.is_gang(id),
        history.is_service(id),
        history.requested_us.get(&original_job(key.job)).is_some_and(|&us| us > 0),
        is_copy(key.job),
    ]
}

fn properties_of_limit(limit: Resources, first_limit: Resources) -> [bool; 5] {
    [
        limit == first_limit,
        limit.cpu.0 == 1000,
        limit.disk.0 > 0,
        limit.gpu.count > 0,
        limit.gpu.total().0.is_multiple_of(1000),
    ]
}
