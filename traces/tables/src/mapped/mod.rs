//! The one way to open a table whose columns the user may name: jobs, machines, catalogues, series, speeds and usage.
//!
//! A reader describes its kind of table in a [`Schema`]. [`Table`] finds the sheet, the header, the columns and their units,
//! passes the rows of data to the reader, and reports what it read and ignored. `docs/reference/table-rules.md` has the rules.
//!
//! - `schema`: kinds of tables and their fields. `choice`: the parts of `--columns`.
//! - `mapping`: which column holds which field, and its values. `units`, `rates` and `month_names` parse them.
//! - `totals`: recognises rows of totals. `date_order` settles whether the day or the month comes first.
//! - `advice`: finds the `--columns` that would read an unread column, or would choose between conflicting rows.
//! - `completion`: the error for missing fields.

mod advice;
mod choice;
mod completion;
mod date_order;
pub mod mapping;
mod month_names;
mod rates;
mod schema;
mod totals;
pub mod units;

pub use self::advice::{
    Conflict, listed, look_like_day_numbers, names_provision, names_share, pasteable,
};
pub use self::choice::TableOptions;
pub use self::choice::{Choice, SIDE_TABLES};
pub use self::date_order::{needs_order, with_date_order};
use warnings::{Counted, Note, Problem, problem};

use self::mapping::{Doubts, Mapping};
pub use self::schema::{Field, KnownLayout, Schema, is_known, words};
use traces_model::doctor::Topic;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;

use self::totals::Totals;
use self::units::DateOrder;
use crate::input::InputFile;
use crate::records::Records;
use crate::rows::{Layout, Rows, plain};

/// Opens a file that has a format's own layout; `None` if it is an ordinary table.
pub type OwnRows = for<'a> fn(&'a InputFile) -> Result<Option<Box<dyn Rows + 'a>>, TraceError>;

/// Most sheets of a workbook that are searched for a table. Our own limit.
const SHEET_COUNT_MAX: usize = 50;

/// All that decides how a table is opened.
#[derive(Clone, Copy)]
pub struct Opening<'a> {
    /// The kind of table.
    pub schema: &'static Schema,
    /// The user's choices, which may also be about other tables.
    pub user: &'a [Choice<'a>],
    /// A format's choices, each for a table that has its column.
    pub defaults: &'a [Choice<'a>],
    /// Further columns that the reader takes itself. They help to find the header.
    pub extra: &'a [&'a str],
    /// The columns of a file that is published without a header.
    pub without_header: &'a [&'a str],
    /// Opens a file in the format's own layout.
    pub own_rows: OwnRows,
    /// How dates such as 01/02/2024 are read, if that is settled.
    pub order: Option<DateOrder>,
    /// Whether the user's choices may be meant for other files, so that a choice of an absent column is no error.
    pub skips_absent_columns: bool,
}

/// A table with its columns mapped to fields.
pub struct Table<'a> {
    /// The rows.
    pub records: Records<'a>,
    /// Which column holds which field.
    pub mapping: Mapping,
    opening: Opening<'a>,
    /// The sheet that is read, in a workbook of several.
    sheet: Option<String>,
    filters: Vec<Filter<'a>>,
}

/// A choice `where=COLUMN:VALUE`.
struct Filter<'a> {
    column: usize,
    value: &'a str,
}

impl Filter<'_> {
    fn keeps(&self, records: &Records<'_>) -> bool {
        let text = records.rows.get(self.column).text().unwrap_or_default();
        text == self.value || pasteable(&text) == self.value.trim_matches('_')
    }
}

impl<'a> Opening<'a> {
    /// Prepares to open an ordinary table with the user's choices.
    pub const fn new(schema: &'static Schema, user: &'a [Choice<'a>]) -> Self {
        Self {
            schema,
            user,
            defaults: &[],
            extra: &[],
            without_header: &[],
            own_rows: |_| Ok(None),
            order: None,
            skips_absent_columns: false,
        }
    }

    /// Finds the sheet, the header and the columns.
    pub fn open(self, file: &'a InputFile) -> Result<Table<'a>, TraceError> {
        let sheet = self.choose_sheet(file)?;
        let mut table = self.open_sheet(file, sheet.clone(), &[])?;
        if !table.mapping.has_tentative() {
            return Ok(table);
        }
        let unreadable = table.mapping.unreadable_tentative(&mut table.records);
        self.open_sheet(file, sheet, &unreadable)
    }

    /// Returns the sheet that the user names, or else the first that has the required columns and is not plainly another
    /// kind of table. `None` is the file's only table.
    fn choose_sheet(self, file: &'a InputFile) -> Result<Option<String>, TraceError> {
        let sheets = file.sheets();
        if let Some(choice) =
            self.schema.own(self.user).find(|choice| choice.field == choice::SHEET)
        {
            let exact = sheets.iter().find(|name| *name == choice.column);
            let found =
                exact.or_else(|| sheets.iter().find(|name| plain(name) == plain(choice.column)));
            return found.cloned().map(Some).ok_or_else(|| TraceError::Unreadable {
                file: file.label.to_string(),
                problem: match sheets.is_empty() {
                    true => {
                        problem!(BadValue, "{--columns} names a sheet, but this is no workbook")
                            .to_owned()
                    }
                    false => format!(
                        "there is no sheet {} among {}",
                        quoted(choice.column),
                        listed(&sheets)
                    )
                    .into(),
                },
            });
        }
        if sheets.len() < 2 {
            return Ok(None);
        }

        let is_complete = |opening: Self, sheet: &String| {
            opening
                .open_sheet(file, Some(sheet.clone()), &[])
                .is_ok_and(|table| table.lacking_field().is_none())
        };
        let is_another_table = |sheet: &String| {
            self.schema.main_table.is_some_and(|main| {
                self.schema.is_sheet_of_another(sheet)
                    || is_complete(Opening::new(main, self.user), sheet)
            })
        };
        let searched = || sheets.iter().take(SHEET_COUNT_MAX);
        let best = searched().find(|sheet| !is_another_table(sheet) && is_complete(self, sheet));
        // If no sheet is complete, the error should be about the one that comes closest.
        let closest = || {
            searched().rev().max_by_key(|&sheet| {
                let table = self.open_sheet(file, Some(sheet.clone()), &[]);
                table.map_or(0, |table| table.mapping.mapped_count())
            })
        };
        Ok(best.or_else(closest).cloned())
    }

    /// Opens a sheet without guessing columns for the fields `unguessed`.
    fn open_sheet(
        self,
        file: &'a InputFile,
        sheet: Option<String>,
        unguessed: &[usize],
    ) -> Result<Table<'a>, TraceError> {
        let schema = self.schema;
        let chosen: Vec<Choice<'_>> =
            schema.own(self.user).chain(schema.own(self.defaults)).collect();
        let of_layouts = schema.layouts.iter().flat_map(|layout| layout.signature);
        let others: Vec<String> = self
            .extra
            .iter()
            .chain(self.without_header)
            .chain(of_layouts)
            .map(|name| plain(name))
            .collect();
        let is_known =
            |name: &str| is_known(schema.fields, &chosen, name) || others.contains(&plain(name));
        let layout = Layout { is_known: &is_known, without_header: self.without_header };
        let mut records = match &sheet {
            Some(sheet) => Records::of_sheet(file, sheet, &layout)?,
            None => match (self.own_rows)(file)? {
                Some(rows) => Records::of(file, rows),
                None => Records::open(file, &layout)?,
            },
        };

        let mapping = Mapping::find(&self, &mut records, unguessed)?;
        let mut filters = Vec::new();
        for choice in schema.own(self.user).filter(|choice| choice.field == choice::WHERE) {
            if self.skips_absent_columns && !choice.applies_to(records.rows.names()) {
                continue;
            }
            let column = records
                .column(choice.column)?
                .ok_or_else(|| records.lacks(choice.column, Problem::default()))?;
            filters.push(Filter { column, value: choice.unit.unwrap_or_default() });
        }
        Ok(Table { records, mapping, opening: self, sheet, filters })
    }
}

impl<'a> Table<'a> {
    /// Opens the same table again, for a separate pass over its rows.
    pub fn reopen(&self) -> Result<Table<'a>, TraceError> {
        self.opening.open_sheet(self.records.file, self.sheet.clone(), &[])
    }

    /// Returns the sheet that is read, in a workbook of several.
    pub fn sheet(&self) -> Option<&str> {
        self.sheet.as_deref()
    }

    fn lacking_field(&self) -> Option<usize> {
        let mut groups = self.opening.schema.required.iter();
        groups
            .find(|group| !group.iter().any(|&field| self.mapping.has(field)))
            .map(|group| group[0])
    }

    /// Refuses a table that lacks a required field.
    pub fn check_required(&self) -> Result<(), TraceError> {
        self.lacking_field().map_or(Ok(()), |field| Err(self.lacks(field)))
    }

    /// Says which sheet and which columns are read, and which are not.
    pub fn report_columns(&self, examiner: &mut Examiner) {
        self.report_columns_as(&self.mapping.written(&self.records), examiner);
    }

    /// Does the same for a reader that names fields itself. The `columns` are written as `--columns` takes them.
    pub fn report_columns_as(&self, columns: &str, examiner: &mut Examiner) {
        let file = self.records.file;
        if let Some(sheet) = &self.sheet {
            let others: Vec<String> =
                file.sheets().into_iter().filter(|other| other != sheet).collect();
            if !others.is_empty() {
                examiner.tell_once(
                    &file.label,
                    Note::Sheet { sheet: sheet.clone(), other_sheets: others },
                );
            }
        }
        examiner.tell_once(&file.label, Note::Columns { mapping: columns.to_owned() });
        self.records.report_unread(examiner);
    }

    /// Reports the columns, and those among the unread ones that look like a missing field.
    pub fn report(&self, examiner: &mut Examiner) {
        self.report_columns(examiner);
        self.report_likely_columns(examiner, |_| true);
    }

    /// Calls `each` for every row of data, and lets the examiner decide about wrong ones.
    pub fn for_each(
        &mut self,
        examiner: &mut Examiner,
        mut each: impl FnMut(&Records<'_>, &Mapping, &mut Examiner) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        let Self { records, mapping, filters, opening, .. } = self;
        let mut totals = Totals::new(opening.schema, records, mapping);
        // A named format knows its columns.
        let is_generic = opening.defaults.is_empty() && mapping.layout.is_none();
        let mut doubts = Doubts::of(mapping, records, is_generic);
        let mut is_at_units = mapping.has_row_of_units();
        let mut has_kept_row = false;
        let mut ambiguous = None;
        records.for_each(examiner, |records, examiner| {
            let leave_out = |examiner: &mut Examiner, rows: Topic, column: usize| {
                let detail = || records.rows.get(column).quoted();
                examiner.remark(FindingKind::TitleLine, rows, &records.place(), detail);
                Ok(())
            };
            if std::mem::take(&mut is_at_units) {
                examiner.tell_once(&records.file.label, Note::RowOfUnits);
                return Ok(());
            }
            if let Some(filter) = filters.iter().find(|filter| !filter.keeps(records)) {
                return leave_out(examiner, Counted::ExcludedRows.into(), filter.column);
            }
            has_kept_row = true;
            let leave_out_total = |examiner: &mut Examiner| {
                leave_out(
                    examiner,
                    totals::LEFT_OUT.into(),
                    Totals::label(records, mapping).map_or(0, |label| label.column),
                )
            };
            if totals.as_mut().is_some_and(|totals| totals.is_total(records, mapping)) {
                return leave_out_total(examiner);
            }
            let is_unreadable_total = || {
                Totals::label(records, mapping)
                    .is_some_and(|label| label.explains_error(records, mapping))
            };
            match each(records, mapping, examiner) {
                Ok(()) => {
                    doubts.check(records, mapping, examiner);
                    Ok(())
                }
                // Not even a lenient reader drops rows for that.
                Err(error) if needs_order(&error) => {
                    ambiguous.get_or_insert(error);
                    Ok(())
                }
                Err(_) if is_unreadable_total() => leave_out_total(examiner),
                done => done,
            }
        })?;
        if !has_kept_row && !self.filters.is_empty() {
            return Err(self.no_row_is_kept());
        }
        ambiguous.map_or(Ok(()), Err)
    }
}
