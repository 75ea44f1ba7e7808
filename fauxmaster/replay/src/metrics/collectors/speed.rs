//! What placement does to the speed of tasks. A replay without a model of speeds has none of these metrics.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, TaskEvent, Unit, cell};
use crate::tally::Bands;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Speed {
    sums: Bands<Sums>,
    resize_count: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Sums {
    ran_us: u128,
    best_us: u128,
    /// Work and time held, each times milli-cores, and times milli-GPUs.
    by_resource: [(u128, u128); 2],
}

impl Collector for Speed {
    const METRICS: &[Metric] = &[
        Metric {
            key: "placement_slowdown",
            label: "slowdown by placement",
            unit: Unit::Number,
            negligible: 0.01,
            definition: "How much longer tasks run because of where they are placed: run time \
                excluding pauses / the time that the same work takes alone on one machine of the \
                task's fastest machine type. Needs a speed model.",
            scope: Scope::Bands,
            compute: |of| {
                of.ratio(1.0, |band| {
                    (of.all.speed.sums[band].ran_us, of.all.speed.sums[band].best_us)
                })
            },
        },
        Metric {
            key: "work_per_core_hour",
            label: "work for each core-hour",
            unit: Unit::Number,
            negligible: 0.01,
            definition: "The useful work per allocated core-hour: work done and not lost / \
                core-hours of the limits of running tasks. Work is measured in core-hours at speed \
                1 and at the job's submitted size. Needs a speed model.",
            scope: Scope::Bands,
            compute: |of| of.ratio(1.0, |band| of.all.speed.sums[band].by_resource[0]),
        },
        Metric {
            key: "work_per_gpu_hour",
            label: "work for each GPU-hour",
            unit: Unit::Number,
            negligible: 0.01,
            definition: "The useful work per allocated GPU-hour: work done and not lost / \
                GPU-hours of the limits of running tasks. Work is measured in GPU-hours at speed 1 \
                and at the job's submitted size. Needs a speed model.",
            scope: Scope::Bands,
            compute: |of| of.ratio(1.0, |band| of.all.speed.sums[band].by_resource[1]),
        },
        Metric {
            key: "resizes",
            label: "resizes",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of times that a running job's task count changed. Needs a \
                speed model and elastic jobs.",
            scope: Scope::Cell,
            compute: |of| {
                let is_elastic = of.log.profiles.values().any(|it| it.task_counts.is_some());
                cell(is_elastic.then_some(of.all.speed.resize_count as f64))
            },
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.has_speeds
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        let Event::Task { band, load, what, .. } = event else { return };
        let sums = &mut self.sums[*band];
        let amounts = [u128::from(load.milli_cpu), u128::from(load.milli_gpu)];
        match *what {
            TaskEvent::Worked(it) => {
                sums.ran_us += u128::from(it.ran_us);
                sums.best_us += u128::from(it.best_us);
                for ((work, held), amount) in sums.by_resource.iter_mut().zip(amounts) {
                    *work += amount * u128::from(it.work_us);
                    *held += amount * u128::from(it.held_us);
                }
            }
            TaskEvent::Undone(us) => {
                for ((work, _), amount) in sums.by_resource.iter_mut().zip(amounts) {
                    *work = work.saturating_sub(amount * u128::from(us));
                }
            }
            TaskEvent::Resized => self.resize_count += 1,
            _ => {}
        }
    }
}
