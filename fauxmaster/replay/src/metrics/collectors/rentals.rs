//! The churn that a cluster autoscaler and the spot market cause.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, cell};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Rentals {
    rented_count: u64,
    /// Tasks on returned machines, and on interrupted ones.
    task_counts: [u64; 2],
}

impl Collector for Rentals {
    const METRICS: &[Metric] = &[
        Metric {
            key: "machines_rented",
            label: "machines rented",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of times that the cluster autoscaler requested a machine.",
            scope: Scope::Cell,
            compute: |of| cell(Some(of.all.rentals.rented_count as f64)),
        },
        Metric {
            key: "tasks_disrupted",
            label: "tasks disrupted",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of task evictions from machines that the cluster autoscaler \
                drained.",
            scope: Scope::Cell,
            compute: |of| cell(Some(of.all.rentals.task_counts[0] as f64)),
        },
        Metric {
            key: "tasks_interrupted",
            label: "tasks interrupted",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of task evictions from spot machines that the provider took \
                back.",
            scope: Scope::Cell,
            compute: |of| cell(Some(of.all.rentals.task_counts[1] as f64)),
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.has_autoscaler
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        match *event {
            Event::Rented => self.rented_count += 1,
            Event::Returned { task_count, is_interrupted } => {
                self.task_counts[usize::from(is_interrupted)] += task_count
            }
            _ => {}
        }
    }
}
