//! Compares one recorded decision with the model's, and carries it out.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use scheduler::kube::default_preemption::{self, Candidate};
use scheduler::kube::sampling::feasible_limit;
use scheduler::kube::{
    Cluster, NodeIndex, Plugin, PodIndex, Profile, Release, Scheduler, Verdict, Version, framework,
};

use super::{DecisionsReport, Difference};

/// Scores by the name of the node.
pub(super) type ByNode = BTreeMap<String, i64>;

/// What the real scheduler did with a pod.
pub(super) struct Recorded {
    pub node: Option<String>,
    pub nominated: Option<String>,
    pub victims: Vec<String>,
    /// The message of the first failed attempt.
    pub message: Option<String>,
    /// Weighted scores by plugin.
    pub scores: Option<BTreeMap<String, ByNode>>,
    pub total: Option<ByNode>,
}

pub(super) struct Replay {
    scheduler: Scheduler,
    pub report: DecisionsReport,
}

impl Replay {
    pub(super) fn new(
        version: &str,
        percentage: usize,
        cluster: Cluster,
        pod_count: usize,
    ) -> anyhow::Result<Self> {
        let (profile, cluster) = match Release::parse(version) {
            Some(release) if release.minor() == 20 => (Profile::v1_20(), cluster),
            Some(release) if release.is_modelled() => {
                (Profile::v1_36(), cluster.of_release(release))
            }
            _ => bail!(
                "kube_scheduler {version:?} is not modelled; 1.20 and 1.{} to {} are",
                Release::MODELLED.start(),
                Release::default()
            ),
        };
        ensure!(percentage <= 100, "percentage_of_nodes_to_score {percentage} is above 100");
        let report = DecisionsReport {
            kube_scheduler: version.to_owned(),
            percentage_of_nodes_to_score: percentage,
            node_count: cluster.node_count(),
            pod_count,
            ..DecisionsReport::default()
        };
        let profile = Profile { percentage_of_nodes_to_score: percentage, ..profile };
        Ok(Self {
            scheduler: Scheduler::new(profile, cluster, 0, scheduler::Speed::default()),
            report,
        })
    }

    pub(super) fn cluster(&mut self) -> &mut Cluster {
        self.scheduler.cluster_mut()
    }

    pub(super) fn decide(
        &mut self,
        order: usize,
        pod: PodIndex,
        recorded: &Recorded,
    ) -> anyhow::Result<()> {
        let totals = self.totals(pod, recorded.total.as_ref());
        let mut found = Vec::new();
        if !recorded.victims.is_empty() {
            let node = self.node(
                recorded
                    .nominated
                    .as_ref()
                    .or(recorded.node.as_ref())
                    .context("victims without a node")?,
            )?;
            found.extend(self.compare_preemption(pod, &totals, node, &recorded.victims));
            self.report.preemptions.add(found.is_empty());
        } else if let Some(node) = &recorded.node {
            found.extend(self.compare_placement(self.node(node)?, &totals));
            self.report.placements.add(found.is_empty());
        } else {
            found.extend(self.compare_unschedulable(pod, &totals));
            self.report.unschedulable.add(found.is_empty());
        }
        if let Some((total, scores)) = recorded.total.as_ref().zip(recorded.scores.as_ref())
            && recorded.victims.is_empty()
        {
            found.extend(self.compare_scores(pod, &totals, total, scores));
        }
        if let Some(theirs) = recorded.message.as_ref().filter(|it| !it.is_empty()) {
            let ours = self.scheduler.message(pod);
            self.report.messages.add(ours == *theirs);
            found.extend((ours != *theirs).then(|| format!("said {theirs:?} instead of {ours:?}")));
        }
        let name = &self.scheduler.cluster().pod(pod).name;
        self.report.differences.extend(found.into_iter().map(|found| Difference {
            order,
            pod: name.clone(),
            found,
        }));
        self.carry_out(pod, recorded)
    }

    /// Returns the totals of the feasible nodes, or of the recorded sample of them if it has the right size. Which
    /// nodes parallel workers find first cannot be modelled.
    fn totals(&mut self, pod: PodIndex, scored: Option<&ByNode>) -> Vec<(NodeIndex, i64)> {
        let all = self.scheduler.totals(pod);
        let (profile, cluster) = (self.scheduler.profile(), self.scheduler.cluster());
        let limit = feasible_limit(cluster.node_count(), profile.percentage_of_nodes_to_score);
        let sample: Vec<NodeIndex> = all
            .iter()
            .map(|it| it.0)
            .filter(|&node| scored.is_some_and(|it| it.contains_key(self.name(node))))
            .collect();
        if all.len() <= limit || sample.len() != limit {
            return all;
        }
        let totals = framework::totals(profile, cluster, cluster.pod(pod).template, &sample);
        sample.into_iter().zip(totals).collect()
    }

    pub(super) fn node(&self, name: &str) -> anyhow::Result<NodeIndex> {
        let node = self.scheduler.cluster().node_by_name(name);
        node.with_context(|| format!("the recording has no node {name:?}"))
    }

    fn name(&self, node: NodeIndex) -> &str {
        &self.scheduler.cluster().node(node).name
    }

    fn candidates(&mut self, pod: PodIndex) -> Vec<(NodeIndex, Option<Candidate>)> {
        let may_preempt = default_preemption::is_eligible(self.cluster(), pod, Verdict::Success);
        if may_preempt { self.scheduler.all_candidates(pod) } else { Vec::new() }
    }

    fn compare_placement(&self, node: NodeIndex, totals: &[(NodeIndex, i64)]) -> Option<String> {
        let Some(best) = totals.iter().map(|&(_, total)| total).max() else {
            return Some(format!("placed on {}, but no node is feasible", self.name(node)));
        };
        match totals.iter().find(|&&(other, _)| other == node) {
            None => Some(format!("placed on {}, which is not feasible", self.name(node))),
            Some(&(_, total)) if total < best => {
                Some(format!("placed on {}, score {total}; the best is {best}", self.name(node)))
            }
            Some(_) => None,
        }
    }

    fn compare_unschedulable(
        &mut self,
        pod: PodIndex,
        totals: &[(NodeIndex, i64)],
    ) -> Option<String> {
        if let Some(&(node, _)) = totals.first() {
            return Some(format!("unschedulable, but {} is feasible", self.name(node)));
        }
        let candidate = self.candidates(pod).into_iter().find_map(|(_, c)| c);
        candidate.map(|candidate| {
            let node = self.name(candidate.node);
            format!("unschedulable, but preemption on {node} would make room")
        })
    }

    fn compare_preemption(
        &mut self,
        pod: PodIndex,
        totals: &[(NodeIndex, i64)],
        node: NodeIndex,
        victims: &[String],
    ) -> Option<String> {
        if let Some(&(node, _)) = totals.first() {
            return Some(format!(
                "preempted pods, but {} is feasible without that",
                self.name(node)
            ));
        }

        let all = self.candidates(pod);
        let cluster = self.scheduler.cluster();
        let own = all.iter().find(|(other, _)| *other == node).and_then(|(_, c)| c.as_ref());
        let Some(own) = own else {
            return Some(format!(
                "preempted pods on {}, which is not a candidate",
                self.name(node)
            ));
        };
        let ours: BTreeSet<&str> =
            own.victims.iter().map(|&victim| cluster.pod(victim).name.as_str()).collect();
        let theirs: BTreeSet<&str> = victims.iter().map(String::as_str).collect();
        if ours != theirs {
            let name = self.name(node);
            return Some(format!("preempted {theirs:?} on {name} instead of {ours:?}"));
        }
        if !self.may_choose(&all, node) {
            return Some(format!(
                "preempted pods on {}, which is never the best candidate",
                self.name(node)
            ));
        }
        None
    }

    /// Returns whether a node may be the best of the candidates that were found before the search
    /// ended. The real program tries nodes in parallel, so it may have found any candidates that
    /// are enough in number.
    fn may_choose(&self, all: &[(NodeIndex, Option<Candidate>)], node: NodeIndex) -> bool {
        let Some(args) = self.scheduler.profile().preemption else { return false };
        let cluster = self.scheduler.cluster();
        let candidates = || all.iter().filter_map(|(_, candidate)| candidate.as_ref());
        let Some(own) = candidates().find(|candidate| candidate.node == node) else { return false };
        let rank = default_preemption::rank(cluster, own);
        let not_better =
            candidates().filter(|other| default_preemption::rank(cluster, other) >= rank).count();
        // The search stops early only once a candidate has been found that violates no disruption
        // budget.
        let wanted = match own.violation_count {
            0 => default_preemption::wanted(args, all.len()),
            _ => usize::MAX,
        };
        not_better >= wanted.min(candidates().count())
    }

    fn compare_scores(
        &mut self,
        pod: PodIndex,
        totals: &[(NodeIndex, i64)],
        their_total: &ByNode,
        scores: &BTreeMap<String, ByNode>,
    ) -> Vec<String> {
        let cluster = self.scheduler.cluster();
        let profile = self.scheduler.profile();
        let names: Vec<&str> =
            totals.iter().map(|&(node, _)| cluster.node(node).name.as_str()).collect();
        let feasible: Vec<NodeIndex> = totals.iter().map(|&(node, _)| node).collect();
        let by_name = |values: &mut dyn Iterator<Item = i64>| -> BTreeMap<String, i64> {
            names.iter().map(|&name| name.to_owned()).zip(values).collect()
        };
        let template = cluster.pod(pod).template;
        let own: BTreeMap<Plugin, Vec<i64>> =
            framework::scores(profile, cluster, template, &feasible);
        let mut found: Vec<(String, bool)> = Vec::new();
        let total = by_name(&mut totals.iter().map(|&(_, total)| total));
        found.push(("total".to_owned(), total == *their_total));
        for (name, theirs) in scores {
            let plugin = match (name.as_str(), profile.version) {
                ("NodeResourcesLeastAllocated", Version::V1_20) => Some(Plugin::NodeResourcesFit),
                (name, _) => Plugin::ALL.into_iter().find(|plugin| plugin.name() == name),
            };
            let Some(plugin) = plugin else {
                // A plugin that is not modelled agrees as long as it adds nothing.
                found.push((name.clone(), theirs.values().all(|&score| score == 0)));
                continue;
            };
            let weight = profile.weight(plugin);
            let ours = match own.get(&plugin) {
                Some(scores) => by_name(&mut scores.iter().map(|score| weight * score)),
                None => by_name(&mut feasible.iter().map(|_| 0)),
            };
            found.push((name.clone(), ours == *theirs));
        }

        for (name, agrees) in &found {
            self.report.scores.entry(name.clone()).or_default().add(*agrees);
        }
        found
            .into_iter()
            .filter(|it| !it.1)
            .map(|(name, _)| format!("{name} scores differ"))
            .collect()
    }

    /// Carries out the recorded decision.
    fn carry_out(&mut self, pod: PodIndex, recorded: &Recorded) -> anyhow::Result<()> {
        let nominated = recorded.nominated.as_deref().map(|name| self.node(name)).transpose()?;
        for name in &recorded.victims {
            let cluster = self.cluster();
            // Names repeat across namespaces, so the nominated node comes first.
            let mut running = nominated
                .into_iter()
                .chain(0..cluster.node_count())
                .flat_map(|node| cluster.pods_on(node));
            let victim = running.find(|&&it| cluster.pod(it).name == *name).copied();
            cluster.unbind(victim.with_context(|| format!("victim {name:?} does not run"))?);
        }
        if let Some(name) = &recorded.node {
            let node = self.node(name)?;
            self.cluster().bind(pod, node);
        }
        Ok(())
    }
}
