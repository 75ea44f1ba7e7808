//! Which column of a table holds which field, and in which unit.

use std::borrow::Cow;

use cell::Band;

use super::units::{self, DateOrder, Kind, NoDate};
use crate::error::{TraceError, quoted};
use crate::records::{Records, Value, plain, rounded};
use crate::source::Source;

/// Times and amounts stay below this, so that floats hold them exactly and sums do not overflow.
const AMOUNT_MAX: f64 = (1_u64 << 53) as f64;

/// A spreadsheet's day numbers: their unit, and their value at the beginning of 1970, in microseconds.
const SERIAL: (&str, f64) = ("serial", 8.64e10);
const SERIAL_1970_US: f64 = 25_569.0 * SERIAL.1;

/// Ends the error about a date that needs its order.
pub(super) const NEEDS_ORDER: &str = "for day first, or :mdy for month first";

/// A field that a table may have.
pub(crate) struct Field {
    /// The name in `--columns`.
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    /// Usual names of its column, as [`plain`] has them, the likeliest first.
    pub(crate) usual: &'static str,
}

impl Field {
    /// Returns how likely a column holds the field, 0 being best, and the unit that its name states.
    fn matches(&self, column: &str) -> Option<(usize, Option<(&'static str, f64)>)> {
        let column = plain(column);
        self.usual.split_whitespace().enumerate().find_map(|(rank, name)| {
            match column.strip_prefix(name)? {
                "" => Some((rank, None)),
                unit => {
                    Some((rank, Some(self.kind.unit(unit.strip_prefix("in").unwrap_or(unit))?)))
                }
            }
        })
    }
}

/// A part of `--columns`: `FIELD=COLUMN[:UNIT]`, `FIELD=VALUE` or `FIELD=-`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Choice<'a> {
    pub(crate) field: &'a str,
    pub(crate) column: &'a str,
    pub(crate) unit: Option<&'a str>,
}

impl<'a> Choice<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (field, column) = text.split_once('=')?;
        let split = column.rsplit_once(':');
        let (column, unit) = split.map_or((column, None), |it| (it.0, Some(it.1.trim())));
        Some(Self { field: field.trim(), column: column.trim(), unit })
    }

    /// Returns the user's choices, which have to be among these fields.
    pub(crate) fn all_of(source: &'a Source<'_>, known: &[&str]) -> Result<Vec<Self>, TraceError> {
        let mut choices: Vec<Self> = Vec::new();
        for text in source.reading.columns.iter().flat_map(|it| it.split(',')) {
            let wrong = |problem: String| source.error(format!("--columns {text}: {problem}"));
            let choice = Self::parse(text).ok_or_else(|| wrong("write FIELD=COLUMN".into()))?;
            if !known.contains(&choice.field) {
                return Err(wrong(format!("the fields are {}", known.join(", "))));
            }
            if choices.iter().any(|it| it.field == choice.field) {
                return Err(wrong("the field is named twice".into()));
            }
            choices.push(choice);
        }
        Ok(choices)
    }
}

struct Mapped {
    /// The column, or else the value of all rows.
    from: Result<usize, String>,
    unit: Option<(&'static str, f64)>,
    order: Option<DateOrder>,
    /// Whether a bare number is seconds.
    takes_seconds: bool,
}

/// The columns of a list of fields.
pub(crate) struct Mapping {
    fields: &'static [Field],
    mapped: Vec<Option<Mapped>>,
}

/// Returns whether a column has one of the usual names, or one that somebody chose.
pub(crate) fn is_known(fields: &[Field], choices: &[Choice<'_>], column: &str) -> bool {
    fields.iter().any(|field| field.matches(column).is_some())
        || choices.iter().any(|it| it.column != "-" && plain(it.column) == plain(column))
}

impl Mapping {
    /// Takes the user's choices, else a format's own where the table has their columns, else the usual names.
    pub(crate) fn find(
        fields: &'static [Field],
        records: &mut Records<'_>,
        (user, preset): (&[Choice<'_>], &[Choice<'_>]),
        order: Option<DateOrder>,
    ) -> Result<Self, TraceError> {
        let mut mapped = Vec::new();
        for field in fields {
            let is_its = |choice: &&Choice<'_>| choice.field == field.name;
            let mut choice = user.iter().find(is_its).copied();
            for own in preset.iter().filter(is_its) {
                if choice.is_none() && (own.column == "-" || records.column(own.column)?.is_some())
                {
                    choice = Some(*own);
                }
            }
            let names = records.rows.names().iter();
            // A column that was chosen for one field is not also guessed to be another.
            let names = names.filter(|it| !user.iter().any(|own| plain(own.column) == plain(it)));
            let usual = names.filter_map(|name| Some((field.matches(name)?.0, name.clone()))).min();
            let usual = usual.as_ref().map(|(_, column)| Choice { field: "", column, unit: None });
            let choice = choice.or(usual).filter(|choice| choice.column != "-");
            mapped.push(choice.map(|it| Self::map(field, it, records, order)).transpose()?);
        }
        // Whoever writes times in milliseconds may well write durations so.
        let is_finer = |it: &Choice<'_>| {
            it.unit.and_then(|unit| Kind::Instant.unit(unit)).is_some_and(|it| it.1 < 1e6)
        };
        if user.iter().any(|it| {
            is_finer(it)
                && fields.iter().any(|field| field.name == it.field && field.kind == Kind::Instant)
        }) {
            mapped
                .iter_mut()
                .flatten()
                .for_each(|it: &mut Mapped| it.takes_seconds = it.from.is_err());
        }
        Ok(Self { fields, mapped })
    }

    fn map(
        field: &Field,
        Choice { column, unit, .. }: Choice<'_>,
        records: &mut Records<'_>,
        order: Option<DateOrder>,
    ) -> Result<Mapped, TraceError> {
        let is_value = column.starts_with(|c: char| c.is_ascii_digit());
        let from = match records.column(column)? {
            Some(at) => Ok(at),
            None if is_value
                || ["true", "false"]
                    .into_iter()
                    .chain(Band::ALL.map(Band::name))
                    .any(|it| it == column) =>
            {
                Err(column.to_owned())
            }
            None => return Err(records.lacks(column, "")),
        };
        let mut mapped = Mapped { from, unit: None, order, takes_seconds: true };
        match unit {
            Some("dmy") if field.kind == Kind::Instant => mapped.order = Some(DateOrder::DayFirst),
            Some("mdy") if field.kind == Kind::Instant => {
                mapped.order = Some(DateOrder::MonthFirst)
            }
            Some("serial") if field.kind == Kind::Instant => mapped.unit = Some(SERIAL),
            Some(unit) => {
                let known = field.kind.unit_names();
                let problem = format!("{} is no unit of `{}`: {known}", quoted(unit), field.name);
                let wrong = || records.place().field(column, problem);
                mapped.unit = Some(field.kind.unit(unit).ok_or_else(wrong)?);
            }
            None if !is_value => {
                let mut words = column.rsplit(|c: char| !c.is_alphanumeric());
                let last = words.find(|it| !it.is_empty()).filter(|it| *it != column);
                let in_name = field.matches(column).and_then(|it| it.1);
                mapped.unit = in_name.or_else(|| field.kind.unit(last?));
            }
            None => {}
        }
        Ok(mapped)
    }

    #[inline]
    pub(crate) fn has(&self, field: usize) -> bool {
        self.mapped[field].is_some()
    }

    /// Whether a field has a column, and nothing states its unit.
    pub(crate) fn lacks_unit(&self, field: usize) -> bool {
        self.mapped[field].as_ref().is_some_and(|it| it.from.is_ok() && it.unit.is_none())
    }

    /// Whether a field has a column that has no value in this row.
    #[inline]
    pub(crate) fn is_empty(&self, records: &Records<'_>, field: usize) -> bool {
        self.has(field) && self.value(records, field).stated() == Value::Missing
    }

    /// Returns the mapping in the form of `--columns`.
    pub(crate) fn written(&self, records: &Records<'_>) -> String {
        let mapped = self.fields.iter().zip(&self.mapped).filter_map(|(field, mapped)| {
            let Mapped { from, unit, .. } = mapped.as_ref()?;
            let from = from.as_ref().map_or_else(|value| value, |&at| &records.rows.names()[at]);
            let unit = unit.map(|unit| format!(":{}", units::shown(unit.0))).unwrap_or_default();
            Some(format!("{}={from}{unit}", field.name))
        });
        mapped.collect::<Vec<_>>().join(",")
    }

    #[inline]
    pub(crate) fn value<'a>(&'a self, records: &'a Records<'_>, field: usize) -> Value<'a> {
        match self.mapped[field].as_ref().map(|it| &it.from) {
            None => Value::Missing,
            Some(Ok(column)) => records.rows.get(*column),
            Some(Err(value)) => Value::Text(value),
        }
    }

    pub(crate) fn column_name<'a>(&'a self, records: &'a Records<'_>, field: usize) -> &'a str {
        match self.mapped[field].as_ref().map(|it| &it.from) {
            Some(Ok(column)) => &records.rows.names()[*column],
            Some(Err(_)) | None => self.fields[field].name,
        }
    }

    /// Returns an error that begins with the field's value.
    pub(crate) fn error(&self, records: &Records<'_>, field: usize, problem: &str) -> TraceError {
        let problem = match self.value(records, field) {
            Value::Missing => problem.to_owned(),
            value @ (Value::Text(_)
            | Value::Int(_)
            | Value::Float(_)
            | Value::Instant(_)
            | Value::Duration(_)) => {
                format!("{} {problem}", value.quoted())
            }
        };
        records.place().field(self.column_name(records, field), problem)
    }

    /// Returns a name; `None` if it is blank.
    #[inline]
    pub(crate) fn name<'a>(
        &'a self,
        records: &'a Records<'_>,
        field: usize,
    ) -> Option<Cow<'a, str>> {
        self.value(records, field).text()
    }

    /// Returns a text; `None` if it is missing in any notation.
    #[inline]
    pub(crate) fn text<'a>(
        &'a self,
        records: &'a Records<'_>,
        field: usize,
    ) -> Option<Cow<'a, str>> {
        self.value(records, field).stated().text()
    }

    /// Returns a count, a time or an amount in our unit; `None` if it is missing.
    #[inline]
    pub(crate) fn amount(
        &self,
        records: &Records<'_>,
        field: usize,
    ) -> Result<Option<u64>, TraceError> {
        let Some(mapped) = &self.mapped[field] else { return Ok(None) };
        // Most values are small whole numbers in a known unit.
        let usual = match self.fields[field].kind {
            Kind::Instant | Kind::Duration => mapped.takes_seconds.then_some(1e6),
            Kind::Devices => Some(1e3),
            Kind::Bytes | Kind::Count | Kind::Text => None,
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
        let Field { kind, name, .. } = &self.fields[field];
        let wrong = |problem: &str| Err(self.error(records, field, problem));
        let ask = |problem: &str, example: &str| {
            let column = self.column_name(records, field);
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
                (None, Kind::Bytes | Kind::Count | Kind::Text) => number,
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
