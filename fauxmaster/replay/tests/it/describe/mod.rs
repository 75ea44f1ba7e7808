//! Figures of traces over time.

mod google_2011;
mod small;

use std::path::Path;

use replay::describe::{Description, Observed};
use traces::ReadOptions;

/// Describes the trace in a folder.
fn describe(folder: &Path) -> Option<Description> {
    let mut observed = Observed::default();
    let trace = format!("google-2011:{}", folder.display());
    let options = ReadOptions { lenient: false };
    let read = traces::follow(&trace, options, u64::MAX, &mut |event| {
        observed.apply(event);
    });
    let kinship = read.unwrap().kinship;
    observed.describe(&kinship)
}
