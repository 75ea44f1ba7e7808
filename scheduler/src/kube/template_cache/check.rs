//! The verdict of all filters on one node, as it is or as it would be without some pods.
//! Preemption needs this.

use super::super::cluster::{Cluster, NodeIndex, PodIndex, TemplateIndex, Vector};
use super::super::default_preemption::{self, Candidate, Rank, rank};
use super::super::profile::Profile;
use super::super::room::{Entry, VictimTable};
use super::super::status::{Rejection, Verdict, worst};
use super::super::{fit, node_ports, volumes};
use super::TemplateCache;
use super::counts::{Counts, Role};
use super::groups::Signature;

impl TemplateCache {
    /// Returns the node of the best of the first `wanted` candidates among `nodes`, for a pod that
    /// [needs only room](Self::needs_only_room). Only nodes that have changed get a dry run.
    pub(crate) fn best_candidate(
        &self,
        (profile, cluster): (&Profile, &Cluster),
        pod: PodIndex,
        nodes: impl Iterator<Item = NodeIndex>,
        wanted: usize,
        table: &mut VictimTable,
    ) -> Option<NodeIndex> {
        let (own, looks_far) = (cluster.pod(pod).nominated, self.has_cross_node_filters());
        let (mut best, mut left): (Option<(Rank, NodeIndex)>, _) = (None, wanted);
        for node in nodes.filter(|&node| !self.statics.is_out(node)) {
            if left == 0 {
                break;
            }
            let entry = &mut table.entries[node];
            if entry.computed_at <= cluster.changed_at(node) {
                let found = self.make_room(profile, cluster, None, node);
                found.iter().for_each(|it| table.ranks[node] = rank(cluster, it));
                *entry = Entry {
                    computed_at: cluster.clock(),
                    has_rank: found.is_some(),
                    is_awaited: !cluster.nodes[node].nominated.is_empty(),
                };
            }
            let is_special =
                entry.is_awaited && (own == Some(node) || !self.awaits_only_room(cluster, node));
            let found = if is_special {
                self.dry_run(profile, cluster, pod, node).map(|it| rank(cluster, &it))
            } else {
                (entry.has_rank && !(looks_far && self.is_refused_anyway(cluster, node)))
                    .then(|| table.ranks[node])
            };
            if let Some(found) = found {
                left -= 1;
                if best.is_none_or(|it| found < it.0) {
                    best = Some((found, node));
                }
            }
        }
        best.map(|it| it.1)
    }

    /// Returns whether the pod can be placed on a node once lower pods leave enough room there, if no
    /// filter refuses the node for another reason.
    pub(crate) fn needs_only_room(&self, cluster: &Cluster) -> bool {
        let is_lower =
            |template: TemplateIndex| cluster.templates[template].pod.priority < self.priority;
        self.local.has_fit_filter
            && !self.local.wants_ports
            && cluster.budgets.is_empty()
            && !(self.has_cross_node_filters() && self.followed.keys().copied().any(is_lower))
    }

    /// Whether the pods that are nominated for a node matter to this one only by the room that they take.
    fn awaits_only_room(&self, cluster: &Cluster, node: NodeIndex) -> bool {
        let is_followed = |&pod: &PodIndex| self.followed.contains_key(&cluster.pod(pod).template);
        !self.has_cross_node_filters() || !cluster.nodes[node].nominated.iter().any(is_followed)
    }

    /// Whether preemption may resolve every rejection but those by static rules and a node's size.
    pub(crate) fn is_always_resolvable(&self) -> bool {
        !self.local.wants_ports
            && self.counts.iter().all(|counts| !matches!(counts.role, Role::Hard(_) | Role::Near))
    }

    /// Whether a node could not hold the pod even if it were empty.
    pub(crate) fn is_too_small(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
    ) -> bool {
        let rejections = || {
            fit::filter(
                profile,
                cluster,
                &cluster.templates[self.template],
                node,
                &Vector::default(),
            )
        };
        self.local.has_fit_filter && worst(&rejections()) == Verdict::UnschedulableAndUnresolvable
    }

    /// Returns whether a filter refuses a node whoever leaves it, given that the pod
    /// [needs only room](Self::needs_only_room).
    fn is_refused_anyway(&self, cluster: &Cluster, node: NodeIndex) -> bool {
        self.statics.is_out(node)
            || self.has_cross_node_filters()
                && self.cross_node_rejection(cluster, node, &[], &[]).is_some()
    }

    /// Tries the preemption of a pod on a node. Returns `None` if no victims make enough room.
    pub(crate) fn dry_run(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        pod: PodIndex,
        node: NodeIndex,
    ) -> Option<Candidate> {
        if self.needs_only_room(cluster) && self.awaits_only_room(cluster, node) {
            let is_refused = self.is_refused_anyway(cluster, node);
            return if is_refused {
                None
            } else {
                self.make_room(profile, cluster, Some(pod), node)
            };
        }
        let lower =
            default_preemption::lower_by_importance(cluster, profile.version, node, self.priority);
        default_preemption::dry_run(cluster, &cluster.budgets, node, &lower, |removed| {
            self.check(profile, cluster, node, Some(pod), removed) == Verdict::Success
        })
    }

    /// Does what [`default_preemption::dry_run`] does, for a pod that only needs room: removes all
    /// lower pods, and puts back as many as fit beside it and the others that are nominated.
    fn make_room(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        pod: Option<PodIndex>,
        node: NodeIndex,
    ) -> Option<Candidate> {
        let lower =
            default_preemption::lower_by_importance(cluster, profile.version, node, self.priority);
        if lower.is_empty() {
            return None;
        }
        let template = &cluster.templates[self.template];
        let mut used = cluster.nodes[node].used.clone();
        let awaiting = cluster.nominated_before(node, self.priority, pod);
        awaiting.for_each(|pod| used.change(cluster.template_of(pod), 1));
        lower.iter().for_each(|&pod| used.change(cluster.template_of(pod), -1));
        if !fit::fits(profile, cluster, template, node, &used) {
            return None;
        }
        let mut victims = Vec::new();
        for pod in lower {
            used.change(cluster.template_of(pod), 1);
            if !fit::fits(profile, cluster, template, node, &used) {
                used.change(cluster.template_of(pod), -1);
                victims.push(pod);
            }
        }
        (!victims.is_empty()).then_some(Candidate { node, victims, violation_count: 0 })
    }

    /// Returns the verdict of all filters on a node as if the pods in `removed` were not on it.
    /// The pod has to pass both with and without the pods that wait for the node; `pod` itself is
    /// never one of them.
    pub(crate) fn check(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
        pod: Option<PodIndex>,
        removed: &[PodIndex],
    ) -> Verdict {
        let waiting: Vec<PodIndex> = cluster.nominated_before(node, self.priority, pod).collect();
        if !waiting.is_empty() {
            let verdict = self.check_with(profile, cluster, node, removed, &waiting);
            if verdict != Verdict::Success {
                return verdict;
            }
        }
        self.check_with(profile, cluster, node, removed, &[])
    }

    fn check_with(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
        removed: &[PodIndex],
        added: &[PodIndex],
    ) -> Verdict {
        let own = self.own_verdict(profile, cluster, node, removed, added);
        if own == Verdict::Success {
            return worst(self.cross_node_rejection(cluster, node, removed, added).as_slice());
        }
        own
    }

    /// Returns the verdict of the filters that look at no other node, as if the pods in `removed`
    /// were not on the node and those in `added` were.
    pub(super) fn own_verdict(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
        removed: &[PodIndex],
        added: &[PodIndex],
    ) -> Verdict {
        if self.statics.is_out(node) {
            return Verdict::UnschedulableAndUnresolvable;
        }
        worst(&self.room_rejections(profile, cluster, node, removed, added))
    }

    /// Returns why a node that the pod's own rules allow rejects it even without the pods in `removed`.
    pub(crate) fn reasons_without(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
        pod: PodIndex,
        removed: &[PodIndex],
    ) -> Vec<Rejection> {
        let with = |added: &[PodIndex]| -> Vec<Rejection> {
            let of_room = self.room_rejections(profile, cluster, node, removed, added);
            if !of_room.is_empty() {
                return of_room;
            }
            let by_others = || self.cross_node_rejection(cluster, node, removed, added);
            volumes::filter(&cluster.template_of(pod).volumes, cluster.node(node))
                .or_else(by_others)
                .into_iter()
                .collect()
        };
        let reasons =
            with(&Vec::from_iter(cluster.nominated_before(node, self.priority, Some(pod))));
        if reasons.is_empty() { with(&[]) } else { reasons }
    }

    /// Returns the rejections for host ports, or else for resources.
    fn room_rejections(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
        removed: &[PodIndex],
        added: &[PodIndex],
    ) -> Vec<Rejection> {
        let template = &cluster.templates[self.template];
        let mut others =
            cluster.pods_on(node).iter().filter(|pod| !removed.contains(pod)).chain(added);
        let taken =
            |&pod: &PodIndex| node_ports::conflict(&template.pod, &cluster.template_of(pod).pod);
        if self.local.wants_ports && others.any(taken) {
            return vec![Rejection::Ports];
        }
        if !self.local.has_fit_filter {
            return Vec::new();
        }
        let mut used = cluster.nodes[node].used.clone();
        for (pods, sign) in [(removed, -1), (added, 1)] {
            pods.iter().for_each(|&pod| used.change(cluster.template_of(pod), sign));
        }
        fit::filter(profile, cluster, template, node, &used)
    }

    fn cross_node_rejection(
        &self,
        cluster: &Cluster,
        node: NodeIndex,
        removed: &[PodIndex],
        added: &[PodIndex],
    ) -> Option<Rejection> {
        if removed.is_empty() && added.is_empty() {
            return self.counts.iter().find_map(|counts| {
                self.role_rejection(
                    counts,
                    counts.domain(node).map(|domain| counts.sums[domain]),
                    Some((node, 0, 0)),
                )
            });
        }
        let mut changes = vec![0; self.counts.len()];
        for (pods, sign) in [(removed, -1), (added, 1)] {
            for &pod in pods {
                if let Some(followed) = self.followed.get(&cluster.pods[pod].template) {
                    for &(index, weight) in &followed.effects {
                        if self.counts[index].is_counted(node) {
                            changes[index] += sign * weight;
                        }
                    }
                }
            }
        }
        let near: i64 = self
            .counts
            .iter()
            .zip(&changes)
            .filter(|(counts, _)| counts.role == Role::Near && counts.domain(node).is_some())
            .map(|(_, &change)| change)
            .sum();
        self.counts.iter().zip(changes).find_map(|(counts, change)| {
            let sum = counts.domain(node).map(|domain| counts.sums[domain] + change);
            self.role_rejection(counts, sum, Some((node, change, near)))
        })
    }

    /// Whether preemption might help on a node where the pod does not fit at present. Nodes need not
    /// be compared with the pod's requests if these fit on every node when it is empty.
    pub(crate) fn may_be_resolved(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        node: NodeIndex,
        pod: Option<PodIndex>,
        fits_when_empty: bool,
    ) -> bool {
        // The pod fits once the node is empty, unless the node itself is too small.
        let template = &cluster.templates[self.template];
        let can_be_large_enough = || fits_when_empty || !self.is_too_small(profile, cluster, node);
        if self.has_cross_node_filters() || self.local.wants_ports {
            let lacks_only_room = self.local.has_fit_filter
                && !self.local.wants_ports
                && !self.statics.is_out(node)
                && !fit::fits(profile, cluster, template, node, &cluster.nodes[node].used)
                && cluster.nominated_before(node, self.priority, pod).next().is_none();
            return if lacks_only_room {
                can_be_large_enough()
            } else {
                self.check(profile, cluster, node, pod, &[]) == Verdict::Unschedulable
            };
        }
        !self.statics.is_out(node) && can_be_large_enough()
    }

    fn role_rejection(
        &self,
        counts: &Counts,
        sum: Option<i64>,
        with: Option<(NodeIndex, i64, i64)>,
    ) -> Option<Rejection> {
        match counts.role {
            Role::Hard(number) => {
                let constraint = &self.constraints.hard[number];
                let Some(sum) = sum else { return Some(Rejection::SpreadLabelMissing) };
                let low = match with {
                    Some((node, change, _)) => {
                        counts.low_with(constraint.min_domains, node, change)
                    }
                    None => counts.low(constraint.min_domains),
                };
                let own = i64::from(self.selects_itself[number]);
                (sum + own - low > constraint.max_skew).then_some(Rejection::Spread)
            }
            Role::Near => {
                let Some(sum) = sum else { return Some(Rejection::PodAffinity) };
                let near_change = with.map_or(0, |(_, _, near)| near);
                (sum <= 0 && !self.may_be_first(near_change)).then_some(Rejection::PodAffinity)
            }
            Role::Far => sum.is_some_and(|sum| sum > 0).then_some(Rejection::PodAntiAffinity),
            Role::Existing => {
                sum.is_some_and(|sum| sum > 0).then_some(Rejection::ExistingAntiAffinity)
            }
            Role::Soft(_) | Role::Pull => None,
        }
    }

    /// Whether the cluster has no pod that the required affinity selects, and the affinity selects
    /// the incoming pod itself.
    fn may_be_first(&self, change: i64) -> bool {
        let near = self.counts.iter().filter(|counts| counts.role == Role::Near);
        self.selects_itself_near && near.map(|counts| counts.total).sum::<i64>() + change == 0
    }

    /// Returns the first rejection of a group by the filters that look at pods on other nodes.
    pub(super) fn group_rejection(&self, group: &Signature) -> Option<Rejection> {
        self.counts
            .iter()
            .zip(&group.marks)
            .find_map(|(counts, &mark)| self.role_rejection(counts, counts.sum(mark), None))
    }
}
