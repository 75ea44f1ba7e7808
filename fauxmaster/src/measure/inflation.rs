//! An [inflation](crate::inflate) as a run of a study: the experiment of the FGD paper.

use scheduler::Policy;
use traces::Trace;

use super::{Curve, Measured};
use crate::args::{TraceArgs, choose_policy};
use crate::problems::OfOption;
use crate::{InflateOptions, InflationPoint, inflate};

/// The GPU demand at which arrivals end, in percent of the cell's capacity: the paper's `tune` of 1.3.
const UNTIL_PERCENT: u32 = 130;

/// The options of an inflation.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct InflateShape {
    #[command(flatten)]
    pub trace: TraceArgs,
    /// Placement policy.
    #[arg(long, value_name = "POLICY", default_value = crate::run::POLICY)]
    pub policy: String,
}

impl InflateShape {
    /// Returns the policy. `custom` takes the place of the named one.
    pub(super) fn policy_or(&self, custom: Option<Policy>) -> anyhow::Result<Policy> {
        choose_policy(&self.policy, None, custom)
    }

    /// Returns the state when tasks have asked for all GPUs, and curves up to [`UNTIL_PERCENT`].
    pub(super) fn measure(
        &self,
        trace: &Trace,
        seed: u64,
        custom: Option<Policy>,
    ) -> anyhow::Result<Measured> {
        let options =
            InflateOptions { policy: self.policy_or(custom)?, seed, until_percent: UNTIL_PERCENT };
        let by_percent = inflate(trace, &options).of_option("trace")?;

        let mut measured = Measured::default();
        let mut add = |name: &str, value: fn(&InflationPoint) -> f64| {
            measured.add(name, value(&by_percent[100]));
            let points = (0..=UNTIL_PERCENT).map(f64::from).zip(by_percent.iter().map(value));
            measured
                .curves
                .push(Curve { name: format!("{name}_over_demand"), points: points.collect() });
        };
        add("gpu_allocation", |point| point.allocated);
        add("gpu_fragments", |point| point.fragments);
        add("gpu_fragment_rate", |point| point.fragment_rate);
        Ok(measured)
    }
}
