//! Objects of a dump, sorted by kind. They contain what each object says itself; references to
//! other objects are not resolved yet.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{Amounts, Labels, Node, Pod, PreemptionPolicy, Selector, Volume};
use traces_model::place::Place;

use super::admission::RuntimeClass;
use super::budget::Budget;
use super::eviction::{Marks, Tolerance};
use super::kind::Kind;
use super::pod::Template;
use super::rollout::NextRevision;
use super::unmodelled::Unmodelled;

/// End of the name of a pod that is added to a dump.
pub(super) const PROBE: &str = "@new";

/// The identity of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    /// The object's kind.
    pub(super) kind: Kind,
    /// The object's namespace; empty for kinds without one.
    pub(super) namespace: String,
    /// The object's name.
    pub(super) name: String,
}

impl Identity {
    /// Returns `Kind/namespace/name`, or `Kind/name` if the kind has no namespaces.
    pub(super) fn path(&self) -> String {
        match self.namespace.as_str() {
            "" => format!("{}/{}", self.kind.name(), self.name),
            namespace => format!("{}/{namespace}/{}", self.kind.name(), self.name),
        }
    }
}

/// An object's controller, if it has one, with the controller's unique id, which may be empty.
pub(super) type ControlledBy = Option<(Identity, String)>;

/// Identity, place and controller of an object.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    /// The object's identity.
    pub(super) identity: Identity,
    /// File and line of the object.
    pub(super) place: Place,
    /// The object's unique id, if it has one.
    pub(super) uid: Option<String>,
    /// The object's controller.
    pub(super) controller: ControlledBy,
}

/// A pod of the dump.
#[derive(Debug)]
pub(super) struct LivePod {
    /// Identity, place and controller.
    pub(super) origin: Origin,
    /// The pod's spec.
    pub(super) template: Template,
    /// The node to which the pod is bound.
    pub(super) node: Option<String>,
    /// Whether the pod comes from a cluster, and not from a manifest that no cluster has seen.
    pub(super) is_admitted: bool,
    /// Whether the pod also has a field that only a cluster sets.
    pub(super) is_from_cluster: bool,
    /// Extended resources that the pod gets from a DeviceClass.
    pub(super) devices: BTreeSet<String>,
    /// Whether the pod has succeeded or failed.
    pub(super) is_finished: bool,
    /// Whether the pod is being deleted.
    pub(super) is_terminating: bool,
    /// Whether the pod reports that it is ready; `None` if it reports nothing.
    pub(super) is_ready: Option<bool>,
    /// Whether a kubelet runs the pod by itself, so that the API server has only a mirror of it.
    pub(super) is_mirror: bool,
    /// `status.startTime` in seconds since 1970.
    pub(super) start: Option<i64>,
    /// The node that the pod is nominated for, unless it is bound.
    pub(super) nominated: Option<String>,
    /// Whether the pod is being deleted because of a preemption.
    pub(super) is_preempted: bool,
    /// The pod with the requests that it holds during an in-place resize.
    pub(super) resized: Option<Pod>,
    /// What the pod says about its eviction.
    pub(super) marks: Marks,
}

/// The number of pods that a controller wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// A fixed number.
    Replicas(u32),
    /// A fixed number, with ordinals from `first` on in the pods' names.
    Ordinals { first: u32, count: u32 },
    /// One pod on each suitable node.
    EachNode,
    /// Only the pods that exist: no more work is to begin, as in a job that is over or suspended.
    LiveOnly,
}

/// An object that makes pods.
#[derive(Debug)]
pub(super) struct Controller {
    /// Identity, place and controller.
    pub(super) origin: Origin,
    /// Name of the part of the object, if the object has several templates.
    pub(super) part: Option<String>,
    /// The number of pods that it wants.
    pub(super) shape: Shape,
    /// Description of what was assumed, if the object does not state the number of pods.
    pub(super) assumed: Option<&'static str>,
    /// Whether the controller counts only if nothing that it made is in the dump; otherwise what it
    /// made counts by itself. This is so if the number of pods depends on the moment, or if there
    /// are several templates.
    pub(super) is_fallback: bool,
    /// Whether its pods are meant to start together.
    pub(super) is_gang: bool,
    /// How it takes the eviction of its pods.
    pub(super) tolerance: Tolerance,
    /// The template of its pods.
    pub(super) template: Template,
    /// Path of the template's pod spec in the object.
    pub(super) spec_path: String,
    /// The controller's selector, which default spreading uses.
    pub(super) selector: Option<Selector>,
    /// Its next rolling update, if it is a Deployment.
    pub(super) next_revision: Option<Box<NextRevision>>,
}

/// A priority class.
#[derive(Clone, Copy, Debug)]
pub(super) struct PriorityClass {
    /// The priority of its pods.
    pub(super) value: i32,
    /// Whether its pods may preempt others.
    pub(super) preemption: PreemptionPolicy,
}

/// The contents of an object.
#[derive(Debug)]
pub(super) enum Object {
    /// A node, its kubelet's version, the annotation that forbids removing it, and its `status.capacity`.
    Node {
        node: Node,
        version: Option<String>,
        protection: Option<String>,
        capacity: Option<Amounts>,
    },
    /// A persistent volume, its CSI driver, and what its pods cannot know about it.
    Volume { volume: Volume, driver: Option<String>, unmodelled: Option<Unmodelled> },
    /// The volume that a claim is bound to.
    Claim(Option<String>),
    /// A pod.
    Pod(Box<LivePod>),
    /// The controllers of an object that makes pods: one for each template.
    Controllers(Vec<Controller>),
    /// A service's selector.
    Service(Labels),
    /// A namespace's labels.
    Namespace(Labels),
    /// A priority class, and whether it is the default for pods that name none.
    PriorityClass(PriorityClass, bool),
    /// A runtime class.
    RuntimeClass(RuntimeClass),
    /// Default requests of a namespace's containers.
    LimitRange(Amounts),
    /// A disruption budget.
    Budget(Budget),
    /// An object that makes no pods itself, but may control objects that do.
    Link(Origin),
}

/// The source of a job.
#[derive(Debug)]
pub(super) enum Maker {
    /// A controller, by its index in the dump.
    Controller(usize),
    /// A pod, by its index in the dump.
    Pod(usize),
}

/// All objects that were read.
#[derive(Debug, Default)]
pub(super) struct Dump {
    /// Nodes, with their places.
    pub(super) nodes: Vec<(Place, Node)>,
    /// The versions of their kubelets.
    pub(super) kubelet_versions: BTreeSet<String>,
    /// Persistent volumes by name.
    pub(super) volumes: BTreeMap<String, Volume>,
    /// The CSI drivers of those that have one.
    pub(super) volume_drivers: BTreeMap<String, String>,
    /// The volumes whose node affinity is not understood.
    pub(super) unmodelled_volumes: BTreeMap<String, Unmodelled>,
    /// For each CSINode, the limits of its drivers.
    pub(super) attach_limits: BTreeMap<String, BTreeMap<String, i64>>,
    /// For each protected node, its annotation.
    pub(super) protections: BTreeMap<String, String>,
    /// The capacities of the nodes that state one.
    pub(super) capacities: BTreeMap<String, Amounts>,
    /// The volumes of bound claims, by namespace and name.
    pub(super) claims: BTreeMap<(String, String), String>,
    /// Pods.
    pub(super) pods: Vec<LivePod>,
    /// Controllers.
    pub(super) controllers: Vec<Controller>,
    /// Pods and controllers in the order of reading.
    pub(super) makers: Vec<Maker>,
    /// Priority classes by name.
    pub(super) classes: BTreeMap<String, PriorityClass>,
    /// Default class, for pods that name none.
    pub(super) default_class: Option<PriorityClass>,
    /// Runtime classes by name.
    pub(super) runtimes: BTreeMap<String, RuntimeClass>,
    /// Default requests of containers, by namespace. If several LimitRanges state a resource, the
    /// first one counts.
    pub(super) default_requests: BTreeMap<String, Amounts>,
    /// Selectors of services, by namespace.
    pub(super) services: BTreeMap<String, Vec<Labels>>,
    /// Labels of namespaces.
    pub(super) namespaces: BTreeMap<String, Labels>,
    /// Disruption budgets.
    pub(super) budgets: Vec<Budget>,
    /// Controllers of objects that make no pods themselves.
    pub(super) links: BTreeMap<Identity, ControlledBy>,
}

impl Dump {
    /// Returns the volumes of a replica whose claims are bound in the self.
    pub(super) fn bound_volumes(&self, template: &Template, ordinal: u32) -> Vec<&Volume> {
        let numbered = template.claim_prefixes.iter().map(|prefix| format!("{prefix}-{ordinal}"));
        let of =
            |claim| self.volumes.get(self.claims.get(&(template.pod.namespace.clone(), claim))?);
        template.volume_claims.iter().cloned().chain(numbered).filter_map(of).collect()
    }

    /// Returns why nobody knows which nodes could run a pod, whether the cause is in the pod or in one of its volumes.
    pub(super) fn unmodelled<'a>(&'a self, template: &'a Template) -> Option<&'a Unmodelled> {
        let of_claim = |claim: &String| {
            let volume = self.claims.get(&(template.pod.namespace.clone(), claim.clone()))?;
            self.unmodelled_volumes.get(volume)
        };
        template.unmodelled.as_ref().or_else(|| template.volume_claims.iter().find_map(of_claim))
    }

    /// Adds an object to those of its kind.
    pub(super) fn add(&mut self, identity: Identity, place: Place, object: Object) {
        match object {
            Object::Node { node, version, protection, capacity } => {
                self.capacities.extend(capacity.map(|amounts| (identity.name.clone(), amounts)));
                self.protections.extend(protection.map(|mark| (identity.name, mark)));
                self.nodes.push((place, node));
                self.kubelet_versions.extend(version);
            }
            Object::Volume { volume, driver, unmodelled } => {
                self.unmodelled_volumes.extend(unmodelled.map(|why| (identity.name.clone(), why)));
                self.volume_drivers.extend(driver.map(|driver| (identity.name.clone(), driver)));
                self.volumes.insert(identity.name, volume);
            }
            Object::Claim(volume) => {
                self.claims.extend(volume.map(|it| ((identity.namespace, identity.name), it)))
            }
            Object::Pod(pod) => {
                self.makers.push(Maker::Pod(self.pods.len()));
                self.pods.push(*pod);
            }
            Object::Controllers(controllers) => {
                for controller in controllers {
                    self.makers.push(Maker::Controller(self.controllers.len()));
                    self.controllers.push(controller);
                }
            }
            Object::Service(selector) => {
                if !selector.is_empty() {
                    self.services.entry(identity.namespace).or_default().push(selector);
                }
            }
            Object::Namespace(labels) => {
                self.namespaces.insert(identity.name, labels);
            }
            Object::PriorityClass(class, is_default) => {
                self.classes.insert(identity.name, class);
                // If there are several default classes, the API server uses the one with the lowest
                // value.
                if is_default && self.default_class.is_none_or(|other| class.value < other.value) {
                    self.default_class = Some(class);
                }
            }
            Object::RuntimeClass(class) => {
                self.runtimes.insert(identity.name, class);
            }
            Object::LimitRange(default) => {
                let known = self.default_requests.entry(identity.namespace).or_default();
                *known = super::pod::or(std::mem::take(known), default);
            }
            Object::Budget(budget) => self.budgets.push(budget),
            Object::Link(origin) => {
                self.links.insert(identity, origin.controller);
            }
        }
    }

    /// Adds one new replica of each pod and controller of another dump, with the classes and volumes beside them.
    pub(super) fn add_probe(&mut self, probe: Self) {
        self.classes.extend(probe.classes);
        self.runtimes.extend(probe.runtimes);
        self.volumes.extend(probe.volumes);
        self.claims.extend(probe.claims);
        let shape = Shape::Replicas(1);
        let of_pod = |LivePod { origin, template, .. }| Controller {
            origin,
            part: None,
            shape,
            assumed: None,
            is_fallback: false,
            is_gang: false,
            tolerance: Tolerance::Unlimited,
            template,
            spec_path: "spec".to_owned(),
            selector: None,
            next_revision: None,
        };
        for mut controller in probe.pods.into_iter().map(of_pod).chain(probe.controllers) {
            // No object has such a name, so it owns none of this dump's pods.
            controller.origin.identity.name.push_str(PROBE);
            controller.origin.controller = None;
            controller.template.is_gated = false;
            controller.template.claim_prefixes.clear();
            self.makers.push(Maker::Controller(self.controllers.len()));
            self.controllers.push(Controller { shape, ..controller });
        }
    }

    /// Adds missing priority classes with the values that live pods have, since a dump of pods
    /// alone contains no classes.
    pub(super) fn learn_classes(&mut self) {
        for LivePod { template, .. } in &self.pods {
            if let (Some(name), Some(value)) = (&template.priority_class, template.priority)
                && !self.classes.contains_key(name)
            {
                let preemption = template.preemption.unwrap_or_default();
                self.classes.insert(name.clone(), PriorityClass { value, preemption });
            }
        }
    }
}
