//! The running tasks and the capacity, over time.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, Value};
use crate::offered_load::Overload;
use crate::tally::{Bands, Integral};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Allocation {
    pub ran: Bands<Integral>,
    /// The CPU of the tasks that the policy placed, and not the recorded scheduler.
    pub placed_milli_cpu_us: Bands<u128>,
    pub capacity: Integral,
    /// [`State::charged`](crate::metrics::event::State::charged) over time.
    pub charged_us: [u128; 6],
    /// The same against the capacity.
    #[serde(default)]
    pub overload: Overload,
}

impl Collector for Allocation {
    const AVERAGES_OVER_TIME: &[&str] = &["cpu_allocation", "memory_allocation", "gpu_allocation"];

    const METRICS: &[Metric] = &[
        Metric {
            key: "cpu_allocation",
            label: "CPU allocated",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of CPU capacity that is allocated to running tasks: ∫ CPU \
                limits of running tasks dt / ∫ CPU capacity dt. The share can exceed 1 if unused \
                resources are reclaimed.",
            scope: Scope::Bands,
            compute: |of| share(of, |it| it.milli_cpu_us),
        },
        Metric {
            key: "memory_allocation",
            label: "memory allocated",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of memory capacity that is allocated to running tasks: ∫ memory \
                limits of running tasks dt / ∫ memory capacity dt. The share can exceed 1 if \
                unused resources are reclaimed.",
            scope: Scope::Bands,
            compute: |of| share(of, |it| it.byte_us),
        },
        Metric {
            key: "gpu_allocation",
            label: "GPUs allocated",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of GPU capacity that is allocated to running tasks: ∫ GPU \
                limits of running tasks dt / ∫ GPU capacity dt.",
            scope: Scope::Bands,
            compute: |of| share(of, |it| it.milli_gpu_us),
        },
    ];

    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        let Event::Elapsed(us, state) = *event else { return };
        let over_time = |amount: u64| u128::from(amount) * u128::from(us);
        for (band, tasks) in state.tasks.iter() {
            self.ran[band].add(tasks.running, us);
            self.placed_milli_cpu_us[band] += over_time(tasks.placed.milli_cpu);
        }
        self.capacity.add(state.capacity, us);
        for (sum, amount) in self.charged_us.iter_mut().zip(state.charged) {
            *sum += over_time(amount.unsigned_abs());
        }
        if state.charged != [0; 6] {
            let ([cpu, ram, _, gpu, prod_cpu, prod_ram], all) =
                (state.charged.map(i64::unsigned_abs), state.capacity);
            self.overload.add(
                us,
                [cpu, ram, gpu, prod_cpu, prod_ram],
                [all.milli_cpu, all.bytes, all.milli_gpu],
            );
        }
    }
}

fn share(of: &Source<'_>, amount: fn(&Integral) -> u128) -> Value {
    let Allocation { ran, capacity, .. } = &of.all.allocation;
    of.bands(amount(capacity) as f64, |band| amount(&ran[band]))
}
