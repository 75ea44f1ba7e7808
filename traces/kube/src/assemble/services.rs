//! Lists the controllers whose replicas keep running, for the advice on drains and node types.

use cell::JobId;
use cell::internal::{ReplicatedService, RollingUpdate};
use cell::kube::{LiveSpec, Volume};

use super::Assembly;
use crate::borg::in_borg;
use crate::dump::{Controller, Shape};
use crate::kind::Kind;

impl Assembly<'_, '_> {
    /// Lists a controller if it is a service. Its jobs are the cell's last ones, from the position `first_job` on.
    pub(super) fn list_service(&mut self, controller: &Controller, first_job: usize) {
        let identity = &controller.origin.identity;
        let is_replicated = matches!(controller.shape, Shape::Replicas(_) | Shape::Ordinals { .. });
        let is_batch = controller.is_fallback || identity.kind == Kind::Job;
        let jobs = Vec::from_iter((first_job..self.cell.jobs.len()).map(JobId::from_index));
        if is_replicated && !is_batch && !jobs.is_empty() {
            let rollout = self.rolling_update(controller);
            self.kube.live.services.push(ReplicatedService {
                name: identity.path(),
                jobs,
                rollout,
            });
        }
    }

    fn rolling_update(&self, controller: &Controller) -> Option<RollingUpdate> {
        let next = controller.next_revision.as_ref()?;
        let mut spec = LiveSpec::default();
        spec.pod = self.admitted(&next.template, Some(controller)).ok()?;
        let volumes = self.dump.bound_volumes(&next.template, 0).into_iter();
        spec.volumes = volumes.filter(|volume| **volume != Volume::default()).cloned().collect();
        let limit = in_borg(&spec.pod, &[], &next.template.annotated, &self.facts).ok()?.limit;
        Some(RollingUpdate { pace: next.pace, spec, limit })
    }
}
