//! The past usage of each job, which the leader learns from the borglets' reports for a policy that reads it.
//!
//! A job is known by its name and its user, so its past outlasts updates and new submissions. As in a replay, the peak of an
//! hour is the largest five-minute mean of the job's mean task. Nothing here is replicated.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use cell::live::{State, Timestamp};
use cell::{Cell, Job, JobId, MachineId, TaskId, UserId};
use scheduler::own::view::WINDOW_S;
use scheduler::state::services::{HISTORY_HOURS, HISTORY_WINDOWS, HOUR_S, UsageHistory, Used};

use crate::plan::policy_of;
use crate::{Core, UsageSample};

/// The time between two updates of the history that passes read.
const PUBLISH_EVERY_S: u64 = 10;

/// The maximum number of jobs with a past. Each takes up to 8 kB.
const JOB_COUNT_MAX: usize = 8192;

/// A borglet reports the CPU that tasks got, and not what they wanted, so an overloaded machine would look merely full. If its
/// tasks use this share of a machine, each counts as wanting this many times its usage, up to its limit. Both are our guesses.
const SATURATED_SHARE: f64 = 0.9;
const HIDDEN_DEMAND: f64 = 1.25;

#[derive(Debug, Default)]
pub(crate) struct UsageLog {
    /// The samples since the last update, by the job's slot.
    samples: BTreeMap<JobId, Samples>,
    updated_s: u64,
    /// `None` while the cell's policy reads no usage.
    history: Option<Arc<History>>,
}

#[derive(Debug)]
struct Samples {
    uid: u64,
    mean: Mean,
}

#[derive(Clone, Copy, Debug, Default)]
struct Mean {
    milli_cpu_sum: f64,
    byte_sum: f64,
    count: f64,
}

impl Mean {
    fn add(&mut self, other: Self) {
        self.milli_cpu_sum += other.milli_cpu_sum;
        self.byte_sum += other.byte_sum;
        self.count += other.count;
    }

    #[expect(clippy::cast_possible_truncation, reason = "scores need less precision than sums")]
    fn value(&self) -> Used {
        Used {
            milli_cpu: (self.milli_cpu_sum / self.count) as f32,
            bytes: (self.byte_sum / self.count) as f32,
        }
    }
}

#[derive(Clone, Debug, Default)]
struct History {
    now_s: u64,
    /// In the order of [`Record::key`].
    records: Vec<Arc<Record>>,
}

/// The past of one job.
#[derive(Clone, Debug)]
struct Record {
    name: String,
    user: UserId,
    is_production: bool,
    /// The peaks of the windows before the latest one, by ascending hour.
    peaks: VecDeque<HourlyPeak>,
    /// The mean CPU in each window before the latest one, oldest first; NaN if nothing was measured.
    milli_cpu_by_window: VecDeque<f32>,
    latest_s: u64,
    latest_window: Mean,
}

#[derive(Clone, Copy, Debug)]
struct HourlyPeak {
    hour: u64,
    used: Used,
}

impl Record {
    fn key(&self) -> (&str, UserId) {
        (&self.name, self.user)
    }

    fn add(&mut self, now_s: u64, samples: Mean) {
        if now_s / WINDOW_S != self.latest_s / WINDOW_S {
            let hour = self.latest_s / HOUR_S;
            let used = std::mem::take(&mut self.latest_window).value();
            match self.peaks.back_mut().filter(|peak| peak.hour == hour) {
                Some(peak) => peak.used = peak.used.max(used),
                None => self.peaks.push_back(HourlyPeak { hour, used }),
            }
            if self.peaks.len() > HISTORY_HOURS {
                self.peaks.pop_front();
            }

            let skipped = self.latest_s / WINDOW_S + 1..now_s / WINDOW_S;
            let gap = skipped.take(HISTORY_WINDOWS).map(|_| f32::NAN);
            for milli_cpu in std::iter::once(used.milli_cpu).chain(gap) {
                if self.milli_cpu_by_window.len() == HISTORY_WINDOWS {
                    self.milli_cpu_by_window.pop_front();
                }
                self.milli_cpu_by_window.push_back(milli_cpu);
            }
        }
        self.latest_s = now_s;
        self.latest_window.add(samples);
    }
}

impl History {
    fn position(&self, job: &Job) -> Option<usize> {
        self.records.binary_search_by(|record| record.key().cmp(&(&job.name, job.user))).ok()
    }

    fn update<'j>(&mut self, now_s: u64, samples: impl Iterator<Item = (&'j Job, Mean)>) {
        self.now_s = now_s;
        let mut new_records = Vec::new();
        for (job, mean) in samples {
            let is_production = job.priority.band().is_prod();
            if let Some(position) = self.position(job) {
                let record = Arc::make_mut(&mut self.records[position]);
                record.is_production = is_production;
                record.add(now_s, mean);
            } else {
                new_records.push(Arc::new(Record {
                    name: job.name.clone(),
                    user: job.user,
                    is_production,
                    peaks: VecDeque::new(),
                    milli_cpu_by_window: VecDeque::new(),
                    latest_s: now_s,
                    latest_window: mean,
                }));
            }
        }

        self.records.extend(new_records);
        self.records.retain(|record| now_s - record.latest_s < HISTORY_HOURS as u64 * HOUR_S);
        if self.records.len() > JOB_COUNT_MAX {
            // A flood of short batch jobs must not erase the past of the services.
            self.records.sort_by_key(|record| Reverse((record.is_production, record.latest_s)));
            self.records.truncate(JOB_COUNT_MAX);
        }
        self.records.sort_by(|a, b| a.key().cmp(&b.key()));
    }
}

impl UsageHistory for History {
    fn measured_until_s(&self) -> u64 {
        self.now_s
    }

    fn series_of(&self, cell: &Cell, task: TaskId) -> Option<usize> {
        self.position(cell.jobs.get(task.job.index())?)
    }

    fn peak(&self, series: usize, hour: u64) -> Option<Used> {
        let record = &self.records[series];
        let earlier = record.peaks.binary_search_by_key(&hour, |peak| peak.hour).ok();
        let latest = (record.latest_s / HOUR_S == hour).then(|| record.latest_window.value());
        earlier
            .map(|position| record.peaks[position].used)
            .into_iter()
            .chain(latest)
            .reduce(Used::max)
    }

    fn milli_cpu_in_window(&self, series: usize, window: u64) -> Option<f32> {
        let record = &self.records[series];
        let age = (record.latest_s / WINDOW_S).checked_sub(window)?;
        if age == 0 {
            return Some(record.latest_window.value().milli_cpu);
        }
        let position = record.milli_cpu_by_window.len().checked_sub(usize::try_from(age).ok()?)?;
        Some(record.milli_cpu_by_window[position]).filter(|milli_cpu| !milli_cpu.is_nan())
    }

    fn latest(&self, series: usize) -> Option<Used> {
        let record = &self.records[series];
        (self.now_s - record.latest_s <= WINDOW_S).then(|| record.latest_window.value())
    }
}

impl UsageLog {
    pub(crate) fn sample(&mut self, state: &State, machine: MachineId, samples: &[UsageSample]) {
        if self.history.is_none() {
            return;
        }

        let used_milli_cpu: f64 =
            samples.iter().map(|(_, _, usage, ..)| usage.cpu_milli as f64).sum();
        let is_saturated =
            used_milli_cpu >= SATURATED_SHARE * state.cell().machine(machine).capacity.cpu.0 as f64;
        for &(key, incarnation, usage, ..) in samples {
            let Some(id) = state.task_id(key) else { continue };
            // A borglet reports zeros until it has measured a task.
            let is_measured = usage.cpu_milli > 0 || usage.ram_bytes > 0;
            if !is_measured
                || state.task_place(id).is_none_or(|place| place.incarnation != incarnation)
            {
                continue;
            }

            let mut milli_cpu = usage.cpu_milli as f64;
            if is_saturated {
                let limit = state.record(id).limit;
                let ceiling = if limit.unstated.cpu { f64::INFINITY } else { limit.cpu.0 as f64 };
                milli_cpu = (HIDDEN_DEMAND * milli_cpu).min(ceiling).max(milli_cpu);
            }
            let mean =
                Mean { milli_cpu_sum: milli_cpu, byte_sum: usage.ram_bytes as f64, count: 1.0 };
            match self.samples.get_mut(&id.job).filter(|samples| samples.uid == key.job) {
                Some(samples) => samples.mean.add(mean),
                None => _ = self.samples.insert(id.job, Samples { uid: key.job, mean }),
            }
        }
    }

    pub(crate) fn tick(&mut self, state: &State, now: Timestamp) {
        let now_s = now.0 / 1000;
        if now_s < self.updated_s + PUBLISH_EVERY_S {
            return;
        }
        self.updated_s = now_s;

        let samples = std::mem::take(&mut self.samples);
        if !policy_of(state).abilities().reads_services {
            self.history = None;
            return;
        }
        let of_present_jobs = state.jobs().filter_map(|(slot, job)| {
            let samples = samples.get(&slot).filter(|samples| samples.uid == job.uid)?;
            Some((state.cell().job(slot), samples.mean))
        });
        Arc::make_mut(self.history.get_or_insert_default()).update(now_s, of_present_jobs);
    }
}

impl Core {
    /// Returns the past usage of jobs; `None` unless this replica leads, and the policy reads usage.
    #[must_use]
    pub fn usage_history(&self) -> Option<Arc<dyn UsageHistory>> {
        Some(self.leader.as_ref()?.usage_log.history.clone()?)
    }
}

#[cfg(test)]
mod tests {
    use cell::spec::CellBuilder;
    use serde_json::json;

    use super::*;

    fn job(name: &str, priority: u16) -> Job {
        let spec =
            json!({ "name": name, "user": "ann", "priority": priority, "limit": { "cpu": 1 } });
        let mut builder = CellBuilder::default();
        builder.add_job(&serde_json::from_value(spec).unwrap()).unwrap();
        builder.finish().job(JobId(0)).clone()
    }

    fn sample(milli_cpu: f64) -> Mean {
        Mean { milli_cpu_sum: milli_cpu, byte_sum: 1.0, count: 1.0 }
    }

    #[test]
    fn the_peak_of_an_hour_is_its_largest_five_minute_mean() {
        let web = job("web", 200);
        let mut history = History::default();
        for (now_s, milli_cpu) in [(10, 900.0), (20, 100.0), (310, 200.0), (7200, 50.0)] {
            history.update(now_s, [(&web, sample(milli_cpu))].into_iter());
        }

        let peaks = [0, 1, 2].map(|hour| history.peak(0, hour).map(|peak| peak.milli_cpu));
        assert_eq!(peaks, [Some(500.0), None, Some(50.0)]);
        let windows = [0, 1, 2, 23, 24, 25].map(|window| history.milli_cpu_in_window(0, window));
        assert_eq!(windows, [Some(500.0), Some(200.0), None, None, Some(50.0), None]);
        assert_eq!(history.position(&Job { user: UserId(7), ..web }), None);
    }

    #[test]
    fn the_memory_is_bounded_and_batch_jobs_are_forgotten_first() {
        let web = job("web", 200);
        let mut history = History::default();
        for hour in 0..400 {
            history.update(hour * HOUR_S, [(&web, sample(1.0))].into_iter());
        }
        assert_eq!(history.records[0].peaks.len(), HISTORY_HOURS);
        assert_eq!(history.records[0].milli_cpu_by_window.len(), HISTORY_WINDOWS);

        let batch = job("batch", 100);
        for round in 0..3 {
            let jobs: Vec<Job> = (0..5000)
                .map(|number| Job { name: format!("{round}-{number}"), ..batch.clone() })
                .collect();
            history.update(400 * HOUR_S + round, jobs.iter().map(|job| (job, sample(1.0))));
        }
        assert_eq!(history.records.len(), JOB_COUNT_MAX);
        let is_known = ["web", "0-0", "2-0"].map(|name| history.position(&job(name, 0)).is_some());
        assert_eq!(is_known, [true, false, true]);

        history.update(600 * HOUR_S, std::iter::empty());
        assert!(history.records.is_empty());
    }
}
