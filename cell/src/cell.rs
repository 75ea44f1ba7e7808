//! The state of a cell: its machines, users, jobs and alloc sets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cow::{CowChunks, CowVec};
use crate::id::{JobId, MachineId, TaskId, UserId};
use crate::job::{Job, JobKind, Task, TaskState};
use crate::kube;
use crate::machine::Machine;

/// A cell. Ids are positions in its vectors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    /// Machines, by [`MachineId`].
    pub machines: CowVec<Machine>,
    /// Users' names, by [`UserId`].
    pub users: CowVec<String>,
    /// Jobs and alloc sets, by [`JobId`], in the order of their submission.
    pub jobs: CowChunks<Job>,
    /// Kubernetes' description of the same machines and jobs, if the cell was read from Kubernetes
    /// objects.
    pub kube: Option<Box<kube::Objects>>,
    /// Machines that are parts of one computer and share its ports, each with the first of them. All
    /// others have ports of their own.
    pub port_hosts: BTreeMap<MachineId, MachineId>,
}

impl Cell {
    /// Returns the machine with this id.
    ///
    /// # Panics
    /// If the cell has no such machine.
    #[must_use]
    pub fn machine(&self, id: MachineId) -> &Machine {
        &self.machines[id.index()]
    }

    /// Returns the first of the machines that share their ports with this one; mostly it is alone.
    #[must_use]
    pub fn port_host(&self, id: MachineId) -> MachineId {
        self.port_hosts.get(&id).copied().unwrap_or(id)
    }

    /// Returns the job with this id.
    ///
    /// # Panics
    /// If the cell has no such job.
    #[must_use]
    pub fn job(&self, id: JobId) -> &Job {
        &self.jobs[id.index()]
    }

    /// Returns the task with this id.
    ///
    /// # Panics
    /// If the cell has no such task.
    #[must_use]
    pub fn task(&self, id: TaskId) -> &Task {
        &self.jobs[id.job.index()].tasks[id.position as usize]
    }

    /// Returns whether a task cannot move: its job is tied to machines, or it may run on one alone.
    ///
    /// # Panics
    /// If the cell has no such task.
    #[must_use]
    pub fn is_tied(&self, id: TaskId) -> bool {
        self.job(id.job).tied_to_machines || self.task(id).only_on.is_some()
    }

    /// Returns the user's name.
    ///
    /// # Panics
    /// If the cell has no such user.
    #[must_use]
    pub fn user(&self, id: UserId) -> &str {
        &self.users[id.index()]
    }

    /// Returns a task's name, `JOB/INDEX`.
    #[must_use]
    pub fn task_name(&self, id: TaskId) -> String {
        format!("{}/{}", self.job(id.job).name, self.task(id).index)
    }

    /// Finds a task by its name, `JOB/INDEX`.
    #[must_use]
    pub fn find_task(&self, name: &str) -> Option<TaskId> {
        let (job_name, index) = name.rsplit_once('/')?;
        let index: u32 = index.parse().ok()?;
        let job = self.jobs.iter().position(|job| job.name == job_name)?;
        let position = self.jobs[job].tasks.binary_search_by_key(&index, |task| task.index).ok()?;
        Some(TaskId { job: JobId::from_index(job), position: u32::try_from(position).ok()? })
    }

    /// Iterates over all tasks and allocs, job by job.
    pub fn tasks(&self) -> impl Iterator<Item = (TaskId, &Job, &Task)> {
        self.jobs.iter().enumerate().flat_map(|(job_index, job)| {
            job.tasks.iter().zip(0..).map(move |(task, position)| {
                (TaskId { job: JobId::from_index(job_index), position }, job, task)
            })
        })
    }

    /// Counts the tasks that are `wanted`, without allocs.
    pub fn task_count(&self, wanted: impl Fn(&Job, &Task) -> bool) -> usize {
        self.tasks().filter(|(_, job, task)| job.kind == JobKind::Job && wanted(job, task)).count()
    }
}

impl Task {
    /// Returns whether the task is running, on a known machine or not.
    #[must_use]
    pub fn is_running(&self) -> bool {
        match self.state {
            TaskState::Pending => false,
            TaskState::Running { .. } => true,
        }
    }
}
