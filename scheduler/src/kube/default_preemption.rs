//! `DefaultPreemption`: chooses pods of lower priority that make room for a pod that fits nowhere.
//!
//! A dry run visits nodes where removing pods might help, from an offset on, until it has as many
//! candidates as the profile asks for. On each node it first removes all pods of lower priority. If
//! the pod fits then, the others are put back one at a time as long as the pod still fits; those
//! that cannot be put back are the victims. Pods whose removal would violate a disruption budget
//! are put back first, and among equals the more important ones.
//!
//! The best node has, in this order of criteria: the fewest violations of budgets, the lowest
//! priority of its most important victim, the smallest sum of priorities (each shifted to be
//! positive), the fewest victims, and the latest start of the longest running victim of the highest
//! priority. Any node that is still equal may be taken.

use std::borrow::Borrow;

use cell::kube::{DisruptionBudget, PreemptionPolicy};

use super::cluster::{Cluster, NodeIndex, PodIndex};
use super::go_sort;
use super::profile::{PreemptionArgs, Version};
use super::status::Verdict;

/// A node and the pods that would have to be removed from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: NodeIndex,
    /// The victims, the most important first.
    pub victims: Vec<PodIndex>,
    /// Number of victims whose removal violates a disruption budget.
    pub violation_count: usize,
}

/// Whether a pod may preempt (again). It may not while pods that it preempted are still
/// leaving the node for which it waits. `nominated_verdict` is the filters' verdict on that
/// node in this attempt.
#[must_use]
pub fn is_eligible(cluster: &Cluster, pod: PodIndex, nominated_verdict: Verdict) -> bool {
    let own = &cluster.template_of(pod).pod;
    if own.preemption == PreemptionPolicy::Never {
        return false;
    }
    let Some(node) = cluster.pod(pod).nominated else { return true };
    if nominated_verdict == Verdict::UnschedulableAndUnresolvable {
        return true;
    }
    !cluster.pods_on(node).iter().any(|&other| {
        cluster.pod(other).is_terminating_by_preemption
            && cluster.template_of(other).pod.priority < own.priority
    })
}

/// Returns the number of candidates to look for among `potential_count` nodes.
#[must_use]
pub fn wanted(args: PreemptionArgs, potential_count: usize) -> usize {
    let share = potential_count * args.min_candidate_nodes_percentage / 100;
    share.max(args.min_candidate_nodes_absolute).min(potential_count)
}

/// Returns the pods on a node with a priority below `priority`, the most important first.
///
/// Pods with a higher priority are more important, then those with an earlier start. A pod that has
/// not started counts as starting now. kube-scheduler reads the clock separately for each of the
/// two pods in a comparison, so of two pods that have not started, the one named first in the
/// comparison comes first. The outcome then depends on the steps of the sort. `go_sort` repeats
/// these steps for v1.20. For later versions the last pod in the node's list comes first, which is
/// also the result of v1.20 with up to six pods.
#[must_use]
pub fn lower_by_importance(
    cluster: &Cluster,
    version: Version,
    node: NodeIndex,
    priority: i32,
) -> Vec<PodIndex> {
    let pods = cluster.pods_on(node).iter().zip(&cluster.nodes[node].requests);
    let mut lower = Vec::with_capacity(pods.len());
    for (&pod, &(own, _)) in pods.filter(|it| it.1.0 < priority) {
        let start = cluster.pod(pod).start;
        lower.push(((std::cmp::Reverse(own), start.unwrap_or(i64::MAX)), start.is_none(), pod));
    }
    match version {
        Version::V1_20 => go_sort::sort(&mut lower, |&(a, a_waits, _), &(b, b_waits, _)| {
            a < b || a == b && a_waits && b_waits
        }),
        Version::V1_36 => {
            lower.reverse();
            lower.sort_by_key(|it| it.0);
        }
    }
    lower.into_iter().map(|it| it.2).collect()
}

/// Tries a preemption on a node. `lower` are the pods that may be removed, the most
/// important first. `fits` says whether the incoming pod passes the filters there with the
/// given pods removed.
pub fn dry_run(
    cluster: &Cluster,
    budgets: &[DisruptionBudget],
    node: NodeIndex,
    lower: &[PodIndex],
    mut fits: impl FnMut(&[PodIndex]) -> bool,
) -> Option<Candidate> {
    if lower.is_empty() || !fits(lower) {
        return None;
    }
    let (violating, others) = classify(cluster, budgets, lower);
    let mut removed = lower.to_vec();
    let mut victims = Vec::new();
    let mut violation_count = 0;
    let violating_count = violating.len();
    for (number, pod) in violating.into_iter().chain(others).enumerate() {
        let without: Vec<PodIndex> =
            removed.iter().copied().filter(|&other| other != pod).collect();
        if fits(&without) {
            removed = without;
        } else {
            victims.push(pod);
            violation_count += usize::from(number < violating_count);
        }
    }
    if victims.is_empty() {
        return None;
    }
    if cluster.release().sorts_victims() {
        victims.sort_by_key(|victim| lower.iter().position(|pod| pod == victim));
    }
    Some(Candidate { node, victims, violation_count })
}

/// Splits pods into those whose removal would violate a disruption budget, and the others.
/// Keeps their order.
#[must_use]
pub fn classify(
    cluster: &Cluster,
    budgets: &[DisruptionBudget],
    pods: &[PodIndex],
) -> (Vec<PodIndex>, Vec<PodIndex>) {
    let mut left: Vec<i64> = budgets.iter().map(|budget| budget.allowed).collect();
    pods.iter().partition(|&&pod| {
        let state = cluster.pod(pod);
        let own = &cluster.template_of(pod).pod;
        let mut is_violating = false;
        for (budget, left) in budgets.iter().zip(&mut left) {
            let selects = budget.namespace == own.namespace
                && !own.labels.is_empty()
                && budget
                    .selector
                    .as_ref()
                    .is_some_and(|selector| !selector.is_empty() && selector.matches(&own.labels));
            if selects && !budget.disrupted.contains(&state.name) {
                *left -= 1;
                is_violating |= *left < 0;
            }
        }
        is_violating
    })
}

/// Visits the potential nodes from the offset on, wrapping around at the end, until enough
/// candidates are found.
pub fn candidates<C: Borrow<Candidate>>(
    args: PreemptionArgs,
    potential: &[NodeIndex],
    offset: usize,
    mut dry_run: impl FnMut(NodeIndex) -> Option<C>,
) -> Vec<C> {
    let wanted = wanted(args, potential.len());
    let (mut peaceful, mut violating) = (Vec::new(), Vec::new());
    let (before, from) = potential.split_at(offset.checked_rem(potential.len()).unwrap_or(0));
    for &node in from.iter().chain(before) {
        if let Some(candidate) = dry_run(node) {
            let list = if candidate.borrow().violation_count == 0 {
                &mut peaceful
            } else {
                &mut violating
            };
            if list.len() < wanted {
                list.push(candidate);
            }
            if !peaceful.is_empty() && peaceful.len() + violating.len() >= wanted {
                break;
            }
        }
    }
    peaceful.append(&mut violating);
    peaceful
}

/// The criteria by which candidates are compared: violations of budgets, the highest priority
/// among the victims, the sum of their priorities, their number, and the earliest start among the
/// most important ones.
pub type Rank = (usize, i64, i64, usize, std::cmp::Reverse<Option<i64>>);

/// Returns the rank of a candidate; the smallest is the best.
#[must_use]
pub fn rank(cluster: &Cluster, candidate: &Candidate) -> Rank {
    let priority = |&pod: &PodIndex| i64::from(cluster.template_of(pod).pod.priority);
    let highest = candidate.victims.iter().map(priority).max().unwrap_or(i64::MIN);
    let sum: i64 = candidate.victims.iter().map(|pod| priority(pod) + (1 << 31)).sum();
    let earliest = candidate
        .victims
        .iter()
        .filter(|pod| priority(pod) == highest)
        .map(|&pod| cluster.pod(pod).start.unwrap_or(i64::MAX))
        .min();
    let number = candidate.victims.len();
    // Upstream takes the first victim for the most important one, also where victims are not sorted.
    let first = candidate.victims.first().filter(|_| !cluster.release().sorts_victims());
    (
        candidate.violation_count,
        first.map_or(highest, priority),
        sum,
        number,
        std::cmp::Reverse(earliest),
    )
}

/// Returns all candidates with the best rank, in their order.
#[must_use]
pub fn best<'c, C: Borrow<Candidate>>(
    cluster: &Cluster,
    candidates: &'c [C],
) -> Vec<&'c Candidate> {
    let ranks: Vec<_> =
        candidates.iter().map(|candidate| rank(cluster, candidate.borrow())).collect();
    let Some(least) = ranks.iter().min() else { return Vec::new() };
    let ranked = candidates.iter().zip(&ranks).filter(|(_, rank)| *rank == least);
    ranked.map(|(candidate, _)| candidate.borrow()).collect()
}
