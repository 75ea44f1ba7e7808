//! Kubernetes' filters as hard rules of all other policies, in a cell that is a Kubernetes cluster.
//!
//! CPU, RAM and disk are left to the accounting. The rest is checked by the plugins' own predicates, on counts
//! that a snapshot keeps current and that are cheap to clone. Tests compare the result with [`crate::kube::framework`].

mod changing;
mod growing;
pub(crate) mod planned;
pub(crate) mod soft;
mod tallies;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use cell::kube::{HOSTNAME, Node, Objects, Taint};
use cell::{Cell, TaskId};

use self::changing::{Changing, RecordedPods};
use self::tallies::{Check, Counts, Tallies};
use crate::kube::cluster::{Cluster, NodeIndex, TemplateIndex};
use crate::kube::{
    node_affinity, node_name, node_ports, node_unschedulable, taint_toleration, volumes,
};
use crate::state::feasible::shortfall;
use crate::state::rule_summary::Coupling;
use crate::state::snapshot::{Amounts, Slot, Snapshot};

/// Labels for a machine's failure domains.
pub(crate) const RACK: &str = "cell/rack";
pub(crate) const POWER: &str = "cell/power";

/// Returns a copy of a node: another host, rack and power domain, but the same zone, as a node that is added has.
pub(crate) fn copy_of(mut node: Node, clone: u32) -> Node {
    if clone > 0 {
        let suffix = format!("#{clone}");
        node.name.push_str(&suffix);
        for key in [HOSTNAME, RACK, POWER] {
            if let Some(value) = node.labels.get_mut(key) {
                value.push_str(&suffix);
            }
        }
    }
    node
}

/// A pod's template, and the pod itself if it is nominated.
pub(crate) type PodKey = (TemplateIndex, Option<TaskId>);

/// A rule that a node breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Broken<'a> {
    Cordon,
    Taint(&'a Taint),
    NodeAffinity,
    Volume,
    HostPort,
    PodCount,
    Resource(&'a str),
    Nomination,
    Spread,
    PodAffinity,
    PodAntiAffinity,
}

impl fmt::Display for Broken<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Taint(Taint { key, value, .. }) => return write!(f, "taint {{{key}: {value}}}"),
            Self::Resource(name) => return write!(f, "enough {name}"),
            Self::Cordon => "cordon",
            Self::NodeAffinity => "node affinity",
            Self::Volume => "topology of a bound volume",
            Self::HostPort => "free host port",
            Self::PodCount => "pods per node",
            Self::Nomination => "room for nominated pods",
            Self::Spread => "topology spread",
            Self::PodAffinity => "pod affinity",
            Self::PodAntiAffinity => "pod anti-affinity",
        })
    }
}

/// The rules of a cluster, and the counts of pods that they depend on.
#[derive(Clone, Debug)]
pub(crate) struct ClusterRules {
    fixed: Arc<Fixed>,
    counts: Vec<Counts>,
    /// The pods that are nominated for each row.
    nominated: BTreeMap<usize, Vec<TaskId>>,
    pub(crate) changing: Changing,
}

/// What no placement changes.
#[derive(Debug)]
struct Fixed {
    /// Nodes and templates, without pods.
    cluster: Cluster,
    node_of_row: Vec<NodeIndex>,
    /// By job and position.
    templates: Vec<Vec<TemplateIndex>>,
    tallies: Tallies,
    recorded: RecordedPods,
    /// Made when a policy first reads them.
    soft_rules: OnceLock<soft::Rules>,
    /// In a cluster that grows, the only template for which the tallies and the soft rules are complete.
    focus: Option<TemplateIndex>,
}

impl ClusterRules {
    /// Returns the rules on empty machines. Deletions and nominations count only in the recorded state.
    pub(crate) fn new(cell: &Cell, kube: &Objects, slots: &[Slot], is_recorded: bool) -> Self {
        let nodes =
            slots.iter().map(|slot| copy_of(kube.nodes[slot.machine.index()].clone(), slot.clone));
        let mut cluster = Cluster::new(nodes.collect(), kube.namespaces.clone());
        let mut node_of_row = vec![0; slots.len()];
        (0..slots.len()).for_each(|node| node_of_row[cluster.source(node)] = node);
        let mut templates = vec![Vec::new(); cell.jobs.len()];
        let (mut known, mut nominated) = (BTreeMap::new(), BTreeMap::<usize, Vec<TaskId>>::new());
        for (task, _, _) in cell.tasks() {
            let live = kube.live.pods.get(&task);
            let template = known.entry((task.job, live.map(|it| it.spec))).or_insert_with(|| {
                match kube.spec_of(task) {
                    Some(it) => cluster.template_under(
                        &it.pod,
                        is_recorded && it.is_terminating,
                        None,
                        &it.volumes,
                    ),
                    None => cluster.template(kube.pod_of(task), false),
                }
            });
            templates[task.job.index()].push(*template);
            if let Some(machine) = live.and_then(|it| it.nominated).filter(|_| is_recorded)
                && let Some(row) = slots.iter().position(|slot| slot.machine == machine)
            {
                nominated.entry(row).or_default().push(task);
            }
        }
        let all_templates = Vec::from_iter(0..cluster.templates.len());
        let tallies = Tallies::of(&mut cluster, &all_templates);
        Self {
            counts: tallies.empty(),
            nominated,
            changing: Changing::default(),
            fixed: Arc::new(Fixed {
                recorded: RecordedPods::of(cell, &templates),
                cluster,
                node_of_row,
                templates,
                tallies,
                soft_rules: OnceLock::new(),
                focus: None,
            }),
        }
    }

    fn template(&self, task: TaskId) -> TemplateIndex {
        self.fixed.templates[task.job.index()][task.position as usize]
    }

    /// Returns the row that a task is nominated for.
    pub(crate) fn nomination(&self, task: TaskId) -> Option<usize> {
        self.nominated.iter().find(|it| it.1.contains(&task)).map(|it| *it.0)
    }

    pub(crate) fn end_nomination(&mut self, task: TaskId) {
        self.nominated.values_mut().for_each(|it| it.retain(|&other| other != task));
    }

    /// Yields the nominated pods that count on a row for a task.
    fn ahead(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        row: usize,
    ) -> impl Iterator<Item = &TaskId> + Clone {
        let priority = |task| self.fixed.cluster.templates[self.template(task)].pod.priority;
        self.nominated.get(&row).into_iter().flatten().filter(move |&&other| {
            other != task
                && snapshot.placement(other).is_none()
                && priority(other) >= priority(task)
        })
    }

    /// Whether one of these tasks may fit only once another has its place, so that a pass must not give up early.
    pub(crate) fn may_wait_for_each_other(&self, tasks: &[TaskId]) -> bool {
        let mut checks = tasks.iter().flat_map(|&it| &self.fixed.tallies.checks[self.template(it)]);
        checks.any(|it| !matches!(it, Check::Far(_)))
            && tasks.iter().any(|&it| self.template(it) != self.template(tasks[0]))
    }

    /// Returns a key that tasks share only if the same rules hold for them.
    pub(crate) fn key(&self, task: TaskId) -> PodKey {
        (self.template(task), self.nomination(task).and(Some(task)))
    }

    /// Whether a task's place changes what other machines allow.
    pub(crate) fn reaches_far(&self, task: TaskId) -> bool {
        !self.fixed.tallies.counted_in[self.template(task)].is_empty()
            || self.nomination(task).is_some()
    }

    pub(crate) fn coupling(&self, task: TaskId) -> Coupling {
        let (template, Fixed { cluster, tallies, .. }) = (self.template(task), &*self.fixed);
        let (checks, counted_in) = (&tallies.checks[template], &tallies.counted_in[template]);
        if checks.iter().any(|it| !matches!(it, Check::Far(_)))
            || counted_in.iter().any(|&it| !tallies.all[it].is_anti_affinity)
            || self.nomination(task).is_some()
        {
            Coupling::Order
        } else if !checks.is_empty() || node_ports::wants_any(&cluster.templates[template].pod) {
            Coupling::Conflicts
        } else {
            Coupling::None
        }
    }

    /// Whether a pod asks for a disk and the node states none, which the accounting takes for enough.
    pub(crate) fn lacks_storage(&self, task: TaskId, row: usize) -> bool {
        let Fixed { cluster, node_of_row, .. } = &*self.fixed;
        cluster.templates[self.template(task)].ephemeral > 0
            && cluster.nodes[node_of_row[row]].allocatable.ephemeral == 0
    }

    /// Counts a task that comes to a row (+1) or leaves it (-1).
    pub(crate) fn count(&mut self, task: TaskId, row: usize, sign: i64) {
        self.count_for_budgets(task, sign);
        let Fixed { tallies, node_of_row, .. } = &*self.fixed;
        for &tally in &tallies.counted_in[self.template(task)] {
            if let Some(domain) = tallies.all[tally].counted_domain(node_of_row[row]) {
                self.counts[tally].add(domain, sign);
            }
        }
    }

    /// Returns the first rule that keeps a task off a row, as if the tasks in `gone` had left that row.
    pub(crate) fn broken(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        row: usize,
        gone: &[TaskId],
    ) -> Option<Broken<'_>> {
        self.by_node(task, row)
            .or_else(|| self.by_neighbours(snapshot, task, row, gone, &[]))
            .or_else(|| self.by_domains(snapshot, task, row, gone).next())
    }

    /// Returns a rule that no eviction can satisfy.
    pub(crate) fn by_node(&self, task: TaskId, row: usize) -> Option<Broken<'_>> {
        let Fixed { cluster, node_of_row, .. } = &*self.fixed;
        let (template, node) =
            (&cluster.templates[self.template(task)], cluster.node(node_of_row[row]));
        let pod = &template.pod;
        let is_unwanted =
            || node_name::filter(pod, node).is_some() || !node_affinity::matches(pod, node);
        (node_unschedulable::filter(pod, node).map(|_| Broken::Cordon))
            .or_else(|| taint_toleration::untolerated(pod, node).map(Broken::Taint))
            .or_else(|| is_unwanted().then_some(Broken::NodeAffinity))
            .or_else(|| volumes::filter(&template.volumes, node).map(|_| Broken::Volume))
    }

    fn by_neighbours(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        row: usize,
        gone: &[TaskId],
        planned: &[TaskId],
    ) -> Option<Broken<'_>> {
        let Fixed { cluster, node_of_row, .. } = &*self.fixed;
        let of = |task: &TaskId| &cluster.templates[self.template(*task)];
        let (own, has, host) =
            (of(&task), &cluster.nodes[node_of_row[row]].allocatable, &snapshot.hosts[row]);
        let ahead = self.ahead(snapshot, task, row);
        let others = || {
            host.tasks
                .iter()
                .filter(|it| !gone.contains(it))
                .chain(ahead.clone())
                .chain(planned)
                .map(of)
        };
        if node_ports::wants_any(&own.pod)
            && others().any(|other| node_ports::conflict(&own.pod, &other.pod))
        {
            return Some(Broken::HostPort);
        }
        let ahead_count = ahead.clone().count();
        if usize::try_from(has.pods).unwrap_or(0) + gone.len()
            <= host.tasks.len() + planned.len() + ahead_count
        {
            return Some(Broken::PodCount);
        }
        for &(index, asked) in own.scalar.iter().filter(|it| it.1 > 0) {
            let used: i64 =
                others().flat_map(|it| &it.scalar).filter(|it| it.0 == index).map(|it| it.1).sum();
            if asked > has.scalar(index) - used {
                return Some(Broken::Resource(cluster.scalar_name(index)));
            }
        }
        if self.lacks_storage(task, row) {
            return Some(Broken::Resource("ephemeral-storage"));
        }
        if ahead_count == 0 {
            return None;
        }
        let mut free = host.free;
        gone.iter().for_each(|&it| free.add(snapshot.demand(it).charge));
        ahead.for_each(|&it| free.subtract(snapshot.demand(it).charge));
        (shortfall(snapshot.demand(task).charge, free) != Amounts::default())
            .then_some(Broken::Nomination)
    }

    /// Yields the broken rules about the pods in a node's topology domains.
    pub(crate) fn by_domains(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        row: usize,
        gone: &[TaskId],
    ) -> impl Iterator<Item = Broken<'static>> {
        self.by_counts(snapshot, task, row, gone, move |tally| &self.counts[tally])
    }

    /// Does the same as [`Self::by_domains`] with the given counts of each tally.
    fn by_counts<'a>(
        &'a self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        row: usize,
        gone: &[TaskId],
        counts: impl Fn(usize) -> &'a Counts + Copy,
    ) -> impl Iterator<Item = Broken<'static>> {
        let (tallies, node) = (&self.fixed.tallies, self.fixed.node_of_row[row]);
        let left = move |tally: usize| -> i64 {
            let is_counted = tallies.all[tally].counted_domain(node).is_some();
            gone.iter()
                .map(|&it| {
                    i64::from(is_counted && tallies.counted_in[self.template(it)].contains(&tally))
                })
                .sum()
        };
        let count = move |tally: usize| {
            Some(counts(tally).of(tallies.all[tally].topology.domain(node)?) - left(tally))
        };
        tallies.checks[self.template(task)].iter().filter_map(move |check| match *check {
            Check::Spread { tally, min_domains, slack } => {
                let lowest = counts(tally).lowest(min_domains);
                count(tally).is_none_or(|count| count - lowest > slack).then_some(Broken::Spread)
            }
            Check::Near { ref tallies, may_be_first } => {
                let is_first =
                    may_be_first && tallies.iter().all(|&it| counts(it).total == left(it));
                let is_met = |&it: &usize| count(it).is_some_and(|count| count > 0 || is_first);
                (!tallies.iter().all(is_met)).then_some(Broken::PodAffinity)
            }
            Check::Far(tally) => {
                let is_awaited = || {
                    self.ahead(snapshot, task, row)
                        .any(|&it| tallies.counted_in[self.template(it)].contains(&tally))
                };
                count(tally)
                    .is_some_and(|count| count > 0 || is_awaited())
                    .then_some(Broken::PodAntiAffinity)
            }
        })
    }
}
