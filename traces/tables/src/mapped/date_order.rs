//! Settles whether the day or the month comes first in dates such as `3/4/2025`.

use std::cmp::Ordering;

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use warnings::Code;

use super::units::DateOrder;

/// Whether an error says that a date could have its day or its month first.
pub fn needs_order(error: &TraceError) -> bool {
    matches!(error, TraceError::Field { problem, .. } if problem.code() == Code::AmbiguousDate)
}

/// Calls `read` without an order. If that fails on an ambiguous date, takes the order under which fewer rows are wrong: one day
/// after the twelfth settles it. Only the findings of the last call are kept.
pub fn with_date_order<T>(
    examiner: &mut Examiner,
    read: impl Fn(Option<DateOrder>, &mut Examiner) -> Result<T, TraceError>,
) -> Result<T, TraceError> {
    let mut findings = examiner.fresh();
    let mut result = read(None, &mut findings);
    if result.as_ref().is_err_and(needs_order) {
        let wrong_count = |order| {
            let mut lenient = Examiner::new(ReadOptions { lenient: true });
            let _ = read(Some(order), &mut lenient);
            let doctor = lenient.finish();
            doctor.count(FindingKind::SkippedRow) + doctor.count(FindingKind::MissingValue)
        };
        let order = match wrong_count(DateOrder::DayFirst).cmp(&wrong_count(DateOrder::MonthFirst))
        {
            Ordering::Less => DateOrder::DayFirst,
            Ordering::Greater => DateOrder::MonthFirst,
            Ordering::Equal => return result,
        };
        findings = examiner.fresh();
        result = read(Some(order), &mut findings);
    }
    examiner.absorb(findings);
    result
}
