//! Decides from a pod, its controller and its volumes what its eviction would do.

use std::collections::{BTreeMap, BTreeSet};

use cell::internal::{Eviction, JobRetries};
use cell::kube::{Pod, UnsatisfiableAction};

use super::Assembly;
use crate::error::quoted;
use crate::manifests::dump::{Controller, LivePod, Shape};
use crate::manifests::eviction::Tolerance;
use crate::manifests::kind::Kind;
use crate::manifests::volume;

impl Assembly<'_, '_> {
    /// Describes the eviction of a pod, which `holds` these requests and rules.
    pub(super) fn eviction(&self, live: &LivePod, holds: &Pod) -> Eviction {
        let maker = self.owners.maker(live).map(|position| &self.dump.controllers[position]);
        let volumes =
            live.template.volume_claims.iter().filter_map(|claim| {
                self.dump.claims.get(&(holds.namespace.clone(), claim.clone()))
            });
        let mut attached = BTreeMap::new();
        for driver in BTreeSet::from_iter(volumes)
            .into_iter()
            .filter_map(|volume| self.dump.volume_drivers.get(volume))
        {
            *attached.entry(driver.clone()).or_default() += 1;
        }
        let obstacle =
            (live.marks.protection.as_ref().map(|mark| format!("has the annotation {mark}")))
                .or_else(|| of_controller(live, maker))
                .or_else(|| self.unmodelled(live, !attached.is_empty()))
                .or_else(|| self.of_replacement(holds, maker?));
        let job = maker.and_then(|maker| match maker.tolerance {
            Tolerance::Retries(left) => {
                Some(JobRetries { name: maker.origin.identity.path(), left })
            }
            Tolerance::Unlimited | Tolerance::Fails(_) => None,
        });
        Eviction {
            obstacle,
            local_data: live.marks.local_data.as_deref().map(quoted),
            has_empty_dir: live.marks.has_empty_dir,
            job,
            attached,
        }
    }

    /// Names what decides where a replacement can run, but is not known.
    fn unmodelled(&self, live: &LivePod, attaches_volumes: bool) -> Option<String> {
        let template = &live.template;
        Some(if template.claim_count > 0 {
            "claims a device, which is not modelled".to_owned()
        } else if let Some(scheduler) = &template.other_scheduler {
            format!("is placed by the scheduler {}, which is not modelled", quoted(scheduler))
        } else if volume::bound(self.dump, template, 0).len() < template.pod.volume_count as usize {
            "has a volume that is not bound in the dump (add pv,pvc to the dump)".to_owned()
        } else if attaches_volumes && self.dump.attach_limits.is_empty() {
            "has a volume whose attach limit is unknown (add csinodes to the dump)".to_owned()
        } else {
            return None;
        })
    }

    /// Says how the pod that a controller would create is harder to place than the present one.
    fn of_replacement(&self, present: &Pod, maker: &Controller) -> Option<String> {
        let Ok(new) = self.admitted(&maker.template, Some(maker)) else {
            return Some(
                "would be replaced by a pod whose PriorityClass is not in the dump".to_owned(),
            );
        };
        let (wanted, held) = (new.requests(), present.requests());
        let usual = [
            ("CPU", wanted.cpu, held.cpu),
            ("memory", wanted.memory, held.memory),
            ("ephemeral storage", wanted.ephemeral, held.ephemeral),
        ];
        let extended = wanted
            .scalar
            .iter()
            .map(|(name, amount)| (name.as_str(), Some(*amount), held.scalar.get(name).copied()));
        if let Some((resource, ..)) = usual
            .into_iter()
            .chain(extended)
            .find(|(_, wanted, held)| wanted.unwrap_or(0) > held.unwrap_or(0))
        {
            return Some(format!("would be replaced by a pod that requests more {resource}"));
        }
        (maker.template.is_gated
            || maker.template.claim_count > 0
            || has_further_rules(&new, present))
        .then(|| "would be replaced by a pod with other scheduling rules".to_owned())
    }
}

/// Says why a pod's controller may not replace it. A pod without any controller is left to `--force`.
fn of_controller(live: &LivePod, maker: Option<&Controller>) -> Option<String> {
    let (owner, _) = live.origin.controller.as_ref()?;
    let own = maker.filter(|maker| maker.origin.identity == *owner);
    let problem = match (&owner.kind, own) {
        (Kind::Job, None) => "is not in the dump and might fail".to_owned(),
        (_, Some(Controller { tolerance: Tolerance::Fails(field), .. })) => {
            format!("might fail because of its {field}")
        }
        (_, Some(Controller { shape: Shape::LiveOnly, .. })) => "creates no more pods".to_owned(),
        (
            Kind::Job
            | Kind::ReplicaSet
            | Kind::ReplicationController
            | Kind::StatefulSet
            | Kind::DaemonSet,
            _,
        ) => return None,
        _ if live.marks.is_safe_to_evict || maker.is_some_and(|maker| !maker.is_fallback) => {
            return None;
        }
        _ => "is not known to replace evicted pods".to_owned(),
    };
    Some(format!("belongs to {}, which {problem}", owner.path()))
}

/// Whether a template has hard rules that a pod lacks. Selectors are not compared, because the API server adds to those of pods.
fn has_further_rules(template: &Pod, pod: &Pod) -> bool {
    let topology_keys = |of: &Pod| -> [BTreeSet<String>; 3] {
        let [near, apart] = [&of.affinity, &of.anti_affinity]
            .map(|rules| rules.required.iter().map(|term| term.topology_key.clone()).collect());
        let spread = of
            .spread
            .iter()
            .filter(|rule| rule.when_unsatisfiable == UnsatisfiableAction::DoNotSchedule);
        [near, apart, spread.map(|rule| rule.topology_key.clone()).collect()]
    };
    let has_port =
        |port| pod.containers.iter().any(|container| container.host_ports.contains(port));
    template.node_selector.iter().any(|(key, value)| pod.node_selector.get(key) != Some(value))
        || template.node_affinity.required.is_some()
            && template.node_affinity.required != pod.node_affinity.required
        || topology_keys(template)
            .iter()
            .zip(topology_keys(pod))
            .any(|(new, old)| !new.is_subset(&old))
        || !template.containers.iter().flat_map(|container| &container.host_ports).all(has_port)
}
