//! Reads the values of mapped fields in our units.

use traces_model::error::TraceError;

use super::{Mapped, Mapping, SERIAL};
use crate::mapped::date_order::NEEDS_ORDER;
use crate::mapped::pasteable;
use crate::mapped::rates::{Marked, PriceMarks};
use crate::mapped::units::{self, Kind, NoDate};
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
            Some(_) | None => self.any_amount(records, field, mapped, value),
        }
    }

    fn any_amount(
        &self,
        records: &Records<'_>,
        field: usize,
        mapped: &Mapped,
        value: Value<'_>,
    ) -> Result<Option<u64>, TraceError> {
        let kind = &self.fields[field].kind;
        let wrong = |problem: &str| Err(self.error(records, field, problem));
        let ask = |problem: &str, example: &str| {
            let (name, column) =
                (self.option_name(field), pasteable(self.column_name(records, field)));
            wrong(&format!("{problem}: add --columns {name}={column}:{example}"))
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
                (None, Kind::Bytes) if number != 0.0 => {
                    return ask("has no unit", "GiB, or B, KiB, MiB, MB, GB");
                }
                (None, Kind::Instant | Kind::Duration) if !mapped.takes_seconds => {
                    return ask(
                        "has no unit, and other times are not in seconds",
                        "s, or ms, us, ns",
                    );
                }
                (None, Kind::Instant | Kind::Duration) if number * 1e6 >= AMOUNT_MAX => {
                    return ask("is too large for seconds", "ms, or us, ns");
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
                    return ask("is ambiguous", &format!("dmy {NEEDS_ORDER}"));
                }
                Err(NoDate::ShortYear) => {
                    return ask("is ambiguous", "dmy or :mdy if the year comes last");
                }
                Err(NoDate::Wrong) => return wrong("is neither a number nor a date"),
            },
            (_, Value::Text(text), Kind::Duration) => match units::duration(text) {
                Some(us) => us,
                None => return wrong("is no duration, such as 5400, 1h30m or 01:30:00"),
            },
            (_, Value::Text(text), Kind::Devices | Kind::Bytes)
                if let Some((number, size)) = units::with_unit(text, *kind)
                    && let Some(number) = records.as_number(Value::Text(number)) =>
            {
                number * size
            }
            _ => return wrong("is not a number"),
        };
        if !(0.0..AMOUNT_MAX).contains(&amount) {
            return wrong(if amount < 0.0 { "is negative" } else { "is too large" });
        }
        Ok(Some(rounded(amount).unsigned_abs().max(u64::from(amount > 0.0))))
    }
}
