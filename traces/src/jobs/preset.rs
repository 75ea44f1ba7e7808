//! What a named format adds to the reader of tables of jobs.

use std::borrow::Cow;

use cell::Band;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_tables::mapped::{Choice, OwnRows};
use traces_tables::records::Records;
use warnings::GpuColumn;

use super::read::{JobRow, Jobs};
use crate::machines::machine_table::Defaults;

/// The further columns that a format reads itself, by their place in [`Preset::extra`].
pub(crate) struct Extra<'a> {
    pub(crate) records: &'a Records<'a>,
    pub(super) columns: &'a [Option<usize>],
    pub(crate) examiner: &'a mut Examiner,
}

impl<'a> Extra<'a> {
    pub(crate) fn has(&self, at: usize) -> bool {
        self.columns[at].is_some()
    }

    pub(crate) fn text(&self, at: usize) -> Option<Cow<'a, str>> {
        self.records.value(self.columns[at]).text()
    }

    pub(crate) fn number(&self, at: usize) -> Result<Option<f64>, TraceError> {
        self.records.number(self.columns[at])
    }

    pub(crate) fn error(&self, at: usize, problem: &str) -> TraceError {
        let value = self.records.value(self.columns[at]).quoted();
        self.records.error(self.columns[at].unwrap_or_default(), format!("{value} {problem}"))
    }

    /// Counts a job that is not taken as its row has it. `rows` says in the plural which these are.
    pub(crate) fn remark(&mut self, kind: FindingKind, rows: &'static str, job: &JobRow) {
        self.examiner.remark(kind, rows, &self.records.place(), || format!("job {}", job.name));
    }

    /// Counts a row that is left out. `rows` says in the plural which these are.
    pub(crate) fn leave_out(&mut self, rows: &'static str, job: &JobRow) -> bool {
        self.remark(FindingKind::SkippedRow, rows, job);
        false
    }
}

/// What a named format adds to the reader.
#[derive(Clone, Copy, Debug)]
pub struct Preset {
    /// Defaults of `--columns`, each for a table that has its column.
    pub(crate) columns: &'static [&'static str],
    pub(crate) without_header: &'static [&'static str],
    pub(crate) extra: &'static [&'static str],
    /// Changes a job after its usual fields were read. Returns whether the row is a job.
    pub(crate) adjust: fn(&mut JobRow, &mut Extra<'_>) -> Result<bool, TraceError>,
    /// Whether the usual fields have to tell when a job arrives and how long it runs.
    pub(crate) needs_times: bool,
    pub(crate) spans: bool,
    pub(crate) band: Band,
    /// GPUs of a machine whose table states none.
    pub(crate) gpus_of_a_node: u32,
    pub(crate) rows: OwnRows,
    /// Texts that stand for numbers.
    pub(crate) stand_ins: &'static [(&'static str, f64)],
    /// Changes the jobs after all rows were read.
    pub(crate) finish: fn(&mut Jobs, &mut Examiner),
    /// What helps if a table has no times, in the place of `--columns`.
    pub(crate) time_advice: Option<&'static str>,
    pub(crate) gpus_in: GpuColumn,
}

impl Preset {
    /// Adds nothing.
    pub const PLAIN: Self = Self {
        columns: &[],
        without_header: &[],
        extra: &[],
        adjust: |_, _| Ok(true),
        needs_times: true,
        spans: true,
        band: Band::Production,
        gpus_of_a_node: 0,
        rows: |_| Ok(None),
        stand_ins: &[],
        finish: |_, _| {},
        time_advice: None,
        gpus_in: GpuColumn::Any,
    };

    pub(crate) fn machine_defaults(&self) -> Defaults {
        Defaults { choices: self.choices(), gpus_of_a_node: self.gpus_of_a_node }
    }

    pub(super) fn choices(&self) -> Vec<Choice<'static>> {
        self.columns.iter().filter_map(|text| Choice::parse(text)).collect()
    }
}
