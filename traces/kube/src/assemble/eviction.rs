//! Decides from a pod, its controller and its volumes what its eviction would do.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::eviction::{Eviction, JobRetries};
use cell::kube::{Affinity, Amounts, Pod, Selector, SpreadConstraint, UnsatisfiableAction};
use traces_model::error::quoted;

use super::Assembly;
use crate::dump::{Controller, Dump, Identity, LivePod, Shape};
use crate::eviction::Tolerance;
use crate::kind::Kind;

/// Returns for each StatefulSet that creates its pods in order the first ordinal without a ready pod, if there is one.
pub(super) fn first_unready_ordinals(dump: &Dump) -> BTreeMap<&Identity, u32> {
    let ready = dump.pods.iter().filter(|pod| {
        pod.node.is_some() && pod.is_ready != Some(false) && !pod.is_terminating && !pod.is_finished
    });
    let ready: BTreeSet<&Identity> = ready.map(|pod| &pod.origin.identity).collect();
    let first_unready = dump.controllers.iter().filter_map(|set| {
        let (Tolerance::InOrder, Shape::Ordinals { first, count }) = (set.tolerance, set.shape)
        else {
            return None;
        };
        let set = &set.origin.identity;
        let pod = |ordinal| Identity {
            kind: Kind::Pod,
            namespace: set.namespace.clone(),
            name: format!("{}-{ordinal}", set.name),
        };
        Some((
            set,
            (first..first.saturating_add(count)).find(|&ordinal| !ready.contains(&pod(ordinal)))?,
        ))
    });
    first_unready.collect()
}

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
        let replacement = maker.and_then(|maker| self.admitted(&maker.template, Some(maker)).ok());
        let protection =
            live.marks.protection.as_ref().map(|mark| format!("has the annotation {mark}"));
        let is_of =
            |kind| live.origin.controller.as_ref().is_some_and(|(owner, _)| owner.kind == kind);
        let unmodelled = self.unmodelled_part(live, maker);
        let obstacle = if live.is_terminating {
            // Other controllers have created the replacement already.
            is_of(Kind::StatefulSet)
                .then(|| "is being deleted, and its replacement has no node yet".to_owned())
        } else if live.is_mirror
            || is_of(Kind::DaemonSet)
            || maker.is_some_and(|maker| maker.shape == Shape::EachNode)
        {
            protection.filter(|_| live.marks.protects_node)
        } else {
            protection
                .or_else(|| of_controller(live, maker))
                .or_else(|| self.of_order(live, maker?))
                .or_else(|| unmodelled.clone())
                .or_else(|| self.unmodelled(live, !attached.is_empty()))
                .or_else(|| self.of_unknown_budget(holds))
                .or_else(|| of_replacement(holds, replacement.as_ref(), maker?))
        };
        let job = maker.and_then(|maker| match maker.tolerance {
            Tolerance::Retries(left) => {
                Some(JobRetries { name: maker.origin.identity.path(), left })
            }
            Tolerance::Unlimited | Tolerance::InOrder | Tolerance::Fails(_) => None,
        });
        Eviction {
            obstacle,
            local_volumes: live.marks.local_volumes.clone(),
            has_empty_dir: live.marks.has_empty_dir,
            claims_device: live.template.claim_count > 0,
            unmodelled,
            larger_request: replacement
                .map(|new| new.requests())
                .filter(|wanted| first_larger(wanted, &holds.requests()).is_some()),
            job,
            attached,
        }
    }

    fn of_order(&self, live: &LivePod, maker: &Controller) -> Option<String> {
        let waited_for = *self.first_unready.get(&maker.origin.identity)?;
        let (set, ordinal) = live.origin.identity.name.rsplit_once('-')?;
        (ordinal.parse::<u32>().ok()? > waited_for)
            .then(|| format!("would not be replaced until {set}-{waited_for} is ready"))
    }

    /// Says why nobody knows which other nodes could run a pod or its replacement.
    fn unmodelled_part(&self, live: &LivePod, maker: Option<&Controller>) -> Option<String> {
        if let Some(own) = self.dump.unmodelled(&live.template) {
            return Some(own.to_string());
        }
        let of_template = maker?.template.unmodelled.as_ref()?;
        Some(format!("would be replaced by a pod that {of_template}"))
    }

    fn of_unknown_budget(&self, pod: &Pod) -> Option<String> {
        self.dump.budgets.iter().find_map(|budget| {
            let value = budget.unknown_selector.as_ref()?;
            let may_select = budget.namespace == pod.namespace
                && budget.selector.as_ref().is_none_or(|selector| selector.matches(&pod.labels));
            may_select
                .then(|| format!("may have a disruption budget that is not understood ({value})"))
        })
    }

    /// Names what else decides where a replacement can run, but is not known.
    fn unmodelled(&self, live: &LivePod, attaches_volumes: bool) -> Option<String> {
        let template = &live.template;
        Some(if let Some(scheduler) = &template.other_scheduler {
            format!("is placed by the scheduler {}, which is not modelled", quoted(scheduler))
        } else if template.volume_claims.len() < template.pod.volume_count as usize {
            "names a disk without a claim, which is not modelled".to_owned()
        } else if self.dump.bound_volumes(template, 0).len() < template.pod.volume_count as usize {
            "has a volume that is not bound in the dump (add pv,pvc to the dump)".to_owned()
        } else if attaches_volumes && self.dump.attach_limits.is_empty() {
            "has a volume whose attach limit is unknown (add csinodes to the dump)".to_owned()
        } else {
            return None;
        })
    }
}

/// Says how the pod that a controller would create is harder to place than the present one.
fn of_replacement(present: &Pod, new: Option<&Pod>, maker: &Controller) -> Option<String> {
    let Some(new) = new else {
        return Some(
            "would be replaced by a pod whose PriorityClass is not in the dump".to_owned(),
        );
    };
    let (wanted, held) = (new.requests(), present.requests());
    if let Some(resource) = first_larger(&wanted, &held) {
        return Some(format!("would be replaced by a pod that requests more {resource}"));
    }
    // The templates of these rarely change, so a further toleration of the pod was added at admission, and will be again.
    let keeps_tolerations =
        matches!(maker.origin.identity.kind, Kind::ReplicaSet | Kind::Deployment | Kind::Job)
            || present.tolerations.iter().all(|toleration| {
                new.tolerations.contains(toleration)
                    || toleration.key.starts_with("node.kubernetes.io/")
                    || held.scalar.contains_key(&toleration.key)
            });
    (!keeps_tolerations || maker.template.is_gated || has_further_rules(new, present))
        .then(|| "would be replaced by a pod with other scheduling rules".to_owned())
}

/// Names a resource of which more is wanted than held.
fn first_larger<'a>(wanted: &'a Amounts, held: &Amounts) -> Option<&'a str> {
    let usual = [
        ("CPU", wanted.cpu, held.cpu),
        ("memory", wanted.memory, held.memory),
        ("ephemeral storage", wanted.ephemeral, held.ephemeral),
    ];
    let extended = wanted
        .scalar
        .iter()
        .map(|(name, amount)| (name.as_str(), Some(*amount), held.scalar.get(name).copied()));
    usual
        .into_iter()
        .chain(extended)
        .find_map(|(name, wanted, held)| (wanted.unwrap_or(0) > held.unwrap_or(0)).then_some(name))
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

/// Whether a pod's selector can stem from a template's. The API server adds the labels that `matchLabelKeys` names.
fn stems_from(of_pod: Option<&Selector>, of_template: Option<&Selector>) -> bool {
    of_template.is_none_or(|new| {
        of_pod.is_some_and(|old| new.0.iter().all(|requirement| old.0.contains(requirement)))
    })
}

/// Whether a template has hard rules that a pod lacks, or other values for its labels.
fn has_further_rules(template: &Pod, pod: &Pod) -> bool {
    let has_terms = |old: &Affinity, new: &Affinity| {
        new.required.iter().all(|new| {
            old.required.iter().any(|old| {
                (&old.topology_key, &old.namespaces, &old.namespace_selector)
                    == (&new.topology_key, &new.namespaces, &new.namespace_selector)
                    && stems_from(old.selector.as_ref(), new.selector.as_ref())
            })
        })
    };
    let has_spread = |new: &SpreadConstraint| {
        new.when_unsatisfiable != UnsatisfiableAction::DoNotSchedule
            || pod.spread.iter().any(|old| {
                *new == SpreadConstraint { selector: new.selector.clone(), ..old.clone() }
                    && stems_from(old.selector.as_ref(), new.selector.as_ref())
            })
    };
    let has_port =
        |port| pod.containers.iter().any(|container| container.host_ports.contains(port));
    template.node_selector.iter().any(|(key, value)| pod.node_selector.get(key) != Some(value))
        || template.node_affinity.required.is_some()
            && template.node_affinity.required != pod.node_affinity.required
        || !has_terms(&pod.affinity, &template.affinity)
        || !has_terms(&pod.anti_affinity, &template.anti_affinity)
        || !template.spread.iter().all(has_spread)
        || template
            .labels
            .iter()
            .any(|(key, new)| pod.labels.get(key).is_some_and(|old| old != new))
        || !template.containers.iter().flat_map(|container| &container.host_ports).all(has_port)
}
