//! The list of metrics.
//!
//! Sources: Feitelson and Rudolph (JSSPP '98) for bounded slowdown; Borg (EuroSys '15) §3.2 for
//! stranded resources and figure 3 for evictions per task-week; Omega (EuroSys '13) §4 for those of
//! schedulers.

use std::collections::BTreeMap;

use cell::{Band, Cell};
use scheduler::internal::JobClass;
use traces::sample::ByBand;

use super::jobs::{Jobs, Outcome};
use super::schedulers::{Activity, Work};
use super::{Metric, Packing, Scope, Summary, Unit, Value};
use crate::records::seconds;
use crate::tally::Tally;

const HOUR_US: f64 = 3.6e9;

/// All metrics, in the order of tables.
pub const METRICS: &[Metric] = &[
    Metric {
        key: "wait_s",
        label: "job wait",
        unit: Unit::Seconds,
        negligible: 2.0,
        definition: "first start of any of its tasks − submission",
        scope: Scope::Jobs,
        compute: |of| of.jobs(|job| (seconds(job.wait_us), !job.has_started)),
    },
    Metric {
        key: "completion_time_s",
        label: "job completion time",
        unit: Unit::Seconds,
        negligible: 10.0,
        definition: "end of its last task − submission",
        scope: Scope::Jobs,
        compute: |of| of.jobs(|job| (seconds(job.completion_us), !job.is_complete)),
    },
    Metric {
        key: "bounded_slowdown",
        label: "bounded slowdown",
        unit: Unit::Number,
        negligible: 0.05,
        definition: "max(1, completion time / max(T, 10 s)), where T is the completion time if no \
            task waited or lost work",
        scope: Scope::Jobs,
        compute: |of| of.jobs(|job| (job.slowdown(), !job.is_complete)),
    },
    Metric {
        key: "censored_jobs",
        label: "censored jobs",
        unit: Unit::Share,
        negligible: 0.01,
        definition: "jobs that were killed or had not ended / jobs",
        scope: Scope::Cell,
        compute: |of| cell(of.censored()),
    },
    Metric {
        key: "timeouts",
        label: "jobs ended at their time limit",
        unit: Unit::Number,
        negligible: 1.0,
        definition: "under a queue discipline: jobs that overran their requested time",
        scope: Scope::Cell,
        compute: |of| cell(of.jobs.timeout_count.map(|count| count as f64)),
    },
    Metric {
        key: "makespan_s",
        label: "makespan",
        unit: Unit::Seconds,
        negligible: 10.0,
        definition: "last end − first submission, the warm-up included; a lower bound while \
            finite tasks are left",
        scope: Scope::Cell,
        compute: |of| Value::Cell {
            value: of.jobs.span_us.map(|(first, last)| seconds(last.saturating_sub(first))),
            lower_bound: of.jobs.unfinished_count > 0,
        },
    },
    Metric {
        key: "fairness",
        label: "fairness among users",
        unit: Unit::Number,
        negligible: 0.02,
        definition: "Jain's index (Σ x)² / (n Σ x²) of the users' mean bounded slowdowns, \
            censored ones as observed: 1 if \
            all are equal",
        scope: Scope::Cell,
        compute: |of| cell(of.fairness()),
    },
    Metric {
        key: "task_hours_waited",
        label: "task-hours waited by arriving and evicted tasks",
        unit: Unit::Number,
        negligible: 1.0,
        definition: "∫ number of waiting tasks dt, without the first waits of initial tasks after \
            an empty start",
        scope: Scope::Bands,
        compute: |of| of.bands(HOUR_US, |it| it.waited.count_us - it.counts.initial_waited_us),
    },
    Metric {
        key: "initial_task_hours_waited",
        label: "task-hours waited by initial tasks",
        unit: Unit::Number,
        negligible: 1.0,
        definition: "the same for those first waits alone",
        scope: Scope::Bands,
        compute: |of| of.initial(HOUR_US, |it| it.counts.initial_waited_us),
    },
    Metric {
        key: "initial_tasks_left",
        label: "initial tasks left waiting",
        unit: Unit::Number,
        negligible: 1.0,
        definition: "initial tasks that the first pass of an empty start does not place",
        scope: Scope::Bands,
        compute: |of| of.initial(1.0, |it| it.counts.initial_left.into()),
    },
    Metric {
        key: "cpu_waiting",
        label: "CPU demand waiting",
        unit: Unit::Share,
        negligible: 0.001,
        definition: "∫ CPU limits of waiting tasks dt / ∫ CPU limits of waiting and running tasks \
            dt, initial ones included",
        scope: Scope::Bands,
        compute: |of| {
            of.ratio(1.0, |it, _| {
                (it.waited.milli_cpu_us, it.waited.milli_cpu_us + it.ran.milli_cpu_us)
            })
        },
    },
    Metric {
        key: "cpu_allocation",
        label: "CPU allocated",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "∫ CPU limits of running tasks dt / ∫ capacity dt; above 1 where resources \
            are reclaimed",
        scope: Scope::Bands,
        compute: |of| of.bands(of.capacity_us[0] as f64, |it| it.ran.milli_cpu_us),
    },
    Metric {
        key: "memory_allocation",
        label: "memory allocated",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "the same for memory",
        scope: Scope::Bands,
        compute: |of| of.bands(of.capacity_us[1] as f64, |it| it.ran.byte_us),
    },
    Metric {
        key: "gpu_allocation",
        label: "GPUs allocated",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "the same for GPUs",
        scope: Scope::Bands,
        compute: |of| of.bands(of.capacity_us[2] as f64, |it| it.ran.milli_gpu_us),
    },
    Metric {
        key: "stranded_cpu",
        label: "stranded CPU",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "time average of Σ (free share of CPU − free share of the machine's scarcest \
            resource) × its CPU / capacity, by what tasks are charged",
        scope: Scope::Cell,
        compute: |of| cell(of.packing.map(|it| it.stranded_cpu)),
    },
    Metric {
        key: "stranded_memory",
        label: "stranded memory",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "the same for memory",
        scope: Scope::Cell,
        compute: |of| cell(of.packing.map(|it| it.stranded_memory)),
    },
    Metric {
        key: "stranded_gpu",
        label: "stranded GPUs",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "the same for GPUs",
        scope: Scope::Cell,
        compute: |of| cell(of.packing.filter(|_| of.capacity_us[2] > 0).map(|it| it.stranded_gpu)),
    },
    Metric {
        key: "fragmentation",
        label: "fragmentation",
        unit: Unit::Share,
        negligible: 0.02,
        definition: "time average of 1 − large tasks that fit on the machines / those that would \
            fit if all free resources were on one; a large task is charged the 90th \
            percentile of each resource",
        scope: Scope::Cell,
        compute: |of| cell(of.packing.map(|it| it.fragmentation)),
    },
    Metric {
        key: "empty_machines",
        label: "empty machines",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "time average of machines without a task, pinned ones aside / machines",
        scope: Scope::Cell,
        compute: |of| cell(of.packing.map(|it| it.empty_machines)),
    },
    Metric {
        key: "preemptions",
        label: "preemptions",
        unit: Unit::Number,
        negligible: 10.0,
        definition: "evictions for a task of higher priority, by the queue discipline, or with the rest of a gang",
        scope: Scope::Bands,
        compute: |of| of.bands(1.0, |it| it.counts.preempted.into()),
    },
    Metric {
        key: "evictions_per_task_week",
        label: "evictions per task-week",
        unit: Unit::Number,
        negligible: 0.1,
        definition: "evictions for any cause / ∫ number of running tasks dt, in weeks",
        scope: Scope::Bands,
        compute: |of| {
            of.ratio(168.0 * HOUR_US, |it, _| (it.counts.evicted().into(), it.ran.count_us))
        },
    },
    Metric {
        key: "lost_work_core_hours",
        label: "lost work, core-hours",
        unit: Unit::Number,
        negligible: 1.0,
        definition: "Σ CPU limit × running time that evictions threw away",
        scope: Scope::Bands,
        compute: |of| of.bands(1e3 * HOUR_US, |it| it.counts.wasted_milli_cpu_us),
    },
    Metric {
        key: "goodput",
        label: "goodput",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "CPU time of attempts that finished / (that of all attempts that ended + lost \
            work)",
        scope: Scope::Bands,
        compute: |of| {
            of.ratio(1.0, |it, _| (it.counts.finished_milli_cpu_us, it.counts.spent_milli_cpu_us()))
        },
    },
    Metric {
        key: "spread",
        label: "share of a job on one machine",
        unit: Unit::Share,
        negligible: 0.02,
        definition: "mean of most tasks on one machine / most tasks running at once, over jobs \
            that the policy placed and that ran two or more at once: what one machine's \
            failure can take",
        scope: Scope::Bands,
        compute: |of| {
            of.ratio(1e-6, |_, band| {
                let (sum, count) = of.jobs.spreads[band as usize];
                (sum.into(), count.into())
            })
        },
    },
    Metric {
        key: "scheduler_wait_s",
        label: "wait for the first attempt",
        unit: Unit::Seconds,
        negligible: 0.1,
        definition: "with --schedulers: mean of the beginning of a job's first attempt − submission",
        scope: Scope::Classes,
        compute: |of| {
            of.classes(
                |it| it.unattempted_count > 0,
                |it, classes| {
                    (
                        sum(it, classes, |it| it.wait_us),
                        sum(it, classes, |it| it.job_count) * 1_000_000,
                    )
                },
            )
        },
    },
    Metric {
        key: "scheduler_busyness",
        label: "scheduler busyness",
        unit: Unit::Share,
        negligible: 0.01,
        definition: "with --schedulers: time spent deciding / time, as a mean over the schedulers of \
            the class",
        scope: Scope::Classes,
        compute: |of| {
            of.classes(
                |_| false,
                |it, classes| (sum(it, classes, |it| it.busy_us), it.available_us(classes)),
            )
        },
    },
    Metric {
        key: "conflict_fraction",
        label: "conflict fraction",
        unit: Unit::Number,
        negligible: 0.01,
        definition: "with --schedulers: transactions with a conflict / transactions without one",
        scope: Scope::Classes,
        compute: |of| {
            of.classes(
                |_| false,
                |it, classes| {
                    (
                        sum(it, classes, |it| it.conflict_count),
                        sum(it, classes, |it| it.success_count),
                    )
                },
            )
        },
    },
    Metric {
        key: "unscheduled_jobs",
        label: "unscheduled jobs",
        unit: Unit::Share,
        negligible: 0.01,
        definition: "with --schedulers: jobs that had no attempt or were abandoned / jobs",
        scope: Scope::Classes,
        compute: |of| {
            let left = |it: &Work| it.unattempted_count + it.abandoned_count;
            of.classes(
                |_| false,
                |it, classes| (sum(it, classes, left), sum(it, classes, |it| it.job_count)),
            )
        },
    },
];

/// What metrics are computed from. Counts and integrals leave out the warm-up.
pub(crate) struct Source<'a> {
    pub cell: &'a Cell,
    pub tallies: &'a ByBand<Tally>,
    pub jobs: &'a Jobs,
    /// CPU, memory and GPUs over time.
    pub capacity_us: [u128; 3],
    /// Time averages, if the machines of tasks are known.
    pub packing: Option<Packing>,
    pub starts_empty: bool,
    pub schedulers: Option<Activity>,
}

fn sum(activity: &Activity, classes: &[JobClass], of: fn(&Work) -> u64) -> u64 {
    classes.iter().map(|&class| of(&activity.work[class as usize])).sum()
}

const fn cell(value: Option<f64>) -> Value {
    Value::Cell { value, lower_bound: false }
}

/// Classes of jobs by their number of tasks.
pub const SIZES: [&str; 5] = ["1", "2-9", "10-99", "100-999", "1000+"];

fn size_class(task_count: u32) -> &'static str {
    SIZES[if task_count <= 1 { 0 } else { (task_count.ilog10() as usize + 1).min(4) }]
}

/// Returns a job's value, and whether it is censored.
type Observe = fn(&Outcome) -> (f64, bool);

impl Source<'_> {
    fn jobs(&self, observe: Observe) -> Value {
        let users = self.grouped(observe, |job| self.cell.users[job.user as usize].as_str());
        Value::Jobs {
            all: Summary::of(self.jobs.outcomes.iter().map(observe).collect()),
            by_band: self.grouped(observe, |job| job.band),
            by_size: self.grouped(observe, |job| size_class(job.task_count)),
            by_user: users.into_iter().map(|(user, it)| (user.to_owned(), it)).collect(),
        }
    }

    fn grouped<K: Ord>(
        &self,
        observe: Observe,
        key: impl Fn(&Outcome) -> K,
    ) -> BTreeMap<K, Summary> {
        let mut groups: BTreeMap<K, Vec<(f64, bool)>> = BTreeMap::new();
        for job in &self.jobs.outcomes {
            groups.entry(key(job)).or_default().push(observe(job));
        }
        groups.into_iter().map(|(key, values)| (key, Summary::of(values))).collect()
    }

    fn censored(&self) -> Option<f64> {
        let jobs = &self.jobs.outcomes;
        let censored = jobs.iter().filter(|job| !job.is_complete).count();
        (!jobs.is_empty()).then(|| censored as f64 / jobs.len() as f64)
    }

    fn fairness(&self) -> Option<f64> {
        let users = self.grouped(|job| (job.slowdown(), false), |job| job.user);
        let means = || users.values().filter_map(|user| user.mean);
        let (sum, squares) = (means().sum::<f64>(), means().map(|it| it * it).sum::<f64>());
        (!users.is_empty()).then(|| sum * sum / (users.len() as f64 * squares))
    }

    /// Computes a quotient for both classes of jobs together and for each.
    fn classes(
        &self,
        is_censored: fn(&Work) -> bool,
        terms: impl Fn(&Activity, &[JobClass]) -> (u64, u64),
    ) -> Value {
        let Some(activity) = &self.schedulers else { return cell(None) };
        let groups: [(_, &[_]); 3] = [
            ("all", &[JobClass::Batch, JobClass::Service]),
            ("batch", &[JobClass::Batch]),
            ("service", &[JobClass::Service]),
        ];
        let [(_, value), classes @ ..] = groups.map(|(name, classes)| {
            let (part, whole) = terms(activity, classes);
            (name, (whole > 0).then(|| part as f64 / whole as f64))
        });
        let is_bound = |class: &JobClass| is_censored(&activity.work[*class as usize]);
        let bounds = groups.into_iter().filter(|(_, classes)| classes.iter().any(is_bound));
        Value::Classes {
            value,
            by_class: classes.into(),
            lower_bounds: bounds.map(|(name, _)| name).collect(),
        }
    }

    /// Computes a value for all bands together and for each.
    fn by_band(&self, of: impl Fn(&[Band]) -> Option<f64>) -> Value {
        let bands = Band::ALL.into_iter().filter(|&band| self.tallies[band].has_tasks());
        Value::Bands { value: of(&Band::ALL), by_band: bands.map(|it| (it, of(&[it]))).collect() }
    }

    /// Sums an amount, in multiples of `unit`; a unit of 0 means that it does not apply.
    fn bands(&self, unit: f64, amount: fn(&Tally) -> u128) -> Value {
        self.by_band(|bands| {
            let sum: u128 = bands.iter().map(|&band| amount(&self.tallies[band])).sum();
            (unit > 0.0).then(|| sum as f64 / unit)
        })
    }

    fn initial(&self, unit: f64, amount: fn(&Tally) -> u128) -> Value {
        self.bands(if self.starts_empty { unit } else { 0.0 }, amount)
    }

    /// Divides the sum of numerators by that of denominators.
    fn ratio(&self, factor: f64, terms: impl Fn(&Tally, Band) -> (u128, u128)) -> Value {
        self.by_band(|bands| {
            let terms = bands.iter().map(|&band| terms(&self.tallies[band], band));
            let (part, whole) = terms.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
            (whole > 0).then(|| factor * part as f64 / whole as f64)
        })
    }
}
