//! The harm of overcommitment, as shares. `shortages` has the counts, whose keys every report has.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, cell};
use crate::harm::Harm;
use crate::report::ratio;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Shares {
    pub total: Harm,
}

impl Collector for Shares {
    const METRICS: &[Metric] = &[
        Metric {
            key: "cpu_unserved",
            label: "CPU demand unserved",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of CPU usage that exceeded the capacity of its machine: Σ over \
                machines of ∫ CPU usage above capacity dt / ∫ CPU usage of running tasks dt. Needs \
                usage data or `--reclaim`.",
            scope: Scope::Cell,
            compute: |of| {
                let total = of.all.harm.total;
                cell(Some(ratio(total.unserved_milli_cpu_us, total.demanded_milli_cpu_us)))
            },
        },
        Metric {
            key: "memory_shortage_share",
            label: "share of windows short of memory",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of five-minute windows in which a machine ran out of memory: \
                `memory_shortages` / five-minute windows of all machines that are up, including \
                empty machines. Needs usage data or `--reclaim`.",
            scope: Scope::Cell,
            compute: |of| {
                let total = of.all.harm.total;
                cell(Some(ratio(total.memory_shortage_count.into(), total.window_count.into())))
            },
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.measures_harm
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Harmed(harm) = *event {
            self.total += *harm;
        }
    }
}
