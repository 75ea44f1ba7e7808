//! Waits, completion times and slowdowns of jobs.
//!
//! Source: Feitelson and Rudolph (JSSPP '98) for bounded slowdown.

use std::collections::BTreeMap;

use cell::{Band, Cell};
use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, TaskEvent, Unit, Value, cell};
use crate::metrics::summary::{Observed, Summary};
use crate::records::{FinalState, seconds};

/// Runs shorter than this count as this long in a slowdown, or they would decide every mean.
pub(crate) const SLOWDOWN_BOUND_US: u64 = 10_000_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Jobs {
    /// Closed jobs that arrived after the warm-up and were offered to the policy.
    pub outcomes: Vec<Outcome>,
    /// First submission and last end of any offered job.
    pub span_us: Option<(u64, u64)>,
    /// Number of finite tasks that had not ended with the replay.
    pub unfinished_count: u64,
    /// Number of counted jobs that were ended at their requested time.
    pub timeout_count: u64,
    /// By position in `outcomes`, the waits of independent tasks, unless a job's only wait is that of its outcome.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    task_waits: BTreeMap<usize, Vec<EqualWaits>>,
}

impl Collector for Jobs {
    const METRICS: &[Metric] = &[
        Metric {
            key: "wait_s",
            label: "job wait",
            unit: Unit::Seconds,
            negligible: 2.0,
            definition: "The time from submission to the first start. A gang counts once, and in any \
                other job each task counts.",
            scope: Scope::Jobs(WAIT),
            compute: |of| of.all.jobs.distribution(of.cell, WAIT),
        },
        Metric {
            key: "completion_time_s",
            label: "job completion time",
            unit: Unit::Seconds,
            negligible: 10.0,
            definition: "The time from a job's submission to the end of its last task.",
            scope: Scope::Jobs(COMPLETION),
            compute: |of| of.all.jobs.distribution(of.cell, COMPLETION),
        },
        Metric {
            key: "bounded_slowdown",
            label: "bounded slowdown",
            unit: Unit::Number,
            negligible: 0.05,
            definition: "A job's completion time relative to T, its completion time if no task \
                waited or lost work: max(1, completion time / max(T, 10 s)).",
            scope: Scope::Jobs(SLOWDOWN),
            compute: |of| of.all.jobs.distribution(of.cell, SLOWDOWN),
        },
        Metric {
            key: "censored_jobs",
            label: "censored jobs",
            unit: Unit::Share,
            negligible: 0.01,
            definition: "The share of jobs that were killed or had not ended when the replay \
                stopped.",
            scope: Scope::Cell,
            compute: |of| cell(of.all.jobs.censored()),
        },
        Metric {
            key: "timeouts",
            label: "jobs ended at their time limit",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The number of jobs that were stopped for exceeding their requested time. \
                Needs time limits, a queue discipline or `--rules master`.",
            scope: Scope::Cell,
            compute: |of| cell(of.has_time_limits.then_some(of.all.jobs.timeout_count as f64)),
        },
        Metric {
            key: "makespan_s",
            label: "makespan",
            unit: Unit::Seconds,
            negligible: 10.0,
            definition: "The time from the first submission to the last task end, including the \
                warm-up. The value is a lower bound if tasks with a finite run time are \
                unfinished.",
            scope: Scope::Cell,
            compute: |of| Value::Cell {
                value: of
                    .all
                    .jobs
                    .span_us
                    .filter(|_| of.knows_jobs)
                    .map(|(first, last)| seconds(last.saturating_sub(first))),
                lower_bound: of.all.jobs.unfinished_count > 0,
            },
        },
        Metric {
            key: "fairness",
            label: "fairness among users",
            unit: Unit::Number,
            negligible: 0.02,
            definition: "How evenly slowdown is distributed among the n users, as Jain's index: (Σ \
                x)² / (n Σ x²), where x is a user's mean bounded slowdown. The index is 1 if all \
                users have equal means. Killed and unfinished jobs count with the slowdown \
                observed so far.",
            scope: Scope::Cell,
            compute: |of| cell(of.all.jobs.fairness()),
        },
    ];

    const HEARS_WARM_UP: bool = true;

    fn hear(&mut self, event: &Event<'_>, clock: Clock) {
        if let Event::JobClosed { key, job, .. } = *event
            && job.counts(clock)
            && job.state.is_some()
        {
            let outcome = job.outcome(key);
            if !job.task_waits.is_empty() && job.task_waits != [outcome.first_wait()] {
                self.task_waits.insert(self.outcomes.len(), job.task_waits.clone());
            }
            self.outcomes.push(outcome);
            self.timeout_count += u64::from(job.state == Some(FinalState::Timeout));
        } else if let Event::Task { what: TaskEvent::Closed(task), .. } = *event {
            let is_unfinished = !task.state.has_ended() && task.needed_us.is_some();
            self.unfinished_count += u64::from(is_unfinished);
            let (first_us, last_us) =
                self.span_us.get_or_insert((task.arrived_us, task.arrived_us));
            *first_us = task.arrived_us.min(*first_us);
            if task.state.has_ended() || is_unfinished {
                *last_us = clock.now_us;
            }
        }
    }
}

/// Classes of jobs by their number of tasks.
pub const SIZES: [&str; 5] = ["1", "2-9", "10-99", "100-999", "1000+"];

/// Returns a position in [`SIZES`].
fn size_class(task_count: u32) -> usize {
    if task_count <= 1 { 0 } else { (task_count.ilog10() as usize + 1).min(4) }
}

/// Classes of jobs by their processors, or by their GPUs in a GPU cluster, rounded up.
pub const WIDTHS: [&str; 6] = ["0", "1", "2-9", "10-99", "100-999", "1000+"];

/// Adds the values of the job at a position in [`Jobs::outcomes`] to a list.
pub(crate) type Observe = fn(&Jobs, usize, &mut Vec<Observed>);

const WAIT: Observe = |jobs, at, values| {
    values.extend(jobs.waits(at).map(|EqualWaits { us, is_over, count }| Observed {
        value: seconds(us),
        is_censored: !is_over,
        count,
    }));
};
const COMPLETION: Observe = |jobs, at, values| {
    let job = &jobs.outcomes[at];
    values.push(Observed::once(seconds(job.completion_us), !job.is_complete));
};
const SLOWDOWN: Observe = |jobs, at, values| {
    let job = &jobs.outcomes[at];
    values.push(Observed::once(job.slowdown(), !job.is_complete));
};

/// Waits for a first start that are equally long, as most of those in an array are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EqualWaits {
    pub us: u64,
    /// Whether they ended with a start, and were not censored.
    pub is_over: bool,
    pub count: u32,
}

/// What the metrics need of a closed job.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub user: u32,
    pub band: Band,
    pub task_count: u32,
    pub has_started: bool,
    pub is_complete: bool,
    /// Until the first start and the last end of a task, or else up to the time of censoring.
    pub wait_us: u64,
    pub completion_us: u64,
    /// The completion time if no task had waited or lost work.
    pub ideal_us: u64,
    /// The submission, and the trace's id for ties.
    #[serde(default)]
    pub submitted: (u64, u64),
    /// Processors and GPUs, which older checkpoints lack.
    #[serde(default)]
    pub width: Option<[u16; 2]>,
}

/// Number of jobs in a Gantt chart: as many rows as a column of a paper shows.
const CHARTED_COUNT: usize = 60;

impl Jobs {
    /// Iterates over the waits of the job at a position in `outcomes`: that of a gang, or those of its independent tasks.
    pub(super) fn waits(&self, at: usize) -> impl Iterator<Item = EqualWaits> {
        let of_tasks = self.task_waits.get(&at);
        let of_job = of_tasks.is_none().then(|| self.outcomes[at].first_wait());
        of_tasks.into_iter().flatten().copied().chain(of_job)
    }

    fn distribution(&self, cell: &Cell, observe: Observe) -> Value {
        let mut values = Vec::with_capacity(self.outcomes.len());
        (0..self.outcomes.len()).for_each(|at| observe(self, at, &mut values));
        let all = Summary::of(values);
        let mut names: Vec<&str> = cell.users.iter().map(String::as_str).collect();
        names.sort_unstable();
        let position = |name: &String| names.partition_point(|it| *it < name.as_str());
        let name_of: Vec<usize> = cell.users.iter().map(position).collect();
        let grouped = |key: &dyn Fn(&Outcome) -> usize| self.grouped(observe, key, Some(&all));
        let by_band = grouped(&|job| job.band as usize).map(|(at, it)| (Band::ALL[at], it));
        let by_size = grouped(&|job| size_class(job.task_count)).map(|(at, it)| (SIZES[at], it));
        let by_user = grouped(&|job| name_of[job.user as usize]);
        Value::Jobs {
            by_band: by_band.collect(),
            by_size: by_size.collect(),
            by_user: by_user.map(|(at, it)| (names[at].to_owned(), it)).collect(),
            all,
        }
    }

    /// Summarises the jobs of each of the [`WIDTHS`] that has any.
    pub(crate) fn by_width(
        &self,
        observe: Observe,
        all: &Summary,
        is_by_gpus: bool,
    ) -> Vec<(&'static str, Summary)> {
        if self.outcomes.iter().any(|job| job.width.is_none()) {
            return Vec::new();
        }
        let class = |job: &Outcome| match job.width.unwrap_or_default()[usize::from(is_by_gpus)] {
            0 => 0,
            width => 1 + size_class(width.into()),
        };
        self.grouped(observe, &class, Some(all)).map(|(at, it)| (WIDTHS[at], it)).collect()
    }

    /// Summarises the jobs of each key that has any, in ascending order. `all` spares sorting them again if they are one
    /// group.
    fn grouped(
        &self,
        observe: Observe,
        key: &dyn Fn(&Outcome) -> usize,
        all: Option<&Summary>,
    ) -> std::vec::IntoIter<(usize, Summary)> {
        if let Some((first, all)) = self.outcomes.first().map(key).zip(all)
            && self.outcomes.iter().all(|job| key(job) == first)
        {
            return vec![(first, all.clone())].into_iter();
        }
        let mut groups: Vec<Vec<Observed>> = Vec::new();
        for (position, job) in self.outcomes.iter().enumerate() {
            let at = key(job);
            groups.resize(groups.len().max(at + 1), Vec::new());
            observe(self, position, &mut groups[at]);
        }
        let groups = groups.into_iter().enumerate().filter(|it| !it.1.is_empty());
        Vec::from_iter(groups.map(|(at, values)| (at, Summary::of(values)))).into_iter()
    }

    fn censored(&self) -> Option<f64> {
        let jobs = &self.outcomes;
        let censored = jobs.iter().filter(|job| !job.is_complete).count();
        (!jobs.is_empty()).then(|| censored as f64 / jobs.len() as f64)
    }

    fn fairness(&self) -> Option<f64> {
        let users = self.grouped(SLOWDOWN, &|job| job.user as usize, None);
        let means = || users.as_slice().iter().filter_map(|user| user.1.mean);
        let (sum, squares) = (means().sum::<f64>(), means().map(|it| it * it).sum::<f64>());
        (users.len() > 0).then(|| sum * sum / (users.len() as f64 * squares))
    }

    /// Returns submission, start and end in seconds of the consecutive jobs with the most work. No scheduler changes
    /// which these are, unless it leaves some unfinished.
    pub(crate) fn schedule(&self) -> Vec<[f64; 3]> {
        let mut jobs: Vec<&Outcome> = self.outcomes.iter().collect();
        jobs.sort_unstable_by_key(|job| job.submitted);
        let work = |job: &Outcome| u128::from(job.ideal_us) * u128::from(job.task_count);
        let (mut sum, mut best) = (0, (0, 0));
        for (at, job) in jobs.iter().enumerate() {
            sum =
                sum + work(job) - at.checked_sub(CHARTED_COUNT).map_or(0, |gone| work(jobs[gone]));
            best = best.max((sum, at + 1));
        }
        let times = |job: &&Outcome| {
            [0, job.wait_us, job.completion_us].map(|us| seconds(job.submitted.0 + us))
        };
        jobs[best.1.saturating_sub(CHARTED_COUNT)..best.1].iter().map(times).collect()
    }
}

impl Outcome {
    const fn first_wait(&self) -> EqualWaits {
        EqualWaits { us: self.wait_us, is_over: self.has_started, count: 1 }
    }

    pub(crate) fn slowdown(&self) -> f64 {
        (self.completion_us as f64 / self.ideal_us.max(SLOWDOWN_BOUND_US) as f64).max(1.0)
    }
}
