//! Tallies: which pods each spread constraint and affinity term counts, by topology domain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::kube::{Affinity, Pod, Selector};

use crate::kube::Profile;
use crate::kube::cluster::{
    Cluster, ListName, NodeIndex, Template, TemplateIndex, Topology, required_label,
};
use crate::kube::inter_pod_affinity::{all_required_select, selects};
use crate::kube::topology_spread::{self, Constraints};

/// The domains in which some pods are counted.
#[derive(Debug)]
pub(super) struct Tally {
    pub topology: Arc<Topology>,
    /// Whether each node counts; `None` if all do.
    eligible: Option<Vec<bool>>,
    pub is_anti_affinity: bool,
}

impl Tally {
    pub(super) fn is_spread(&self) -> bool {
        self.eligible.is_some()
    }

    pub(super) fn counted_domain(&self, node: NodeIndex) -> Option<usize> {
        self.topology.domain(node).filter(|_| self.eligible.as_ref().is_none_or(|it| it[node]))
    }
}

/// The present counts of a tally.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts {
    by_domain: BTreeMap<usize, i64>,
    /// Number of eligible domains with each count; empty unless the tally is that of a spread constraint.
    histogram: BTreeMap<i64, usize>,
    /// The eligible domains that have no present node, and so are not in the histogram.
    absent: BTreeSet<usize>,
    pub total: i64,
}

impl Counts {
    pub(super) fn of(&self, domain: usize) -> i64 {
        self.by_domain.get(&domain).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, domain: usize, sign: i64) {
        let count = self.by_domain.entry(domain).or_default();
        if !self.absent.contains(&domain)
            && let Some(alike) = self.histogram.remove(count)
        {
            self.histogram.extend((alike > 1).then_some((*count, alike - 1)));
            *self.histogram.entry(*count + sign).or_default() += 1;
        }
        *count += sign;
        self.total += sign;
    }

    /// Lets an eligible domain of a spread constraint count for the global minimum, or not.
    pub(super) fn set_present(&mut self, domain: usize, is_present: bool) {
        let count = self.of(domain);
        if is_present && self.absent.remove(&domain) {
            *self.histogram.entry(count).or_default() += 1;
        } else if !is_present && self.absent.insert(domain) {
            let alike = self.histogram.remove(&count).expect("the domain was present");
            self.histogram.extend((alike > 1).then_some((count, alike - 1)));
        }
    }

    pub(super) fn highest(&self) -> i64 {
        self.by_domain.values().copied().max().unwrap_or(0)
    }

    /// Returns the global minimum of a spread constraint.
    pub(super) fn lowest(&self, min_domains: usize) -> i64 {
        let has_enough = self.histogram.values().sum::<usize>() >= min_domains;
        self.histogram.keys().next().filter(|_| has_enough).copied().unwrap_or(0)
    }
}

/// What a pod requires of the counts in its node's domains.
#[derive(Clone, Debug)]
pub(super) enum Check {
    /// At most `slack` above the global minimum.
    Spread { tally: usize, min_domains: usize, slack: i64 },
    /// Above 0, unless the pod is the first of its kind.
    Near { tallies: Vec<usize>, may_be_first: bool },
    /// 0.
    Far(usize),
}

/// The tallies of a cluster.
#[derive(Debug, Default)]
pub(super) struct Tallies {
    pub all: Vec<Tally>,
    /// The tallies that count the pods of each template.
    pub counted_in: Vec<Vec<usize>>,
    /// The checks of each template.
    pub checks: Vec<Vec<Check>>,
    topologies: BTreeMap<String, Arc<Topology>>,
}

impl Tallies {
    pub(super) fn new(template_count: usize) -> Self {
        Self {
            counted_in: vec![Vec::new(); template_count],
            checks: vec![Vec::new(); template_count],
            ..Self::default()
        }
    }

    /// Makes the tallies for the rules of some templates. They count the pods of all templates.
    pub(super) fn of(cluster: &mut Cluster, with_rules: &[TemplateIndex]) -> Self {
        let profile = Profile::v1_36();
        let mut tallies = Self::new(cluster.templates.len());
        // The pods of a StatefulSet differ in their labels, but share the tallies of their rules.
        let mut by_rules: BTreeMap<Pod, Vec<TemplateIndex>> = BTreeMap::new();
        for &index in with_rules {
            let pod = &cluster.templates[index].pod;
            let required =
                |it: &Affinity| Affinity { required: it.required.clone(), preferred: Vec::new() };
            let rules = Pod {
                namespace: pod.namespace.clone(),
                spread: Constraints::of(&profile, pod).hard,
                affinity: required(&pod.affinity),
                anti_affinity: required(&pod.anti_affinity),
                node_selector: pod.node_selector.clone(),
                node_affinity: pod.node_affinity.clone(),
                tolerations: pod.tolerations.clone(),
                ..Pod::default()
            };
            by_rules.entry(rules).or_default().push(index);
        }
        for (rules, owners) in &by_rules {
            tallies.add_spread(cluster, rules, owners);
            tallies.add_affinities(cluster, rules, owners);
        }
        tallies
    }

    /// Returns the counts without any pods.
    pub(super) fn empty(&self) -> Vec<Counts> {
        let of = |tally: &Tally| {
            let nodes = 0..tally.eligible.as_ref().map_or(0, Vec::len);
            let count =
                nodes.filter_map(|node| tally.counted_domain(node)).collect::<BTreeSet<_>>().len();
            Counts {
                histogram: BTreeMap::from_iter((count > 0).then_some((0, count))),
                ..Counts::default()
            }
        };
        self.all.iter().map(of).collect()
    }

    pub(super) fn add(
        &mut self,
        cluster: &mut Cluster,
        key: &str,
        counted: &[TemplateIndex],
    ) -> usize {
        let topology = self
            .topologies
            .entry(key.to_owned())
            .or_insert_with(|| Arc::new(cluster.topology(key).clone()));
        counted.iter().for_each(|&template| self.counted_in[template].push(self.all.len()));
        self.all.push(Tally {
            topology: Arc::clone(topology),
            eligible: None,
            is_anti_affinity: false,
        });
        self.all.len() - 1
    }

    fn add_spread(&mut self, cluster: &mut Cluster, rules: &Pod, owners: &[TemplateIndex]) {
        for constraint in &rules.spread {
            let counted = selected(cluster, constraint.selector.as_ref(), |_, other| {
                topology_spread::counts(constraint, &rules.namespace, other)
            });
            let tally = self.add(cluster, &constraint.topology_key, &counted);
            let is_eligible = |node| {
                topology_spread::has_all_keys(cluster, node, &rules.spread)
                    && topology_spread::is_eligible(cluster, constraint, rules, node)
            };
            self.all[tally].eligible = Some((0..cluster.node_count()).map(is_eligible).collect());
            let min_domains = usize::try_from(constraint.min_domains).unwrap_or(0);
            for &owner in owners {
                let own = i64::from(topology_spread::selects_itself(
                    constraint,
                    &cluster.templates[owner].pod,
                ));
                self.checks[owner].push(Check::Spread {
                    tally,
                    min_domains,
                    slack: constraint.max_skew - own,
                });
            }
        }
    }

    fn add_affinities(&mut self, cluster: &mut Cluster, rules: &Pod, owners: &[TemplateIndex]) {
        if let terms @ [first, ..] = rules.affinity.required.as_slice() {
            let counted = selected(cluster, first.selector.as_ref(), |cluster, other| {
                all_required_select(rules, &other.pod, &cluster.namespaces)
            });
            let tallies: Vec<usize> =
                terms.iter().map(|term| self.add(cluster, &term.topology_key, &counted)).collect();
            for owner in owners {
                self.checks[*owner].push(Check::Near {
                    tallies: tallies.clone(),
                    may_be_first: counted.contains(owner),
                });
            }
        }
        for term in &rules.anti_affinity.required {
            let shunned = selected(cluster, term.selector.as_ref(), |cluster, other| {
                selects(term, rules, &other.pod, &cluster.namespaces)
            });
            // Anti-affinity is symmetric.
            for (counted, checking) in [(&shunned[..], owners), (owners, &shunned[..])] {
                let tally = self.add(cluster, &term.topology_key, counted);
                self.all[tally].is_anti_affinity = true;
                checking.iter().for_each(|&template| self.checks[template].push(Check::Far(tally)));
            }
        }
    }
}

/// Returns the templates that a rule with this selector counts.
pub(super) fn selected(
    cluster: &mut Cluster,
    selector: Option<&Selector>,
    counts: impl Fn(&Cluster, &Template) -> bool,
) -> Vec<TemplateIndex> {
    let name = selector
        .and_then(required_label)
        .map_or(ListName::All, |(key, value)| ListName::WithLabel(key, value));
    let list = cluster.list_index(name);
    cluster
        .list(list)
        .iter()
        .copied()
        .filter(|&it| counts(cluster, &cluster.templates[it]))
        .collect()
}
