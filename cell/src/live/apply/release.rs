//! Releases: noting each new spec of a job, promoting canaries, and going back to an earlier spec.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Context;
use super::update::needs_restart;
use crate::id::JobId;
use crate::job::Job;
use crate::live::outcome::{Done, Outcome, Rejected};
use crate::live::{History, Release, ReleaseStep, State, Trial};
use crate::spec::{JobSpec, SpecError};

/// Whether a job gets a new spec, or one that it had before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Forward,
    /// Going back waits for no canaries, and is never given up.
    Back,
}

impl State {
    /// Checks another spec, gives it to the job, and notes that in the job's history. `job` is what was read of
    /// the spec already.
    pub(super) fn release(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        slot: JobId,
        (asked, job): (&JobSpec, Option<Job>),
        way: Way,
    ) -> Outcome {
        let spec = &*self.in_effect(asked);
        let job = self.check_spec(user, slot, spec, job.filter(|_| spec == asked))?;
        let old = self.job_at(slot);
        if self.has_rules_2() && *old.spec != *spec {
            let (mut history, mut waits_for) = (self.history(slot), None);
            if needs_restart(&old.spec, spec) {
                waits_for = self.gate(slot, spec, &history, way);
                let waits = waits_for.as_ref().is_some_and(|it| !it.is_empty());
                // A job that has not begun has no good version to go back to.
                let has_begun = waits_for.is_some() || !self.has_rules_3();
                let is_tried = has_begun && (way == Way::Forward || waits);
                history.trial = self.trial_of(spec, &history, waits).filter(|_| is_tried);
                let has_canaries = history.trial.is_some() && spec.run.canary.is_some();
                if has_canaries && spec.count < old.spec.count {
                    let problem = "an update with canaries cannot end tasks: `borgcfg scale` does";
                    return Err(SpecError::new("count", problem).into());
                }
            }
            history.push(Release::new(old.version + 1, user, self.now, spec));
            self.put_history(slot, Some(Arc::new(history)));
            waits_for.into_iter().for_each(|it| self.set_predecessors(slot, it));
        }
        self.change_spec(context, slot, spec, job, false)
    }

    /// Returns the jobs that have to finish before a spec replaces tasks; `None`: the job has not begun, and goes on
    /// waiting for the same ones.
    fn gate(
        &self,
        slot: JobId,
        spec: &JobSpec,
        history: &History,
        way: Way,
    ) -> Option<BTreeSet<u64>> {
        let job = self.job_at(slot);
        let has_begun = job.waits_for.is_empty()
            || history.trial.is_some()
            || job.tasks.iter().any(|task| task.placed_count > 0 || job.is_outdated(task));
        if !self.has_rules_3() || !has_begun {
            return None;
        }
        // A rollback waits only if it leads to another version that has never run.
        let is_rollback = self.is_fallback(spec, history)
            || (way == Way::Back && (job.waits_for.is_empty() || history.trial.is_none()));
        Some(if is_rollback { BTreeSet::new() } else { self.predecessors_of_update(job) })
    }

    /// Returns whether a spec runs the tasks from before the update that is on trial.
    fn is_fallback(&self, spec: &JobSpec, history: &History) -> bool {
        let is_good = |it: &&Release| history.trial.is_some_and(|of| of.fallback == it.version);
        let good = history.releases.iter().rfind(is_good).and_then(Release::spec);
        good.is_some_and(|good| !needs_restart(&self.in_effect(&good), spec))
    }

    /// Returns the trial of a spec for which tasks are restarted, if it needs one. An update that `waits` for other
    /// jobs is a trial without canaries so far.
    fn trial_of(&self, spec: &JobSpec, history: &History, waits: bool) -> Option<Trial> {
        let run = &spec.run;
        let fallback = history.trial.map(|trial| trial.fallback);
        let good =
            history.releases.iter().rfind(|it| fallback.is_none_or(|to| it.version == to))?;
        let is_needed = waits || run.canary.or(run.give_up_seconds).is_some();
        let is_promoted = run.canary.is_none() && !waits;
        let trial = Trial { is_promoted, since: self.now, fallback: good.version };
        // Applying the files from before a trial takes it back.
        (is_needed && run.schedule.is_none() && !self.is_fallback(spec, history)).then_some(trial)
    }

    pub(super) fn step_release(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
        step: ReleaseStep,
    ) -> Outcome {
        let slot = self.check_change(user, name)?;
        let (uid, version) = (self.job_at(slot).uid, self.job_at(slot).version);
        let mut history = self.history(slot);
        history.trial = match (step, history.trial) {
            (ReleaseStep::BackTo(to), _) => return self.back_to(context, user, slot, to),
            (ReleaseStep::Promote, _) if self.update_waits(slot) => {
                let problem = format!("{name:?} waits for the jobs of its `start_after`");
                return Err(SpecError::new("job", problem).into());
            }
            (ReleaseStep::Promote, Some(trial)) if !trial.is_promoted => {
                self.catch_up(context, slot);
                Some(Trial { is_promoted: true, since: self.now, ..trial })
            }
            (ReleaseStep::Promote, _) => {
                return Err(
                    SpecError::new("job", format!("no update of {name:?} waits for it")).into()
                );
            }
            (ReleaseStep::Pass(of), Some(_)) if of == version => None,
            (ReleaseStep::GiveUp(of), Some(trial)) if of == version => {
                return self.back_to(context, user, slot, trial.fallback);
            }
            // The job was changed since the leader judged it.
            (ReleaseStep::Pass(_) | ReleaseStep::GiveUp(_), _) => return Ok(Done::Done),
        };
        self.put_history(slot, Some(Arc::new(history)));
        Ok(Done::Job { uid, version })
    }

    /// Gives a job the spec of an earlier version, with the number of tasks that it has now.
    fn back_to(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        slot: JobId,
        version: u32,
    ) -> Outcome {
        let (job, history) = (self.job_at(slot), self.history(slot));
        let release = history.releases.iter().find(|it| it.version == version);
        let Some(mut spec) = release.and_then(Release::spec).filter(|it| it.name == job.name())
        else {
            let kind = format!("version in `borgcfg history {}`", job.name());
            return Err(Rejected::Unknown { kind, name: version.to_string() });
        };
        if spec.tasks.is_empty() {
            spec.count = job.spec.count;
        }
        self.release(context, user, slot, (&spec, None), Way::Back)
    }
}
