//! Tests of the readers that compute much: on whole real traces, on many tables, or on random input.

#![expect(clippy::unwrap_used, reason = "tests")]

mod alibaba_2017;
mod any_format;
mod formats;
mod generated;
mod google_2011;
mod openb;
mod part;
mod scaled;
mod swf;
mod tables;
mod testing;
mod usage;

use std::path::Path;

// `testing` calls this from the root of either crate that includes it.
use traces::history;

#[test]
fn no_crate_has_a_cycle_of_imports() {
    let traces = Path::new(env!("CARGO_MANIFEST_DIR"));
    for folder in [".", "kube", "model", "tables"] {
        test_support::assert_no_import_cycle(&traces.join(folder));
    }
}
