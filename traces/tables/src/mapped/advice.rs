//! Finds the `--columns` that would help, in a form that can be pasted into a shell.

use std::collections::BTreeSet;

use traces_model::doctor::ReadOptions;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::place::Place;
use warnings::{Note, Problem, problem};

use super::Table;
use super::mapping::unknown_unit_in;
use super::schema::words;
use super::units::{Kind, PERCENT_OF_REQUEST};
use crate::rows::{KNOWN_NAME_BYTES_MAX, plain};

/// Most values that a message lists, and most that are collected of one column.
const LISTED_MAX: usize = 80;
const COLLECTED_MAX: usize = 1000;

/// Words by which a column such as `cpu_time` or `mem_used` is about a resource, but is not its amount.
const NO_AMOUNT: &str = "time hours seconds type model name id ids list freq frequency speed ghz mhz per percent pct ratio \
    efficiency eff util utilization utilisation free load \
    io read write temp temperature power index error errors bandwidth";
/// Those of these words by which a measured amount is a share of something.
const SHARES: &str = "percent percentage pct perc ratio util utilization utilisation";
const MEASURED: &str = "used usage avg mean max peak";

/// Words that make a column the likelier of two.
const PREFERRED: &str = "req requested request alloc allocated num number count demand instance";

/// Words that make a column the less likely of two to hold what a task uses.
const PROVIDED: &str =
    "req requested request requests limit limits alloc allocated provisioned capacity quota";
const EXTREMES: &str = "min max peak";

/// Words of a column that is the natural one to choose rows by.
const PLACES: &str = "region zone location country";

fn has_any(words: &[String], list: &str) -> bool {
    words.iter().any(|word| list.split_whitespace().any(|listed| listed == word))
}

/// Returns a column's name or a value without blanks and signs that a shell or `--columns` would interpret.
pub fn pasteable(text: &str) -> String {
    let parts = text.split(|letter: char| !letter.is_alphanumeric() && !"_-.".contains(letter));
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("_")
}

/// Returns the name by which `--columns` finds a column. It is [`pasteable`], unless only signs tell two columns apart.
pub(super) fn choice_of(names: &[String], column: usize) -> String {
    let name = &names[column];
    let short = pasteable(name);
    let has_twin = names.iter().filter(|other| plain(other) == plain(name)).nth(1).is_some();
    if !has_twin || short == *name { short } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

/// Whether the name of a measured amount says that it is a share of something.
pub fn names_share(column: &str) -> bool {
    column.contains('%') || has_any(&words(column), SHARES)
}

/// Whether the name of an amount says that it is what a task may use, and not what it uses.
pub fn names_provision(column: &str) -> bool {
    has_any(&words(column), PROVIDED)
}

/// Quotes values for a message.
pub fn listed<'a>(values: impl IntoIterator<Item = &'a String>) -> String {
    let mut values = values.into_iter();
    let shown: Vec<String> = values.by_ref().take(LISTED_MAX).map(|value| quoted(value)).collect();
    shown.join(", ") + if values.next().is_some() { " and more" } else { "" }
}

/// Whether times, as seconds, are all within an hour, and as a spreadsheet's days are from 1982 to 2064.
pub const fn look_like_day_numbers(first_us: u64, last_us: u64) -> bool {
    30_000_000_000 <= first_us
        && first_us <= last_us
        && last_us <= 60_000_000_000
        && last_us - first_us <= 3_600_000_000
}

/// What one pass shows of a column.
#[derive(Default)]
struct Survey {
    column: usize,
    values: BTreeSet<String>,
    /// The values in the rows that conflict.
    conflicting: Vec<String>,
    has_words: bool,
}

impl Table<'_> {
    /// Returns the unread columns that look like a field, the likeliest first.
    pub(super) fn likely_columns(&self, field: usize) -> Vec<&String> {
        let schema = self.opening.schema;
        let field = &schema.fields[field];
        let is_amount = matches!(field.kind, Kind::Devices | Kind::Bytes | Kind::Count);
        let looks_like_it = |&column: &usize| {
            let name = &self.records.rows.names()[column];
            if name.len() > KNOWN_NAME_BYTES_MAX {
                return false;
            }
            let mut words = words(name);
            // The amounts in a row of machines are per node anyway.
            if schema.is_inventory && has_any(&words, "node machine host server") {
                words.retain(|word| word != "per");
            }
            if schema.has_measured_amounts {
                words.retain(|word| !has_any(std::slice::from_ref(word), SHARES));
            }
            words.extend([plain(name), format!("={}", plain(name))]);
            // `GPU memory` is neither the number of GPUs nor the machine's memory.
            let is_of_two = schema.fields.iter().any(|other| {
                other.name != field.name
                    && matches!(other.kind, Kind::Devices | Kind::Bytes)
                    && has_any(&words, other.likely_words)
            });
            let is_other_amount = is_of_two
                || has_any(&words, NO_AMOUNT)
                || !schema.has_measured_amounts && has_any(&words, MEASURED);
            let fits = field.kind == Kind::Text || self.mapping.may_hold_numbers(column);
            field.matches(name).is_some()
                || fits && has_any(&words, field.likely_words) && !(is_amount && is_other_amount)
        };
        let names = self
            .records
            .unread()
            .filter(looks_like_it)
            .map(|column| &self.records.rows.names()[column]);
        let mut names: Vec<&String> = names.collect();
        if schema.has_measured_amounts && is_amount {
            names.sort_by_cached_key(|name| {
                let words = words(name);
                (has_any(&words, PROVIDED), has_any(&words, EXTREMES))
            });
        } else {
            names.sort_by_cached_key(|name| !has_any(&words(name), PREFERRED));
        }
        names
    }

    /// Returns the unit that the name of a likely column suggests, although the name would not be read as having it.
    pub(super) fn suggested_unit(&self, field: usize, column: &str) -> Option<&'static str> {
        let schema = self.opening.schema;
        let is_amount = matches!(schema.fields[field].kind, Kind::Devices | Kind::Bytes);
        if ["hour", "hours"].contains(&&*plain(column)) {
            return Some("h");
        }
        (schema.has_measured_amounts && is_amount && names_share(column))
            .then_some(PERCENT_OF_REQUEST.0)
    }

    pub(super) fn advice_for(&self, field: usize) -> Option<Note> {
        let columns = self.likely_columns(field);
        let (column, others) = columns.split_first()?;
        let unit = self.suggested_unit(field, column).map(|unit| format!(":{unit}"));
        Some(Note::LikelyColumn {
            column: (*column).clone(),
            field: self.mapping.option_name(field),
            choice: pasteable(column) + &unit.unwrap_or_default(),
            other_columns: others.iter().copied().take(3).cloned().collect(),
            is_amount: self.opening.schema.fields[field].kind != Kind::Text,
        })
    }

    /// Returns a note if a column has the name of a field, but is unread because of its unit, as `CPU (MHz)` is.
    fn doubt_about_unread_unit(&self, field: usize) -> Option<Note> {
        let own = &self.opening.schema.fields[field];
        let names = self.records.rows.names();
        let has_name = |&column: &usize| {
            own.matches_before_brackets(&names[column]).is_some()
                && own.matches(&names[column]).is_none()
                && self.mapping.may_hold_numbers(column)
        };
        let column = self.records.unread().find(has_name)?;
        Some(Note::UnreadUnit {
            column: names[column].clone(),
            unit: unknown_unit_in(&names[column])?.to_owned(),
            field: self.mapping.option_name(field),
            pasteable: choice_of(names, column),
            units: self.mapping.unit_names(own.kind),
        })
    }

    /// Names the unread columns that look like a field which the table lacks and which `is_missed`.
    pub fn report_likely_columns(
        &self,
        examiner: &mut Examiner,
        is_missed: impl Fn(usize) -> bool,
    ) {
        let fields = 0..self.opening.schema.fields.len();
        for field in fields.filter(|&field| self.mapping.is_open(field) && is_missed(field)) {
            for advice in
                self.doubt_about_unread_unit(field).into_iter().chain(self.advice_for(field))
            {
                examiner.tell_once(&self.records.file.label, advice);
            }
        }
    }

    /// Reads the table to its end, and collects the values of some columns.
    fn survey(&mut self, columns: Vec<usize>, conflicting_lines: &[u64]) -> Vec<Survey> {
        let mut surveys: Vec<Survey> =
            columns.into_iter().map(|column| Survey { column, ..Survey::default() }).collect();
        let _ =
            self.for_each(&mut Examiner::new(ReadOptions { lenient: true }), |records, _, _| {
                for survey in &mut surveys {
                    let value = records.rows.get(survey.column);
                    let text = value.text().unwrap_or_default().into_owned();
                    survey.has_words |=
                        text.starts_with(char::is_alphabetic) && value.stated() == value;
                    if conflicting_lines.contains(&records.rows.line()) {
                        survey.conflicting.push(text.clone());
                    }
                    if survey.values.len() < COLLECTED_MAX {
                        survey.values.insert(text);
                    }
                }
                Ok(())
            });
        surveys
    }

    pub(super) fn no_row_is_kept(&self) -> TraceError {
        let columns = self.filters.iter().map(|filter| filter.column).collect();
        let surveys = self.reopen().map_or(Vec::new(), |table| {
            Table { filters: Vec::new(), ..table }.survey(columns, &[])
        });
        let describe = |survey: &Survey| {
            format!(
                "{} has {}",
                quoted(&self.records.rows.names()[survey.column]),
                listed(&survey.values)
            )
        };
        let values: Vec<String> = surveys.iter().map(describe).collect();
        TraceError::Unreadable {
            file: self.records.file.label.to_string(),
            problem: problem!(
                BadValue,
                "`where` in {--columns} excludes all rows: {values}",
                values = values.join("; ")
            ),
        }
    }

    /// Returns the advice to choose between two rows, if an unread column of text tells them apart.
    fn advice_to_choose(&self, lines: [u64; 2]) -> Option<Note> {
        let mut table = self.reopen().ok()?;
        let unread = table.records.want_unread();
        let surveys = table.survey(unread, &lines);
        let name = |survey: &Survey| &self.records.rows.names()[survey.column];
        let telling = surveys.iter().filter(|survey| {
            (survey.has_words || self.opening.schema.has_numeric_settings)
                && !name(survey).is_empty()
                && survey.conflicting.first() != survey.conflicting.last()
        });
        let best = telling
            .min_by_key(|survey| (!has_any(&words(name(survey)), PLACES), survey.values.len()))?;
        Some(self.advice_to_keep(best, best.conflicting.first()?))
    }

    fn advice_to_keep(&self, survey: &Survey, value: &str) -> Note {
        let name = &self.records.rows.names()[survey.column];
        let choice =
            format!("{}where={}:{}", self.opening.schema.prefix, pasteable(name), pasteable(value));
        Note::SeveralValues {
            column: name.clone(),
            values: survey.values.iter().take(LISTED_MAX).cloned().collect(),
            has_more_values: survey.values.len() > LISTED_MAX,
            choice,
        }
    }

    /// Returns the advice to choose a place, if an unread column such as `zone` names several.
    pub fn advice_about_places(&self) -> Option<Note> {
        let names = self.records.rows.names();
        let places: Vec<usize> = self
            .records
            .unread()
            .filter(|&column| has_any(&words(&names[column]), PLACES))
            .collect();
        let mut table = (!places.is_empty()).then(|| self.reopen().ok())??;
        table.records.want_unread();
        let survey = table
            .survey(places, &[])
            .into_iter()
            .find(|survey| survey.has_words && survey.values.len() > 1)?;
        Some(self.advice_to_keep(&survey, survey.values.last()?))
    }

    /// Returns the advice for times that may be a spreadsheet's day numbers, unless their unit is stated.
    pub fn advice_about_day_numbers(&self, field: usize) -> Option<Note> {
        let column = self.mapping.column_name(&self.records, field);
        self.mapping.has_bare_numbers(field).then(|| Note::DayNumbers {
            column: column.to_owned(),
            field: self.mapping.option_name(field),
            pasteable: pasteable(column),
            duration: None,
        })
    }

    /// Deals with rows that contradict earlier ones, which the reader has not taken. If the user has to choose, for example a
    /// region, that is an error even for a lenient reader. Otherwise they are wrong rows.
    pub fn refuse_conflicts(
        &self,
        conflicts: impl IntoIterator<Item = Conflict>,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let error = |conflict: &Conflict, advice: Problem| {
            let place = Place { file: self.records.file.label.clone(), line: conflict.line };
            let column = self.mapping.column_name(&self.records, conflict.field);
            place.field(
                column,
                problem!(
                    "{reason}, in line {earlier_line}{advice}",
                    reason = conflict.problem,
                    earlier_line = conflict.earlier_line,
                    advice
                ),
            )
        };
        let mut conflicts = conflicts.into_iter().peekable();
        if let Some(first) = conflicts.peek()
            && let Some(advice) = self.advice_to_choose([first.earlier_line, first.line])
        {
            return Err(error(first, problem!("; {advice}", advice = Problem::from(advice))));
        }
        conflicts.try_for_each(|conflict| {
            examiner
                .skip_if_lenient::<()>(Err(error(
                    &conflict,
                    problem!("; {--lenient=true} keeps the earlier row"),
                )))
                .map(drop)
        })
    }
}

/// A row that contradicts an earlier one.
pub struct Conflict {
    /// The line of the later row.
    pub line: u64,
    /// The line of the earlier row.
    pub earlier_line: u64,
    /// The field to blame.
    pub field: usize,
    /// A sentence that can go on with ", in line 7".
    pub problem: String,
}
