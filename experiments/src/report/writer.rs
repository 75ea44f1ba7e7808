//! Writes the report of an experiment on one trace: its files, its page and its manifest.
//!
//! A study updates its folder file by file instead, because its runs stay there (`study/report.rs`).

use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Instant;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::contents::Drawn;
use super::{Contents, Page, Provenance};
use crate::folder::{self, FolderError};
use crate::host::utc_now;
use crate::manifest::{Experiment, Manifest, OutputEntry, OwnPolicies, Seeds, TraceEntry};
use crate::number::rounded;

/// A finished experiment with all that its folder records. `F` is the type of the experiment's flags.
#[derive(Debug)]
pub(crate) struct Report<'a, F> {
    pub experiment: Experiment,
    pub flags: &'a F,
    pub trace: TraceEntry,
    pub seeds: Seeds,
    pub own_policies: Option<OwnPolicies>,
    pub contents: Contents,
    pub page: Page,
}

/// The folder that a report will be written to, and the time at which its experiment began.
#[derive(Debug)]
pub(crate) struct Writer<'a> {
    pub out: &'a Path,
    /// The number of threads that the user asked for.
    pub threads: Option<NonZeroUsize>,
    began: Instant,
    began_utc: String,
}

impl<'a> Writer<'a> {
    /// Checks that a report can be written to `out`, and starts to time the experiment.
    pub(crate) fn begin(out: &'a Path, threads: Option<NonZeroUsize>) -> Result<Self, FolderError> {
        folder::check(out)?;
        Ok(Self { out, threads, began: Instant::now(), began_utc: utc_now() })
    }

    /// Writes the whole report or nothing. Returns the duration of the experiment in seconds.
    pub(crate) fn write<F: Clone + Serialize + DeserializeOwned>(
        self,
        report: Report<'_, F>,
    ) -> Result<f64, FolderError> {
        let Report { experiment, flags, trace, seeds, own_policies, contents, page } = report;
        let Drawn { mut outputs, figures } = contents.draw();
        let thread_count = self.threads.map_or_else(rayon::current_num_threads, NonZeroUsize::get);
        let mut manifest = Manifest {
            own_policies,
            outputs: outputs.iter().map(OutputEntry::from).collect(),
            wall_seconds: rounded(self.began.elapsed().as_secs_f64(), 3),
            ..Manifest::new(experiment, trace, flags, seeds, thread_count, self.began_utc)
        };

        let page = page.output(&figures, &Provenance::of(&manifest, &self.out.to_string_lossy()));
        manifest.outputs.push(OutputEntry::from(&page));
        outputs.extend([page, manifest.output()]);
        folder::write(self.out, &outputs)?;
        Ok(manifest.wall_seconds)
    }
}
