//! Drives the stage that rents and returns machines.

use cell::TaskId;

use super::Session;
use crate::provision::{ClusterAutoscaler, Decision, Fit, Fleet, Outlook, Situation, WaitingTask};

impl Session<'_, '_> {
    /// Returns what an autoscaler proposes, planned with the policy's filters. The owner adds and removes the leases.
    pub fn provision(
        &self,
        autoscaler: ClusterAutoscaler,
        situation: &Situation<'_>,
        fleet: &mut Fleet,
    ) -> Decision {
        autoscaler.decide(self.fit(), situation, fleet)
    }

    /// Whether any of the waiting tasks or gangs could start in the best case. The tasks are listed job by job.
    #[must_use]
    pub fn could_ever_start(&self, outlook: Outlook<'_>, waiting: &[WaitingTask]) -> bool {
        let fit = self.fit();
        WaitingTask::groups(waiting).any(|group| outlook.could_start(&fit, group))
    }

    /// Whether a task without a place passes the policy's filters on a machine, even if that is closed.
    ///
    /// Opening the machine for [`Session::admits`] would cost a Kubernetes policy all its caches.
    #[must_use]
    pub fn admits_once_open(&self, task: TaskId, row: usize) -> bool {
        self.fit().admits(task, row)
    }

    /// Has to be called for each machine that is rented, so that no scheduler gives up on a job during the boot.
    pub fn expect_machine(&mut self, ready_us: u64) {
        if let Some(dispatch) = &mut self.stages.dispatch {
            dispatch.expect_machine(ready_us);
        }
    }

    fn fit(&self) -> Fit<'_> {
        Fit::new(self.placer.snapshot(), self.placer.filters(), &self.need_cache)
    }
}
