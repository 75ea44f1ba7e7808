//! `experiments verify`: repeats the runs of a study, and prints whether its files are the same.

use std::num::NonZeroUsize;
use std::path::Path;

use anyhow::ensure;

use super::interpreter::restore;
use super::study::Program;
use super::terminal::print;
use crate::report::{self, Verification};
use crate::stored;
use crate::study::{self, Host};

/// Verifies the report in `folder` and prints the result. `sample` limits the number of runs to repeat.
pub(super) fn run(
    folder: &Path,
    sample: Option<NonZeroUsize>,
    threads: Option<NonZeroUsize>,
) -> anyhow::Result<bool> {
    let verification = if study::is_study(folder) {
        let restored = restore(folder)?;
        report::verify(&restored, study::repeat(&restored, sample, threads, &Program::new())?)
    } else {
        ensure!(sample.is_none(), "--sample needs the folder of a study");
        let outcomes = stored::check(folder)?;
        Program::new().note(stored::NOT_REPEATED);
        Verification::of_files(outcomes)
    };
    print(verification.text(folder).as_bytes())?;
    Ok(verification.holds())
}
