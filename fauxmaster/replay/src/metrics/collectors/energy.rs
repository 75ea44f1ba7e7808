//! The energy that machines draw.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, HOUR_US, Metric, Scope, Source, Unit, cell};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Energy {
    microwatt_us: i128,
}

impl Collector for Energy {
    const METRICS: &[Metric] = &[Metric {
        key: "energy_kwh",
        label: "energy, kWh",
        unit: Unit::Number,
        negligible: 0.01,
        definition: "The energy used by the machines that are up or booting: ∫ Σ (idle power + \
            (peak power − idle power) × f(load)) dt, where f is the power curve, and the load is \
            that of the busier of CPU and GPUs by default. Needs machines with power figures.",
        scope: Scope::Cell,
        compute: |of| cell(Some(of.all.energy.microwatt_us as f64 / (1e9 * HOUR_US))),
    }];

    fn applies(to: &Source<'_>) -> bool {
        to.knows_machines && to.cell.machines.iter().any(|it| it.terms().power.is_some())
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Metered(us, rates, _) = *event {
            self.microwatt_us += rates.microwatts * i128::from(us);
        }
    }
}
