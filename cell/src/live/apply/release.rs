//! Releases: noting each new spec of a job, promoting canaries, and going back to an earlier spec.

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
            let mut history = self.history(slot);
            if needs_restart(&old.spec, spec) {
                history.trial = self.trial_of(spec, &history).filter(|_| way == Way::Forward);
                if history.trial.is_some_and(|it| !it.is_promoted) && spec.count < old.spec.count {
                    let problem = "an update with canaries cannot end tasks: `borgcfg scale` does";
                    return Err(SpecError::new("count", problem).into());
                }
            }
            history.push(Release::new(old.version + 1, user, self.now, spec));
            self.put_history(slot, Some(Arc::new(history)));
        }
        self.change_spec(context, slot, spec, job, false)
    }

    /// Returns the trial of a spec for which tasks are restarted, if it needs one.
    fn trial_of(&self, spec: &JobSpec, history: &History) -> Option<Trial> {
        let run = &spec.run;
        run.canary.or(run.give_up_seconds).filter(|_| run.schedule.is_none())?;
        let fallback = history.trial.map(|trial| trial.fallback);
        let good =
            history.releases.iter().rfind(|it| fallback.is_none_or(|to| it.version == to))?;
        // Applying the files from before a trial takes it back.
        let is_back = fallback.is_some() && !needs_restart(&self.in_effect(&good.spec()?), spec);
        let trial =
            Trial { is_promoted: run.canary.is_none(), since: self.now, fallback: good.version };
        (!is_back).then_some(trial)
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
