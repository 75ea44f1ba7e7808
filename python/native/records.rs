//! The tables of a replay as compressed CSV, which Arrow reads when they are asked for.

use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;

/// A table in memory.
pub(crate) struct Rows(csv::Writer<GzEncoder<Vec<u8>>>);

impl Default for Rows {
    fn default() -> Self {
        Self(csv::Writer::from_writer(GzEncoder::new(Vec::new(), Compression::fast())))
    }
}

impl Rows {
    pub(crate) fn add(&mut self, row: impl Serialize) {
        self.0.serialize(row).expect("rows are flat, and memory takes them");
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        self.0.into_inner().ok().and_then(|it| it.finish().ok()).expect("memory takes them")
    }
}

/// The tables of a replay.
#[derive(Default)]
pub(crate) struct Records {
    pub jobs: Rows,
    pub tasks: Rows,
    pub events: Rows,
    pub attempts: Rows,
    pub rentals: Rows,
    /// If the job table has extra columns: its row for each row of `jobs` and of `tasks`.
    pub table_rows_of_jobs: Rows,
    pub table_rows_of_tasks: Rows,
}

/// An event of a task.
#[derive(Serialize)]
pub(crate) struct EventRow<'a> {
    pub time: f64,
    pub kind: &'static str,
    pub job_id: String,
    pub task_index: u32,
    pub machine: Option<&'a str>,
}
