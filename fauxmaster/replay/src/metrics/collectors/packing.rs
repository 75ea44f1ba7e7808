//! Time averages of how well the cell is packed.
//!
//! Source: Borg (EuroSys '15) §3.2 for stranded resources.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, cell};
use crate::metrics::Packing;
use crate::metrics::packing::Millionths;
use crate::report::ratio;

/// The fields of [`Packing`] in millionths, over time.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Averages(pub Millionths<u128>);

impl Collector for Averages {
    const AVERAGES_OVER_TIME: &[&str] =
        &["stranded_cpu", "stranded_memory", "stranded_gpu", "fragmentation", "empty_machines"];

    const METRICS: &[Metric] = &[
        Metric {
            key: "stranded_cpu",
            label: "stranded CPU",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of CPU capacity that is free but hard to use, because another \
                resource on the machine is scarcer: the time average of Σ over machines of (free \
                CPU share − free share of the scarcest resource) × the machine's CPU capacity / \
                total CPU capacity. Free means not charged to a task.",
            scope: Scope::Cell,
            compute: |of| cell(average(of).map(|it| it.stranded_cpu)),
        },
        Metric {
            key: "stranded_memory",
            label: "stranded memory",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of memory capacity that is free but hard to use, because \
                another resource on the machine is scarcer: the time average of Σ over machines of \
                (free memory share − free share of the scarcest resource) × the machine's memory \
                capacity / total memory capacity. Free means not charged to a task.",
            scope: Scope::Cell,
            compute: |of| cell(average(of).map(|it| it.stranded_memory)),
        },
        Metric {
            key: "stranded_gpu",
            label: "stranded GPUs",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of GPU capacity that is free but hard to use, because another \
                resource on the machine is scarcer: the time average of Σ over machines of (free \
                GPU share − free share of the scarcest resource) × the machine's GPU capacity / \
                total GPU capacity. Free means not charged to a task.",
            scope: Scope::Cell,
            compute: |of| {
                cell(
                    average(of)
                        .filter(|_| of.all.allocation.capacity.milli_gpu_us > 0)
                        .map(|it| it.stranded_gpu),
                )
            },
        },
        Metric {
            key: "fragmentation",
            label: "fragmentation",
            unit: Unit::Share,
            negligible: 0.02,
            definition: "The share of the room for large tasks that is lost because free resources \
                are split across machines: the time average of 1 − (large tasks that fit on the \
                machines / large tasks that would fit if all free resources were on one machine). \
                A large task needs the 90th percentile of what tasks are charged for each \
                resource.",
            scope: Scope::Cell,
            compute: |of| cell(average(of).map(|it| it.fragmentation)),
        },
        Metric {
            key: "empty_machines",
            label: "empty machines",
            unit: Unit::Share,
            negligible: 0.005,
            definition: "The share of machines that run no task, averaged over time. Tasks that \
                are pinned to their machine are ignored.",
            scope: Scope::Cell,
            compute: |of| cell(average(of).map(|it| it.empty_machines)),
        },
    ];

    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Elapsed(us, state) = *event {
            self.0.add(state.packing, us);
        }
    }
}

fn average(of: &Source<'_>) -> Option<Packing> {
    let mean = |integral| ratio(integral, of.window_us.into());
    (of.knows_machines && of.window_us > 0).then(|| of.all.packing.0.into_packing(mean))
}
