//! Numbers the samples of a file that has no times.

use std::collections::BTreeMap;

use super::containers::Container;
use super::subjects::Subject;

/// What the rows of one series have in common.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesKey {
    /// `None` in a file with a column per subject.
    pub subject: Option<Subject>,
    pub container: Container,
    pub metric: String,
}

/// The error for series whose rows alternate, although one of them has missed some.
pub(super) struct OutOfStep;

struct PreviousRow {
    series: SeriesKey,
    number: u64,
    follows_other_series: bool,
}

/// Gives a row the number of its table, as long as each table has one row of a series, as in a log of `kubectl top`.
/// Otherwise it counts the rows of each series.
#[derive(Default)]
pub(super) struct RowCounter {
    next_numbers: BTreeMap<SeriesKey, u64>,
    counts_rows: bool,
    previous: Option<PreviousRow>,
}

impl RowCounter {
    /// Returns the number of the next row of a series. `table_number` counts the repeated headers above the row.
    pub(super) fn number(
        &mut self,
        series: SeriesKey,
        table_number: u64,
    ) -> Result<u64, OutOfStep> {
        let next_number = self.next_numbers.entry(series.clone()).or_default();
        self.counts_rows |= *next_number > table_number;
        let number = if self.counts_rows { *next_number } else { table_number };
        *next_number = number + 1;

        let other = self.previous.take().filter(|previous| previous.series != series);
        self.previous = Some(PreviousRow { series, number, follows_other_series: other.is_some() });
        // The first row of a series may also begin a block of its own.
        let lags =
            |other: PreviousRow| other.follows_other_series && (1..other.number).contains(&number);
        if other.is_some_and(lags) { Err(OutOfStep) } else { Ok(number) }
    }
}
