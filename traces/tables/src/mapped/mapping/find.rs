//! Decides which column holds which field, and in which unit.

use std::cell::OnceCell;

use traces_model::error::TraceError;
use warnings::{Problem, problem};

use super::{Mapped, Mapping, Rival, SERIAL};
use crate::mapped::schema::NameMatch;
use crate::mapped::units::{
    DEVICE_WORDS, DateOrder, Kind, PERCENT, PERCENT_WORDS, SHARES_OF_REQUEST, Unit,
};
use crate::mapped::{Choice, Field, Opening, names_provision, pasteable, words};
use crate::records::Records;
use crate::rows::{Value, plain};

/// A tentative price above this is more likely that of a purchase. The dearest cloud machines cost some hundred dollars an hour.
const HOURLY_PRICE_MAX: f64 = 1000.0;

/// Returns a cell of a row of units without its brackets.
pub(super) fn unbracketed(cell: &str) -> &str {
    cell.trim_matches(['(', ')', '[', ']', ' ']).trim_start_matches("in ")
}

/// Whether a cell of a row of units says nothing that changes a value, as `#` or `yyyy-mm-dd`.
pub(super) fn is_neutral(unit: &str) -> bool {
    let letters = plain(unit);
    let words = [
        "count", "number", "utc", "date", "time", "datetime", "iso", "x", "factor", "relative",
        "na",
    ];
    letters.is_empty() && !unit.contains('%')
        || words.iter().chain(&DEVICE_WORDS).any(|word| *word == letters)
        || letters.contains("yy")
        || letters.contains("hmm")
}

/// A column whose name fits a field. The best one sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_tentative: bool,
    may_mean_another_thing: bool,
    rank: usize,
    name: String,
    column: usize,
}

impl Mapping {
    /// Takes the user's choices, else those of a format or a known layout where the table has their columns, else the usual
    /// names. The fields `unguessed` get no column by its name.
    pub(in crate::mapped) fn find(
        opening: &Opening<'_>,
        records: &mut Records<'_>,
        unguessed: &[usize],
    ) -> Result<Self, TraceError> {
        let schema = opening.schema;
        let mut user: Vec<Choice<'_>> = schema.own(opening.user).collect();
        if opening.skips_absent_columns {
            user.retain(|choice| choice.applies_to(records.rows.names()));
        }
        let layout = schema.layouts.iter().find(|layout| layout.fits(records.rows.names()));
        let of_layout =
            layout.iter().flat_map(|layout| layout.columns).filter_map(|text| Choice::parse(text));
        let defaults: Vec<Choice<'_>> = schema.own(opening.defaults).chain(of_layout).collect();
        // One order holds for all dates of a table.
        let stated_order = user.iter().find_map(|choice| match choice.unit? {
            "dmy" => Some(DateOrder::DayFirst),
            "mdy" => Some(DateOrder::MonthFirst),
            _ => None,
        });
        let mut mapping = Self {
            prefix: schema.prefix,
            fields: schema.fields.to_vec(),
            mapped: Vec::new(),
            ignored: Vec::new(),
            tentative: Vec::new(),
            rivals: Vec::new(),
            has_measured_amounts: schema.has_measured_amounts,
            layout,
            order: stated_order.or(opening.order),
            first_row: records.rows.peek(),
            has_row_of_units: false,
        };

        for (position, field) in schema.fields.iter().enumerate() {
            let is_its = |choice: &&Choice<'_>| choice.field == field.name;
            let mut choice = user.iter().find(is_its).copied();
            for default in defaults.iter().filter(is_its) {
                if choice.is_none()
                    && (default.column == "-" || records.column(default.column)?.is_some())
                {
                    choice = Some(*default);
                }
            }
            let mapped = match choice {
                Some(Choice { column: "-", .. }) => {
                    mapping.ignored.push(position);
                    None
                }
                Some(choice) => Some(mapping.map(field, choice, records)?),
                None if unguessed.contains(&position) => None,
                None => mapping.guess(position, opening, records)?,
            };
            mapping.mapped.push(mapped);
        }

        // Without a required field the table would fail anyway, and the error about the value says more.
        for group in schema.required {
            if group.iter().all(|field| !mapping.has(*field) || mapping.tentative.contains(field)) {
                mapping.tentative.retain(|field| !group.contains(field));
            }
        }
        mapping.take_row_of_units(records)?;
        mapping.doubt_seconds(&user);
        Ok(mapping)
    }

    /// Maps a field to the column whose name fits best.
    fn guess(
        &mut self,
        position: usize,
        opening: &Opening<'_>,
        records: &mut Records<'_>,
    ) -> Result<Option<Mapped>, TraceError> {
        let field = self.fields[position];
        let names = records.rows.names();
        let candidates = names.iter().enumerate().filter_map(|(column, name)| {
            let found = field.matches(name).or_else(|| {
                // A measured column is taken even in an unknown unit, which the reader then refuses.
                let found =
                    field.matches_before_brackets(name).filter(|_| self.has_measured_amounts)?;
                (!names_provision(name)).then_some(NameMatch { is_tentative: true, ..found })
            })?;
            let is_chosen =
                |choice: &Choice<'_>| choice.is_of_a_field() && plain(choice.column) == plain(name);
            // A column that was chosen for one field is not also guessed to be another.
            if opening.schema.own(opening.user).any(|choice| is_chosen(&choice)) {
                return None;
            }
            // A name that was chosen in another table may mean here what it means there.
            let is_tentative = found.is_tentative || opening.user.iter().any(is_chosen);
            let is_repeated = || names.iter().filter(|other| *other == name).nth(1).is_some();
            (!is_tentative || !is_repeated()).then(|| Candidate {
                is_tentative,
                may_mean_another_thing: self.may_mean_another_thing(name, names),
                rank: found.rank,
                name: name.clone(),
                column,
            })
        });
        let mut candidates: Vec<Candidate> = candidates.collect();
        candidates.sort();
        let Some((best, others)) = candidates.split_first() else { return Ok(None) };

        // To drop a measured column would hide its wrong values.
        let is_measured =
            self.has_measured_amounts && matches!(field.kind, Kind::Devices | Kind::Bytes);
        self.tentative.extend((best.is_tentative && !is_measured).then_some(position));
        // A percentage is no other reading of an amount of memory.
        let others =
            others.iter().filter(|other| field.kind != Kind::Bytes || !other.name.contains('%'));
        self.rivals.extend(others.map(|other| Rival { field: position, column: other.column }));
        self.map(&field, Choice { field: field.name, column: &best.name, unit: None }, records)
            .map(Some)
    }

    /// Whether a column that has one of a field's names is likely to hold something else, in view of the other columns.
    fn may_mean_another_thing(&self, column: &str, columns: &[String]) -> bool {
        let has = |wanted: &str| columns.iter().any(|name| plain(name) == wanted);
        match &*plain(column) {
            // The sockets of a host.
            "cpu" | "cpus" if has("corespercpu") => true,
            // The size of a virtual machine.
            "cpucores" if self.has_measured_amounts && has("cpuusage") => true,
            "cpuusage" if has("cpucores") => false,
            // A utilisation, such as `%cpu` next to `cpus`.
            _ => column.contains('%'),
        }
    }

    /// Adds a field for a column whose name says nothing about its unit, and returns the field's position.
    pub fn add_in_unit(
        &mut self,
        field: Field,
        column: usize,
        unit: Option<&str>,
        records: &mut Records<'_>,
    ) -> Result<usize, TraceError> {
        records.take(column);
        let name = &records.rows.names()[column];
        let mut mapped = self.map_from(
            &field,
            Ok(column),
            Choice { field: field.name, column: name, unit },
            records,
        )?;
        mapped.unit = mapped.unit.filter(|_| unit.is_some());
        self.fields.push(field);
        self.mapped.push(Some(mapped));
        Ok(self.fields.len() - 1)
    }

    /// Adds a field for a column that the reader has picked itself, and returns the field's position.
    pub fn add(
        &mut self,
        field: Field,
        column: &str,
        records: &mut Records<'_>,
    ) -> Result<usize, TraceError> {
        records.column(column)?.ok_or_else(|| records.lacks(column, Problem::default()))?;
        let mapped = self.map(&field, Choice { field: field.name, column, unit: None }, records)?;
        self.fields.push(field);
        self.mapped.push(Some(mapped));
        self.take_row_of_units(records)?;
        Ok(self.fields.len() - 1)
    }

    fn map(
        &self,
        field: &Field,
        choice: Choice<'_>,
        records: &mut Records<'_>,
    ) -> Result<Mapped, TraceError> {
        let from = match records.column(choice.column)? {
            Some(position) => Ok(position),
            None if choice.may_be_constant() => Err(choice.column.to_owned()),
            None => return Err(records.lacks(choice.column, Problem::default())),
        };
        self.map_from(field, from, choice, records)
    }

    /// Returns the units that `--columns` takes for a kind of field, beside those of the kind itself.
    fn shares_of_request(&self, kind: Kind) -> &'static [Unit] {
        let is_measured = self.has_measured_amounts && matches!(kind, Kind::Devices | Kind::Bytes);
        if is_measured { &SHARES_OF_REQUEST } else { &[] }
    }

    /// Lists the units that `--columns` takes for a kind of field.
    pub fn unit_names(&self, kind: Kind) -> String {
        let shares = self.shares_of_request(kind).iter();
        shares.fold(kind.unit_names(), |names, (share, _)| format!("{names}, {share}"))
    }

    /// Maps a field to a column or a constant, and finds its unit.
    pub(super) fn map_from(
        &self,
        field: &Field,
        from: Result<usize, String>,
        Choice { column, unit, .. }: Choice<'_>,
        records: &Records<'_>,
    ) -> Result<Mapped, TraceError> {
        let mut mapped = Mapped {
            from,
            unit: None,
            is_unit_chosen: unit.is_some(),
            order: self.order,
            takes_seconds: true,
            currency: OnceCell::new(),
        };
        match (unit, &mapped.from) {
            (Some("dmy"), _) if field.kind == Kind::Instant => {
                mapped.order = Some(DateOrder::DayFirst)
            }
            (Some("mdy"), _) if field.kind == Kind::Instant => {
                mapped.order = Some(DateOrder::MonthFirst)
            }
            (Some("serial"), _) if field.kind == Kind::Instant => mapped.unit = Some(SERIAL),
            (Some(unit), _) => {
                let known = self.unit_names(field.kind);
                let problem = problem!(
                    UnclearUnit,
                    "{unit:?} is no unit of `{prefix}{name}`: {units}",
                    unit,
                    prefix = self.prefix,
                    name = field.name,
                    units = known
                );
                let wrong = || records.place().field(column, problem);
                let mut shares = self.shares_of_request(field.kind).iter().copied();
                let share = shares.find(|(name, _)| *name == unit);
                mapped.unit = Some(share.or_else(|| field.kind.unit(unit)).ok_or_else(wrong)?);
            }
            (None, Ok(position)) => {
                let header = &records.rows.names()[*position];
                let bracketed = header
                    .split(['(', '['])
                    .skip(1)
                    .map(unbracketed)
                    .find(|text| text.contains('/'));
                if let Some(unit) = bracketed.filter(|unit| {
                    matches!(field.kind, Kind::Price | Kind::Speed)
                        && field.kind.unit(unit).is_none()
                }) && field.matches(header).is_none()
                {
                    let (name, units) = (
                        format!("{}{}={}", self.prefix, field.name, pasteable(header)),
                        field.kind.unit_names(),
                    );
                    let advice = problem!(
                        UnclearUnit,
                        "convert the values, or take them as they are with {--columns=<name>:PERIOD}, one of {units}",
                        name,
                        units
                    );
                    return Err(records.place().field(
                        header,
                        problem!("{unit:?} is no known unit: {advice}", unit, advice),
                    ));
                }
                let after_usual_name = field.matches(header).and_then(|found| found.unit);
                let is_percent = self.has_measured_amounts
                    && field.kind == Kind::Devices
                    && words(header).last().is_some_and(|word| PERCENT_WORDS.contains(&&**word));
                mapped.unit = after_usual_name.or(is_percent.then_some(PERCENT)).or_else(|| {
                    [header, column].into_iter().find_map(|name| field.kind.unit_in_name(name))
                });
            }
            (None, Err(_)) => {}
        }
        Ok(mapped)
    }

    /// Takes the units from the first row, if that has no number, and has a unit in a column of numbers.
    fn take_row_of_units(&mut self, records: &Records<'_>) -> Result<(), TraceError> {
        let has_digits = |cell: &String| {
            cell.to_lowercase()
                .replace("co2", "")
                .replace("1/", "")
                .contains(|c: char| c.is_ascii_digit())
        };
        if self.first_row.iter().any(has_digits) {
            return Ok(());
        }
        let numeric = (0..self.fields.len()).filter(|&field| self.fields[field].kind != Kind::Text);
        let cells: Vec<(usize, String)> = numeric
            .filter_map(|field| {
                Some((field, unbracketed(self.first_row.get(self.column(field)?)?).to_owned()))
            })
            .collect();
        let has_only_dashes = Some(self.first_row.concat())
            .is_some_and(|row| !row.is_empty() && row.bytes().all(|sign| sign == b'-'));
        self.has_row_of_units = has_only_dashes
            || cells.iter().any(|(field, cell)| {
                Value::Text(cell).stated() != Value::Missing
                    && (is_neutral(cell) || self.fields[*field].kind.unit(cell).is_some())
            });
        if !self.has_row_of_units {
            return Ok(());
        }

        for (field, cell) in cells {
            let (kind, name) = (self.fields[field].kind, self.option_name(field));
            let column = self.column_name(records, field).to_owned();
            let Some(mapped) = self.mapped[field].as_mut().filter(|mapped| !mapped.is_unit_chosen)
            else {
                continue;
            };
            let problem = match kind.unit(&cell) {
                Some(unit) if mapped.unit.is_none_or(|of_header| of_header == unit) => {
                    mapped.unit = Some(unit);
                    continue;
                }
                _ if is_neutral(&cell) || matches!(kind, Kind::Count | Kind::Number) => continue,
                Some(_) => "differs from the header's unit",
                None => "is no known unit",
            };
            let (option, units) = (pasteable(&column), kind.unit_names());
            let advice = problem!(
                UnclearUnit,
                "state it with {--columns=<name>=<option>:UNIT}, as one of {units}",
                name,
                option,
                units
            );
            return Err(records.place().field(
                &column,
                problem!(
                    "{cell:?} below the header {reason}; {advice}",
                    cell,
                    reason = problem,
                    advice
                ),
            ));
        }
        Ok(())
    }

    /// Whoever writes times in milliseconds may well write durations so. Then bare numbers are not taken for seconds.
    fn doubt_seconds(&mut self, user: &[Choice<'_>]) {
        let is_finer = |choice: &Choice<'_>| {
            choice
                .unit
                .and_then(|unit| Kind::Instant.unit(unit))
                .is_some_and(|(_, size)| size < 1e6)
                && self
                    .fields
                    .iter()
                    .any(|field| field.name == choice.field && field.kind == Kind::Instant)
        };
        if user.iter().any(is_finer) {
            self.mapped
                .iter_mut()
                .flatten()
                .for_each(|mapped| mapped.takes_seconds = mapped.from.is_err());
        }
    }

    pub(in crate::mapped) fn has_tentative(&self) -> bool {
        self.tentative.iter().any(|&field| self.fields[field].kind != Kind::Text)
    }

    /// Reads the table to its end, and returns the tentative fields that have a missing or wrong value.
    pub(in crate::mapped) fn unreadable_tentative(&self, records: &mut Records<'_>) -> Vec<usize> {
        let mut unreadable = Vec::new();
        if self.has_row_of_units {
            records.rows.advance();
        }
        while let Some(row) = records.rows.advance() {
            if row.is_err() || crate::mapped::totals::Totals::label(records, self).is_some() {
                continue;
            }
            for &field in
                self.tentative.iter().filter(|&&field| self.fields[field].kind != Kind::Text)
            {
                let is_price = self.fields[field].kind == Kind::Price;
                let most = if is_price { HOURLY_PRICE_MAX } else { f64::MAX };
                let is_sound = self.number(records, field).is_ok_and(|number| {
                    number.map_or(is_price, |number| (0.0..=most).contains(&number))
                });
                if !is_sound && !unreadable.contains(&field) {
                    unreadable.push(field);
                }
            }
        }
        unreadable
    }
}
