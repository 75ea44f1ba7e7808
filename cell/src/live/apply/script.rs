//! The operations that a running batch script requests for itself.

use std::collections::BTreeSet;

use super::Context;
use crate::borglet::ExitCause;
use crate::id::{JobId, TaskId};
use crate::live::script::{ScriptRun, StepEndpoint};
use crate::live::{AfterStop, DeathCause, Done, Outcome, Phase, Rejected, State};
use crate::spec::SpecError;

impl State {
    fn check_script_run(&self, user: Option<&str>, run: ScriptRun) -> Result<TaskId, Rejected> {
        let id = self
            .script_task(run)
            .ok_or_else(|| SpecError::new("task", "is not a running batch script"))?;
        self.may_change(user, &self.job_at(id.job).spec.user)?;
        Ok(id)
    }

    pub(super) fn offer_steps(
        &mut self,
        user: Option<&str>,
        run: ScriptRun,
        endpoint: StepEndpoint,
    ) -> Result<(), Rejected> {
        let id = self.check_script_run(user, run)?;
        self.change_task(id, |record| {
            record.past_mut().step_endpoint = Some((run.incarnation, endpoint))
        });
        Ok(())
    }

    /// Remembers the kill of some tasks of a script. A task that is stopping at its time limit would show no other trace of it.
    pub(super) fn note_killed_scripts(&mut self, slot: JobId, indexes: &BTreeSet<u32>) {
        let spec = &self.job_at(slot).spec;
        if indexes.is_empty() || spec.run.extended().script.is_none() {
            return;
        }
        let positions = if spec.run.gang { (0..spec.count).collect() } else { indexes.clone() };
        for id in positions.into_iter().map(|position| TaskId { job: slot, position }) {
            if let Some(incarnation) = self.record(id).phase.place().map(|place| place.incarnation)
            {
                self.change_task(id, |record| record.past_mut().killed = Some(incarnation));
            }
        }
    }

    /// Lets a script run again, with all of its nodes. A script may still ask for that in the grace period after its time
    /// limit, but it cannot undo a kill.
    pub(super) fn requeue_script(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        run: ScriptRun,
    ) -> Outcome {
        let id = self.check_script_run(user, run)?;
        let job = self.job_at(id.job);
        let refuse = |problem: &str| Err(SpecError::new("requeue", problem).into());
        if job.spec.run.extended().at_most_once {
            return refuse("the job was submitted with --no-requeue");
        }

        let nodes =
            if job.spec.run.gang { 0..job.spec.count } else { id.position..id.position + 1 };
        let has_timed_out = |index: u32| match &job.tasks[index as usize].phase {
            Phase::Stopping { place, .. } => job.has_timed_out(index, place),
            Phase::Dead { cause, .. } => *cause == DeathCause::Failed(ExitCause::Stopped),
            Phase::Waiting { .. } | Phase::Assigned(_) | Phase::Running { .. } => false,
        };
        if let Phase::Stopping { then, .. } = self.record(id).phase {
            if then != AfterStop::Die {
                return Ok(Done::Done);
            }
            let killed_run = self.record(id).past.as_ref().and_then(|past| past.killed);
            if job.is_killed
                || killed_run == Some(run.incarnation)
                || !nodes.clone().any(has_timed_out)
            {
                return refuse("the job was killed, or has ended on another node");
            }
        }

        self.restart_tasks(context, id.job, &nodes.clone().collect(), false)?;
        // A later kill of a single task must not be mistaken for the time limit.
        for position in nodes {
            self.change_task(TaskId { position, ..id }, |record| {
                record.past_mut().timed_out = None
            });
        }
        Ok(Done::Done)
    }
}
