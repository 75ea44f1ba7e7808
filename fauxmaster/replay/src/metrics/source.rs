//! What a collector computes its metrics from at the end, and the ways to group them by band.

use cell::{Band, Cell};
use traces_model::history::BatchLog;

use super::Value;
use super::collectors::Collectors;
use crate::scenario::Scenario;

pub(crate) const HOUR_US: f64 = 3.6e9;

/// The collectors, and the facts of their replay.
pub(crate) struct Source<'a> {
    pub all: &'a Collectors,
    pub cell: &'a Cell,
    pub log: &'a BatchLog,
    pub is_gpu_cluster: bool,
    pub scenario: &'a Scenario,
    /// The time after the warm-up.
    pub window_us: u64,
    pub end_us: u64,
    /// Whether jobs were followed from the beginning, and whether the machines of tasks are known too.
    pub knows_jobs: bool,
    pub knows_machines: bool,
    pub has_time_limits: bool,
    pub has_timer: bool,
    pub has_speeds: bool,
    pub has_autoscaler: bool,
    pub measures_harm: bool,
    pub is_pool: bool,
}

/// Makes a value of the whole cell.
pub(super) const fn cell(value: Option<f64>) -> Value {
    Value::Cell { value, lower_bound: false }
}

impl Source<'_> {
    /// Iterates over the bands that have tasks.
    pub(crate) fn busy_bands(&self) -> impl Iterator<Item = Band> {
        let Collectors { allocation, waiting, tasks, .. } = self.all;
        Band::ALL.into_iter().filter(|&band| {
            allocation.ran[band].count_us + waiting.waited[band].count_us > 0
                || tasks.counts[band].submitted > 0
        })
    }

    /// Computes a value for all bands together and for each.
    pub(super) fn by_band(&self, of: impl Fn(&[Band]) -> Option<f64>) -> Value {
        Value::Bands {
            value: of(&Band::ALL),
            by_band: self.busy_bands().map(|it| (it, of(&[it]))).collect(),
        }
    }

    /// Sums an amount, in multiples of `unit`; a unit of 0 means that it does not apply.
    pub(super) fn bands(&self, unit: f64, amount: impl Fn(Band) -> u128) -> Value {
        self.by_band(|bands| {
            let sum: u128 = bands.iter().copied().map(&amount).sum();
            (unit > 0.0).then(|| sum as f64 / unit)
        })
    }

    /// Divides the sum of numerators by that of denominators.
    pub(super) fn ratio(&self, factor: f64, terms: impl Fn(Band) -> (u128, u128)) -> Value {
        self.by_band(|bands| {
            let terms = bands.iter().copied().map(&terms);
            let (part, whole) = terms.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
            (whole > 0).then(|| factor * part as f64 / whole as f64)
        })
    }
}
