//! What the other crates of this workspace need. Unstable: any version may change it.

use std::num::NonZeroUsize;
use std::path::Path;

use fauxmaster::internal::DetailArgs;
use traces::Trace;

use crate::compare::Laboratory;
pub use crate::fidelity::play::{FidelityArgs, Serve, Served, fidelity};
pub use crate::program::interpreter::{Interpreter, set_interpreter};
use crate::program::{ReportArgs, run_replays};
use crate::replay::ReplayPlan;
pub use crate::replay::design::ReplayDesign;
use crate::report;
use crate::run::Progress;
pub use crate::study::code::{Call, Code};
pub use crate::study::reads::Reads;
pub use crate::study::why::{Explanation, WhyArgs, why};
use crate::verify::Outcome;

/// Replays a trace under each policy and writes a report, as `experiments replay` does. Progress and results are printed.
///
/// # Errors
/// If an option is wrong, the trace cannot be read, or the report cannot be written.
pub fn replay(design: ReplayDesign, report: &ReportArgs, detail: DetailArgs) -> anyhow::Result<()> {
    run_replays(
        &ReplayPlan::of_design(design.resolved()?)?,
        report,
        &Default::default(),
        detail.detail(report.json),
    )
}

/// Verifies the comparison in `folder` as `experiments verify` does, and returns the outcome of each file by its name.
///
/// # Errors
/// If the folder holds no comparison, the trace has changed, or a flag is not known any more.
pub fn verify_comparison(
    folder: &Path,
    threads: Option<NonZeroUsize>,
    progress: &(dyn Fn(Progress<'_>) + Sync),
    note: &dyn Fn(&str),
) -> anyhow::Result<Vec<(String, Outcome)>> {
    let repetition = report::repeat::<Laboratory<Trace>>(folder, threads, progress, note)?;
    let verification = report::verify(folder, repetition);
    Ok(verification.checks().map(|check| (check.name.clone(), check.outcome)).collect())
}
