//! The demand that waits, over time.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, HOUR_US, Metric, Scope, Source, TaskEvent, Unit, Value};
use crate::scenario::Start;
use crate::tally::{Bands, Integral};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub waited: Bands<Integral>,
    /// Initial tasks that the first pass of an empty start left waiting, and how long they waited.
    pub initial_left: Bands<u64>,
    pub initial_waited_us: Bands<u128>,
}

impl Collector for Waiting {
    const METRICS: &[Metric] = &[
        Metric {
            key: "task_hours_waited",
            label: "task-hours waited by arriving and evicted tasks",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The total time that tasks spent waiting: ∫ number of waiting tasks dt. If \
                the replay starts with empty machines, this excludes the first wait of each task \
                that exists at the start.",
            scope: Scope::Bands,
            compute: |of| {
                let it = &of.all.waiting;
                of.bands(HOUR_US, |band| it.waited[band].count_us - it.initial_waited_us[band])
            },
        },
        Metric {
            key: "initial_task_hours_waited",
            label: "task-hours waited by initial tasks",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The total time that initial tasks (the tasks that exist at the start) \
                waited for their first placement, in a replay that starts with empty machines.",
            scope: Scope::Bands,
            compute: |of| {
                of.bands(initial(of, HOUR_US), |band| of.all.waiting.initial_waited_us[band])
            },
        },
        Metric {
            key: "initial_tasks_left",
            label: "initial tasks left waiting",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The number of initial tasks (the tasks that exist at the start) that the \
                first scheduling pass does not place, in a replay that starts with empty machines.",
            scope: Scope::Bands,
            compute: |of| {
                of.bands(initial(of, 1.0), |band| of.all.waiting.initial_left[band].into())
            },
        },
        Metric {
            key: "cpu_waiting",
            label: "CPU demand waiting",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of CPU demand that waits: ∫ CPU limits of waiting tasks dt / ∫ \
                CPU limits of waiting and running tasks dt. Tasks that exist at the start are \
                included.",
            scope: Scope::Bands,
            compute: |of| share(of, |it| it.milli_cpu_us),
        },
        Metric {
            key: "ram_waiting",
            label: "memory demand waiting",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of memory demand that waits: ∫ memory limits of waiting tasks \
                dt / ∫ memory limits of waiting and running tasks dt. Tasks that exist at the \
                start are included.",
            scope: Scope::Bands,
            compute: |of| share(of, |it| it.byte_us),
        },
        Metric {
            key: "gpu_waiting",
            label: "GPU demand waiting",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of GPU demand that waits: ∫ GPU limits of waiting tasks dt / ∫ \
                GPU limits of waiting and running tasks dt. Tasks that exist at the start are \
                included.",
            scope: Scope::Bands,
            compute: |of| share(of, |it| it.milli_gpu_us),
        },
    ];

    const HEARS_WARM_UP: bool = true;

    fn hear(&mut self, event: &Event<'_>, clock: Clock) {
        if let Event::Elapsed(us, state) = *event {
            for (band, tasks) in state.tasks.iter() {
                self.waited[band].add(tasks.waiting, us);
                self.initial_waited_us[band] += u128::from(tasks.initial_waiting) * u128::from(us);
            }
        } else if let Event::Task {
            band,
            load,
            what: TaskEvent::Waited { since_us, is_over, is_initial: true },
            ..
        } = *event
        {
            self.initial_left[band] += u64::from(clock.now_us > since_us || !is_over) * load.count;
        }
    }
}

/// Returns a unit, or 0 if the start is not empty.
fn initial(of: &Source<'_>, unit: f64) -> f64 {
    if of.scenario.start == Start::Empty { unit } else { 0.0 }
}

fn share(of: &Source<'_>, amount: fn(&Integral) -> u128) -> Value {
    of.ratio(1.0, |band| {
        let waited = amount(&of.all.waiting.waited[band]);
        (waited, waited + amount(&of.all.allocation.ran[band]))
    })
}
