//! What the other crates of this workspace need. Unstable: any version may change it.

use fauxmaster::internal::DetailArgs;

pub use crate::fidelity::play::{FidelityArgs, Serve, Served, fidelity};
pub use crate::program::interpreter::{Interpreter, set_interpreter};
use crate::program::{ReportArgs, run_replays};
use crate::replay::ReplayPlan;
pub use crate::replay::design::ReplayDesign;
pub use crate::study::code::{Call, Code};
pub use crate::study::reads::Reads;
pub use crate::study::why::{Explanation, WhyArgs, why};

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
