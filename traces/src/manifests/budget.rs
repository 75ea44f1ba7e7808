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

use cell::internal::{BudgetRule, PodCount};
use cell::kube::{DisruptionBudget, Selector};
use k8s_openapi::api::policy::v1 as policy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use traces_model::error::quoted;

use super::dump::{Controller, LivePod, Shape};
use super::fault::Fault;
use super::owners::Owners;
use super::selector::label_selector;

/// The rule by which a budget protects pods.
#[derive(Clone, Debug)]
enum Protection {
    /// The status says how many pods may be disrupted.
    Allowed(i64),
    /// The spec says how many pods must stay healthy.
    Rule(BudgetRule),
    /// The budget has no rule, and so allows no disruption.
    NotStated,
}

/// A disruption budget.
#[derive(Debug)]
pub(super) struct Budget {
    namespace: String,
    selector: Option<Selector>,
    protection: Protection,
    /// The rule of the spec, whatever the status says.
    pub(super) rule: BudgetRule,
    /// Names of pods that already count as disrupted.
    disrupted: BTreeSet<String>,
    /// Whether a pod that is not ready may be evicted, if the policy or the status says so.
    evicts_unready: Option<bool>,
}

impl Budget {
    /// Reads a budget. An empty selector selects all pods if `empty_selects_all`, as in
    /// `policy/v1`, and no pod otherwise, as in the versions before.
    pub(super) fn of(
        of: &policy::PodDisruptionBudget,
        namespace: String,
        empty_selects_all: bool,
    ) -> Result<Self, Fault> {
        let spec = of.spec.as_ref();
        let selector = spec.and_then(|spec| spec.selector.as_ref()).map(label_selector).transpose();
        let selector = selector.map_err(|fault| fault.within("spec.selector"))?;
        let status = of.status.as_ref();
        let allowed = status.and_then(|status| status.disruptions_allowed);
        let count = |key, bound: Option<&IntOrString>| {
            bound.map(pod_count).transpose().map_err(|fault| fault.within(key).within("spec"))
        };
        let min = count("minAvailable", spec.and_then(|spec| spec.min_available.as_ref()))?;
        let max = count("maxUnavailable", spec.and_then(|spec| spec.max_unavailable.as_ref()))?;
        let rule = min.map(BudgetRule::MinAvailable).or(max.map(BudgetRule::MaxUnavailable));
        let protection = match allowed {
            Some(allowed) => Protection::Allowed(i64::from(allowed)),
            None => rule.map_or(Protection::NotStated, Protection::Rule),
        };
        let disrupted = status.and_then(|status| status.disrupted_pods.as_ref());
        let policy = spec.and_then(|spec| spec.unhealthy_pod_eviction_policy.as_deref());
        let counts = status.and_then(|status| status.current_healthy.zip(status.desired_healthy));
        let is_healthy = counts.map(|(healthy, desired)| desired > 0 && healthy >= desired);
        Ok(Self {
            evicts_unready: if policy == Some("AlwaysAllow") { Some(true) } else { is_healthy },
            namespace,
            selector: selector.filter(|selector| empty_selects_all || !selector.0.is_empty()),
            protection,
            disrupted: disrupted.into_iter().flatten().map(|(name, _)| name.clone()).collect(),
            rule: rule.unwrap_or(BudgetRule::MaxUnavailable(PodCount::Number(0))),
        })
    }

    /// Returns the budget for a replay, which counts the disruptions itself.
    pub(super) fn without_status(self) -> DisruptionBudget {
        DisruptionBudget {
            namespace: self.namespace,
            selector: self.selector,
            allowed: 0,
            disrupted: BTreeSet::new(),
        }
    }
}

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

/// Reads a number or a percentage.
fn pod_count(bound: &IntOrString) -> Result<PodCount, Fault> {
    match bound {
        IntOrString::Int(number @ 0..) => Ok(PodCount::Number(number.unsigned_abs())),
        IntOrString::Int(number) => Err(Fault::new(format_args!("{number} is negative"))),
        IntOrString::String(text) => {
            let percent = text
                .strip_suffix('%')
                .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
                .and_then(|digits| digits.parse::<u32>().ok())
                .filter(|&percent| percent <= 100)
                .ok_or_else(|| {
                    Fault::new(format_args!(
                        "{} is neither a number nor a percentage",
                        quoted(text)
                    ))
                })?;
            Ok(PodCount::Percent(percent))
        }
    }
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

    #[test]
    fn a_bound_is_a_number_or_a_percentage() {
        for text in ["", "%", "5", "-5%", "101%", "x%", "1.5%", "+5%"] {
            assert!(pod_count(&IntOrString::String(text.to_owned())).is_err(), "{text}");
        }
        assert!(pod_count(&IntOrString::Int(-1)).is_err());
    }
}
