//! The result of a search for the fewest machines, and what tight packing costs large tasks.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, TaskEvent, Unit, Value, cell};
use crate::fewest::Probe;
use crate::records::EndCause;
use crate::tally::{Integral, Load};

/// A task is large if the mean machine holds at most so many like it. Our choice.
const LARGE_ONE_IN: u128 = 4;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Fewest {
    /// Of the machines that are up.
    capacity: Load,
    /// The longest wait of a large task, and whether it is censored.
    large_wait_us: Option<(u64, bool)>,
    /// The limits of migrating tasks over the time that this costs them.
    pub moving: Integral,
}

/// Makes a value that only the replays of a search have.
fn of_probe(of: &Source<'_>, value: impl Fn(&Probe) -> f64, is_bound: bool) -> Value {
    let probe = of.scenario.probe.as_ref();
    let lower_bound = is_bound && probe.is_some_and(|it| it.has_failed(of.all));
    Value::Cell { value: probe.map(value), lower_bound }
}

impl Collector for Fewest {
    const METRICS: &[Metric] = &[
        Metric {
            key: "large_task_wait_s",
            label: "longest wait of a large task",
            unit: Unit::Seconds,
            negligible: 60.0,
            definition: "The longest wait of a large task, among the waits that end after the \
                warm-up. A task is large if it requests at least a quarter of the average \
                machine's CPU, memory or GPUs. To count as large because of its GPUs, a task must \
                also request more than one GPU.",
            scope: Scope::Cell,
            compute: |of| match of.all.fewest.large_wait_us.filter(|_| of.knows_jobs && !of.is_pool)
            {
                Some((us, lower_bound)) => {
                    Value::Cell { value: Some(us as f64 / 1e6), lower_bound }
                }
                None => cell(None),
            },
        },
        Metric {
            key: "machines",
            label: "machines needed",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The number of machines that the `--fewest-machines` search found to be \
                sufficient. All other metrics are measured on these machines.",
            scope: Scope::Cell,
            compute: |of| {
                of_probe(of, |_| crate::offered_load::count_machines(of.cell) as f64, true)
            },
        },
        Metric {
            key: "lower_bound",
            label: "lower bound, for machines drawn at random",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "A lower bound for the `--fewest-machines` search: the smallest number of \
                machines, drawn as in the search, for which the demand above their total capacity \
                stays within the share that is allowed to wait.",
            scope: Scope::Cell,
            compute: |of| of_probe(of, |it| it.lower_bound as f64, false),
        },
        Metric {
            key: "demand_waiting",
            label: "demand waiting, of the worst resource",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of demand that waits, for the resource (CPU, memory or GPUs) \
                with the highest share: ∫ limits of waiting or migrating tasks dt / ∫ limits of \
                the tasks that would run if no task waited dt. Needs `--fewest-machines`.",
            scope: Scope::Cell,
            compute: |of| of_probe(of, |it| it.share(of.all), false),
        },
    ];

    fn hear(&mut self, event: &Event<'_>, clock: Clock) {
        match *event {
            Event::Elapsed(_, state) => self.capacity = state.capacity,
            Event::Task { load, what: TaskEvent::Waited { since_us, is_over, .. }, .. } => {
                let all = self.capacity;
                let is_large = |(own, sum): (u64, u64)| {
                    sum > 0 && u128::from(own) * LARGE_ONE_IN * u128::from(all.count) >= sum.into()
                };
                let wait = Some((clock.now_us - since_us, !is_over));
                let amounts = [
                    (load.milli_cpu, all.milli_cpu),
                    (load.bytes, all.bytes),
                    (if load.milli_gpu > 1000 { load.milli_gpu } else { 0 }, all.milli_gpu),
                ];
                if wait > self.large_wait_us && amounts.into_iter().any(is_large) {
                    self.large_wait_us = wait;
                }
            }
            Event::Task {
                load,
                what: TaskEvent::Stopped { cause: EndCause::Migrated, lost_us, .. },
                ..
            } => self.moving.add(load, lost_us),
            _ => {}
        }
    }
}
