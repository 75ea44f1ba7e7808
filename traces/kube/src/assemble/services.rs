//! Lists the controllers whose replicas keep running, for the advice on drains and node types.

use cell::JobId;
use cell::kube::service::{ReplicatedService, RollingUpdate, RolloutPace};
use cell::kube::{LiveSpec, Pod, Volume};

use super::Assembly;
use crate::borg::in_borg;
use crate::dump::{Controller, LivePod, Shape};
use crate::kind::Kind;
use crate::pod::Template;
use crate::rollout::{add_admission, of_next_revision};

impl Assembly<'_, '_> {
    /// Lists a controller if it is a service. Its jobs are the cell's last ones, from the position `first_job` on.
    pub(super) fn list_service(
        &mut self,
        controller: &Controller,
        pods: &[&LivePod],
        first_job: usize,
    ) {
        let identity = &controller.origin.identity;
        let (Shape::Replicas(replicas) | Shape::Ordinals { count: replicas, .. }) =
            controller.shape
        else {
            return;
        };
        let jobs = Vec::from_iter((first_job..self.cell.jobs.len()).map(JobId::from_index));
        if controller.is_fallback || identity.kind == Kind::Job || jobs.is_empty() {
            return;
        }

        let newest = pods.iter().max_by_key(|pod| (!pod.is_terminating, pod.start));
        let rollout = match &controller.next_revision {
            Some(next) => {
                self.admitted(&next.template, Some(controller)).ok().and_then(|mut pod| {
                    newest.inspect(|live| add_admission(&mut pod, &live.template.pod));
                    self.rolling_update(next.pace, pod, &next.template)
                })
            }
            None if identity.kind == Kind::ReplicaSet => {
                newest.and_then(|live| self.assumed_update(live, replicas))
            }
            None => None,
        };
        self.kube.live.services.push(ReplicatedService { name: identity.path(), jobs, rollout });
    }

    /// Adds a pod to the service of its controller, which is not in the dump. The pod's job is the cell's last one.
    pub(super) fn list_replica(&mut self, live: &LivePod) {
        let Some((owner, _)) = &live.origin.controller else { return };
        let is_replica = matches!(
            owner.kind,
            Kind::ReplicaSet | Kind::StatefulSet | Kind::ReplicationController
        );
        if !is_replica || live.is_terminating {
            return;
        }

        let services = &mut self.kube.live.services;
        let position = *self.services_of_replicas.entry(owner.path()).or_insert_with_key(|name| {
            services.push(ReplicatedService {
                name: name.clone(),
                jobs: Vec::new(),
                rollout: None,
            });
            services.len() - 1
        });
        services[position].jobs.push(JobId::from_index(self.cell.jobs.len() - 1));
        let replicas = u32::try_from(services[position].jobs.len()).unwrap_or(u32::MAX);
        self.kube.live.services[position].rollout = self.assumed_update(live, replicas);
    }

    /// Returns the default update for a pod whose label shows that it has a Deployment, which is not in the dump.
    fn assumed_update(&self, live: &LivePod, replicas: u32) -> Option<RollingUpdate> {
        let pod = of_next_revision(self.finished(&live.template, None).ok()?)?;
        self.rolling_update(RolloutPace::of(replicas, None, None), pod, &live.template)
    }

    fn rolling_update(
        &self,
        pace: RolloutPace,
        pod: Pod,
        template: &Template,
    ) -> Option<RollingUpdate> {
        let limit = in_borg(&pod, &[], &template.annotated, &self.facts).ok()?.limit;
        let volumes = self.dump.bound_volumes(template, 0).into_iter();
        let mut spec = LiveSpec::default();
        spec.pod = pod;
        spec.volumes = volumes.filter(|volume| **volume != Volume::default()).cloned().collect();
        (pace.replicas > 0).then_some(RollingUpdate { pace, spec, limit })
    }
}
