//! The soft rules of a Kubernetes cluster, for a policy that does not run kube-scheduler's scores.
//!
//! These are preferred node affinity, `PreferNoSchedule` taints, preferred pod affinity and anti-affinity in both directions,
//! `ScheduleAnyway` spread constraints, and the default spreading of a controller's pods over nodes and zones.

use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;
use cell::kube::{Affinity, HOSTNAME, NodeAffinity, Pod, SpreadConstraint, TaintEffect, ZONE};

use super::ClusterRules;
use super::tallies::{Counts, Tallies, selected};
use crate::kube::cluster::{Cluster, TemplateIndex};
use crate::kube::inter_pod_affinity::selects;
use crate::kube::topology_spread::{self, Constraints};
use crate::kube::{Profile, node_affinity, taint_toleration};
use crate::state::snapshot::Snapshot;

/// A soft rule about the pods in a node's domain.
#[derive(Clone, Copy, Debug)]
struct Rule {
    tally: usize,
    kind: Kind,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    DefaultSpread { is_by_node: bool },
    Spread,
    Near { weight: i64 },
    Far { weight: i64 },
}

/// The soft rules of all templates.
#[derive(Debug)]
pub(super) struct Rules {
    tallies: Tallies,
    of_template: Vec<Vec<Rule>>,
    pub nodes: NodeSummary,
}

/// What the soft rules need to know about all nodes together.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeSummary {
    has_soft_taints: bool,
    /// At least 1.
    zone_count: i64,
}

impl NodeSummary {
    pub(super) fn of(cluster: &Cluster) -> Self {
        let nodes = 0..cluster.node_count();
        let zones: BTreeSet<&str> =
            nodes.clone().filter_map(|node| cluster.label(node, ZONE)).collect();
        let mut taints = nodes.flat_map(|node| &cluster.node(node).taints);
        Self {
            has_soft_taints: taints.any(|taint| taint.effect == TaintEffect::PreferNoSchedule),
            zone_count: i64::try_from(zones.len()).unwrap_or(i64::MAX).max(1),
        }
    }
}

fn states_key(pod: &Pod, constraint: &SpreadConstraint) -> bool {
    pod.spread.iter().any(|stated| stated.topology_key == constraint.topology_key)
}

/// Returns a pod's soft constraints, and the default ones for other labels. In Kubernetes, a constraint for zones switches the
/// default for nodes off, and a policy that packs would then use one node in each zone.
fn soft_spread(profile: &Profile, pod: &Pod) -> Vec<SpreadConstraint> {
    let mut constraints = Constraints::of(profile, pod).soft;
    if !pod.spread.is_empty() {
        let defaults = Constraints::of(
            profile,
            &Pod { owner_selector: pod.owner_selector.clone(), ..Pod::default() },
        );
        constraints.extend(defaults.soft.into_iter().filter(|default| !states_key(pod, default)));
    }
    constraints
}

impl Rules {
    /// Makes the rules that some templates state.
    pub(super) fn of(
        cluster: &mut Cluster,
        with_rules: &[TemplateIndex],
        nodes: NodeSummary,
    ) -> Self {
        let profile = Profile::v1_36();
        let mut rules = Self {
            tallies: Tallies::new(cluster.templates.len()),
            of_template: vec![Vec::new(); cluster.templates.len()],
            nodes,
        };

        // The pods of a StatefulSet differ in their labels, but share the tallies of their rules.
        let mut owners_by_rules: BTreeMap<Pod, Vec<TemplateIndex>> = BTreeMap::new();
        for &index in with_rules {
            let template = &cluster.templates[index];
            let preferred = |affinity: &Affinity| Affinity {
                required: Vec::new(),
                preferred: affinity.preferred.clone(),
            };
            let soft_part = Pod {
                namespace: template.pod.namespace.clone(),
                spread: soft_spread(&profile, &template.pod),
                affinity: preferred(&template.pod.affinity),
                anti_affinity: preferred(&template.pod.anti_affinity),
                ..Pod::default()
            };
            owners_by_rules.entry(soft_part).or_default().push(index);
        }
        for (pod, owners) in &owners_by_rules {
            rules.add_spread(cluster, pod, owners);
            rules.add_affinity(cluster, pod, &pod.affinity, owners, |weight| Kind::Near { weight });
            rules.add_affinity(cluster, pod, &pod.anti_affinity, owners, |weight| Kind::Far {
                weight,
            });
        }
        rules
    }

    fn add_spread(&mut self, cluster: &mut Cluster, pod: &Pod, owners: &[TemplateIndex]) {
        for constraint in &pod.spread {
            let counted = selected(cluster, constraint.selector.as_ref(), |_, other| {
                topology_spread::counts(constraint, &pod.namespace, other)
            });
            let tally = self.tallies.add(cluster, &constraint.topology_key, &counted);
            for &owner in owners {
                let kind = if !states_key(&cluster.templates[owner].pod, constraint) {
                    Kind::DefaultSpread { is_by_node: constraint.topology_key == HOSTNAME }
                } else {
                    Kind::Spread
                };
                self.of_template[owner].push(Rule { tally, kind });
            }
        }
    }

    fn add_affinity(
        &mut self,
        cluster: &mut Cluster,
        pod: &Pod,
        affinity: &Affinity,
        owners: &[TemplateIndex],
        kind: fn(i64) -> Kind,
    ) {
        for preference in &affinity.preferred {
            let term = &preference.term;
            let others = selected(cluster, term.selector.as_ref(), |cluster, other| {
                selects(term, pod, &other.pod, &cluster.namespaces)
            });
            for (counted, scored) in [(&others[..], owners), (owners, &others[..])] {
                let tally = self.tallies.add(cluster, &term.topology_key, counted);
                for &template in scored {
                    self.of_template[template].push(Rule { tally, kind: kind(preference.weight) });
                }
            }
        }
    }
}

/// How well a node suits the soft rules of a pod.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Verdict {
    /// The taints of the node, and the affinities that it does not satisfy. The heaviest term of each kind counts 1.
    pub missed: f32,
    /// The pods that spread constraints and anti-affinities count in the node's domains, weighted in that way.
    pub crowded: f32,
    /// The pods that default spreading counts on the node, in its zone above an even share, and in the cluster.
    pub on_node: i64,
    pub in_zone: i64,
    /// Set only if the node has such a pod.
    pub in_worst_zone: i64,
    pub in_cluster: i64,
}

/// The counts of pods on which the soft rules depend.
#[derive(Debug)]
pub(crate) struct SoftCounts(Vec<Counts>);

impl ClusterRules {
    fn soft_rules(&self) -> &Rules {
        let cluster = &self.fixed.cluster;
        self.fixed.soft_rules.get_or_init(|| {
            Rules::of(
                &mut cluster.clone(),
                &Vec::from_iter(0..cluster.templates.len()),
                NodeSummary::of(cluster),
            )
        })
    }

    /// Whether a soft rule other than default spreading may apply to a pod.
    pub(crate) fn has_stated_preferences(&self, task: TaskId) -> bool {
        let template = self.template(task);
        let rules = self.soft_rules();
        rules.nodes.has_soft_taints
            || !self.fixed.cluster.templates[template].pod.node_affinity.preferred.is_empty()
            || rules.of_template[template]
                .iter()
                .any(|rule| !matches!(rule.kind, Kind::DefaultSpread { .. }))
    }
}

impl SoftCounts {
    pub(crate) fn of(snapshot: &Snapshot<'_>) -> Option<Self> {
        let cluster = snapshot.cluster.as_ref()?;
        let mut counts = Self(cluster.soft_rules().tallies.empty());
        for row in 0..snapshot.machine_count() {
            for &task in snapshot.tasks_on(row) {
                counts.count(cluster, task, row, 1);
            }
        }
        Some(counts)
    }

    /// Counts a task that comes to a row (+1) or leaves it (-1).
    pub(crate) fn count(&mut self, cluster: &ClusterRules, task: TaskId, row: usize, sign: i64) {
        let tallies = &cluster.soft_rules().tallies;
        for &tally in &tallies.counted_in[cluster.template(task)] {
            if let Some(domain) = tallies.all[tally].counted_domain(cluster.fixed.node_of_row[row])
            {
                self.0[tally].add(domain, sign);
            }
        }
    }

    pub(crate) fn verdict(&self, cluster: &ClusterRules, task: TaskId, row: usize) -> Verdict {
        let rules = cluster.soft_rules();
        let template = cluster.template(task);
        let node = cluster.fixed.node_of_row[row];

        let mut verdict = Verdict::default();
        let mut zones = None;
        let mut missed_weight = 0;
        let mut crowded_weight = 0;
        let mut heaviest = 1;
        for &Rule { tally, kind } in &rules.of_template[template] {
            let counts = &self.0[tally];
            let in_domain =
                rules.tallies.all[tally].topology.domain(node).map(|domain| counts.of(domain));
            let count = in_domain.unwrap_or(0);
            match kind {
                Kind::DefaultSpread { is_by_node: true } => verdict.on_node = count,
                Kind::DefaultSpread { is_by_node: false } => {
                    verdict.in_zone = (count - counts.total / rules.nodes.zone_count).max(0);
                    zones = Some(counts);
                }
                // As in Kubernetes, a node without the label is the last choice.
                Kind::Spread => verdict.crowded += in_domain.unwrap_or(counts.total + 1) as f32,
                Kind::Near { weight } => {
                    missed_weight += weight * i64::from(count == 0 && counts.total > 0)
                }
                Kind::Far { weight } => crowded_weight += weight * count,
            }
            match kind {
                Kind::DefaultSpread { .. } => {
                    verdict.in_cluster = verdict.in_cluster.max(counts.total)
                }
                Kind::Near { weight } | Kind::Far { weight } => heaviest = heaviest.max(weight),
                Kind::Spread => {}
            }
        }
        verdict.missed = missed_weight as f32 / heaviest as f32;
        verdict.crowded += crowded_weight as f32 / heaviest as f32;
        verdict.in_worst_zone = zones
            .filter(|_| verdict.on_node > 0)
            .map_or(0, |counts| counts.highest() - counts.total / rules.nodes.zone_count);

        let pod = &cluster.fixed.cluster.templates[template].pod;
        let node = cluster.fixed.cluster.node(node);
        let weights = pod.node_affinity.preferred.iter().map(|preference| preference.weight);
        if let Some(heaviest) = weights.clone().max() {
            let missed = weights.sum::<i64>()
                - node_affinity::raw_score(&NodeAffinity::default(), pod, node);
            verdict.missed += missed as f32 / heaviest.max(1) as f32;
        }
        if rules.nodes.has_soft_taints {
            verdict.missed += TAINT_WEIGHT * taint_toleration::raw_score(pod, node) as f32;
        }
        verdict
    }
}

/// The default profile weighs taints 3, and the other soft rules 2.
const TAINT_WEIGHT: f32 = 1.5;
