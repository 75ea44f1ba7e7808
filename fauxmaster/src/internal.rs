//! What the other crates of this workspace need. Unstable: any version may change it.

pub mod interrupt;

use optimizer_search::repack::Scope;
use scheduler::{PassOptions, Policy, Snapshot, UnknownPolicy};

pub use crate::focus::{AGAINST_RECORD, Focus, Measure};
use crate::kube::config::policy_by_name;
use crate::kube::scale_down::Drains;
pub use crate::measure::names::title;
use crate::measure::{Input, Setup};
pub use crate::ordered::Ordered;
pub use crate::records::CsvFile;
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

/// Returns the pods and nodes of a cluster that a drain leaves alone, as `removable --force` has them.
#[must_use]
pub fn drain_scope(start: &Snapshot<'_>, options: &PassOptions<'_>) -> Scope {
    start
        .cell()
        .kube
        .as_ref()
        .map(|_| Drains::new(start.clone(), options, true).scope())
        .unwrap_or_default()
}
