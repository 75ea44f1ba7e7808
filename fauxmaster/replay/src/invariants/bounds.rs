//! A lower bound is never above the result that it bounds.

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::Event;

/// The keys of a metric and of its lower bound.
struct Bounded {
    result: &'static str,
    bound: &'static str,
}

const COST: Bounded = Bounded { result: "cost", bound: "cost_lower_bound" };
const MACHINES: Bounded = Bounded { result: "machines", bound: "lower_bound" };

/// The bound of the cost comes from a numerical search.
const TOLERANCE: f64 = 1e-6;

pub(super) struct Bounds;

impl Invariant for Bounds {
    fn name(&self) -> &'static str {
        "bounds"
    }

    fn check(&mut self, event: &Event<'_>, _: &Observed<'_>) -> Verdict {
        let Event::Reported(metrics) = event else { return Ok(()) };
        for keys in [COST, MACHINES] {
            if let Some(result) = metrics.value(keys.result)
                && let Some(bound) = metrics.value(keys.bound)
                && bound > result + TOLERANCE * result.max(1.0)
            {
                return Err(format!(
                    "`{}` is {bound}, and `{}` only {result}",
                    keys.bound, keys.result
                ));
            }
        }
        Ok(())
    }
}
