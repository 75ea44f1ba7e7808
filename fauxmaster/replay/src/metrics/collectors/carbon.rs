//! The carbon of that energy.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, HOUR_US, Metric, Scope, Source, Unit, cell};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Carbon {
    /// Microwatts times microseconds times milligrams for a kilowatt-hour.
    sum: i128,
}

impl Collector for Carbon {
    const METRICS: &[Metric] = &[Metric {
        key: "carbon_kg",
        label: "carbon, kg CO₂",
        unit: Unit::Number,
        negligible: 0.01,
        definition: "The carbon emissions of the energy used: ∫ power × carbon intensity dt. Needs \
            a time series of carbon intensity.",
        scope: Scope::Cell,
        compute: |of| cell(Some(of.all.carbon.sum as f64 / (1e15 * HOUR_US))),
    }];

    fn applies(to: &Source<'_>) -> bool {
        to.knows_machines && to.scenario.carbon.is_some()
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Metered(us, rates, intensity) = *event {
            self.sum = self.sum.saturating_add(
                rates.microwatts.saturating_mul(i128::from(us) * i128::from(intensity)),
            );
        }
    }
}
