//! Machines whose tasks use more than they have.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Unit, cell};

/// Of CPU and of memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Shortages(pub [u64; 2]);

impl Collector for Shortages {
    const METRICS: &[Metric] = &[
        Metric {
            key: "cpu_shortages",
            label: "five-minute windows of machines short of CPU",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of five-minute windows in which a machine's tasks used more \
                CPU than its capacity, summed over machines. Needs usage data or `--reclaim`.",
            scope: Scope::Cell,
            compute: |of| cell(of.measures_harm.then_some(of.all.shortages.0[0] as f64)),
        },
        Metric {
            key: "memory_shortages",
            label: "five-minute windows of machines short of memory",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of five-minute windows in which a machine's tasks used more \
                memory than its capacity (a machine-level out-of-memory event), summed over \
                machines. Needs usage data or `--reclaim`.",
            scope: Scope::Cell,
            compute: |of| cell(of.measures_harm.then_some(of.all.shortages.0[1] as f64)),
        },
    ];

    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Harmed(harm) = event {
            let [cpu_count, memory_count] = &mut self.0;
            *cpu_count += harm.cpu_shortage_count;
            *memory_count += harm.memory_shortage_count;
        }
    }
}
