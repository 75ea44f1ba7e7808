//! How many nodes a recorded Kubernetes cluster has and uses.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, cell};
use crate::report::ratio;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Nodes {
    up_us: u128,
    in_use_us: u128,
    peak_in_use: u64,
}

impl Collector for Nodes {
    const AVERAGES_OVER_TIME: &[&str] = &["nodes", "nodes_in_use"];

    const METRICS: &[Metric] = &[
        Metric {
            key: "nodes",
            label: "nodes",
            unit: Unit::Number,
            negligible: 0.1,
            definition: "The number of nodes in a recorded Kubernetes cluster, averaged over time. \
                It depends on the policy only with a cluster autoscaler.",
            scope: Scope::Cell,
            compute: |of| cell(average(of, of.all.nodes.up_us)),
        },
        Metric {
            key: "nodes_in_use",
            label: "nodes in use",
            unit: Unit::Number,
            negligible: 0.1,
            definition: "The number of nodes in a recorded Kubernetes cluster that run a pod, \
                averaged over time. Static pods and the pods of DaemonSets are ignored.",
            scope: Scope::Cell,
            compute: |of| cell(average(of, of.all.nodes.in_use_us)),
        },
        Metric {
            key: "peak_nodes_in_use",
            label: "peak nodes in use",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The maximum number of nodes in use at one time.",
            scope: Scope::Cell,
            compute: |of| cell(of.knows_machines.then_some(of.all.nodes.peak_in_use as f64)),
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.cell.kube_recording().is_some()
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Elapsed(us, state) = *event {
            let in_use = state.capacity.count.saturating_sub(state.empty_machine_count);
            self.up_us += u128::from(state.capacity.count) * u128::from(us);
            self.in_use_us += u128::from(in_use) * u128::from(us);
            self.peak_in_use = self.peak_in_use.max(in_use);
        }
    }
}

fn average(of: &Source<'_>, node_us: u128) -> Option<f64> {
    (of.knows_machines && of.window_us > 0).then(|| ratio(node_us, of.window_us.into()))
}
