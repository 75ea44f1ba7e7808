//! Reads a disruption budget.

use std::collections::BTreeSet;

use cell::kube::recording::{BudgetRule, PodCount};
use cell::kube::{DisruptionBudget, Selector};
use k8s_openapi::api::policy::v1 as policy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use traces_model::error::quoted;

use super::fault::Fault;
use super::selector::spec_selector;
use super::unknown_values::UnknownValues;

/// The rule by which a budget protects pods.
#[derive(Clone, Debug)]
pub(super) enum Protection {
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
    pub(super) namespace: String,
    pub(super) selector: Option<Selector>,
    pub(super) protection: Protection,
    /// The rule of the spec, whatever the status says.
    pub(super) rule: BudgetRule,
    /// Names of pods that already count as disrupted.
    pub(super) disrupted: BTreeSet<String>,
    /// Whether a pod that is not ready may be evicted, if the policy or the status says so.
    pub(super) evicts_unready: Option<bool>,
    /// The part of the selector that is not understood. Without that part, the selector may cover too many pods.
    pub(super) unknown_selector: Option<String>,
}

impl Budget {
    /// Reads a budget. An empty selector selects all pods if `empty_selects_all`, as in
    /// `policy/v1`, and no pod otherwise, as in the versions before.
    pub(super) fn of(
        of: &policy::PodDisruptionBudget,
        namespace: String,
        empty_selects_all: bool,
        values: &UnknownValues,
    ) -> Result<Self, Fault> {
        let spec = of.spec.as_ref();
        let selector = spec.and_then(|spec| spec.selector.as_ref());
        let selector = selector.map(|selector| spec_selector(selector, values)).transpose()?;
        let unknown_selector = values.first();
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
        let evicts_unready = match policy {
            Some("AlwaysAllow") => Some(true),
            // The API reference asks clients to evict no unhealthy pod under a policy that they do not know.
            Some(other) if other != "IfHealthyBudget" && values.is_from_cluster => {
                let problem = format!("{} is not AlwaysAllow or IfHealthyBudget", quoted(other));
                values.leave_out(Fault::of("spec.unhealthyPodEvictionPolicy", problem))?;
                Some(false)
            }
            _ => is_healthy,
        };
        Ok(Self {
            evicts_unready,
            unknown_selector,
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
    use super::*;

    #[test]
    fn a_bound_is_a_number_or_a_percentage() {
        for text in ["", "%", "5", "-5%", "101%", "x%", "1.5%", "+5%"] {
            assert!(pod_count(&IntOrString::String(text.to_owned())).is_err(), "{text}");
        }
        assert!(pod_count(&IntOrString::Int(-1)).is_err());
    }
}
