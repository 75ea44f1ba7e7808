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

use cell::kube::{DisruptionBudget, Selector};
use k8s_openapi::api::policy::v1 as policy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::dump::{Controller, LivePod, Shape};
use super::fault::Fault;
use super::owners::Owners;
use super::selector::label_selector;
use crate::error::quoted;

/// The rule by which a budget protects pods.
#[derive(Clone, Debug)]
enum Protection {
    /// The status says how many pods may be disrupted.
    Allowed(i64),
    /// At least this number or percentage of pods must stay healthy.
    MinAvailable(IntOrString),
    /// At most this number or percentage of pods may be missing.
    MaxUnavailable(IntOrString),
    /// The budget has no rule, and so allows no disruption.
    NotStated,
}

/// A disruption budget.
#[derive(Debug)]
pub(super) struct Budget {
    namespace: String,
    selector: Option<Selector>,
    protection: Protection,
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
        let min = spec.and_then(|spec| spec.min_available.clone());
        let max = spec.and_then(|spec| spec.max_unavailable.clone());
        for (key, bound) in [("minAvailable", &min), ("maxUnavailable", &max)] {
            if let Some(bound) = bound {
                scaled(bound, 0).map_err(|fault| fault.within(key).within("spec"))?;
            }
        }
        let protection = match (allowed, min, max) {
            (Some(allowed), ..) => Protection::Allowed(i64::from(allowed)),
            (None, Some(min), _) => Protection::MinAvailable(min),
            (None, None, Some(max)) => Protection::MaxUnavailable(max),
            (None, None, None) => Protection::NotStated,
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
        })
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

/// Returns how many pods may be disrupted. The numbers and percentages have been checked.
fn allowed(protection: &Protection, health: Health) -> i64 {
    let Health { healthy, selected, expected } = health;
    let expected = match protection {
        Protection::MinAvailable(IntOrString::Int(_)) => selected,
        Protection::MinAvailable(IntOrString::String(_)) | Protection::MaxUnavailable(_) => {
            expected
        }
        Protection::Allowed(_) | Protection::NotStated => 1,
    };
    if expected == 0 {
        return 0;
    }
    let of = |bound: &IntOrString| scaled(bound, expected).unwrap_or(expected);
    let desired = match protection {
        Protection::Allowed(allowed) => return (*allowed).max(0),
        Protection::MinAvailable(min) => of(min),
        Protection::MaxUnavailable(max) => (expected - of(max)).max(0),
        Protection::NotStated => return 0,
    };
    (healthy - desired).max(0)
}

/// Returns a number as it is, or a percentage of `total`, rounded up.
fn scaled(bound: &IntOrString, total: i64) -> Result<i64, Fault> {
    match bound {
        IntOrString::Int(number @ 0..) => Ok(i64::from(*number)),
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
            let hundredths = i128::from(percent) * i128::from(total);
            // No factor is negative.
            Ok(i64::try_from((hundredths + 99) / 100).unwrap_or(i64::MAX))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowed_disruptions_follow_from_the_rule_and_the_pods() {
        let check = |protection: Protection, healthy, expected, result| {
            let health = Health { healthy, selected: 5, expected };
            assert_eq!(allowed(&protection, health), result, "{protection:?} {health:?}");
        };
        let percent = |text: &str| IntOrString::String(text.to_owned());
        check(Protection::Allowed(3), 0, 0, 3);
        check(Protection::MinAvailable(IntOrString::Int(2)), 5, 5, 3);
        check(Protection::MinAvailable(IntOrString::Int(9)), 5, 5, 0);
        check(Protection::MinAvailable(percent("50%")), 5, 5, 2); // 5 - ceil(2.5)
        check(Protection::MaxUnavailable(IntOrString::Int(1)), 5, 5, 1);
        check(Protection::MaxUnavailable(IntOrString::Int(1)), 4, 5, 0); // one pod is missing
        check(Protection::MaxUnavailable(percent("25%")), 5, 5, 2); // 5 - (5 - ceil(1.25))
        check(Protection::NotStated, 5, 5, 0);
        // Pods without a controller.
        check(Protection::MaxUnavailable(IntOrString::Int(1)), 5, 0, 0);
        check(Protection::MinAvailable(percent("50%")), 5, 0, 0);
        check(Protection::MinAvailable(IntOrString::Int(2)), 5, 0, 3);
    }

    #[test]
    fn a_bound_is_a_number_or_a_percentage() {
        for text in ["", "%", "5", "-5%", "101%", "x%", "1.5%", "+5%"] {
            assert!(scaled(&IntOrString::String(text.to_owned()), 10).is_err(), "{text}");
        }
        assert!(scaled(&IntOrString::Int(-1), 10).is_err());
    }
}
