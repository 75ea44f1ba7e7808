//! What the other crates of this workspace need. Unstable: any version may change it.

use scheduler::{Policy, UnknownPolicy};

use crate::args::{CompactShape, PackShape};
use crate::kube::config::policy_by_name;
use crate::measure::Setup;
pub use crate::run::{Feature, Run, RunConfig, exclude, exclusion_table};
use crate::{CompactOptions, PackOptions};

/// Does the same as [`policy_by_name`], for the released errors that hold an [`UnknownPolicy`].
///
/// # Errors
/// As that does.
pub fn find_policy(name: &str) -> Result<Policy, UnknownPolicy> {
    policy_by_name(name).map_err(|error| UnknownPolicy::because(format!("{error:#}")))
}

/// Does the same as [`PackShape::options`], with a custom policy in the place of the named one.
///
/// # Errors
/// As that does, and if a custom policy is to sample.
pub fn pack_options(shape: &PackShape, custom: Option<Policy>) -> anyhow::Result<PackOptions> {
    shape.options_with(custom)
}

/// Does the same for a compaction.
///
/// # Errors
/// As [`pack_options`].
pub fn compact_options(
    shape: &CompactShape,
    custom: Option<Policy>,
) -> anyhow::Result<CompactOptions> {
    shape.options_with(custom)
}

/// Returns the description of a setup that is a replay.
#[must_use]
pub fn run_of(setup: &Setup) -> Option<&Run> {
    setup.replay()
}
