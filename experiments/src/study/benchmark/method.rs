//! The questions that a benchmark asks, and the studies that answer each.

use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};

use super::{Benchmark, Case};

/// The first seed on which a factor of overcommitment is chosen. It is above every seed that can be reported.
pub(super) const FIRST_TUNING_SEED: u32 = 100_001;

/// What a case measures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Question {
    /// The fewest machines within a tolerance for waiting.
    #[default]
    Capacity,
    /// The harm on a given cell.
    Safety,
    /// The fewest machines within limits on waiting and harm, at the best factor of overcommitment.
    SafeCapacity,
    /// The delay and the lost work in a full cell.
    Priorities,
}

impl Question {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Capacity => "capacity",
            Self::Safety => "safety",
            Self::SafeCapacity => "safe-capacity",
            Self::Priorities => "priorities",
        }
    }
}

/// How a victim gets its work back. Each case about priorities runs in both ways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recovery {
    Restarts,
    Checkpoints,
}

impl Recovery {
    pub(super) const ALL: [Self; 2] = [Self::Restarts, Self::Checkpoints];

    pub(super) const CHECKPOINT_INTERVAL: &str = "30m";

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Restarts => "restarts",
            Self::Checkpoints => "checkpoints",
        }
    }
}

/// What a suite says about all its cases.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Method {
    /// What the page says about the configuration.
    pub about: String,
    /// The shares of the demand that may wait in the cases about capacity.
    pub tolerances: Vec<String>,
    pub max_cpu_unserved: String,
    pub max_memory_shortage: String,
    pub tuning_seed_count: NonZeroU16,
}

/// What a suite says about a case.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Role {
    pub question: Question,
    /// The trace that the case is drawn from; `None` for a synthetic workload.
    pub source: Option<String>,
    /// Safety cases with the same setting are averaged together.
    pub setting: String,
    /// The values of `${factor}` in a case about safe capacity.
    pub factors: Vec<f64>,
}

impl Role {
    pub(super) fn is_plain(&self) -> bool {
        *self == Self::default()
    }
}

/// One study of a case, with a run for each entrant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part<'b> {
    pub tolerance: &'b str,
    pub factor: Option<f64>,
    pub recovery: Option<Recovery>,
    pub seed: u32,
}

impl Part<'_> {
    pub(super) const fn is_for_tuning(&self) -> bool {
        self.seed >= FIRST_TUNING_SEED
    }
}

impl Benchmark {
    /// Returns the tolerances at which a case is run.
    pub(super) fn tolerances(&self, case: &Case) -> &[String] {
        if case.role.question == Question::Capacity && !case.is_control {
            &self.method.tolerances
        } else {
            std::slice::from_ref(&self.share)
        }
    }

    /// Returns the studies of a case, in the order of the plan.
    pub(super) fn parts(&self, case: &Case) -> Vec<Part<'_>> {
        let mut seeds: Vec<u32> = (1..=self.seed_count.into()).collect();
        let mut factors = vec![None];
        if case.role.question == Question::SafeCapacity {
            seeds.extend((FIRST_TUNING_SEED..).take(self.method.tuning_seed_count.get().into()));
            factors = case.role.factors.iter().copied().map(Some).collect();
        }

        let recoveries = match case.role.question {
            Question::Priorities => Recovery::ALL.map(Some).into(),
            Question::Capacity | Question::Safety | Question::SafeCapacity => vec![None],
        };

        let mut parts = Vec::new();
        for tolerance in self.tolerances(case) {
            for &factor in &factors {
                for &recovery in &recoveries {
                    parts.extend(seeds.iter().map(|&seed| Part {
                        tolerance,
                        factor,
                        recovery,
                        seed,
                    }));
                }
            }
        }
        parts
    }

    /// Returns the folder of a study's files.
    pub(super) fn folder(&self, case: &Case, part: Part<'_>) -> String {
        let variant = match part.factor {
            _ if let Some(recovery) = part.recovery => format!("/{}-seed", recovery.name()),
            Some(factor) => format!("/factor-{factor}-seed"),
            None if case.role.question == Question::Safety => "/seed".to_owned(),
            None => format!("/tolerance-{}-seed", part.tolerance.trim_end_matches('%')),
        };
        format!("cases/{}{variant}-{}/", case.name, part.seed)
    }
}
