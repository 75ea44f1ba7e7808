//! The services of a replay and their past usage, as a policy sees them.
//!
//! The usage stands for a monitoring system: it has all that the trace measured before the present five-minute window.
//! Of a task whose usage follows its progress, it has only what [the task has got to](super::progress_usage).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cell::{Cell, JobId, TaskId};
use scheduler::Snapshot;
use scheduler::state::services::{HOUR_S, Services, UsageHistory, Used};
use traces_model::history::History;
use traces_model::keys::TaskKey;
use traces_model::usage::Usage;
use traces_model::usage::job_peaks::JobPeaks;

use super::Setup;
use super::progress_usage::ProgressUsage;
use crate::tally::CpuAndMemory;
use crate::usage::{self, WINDOW_US};
use crate::what_if::{original, original_job};

const HOUR_US: u64 = HOUR_S * 1_000_000;

/// Names the services in a snapshot if the policy may read them. Returns the past usage, whose clock the kernel has to set.
pub(super) fn show(setup: &Setup<'_>, snapshot: &mut Snapshot<'_>) -> Option<Arc<PastUsage>> {
    if !setup.has_policy() || !setup.options.policy.abilities().reads_services {
        return None;
    }

    let history = setup.history;
    let mut services = Services::default();
    let mut first_jobs = BTreeMap::new();
    for task in first_tasks(history).filter(|task| history.is_service(task.job)) {
        let first = first_jobs.entry(setup.life(history.number(task)).key.job).or_insert(task.job);
        services.add(task.job, *first);
    }

    let usage = PastUsage::new(setup).map(Arc::new);
    snapshot.set_usage_history(usage.clone().map(|usage| usage as _));
    snapshot.set_services(Arc::new(services));
    usage
}

/// Iterates over the first task of each job.
fn first_tasks(history: &History) -> impl Iterator<Item = TaskId> {
    let jobs = (0..history.cell.jobs.len()).map(JobId::from_index);
    jobs.filter(|&job| !history.cell.job(job).tasks.is_empty())
        .map(|job| TaskId { job, position: 0 })
}

#[derive(Debug)]
pub(super) struct PastUsage {
    measured: Option<Arc<Usage>>,
    seed: u64,
    series_of_job: Vec<Option<usize>>,
    /// For the tasks of a service whose rows have usage of their own.
    series_of_task: BTreeMap<TaskId, usize>,
    series: Vec<Series>,
    /// The series of single tasks whose usage follows their progress. Their numbers follow those of `series`.
    pub by_progress: Option<ProgressUsage>,
    /// The end of the last complete window.
    until_us: AtomicU64,
}

#[derive(Debug)]
struct Series {
    measured: Option<JobPeaks>,
    modelled: Option<ModelledTask>,
    /// The series that stands in for times without a measurement.
    fallback: Option<usize>,
}

/// The task that stands for a job whose usage comes from the model. It has no past before its arrival.
#[derive(Debug)]
struct ModelledTask {
    key: TaskKey,
    limit: CpuAndMemory,
    arrival_us: u64,
}

impl PastUsage {
    fn new(setup: &Setup<'_>) -> Option<Self> {
        let history = setup.history;
        let measured = setup.measured_usage().cloned();
        let is_modelled =
            setup.models_usage() && !measured.as_ref().is_some_and(|usage| usage.has_curves());
        if measured.is_none() && !is_modelled {
            return None;
        }

        let lifetimes_us = is_modelled.then(|| history.unhindered_us());
        let mut series_of_job = vec![None; history.cell.jobs.len()];
        let mut series = Vec::new();
        let mut numbers = BTreeMap::new();
        for task in first_tasks(history) {
            let number = history.number(task);
            let key = setup.life(number).key;
            // On the trace's clock, the past of a job that has waited would be its future.
            let start_us =
                measured.as_ref().and_then(|usage| usage.recorded_start_us(original(key)));
            if setup.scenario.usage_follows_progress && start_us.is_some() {
                continue;
            }
            // The model draws another usage for each copy of a job.
            let id = if is_modelled { key.job } else { original_job(key.job) };
            series_of_job[task.job.index()] = Some(*numbers.entry(id).or_insert_with(|| {
                series.push(Series {
                    fallback: None,
                    measured: measured.as_ref().map(|usage| JobPeaks::new(usage, original_job(id))),
                    modelled: lifetimes_us.as_ref().map(|lifetimes_us| ModelledTask {
                        key,
                        limit: setup.submitted_limit(task),
                        arrival_us: lifetimes_us[number as usize].0,
                    }),
                });
                series.len() - 1
            }));
        }

        let shows_progress = setup.scenario.usage_follows_progress && !setup.scenario.is_of_0_6;
        let mut usage = Self {
            by_progress: history.usage.clone().filter(|_| shows_progress).map(ProgressUsage::new),
            series_of_task: BTreeMap::new(),
            measured,
            seed: setup.options.seed,
            series_of_job,
            series,
            until_us: 0.into(),
        };
        usage.add_rows(setup);
        usage.set_time(history.begin_us);
        Some(usage)
    }

    /// Gives each row with usage of its own a series. Before its first measurement, a row is like the rows of its service that
    /// request the same, or else like all of them.
    fn add_rows(&mut self, setup: &Setup<'_>) {
        let Some(usage) = self.measured.clone() else { return };
        let mut groups: BTreeMap<_, Vec<TaskId>> = BTreeMap::new();
        for (task, ..) in setup.history.cell.tasks() {
            if let Some(of_job) = self.series_of_job[task.job.index()]
                && self.series[of_job].measured.as_ref().is_some_and(JobPeaks::has_several_curves)
            {
                groups
                    .entry((of_job, <[u64; 2]>::from(setup.submitted_limit(task))))
                    .or_default()
                    .push(task);
            }
        }

        let key = |task: &TaskId| setup.life(setup.history.number(*task)).key;
        let mut add = |tasks: &[TaskId], fallback| {
            let peaks = JobPeaks::of_tasks(
                &usage,
                original_job(key(&tasks[0]).job),
                tasks.iter().map(|task| key(task).index),
            );
            self.series.push(Series {
                measured: Some(peaks),
                modelled: None,
                fallback: Some(fallback),
            });
            self.series.len() - 1
        };
        for ((of_job, _), tasks) in groups {
            let of_group = add(&tasks, of_job);
            for task in tasks {
                self.series_of_task.insert(task, add(&[task], of_group));
            }
        }
    }

    pub(super) fn set_time(&self, now_us: u64) {
        self.until_us.store(now_us - now_us % WINDOW_US, Ordering::Relaxed);
    }

    fn until_us(&self) -> u64 {
        self.until_us.load(Ordering::Relaxed)
    }

    /// Returns the number that a series has among those that follow progress, if it is one of them.
    fn of_progress(&self, series: usize) -> Option<(&ProgressUsage, usize)> {
        self.by_progress.as_ref().zip(series.checked_sub(self.series.len()))
    }

    fn peak_within(&self, series: usize, span_us: Range<u64>) -> Option<Used> {
        if span_us.is_empty() {
            return None;
        }
        let used = |[milli_cpu, bytes]: [u64; 2]| Used {
            milli_cpu: milli_cpu as f32,
            bytes: bytes as f32,
        };
        if let Some((usage, series)) = self.of_progress(series) {
            return usage
                .peak_within(series, &span_us)
                .map(|peak| used([peak.milli_cpu, peak.bytes]));
        }
        let Series { measured, modelled, fallback } = &self.series[series];
        if let Some((peaks, usage)) = measured.as_ref().zip(self.measured.as_ref())
            && let Some(peak) = peaks.within(usage, &span_us)
        {
            return Some(used([peak.milli_cpu, peak.bytes]));
        }
        if let Some(fallback) = *fallback {
            return self.peak_within(fallback, span_us);
        }

        let ModelledTask { key, limit, arrival_us } = *modelled.as_ref()?;
        let windows = span_us.start.max(arrival_us) / WINDOW_US..span_us.end / WINDOW_US;
        windows
            .map(|window| used(usage::of(self.seed, key, limit.into(), window * WINDOW_US)))
            .reduce(Used::max)
    }
}

impl UsageHistory for PastUsage {
    fn measured_until_s(&self) -> u64 {
        self.until_us() / 1_000_000
    }

    fn series_of(&self, _: &Cell, task: TaskId) -> Option<usize> {
        let by_progress = || Some(self.series.len() + self.by_progress.as_ref()?.series_of(task)?);
        let of_job = self.series_of_job[task.job.index()];
        self.series_of_task.get(&task).copied().or(of_job).or_else(by_progress)
    }

    fn peak(&self, series: usize, hour: u64) -> Option<Used> {
        self.peak_within(series, hour * HOUR_US..((hour + 1) * HOUR_US).min(self.until_us()))
    }

    fn milli_cpu_in_window(&self, series: usize, window: u64) -> Option<f32> {
        let span_us = window * WINDOW_US..((window + 1) * WINDOW_US).min(self.until_us());
        Some(self.peak_within(series, span_us)?.milli_cpu)
    }

    fn latest(&self, series: usize) -> Option<Used> {
        self.peak_within(series, self.until_us().saturating_sub(WINDOW_US)..self.until_us())
    }

    fn revision(&self) -> u64 {
        self.by_progress.as_ref().map_or(0, ProgressUsage::revision)
    }

    fn revision_of(&self, series: usize) -> u64 {
        self.of_progress(series).map_or(0, |(usage, series)| usage.revision_of(series))
    }
}
