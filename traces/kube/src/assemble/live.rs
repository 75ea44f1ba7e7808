//! Keeps each live pod as it stands in the dump, beside the template of its job.

use std::collections::BTreeMap;

use cell::kube::{self, LiveSpec, Pod, Volume};
use cell::{JobId, TaskId};

use super::Assembly;
use crate::asks::AlikeTasks;
use crate::dump::LivePod;
use crate::kind::Kind;

/// The specs of a job's tasks.
#[derive(Debug)]
pub(super) struct Specs {
    /// Each spec once.
    pub all: Vec<LiveSpec>,
    /// The position in `all` for each task.
    pub of_task: Vec<usize>,
    /// The largest number of volumes of a task that are not bound in the dump.
    pub unbound_count: usize,
}

impl Assembly<'_, '_> {
    pub(super) fn specs(&self, group: &AlikeTasks<'_>, is_tied: bool) -> Specs {
        let mut specs = Specs { all: Vec::new(), of_task: Vec::new(), unbound_count: 0 };
        let (mut known, mut plain) = (BTreeMap::new(), None);
        for &(ordinal, live) in &group.tasks {
            let template = live.map_or(group.template, |live| &live.template);
            let bound = self.dump.bound_volumes(template, ordinal);
            specs.unbound_count = specs
                .unbound_count
                .max((template.pod.volume_count as usize).saturating_sub(bound.len()));
            let is_plain = live.is_none() && bound.is_empty();
            let mut position = || {
                let mut spec = LiveSpec::default();
                spec.pod = group.pod.clone();
                spec.volumes =
                    bound.iter().copied().filter(|it| **it != Volume::default()).cloned().collect();
                if let Some(live) = live {
                    self.take_over(&mut spec, live, is_tied);
                }
                *known.entry(spec).or_insert_with_key(|spec| {
                    specs.all.push(spec.clone());
                    specs.all.len() - 1
                })
            };
            let position = if is_plain { *plain.get_or_insert_with(position) } else { position() };
            specs.of_task.push(position);
        }
        specs
    }

    /// Replaces what a spec has from its job's template by what a live pod says itself.
    fn take_over(&self, spec: &mut LiveSpec, live: &LivePod, is_tied: bool) {
        // Without a controller in the dump, the job's template is the pod itself, after admission.
        if self.owners.of_pod(live).is_some() {
            let (of_job, own) = (std::mem::take(&mut spec.pod), live.template.pod.clone());
            spec.pod = Pod {
                priority: of_job.priority,
                preemption: live.template.preemption.unwrap_or(of_job.preemption),
                node_name: of_job.node_name,
                node_affinity: if is_tied { of_job.node_affinity } else { own.node_affinity },
                owner_selector: self
                    .owner_selector(&live.template.pod, self.owners.selector_of(live).as_ref()),
                ..own
            };
        }
        if let Some(held) = &live.resized {
            spec.desired = Some(Box::new(spec.pod.clone()));
            spec.pod.containers.clone_from(&held.containers);
            spec.pod.init_containers.clone_from(&held.init_containers);
        }
        spec.is_terminating = live.is_terminating;
    }

    /// Adds the specs of the job that comes next.
    pub(super) fn keep(&mut self, group: &AlikeTasks<'_>, specs: Specs) {
        let job = JobId::from_index(self.cell.jobs.len());
        for ((position, (_, live)), spec) in (0..).zip(&group.tasks).zip(specs.of_task) {
            let mut pod = kube::LivePod::default();
            pod.spec = self.kube.live.specs.len() + spec;
            if let Some(live) = live {
                pod.name.clone_from(&live.origin.identity.name);
                pod.start = live.start;
                pod.nominated =
                    live.nominated.as_ref().and_then(|name| self.machine_ids.get(name).copied());
                pod.has_controller = live.origin.controller.is_some();
                pod.is_daemon =
                    live.origin.controller.as_ref().is_some_and(|it| it.0.kind == Kind::DaemonSet);
                pod.is_preempted = live.is_preempted;
                pod.is_unready = live.is_ready == Some(false);
                let spec = &specs.all[spec];
                pod.eviction = self.eviction(live, spec.desired.as_deref().unwrap_or(&spec.pod));
            } else if specs.all[spec].volumes.is_empty() {
                continue;
            }
            self.kube.live.pods.insert(TaskId { job, position }, pod);
        }
        self.kube.live.specs.extend(specs.all);
    }
}
