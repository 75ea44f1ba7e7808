//! Repeats an experiment on one trace from the flags in its manifest.

use std::num::NonZeroUsize;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use traces::Doctor;

use super::{Contents, Repetition, StoredResults, note_other_commit};
use crate::manifest::{Experiment, Manifest};
use crate::presets::Preset;
use crate::run::Progress;
use crate::study::runner::Runner;
use crate::verify::check_trace;

/// What precedes the error if the flags in a manifest or a bundle are no longer valid.
pub(crate) const STORED_FLAGS: &str = "stored flags";

/// An experiment whose report can be made again from its flags.
pub(crate) trait Repeatable: Preset + Sized {
    /// The flags that decide the results, as the manifest stores them.
    type Flags: Clone + Serialize + DeserializeOwned;

    /// Checks stored flags, and reads the trace that they name.
    fn load(flags: Self::Flags) -> anyhow::Result<Self>;

    /// Returns the reader's findings about the trace.
    fn doctor(&mut self) -> &mut Doctor;

    /// Does all runs, and returns the deterministic contents of the report.
    /// Each replay has to go through [`StoredResults::drop_newer_metrics`].
    fn contents(
        &self,
        runner: &Runner<'_>,
        progress: &(dyn Fn(Progress<'_>) + Sync),
        stored: &StoredResults,
    ) -> anyhow::Result<Contents>;
}

/// Repeats the experiment whose report is in `folder`. Fails if the trace has changed, or a flag is no longer known.
pub(crate) fn repeat<E: Repeatable>(
    folder: &Path,
    threads: Option<NonZeroUsize>,
    progress: &(dyn Fn(Progress<'_>) + Sync),
    note: &dyn Fn(&str),
) -> anyhow::Result<Repetition> {
    let manifest: Manifest<E::Flags> = Manifest::read(folder)?;
    let mut experiment = E::load(manifest.flags.clone())?;
    let (_, trace_sha256, _) = experiment.inputs();
    check_trace(&manifest, trace_sha256)?;
    note_other_commit(&manifest.commit, note);
    if manifest.experiment == Experiment::Replay && !manifest.colours_by_name {
        note(
            "note: the report predates the corrected resampling and metrics, so its files will differ",
        );
    }

    let stored = StoredResults::read(folder);
    stored.drop_newer_notes(experiment.doctor());
    let runner = Runner::new(threads, None)?;
    let contents = experiment.contents(&runner, progress, &stored)?;
    Ok(Repetition {
        listed: manifest.outputs,
        outputs: Some(contents.draw().outputs),
        runs: Vec::new(),
    })
}
