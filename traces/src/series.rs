//! Tables of values over time: a column of times, and one for each series.

use cell::cost::Series;

use crate::ReadOptions;
use crate::doctor::Examiner;
use crate::error::TraceError;
use crate::history::History;
use crate::input::{self, InputFile};
use crate::jobs::DATE_US_MIN;
use crate::jobs::mapping::{Field, Mapping, is_known};
use crate::jobs::units::Kind;
use crate::records::{Layout, Records};

const TIME: &[Field] = &[Field {
    name: "time",
    kind: Kind::Instant,
    usual: "time timestamp datetime datetimeutc date",
}];

/// Reads one named column or all, on a history's clock, and adds what there is to say to `notes`.
///
/// # Errors
/// If the file cannot be read, a value is missing or out of range, times do not rise, or it misses the history's beginning.
pub fn read(
    path: &str,
    only: Option<&str>,
    history: &History,
    notes: &mut Vec<String>,
) -> Result<Vec<(String, Series)>, TraceError> {
    let (file, mut examiner) =
        (InputFile::read(&input::path(path))?, Examiner::new(ReadOptions::default()));
    let is_known = |name: &str| is_known(TIME, &[], name);
    let mut records = Records::open(&file, &Layout { is_known: &is_known, without_header: &[] })?;
    let mapping = Mapping::find(TIME, &mut records, (&[], &[]), None)?;
    if !mapping.has(0) {
        return Err(records.lacks("time", ""));
    }
    let others = records.rows.names().iter().filter(|it| !it.is_empty() && !is_known(it));
    let mut all = Vec::new();
    for name in only.map_or_else(|| others.cloned().collect(), |it| vec![it.to_owned()]) {
        all.push((
            records.column(&name)?.ok_or_else(|| records.lacks(&name, ""))?,
            name,
            Vec::new(),
        ));
    }
    let mut times = Vec::new();
    records.for_each(&mut examiner, |records, _| {
        let time_us = mapping.amount(records, 0)?.filter(|it| times.last() < Some(it));
        times.push(
            time_us.ok_or_else(|| mapping.error(records, 0, "is not after the time before"))?,
        );
        all.iter_mut().try_for_each(|(column, _, values)| {
            let value = records.number(Some(*column))?.filter(|it| (0.0..=1e6).contains(it));
            values.push(
                value
                    .ok_or_else(|| records.error(*column, "needs a number from 0 to a million"))?,
            );
            Ok(())
        })
    })?;
    notes.extend(examiner.finish().lines(|_| true));
    let wrong = |problem: &str| TraceError::Unreadable {
        file: file.label.to_string(),
        problem: problem.to_owned(),
    };
    let &first_us =
        times.first().filter(|_| !all.is_empty()).ok_or_else(|| wrong("it has no values"))?;
    let origin_us = match history.log.origin_us {
        _ if first_us < DATE_US_MIN => 0,
        0 => {
            notes.push(format!(
                "{}: the trace has no dates, so its clock begins at the first row",
                file.label
            ));
            first_us
        }
        origin_us => origin_us,
    };
    times.iter_mut().for_each(|it| *it = it.saturating_sub(origin_us));
    if times[0] > history.begin_us {
        return Err(wrong("it begins after the trace"));
    }
    Ok(all
        .into_iter()
        .map(|(_, name, values)| (name, Series(times.iter().copied().zip(values).collect())))
        .collect())
}
