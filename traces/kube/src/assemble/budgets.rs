//! Computes how many pods may be disrupted under a disruption budget.
//!
//! If the budget has a status, that says so. Otherwise the number is what the disruption controller
//! would compute: `healthy - desired`, but at least 0.
//!
//! - Healthy pods are bound, are not being deleted, and do not report that they are not ready.
//! - The desired number is `minAvailable`, or the expected number less `maxUnavailable`.
//!   Percentages are of the expected number, rounded up.
//! - The expected number is what the controllers of the selected pods want.
//!
//! Pods without a controller are not expected. If a budget selects only such pods, a percentage or
//! `maxUnavailable` allows no disruption, but `minAvailable` as a number works.
//!
//! Source: `pkg/controller/disruption`, v1.36.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::DisruptionBudget;
use cell::kube::recording::{BudgetRule, PodCount};

use crate::budget::{Budget, Protection};
use crate::dump::{Controller, LivePod, Shape};
use crate::owners::Owners;

/// Returns all budgets, each with the number of pods that may be disrupted now, and the positions of those that let a
/// pod go that is not ready. By default that needs as many healthy pods as the budget wants.
pub(super) fn budgets(
    budgets: &[Budget],
    controllers: &[Controller],
    owners: &Owners<'_>,
    live: &[&LivePod],
) -> (Vec<DisruptionBudget>, BTreeSet<usize>) {
    let mut by_namespace: BTreeMap<&str, Vec<&LivePod>> = BTreeMap::new();
    for pod in live {
        by_namespace.entry(pod.origin.identity.namespace.as_str()).or_default().push(pod);
    }
    let mut pods_of: BTreeMap<usize, i64> = BTreeMap::new();
    for owner in live.iter().filter_map(|pod| owners.of_pod(pod)) {
        *pods_of.entry(owner).or_default() += 1;
    }
    let health = |budget: &Budget| {
        let mut health = Health::default();
        let mut found = BTreeSet::new();
        let Some(selector) = &budget.selector else { return health };
        let pods = by_namespace.get(budget.namespace.as_str()).into_iter().flatten();
        for pod in pods.filter(|pod| selector.matches(&pod.template.pod.labels)) {
            let is_healthy =
                pod.node.is_some() && !pod.is_terminating && pod.is_ready != Some(false);
            health.healthy += i64::from(is_healthy);
            health.selected += 1;
            found.extend(owners.of_pod(pod));
        }
        for owner in found {
            health.expected += match controllers[owner].shape {
                Shape::Replicas(count) | Shape::Ordinals { count, .. } => i64::from(count),
                Shape::EachNode | Shape::LiveOnly => pods_of[&owner],
            };
        }
        health
    };
    let evicts_unready = |&at: &usize| {
        budgets[at].evicts_unready.unwrap_or_else(|| {
            // With one healthy pod more, a budget that has all that it wants would allow a disruption.
            let health = health(&budgets[at]);
            allowed(&budgets[at].protection, Health { healthy: health.healthy + 1, ..health }) > 0
        })
    };
    let evicting = (0..budgets.len()).filter(evicts_unready).collect();
    let budgets = budgets.iter().map(|budget| DisruptionBudget {
        namespace: budget.namespace.clone(),
        selector: budget.selector.clone(),
        allowed: allowed(&budget.protection, health(budget)),
        disrupted: budget.disrupted.clone(),
    });
    (budgets.collect(), evicting)
}

/// Numbers of the pods that a budget selects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Health {
    /// Number of healthy pods.
    healthy: i64,
    /// Number of pods that exist.
    selected: i64,
    /// Number of pods that their controllers want.
    expected: i64,
}

/// Returns how many pods may be disrupted.
fn allowed(protection: &Protection, health: Health) -> i64 {
    let Health { healthy, selected, expected } = health;
    let rule = match *protection {
        Protection::Allowed(allowed) => return allowed.max(0),
        Protection::NotStated => return 0,
        Protection::Rule(rule) => rule,
    };
    let expected = if matches!(rule, BudgetRule::MinAvailable(PodCount::Number(_))) {
        selected
    } else {
        expected
    };
    if expected == 0 { 0 } else { (healthy - rule.required(expected)).max(0) }
}

#[cfg(test)]
mod tests {
    use super::BudgetRule::{MaxUnavailable, MinAvailable};
    use super::PodCount::{Number, Percent};
    use super::*;

    #[test]
    fn allowed_disruptions_follow_from_the_rule_and_the_pods() {
        let check = |protection: Protection, healthy, expected, result| {
            let health = Health { healthy, selected: 5, expected };
            assert_eq!(allowed(&protection, health), result, "{protection:?} {health:?}");
        };
        check(Protection::Allowed(3), 0, 0, 3);
        check(Protection::Rule(MinAvailable(Number(2))), 5, 5, 3);
        check(Protection::Rule(MinAvailable(Number(9))), 5, 5, 0);
        check(Protection::Rule(MinAvailable(Percent(50))), 5, 5, 2); // 5 - ceil(2.5)
        check(Protection::Rule(MaxUnavailable(Number(1))), 5, 5, 1);
        check(Protection::Rule(MaxUnavailable(Number(1))), 4, 5, 0); // one pod is missing
        check(Protection::Rule(MaxUnavailable(Percent(25))), 5, 5, 2); // 5 - (5 - ceil(1.25))
        check(Protection::NotStated, 5, 5, 0);
        // Pods without a controller.
        check(Protection::Rule(MaxUnavailable(Number(1))), 5, 0, 0);
        check(Protection::Rule(MinAvailable(Percent(50))), 5, 0, 0);
        check(Protection::Rule(MinAvailable(Number(2))), 5, 0, 3);
    }
}
