//! The figures that describe a trace.
//!
//! A figure is `None` where the trace has too little of what it is about. Limits are in units of the
//! largest machine.

use cell::Band;
use serde::Serialize;
use traces_model::sample::ByBand;

/// A trace over time in figures.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Description {
    /// Beginning on the trace's clock in seconds.
    pub begin_s: f64,
    /// Time of the last event in seconds.
    pub end_s: f64,
    /// Number of jobs that arrived after the beginning.
    pub jobs: u64,
    /// Number of tasks that arrived after the beginning. Some may belong to earlier jobs.
    pub new_tasks: u64,
    /// Number of tasks that ran at the beginning.
    pub running_at_beginning: ByBand<u64>,
    /// Number of tasks that waited at the beginning.
    pub waiting_at_beginning: ByBand<u64>,
    /// The figures of each band that has tasks.
    pub bands: Vec<BandFigures>,
    /// How the rate of arriving jobs wanders.
    pub rate: Rate,
    /// How arrivals cluster.
    pub bursts: Bursts,
    /// How much of everything a few jobs have.
    pub heavy_tails: HeavyTails,
    /// How often the same work comes again.
    pub repetition: Repetition,
    /// How alike the runs of one job are.
    pub run_lengths: RunLengths,
    /// Jobs that end when another one does.
    pub families: Families,
    /// Machines that leave the cell.
    pub machines: MachineFigures,
}

/// The figures of one band.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BandFigures {
    /// The band.
    pub band: Band,
    /// Jobs that arrive in an hour.
    pub jobs_per_hour: f64,
    /// Share of jobs that have one task.
    pub one_task_share: Option<f64>,
    /// Number of tasks of a job.
    pub tasks_per_job: Option<Sizes>,
    /// Tasks that arrive in an hour.
    pub new_tasks_per_hour: f64,
    /// CPU limits of these tasks.
    pub cpu_limit: Option<Limits>,
    /// Memory limits of these tasks.
    pub memory_limit: Option<Limits>,
    /// Lengths of the runs that begin in the trace.
    pub run_s: RunQuantiles,
    /// Failures in an hour that one task runs.
    pub failures_per_task_hour: Option<f64>,
    /// Rank correlations between the properties of a job.
    pub correlations: Correlations,
}

/// Number of tasks of a job.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Sizes {
    /// The mean.
    pub mean: f64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The largest number.
    pub max: u64,
}

/// Quantiles of limits.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Limits {
    /// The first quartile.
    pub p25: f64,
    /// The median.
    pub p50: f64,
    /// The third quartile.
    pub p75: f64,
    /// The 99th percentile.
    pub p99: f64,
}

/// Seconds after which a share of runs has ended with FINISH, FAIL or KILL. Evictions and the end of
/// the trace cut runs off (Kaplan–Meier). `None` if too few runs ended to tell.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct RunQuantiles {
    /// Number of runs.
    pub count: u64,
    /// The first quartile.
    pub p25: Option<f64>,
    /// The median.
    pub p50: Option<f64>,
    /// The third quartile.
    pub p75: Option<f64>,
}

/// Spearman's rank correlations by job, −1 to 1, of the jobs that had a run that finished. The run
/// length of a job is the geometric mean of such runs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Correlations {
    /// CPU limit with memory limit.
    pub cpu_with_memory: Option<f64>,
    /// Memory limit with run length.
    pub memory_with_run: Option<f64>,
    /// Number of tasks with run length.
    pub tasks_with_run: Option<f64>,
}

/// How the number of jobs that arrive in an hour wanders. Only whole hours and days from the
/// beginning count.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Rate {
    /// The mean.
    pub jobs_per_hour: Option<f64>,
    /// Standard deviation over the mean.
    pub variation: Option<f64>,
    /// Correlation of hours with later hours, for traces at least twice that long.
    pub autocorrelation: Vec<Autocorrelation>,
    /// Hours of the day over the mean, from two days on.
    pub hours_of_day: Option<Range>,
    /// Days of the week over the mean, from two weeks on.
    pub weekdays: Option<Range>,
    /// Single days over the mean, from two days on.
    pub days: Option<Range>,
}

/// The correlation of a series with itself some time later.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Autocorrelation {
    /// The time between.
    pub after_hours: u64,
    /// The correlation, −1 to 1.
    pub value: Option<f64>,
}

/// The smallest and the largest value.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Range {
    /// The smallest value.
    pub least: f64,
    /// The largest value.
    pub most: f64,
}

/// How arrivals cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Bursts {
    /// Mean time between the arrivals of two jobs in seconds.
    pub gap_s: Option<f64>,
    /// Standard deviation of these times over their mean; 1 if jobs arrive independently.
    pub gap_variation: Option<f64>,
    /// Share of these times below 10 ms.
    pub gaps_below_10_ms: Option<f64>,
    /// Clustering by the length of windows.
    pub windows: Vec<Dispersion>,
    /// Number of jobs of several tasks.
    pub jobs_of_several_tasks: u64,
    /// Number of these whose tasks take more than a minute to arrive.
    pub slow_to_arrive: u64,
    /// Largest number of placements in a second.
    pub placements_in_a_second: u64,
    /// Largest number of placements in a minute.
    pub placements_in_a_minute: u64,
}

/// Variance over mean of the numbers that arrive in windows of one length; 1 if arrivals are
/// independent.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Dispersion {
    /// Length of a window in seconds.
    pub window_s: u64,
    /// Variance over mean of the number of jobs.
    pub jobs: Option<f64>,
    /// Variance over mean of the number of tasks.
    pub tasks: Option<f64>,
}

/// Share of the largest hundredth of the jobs in everything.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct HeavyTails {
    /// Share of new tasks, of jobs that arrive.
    pub new_tasks: Option<f64>,
    /// Share of the CPU limits of running tasks over time, of all jobs.
    pub cpu_hours: Option<f64>,
    /// Share of all placements that go to tasks of one job that had ended by themselves or were
    /// restarted, for the job with the most of them.
    pub returns_of_one_job: Option<f64>,
}

/// How often the same work comes again.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Repetition {
    /// Number of users that send jobs.
    pub users: u64,
    /// Share of jobs of the user with the most jobs.
    pub first_user: Option<f64>,
    /// Share of jobs of the five users with the most jobs.
    pub first_5_users: Option<f64>,
    /// Share of jobs of the ten users with the most jobs.
    pub first_10_users: Option<f64>,
    /// Share of jobs whose name comes more than once.
    pub repeated_name: Option<f64>,
    /// Share of jobs with as many tasks as the last one of their name.
    pub same_size: Option<f64>,
    /// Share of jobs with the limits of the last one of their name.
    pub same_limits: Option<f64>,
    /// Share of jobs with the priority of the last one of their name.
    pub same_priority: Option<f64>,
    /// Number of different pairs of CPU and memory limits among new tasks.
    pub pairs_of_limits: u64,
}

/// How alike the runs of one job are, of runs that finished.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct RunLengths {
    /// Share of the variance of the logarithm of run lengths that is between jobs.
    pub between_jobs: Option<f64>,
    /// Standard deviation over mean within a job of at least ten such runs: the median job.
    pub within_p50: Option<f64>,
    /// The same for the 90th percentile of jobs.
    pub within_p90: Option<f64>,
}

/// Jobs that end when another one does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Families {
    /// Number of jobs that another one ends.
    pub children: u64,
    /// Number of jobs that end others.
    pub parents: u64,
    /// Number of children of the median parent.
    pub children_p50: Option<u64>,
    /// Largest number of children of a parent.
    pub children_max: Option<u64>,
}

/// Machines that leave the cell.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct MachineFigures {
    /// Number of machines at the beginning.
    pub at_beginning: u64,
    /// Number of times that a machine left.
    pub removals: u64,
    /// Removals in a day.
    pub removals_per_day: f64,
    /// Removals in a day over the number of machines at the beginning.
    pub share_per_day: Option<f64>,
    /// Number of times that a machine came back.
    pub returns: u64,
    /// Time that machines were away before they came back, in seconds: the 10th percentile.
    pub down_s_p10: Option<f64>,
    /// The median of these times.
    pub down_s_p50: Option<f64>,
    /// The 90th percentile of these times.
    pub down_s_p90: Option<f64>,
}
