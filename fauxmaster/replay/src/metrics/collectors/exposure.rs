//! How much of a service the failure of one machine, or of one rack, can take down.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, cell};
use crate::report::ratio;

/// The integrals over time of the fields of an [`Exposure`](crate::metrics::event::Exposure).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Averages {
    service_us: u128,
    machine_billionths_us: u128,
    rack_billionths_us: u128,
}

impl Averages {
    fn mean(&self, billionths_us: u128) -> Option<f64> {
        (billionths_us > 0).then(|| ratio(billionths_us, self.service_us * 1_000_000_000))
    }
}

impl Collector for Averages {
    const AVERAGES_OVER_TIME: &[&str] = &["machine_exposure", "rack_exposure"];

    const METRICS: &[Metric] = &[
        Metric {
            key: "machine_exposure",
            label: "share of a service that a machine failure takes",
            unit: Unit::Share,
            negligible: 0.01,
            definition: "The largest share of a service's running replicas that are on one \
                machine, averaged over time and over the services that run at least two replicas. \
                Needs random failures, `--racks` or `--spread-services`.",
            scope: Scope::Cell,
            compute: |of| cell(of.all.exposure.mean(of.all.exposure.machine_billionths_us)),
        },
        Metric {
            key: "rack_exposure",
            label: "share of a service that a rack failure takes",
            unit: Unit::Share,
            negligible: 0.01,
            definition: "The largest share of a service's running replicas that are in one rack, \
                averaged over time and over the services that run at least two replicas. Needs \
                machines with racks, and one of random failures, `--racks` or `--spread-services`.",
            scope: Scope::Cell,
            compute: |of| cell(of.all.exposure.mean(of.all.exposure.rack_billionths_us)),
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.scenario.measures_exposure
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Exposed(us, exposure) = *event {
            let integral = |amount: u64| u128::from(amount) * u128::from(us);
            self.service_us += integral(exposure.service_count);
            self.machine_billionths_us += integral(exposure.machine_billionths);
            self.rack_billionths_us += integral(exposure.rack_billionths);
        }
    }
}
