//! The jobs of a trace, and what they have in common.

use std::collections::BTreeMap;

use cell::Band;
use traces_model::events::TaskEvent;
use traces_model::keys::{TaskKey, TimeUs};
use traces_model::kinship::Kinship;
use traces_model::scale::{Share, priority};

use super::description::{Correlations, Families, HeavyTails, Repetition, RunLengths, Sizes};
use super::runs::Run;
use super::statistics::{Moments, nearest_rank, ratio, share_of_first, spearman};

/// Longest time between two jobs that arrive as good as together.
const SHORT_GAP_US: u64 = 10_000;

/// Time within which the tasks of a job usually arrive.
const ARRIVAL_US_MAX: u64 = 60_000_000;

/// Number of runs from which on the variation within a job is more than chance.
const RUN_COUNT_MIN: u64 = 10;

/// The jobs after the events so far.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The jobs in the order in which they appear.
    jobs: Vec<Job>,
    position_of: BTreeMap<u64, usize>,
    users: BTreeMap<Option<String>, usize>,
}

/// Facts about a job so far.
#[derive(Debug)]
pub(super) struct Job {
    id: u64,
    user: usize,
    /// Priority in the trace's own numbers, and limits: those of the first task.
    priority: u8,
    limits: [Share; 2],
    /// When the first and the last task arrived.
    first_us: TimeUs,
    last_us: TimeUs,
    /// Number of tasks that arrived in the trace.
    pub(super) task_count: u64,
    /// Lengths of the runs that finished, in seconds, and their logarithms.
    finished: Moments,
    finished_ln: Moments,
    /// CPU limits of running tasks over time.
    cpu_us: u128,
    /// Number of placements after an end that was no eviction.
    pub(super) return_count: u64,
}

impl Jobs {
    /// Returns the job of an event, which may be its first.
    pub(super) fn of(&mut self, event: &TaskEvent) -> &mut Job {
        let next = self.jobs.len();
        let position = *self.position_of.entry(event.task.job).or_insert(next);
        if position == next {
            let next_user = self.users.len();
            self.jobs.push(Job {
                id: event.task.job,
                user: *self.users.entry(event.user.clone()).or_insert(next_user),
                priority: event.priority,
                limits: event.request.of_largest(),
                first_us: event.time,
                last_us: event.time,
                task_count: 0,
                finished: Moments::default(),
                finished_ln: Moments::default(),
                cpu_us: 0,
                return_count: 0,
            });
        }
        &mut self.jobs[position]
    }

    /// Returns the jobs that arrived in the trace, in their order.
    pub(super) fn arrived(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(|job| job.is_new() && job.task_count > 0)
    }

    /// Returns the job of a task that had an event.
    pub(super) fn of_task(&mut self, task: TaskKey) -> &mut Job {
        &mut self.jobs[self.position_of[&task.job]]
    }

    /// Returns the times between arrivals in seconds, and how many are below 10 ms.
    pub(super) fn gaps(&self) -> (Moments, u64) {
        let mut times: Vec<TimeUs> = self.arrived().map(|job| job.first_us).collect();
        times.sort_unstable();
        let gaps = || times.array_windows().map(|[a, b]| b - a);
        let short_count = gaps().filter(|&gap| gap < SHORT_GAP_US).count();
        (gaps().map(|gap| gap as f64 / 1e6).collect(), short_count as u64)
    }

    /// Returns the number of jobs of several tasks, and of those that arrive slowly.
    pub(super) fn of_several_tasks(&self) -> (u64, u64) {
        let several = || self.arrived().filter(|job| job.task_count > 1);
        let is_slow = |job: &&Job| job.last_us - job.first_us > ARRIVAL_US_MAX;
        (several().count() as u64, several().filter(is_slow).count() as u64)
    }

    fn of_band(&self, band: Band) -> impl Iterator<Item = &Job> {
        self.arrived().filter(move |job| priority(job.priority).band() == band)
    }

    /// Returns the numbers of tasks of a band's jobs, and the share of jobs with one task.
    pub(super) fn sizes(&self, band: Band) -> (u64, Option<f64>, Option<Sizes>) {
        let mut sizes: Vec<u64> = self.of_band(band).map(|job| job.task_count).collect();
        sizes.sort_unstable();
        let job_count = sizes.len() as u64;
        let single_count = sizes.partition_point(|&size| size <= 1) as u64;
        let at = |percent| nearest_rank(&sizes, percent);
        let figures = || {
            let mean = ratio(sizes.iter().sum(), job_count)?;
            Some(Sizes { mean, p90: at(90)?, p99: at(99)?, max: at(100)? })
        };
        (job_count, ratio(single_count, job_count), figures())
    }

    /// Returns how the properties of a band's jobs go together.
    pub(super) fn correlations(&self, band: Band) -> Correlations {
        let jobs: Vec<&Job> = self.of_band(band).filter(|job| job.finished.count > 0).collect();
        let correlation = |first: fn(&Job) -> f64, second: fn(&Job) -> f64| {
            let pairs: Vec<_> = jobs.iter().map(|job| (first(job), second(job))).collect();
            spearman(&pairs)
        };
        Correlations {
            cpu_with_memory: correlation(|job| job.limits[0].value(), |job| job.limits[1].value()),
            memory_with_run: correlation(|job| job.limits[1].value(), |job| job.finished_ln.mean),
            tasks_with_run: correlation(|job| job.task_count as f64, |job| job.finished_ln.mean),
        }
    }

    /// Returns what the largest jobs have of everything.
    pub(super) fn heavy_tails(&self, placement_count: u64) -> HeavyTails {
        let of_largest = |mut amounts: Vec<u128>| {
            amounts.sort_unstable_by(|a, b| b.cmp(a));
            share_of_first(&amounts, (amounts.len() / 100).max(1))
        };
        let return_count = self.jobs.iter().map(|job| job.return_count).max();
        HeavyTails {
            new_tasks: of_largest(self.arrived().map(|job| job.task_count.into()).collect()),
            cpu_hours: of_largest(self.jobs.iter().map(|job| job.cpu_us).collect()),
            returns_of_one_job: ratio(return_count.unwrap_or_default(), placement_count),
        }
    }

    /// Returns how often the same users and programs send work.
    pub(super) fn repetition(&self, kinship: &Kinship, pairs_of_limits: u64) -> Repetition {
        let mut of_user: BTreeMap<usize, u128> = BTreeMap::new();
        let mut of_name: BTreeMap<usize, Vec<&Job>> = BTreeMap::new();
        for job in self.arrived() {
            *of_user.entry(job.user).or_default() += 1;
            if let Some(name) = kinship.name_of(job.id) {
                of_name.entry(name).or_default().push(job);
            }
        }
        let mut of_users: Vec<u128> = of_user.into_values().collect();
        of_users.sort_unstable_by(|a, b| b.cmp(a));
        let named_count: usize = of_name.values().map(Vec::len).sum();
        let repeated_count: usize = of_name.values().map(Vec::len).filter(|&len| len > 1).sum();
        let next: Vec<[&Job; 2]> =
            of_name.values().flat_map(|jobs| jobs.array_windows().copied()).collect();
        let alike = |is_alike: fn([&Job; 2]) -> bool| {
            let count = next.iter().filter(|pair| is_alike(**pair)).count();
            ratio(count as u64, next.len() as u64)
        };
        Repetition {
            users: of_users.len() as u64,
            first_user: share_of_first(&of_users, 1),
            first_5_users: share_of_first(&of_users, 5),
            first_10_users: share_of_first(&of_users, 10),
            repeated_name: ratio(repeated_count as u64, named_count as u64),
            same_size: alike(|[a, b]| a.task_count == b.task_count),
            same_limits: alike(|[a, b]| a.limits == b.limits),
            same_priority: alike(|[a, b]| a.priority == b.priority),
            pairs_of_limits,
        }
    }

    /// Returns how alike the runs of one job are.
    pub(super) fn run_lengths(&self) -> RunLengths {
        let jobs: Vec<&Job> = self.arrived().filter(|job| job.finished.count > 0).collect();
        let count: u64 = jobs.iter().map(|job| job.finished_ln.count).sum();
        let sum: f64 =
            jobs.iter().map(|job| job.finished_ln.mean * job.finished_ln.count as f64).sum();
        let mean = sum / count as f64;
        let within: f64 = jobs.iter().map(|job| job.finished_ln.squares).sum();
        let between = jobs.iter().map(|job| {
            let Moments { count, mean: of_job, .. } = job.finished_ln;
            count as f64 * (of_job - mean).powi(2)
        });
        let between: f64 = between.sum();
        let all = between + within;
        let of_several = jobs.iter().filter(|job| job.finished.count >= RUN_COUNT_MIN);
        let mut variations: Vec<f64> =
            of_several.filter_map(|job| job.finished.variation()).collect();
        variations.sort_by(f64::total_cmp);
        RunLengths {
            between_jobs: (all > 0.0).then(|| between / all),
            within_p50: nearest_rank(&variations, 50),
            within_p90: nearest_rank(&variations, 90),
        }
    }

    /// Returns how many jobs end with another one.
    pub(super) fn families(&self, kinship: &Kinship) -> Families {
        let mut children: BTreeMap<u64, u64> = BTreeMap::new();
        for parent in self.jobs.iter().filter_map(|job| kinship.parent_of(job.id)) {
            *children.entry(parent).or_default() += 1;
        }
        let mut counts: Vec<u64> = children.into_values().collect();
        counts.sort_unstable();
        Families {
            children: counts.iter().sum(),
            parents: counts.len() as u64,
            children_p50: nearest_rank(&counts, 50),
            children_max: nearest_rank(&counts, 100),
        }
    }
}

impl Job {
    /// Returns whether the job arrived in the trace.
    pub(super) fn is_new(&self) -> bool {
        self.first_us > 0
    }

    /// Counts a task that arrives in the trace.
    pub(super) fn arrive(&mut self, at: TimeUs) {
        self.task_count += 1;
        self.last_us = at;
    }

    /// Adds a run of one of the job's tasks.
    pub(super) fn add(&mut self, run: Run) {
        self.cpu_us += run.cpu_us;
        if run.has_finished {
            // The logarithm of 0 is none.
            let length_s = run.length_us.max(1) as f64 / 1e6;
            self.finished.add(length_s);
            self.finished_ln.add(length_s.ln());
        }
    }
}
