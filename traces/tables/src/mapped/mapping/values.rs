//! Reads the values of mapped fields in our units.

use traces_model::error::{TraceError, quoted};
use warnings::problem;

use super::{Mapping, SERIAL};
use crate::mapped::advice::names_share;

use crate::mapped::rates::{Marked, PriceMarks};
use crate::mapped::units::{self, Kind, NoDate, Unit};
use crate::mapped::{Field, pasteable};
use crate::records::Records;
use crate::rows::{Value, rounded};

/// Times and amounts stay below this, so that floats hold them exactly and sums do not overflow.
const AMOUNT_MAX: f64 = (1_u64 << 53) as f64;

/// A spreadsheet's day number at the beginning of 1970, in microseconds.
const SERIAL_1970_US: f64 = 25_569.0 * SERIAL.1;

/// Parses a number whose comma cannot mark thousands, as in `0,290` or `1,21`.
fn with_decimal_comma(text: &str) -> Option<f64> {
    let (whole, fraction) =
        text.split_once(',').filter(|(whole, fraction)| *whole == "0" || fraction.len() != 3)?;
    format!("{whole}.{fraction}").parse().ok()
}

/// Rounds an amount in our unit. An amount above 0 stays above 0.
pub fn whole_amount(amount: f64) -> u64 {
    rounded(amount).unsigned_abs().max(u64::from(amount > 0.0))
}

/// Why a bare number cannot be read.
pub struct MissingUnit {
    /// The end of a sentence about the number.
    pub problem: &'static str,
    /// The unit that the number and its column suggest.
    pub likely: &'static str,
}

impl Mapping {
    /// Returns the value of a field of any numeric kind in our unit; `None` if it is missing.
    pub fn number(&self, records: &Records<'_>, field: usize) -> Result<Option<f64>, TraceError> {
        let kind = self.fields[field].kind;
        let Some(mapped) = self.mapped[field].as_ref().filter(|_| kind.is_real()) else {
            return Ok(self.amount(records, field)?.map(|amount| amount as f64));
        };
        let value = self.value(records, field).stated();
        let column_size = mapped.unit.map_or(1.0, |(_, size)| size);
        if let Some(number) = records.as_number(value) {
            return Ok(Some(number * column_size));
        }
        let is_stated =
            |text: &str| kind != Kind::Price || !text.eq_ignore_ascii_case("unavailable");
        let Some(text) = value.text().filter(|text| is_stated(text)) else { return Ok(None) };

        let wrong = |problem: &str| self.error(records, field, problem);
        let Marked { number, marks } =
            Marked::split(&text).ok_or_else(|| wrong("is not a number"))?;
        let number = records
            .as_number(Value::Text(number))
            .or_else(|| with_decimal_comma(number))
            .ok_or_else(|| wrong("is not a number"))?;
        if marks.trim().is_empty() {
            return Ok(Some(number * column_size));
        }
        let unknown_unit = || wrong("is not a number, or has an unknown unit");
        if kind != Kind::Price {
            let is_factor =
                matches!(kind, Kind::Speed | Kind::Number) && ["x", "×"].contains(&marks.trim());
            let size = if is_factor { 1.0 } else { kind.unit(&marks).ok_or_else(unknown_unit)?.1 };
            return Ok(Some(number * size));
        }
        let PriceMarks { currency, period } = PriceMarks::parse(&marks).ok_or_else(unknown_unit)?;
        if currency.is_some_and(|currency| *mapped.currency.get_or_init(|| currency) != currency) {
            return Err(wrong("is in another currency than an earlier row"));
        }
        Ok(Some(number * period.map_or(column_size, |(_, size)| size)))
    }

    /// Returns a count, a time or an amount in our unit; `None` if it is missing.
    #[inline]
    pub fn amount(&self, records: &Records<'_>, field: usize) -> Result<Option<u64>, TraceError> {
        let Some(mapped) = &self.mapped[field] else { return Ok(None) };
        // Most values are small whole numbers in a known unit.
        let usual = match self.fields[field].kind {
            Kind::Instant | Kind::Duration => mapped.takes_seconds.then_some(1e6),
            Kind::Devices => Some(1e3),
            Kind::Bytes
            | Kind::Count
            | Kind::Text
            | Kind::Price
            | Kind::Watts
            | Kind::Intensity
            | Kind::Speed
            | Kind::Number => None,
        };
        let value = self.value(records, field);
        let whole = match value {
            Value::Int(number) => u32::try_from(number).ok(),
            Value::Text(text) => text.parse().ok(),
            Value::Missing | Value::Float(_) | Value::Instant(_) | Value::Duration(_) => None,
        };
        let size =
            mapped.unit.map(|it| it.1).or(usual).filter(|&size| (1.0..SERIAL.1).contains(&size));
        match whole.zip(size).map(|(whole, size)| f64::from(whole) * size) {
            Some(amount) if amount < AMOUNT_MAX => Ok(Some(rounded(amount).unsigned_abs())),
            Some(_) | None => Ok(self.exact_amount(records, field)?.map(whole_amount)),
        }
    }

    /// Returns the unit that a field's value needs in `--columns`, if the value is a bare number that cannot do without.
    pub fn missing_unit(&self, records: &Records<'_>, field: usize) -> Option<MissingUnit> {
        // A known layout says that times are seconds, but a copy of such a file may have the unit of its header.
        let is_assumed = |(name, _): Unit| name == "s" && self.layout.is_some();
        let mapped =
            self.mapped[field].as_ref().filter(|mapped| mapped.unit.is_none_or(is_assumed))?;
        let number = records.as_number(self.value(records, field))?;
        let kind = self.fields[field].kind;
        let is_time = matches!(kind, Kind::Instant | Kind::Duration);
        let (problem, likely) = if kind == Kind::Bytes && number != 0.0 {
            let is_share =
                self.has_measured_amounts && names_share(self.column_name(records, field));
            let likely = units::likely_memory_unit(number);
            ("has no unit", if is_share { units::PERCENT_OF_REQUEST.0 } else { likely })
        } else if is_time && number * 1e6 >= AMOUNT_MAX {
            let likely = match number {
                ..1e13 => "ms",
                ..1e16 => "us",
                _ => "ns",
            };
            ("is too large for seconds", likely)
        } else if is_time && mapped.unit.is_none() && !mapped.takes_seconds {
            ("has no unit, and other times are not in seconds", "s")
        } else {
            return None;
        };
        Some(MissingUnit { problem, likely })
    }

    /// Returns the error for a field that lacks its unit. It also asks for the other units that the row lacks.
    fn ask_for_units(&self, records: &Records<'_>, field: usize, own: &MissingUnit) -> TraceError {
        let choice = |field, missing: &MissingUnit| {
            let column = pasteable(self.column_name(records, field));
            format!("{}={column}:{}", self.option_name(field), missing.likely)
        };
        let mut problem = own.problem.to_owned();
        let mut choices = vec![choice(field, own)];
        for other in (0..self.fields.len()).filter(|&other| other != field) {
            // Columns that a reader has added repeat the name of a field.
            if self.fields[other].name != self.fields[field].name
                && let Some(missing) = self.missing_unit(records, other)
            {
                let column = quoted(self.column_name(records, other));
                problem += &format!(", and {column} {}", missing.problem);
                choices.push(choice(other, &missing));
            }
        }
        let (choices, units) = (choices.join(","), self.unit_names(self.fields[field].kind));
        let advice = problem!(
            UnclearUnit,
            "add {--columns=<choices>} if that guess is right; the units are {units}",
            choices,
            units
        );
        self.error(records, field, problem!("{reason}: {advice}", reason = problem, advice))
    }

    /// Parses an amount of cores or bytes that has its own unit.
    fn with_own_unit(&self, records: &Records<'_>, field: usize, text: &str) -> Option<f64> {
        let Field { name, kind, .. } = self.fields[field];
        let number = |text| records.as_number(Value::Text(text));
        if self.is_share_of_request(field) {
            return Some(number(text.strip_suffix('%')?.trim_end())? * units::PERCENT_OF_REQUEST.1);
        }
        // `docker stats` writes `900MiB / 15.6GiB`, with the limit after the slash.
        let used = text.split_once(" / ").filter(|_| self.has_measured_amounts);
        let text = used.map_or(text, |(used, _)| used);
        let amount =
            units::with_unit(text, kind).and_then(|(text, size)| Some(number(text)? * size));
        amount.or_else(|| Some(units::gpus_of_a_model(text).filter(|_| name == "gpu")? * 1e3))
    }

    /// Does the same as [`Mapping::amount`] without rounding, for amounts that are still to be added up or divided.
    pub fn exact_amount(
        &self,
        records: &Records<'_>,
        field: usize,
    ) -> Result<Option<f64>, TraceError> {
        let Some(mapped) = &self.mapped[field] else { return Ok(None) };
        let value = self.value(records, field);
        let kind = &self.fields[field].kind;
        let wrong = |problem: &str| Err(self.error(records, field, problem));
        let day_first = || {
            let choice = format!(
                "{}={}:dmy",
                self.option_name(field),
                pasteable(self.column_name(records, field))
            );
            problem!("is ambiguous: add {--columns=<choice>}", choice)
        };
        let is_date = matches!(value, Value::Text(text) if text.as_bytes().get(7) == Some(&b'-') && *kind == Kind::Instant);
        let amount = match (if is_date { None } else { records.as_number(value) }, value, kind) {
            (_, Value::Duration(seconds), Kind::Instant | Kind::Duration) => seconds * 1e6,
            (Some(_), Value::Text(text), Kind::Instant) if text.contains("E+") => {
                return wrong("was rounded by a spreadsheet: format the column as a number");
            }
            (Some(number), ..) => match (mapped.unit, kind) {
                (Some(("serial", size)), _) if number != 0.0 => number * size - SERIAL_1970_US,
                (Some((_, size)), _) => number * size,
                (None, Kind::Bytes | Kind::Instant | Kind::Duration)
                    if let Some(missing) = self.missing_unit(records, field) =>
                {
                    return Err(self.ask_for_units(records, field, &missing));
                }
                (None, Kind::Instant | Kind::Duration) => number * 1e6,
                (None, Kind::Devices) => number * 1e3,
                (None, Kind::Count) if number.fract() != 0.0 => {
                    return wrong("is not a whole number");
                }
                (None, _) => number,
            },
            _ if value.stated() == Value::Missing => return Ok(None),
            (_, Value::Instant(us), Kind::Instant) => us as f64,
            // Slurm's words for what has not happened, or has no bound.
            (_, Value::Text("Unknown" | "UNLIMITED" | "Partition_Limit" | "INVALID"), _) => {
                return Ok(None);
            }
            (_, Value::Text(text), Kind::Instant) => match units::instant(text, mapped.order) {
                Ok(us) => us as f64,
                Err(NoDate::NeedsOrder) => {
                    let problem = problem!(
                        AmbiguousDate,
                        "{advice} for day first, or :mdy for month first",
                        advice = day_first()
                    );
                    return Err(self.error(records, field, problem));
                }
                Err(NoDate::ShortYear) => {
                    let problem =
                        problem!("{advice} or :mdy if the year comes last", advice = day_first());
                    return Err(self.error(records, field, problem));
                }
                Err(NoDate::Wrong) => return wrong("is neither a number nor a date"),
            },
            (_, Value::Text(text), Kind::Duration) => match units::duration(text) {
                Some(us) => us,
                None => return wrong("is no duration, such as 5400, 1h30m or 01:30:00"),
            },
            (_, Value::Text(text), Kind::Devices | Kind::Bytes)
                if let Some(amount) = self.with_own_unit(records, field, text) =>
            {
                amount
            }
            _ => return wrong("is not a number"),
        };
        if !(0.0..AMOUNT_MAX).contains(&amount) {
            if let Some(missing) = self.missing_unit(records, field) {
                return Err(self.ask_for_units(records, field, &missing));
            }
            return wrong(if amount < 0.0 { "is negative" } else { "is too large" });
        }
        Ok(Some(amount))
    }
}
