//! The column `eligible`, which says when a job entered the queue.
//!
//! A scheduler does not see a job before it is eligible, so the job arrives at that time. Version 0.3 ignored the column, and
//! a table may use its name for something else, such as `yes` and `no`. Such values cause a warning instead of an error, unless
//! `--columns` names the column.

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::submissions::Run;
use traces_tables::mapped::mapping::Mapping;
use traces_tables::mapped::needs_order;
use traces_tables::records::Records;
use warnings::{Counted, Note};

use super::read::{JobRow, Jobs};
use crate::job_fields::ELIGIBLE;

/// What the number 1 becomes when it is read as a time.
const ONE_SECOND_US: u64 = 1_000_000;

/// Collects the column's values in one file. Only the whole column shows whether they are times.
#[derive(Debug, Default)]
pub(super) struct EligibleColumn {
    /// Whether the user has named the column, so that every value must be a time.
    is_chosen: bool,
    has_value: bool,
    has_value_other_than_0_or_1: bool,
    late_arrivals: Vec<LateArrival>,
}

/// A job that became eligible after its submission.
#[derive(Debug)]
struct LateArrival {
    /// Position in [`Jobs::rows`].
    row: usize,
    time_us: u64,
}

impl EligibleColumn {
    pub(super) fn new(is_chosen: bool) -> Self {
        Self { is_chosen, ..Self::default() }
    }

    /// Reads the value of the current record, whose job will have the position `row`.
    pub(super) fn read(
        &mut self,
        records: &Records<'_>,
        mapping: &Mapping,
        job: &JobRow,
        row: usize,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let eligible_us = match mapping.amount(records, ELIGIBLE) {
            Ok(Some(eligible_us)) => eligible_us,
            Ok(None) => return Ok(()),
            Err(error) if needs_order(&error) => return Err(error),
            Err(TraceError::Field { problem, .. }) if !self.is_chosen => {
                let rows = Counted::EligibleWithoutTime;
                examiner.remark(FindingKind::MissingValue, rows, &records.place(), || {
                    problem.to_string()
                });
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        self.has_value = true;
        self.has_value_other_than_0_or_1 |= ![0, ONE_SECOND_US].contains(&eligible_us);

        let time_us = job.start.map_or(eligible_us, |start_us| start_us.min(eligible_us));
        if Some(time_us) > job.submit && job.run() != Run::Never {
            self.late_arrivals.push(LateArrival { row, time_us });
        }
        Ok(())
    }

    /// Delays the jobs that became eligible after their submission, unless the column holds flags.
    pub(super) fn apply(self, jobs: &mut Jobs, file: &str, examiner: &mut Examiner) {
        let holds_flags = self.has_value && !self.has_value_other_than_0_or_1;
        if holds_flags && !self.is_chosen {
            return examiner.tell_once(file, Note::EligibleFlags);
        }
        if self.late_arrivals.is_empty() {
            return;
        }
        for late in &self.late_arrivals {
            let rows = "jobs that were not eligible at once, and arrive when they were";
            jobs.remark(examiner, FindingKind::RecordedArrival, rows, &jobs.rows.get(late.row));
        }
        let (mut late_arrivals, mut position) = (self.late_arrivals.into_iter().peekable(), 0);
        jobs.rows.change(|job| {
            let late = late_arrivals.next_if(|late| late.row == position);
            job.submit = late.map(|late| late.time_us).or(job.submit);
            position += 1;
        });
    }
}
