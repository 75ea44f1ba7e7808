//! How the limits of a job's tasks follow what they use.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{JobSpec, SpecError, truth, write_stated_cpu};
use crate::container::in_range;
use crate::resources::{Bytes, MilliCpu};

/// Limits that the cell sets by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Auto {
    /// CPU and RAM.
    Limits,
    /// CPU alone.
    Cpu,
    /// RAM alone.
    Ram,
}

/// Rules by which the cell sets limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AutoRules {
    /// Minimum limits that the autoscaler may set. The defaults are the smallest limits that a
    /// machine can enforce.
    pub min: AutoBound,
    /// Maximum limits that the autoscaler may set. The default for each resource is the largest
    /// capacity of any machine.
    pub max: AutoBound,
    /// How much risk of running out of memory the job accepts in return for a lower RAM limit.
    /// `minimal` bases the limit on peak usage, and `low` on the load-weighted 98th percentile of
    /// usage. `intermediate` uses the load-weighted 60th percentile or half of the peak, whichever
    /// is greater.
    pub tolerance: Tolerance,
    /// Seconds between the autoscaler's decisions about limits, 1..=3600. The autoscaler waits at
    /// least twelve intervals before it lowers a limit.
    pub every_seconds: u32,
    /// Whether the autoscaler only recommends changes instead of applying them. `borgcfg why-scale`
    /// shows the recommendations.
    #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
    pub advise_only: bool,
}

impl Default for AutoRules {
    fn default() -> Self {
        let (min, max) = (AutoBound::default(), AutoBound::default());
        Self { min, max, tolerance: Tolerance::Minimal, every_seconds: 300, advise_only: false }
    }
}

/// Bound of the limits that the cell sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AutoBound {
    /// Lower bound (in `min`) or upper bound (in `max`) on the autoscaled CPU limit.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "write_stated_cpu")]
    pub cpu: Option<MilliCpu>,
    /// Lower bound (in `min`) or upper bound (in `max`) on the autoscaled RAM limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ram: Option<Bytes>,
}

/// How much risk of running out of memory a job accepts (Autopilot, EuroSys '20).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Tolerance {
    /// The limit covers the peak.
    Minimal,
    /// The limit covers 98 % of the load.
    Low,
    /// The limit covers 60 % of the load, and half of the peak.
    Intermediate,
}

impl JobSpec {
    /// Returns the rules for `auto`, stated or not.
    #[must_use]
    pub fn rules_of_auto(&self) -> AutoRules {
        self.auto_rules.as_deref().copied().unwrap_or_default()
    }

    /// Returns whether the limit of CPU, and that of RAM, belongs to the autoscaler.
    #[must_use]
    pub fn moving_limits(&self) -> (bool, bool) {
        let auto = self.auto.filter(|_| !self.rules_of_auto().advise_only);
        auto.map_or((false, false), |auto| (auto != Auto::Ram, auto != Auto::Cpu))
    }

    pub(super) fn check_auto(&self) -> Result<(), SpecError> {
        let wrong = |field: &str, problem: &str| Err(SpecError::new(field, problem));
        let Some(auto) = self.auto else {
            return if self.auto_rules.is_some() {
                wrong("auto_rules", "needs `auto`")
            } else {
                Ok(())
            };
        };
        let (has_cpu, has_ram) = (auto != Auto::Ram, auto != Auto::Cpu);
        if (has_cpu && self.limit.cpu.is_none()) || (has_ram && self.limit.ram.is_none()) {
            return wrong("auto", "needs values in `limit` to begin with");
        }
        let owns_cpus = has_cpu && self.container.as_ref().is_some_and(|it| it.own_cpus);
        if !self.tasks.is_empty() || self.alloc_set.is_some() || self.run.every_machine || owns_cpus
        {
            let problem = "does not go with `tasks`, `alloc_set`, `run.every_machine` or `container.own_cpus`";
            return wrong("auto", problem);
        }
        let AutoRules { min, max, every_seconds, .. } = self.rules_of_auto();
        if (max.cpu.is_some() && min.cpu > max.cpu) || (max.ram.is_some() && min.ram > max.ram) {
            return wrong("auto_rules.min", "is above `max`");
        }
        in_range("auto_rules.every_seconds", every_seconds.into(), 1, 3600)
    }
}
