//! Random failures, and the time until the tasks of failed machines run again.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, Value, cell};
use crate::report::ratio;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Recovery {
    machine_failure_count: u64,
    rack_failure_count: u64,
    tasks: Waits,
    replicas: Waits,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Waits {
    count: u64,
    total_us: u128,
    longest_us: u64,
    is_censored: bool,
}

impl Waits {
    fn add(&mut self, waited_us: u64, is_over: bool) {
        self.count += 1;
        self.total_us += u128::from(waited_us);
        self.longest_us = self.longest_us.max(waited_us);
        self.is_censored |= !is_over;
    }

    fn mean(&self) -> Value {
        self.in_seconds(ratio(self.total_us, self.count.into()))
    }

    fn longest(&self) -> Value {
        self.in_seconds(self.longest_us as f64)
    }

    fn in_seconds(&self, us: f64) -> Value {
        Value::Cell { value: (self.count > 0).then_some(us / 1e6), lower_bound: self.is_censored }
    }
}

impl Collector for Recovery {
    const METRICS: &[Metric] = &[
        Metric {
            key: "machine_failures",
            label: "machine failures",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The number of failures of individual machines. Needs random failures.",
            scope: Scope::Cell,
            compute: |of| cell(Some(of.all.recovery.machine_failure_count as f64)),
        },
        Metric {
            key: "rack_failures",
            label: "rack failures",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The number of failures of whole racks. Needs random failures.",
            scope: Scope::Cell,
            compute: |of| cell(Some(of.all.recovery.rack_failure_count as f64)),
        },
        Metric {
            key: "task_recovery_s",
            label: "recovery of a task, mean",
            unit: Unit::Seconds,
            negligible: 1.0,
            definition: "The mean time from the failure of a task's machine to the task's next \
                start. Needs random failures.",
            scope: Scope::Cell,
            compute: |of| of.all.recovery.tasks.mean(),
        },
        Metric {
            key: "recovery_s",
            label: "recovery of a replica, mean",
            unit: Unit::Seconds,
            negligible: 1.0,
            definition: "The mean time from the failure of a service replica's machine to the \
                replica's next start. Needs random failures.",
            scope: Scope::Cell,
            compute: |of| of.all.recovery.replicas.mean(),
        },
        Metric {
            key: "recovery_max_s",
            label: "longest recovery of a replica",
            unit: Unit::Seconds,
            negligible: 1.0,
            definition: "The longest time from the failure of a service replica's machine to the \
                replica's next start. Needs random failures.",
            scope: Scope::Cell,
            compute: |of| of.all.recovery.replicas.longest(),
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.scenario.outages.is_some()
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        match *event {
            Event::Failed { is_rack: false } => self.machine_failure_count += 1,
            Event::Failed { is_rack: true } => self.rack_failure_count += 1,
            Event::Recovered { waited_us, is_over, is_replica } => {
                self.tasks.add(waited_us, is_over);
                if is_replica {
                    self.replicas.add(waited_us, is_over);
                }
            }
            _ => {}
        }
    }
}
