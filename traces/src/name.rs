//! The parsed name of a trace, as the other crates keep it.

use std::fmt;
use std::sync::OnceLock;

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};
use traces_tables::mapped::TableOptions;

use crate::load::load_source;
use crate::over_time::read_recording;
use crate::reading::{MachineForm, Reading};
use crate::recognise::{resolve, with_whole_path};
use crate::source::Source;
use crate::stream::{Holding, Recording};
use crate::trace::Trace;
use crate::traits::{Traits, has_rows, traits_of};

/// The name of a trace with its options, parsed.
///
/// Options and results have a name as text. Code that gets such a text makes a `TraceName` of
/// it once, and then asks that instead of the text.
#[derive(Clone)]
pub struct TraceName {
    source: Source,
    /// Finding the traits may open the trace's files.
    traits: OnceLock<Traits>,
}

impl TraceName {
    /// Parses a name. Whether it names a trace shows when the trace is read.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self { source: with_whole_path(Source::new(text)), traits: OnceLock::new() }
    }

    /// Returns the name without its options, as it is written.
    #[must_use]
    pub fn without_options(&self) -> &str {
        self.source.written_name()
    }

    /// Returns the options.
    #[must_use]
    pub const fn options(&self) -> &Reading {
        &self.source.written_options
    }

    /// Returns the same name with other options.
    #[must_use]
    pub fn with_reading(&self, change: impl FnOnce(&mut Reading)) -> Self {
        Self { source: self.source.with_reading(change), traits: OnceLock::new() }
    }

    /// Returns what [`traits`](crate::traits()) does.
    #[must_use]
    pub fn traits(&self) -> Traits {
        *self.traits.get_or_init(|| {
            resolve(self.source.clone()).map(|source| traits_of(&source)).unwrap_or_default()
        })
    }

    /// Whether the trace says where its tasks ran, so that [`follow`](crate::follow) can read it.
    #[must_use]
    pub fn has_rows(&self) -> bool {
        has_rows(&self.source)
    }

    /// Returns how the tables beside the trace are read, by the `--columns` in the name.
    #[must_use]
    pub fn table_options(&self, read: ReadOptions) -> TableOptions {
        self.source.table_options(read)
    }

    /// Does the same as [`load`](crate::load()).
    ///
    /// # Errors
    /// As that does.
    pub fn load(&self, options: ReadOptions) -> Result<Trace, TraceError> {
        self.load_as(options, HistoryOptions::default())
    }

    /// Does the same, with options for the history of which `--at` takes a moment.
    ///
    /// # Errors
    /// As [`Self::load`].
    pub fn load_as(&self, options: ReadOptions, of: HistoryOptions) -> Result<Trace, TraceError> {
        load_source(self.source.clone(), options, of)
    }

    /// Does the same as [`history`](crate::history()).
    ///
    /// # Errors
    /// As that does.
    pub fn history(&self, options: ReadOptions, of: HistoryOptions) -> Result<History, TraceError> {
        Ok(self.recording(options, of, MachineForm::Complete, Holding::Whole(None))?.history)
    }

    /// Reads the trace over time.
    ///
    /// With [`MachineForm::Bare`], the caller has to read attributes through [`History::machine_model`], or to call
    /// [`History::complete_machines`] first. The machines are complete anyway if the workload needs their attributes.
    ///
    /// # Errors
    /// As [`Self::history`].
    pub fn recording(
        &self,
        options: ReadOptions,
        of: HistoryOptions,
        form: MachineForm,
        holding: Holding,
    ) -> Result<Recording, TraceError> {
        let mut recording = read_recording(self.source.clone(), options, of, form, holding)?;
        if recording.history.needs_attributes() {
            recording.history.complete_machines();
        }
        Ok(recording)
    }
}

/// Writes the name with its options.
impl fmt::Display for TraceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source.given)
    }
}

impl fmt::Debug for TraceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.given.fmt(f)
    }
}

impl PartialEq for TraceName {
    fn eq(&self, other: &Self) -> bool {
        self.source.given == other.source.given
    }
}

impl Eq for TraceName {}
