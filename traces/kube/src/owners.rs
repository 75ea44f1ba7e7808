//! Decides which object counts for which, so that what an object of the dump owns is counted once.
//!
//! - An object whose controller is in the dump (same name, and same unique id if both have one)
//!   counts as part of that controller, or of whatever controls the controller in turn. So a
//!   Deployment's ReplicaSet adds nothing. Chains may lead through objects that make no pods
//!   themselves.
//! - If a pod's controller is not in the dump, the pod counts for the object that usually makes
//!   such controllers, if that is there. A ReplicaSet `NAME-HASH`, where HASH is the pod's template
//!   hash, leads to the Deployment NAME; a Job `NAME-SUFFIX` to the CronJob NAME; and a ReplicaSet
//!   or ReplicationController `NAME-SUFFIX` to an object NAME of another group's kind whose pods
//!   have the same labels.
//! - A fallback ([`Controller::is_fallback`]) counts only if nothing that it made is in the dump.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{Requirement, Selector};

use super::dump::{Controller, Dump, Identity, LivePod, Origin};
use super::kind::Kind;
use super::rollout::TEMPLATE_HASH;

/// Maximum length of a chain of controllers: a pod, its ReplicaSet, its Deployment, perhaps what
/// makes the Deployment, and some to spare.
const OWNERS_MAX: usize = 6;

/// The objects of a dump that count for others.
#[derive(Debug)]
pub(super) struct Owners<'d> {
    dump: &'d Dump,
    by_identity: BTreeMap<&'d Identity, usize>,
    /// Fallbacks that do not count, because the dump contains what they made.
    replaced: BTreeSet<&'d Identity>,
}

impl<'d> Owners<'d> {
    pub(super) fn of(dump: &'d Dump) -> Self {
        let mut by_identity = BTreeMap::new();
        for (index, controller) in dump.controllers.iter().enumerate() {
            by_identity.entry(&controller.origin.identity).or_insert(index);
        }
        let mut owners = Self { dump, by_identity, replaced: BTreeSet::new() };
        let makers = dump.controllers.iter().map(|controller| owners.parent(&controller.origin));
        let makers = makers.chain(dump.pods.iter().map(|pod| owners.maker(pod))).flatten();
        let makers = makers.map(|index| &dump.controllers[index]);
        let replaced = makers.filter(|maker| maker.is_fallback);
        owners.replaced = replaced.map(|maker| &maker.origin.identity).collect();
        owners
    }

    /// Returns the nearest controller of an object that makes pods, if it is in the dump.
    fn parent(&self, origin: &Origin) -> Option<usize> {
        let mut controller = origin.controller.as_ref();
        for _ in 0..OWNERS_MAX {
            let (identity, uid) = controller?;
            if let Some(&index) = self.by_identity.get(identity) {
                let known = self.dump.controllers[index].origin.uid.as_ref();
                // If the ids differ, the controller was deleted and another one has its name.
                let is_same = known.is_none_or(|known| uid.is_empty() || known == uid);
                return is_same.then_some(index);
            }
            controller = self.dump.links.get(identity)?.as_ref();
        }
        None
    }

    /// Returns the controller that made a pod, or that usually makes controllers like the pod's
    /// missing one.
    pub(super) fn maker(&self, pod: &LivePod) -> Option<usize> {
        self.parent(&pod.origin).or_else(|| self.maker_of_missing(pod))
    }

    fn maker_of_missing(&self, pod: &LivePod) -> Option<usize> {
        let (missing, _) = pod.origin.controller.as_ref()?;
        if self.by_identity.contains_key(missing) {
            return None;
        }
        let labels = &pod.template.pod.labels;
        let (name, suffix) = missing.name.rsplit_once('-')?;
        let named = |kind: Kind| {
            let namespace = missing.namespace.clone();
            let identity = Identity { kind, namespace, name: name.to_owned() };
            self.by_identity.get(&identity).copied()
        };
        if missing.kind == Kind::ReplicaSet
            && labels.get(TEMPLATE_HASH).is_some_and(|h| h == suffix)
        {
            return named(Kind::Deployment);
        }
        if missing.kind == Kind::Job {
            return named(Kind::CronJob);
        }
        let is_alike = |controller: &Controller| {
            let of_template = &controller.template.pod.labels;
            matches!(controller.origin.identity.kind, Kind::Custom(_))
                && controller.origin.identity.namespace == missing.namespace
                && controller.origin.identity.name == name
                && !of_template.is_empty()
                && of_template.iter().all(|(key, value)| labels.get(key) == Some(value))
        };
        let makes_pods = matches!(missing.kind, Kind::ReplicaSet | Kind::ReplicationController);
        makes_pods.then(|| self.dump.controllers.iter().position(is_alike)).flatten()
    }

    /// Returns whether something else counts in place of a controller: its own controller, or what
    /// it made.
    pub(super) fn is_counted_elsewhere(&self, index: usize) -> bool {
        self.counted_by(index) != index || self.is_replaced(index)
    }

    fn is_replaced(&self, index: usize) -> bool {
        self.replaced.contains(&self.dump.controllers[index].origin.identity)
    }

    /// Returns the controller that counts for this one, which may be itself. In a cycle, each
    /// counts for itself.
    fn counted_by(&self, index: usize) -> usize {
        let mut at = index;
        for _ in 0..OWNERS_MAX {
            match self.parent(&self.dump.controllers[at].origin) {
                Some(parent) if !self.is_replaced(parent) => at = parent,
                _ => return at,
            }
        }
        index
    }

    /// Returns the selector of a pod's own controller. That of a ReplicaSet which is not in the dump is its
    /// Deployment's with the pod's revision.
    pub(super) fn selector_of(&self, pod: &LivePod) -> Option<Selector> {
        let maker = &self.dump.controllers[self.maker(pod)?];
        let mut selector = maker.selector.clone()?;
        let hash = pod
            .template
            .pod
            .labels
            .get(TEMPLATE_HASH)
            .filter(|_| maker.origin.identity.kind == Kind::Deployment);
        selector.0.extend(hash.map(|hash| Requirement::is_in(TEMPLATE_HASH, [hash.as_str()])));
        Some(selector)
    }

    /// Returns the controller that counts for a pod.
    pub(super) fn of_pod(&self, pod: &LivePod) -> Option<usize> {
        let maker = self.maker(pod).filter(|maker| !self.is_replaced(*maker))?;
        Some(self.counted_by(maker))
    }
}
