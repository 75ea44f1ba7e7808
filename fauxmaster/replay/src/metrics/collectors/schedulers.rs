//! The work of [Omega's schedulers](crate::Schedulers).
//!
//! Source: Omega (EuroSys '13) §4.

use scheduler::dispatch::JobClass;
use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, Value, cell};

/// By [`JobClass`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Schedulers(pub [Work; 2]);

/// The schedulers' work for one class of jobs, after the warm-up.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Work {
    pub job_count: u64,
    /// Sum of the jobs' waits for their first attempt.
    pub wait_us: u64,
    /// Number of jobs that had none, because they were killed or the replay ended.
    pub unattempted_count: u64,
    pub abandoned_count: u64,
    pub busy_us: u64,
    /// Numbers of transactions with a conflict, and without.
    pub conflict_count: u64,
    pub success_count: u64,
}

impl Collector for Schedulers {
    const AVERAGES_OVER_TIME: &[&str] = &["scheduler_busyness"];

    const METRICS: &[Metric] = &[
        Metric {
            key: "scheduler_wait_s",
            label: "wait for the first attempt",
            unit: Unit::Seconds,
            negligible: 0.1,
            definition: "The mean time from a job's submission until a scheduler first tries to \
                place it. Needs `--schedulers`.",
            scope: Scope::Classes,
            compute: |of| {
                by_class(
                    of,
                    |it| it.unattempted_count > 0,
                    |it, _| (it.wait_us, it.job_count * 1_000_000),
                )
            },
        },
        Metric {
            key: "scheduler_busyness",
            label: "scheduler busyness",
            unit: Unit::Share,
            negligible: 0.01,
            definition: "The share of time that a scheduler spends making decisions, averaged over \
                the schedulers of a class (batch or service). Needs `--schedulers`.",
            scope: Scope::Classes,
            compute: |of| by_class(of, |_| false, |it, count| (it.busy_us, count * of.window_us)),
        },
        Metric {
            key: "conflict_fraction",
            label: "conflict fraction",
            unit: Unit::Number,
            negligible: 0.01,
            definition: "How often schedulers conflict when they commit placements: transactions \
                with a conflict / transactions without a conflict. Needs `--schedulers`.",
            scope: Scope::Classes,
            compute: |of| by_class(of, |_| false, |it, _| (it.conflict_count, it.success_count)),
        },
        Metric {
            key: "unscheduled_jobs",
            label: "unscheduled jobs",
            unit: Unit::Share,
            negligible: 0.01,
            definition: "The share of jobs that no scheduler tried to place, or that a scheduler \
                abandoned. Needs `--schedulers`.",
            scope: Scope::Classes,
            compute: |of| {
                by_class(
                    of,
                    |_| false,
                    |it, _| (it.unattempted_count + it.abandoned_count, it.job_count),
                )
            },
        },
    ];

    fn hear(&mut self, event: &Event<'_>, Clock { now_us, warm_us }: Clock) {
        let Event::Scheduler(class, work) = *event else { return };
        let sums = &mut self.0[class as usize];
        match work {
            scheduler::dispatch::Work::Waited { arrived_us, is_attempted }
                if arrived_us >= warm_us =>
            {
                sums.job_count += 1;
                sums.wait_us += now_us - arrived_us;
                sums.unattempted_count += u64::from(!is_attempted);
            }
            scheduler::dispatch::Work::Busy { from_us, until_us } => {
                sums.busy_us += until_us.saturating_sub(from_us.max(warm_us));
            }
            scheduler::dispatch::Work::Committed { has_claims, has_conflict, is_abandoned } => {
                sums.conflict_count += u64::from(has_conflict);
                sums.success_count += u64::from(has_claims && !has_conflict);
                sums.abandoned_count += u64::from(is_abandoned);
            }
            scheduler::dispatch::Work::Waited { .. } => {}
        }
    }
}

/// Computes a quotient for both classes of jobs together and for each. `terms` also gets the number of schedulers.
fn by_class(
    of: &Source<'_>,
    is_censored: fn(&Work) -> bool,
    terms: impl Fn(&Work, u64) -> (u64, u64),
) -> Value {
    let Some(schedulers) = of.scenario.schedulers else { return cell(None) };
    let [batch, service] =
        [JobClass::Batch, JobClass::Service].map(|it| &of.all.schedulers.0[it as usize]);
    let count = u64::from(schedulers.batch_count);
    let (of_batch, of_service) = (terms(batch, count), terms(service, 1));
    let quotient = |(part, whole): (u64, u64)| (whole > 0).then(|| part as f64 / whole as f64);
    // A monolithic scheduler serves both.
    let by_class =
        [("batch", quotient(terms(batch, count.max(1)))), ("service", quotient(of_service))];
    let (batch, service) = (is_censored(batch), is_censored(service));
    let bounds = [("all", batch || service), ("batch", batch), ("service", service)];
    Value::Classes {
        value: quotient((of_batch.0 + of_service.0, of_batch.1 + of_service.1)),
        by_class: by_class.into(),
        lower_bounds: bounds.into_iter().filter(|it| it.1).map(|it| it.0).collect(),
    }
}
