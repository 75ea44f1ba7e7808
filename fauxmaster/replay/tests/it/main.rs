//! Tests of replays and of the statistics of traces, on small histories and on Google's trace.

#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests")]

mod acts_and_facts;
mod autoscale;
mod conservation;
mod describe;
mod stretches;

use std::path::{Path, PathBuf};

/// Returns a path in the folder of what may not be redistributed, or `None` if it is missing. With
/// `CI=true` nothing may be missing.
#[expect(clippy::print_stderr, reason = "a skipped test says so")]
fn outside(path: &str) -> Option<PathBuf> {
    let root = std::env::var_os("CELL_TRACES_DIR").map_or_else(
        || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/traces"),
        PathBuf::from,
    );
    let path = root.join(path);
    if path.exists() {
        return Some(path);
    }
    let in_ci = std::env::var("CI").is_ok_and(|ci| ci == "true");
    assert!(!in_ci, "{} is not there, and with CI=true no test is skipped", path.display());
    eprintln!("skipped: {} is not there (CELL_TRACES_DIR names another place)", path.display());
    None
}
