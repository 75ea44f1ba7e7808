//! Tasks that belong to a machine: they wait for it, and run nowhere else.
//!
//! - A job may have a task on every machine. Task 7 is that of machine 7, so no list is needed. Where the
//!   job's constraints rule a machine out, or the machine was removed, its task is dead and not shown.
//! - A task whose data stays belongs to the machine where it first ran. The data may be worth more than the
//!   job, so a later job of the same name and user finds it again.
//!
//! Neither kind is taken from a silent machine: nothing would be gained, and the tasks may run on.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::hash::of_kept;
use super::record::{Phase, TaskRecord};
use super::{JobRecord, State};
use crate::borglet::FORMAT_ATTRIBUTE;
use crate::constraint::{Constraint, Predicate, Strength};
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Job, Task};
use crate::spec::JobSpec;

/// The task that data belongs to, by names, because the job itself may end and come again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DataOf {
    /// Owner of the job.
    pub user: String,
    /// Name of the job.
    pub job: String,
    /// Index of the task.
    pub index: u32,
}

/// Keeps tasks off machines whose borglet does not know all fields of their container, tells no ports,
/// does not drain, opens no working directory and output files, or has no launcher for batch scripts.
pub(super) fn with_format(spec: &JobSpec, mut job: Job) -> Job {
    let has_new = spec.container.as_ref().is_some_and(|container| container.new_field().is_some());
    let has_files = spec.container.as_ref().is_some_and(|container| !container.files.is_empty());
    let run = spec.run.extended();
    let has_paths = run.working_directory.or(run.output).or(run.error_output).is_some();
    if has_paths || has_new || spec.service.is_some() || spec.run.drain_seconds.is_some() {
        job.constraints.push(Constraint {
            attribute: FORMAT_ATTRIBUTE.to_owned(),
            predicate: Predicate::Greater(if run.script.is_some() {
                4
            } else if has_paths {
                3
            } else {
                1 + i64::from(has_files)
            }),
            strength: Strength::Hard,
        });
    }
    job
}

/// Returns whether data of a job's tasks stays on their machines.
pub(super) fn keeps_data(spec: &JobSpec) -> bool {
    spec.container.as_ref().is_some_and(|container| !container.kept.is_empty())
}

impl JobRecord {
    /// Returns whether the job has one task on each machine.
    #[must_use]
    pub fn is_on_every_machine(&self) -> bool {
        self.spec.run.every_machine
    }
}

impl State {
    /// Returns the machine that a task belongs to; `None`: it may run on any.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn home(&self, id: TaskId) -> Option<MachineId> {
        let job = self.job_at(id.job);
        if job.is_on_every_machine() {
            return Some(MachineId(id.position));
        }
        keeps_data(&job.spec).then(|| self.kept.get(&self.data_of(id)).copied()).flatten()
    }

    /// Iterates over the data that stays on machines, with the machine of each.
    pub fn kept_data(&self) -> impl Iterator<Item = (&DataOf, MachineId)> {
        self.kept.iter().map(|(of, &machine)| (of, machine))
    }

    /// Returns whether a task is dead because its machine is not there for it. Such tasks are not shown.
    #[must_use]
    pub fn is_vacant(&self, id: TaskId) -> bool {
        self.job_at(id.job).is_on_every_machine()
            && matches!(self.record(id).phase, Phase::Dead { .. })
            && !self.is_taken(&self.cell.job(id.job).constraints, id.position)
    }

    pub(super) fn data_of(&self, id: TaskId) -> DataOf {
        let spec = &self.job_at(id.job).spec;
        DataOf { user: spec.user.clone(), job: spec.name.clone(), index: id.position }
    }

    /// Notes that the data of a task is on this machine from now on, if the task has any.
    pub(super) fn keep_data(&mut self, id: TaskId, machine: MachineId) {
        if keeps_data(&self.job_at(id.job).spec) {
            self.put_kept(self.data_of(id), Some(machine));
            self.update_view(id, self.cell.task(id).state);
        }
    }

    /// Lets a task leave its data behind, so that it may run on any machine.
    pub(super) fn leave_data(&mut self, of: DataOf) {
        let job = self.job_names.get(&of.job).copied();
        let id = job.map(|job| TaskId { job, position: of.index }).filter(|&id| self.has_task(id));
        self.put_kept(of, None);
        // The task may be one of a later job, or of another user.
        if let Some(id) = id {
            self.update_view(id, self.cell.task(id).state);
        }
    }

    /// Sets the machine of a task's data, and the hash with it.
    pub(super) fn put_kept(&mut self, of: DataOf, machine: Option<MachineId>) {
        if let Some(before) = self.kept.remove(&of) {
            self.sum.remove(of_kept(&of, before));
        }
        if let Some(machine) = machine {
            self.sum.add(of_kept(&of, machine));
            self.kept.insert(of, machine);
        }
    }

    /// Returns whether a job with these constraints has a task on the machine with this number, if it has one
    /// on every machine.
    pub(super) fn is_taken(&self, constraints: &[Constraint], number: u32) -> bool {
        let machine = self.machines.get(number as usize).filter(|machine| !machine.is_removed);
        let attributes = || &self.cell.machine(MachineId(number)).attributes;
        machine.is_some() && constraints.iter().all(|it| it.allows(attributes()))
    }

    /// Returns the spec with as many tasks as there are machines, if the job has one on each.
    pub(super) fn sized<'a>(&self, spec: &'a JobSpec) -> Cow<'a, JobSpec> {
        if !spec.run.every_machine {
            return Cow::Borrowed(spec);
        }
        let count = u32::try_from(self.machines.len()).expect("fewer than 2^32 machines");
        Cow::Owned(JobSpec { count, ..spec.clone() })
    }

    /// Returns the jobs that have a task on every machine.
    pub(super) fn jobs_on_every_machine(&self) -> Vec<JobId> {
        let is_there = |job: &JobRecord| job.ended.is_none() && job.is_on_every_machine();
        self.jobs().filter(|(_, job)| is_there(job)).map(|(slot, _)| slot).collect()
    }

    /// Returns for each task of a job whether its machine is there for it.
    pub(super) fn taken(&self, slot: JobId) -> Vec<bool> {
        let constraints = &self.cell.job(slot).constraints;
        let numbers = (0..).take(self.job_at(slot).tasks.len());
        numbers.map(|number| self.is_taken(constraints, number)).collect()
    }

    /// Adds tasks for machines that are new. They are dead until [`State::follow_machines`] wakes them.
    pub(super) fn grow_to_machines(&mut self, slot: JobId) {
        let spec = self.sized(&self.job_at(slot).spec.clone()).into_owned();
        let job = self.job_at(slot);
        let (version, has) = (job.version, job.tasks.len());
        if has >= spec.count as usize {
            return;
        }
        let new = (0..spec.count).skip(has).map(|index| {
            let limit = crate::spec::task_limit(&spec, index).expect("admitted");
            (Task::new(index, limit), self.vacant_task(limit, version))
        });
        let (views, records): (Vec<Task>, Vec<TaskRecord>) = new.unzip();
        self.cell.jobs[slot.index()].tasks.extend(views);
        self.add_tasks(slot, records);
        self.change_job(slot, |job| {
            job.spec = std::sync::Arc::new(spec);
            job.spec_hash = super::hash::of_specs(job);
        });
        self.show_homes(slot, has);
    }
}

#[cfg(test)]
mod tests;
