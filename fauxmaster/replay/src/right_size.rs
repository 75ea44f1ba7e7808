//! Sets the requests of each task from the usage of its service before the task arrives.
//!
//! Source: the defaults resemble those of Kubernetes' Vertical Pod Autoscaler in its mode `Initial`.

use std::collections::BTreeMap;

use traces_model::history::History;
use traces_model::usage::Usage;
use traces_model::usage::curves::{Curve, UsagePeriod, usage_periods};

use crate::tally::CpuAndMemory;
use crate::usage::WINDOW_US;
use crate::what_if::{Factor, original};

/// The length of the past that counts: a week.
const PAST_US: u64 = 7 * 86_400_000_000;

/// The smallest right-sized requests.
const MINIMUM: CpuAndMemory = CpuAndMemory { milli_cpu: 25, bytes: 1 << 20 };

/// If the tasks of a service have curves of their own, the curves that began last count, up to this number.
const CURVES_MAX: usize = 16;

/// How requests follow from past usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RightSizing {
    /// The percentile of CPU usage over time, from 1 to 100.
    pub percentile: u8,
    /// The CPU request over that percentile.
    pub cpu: Factor,
    /// The memory request over the peak usage.
    pub ram: Factor,
}

#[derive(Clone, Copy)]
struct Recommendation {
    milli_cpu: u64,
    bytes: u64,
    /// The highest CPU usage of the past.
    peak_milli_cpu: u64,
}

/// A curve with the time of its first measurement.
struct Measurements<'u> {
    from_us: u64,
    curve: Curve<'u>,
}

/// Changes the requests, and returns the number of tasks that keep theirs because their service has no past.
pub fn right_size(history: &mut History, rule: RightSizing) -> usize {
    let Some(usage) = history.usage.clone() else { return history.lives.len() };
    let services = measurements_by_job(history, &usage);
    let sizes = history.cell.machines.iter().map(|machine| machine.capacity.cpu.0);
    let smallest_milli_cpu = sizes.filter(|&milli_cpu| milli_cpu > 0).min().unwrap_or(0);
    let lifetimes_us = history.unhindered_us();
    let first_versions = history.first_versions();

    let mut recommendations: BTreeMap<u64, BTreeMap<u64, Option<Recommendation>>> = BTreeMap::new();
    let mut unchanged_count = 0;
    let mut numbers = 0..;
    for job in history.cell.jobs.iter_mut() {
        let mut arrival_us = 0;
        for (task, number) in job.tasks.iter_mut().zip(&mut numbers) {
            // A task by which an elastic job may grow has no arrival, and gets the size of the task before it.
            let (own_us, _) = lifetimes_us[first_versions[number] as usize];
            if own_us < u64::MAX {
                arrival_us = own_us;
            }
            let service = original(history.lives[number].key).job;
            let now_us = arrival_us - arrival_us % WINDOW_US;
            let recommendation = services.get(&service).and_then(|curves| {
                *recommendations
                    .entry(service)
                    .or_default()
                    .entry(now_us)
                    .or_insert_with(|| recommend(curves, now_us, rule))
            });
            let Some(wanted) = recommendation else {
                unchanged_count += usize::from(own_us < u64::MAX);
                continue;
            };

            // The margin alone raises no request, and the task still fits every machine that it fitted before.
            let submitted = task.limit.cpu.0;
            let ceiling = if wanted.peak_milli_cpu > submitted {
                submitted.max(smallest_milli_cpu)
            } else {
                submitted
            };
            task.limit.cpu.0 = wanted.milli_cpu.min(ceiling);
            task.limit.ram.0 = wanted.bytes.min(task.limit.ram.0);
        }
    }
    unchanged_count
}

/// Returns the distinct curves of each job's tasks, by the time at which they begin.
fn measurements_by_job<'u>(
    history: &History,
    usage: &'u Usage,
) -> BTreeMap<u64, Vec<Measurements<'u>>> {
    let mut jobs: BTreeMap<u64, Vec<Measurements<'u>>> = BTreeMap::new();
    for life in history.lives.iter().filter(|life| life.key == original(life.key)) {
        let curve = usage.curve(life.key);
        let curves = jobs.entry(life.key.job).or_default();
        if curve.begin_us().is_some()
            && curves.last().is_none_or(|last| !last.curve.is_shared_with(curve))
        {
            curves.push(Measurements { from_us: usage.measured_from_us(life.key), curve });
        }
    }
    for curves in jobs.values_mut() {
        curves.sort_by_key(|curve| curve.from_us);
    }
    jobs
}

fn recommend(
    curves: &[Measurements<'_>],
    now_us: u64,
    rule: RightSizing,
) -> Option<Recommendation> {
    let begun = &curves[..curves.partition_point(|curve| curve.from_us < now_us)];
    let mut periods = Vec::new();
    for Measurements { from_us, curve } in begun.iter().rev().take(CURVES_MAX) {
        // The last row of a single task says nothing about the service long after that task.
        let end_us = if curves.len() > 1 { curve.last_us()? + WINDOW_US } else { u64::MAX };
        let span_us = now_us.saturating_sub(PAST_US).max(*from_us)..now_us.min(end_us);
        periods.extend(usage_periods(&curve.around(&span_us), span_us.start, span_us.end));
    }

    let peak_bytes = periods.iter().map(|period| period.bytes).max()?;
    let scaled =
        |amount: u64, Factor(thousandths)| amount.saturating_mul(thousandths).div_ceil(1000);
    Some(Recommendation {
        peak_milli_cpu: periods.iter().map(|period| period.milli_cpu).max()?,
        milli_cpu: scaled(cpu_percentile(&mut periods, rule.percentile), rule.cpu)
            .max(MINIMUM.milli_cpu),
        bytes: scaled(peak_bytes, rule.ram).max(MINIMUM.bytes),
    })
}

/// Returns the smallest CPU usage that is not exceeded for this percentage of the time. The method is a weighted quickselect.
fn cpu_percentile(mut periods: &mut [UsagePeriod], percent: u8) -> u64 {
    let duration_us =
        |periods: &[UsagePeriod]| periods.iter().map(|period| period.duration_us).sum::<u64>();
    let mut wanted_us = (duration_us(periods) * u64::from(percent)).div_ceil(100);
    loop {
        let position = periods.len() / 2;
        let (lower, pivot, higher) =
            periods.select_nth_unstable_by_key(position, |period| period.milli_cpu);
        let lower_us = duration_us(lower);
        if wanted_us <= lower_us {
            periods = lower;
        } else if wanted_us <= lower_us + pivot.duration_us {
            return pivot.milli_cpu;
        } else {
            wanted_us -= lower_us + pivot.duration_us;
            periods = higher;
        }
    }
}
