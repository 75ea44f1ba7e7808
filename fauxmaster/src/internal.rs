//! What the other crates of this workspace need. Unstable: any version may change it.

pub mod interrupt;
pub mod policy_files;
pub mod progress;

use optimizer_search::repack::Scope;
use scheduler::{PassOptions, Policy, Snapshot, UnknownPolicy};
use traces::Trace;

use crate::compact::{self, CompactError, CompactOptions, CompactRules};
pub use crate::detail::{BRIEF_LINES_MAX, Detail, DetailArgs, Printed, shortened};
pub use crate::focus::{AGAINST_RECORD, ASKED_FOR, Focus, Measure};
pub use crate::kube::aftermath::{Aftermath, Need, Shortage, Testbed};
use crate::kube::config::policy_by_name;
use crate::kube::eviction::Evictions;
pub use crate::kube::eviction::{Consent, kept_nodes, movers};
pub use crate::kube::final_drain::{FinalDrain, LastState};
pub use crate::kube::headroom::{
    Displaced, Headroom, LOSS_COUNT_MAX, Loss, NEEDS_ZONES, TRIALS_PER_SESSION, zone_of,
};
pub use crate::kube::move_limits::{count_csi_nodes_as_read, limit_moves, pace_budgets};
pub use crate::kube::rollouts::{Hang, Rollout, Rollouts, add_next_revisions};
pub use crate::kube::safe_drain::{DrainArgs, SafeDrain};
use crate::kube::scale_down::Drains;
pub use crate::kube::serve::ServeArgs;
#[cfg(feature = "kube-client")]
pub use crate::kube::serve::running::{Audience, serve as serve_kubernetes};
pub use crate::kube::trial::{ClusterSchedulerArgs, lift, place_all, trial_count};
pub use crate::measure::names::{Better, better, custom_quantity, title};
pub use crate::measure::observe::{Observer, Stage};
pub use crate::measure::settings::{Settings, comparable_defaults, settings_of};
pub use crate::measure::values::Extent;
use crate::measure::{Input, Setup};
pub use crate::metered::{Coverage, METERED};
pub use crate::ordered::Ordered;
pub use crate::program::help::option_groups;
pub use crate::records::CsvFile;
use crate::report::CompactReport;
pub use crate::run::choices::RulesName;
pub use crate::run::values::TimeArg;
pub use crate::run::{Feature, Run, RunConfig, WarmUpTooLong, exclude, exclusion_table, queues};
pub use crate::skewed_interval::{PERCENTILE_COUNT_MIN, Sampling, skewed_interval};
pub use crate::units::{ColumnFormat, Units};
use crate::workload;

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

/// Returns the pods and nodes of a cluster that a drain leaves alone, as `removable` has them.
#[must_use]
pub fn drain_scope(start: &Snapshot<'_>, options: &PassOptions<'_>, consent: &Consent) -> Scope {
    start
        .cell()
        .kube
        .as_ref()
        .map(|_| {
            Drains::new(start.clone(), options, Evictions::none(start.cell(), consent)).scope()
        })
        .unwrap_or_default()
}

/// Compacts a trace's cell by some rules.
///
/// # Errors
/// If the options make no sense, or the workload does not fit.
pub fn compact_by(
    trace: &Trace,
    options: &CompactOptions,
    rules: CompactRules,
) -> Result<CompactReport, CompactError> {
    Ok(compact::compact_by(trace, options, rules, &|_| {})?.0)
}

/// Returns the number of jobs whose hard rules a compaction makes soft, unless it keeps constraints.
#[must_use]
pub fn softened_job_count(trace: &Trace) -> usize {
    compact::soften_large_jobs(&trace.cell, &workload::from_scratch(trace)).1
}
