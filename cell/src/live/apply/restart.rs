//! Starting tasks of a job again on request.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Context;
use super::user::{band_of, charge_of};
use crate::id::TaskId;
use crate::live::State;
use crate::live::op::EvictCause;
use crate::live::outcome::{Change, Done, Outcome};
use crate::live::quota::Amounts;
use crate::live::record::{AfterStop, Phase};
use crate::spec::SpecError;

impl State {
    pub(super) fn restart(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
        indexes: Option<&BTreeSet<u32>>,
        leaves_data: bool,
    ) -> Outcome {
        let slot = self.check_change(user, name)?;
        let spec = Arc::clone(&self.job_at(slot).spec);
        let Some(indexes) = indexes else {
            let job = self.check_spec(user, slot, &spec, None)?;
            if leaves_data {
                let ids = (0..spec.count).map(|position| TaskId { job: slot, position });
                ids.for_each(|id| self.leave_data(self.data_of(id)));
            }
            return self.change_spec(context, slot, &spec, job, true);
        };
        self.check_indexes(slot, Some(indexes), spec.count)?;
        let ids: Vec<TaskId> =
            indexes.iter().map(|&position| TaskId { job: slot, position }).collect();
        let runs = |id: &TaskId| matches!(self.record(*id).phase, Phase::Running { .. });
        let running: Vec<TaskId> = ids.iter().copied().filter(runs).collect();
        if !self.can_disrupt(&running) {
            let problem =
                "the job's `max_disrupted` does not allow so many tasks to be down at once";
            return Err(SpecError::new("restart.indexes", problem).into());
        }
        let dead = ids.iter().filter(|id| matches!(self.record(**id).phase, Phase::Dead { .. }));
        let more = dead
            .clone()
            .fold(Amounts::default(), |sum, id| sum.plus(charge_of(&spec, id.position)));
        self.may_have_more_tasks(&spec.user, dead.count())?;
        self.is_within_quota(&spec.user, band_of(&spec), more)?;
        self.use_quota(&spec.user, band_of(&spec), more);
        for id in ids {
            if leaves_data {
                self.leave_data(self.data_of(id));
            }
            self.restart_task(context, id);
        }
        self.hold_back_waiting(slot);
        context.change(Change::Job(slot));
        let job = self.job_at(slot);
        Ok(Done::Job { uid: job.uid, version: job.version })
    }

    fn restart_task(&mut self, context: &mut Context, id: TaskId) {
        match self.record(id).phase {
            Phase::Running { .. } => {
                self.stop(context, id, AfterStop::Requeue(EvictCause::Updated));
            }
            Phase::Waiting { .. } => self.begin_anew(id, self.now),
            Phase::Dead { .. } | Phase::Stopping { then: AfterStop::Die, .. } => {
                self.renew(id, self.job_at(id.job).version);
                if matches!(self.record(id).phase, Phase::Waiting { .. }) {
                    self.begin_anew(id, self.now);
                }
            }
            // The task is about to start anyway.
            Phase::Assigned(_) | Phase::Stopping { .. } => {}
        }
    }
}
