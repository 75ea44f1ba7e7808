//! The scheduler's view of a cluster: its nodes and the pods on them, with sums that
//! are kept up to date.
//!
//! Pods that do not differ in anything that placement reads share a [`Template`]. Nodes are in the
//! order in which kube-scheduler lists them: one of each zone in turn. All changes are recorded in
//! journals, one for the cluster and one for each template, from which caches update themselves.

mod lists;
mod order;
mod recount;
mod template;
mod topology;

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{DisruptionBudget, Labels, LiveSpec, Node, Pod, Volume};

use super::{Release, requests};
pub(crate) use lists::{ListName, required_label};
pub use template::Template;
pub(crate) use template::Vector;
pub(crate) use topology::Topology;

/// Number of nodes in a block, as in the tables of the other policies ([`crate::pass::score_table`]).
pub(crate) const BLOCK: usize = 64;

/// Index of a node in the cluster's list.
pub type NodeIndex = usize;
/// Index of a pod, in the order of creation.
pub type PodIndex = usize;
/// Index of a template.
pub type TemplateIndex = usize;
/// Index of a rule about nodes that is not expressed as Kubernetes affinity.
pub(crate) type RuleIndex = usize;
/// Index of a scalar resource's name.
pub(crate) type ScalarIndex = usize;

/// A node with its resources and pods.
#[derive(Clone, Debug)]
pub(crate) struct NodeState {
    pub node: Node,
    pub allocatable: Vector,
    /// Sum of plain requests.
    pub used: Vector,
    /// Sum of CPU and memory with the scores' defaults.
    pub used_non_zero: [i64; 2],
    /// Pods on the node, in kube-scheduler's order; see [`Cluster::unbind`].
    pub pods: Vec<PodIndex>,
    /// Priority, CPU and memory of each of `pods`, side by side, because a preemption reads them on many nodes.
    pub requests: Vec<(i32, [i64; 2])>,
    /// Pods that wait for this node after a preemption.
    pub nominated: Vec<PodIndex>,
    /// Index of the node in the list from which the cluster was made.
    pub source: usize,
}

/// A pod.
#[derive(Clone, Debug)]
pub struct PodState {
    /// The pod's name.
    pub name: String,
    /// The pod's template.
    pub template: TemplateIndex,
    /// The node where the pod runs.
    pub node: Option<NodeIndex>,
    /// The node for which the pod waits after a preemption.
    pub nominated: Option<NodeIndex>,
    /// Time of the start; larger is later. `None`: the pod has not started.
    pub start: Option<i64>,
    /// Whether the pod is being deleted because of a preemption.
    pub is_terminating_by_preemption: bool,
}

/// Index of a list of templates.
pub(crate) type ListIndex = usize;

/// A cluster: nodes, pods, and sums over them.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) nodes: Vec<NodeState>,
    pub(crate) templates: Vec<Template>,
    pub(crate) pods: Vec<PodState>,
    pub(crate) namespaces: BTreeMap<String, Labels>,
    pub(crate) budgets: Vec<DisruptionBudget>,
    release: Release,
    /// The nodes of a recording that are not in the cluster now.
    absent: BTreeSet<NodeIndex>,
    by_content: BTreeMap<(Pod, bool, Option<RuleIndex>, Vec<Volume>), TemplateIndex>,
    /// For each rule and node: whether the node may be used, and how strongly it is preferred.
    pub(super) rules: Vec<Vec<(bool, i64)>>,
    /// Number of running pods of each priority.
    bound_priorities: BTreeMap<i32, usize>,
    node_by_name: BTreeMap<String, NodeIndex>,
    scalars: BTreeMap<String, ScalarIndex>,
    scalar_names: Vec<String>,
    /// The topology of each node label that was asked for.
    topologies: BTreeMap<String, Topology>,
    /// Number of nodes that have each image.
    image_counts: BTreeMap<String, usize>,
    /// Changed nodes, oldest change first; may repeat.
    pub(crate) journal: Vec<u32>,
    /// Length of the journal after the last change of each node, and of each block of nodes.
    changed_at: Vec<u32>,
    blocks_changed_at: Vec<u32>,
    is_exact_in_floats: bool,
    /// The smallest allocatable amount of any node, by resource.
    smallest: Vector,
    /// Pods of each template that wait for a node after a preemption.
    pub(crate) nominated: BTreeMap<TemplateIndex, BTreeSet<PodIndex>>,
    /// Lists of templates in the order in which templates were added. Caches find there the
    /// templates that concern them.
    lists: Vec<Vec<TemplateIndex>>,
    list_numbers: BTreeMap<ListName, ListIndex>,
}

impl Cluster {
    /// Makes a cluster of these nodes without pods.
    #[must_use]
    pub fn new(nodes: Vec<Node>, namespaces: BTreeMap<String, Labels>) -> Self {
        let order = order::listing(&nodes);
        let mut cluster = Self {
            nodes: Vec::with_capacity(nodes.len()),
            templates: Vec::new(),
            pods: Vec::new(),
            namespaces,
            budgets: Vec::new(),
            release: Release::default(),
            absent: BTreeSet::new(),
            by_content: BTreeMap::new(),
            rules: Vec::new(),
            bound_priorities: BTreeMap::new(),
            node_by_name: BTreeMap::new(),
            scalars: BTreeMap::new(),
            scalar_names: Vec::new(),
            topologies: BTreeMap::new(),
            image_counts: BTreeMap::new(),
            journal: Vec::new(),
            changed_at: vec![0; nodes.len()],
            blocks_changed_at: vec![0; nodes.len().div_ceil(BLOCK)],
            is_exact_in_floats: true,
            smallest: Vector::default(),
            nominated: BTreeMap::new(),
            lists: Vec::new(),
            list_numbers: BTreeMap::new(),
        };
        let mut nodes: Vec<Option<Node>> = nodes.into_iter().map(Some).collect();
        for source in order {
            let node = nodes[source].take().expect("each is listed once");
            let mut allocatable = Vector {
                pods: node.pods,
                cpu: node.allocatable.cpu.unwrap_or(0),
                memory: node.allocatable.memory.unwrap_or(0),
                ephemeral: node.allocatable.ephemeral.unwrap_or(0),
                scalar: Vec::new(),
            };
            for (name, &amount) in &node.allocatable.scalar {
                let index = cluster.scalar_index(name);
                if allocatable.scalar.len() <= index {
                    allocatable.scalar.resize(index + 1, 0);
                }
                allocatable.scalar[index] = amount;
            }
            for image in node.images.keys() {
                *cluster.image_counts.entry(image.clone()).or_default() += 1;
            }
            // A hundred times this value is below 2^53.
            const EXACT: i64 = 1 << 46;
            cluster.is_exact_in_floats &= allocatable.memory < EXACT && allocatable.cpu < EXACT;
            cluster.node_by_name.insert(node.name.clone(), cluster.nodes.len());
            cluster.nodes.push(NodeState {
                node,
                allocatable,
                used: Vector::default(),
                used_non_zero: [0; 2],
                pods: Vec::new(),
                requests: Vec::new(),
                nominated: Vec::new(),
                source,
            });
        }
        cluster.smallest = cluster.smallest_amounts();
        cluster
    }

    /// Makes it a cluster of another release than the latest.
    ///
    /// # Panics
    /// If it has templates already.
    #[must_use]
    pub fn of_release(self, release: Release) -> Self {
        assert!(self.templates.is_empty(), "templates depend on the release");
        Self { release, ..self }
    }

    /// Returns the release whose scheduler sees the cluster.
    #[must_use]
    pub fn release(&self) -> Release {
        self.release
    }

    /// Returns the labels of each namespace.
    #[must_use]
    pub fn namespaces(&self) -> &BTreeMap<String, Labels> {
        &self.namespaces
    }

    /// Returns all templates.
    #[must_use]
    pub fn templates(&self) -> &[Template] {
        &self.templates
    }

    fn smallest_amounts(&self) -> Vector {
        let least = |of: &dyn Fn(&Vector) -> i64| {
            self.nodes.iter().map(|node| of(&node.allocatable)).min().unwrap_or(0)
        };
        Vector {
            pods: least(&|has| has.pods),
            cpu: least(&|has| has.cpu),
            memory: least(&|has| has.memory),
            ephemeral: least(&|has| has.ephemeral),
            scalar: (0..self.scalar_names.len())
                .map(|index| least(&|has| has.scalar(index)))
                .collect(),
        }
    }

    /// Returns whether a pod's requests fit on every node when it is empty.
    pub(crate) fn smallest_node_holds(&self, template: &Template) -> bool {
        let Vector { pods, cpu, memory, ephemeral, .. } = self.smallest;
        let holds = |asked: i64, has: i64| asked <= 0 || asked <= has;
        pods > 0
            && holds(template.cpu, cpu)
            && holds(template.memory, memory)
            && holds(template.ephemeral, ephemeral)
            && template
                .scalar
                .iter()
                .all(|&(index, asked)| holds(asked, self.smallest.scalar(index)))
    }

    /// Whether the CPU and memory of every node are small enough for floats to represent a hundred
    /// times the amount exactly.
    pub(crate) fn is_exact_in_floats(&self) -> bool {
        self.is_exact_in_floats
    }

    /// Sets whether a node is closed to pods that do not tolerate it.
    ///
    /// # Panics
    /// If there is no such node.
    pub(crate) fn set_unschedulable(&mut self, node: NodeIndex, is_unschedulable: bool) {
        self.nodes[node].node.unschedulable = is_unschedulable;
    }

    /// Lets a node join or leave the cluster. An absent node takes no pod, and is no domain of a spread constraint.
    pub(crate) fn set_present(&mut self, node: NodeIndex, is_present: bool) {
        if is_present {
            self.absent.remove(&node);
        } else {
            self.absent.insert(node);
        }
    }

    pub(crate) fn is_present(&self, node: NodeIndex) -> bool {
        !self.absent.contains(&node)
    }

    pub(crate) fn present_count(&self) -> usize {
        self.nodes.len() - self.absent.len()
    }

    /// Sets the disruption budgets.
    pub fn set_budgets(&mut self, budgets: Vec<DisruptionBudget>) {
        self.budgets = budgets;
    }

    /// Returns the disruption budgets.
    #[must_use]
    pub fn budgets(&self) -> &[DisruptionBudget] {
        &self.budgets
    }

    /// Returns the number of nodes.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns a node.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn node(&self, index: NodeIndex) -> &Node {
        &self.nodes[index].node
    }

    /// Returns the value of a node's label.
    pub(crate) fn label(&self, node: NodeIndex, key: &str) -> Option<&str> {
        self.nodes[node].node.labels.get(key).map(String::as_str)
    }

    /// Returns the index of a node in the list from which the cluster was made.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn source(&self, index: NodeIndex) -> usize {
        self.nodes[index].source
    }

    /// Returns the node with this name.
    #[must_use]
    pub fn node_by_name(&self, name: &str) -> Option<NodeIndex> {
        self.node_by_name.get(name).copied()
    }

    /// Returns the pods on a node in the order in which they came, except that the last pod takes
    /// the position of one that leaves.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn pods_on(&self, index: NodeIndex) -> &[PodIndex] {
        &self.nodes[index].pods
    }

    /// Returns a pod.
    ///
    /// # Panics
    /// If there is no such pod.
    #[must_use]
    pub fn pod(&self, index: PodIndex) -> &PodState {
        &self.pods[index]
    }

    /// Returns the template of a pod.
    ///
    /// # Panics
    /// If there is no such pod.
    #[must_use]
    pub fn template_of(&self, pod: PodIndex) -> &Template {
        &self.templates[self.pods[pod].template]
    }

    /// Returns the template for pods like this one, and adds it if it is new.
    pub fn template(&mut self, pod: &Pod, is_terminating: bool) -> TemplateIndex {
        self.template_under(pod, is_terminating, None, &[])
    }

    /// Does the same for a pod of a dump.
    pub fn live_template(&mut self, spec: &LiveSpec) -> TemplateIndex {
        let desired = spec.desired.as_deref().filter(|_| !self.release.charges_resizes());
        self.template_under(desired.unwrap_or(&spec.pod), spec.is_terminating, None, &spec.volumes)
    }

    /// Adds a rule about nodes that Kubernetes cannot express. For each node it says
    /// whether the node may be used, and how much preference it gains, at least 0. The rule
    /// counts as node affinity.
    pub(crate) fn add_rule(&mut self, by_node: Vec<(bool, i64)>) -> RuleIndex {
        self.rules.push(by_node);
        self.rules.len() - 1
    }

    /// Whether a rule lets a node be used, and the preference that the node gains by the rule.
    pub(crate) fn under(&self, rule: Option<RuleIndex>, node: NodeIndex) -> (bool, i64) {
        rule.map_or((true, 0), |rule| self.rules[rule][node])
    }

    pub(crate) fn template_under(
        &mut self,
        pod: &Pod,
        is_terminating: bool,
        rule: Option<RuleIndex>,
        volumes: &[Volume],
    ) -> TemplateIndex {
        let pod = &*self.release.sees(pod);
        let key = (pod.clone(), is_terminating, rule, volumes.to_vec());
        if let Some(&known) = self.by_content.get(&key) {
            return known;
        }
        let total = pod.requests();
        let scalar: Vec<(ScalarIndex, i64)> =
            total.scalar.iter().map(|(name, &amount)| (self.scalar_index(name), amount)).collect();
        let index = self.templates.len();
        for name in ListName::of(pod) {
            let list = self.list_index(name);
            self.lists[list].push(index);
        }
        self.templates.push(Template {
            pod: key.0.clone(),
            is_terminating,
            rule,
            cpu: total.cpu.unwrap_or(0),
            memory: total.memory.unwrap_or(0),
            ephemeral: total.ephemeral.unwrap_or(0),
            scalar,
            non_zero: requests::non_zero_incoming(pod, self.release),
            non_zero_running: requests::non_zero_running(pod, self.release),
            volumes: volumes.to_vec(),
            journal: Vec::new(),
        });
        self.by_content.insert(key, index);
        index
    }

    /// Adds a pod without a node.
    ///
    /// # Panics
    /// If there is no such template.
    pub fn create(&mut self, name: &str, template: TemplateIndex, start: Option<i64>) -> PodIndex {
        assert!(template < self.templates.len(), "the template is known");
        self.pods.push(PodState {
            name: name.to_owned(),
            template,
            node: None,
            nominated: None,
            start,
            is_terminating_by_preemption: false,
        });
        self.pods.len() - 1
    }

    /// Marks a pod as being deleted because of a preemption.
    pub fn mark_preempted(&mut self, pod: PodIndex) {
        self.pods[pod].is_terminating_by_preemption = true;
    }

    /// Places a pod on a node, whether or not it fits, and ends its nomination if it has one.
    ///
    /// # Panics
    /// If the pod is on a node already.
    pub fn bind(&mut self, pod: PodIndex, node: NodeIndex) {
        assert!(self.pods[pod].node.is_none(), "{} runs already", self.pods[pod].name);
        self.clear_nomination(pod);
        self.pods[pod].node = Some(node);
        self.list_on(node, pod);
        self.change(pod, node, 1);
    }

    fn list_on(&mut self, node: NodeIndex, pod: PodIndex) {
        let request = self.request_of(pod);
        self.nodes[node].requests.push(request);
        self.nodes[node].pods.push(pod);
    }

    fn request_of(&self, pod: PodIndex) -> (i32, [i64; 2]) {
        let Template { pod: spec, cpu, memory, .. } = self.template_of(pod);
        (spec.priority, [*cpu, *memory])
    }

    /// Gives the pods of a node another order, on which the choice of victims depends.
    pub(crate) fn reorder(&mut self, node: NodeIndex, pods: impl Iterator<Item = PodIndex>) {
        self.nodes[node].pods.clear();
        self.nodes[node].requests.clear();
        pods.for_each(|pod| self.list_on(node, pod));
    }

    /// Removes a pod from its node.
    ///
    /// # Panics
    /// If the pod is on no node.
    pub fn unbind(&mut self, pod: PodIndex) {
        let node = self.pods[pod].node.take().expect("the pod runs");
        let pods = &mut self.nodes[node].pods;
        let position = pods.iter().position(|&other| other == pod).expect("it is listed");
        // As in kube-scheduler's list, the last pod takes the position of the removed one.
        pods.swap_remove(position);
        let request = self.nodes[node].requests.swap_remove(position);
        debug_assert_eq!(request, self.request_of(pod));
        self.change(pod, node, -1);
    }

    fn change(&mut self, pod: PodIndex, node: NodeIndex, sign: i64) {
        let template = &mut self.templates[self.pods[pod].template];
        template.journal.push((node, sign));
        let running = self.bound_priorities.entry(template.pod.priority).or_default();
        *running = if sign > 0 { *running + 1 } else { *running - 1 };
        if *running == 0 {
            self.bound_priorities.remove(&template.pod.priority);
        }
        let state = &mut self.nodes[node];
        state.used.change(template, sign);
        for r in 0..2 {
            state.used_non_zero[r] += sign * template.non_zero_running[r];
        }
        self.note(node);
    }

    fn note(&mut self, node: NodeIndex) {
        self.journal.push(u32::try_from(node).expect("fewer nodes than 2^32"));
        let now = u32::try_from(self.journal.len()).expect("fewer changes than 2^32");
        self.changed_at[node] = now;
        self.blocks_changed_at[node / BLOCK] = now;
    }

    /// Returns a time that is later than all changes so far, and not later than any future one.
    pub(crate) fn clock(&self) -> u32 {
        u32::try_from(self.journal.len() + 1).expect("fewer changes than 2^32")
    }

    /// Returns the time of a node's last change, on the scale of [`clock`](Self::clock); 0
    /// if it never changed.
    #[inline(always)]
    pub(crate) fn changed_at(&self, node: NodeIndex) -> u32 {
        self.changed_at[node]
    }

    /// Returns the time of the last change in a block of nodes; 0 if there was none.
    #[inline(always)]
    pub(crate) fn block_changed_at(&self, block: usize) -> u32 {
        self.blocks_changed_at[block]
    }

    /// Sets the time of a pod's start.
    pub fn set_start(&mut self, pod: PodIndex, start: Option<i64>) {
        self.pods[pod].start = start;
    }

    /// Whether any pod of a lower priority is on a node.
    pub(crate) fn has_below(&self, priority: i32) -> bool {
        self.bound_priorities.first_key_value().is_some_and(|(&lowest, _)| lowest < priority)
    }

    /// Lets a pod wait for a node after a preemption.
    pub fn nominate(&mut self, pod: PodIndex, node: NodeIndex) {
        self.clear_nomination(pod);
        self.pods[pod].nominated = Some(node);
        self.nodes[node].nominated.push(pod);
        self.nominated.entry(self.pods[pod].template).or_default().insert(pod);
        self.note(node);
    }

    /// Ends a pod's wait for a node.
    pub fn clear_nomination(&mut self, pod: PodIndex) {
        if let Some(node) = self.pods[pod].nominated.take() {
            self.nodes[node].nominated.retain(|&other| other != pod);
            let template = self.pods[pod].template;
            if let Some(pods) = self.nominated.get_mut(&template) {
                pods.remove(&pod);
                if pods.is_empty() {
                    self.nominated.remove(&template);
                }
            }
            self.note(node);
        }
    }

    /// Returns the pods that wait for a node and have at least `priority`, except `pod` itself.
    pub(crate) fn nominated_before(
        &self,
        node: NodeIndex,
        priority: i32,
        pod: Option<PodIndex>,
    ) -> impl Iterator<Item = PodIndex> + '_ {
        self.nodes[node].nominated.iter().copied().filter(move |&other| {
            Some(other) != pod && self.template_of(other).pod.priority >= priority
        })
    }

    /// Returns the topology of a node label, and computes it if it is new.
    pub(crate) fn topology(&mut self, key: &str) -> &Topology {
        if !self.topologies.contains_key(key) {
            self.topologies.insert(key.to_owned(), Topology::of(&self.nodes, key));
        }
        &self.topologies[key]
    }

    /// Returns the index of a list, and makes an empty one if it is new. No earlier template is
    /// missing from it, because a template makes all lists that it belongs to.
    pub(crate) fn list_index(&mut self, name: ListName) -> ListIndex {
        let next = self.lists.len();
        let index = *self.list_numbers.entry(name).or_insert(next);
        if index == next {
            self.lists.push(Vec::new());
        }
        index
    }

    pub(crate) fn list(&self, index: ListIndex) -> &[TemplateIndex] {
        &self.lists[index]
    }

    fn scalar_index(&mut self, name: &str) -> ScalarIndex {
        if let Some(&known) = self.scalars.get(name) {
            return known;
        }
        let index = self.scalar_names.len();
        self.scalars.insert(name.to_owned(), index);
        self.scalar_names.push(name.to_owned());
        index
    }

    /// Returns the index of a scalar resource, if any node or pod mentions it.
    pub(crate) fn known_scalar(&self, name: &str) -> Option<ScalarIndex> {
        self.scalars.get(name).copied()
    }

    pub(crate) fn scalar_name(&self, index: ScalarIndex) -> &str {
        &self.scalar_names[index]
    }

    /// Returns the number of nodes that have an image.
    pub(crate) fn nodes_with_image(&self, image: &str) -> usize {
        self.image_counts.get(image).copied().unwrap_or(0)
    }
}
