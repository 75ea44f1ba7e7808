//! `experiments verify`: repeats the runs of a report, and prints whether its files are the same.

use std::num::NonZeroUsize;
use std::path::Path;

use anyhow::ensure;
use fauxmaster::work::Work;
use traces::Trace;

use super::interpreter::restore;
use super::study::Program;
use super::terminal::print;
use crate::compare::{self, Laboratory};
use crate::gpu::Inflations;
use crate::manifest::{Experiment, Manifest, experiment};
use crate::output::{self, Output};
use crate::replay::Replays;
use crate::report::{self, Repeatable, Repetition};
use crate::results::Results;
use crate::run::Watch;
use crate::study::{self, Host};
use crate::verify::check_trace;

/// Runs the flags of a report again, compares its deterministic files, and prints what came out, as
/// `experiments verify` does. Returns whether all files are the same.
///
/// # Errors
/// If there is no manifest, the trace has changed, or a flag is not known any more.
pub fn verify(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    run(folder, None, threads)
}

/// Verifies the report in `folder` and prints the result. `sample` limits the number of a study's runs to repeat.
pub(super) fn run(
    folder: &Path,
    sample: Option<NonZeroUsize>,
    threads: Option<NonZeroUsize>,
) -> anyhow::Result<bool> {
    ensure!(sample.is_none() || study::is_study(folder), "--sample needs the folder of a study");
    let restored = restore(folder)?;
    let verification = report::verify(&restored, repeat(&restored, sample, threads)?);
    print(verification.text(folder).as_bytes())?;
    Ok(verification.holds())
}

/// Repeats the runs of the report in `folder`, with a progress bar.
fn repeat(
    folder: &Path,
    sample: Option<NonZeroUsize>,
    threads: Option<NonZeroUsize>,
) -> anyhow::Result<Repetition> {
    let host = Program::new();
    if study::is_study(folder) {
        return study::repeat(folder, sample, threads, &host);
    }
    let repeat = match experiment(folder)? {
        Experiment::Compare => report::repeat::<Laboratory<Trace>>,
        Experiment::Gpu => report::repeat::<Inflations<Trace>>,
        Experiment::Replay => report::repeat::<Replays<Work>>,
    };
    repeat(folder, threads, &|progress| host.progress(progress), &|text| host.note(text))
}

/// Runs a comparison again, and returns its deterministic files. Prints nothing.
///
/// # Errors
/// If the trace has changed, or a flag is not known any more.
pub fn compare_again(
    manifest: &Manifest,
    threads: Option<NonZeroUsize>,
    watch: Watch<'_>,
) -> anyhow::Result<Vec<Output>> {
    let Laboratory { plan, trace } = Laboratory::load(manifest.flags.clone())?;
    check_trace(manifest, &trace.sha256)?;
    let run = compare::compare(plan, &trace, threads, watch)?;
    let results = Results::of(&run);
    let without_codes = output::sha256(&output::json(&results));
    let has_codes = manifest.outputs.iter().all(|output| output.sha256 != without_codes);
    Ok(output::contents(&results, has_codes.then_some(&trace.doctor)).draw().outputs)
}
