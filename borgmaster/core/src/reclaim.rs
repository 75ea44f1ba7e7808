//! Estimates reservations: the resources that each task is expected to use, so that the rest of its
//! limit can be lent to others.
//!
//! [`cell::live::estimate`] has the rule. Source: Borg (EuroSys '15) §5.5.

use std::collections::BTreeMap;
use std::ops::Bound;

use cell::borglet::{Incarnation, TaskKey, Usage};
use cell::live::estimate::{Estimator, is_due};
use cell::live::{Op, Phase, State, Timestamp};
use cell::{Bytes, MilliCpu, Resources};

use crate::{Core, Output, UsageSample};

/// Shortest time between two comparisons of all estimates with the state, in milliseconds.
const EVERY_MS: u64 = 1_000;

/// Maximum number of estimates compared in one step, so that a large cell's leader is not held up.
/// The rest follow in the next steps; 100,000 tasks take about a second.
const COMPARED_COUNT_MAX: usize = 8_192;

/// Maximum number of reservations in one log entry.
const RESERVATION_COUNT_MAX: usize = 256;

/// Estimated usage of running tasks.
#[derive(Debug, Default)]
pub(crate) struct Estimates {
    of: BTreeMap<Incarnation, Estimate>,
    /// Last placement compared in the current sweep over all estimates; `None` between sweeps.
    compared: Option<Incarnation>,
}

#[derive(Clone, Copy, Debug)]
struct Estimate {
    key: TaskKey,
    cpu: u64,
    ram: u64,
    at: Timestamp,
    /// Usage in the last sample.
    used: Usage,
    metric_milli: Option<u64>,
}

impl Estimates {
    /// Updates estimates with samples of usage.
    pub(crate) fn sample(&mut self, state: &State, now: Timestamp, samples: &[UsageSample]) {
        let estimator = Estimator {
            hold_ms: state.settings().reservation_hold_ms,
            margin_permille: state.settings().reservation_margin_permille.into(),
        };
        for &(key, incarnation, usage, age_ms, metric_milli) in samples {
            let Some(id) = state.task_id(key) else { continue };
            let record = state.record(id);
            let Phase::Running { place, .. } = record.phase else { continue };
            if place.incarnation != incarnation {
                continue;
            }
            let limit = record.limit;
            let known = record.reservation.unwrap_or(limit);
            let fresh = Estimate {
                key,
                cpu: known.cpu.0,
                ram: known.ram.0,
                at: now,
                used: usage,
                metric_milli,
            };
            let estimate = self.of.entry(incarnation).or_insert(fresh);
            let elapsed = now.since_ms(estimate.at);
            estimate.at = now;
            estimate.used = usage;
            estimate.metric_milli = metric_milli;
            let next = |current: u64, used: u64, limit: u64| {
                estimator.next(current, used, limit, age_ms, elapsed)
            };
            estimate.cpu = next(estimate.cpu, usage.cpu_milli, limit.cpu.0);
            estimate.ram = next(estimate.ram, usage.ram_bytes, limit.ram.0);
        }
    }

    /// Returns the number that a placement served when its machine last reported, in thousandths.
    pub(crate) fn metric_milli(&self, incarnation: Incarnation) -> Option<u64> {
        self.of.get(&incarnation)?.metric_milli
    }

    /// Returns what a placement used when its machine last reported.
    pub(crate) fn used(&self, incarnation: Incarnation) -> Option<Usage> {
        self.of.get(&incarnation).map(|estimate| estimate.used)
    }

    /// Lists what each placement used when its machine last reported.
    pub(crate) fn all_used(&self) -> Vec<(Incarnation, Usage)> {
        self.of.iter().map(|(&incarnation, estimate)| (incarnation, estimate.used)).collect()
    }
}

impl Estimate {
    /// Returns the new reservation if it is far enough from the current one to be worth a log
    /// entry.
    ///
    /// # Errors
    /// [`Ended`] if the task no longer runs in this placement.
    fn change(&self, state: &State, incarnation: Incarnation) -> Result<Option<Resources>, Ended> {
        let id = state.task_id(self.key).ok_or(Ended)?;
        let record = state.record(id);
        match record.phase {
            Phase::Running { place, .. } if place.incarnation == incarnation => {}
            Phase::Running { .. }
            | Phase::Assigned(_)
            | Phase::Waiting { .. }
            | Phase::Stopping { .. }
            | Phase::Dead { .. } => return Err(Ended),
        }
        let known = record.reservation.unwrap_or(record.limit);
        let is_due = is_due(self.cpu, known.cpu.0, record.limit.cpu.0)
            || is_due(self.ram, known.ram.0, record.limit.ram.0);
        let is_exclusive = || {
            state.job_at(id.job).spec.run.extended().script.is_some_and(|script| script.exclusive)
        };
        Ok((is_due && !is_exclusive()).then_some(Resources {
            cpu: MilliCpu(self.cpu),
            ram: Bytes(self.ram),
            ..record.limit
        }))
    }
}

/// The task no longer runs in the placement that was estimated.
struct Ended;

impl Core {
    pub(crate) fn reclaim_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let state = &self.state;
        let Some(leader) = &mut self.leader else { return };
        let estimates = &mut leader.estimates;
        if estimates.compared.is_none() {
            if now.since_ms(leader.rounds.reclaim) < EVERY_MS {
                return;
            }
            leader.rounds.reclaim = now;
        }
        let from = estimates.compared.map_or(Bound::Unbounded, Bound::Excluded);
        let mut changed: Vec<(TaskKey, Incarnation, Resources)> = Vec::new();
        let mut ended = Vec::new();
        let mut last = None;
        let compared = estimates.of.range((from, Bound::Unbounded)).take(COMPARED_COUNT_MAX);
        for (count, (&incarnation, estimate)) in (1..).zip(compared) {
            match estimate.change(state, incarnation) {
                Ok(None) => {}
                Ok(Some(reservation)) => changed.push((estimate.key, incarnation, reservation)),
                Err(Ended) => ended.push(incarnation),
            }
            last = (count == COMPARED_COUNT_MAX).then_some(incarnation);
        }
        estimates.compared = last;
        for incarnation in ended {
            estimates.of.remove(&incarnation);
        }
        for reservations in changed.chunks(RESERVATION_COUNT_MAX) {
            self.propose(now, Op::Reserve { reservations: reservations.to_vec() }, out);
        }
    }
}
