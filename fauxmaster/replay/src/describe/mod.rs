//! Describes a trace over time in figures, so that a real trace and a synthetic one can be held side
//! by side.
//!
//! In: the events of a trace, as `traces::follow` passes them on, and how its jobs are
//! related. Out: a [`Description`]: how jobs arrive, how large they are, how long they run, and what
//! they have in common. Rows are taken as they stand. "The beginning" is that of the trace; what was
//! there before is counted by itself and arrives at no time.
//!
//! - `description`: the figures.
//! - `jobs`: jobs, and what they have in common.
//! - `runs`: the lives of tasks, and the lengths of their runs.
//! - `counts`: arrivals in windows of time.
//! - `machines`: machines that leave the cell.
//! - `of_work`: the same for work without recorded places.
//! - `statistics`: quantiles, moments and rank correlations.

mod counts;
mod description;
mod jobs;
mod machines;
mod of_work;
mod runs;
mod statistics;

use std::collections::BTreeMap;

use cell::Band;
use traces_model::events::{BEGIN_US, Event, TaskEvent};
use traces_model::keys::TimeUs;
use traces_model::kinship::Kinship;
use traces_model::sample::ByBand;
use traces_model::scale::{Share, priority};

use self::counts::Counts;
pub use self::description::{
    Autocorrelation, BandFigures, Bursts, Correlations, Description, Dispersion, Families,
    HeavyTails, Limits, MachineFigures, Range, Rate, Repetition, RunLengths, RunQuantiles, Sizes,
};
use self::jobs::Jobs;
use self::machines::Machines;
pub use self::of_work::describe;
use self::runs::{Runs, Step};
use self::statistics::ratio;
pub(crate) use self::statistics::spearman;

const HOUR_US: f64 = 3.6e9;
const HOUR_S: u64 = 3600;

/// A trace as observed so far.
#[derive(Debug, Default)]
pub struct Observed {
    last_us: TimeUs,
    /// Number of tasks that run and that wait at the beginning.
    at_beginning: [ByBand<u64>; 2],
    jobs: Jobs,
    runs: Runs,
    machines: Machines,
    /// Number of new tasks with each pair of CPU and memory limits.
    limits: BTreeMap<[Share; 2], ByBand<u64>>,
    job_arrivals: Counts,
    task_arrivals: Counts,
    placements: Counts,
    placement_count: u64,
}

impl Observed {
    /// Applies the next event.
    pub fn apply(&mut self, event: &Event) {
        if self.last_us == 0 && event.time() > 0 {
            self.at_beginning = self.runs.counts();
        }
        self.last_us = self.last_us.max(event.time());
        match event {
            Event::Machine(event) => self.machines.apply(event),
            Event::Task(event) => self.apply_task(event),
        }
    }

    fn apply_task(&mut self, event: &TaskEvent) {
        let after_us = event.time.saturating_sub(BEGIN_US);
        let job = self.jobs.of(event);
        match self.runs.apply(event) {
            Step::Arrived if event.time > 0 => {
                if job.task_count == 0 && job.is_new() {
                    self.job_arrivals.add(after_us);
                }
                job.arrive(event.time);
                self.task_arrivals.add(after_us);
                let band = priority(event.priority).band();
                self.limits.entry(event.request.of_largest()).or_default()[band] += 1;
            }
            Step::Placed { had_ended } if event.time > 0 => {
                job.return_count += u64::from(had_ended);
                self.placements.add(after_us);
                self.placement_count += 1;
            }
            Step::Ran(run) => job.add(run),
            Step::None | Step::Arrived | Step::Placed { .. } => {}
        }
    }

    /// Returns the figures; `None` if nothing happens after the beginning.
    #[must_use]
    pub fn describe(mut self, kinship: &Kinship) -> Option<Description> {
        let duration_us = self.last_us.checked_sub(BEGIN_US).filter(|&us| us > 0)?;
        let hours = duration_us as f64 / HOUR_US;
        let Self { jobs, runs, last_us, .. } = &mut self;
        runs.cut_off(*last_us, |task, run| jobs.of_task(task).add(run));
        let [running, waiting] = self.at_beginning;
        let new_tasks = self.limits.values().map(ByBand::all).sum();
        let bands = Band::ALL.into_iter().map(|band| self.band(band, hours));
        let has_tasks =
            |of: &BandFigures| of.new_tasks_per_hour > 0.0 || of.failures_per_task_hour.is_some();
        Some(Description {
            begin_s: BEGIN_US as f64 / 1e6,
            end_s: self.last_us as f64 / 1e6,
            jobs: self.jobs.arrived().count() as u64,
            new_tasks,
            running_at_beginning: running,
            waiting_at_beginning: waiting,
            bands: bands.filter(has_tasks).collect(),
            rate: self.rate(duration_us),
            bursts: self.bursts(duration_us),
            heavy_tails: self.jobs.heavy_tails(self.placement_count),
            repetition: self.jobs.repetition(kinship, self.limits.len() as u64),
            run_lengths: self.jobs.run_lengths(),
            families: self.jobs.families(kinship),
            machines: self.machines.figures(duration_us),
        })
    }

    fn band(&self, band: Band, hours: f64) -> BandFigures {
        let (job_count, one_task_share, tasks_per_job) = self.jobs.sizes(band);
        let task_count: u64 = self.limits.values().map(|counts| counts[band]).sum();
        BandFigures {
            band,
            jobs_per_hour: job_count as f64 / hours,
            one_task_share,
            tasks_per_job,
            new_tasks_per_hour: task_count as f64 / hours,
            cpu_limit: self.limits_of(band, 0),
            memory_limit: self.limits_of(band, 1),
            run_s: self.runs.lengths(band),
            failures_per_task_hour: self.runs.failures_per_task_hour(band),
            correlations: self.jobs.correlations(band),
        }
    }

    /// Returns the quantiles of a band's limits of one resource, by its position in a pair.
    fn limits_of(&self, band: Band, resource: usize) -> Option<Limits> {
        let mut counts: BTreeMap<Share, u64> = BTreeMap::new();
        for (limits, of_bands) in &self.limits {
            *counts.entry(limits[resource]).or_default() += of_bands[band];
        }
        let all: u64 = counts.values().sum();
        let at = |percent: u64| {
            let mut left = (all * percent).div_ceil(100).max(1);
            let reached = counts.iter().find(|&(_, &count)| {
                let is_reached = count >= left;
                left = left.saturating_sub(count);
                is_reached
            });
            reached.map(|(limit, _)| limit.value())
        };
        Some(Limits { p25: at(25)?, p50: at(50)?, p75: at(75)?, p99: at(99)? })
    }

    fn rate(&self, duration_us: u64) -> Rate {
        let hours = self.job_arrivals.windows(HOUR_S, duration_us);
        let days = self.job_arrivals.windows(24 * HOUR_S, duration_us);
        let after = |after_hours| {
            let value = hours.autocorrelation(after_hours);
            Autocorrelation { after_hours, value }
        };
        Rate {
            jobs_per_hour: hours.mean(),
            variation: hours.variation(),
            autocorrelation: [1, 2, 6, 24].map(after).to_vec(),
            hours_of_day: hours.over_period(24),
            weekdays: days.over_period(7),
            days: days.range(),
        }
    }

    fn bursts(&self, duration_us: u64) -> Bursts {
        let (gaps, short_count) = self.jobs.gaps();
        let (several_count, slow_count) = self.jobs.of_several_tasks();
        let in_windows = |window_s| Dispersion {
            window_s,
            jobs: self.job_arrivals.windows(window_s, duration_us).dispersion(),
            tasks: self.task_arrivals.windows(window_s, duration_us).dispersion(),
        };
        Bursts {
            gap_s: (gaps.count > 0).then_some(gaps.mean),
            gap_variation: gaps.variation(),
            gaps_below_10_ms: ratio(short_count, gaps.count),
            windows: [1, 60, 600, HOUR_S].map(in_windows).to_vec(),
            jobs_of_several_tasks: several_count,
            slow_to_arrive: slow_count,
            placements_in_a_second: self.placements.most_in(1),
            placements_in_a_minute: self.placements.most_in(60),
        }
    }
}
