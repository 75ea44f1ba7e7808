//! Settings of the batch queue and users' past usage, which a replay and a live cell share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::UserId;
use crate::constraint::{Constraint, Predicate};
use crate::job::Job;
use crate::spec::{SpecError, check_name};

/// Beginning of the attribute of a machine that is in a partition, such as `partition/gpu`.
pub const PARTITION_PREFIX: &str = "partition/";

/// Returns a job's partition, with the constraint that names it. Constraints that exclude partitions name none, or
/// every job could make up a queue of its own.
#[must_use]
pub fn partition_of(job: &Job) -> Option<(&str, &Constraint)> {
    job.constraints.iter().filter(|it| it.is_hard()).find_map(|it| {
        let name = match (it.attribute.strip_prefix(PARTITION_PREFIX), &it.predicate) {
            (Some(name), Predicate::Exists) => name,
            (None, Predicate::Equal(name)) if it.attribute == "partition" => name,
            _ => return None,
        };
        (!name.is_empty()).then_some((name, it))
    })
}

/// A gang's wish for one rack.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Rack {
    /// The gang waits until one rack holds it.
    Required,
    /// The gang takes as few racks as it can now.
    Preferred,
}

/// The settings of a batch queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct QueueSettings {
    /// Name of the discipline; `None`: only gangs queue, by first fit.
    pub discipline: Option<String>,
    /// Weights of users and accounts, 1..=1000000. Others have 1.
    pub weights: BTreeMap<String, u32>,
    /// Time in which past usage halves.
    pub half_life_ms: u64,
    /// Attained service at which a job leaves each queue of Tiresias, ascending, in milliseconds of a GPU or a core.
    pub thresholds_ms: Vec<u64>,
    /// The settings of the discipline `slurm`. They are not stored, so a live cell has the defaults.
    #[serde(skip)]
    pub slurm: Arc<SlurmSettings>,
    /// The accounts of a trace in the order of their numbers, from 1. A live cell has none.
    #[serde(skip)]
    pub accounts: Arc<[Account]>,
}

/// A group of users whose past usage Fair Tree ranks as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Account {
    /// The name, which may have a [weight](QueueSettings::weight).
    pub name: String,
    /// The users with jobs in it.
    pub users: BTreeSet<UserId>,
}

/// Slurm's multifactor priority and backfilling. The defaults are those of slurm.conf(5).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SlurmSettings {
    /// `PriorityWeightAge`.
    pub age_weight: u32,
    /// `PriorityWeightFairshare`.
    pub fair_share_weight: u32,
    /// `PriorityWeightJobSize`.
    pub size_weight: u32,
    /// `PriorityMaxAge`, above 0.
    pub age_ms_max: u64,
    /// `PriorityDecayHalfLife`, between a second and a year.
    pub half_life_ms: u64,
    /// `PriorityFavorSmall`.
    pub favours_small: bool,
    /// `PriorityFlags=SMALL_RELATIVE_TO_TIME`.
    pub is_size_relative: bool,
    /// `bf_interval`, above 0; `None` without backfilling.
    pub backfill_every_ms: Option<u64>,
    /// `bf_window`.
    pub window_ms: u64,
    /// `bf_max_job_test`.
    pub depth: u32,
    /// `bf_max_job_user`.
    pub depth_of_a_user: u32,
    /// `bf_max_job_start`.
    pub start_count_max: u32,
}

impl Default for SlurmSettings {
    fn default() -> Self {
        Self {
            age_weight: 0,
            fair_share_weight: 0,
            size_weight: 0,
            age_ms_max: 7 * DAY_MS,
            half_life_ms: 7 * DAY_MS,
            favours_small: false,
            is_size_relative: false,
            backfill_every_ms: Some(30_000),
            window_ms: DAY_MS,
            depth: 500,
            depth_of_a_user: u32::MAX,
            start_count_max: u32::MAX,
        }
    }
}

impl Default for QueueSettings {
    fn default() -> Self {
        Self {
            discipline: None,
            weights: BTreeMap::new(),
            // Slurm's `PriorityDecayHalfLife`.
            half_life_ms: 7 * DAY_MS,
            // As in the simulator of Lucid (ASPLOS '23).
            thresholds_ms: vec![18_000_000],
            slurm: Arc::default(),
            accounts: Arc::default(),
        }
    }
}

const DAY_MS: u64 = 86_400_000;

impl QueueSettings {
    /// Returns a user's weight.
    #[must_use]
    pub fn weight(&self, user: &str) -> u32 {
        self.weights.get(user).copied().unwrap_or(1)
    }

    /// Checks that each number is in its range.
    ///
    /// # Errors
    /// If one is not.
    pub fn check(&self) -> Result<(), SpecError> {
        let wrong = |field: &str, problem: &str| Err(SpecError::new(field, problem));
        if let Some((user, _)) = self.weights.iter().find(|it| !(1..=1_000_000).contains(it.1)) {
            return wrong("weights", &format!("that of {user} is not in 1..=1000000"));
        }
        if self.weights.len() > 10_000 {
            return wrong("weights", "there are at most 10000 of them");
        }
        if !(1000..=365 * DAY_MS).contains(&self.half_life_ms) {
            return wrong("half_life_ms", "it is not between a second and a year");
        }
        let thresholds = &self.thresholds_ms;
        let rises = thresholds.first().is_some_and(|&it| it >= 1000)
            && thresholds.is_sorted_by(|a, b| a < b);
        if !rises || thresholds.len() > 64 {
            return wrong(
                "thresholds_ms",
                "there are 1 to 64 of them, rising from at least a second",
            );
        }
        self.discipline.iter().try_for_each(|name| check_name("queue", name))
    }
}

/// What a user has held over time, decayed exponentially.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastUsage {
    as_of_ms: u64,
    /// Milli-cores, MiB and milli-GPU, times milliseconds.
    sums: [u64; 3],
}

/// The unit of each sum, in milli-cores, bytes and milli-GPU.
const UNITS: [f64; 3] = [1.0, 1_048_576.0, 1.0];

impl PastUsage {
    /// Returns no usage at a time.
    #[must_use]
    pub const fn none_at(as_of_ms: u64) -> Self {
        Self { as_of_ms, sums: [0; 3] }
    }

    /// Returns the usage at a later time, if these milli-cores, bytes and milli-GPU were held meanwhile.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
    pub fn until(self, now_ms: u64, held: [u64; 3], half_life_ms: u64) -> Self {
        if now_ms <= self.as_of_ms {
            return self;
        }
        let mean_life_ms = half_life_ms as f64 / std::f64::consts::LN_2;
        // `libm` gives the same bits on every replica.
        let lost = -libm::expm1(-((now_ms - self.as_of_ms) as f64) / mean_life_ms);
        let sum = |at: usize| {
            let (old, limit) = (self.sums[at] as f64, held[at] as f64 / UNITS[at] * mean_life_ms);
            (old + (limit - old) * lost).round() as u64
        };
        Self { as_of_ms: now_ms, sums: [0, 1, 2].map(sum) }
    }

    /// Returns the sum of two usages, as of the later one.
    #[must_use]
    pub fn plus(self, other: Self, half_life_ms: u64) -> Self {
        let as_of_ms = self.as_of_ms.max(other.as_of_ms);
        let [a, b] = [self, other].map(|it| it.until(as_of_ms, [0; 3], half_life_ms).sums);
        Self { as_of_ms, sums: [0, 1, 2].map(|at| a[at].saturating_add(b[at])) }
    }

    /// Returns the usage without a part of it, as of the later of the two.
    pub(crate) fn minus(self, part: Self, half_life_ms: u64) -> Self {
        let as_of_ms = self.as_of_ms.max(part.as_of_ms);
        let [whole, part] =
            [self, part].map(|usage| usage.until(as_of_ms, [0; 3], half_life_ms).sums);
        Self {
            as_of_ms,
            sums: [0, 1, 2].map(|resource| whole[resource].saturating_sub(part[resource])),
        }
    }

    /// Returns the usage in milli-cores, bytes and milli-GPU, times milliseconds.
    #[must_use]
    pub fn amounts(&self) -> [f64; 3] {
        [0, 1, 2].map(|at| self.sums[at] as f64 * UNITS[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_halves_in_its_half_life_and_adds_up_in_any_steps() {
        let half_life = 1_000_000_000;
        let used = PastUsage::none_at(5).until(1005, [2000, 0, 0], half_life);
        assert_eq!(used.amounts(), [1_999_999.0, 0.0, 0.0]);
        let later = used.until(1005 + half_life, [0; 3], half_life);
        assert!((later.amounts()[0] - 1e6).abs() <= 1.0, "{later:?}");
        let second = PastUsage::none_at(1005).until(9_000_000, [2000, 0, 0], half_life);
        let whole = PastUsage::none_at(5).until(9_000_000, [2000, 0, 0], half_life);
        assert!((used.plus(second, half_life).amounts()[0] - whole.amounts()[0]).abs() <= 2.0);
    }
}
