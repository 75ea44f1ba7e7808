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
            definition: "over the waits that end after the warm-up, of tasks that ask for a quarter or more of the mean \
                machine's CPU, memory or GPUs, and for more than one GPU if these decide",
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
            definition: "with `--fewest-machines`: the result of the search, on which all other metrics are measured",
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
            definition: "there: the fewest of the same machines with which the demand above their capacity is within the \
                share",
            scope: Scope::Cell,
            compute: |of| of_probe(of, |it| it.lower_bound as f64, false),
        },
        Metric {
            key: "demand_waiting",
            label: "demand waiting, of the worst resource",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "there: the most, over CPU, memory and GPUs, of ∫ limits of waiting or migrating tasks dt / ∫ limits of the \
                tasks that run if nobody waits dt",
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
                what: TaskEvent::Stopped { cause: EndCause::Migrated, pause_us, .. },
                ..
            } => self.moving.add(load, pause_us),
            _ => {}
        }
    }
}
