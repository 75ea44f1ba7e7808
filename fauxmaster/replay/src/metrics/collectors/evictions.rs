//! Evictions, and the work that is lost.
//!
//! Source: Borg (EuroSys '15) figure 3 for evictions per task-week.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, HOUR_US, Metric, Scope, TaskEvent, Unit};
use crate::records::EndCause;
use crate::tally::Bands;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Evictions(pub Bands<Counts>);

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub preempted: u64,
    pub moved: u64,
    pub machine_left: u64,
    pub out_of_room: u64,
    /// CPU time that evictions made worthless.
    pub wasted_milli_cpu_us: u128,
}

impl Counts {
    pub(crate) const fn evicted(&self) -> u64 {
        self.preempted + self.machine_left + self.out_of_room
    }
}

impl Collector for Evictions {
    const METRICS: &[Metric] = &[
        Metric {
            key: "preemptions",
            label: "preemptions",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of times that a task was evicted for a higher-priority task, \
                by the queue discipline, or together with the rest of its gang.",
            scope: Scope::Bands,
            compute: |of| of.bands(1.0, |band| of.all.evictions.0[band].preempted.into()),
        },
        Metric {
            key: "evictions_per_task_week",
            label: "evictions per task-week",
            unit: Unit::Number,
            negligible: 0.1,
            definition: "The number of evictions, for any cause, per week of task run time: \
                evictions / ∫ number of running tasks dt, with time in weeks.",
            scope: Scope::Bands,
            compute: |of| {
                of.ratio(168.0 * HOUR_US, |band| {
                    (
                        of.all.evictions.0[band].evicted().into(),
                        of.all.allocation.ran[band].count_us,
                    )
                })
            },
        },
        Metric {
            key: "lost_work_core_hours",
            label: "lost work, core-hours",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The work that evictions discarded: Σ (CPU limit × discarded run time).",
            scope: Scope::Bands,
            compute: |of| {
                of.bands(1e3 * HOUR_US, |band| of.all.evictions.0[band].wasted_milli_cpu_us)
            },
        },
    ];

    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        let Event::Task { band, load, what, .. } = *event else { return };
        let counts = &mut self.0[band];
        match what {
            TaskEvent::Stopped { cause, .. } if cause.is_preemption() => {
                counts.preempted += load.count
            }
            TaskEvent::Stopped { cause, .. } if cause.is_loss_of_machine() => {
                counts.machine_left += load.count
            }
            TaskEvent::Stopped { cause: EndCause::OutOfRoom, .. } => {
                counts.out_of_room += load.count
            }
            TaskEvent::Moved => counts.moved += load.count,
            TaskEvent::LostWork(us) => {
                counts.wasted_milli_cpu_us += u128::from(us) * u128::from(load.milli_cpu)
            }
            _ => {}
        }
    }
}
