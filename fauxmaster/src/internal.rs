//! What the other crates of this workspace need. Unstable: any version may change it.

use scheduler::{Policy, UnknownPolicy};

pub use crate::focus::{AGAINST_RECORD, Focus, Measure};
use crate::kube::config::policy_by_name;
pub use crate::measure::names::title;
use crate::measure::{Input, Setup};
pub use crate::ordered::Ordered;
pub use crate::run::{Feature, Run, RunConfig, exclude, exclusion_table, queues};

/// Does the same as [`policy_by_name`], for the released errors that hold an [`UnknownPolicy`].
///
/// # Errors
/// As that does.
pub fn find_policy(name: &str) -> Result<Policy, UnknownPolicy> {
    policy_by_name(name).map_err(|error| UnknownPolicy::because(format!("{error:#}")))
}

/// Returns the description of a setup that is a replay.
#[must_use]
pub fn run_of(setup: &Setup) -> Option<&Run> {
    setup.replay()
}

/// Returns the names of the metrics that suit a trace, beside [`main_metrics`](crate::measure::main_metrics).
#[must_use]
pub fn metrics_for(input: &Input, resamples: bool) -> Vec<String> {
    input.history().map_or(Vec::new(), |it| Focus::names_for(it, resamples))
}
