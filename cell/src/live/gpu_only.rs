//! Machines that are kept for jobs with GPUs, from version 6 of the rules on.
//!
//! Once a cell has had such a machine, schedulers see one more constraint on every job that has to stay away. So the rule
//! holds for all policies, and `why` explains it like any other constraint. Other cells pay nothing.

use std::sync::Arc;

use super::State;
use crate::constraint::{Constraint, Predicate, Strength};
use crate::id::JobId;
use crate::job::Job;
use crate::spec::JobSpec;

/// Attribute that keeps a machine for jobs with GPUs if its value is `true`.
pub const GPU_ONLY_ATTRIBUTE: &str = "gpu-jobs-only";

/// Attribute by which a borglet repeats its machine's name, so that constraints can name machines.
pub const NAME_ATTRIBUTE: &str = "machine-name";

/// Returns whether a constraint asks for machines in a way that lets a job without GPUs use those that are kept for GPUs.
fn is_permission(constraint: &Constraint) -> bool {
    let attribute = constraint.attribute.as_str();
    let names_machines = attribute == NAME_ATTRIBUTE
        || attribute == "partition"
        || attribute.starts_with("partition/");
    let is_positive =
        matches!(constraint.predicate, Predicate::Equal(_) | Predicate::In(_) | Predicate::Exists);
    attribute == GPU_ONLY_ATTRIBUTE || (names_machines && is_positive && constraint.is_hard())
}

/// Returns whether a job has to stay away, and has no constraint yet that says so. A job in allocs goes where those are.
fn needs_constraint(spec: &JobSpec, job: &Job) -> bool {
    let mut limits = spec.tasks.iter().filter_map(|task| task.limit.as_ref()).chain([&spec.limit]);
    limits.all(|limit| limit.gpu.is_none())
        && !spec.run.every_machine
        && job.alloc_set.is_none()
        && !job.constraints.iter().any(is_permission)
}

fn constraint() -> Constraint {
    Constraint {
        attribute: GPU_ONLY_ATTRIBUTE.to_owned(),
        predicate: Predicate::NotEqual("true".to_owned()),
        strength: Strength::Hard,
    }
}

impl State {
    /// Adds the constraint to a job that is submitted or updated.
    pub(super) fn kept_off_gpu_machines(&self, spec: &JobSpec, mut job: Job) -> Job {
        if self.extended.has_gpu_only_machines && needs_constraint(spec, &job) {
            job.constraints.push(constraint());
        }
        job
    }

    /// Looks for the first machine that is kept for GPUs. Returns whether the jobs have got their constraints for it.
    pub(super) fn notice_gpu_only_machines<'a>(
        &mut self,
        mut machines: impl Iterator<Item = &'a crate::spec::MachineSpec>,
    ) -> bool {
        let is_gpu_only = |spec: &crate::spec::MachineSpec| {
            spec.attributes.get(GPU_ONLY_ATTRIBUTE).is_some_and(|value| value.0 == "true")
        };
        if self.rules < 6 || self.extended.has_gpu_only_machines || !machines.any(is_gpu_only) {
            return false;
        }
        Arc::make_mut(&mut self.extended).has_gpu_only_machines = true;
        self.keep_jobs_off_gpu_machines();
        true
    }

    /// Does the same for all machines of the cell, after it has adopted new rules or was restored.
    pub(super) fn notice_all_gpu_only_machines(&mut self) -> bool {
        let specs: Vec<_> = self.machines.iter().map(|machine| Arc::clone(&machine.spec)).collect();
        self.notice_gpu_only_machines(specs.iter().map(|spec| &**spec))
    }

    /// Adds the constraint to the jobs that lack it.
    pub(super) fn keep_jobs_off_gpu_machines(&mut self) {
        if !self.extended.has_gpu_only_machines {
            return;
        }
        let lacking =
            self.jobs().filter(|(slot, job)| needs_constraint(&job.spec, self.cell.job(*slot)));
        for slot in lacking.map(|(slot, _)| slot).collect::<Vec<JobId>>() {
            self.cell.jobs[slot.index()].constraints.push(constraint());
        }
    }
}
