//! Jobs that start after others (`run.start_after`, `run.start_after_end`): who waits for whom, and who may take an ended job's name.
//!
//! Source: Borg (EuroSys '15) §2.3.

use std::collections::BTreeSet;

use super::Context;
use crate::id::JobId;
use crate::live::{Change, JobEnd, JobRecord, Rejected, State};
use crate::spec::{JobSpec, SpecError};

fn has_finished(job: &JobRecord) -> bool {
    job.ended.is_some_and(|(_, end)| end == JobEnd::Finished)
}

/// Returns whether a job has ended in a way that lets one with this spec start.
pub(super) fn lets_start(before: &JobRecord, spec: &JobSpec) -> bool {
    let needs_success = || spec.run.jobs_to_finish().iter().any(|name| *name == before.spec.name);
    has_finished(before) || (before.ended.is_some() && !needs_success())
}

impl State {
    /// Lets the jobs go on for which the end of this one is enough.
    pub(super) fn release_dependents(&mut self, context: &mut Context, slot: JobId) {
        let uid = self.job_at(slot).uid;
        let mut has_released = false;
        for dependent in self.dependents.get(&uid).cloned().unwrap_or_default() {
            let Some(&other) = self.slots.get(&dependent) else { continue };
            let job = self.job_at(other);
            if lets_start(self.job_at(slot), &job.spec)
                && (job.waits_for.contains(&uid) || has_finished(self.job_at(slot)))
            {
                self.set_predecessors(other, &job.waits_for - &BTreeSet::from([uid]));
                context.change(Change::Job(other));
                has_released = true;
            }
        }
        if has_released {
            self.forget_lost_runs_of(slot);
        }
    }

    /// Checks that a user may submit a job under this name. An ended job gives its name up, unless jobs still run in
    /// it, or its owner has jobs that wait for it and may want to run it again.
    pub(super) fn check_name_is_free(&self, spec: &JobSpec) -> Result<(), Rejected> {
        let Some(taken) = self.job(&spec.name) else { return Ok(()) };
        let holds = |job: &JobRecord| {
            !self.has_rules_3()
                || job.alloc_set == Some(taken.uid)
                || (job.ended.is_none()
                    && job.spec.user == taken.spec.user
                    && job.spec.user != spec.user)
        };
        let dependents = self.dependents.get(&taken.uid).into_iter().flatten();
        if taken.ended.is_none() || dependents.filter_map(|&uid| self.job_of(uid)).any(holds) {
            return Err(Rejected::NameTaken(spec.name.clone()));
        }
        Ok(())
    }

    /// Returns the jobs that a new job has to wait for.
    pub(super) fn predecessors(&self, spec: &JobSpec) -> Result<BTreeSet<u64>, SpecError> {
        let replaced = self.job(&spec.name).filter(|_| self.has_rules_3()).map(|job| job.uid);
        let mut waits_for = BTreeSet::new();
        let first_count = spec.run.jobs_to_finish().len();
        for (i, name) in spec.run.predecessors().enumerate() {
            let name = &name;
            let refuse = |problem: &str| match i.checked_sub(first_count) {
                None => SpecError::new(format!("run.start_after[{i}]"), problem),
                Some(i) => SpecError::new(format!("run.start_after_end[{i}]"), problem),
            };
            // An ended job of the same name is no exception: this job replaces it.
            if *name == spec.name {
                return Err(refuse("a job cannot start after itself"));
            }
            let before =
                self.job(name).ok_or_else(|| refuse(&format!("no job is called {name:?}")))?;
            if lets_start(before, spec) {
                continue;
            }
            if self.has_rules_3() && before.spec.run.schedule.is_some() {
                return Err(refuse(&format!("{name:?} is a cron job, which never finishes")));
            }
            if replaced.is_some_and(|uid| self.waits_in_the_end_for(before.uid, uid)) {
                return Err(refuse(&format!("{name:?} waits for this job")));
            }
            waits_for.insert(before.uid);
        }
        Ok(waits_for)
    }

    /// Returns the jobs that an update has to wait for. Only the owner's count: anybody can take the name of a job
    /// that the cell has forgotten.
    pub(super) fn predecessors_of_update(&self, job: &JobRecord) -> BTreeSet<u64> {
        let named = job.spec.run.predecessors().filter_map(|name| self.job(&name));
        let open = named.filter(|before| {
            !lets_start(before, &job.spec)
                && before.spec.user == job.spec.user
                && before.spec.run.schedule.is_none()
                && !self.waits_in_the_end_for(before.uid, job.uid)
        });
        open.map(|before| before.uid).collect()
    }

    /// Returns whether a job waits for another, directly or through further ones.
    fn waits_in_the_end_for(&self, job: u64, other: u64) -> bool {
        let (mut left, mut seen) = (vec![job], BTreeSet::new());
        while let Some(uid) = left.pop() {
            if seen.insert(uid) {
                left.extend(self.job_of(uid).into_iter().flat_map(|job| &job.waits_for));
            }
        }
        seen.contains(&other)
    }

    /// Lets the jobs that waited for an ended job wait for the one that has taken its name.
    pub(super) fn hand_over_dependents(&mut self, context: &mut Context, from: u64, to: u64) {
        for dependent in self.dependents.get(&from).cloned().unwrap_or_default() {
            let slot = self.slots[&dependent];
            let waits_for = self.job_at(slot).waits_for.iter();
            let waits_for = waits_for.map(|&uid| if uid == from { to } else { uid }).collect();
            self.set_predecessors(slot, waits_for);
            context.change(Change::Job(slot));
        }
    }

    /// Replaces the jobs that a job waits for.
    pub(super) fn set_predecessors(&mut self, slot: JobId, waits_for: BTreeSet<u64>) {
        let job = self.job_at(slot);
        let (uid, alloc_set) = (job.uid, job.alloc_set);
        for before in &job.waits_for - &waits_for {
            if let Some(dependents) = self.dependents.get_mut(&before)
                && alloc_set != Some(before)
            {
                dependents.remove(&uid);
                if dependents.is_empty() {
                    self.dependents.remove(&before);
                }
            }
        }
        for &before in &waits_for {
            self.dependents.entry(before).or_default().insert(uid);
        }
        self.change_job(slot, |job| job.waits_for = waits_for);
    }
}
