//! Units, dates and durations as tables write them.

use jiff::civil::{DateTime, Time};
use jiff::tz::Offset;
use jiff::{Span, SpanRelativeTo, Timestamp};

use super::schema::is_quotient;
use super::{month_names, rates, words};

/// The usual name of a unit, and its size in ours.
pub(crate) type Unit = (&'static str, f64);

/// What a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A name or any other text.
    Text,
    /// A whole number.
    Count,
    /// In microseconds.
    Instant,
    /// A length of time.
    Duration,
    /// Cores or GPUs, in thousandths.
    Devices,
    /// An amount of memory or disk.
    Bytes,
    /// Per hour, in any one currency.
    Price,
    /// Electric power.
    Watts,
    /// Grams of CO₂ per kilowatt-hour.
    Intensity,
    /// Steps per second, or a speed relative to 1.
    Speed,
    /// A real number without a unit.
    Number,
}

/// The order of a date with slashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// As in 31/12/2024.
    DayFirst,
    /// As in 12/31/2024.
    MonthFirst,
}

const TIME: &[(&[&str], f64)] = &[
    (&["s", "sec", "secs", "seconds"], 1e6),
    (&["ms", "millis", "milliseconds"], 1e3),
    (&["us", "µs", "microseconds"], 1.0),
    (&["ns", "nanoseconds"], 1e-3),
    (&["min", "mins", "minutes"], 6e7),
    (&["h", "hrs", "hours"], 3.6e9),
    (&["d", "days"], 8.64e10),
];
const DEVICES: &[(&[&str], f64)] = &[
    (&["cores", "gpus"], 1e3),
    (&["milli", "m", "millicores", "millicore", "mcores", "millicpu", "mcpu"], 1.0),
    (&["nanocores", "nanocore"], 1e-6),
    (&[PERCENT.0, "%"], PERCENT.1),
];
const BYTES: &[(&[&str], f64)] = &[
    (&["b", "bytes"], 1.0),
    (&["kb", "k"], 1e3),
    (&["mb", "m"], 1e6),
    (&["gb", "g"], 1e9),
    (&["tb", "t"], 1e12),
    (&["kib", "ki"], 1024.0),
    (&["mib", "mi"], 1_048_576.0),
    (&["gib", "gi"], 1_073_741_824.0),
    (&["tib", "ti"], 1_099_511_627_776.0),
];
const WATTS: &[(&[&str], f64)] = &[(&["w", "watt", "watts"], 1.0), (&["kw", "kilowatts"], 1e3)];

/// A hundredth of one core or GPU.
pub(super) const PERCENT: Unit = ("percent", 10.0);

/// Short forms of "percent". They are a unit only in a table of measurements: elsewhere, `gpu_pct` is no number of GPUs.
pub(super) const PERCENT_WORDS: [&str; 3] = ["pct", "perc", "percentage"];

/// The units of measured amounts that depend on a task's request. Amounts in these units are millionths of the request.
pub(super) const PERCENT_OF_REQUEST: Unit = ("percent-of-request", 1e4);
pub(super) const SHARES_OF_REQUEST: [Unit; 2] = [PERCENT_OF_REQUEST, ("share-of-request", 1e6)];

/// Words for one core or GPU that are known after a number, but not in the name of a column.
pub(super) const DEVICE_WORDS: [&str; 6] = ["vcpus", "vcpu", "cpus", "cpu", "core", "gpu"];

impl Kind {
    /// Whether values are real numbers. Those of the other kinds are rounded to whole ones in our unit.
    pub(super) const fn is_real(self) -> bool {
        matches!(self, Self::Price | Self::Watts | Self::Intensity | Self::Speed | Self::Number)
    }

    /// Returns the unit that the name of a column states, as in `Total memory (GiB)` or `Monthly cost`.
    pub fn unit_in_name(self, column: &str) -> Option<Unit> {
        if self == Self::Intensity {
            return rates::intensity_unit(column);
        }
        if self == Self::Price {
            // In `1 year reserved`, the period is not that of the price.
            let words = words(column);
            let named = words.iter().filter(|word| word.ends_with("ly") || *word == "annual");
            let last = words.iter().rev().take(2).filter(|_| is_quotient(column));
            return named.chain(last).find_map(|word| rates::PriceMarks::parse(word)?.period);
        }
        if self == Self::Speed && !is_quotient(column) {
            return None;
        }
        if self == Self::Devices && column.contains('%') {
            return Some(PERCENT);
        }
        // The last word of `usageNanoCores` is only a part of the unit.
        if self == Self::Devices
            && let [.., prefix, last] = &words(column)[..]
            && ["milli", "nano"].contains(&&**prefix)
            && let Some(unit) = self.unit(&format!("{prefix}{last}"))
        {
            return Some(unit);
        }
        let mut parts = column.rsplit(|letter: char| !letter.is_alphanumeric());
        self.unit(parts.find(|part| !part.is_empty()).filter(|last| *last != column)?)
    }

    const fn units(self) -> &'static [(&'static [&'static str], f64)] {
        match self {
            Self::Instant | Self::Duration => TIME,
            Self::Devices => DEVICES,
            Self::Bytes => BYTES,
            Self::Watts => WATTS,
            Self::Text
            | Self::Count
            | Self::Price
            | Self::Intensity
            | Self::Speed
            | Self::Number => &[],
        }
    }

    /// Returns the usual name of a unit, and its size in ours.
    pub fn unit(self, name: &str) -> Option<Unit> {
        match self {
            Self::Price => return rates::price_unit(name),
            Self::Intensity => return rates::intensity_unit(name),
            Self::Speed => return rates::speed_unit(name),
            Self::Text
            | Self::Count
            | Self::Instant
            | Self::Duration
            | Self::Devices
            | Self::Bytes
            | Self::Watts
            | Self::Number => {}
        }
        let name = name.trim().to_lowercase();
        let found = self.units().iter().find(|(names, _)| names.contains(&&*name));
        found.map(|(names, size)| (names[0], *size))
    }

    /// Returns the name of the unit of a bare number; `None` if this kind has no such default.
    pub(super) const fn default_unit_name(self) -> Option<&'static str> {
        match self {
            Self::Instant | Self::Duration => Some("s"),
            Self::Devices => Some("cores"),
            Self::Watts => Some("W"),
            Self::Text
            | Self::Count
            | Self::Bytes
            | Self::Price
            | Self::Intensity
            | Self::Speed
            | Self::Number => None,
        }
    }

    /// Lists the units of this kind for a message.
    pub fn unit_names(self) -> String {
        let dates = ["dmy", "mdy", "serial"].into_iter().filter(|_| self == Self::Instant);
        let names = self.units().iter().map(|(names, _)| shown(names[0]));
        let periods = rates::period_names().filter(|_| matches!(self, Self::Price | Self::Speed));
        let intensities =
            rates::INTENSITIES.iter().map(|(name, _)| *name).filter(|_| self == Self::Intensity);
        let names: Vec<String> =
            names.chain(dates.chain(periods).chain(intensities).map(str::to_owned)).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    }
}

/// Returns a unit as people write it.
pub(crate) fn shown(unit: &str) -> String {
    if unit.ends_with('b') {
        unit.to_uppercase().replace('I', "i")
    } else if unit.ends_with('w') {
        unit.replace('w', "W")
    } else {
        unit.to_owned()
    }
}

/// Splits an amount such as `16 GiB` or `500m`. The number may have a decimal comma.
pub(crate) fn with_unit(text: &str, kind: Kind) -> Option<(&str, f64)> {
    // Vantage writes `2 vCPUs for a 1h 12m burst`.
    let text = text
        .strip_suffix("burst")
        .and_then(|rest| rest.split_once(" for a"))
        .map_or(text, |(amount, _)| amount);
    let (number, unit) = text.split_at(text.rfind(|c: char| c.is_ascii_digit())? + 1);
    let is_device_word = || DEVICE_WORDS.iter().any(|word| word.eq_ignore_ascii_case(unit.trim()));
    let size = match (kind, unit) {
        // Kubernetes' metrics API writes these. At the end of a column's name, they could mean anything.
        (Kind::Devices, "n") => 1e-6,
        (Kind::Devices, "u") => 1e-3,
        (Kind::Devices, _) if is_device_word() => 1e3,
        _ => kind.unit(unit)?.1,
    };
    Some((number, size))
}

/// Parses GPUs with their model, as in `1X T4` or `1/6x A10`, and returns their number.
pub(super) fn gpus_of_a_model(text: &str) -> Option<f64> {
    let (count, model) = text.split_once(['x', 'X', '×'])?;
    let (numerator, denominator) = count.trim().split_once('/').unwrap_or((count.trim(), "1"));
    let gpus = numerator.parse::<f64>().ok()? / denominator.parse::<f64>().ok()?;
    (gpus.is_finite() && model.trim_start().starts_with(char::is_alphabetic)).then_some(gpus)
}

/// Returns the likeliest unit of a bare amount of memory: the largest one in which the amount is not absurd.
pub(super) fn likely_memory_unit(number: f64) -> &'static str {
    match number {
        ..1024.0 => "GiB",
        ..1_048_576.0 => "MiB",
        // Above 16 Mi, bytes are more usual than KiB.
        ..16_777_216.0 => "KiB",
        _ => "B",
    }
}

/// Why a text is no date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoDate {
    /// The text is no date.
    Wrong,
    /// The text is a date, but its day and its month could be swapped.
    NeedsOrder,
    /// The year has two digits, and might as well come first.
    ShortYear,
}

/// Parses a date with a time, in microseconds since 1970. Without an offset it is taken for UTC.
pub fn instant(text: &str, order: Option<DateOrder>) -> Result<i64, NoDate> {
    let in_utc = |time: DateTime| Offset::UTC.to_timestamp(time).ok();
    let has_offset = text.len() > 11 && text.as_bytes()[11..].iter().any(|it| b"Zz+-".contains(it));
    let iso = match text.strip_suffix(" UTC") {
        _ if text.as_bytes().get(4) != Some(&b'-') => None,
        None if has_offset => text.parse::<Timestamp>().ok(),
        civil => civil.unwrap_or(text).parse().ok().and_then(in_utc),
    };
    if let Some(time) = iso {
        return Ok(time.as_microsecond());
    }
    if let Some(us) = month_names::instant(text) {
        return Ok(us);
    }
    // As spreadsheets write them: `3/1/2025 9:00 AM`, `01.03.2025 09:00:00`, `2025/03/01 9:00`.
    let (day, clock) = text.split_once([' ', 'T']).unwrap_or((text, "0:00"));
    let parts: Vec<&str> = day.trim_end_matches(',').split(['/', '.', '-']).collect();
    let [a, b, c] = parts[..] else { return Err(NoDate::Wrong) };
    let [year, month, day_of_month] = match order {
        _ if a.len() == 4 => [a, b, c],
        None if day.contains('.') => [c, b, a],
        None if parts.iter().any(|part| part.parse::<u16>().is_err()) => return Err(NoDate::Wrong),
        None if c.len() == 2 => return Err(NoDate::ShortYear),
        None => return Err(NoDate::NeedsOrder),
        Some(DateOrder::DayFirst) => [c, b, a],
        Some(DateOrder::MonthFirst) => [c, a, b],
    };
    let time = || {
        let century = if year.len() == 2 { 2000 } else { 0 };
        let (year, month) = (year.parse::<i16>().ok()? + century, month.parse().ok()?);
        let date = jiff::civil::Date::new(year, month, day_of_month.parse().ok()?).ok()?;
        in_utc(date.to_datetime(time_of_day(clock)?))
    };
    time().map(Timestamp::as_microsecond).ok_or(NoDate::Wrong)
}

pub(super) fn time_of_day(clock: &str) -> Option<Time> {
    let formats = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"];
    formats.iter().find_map(|format| Time::strptime(format, clock.trim()).ok())
}

/// Parses a duration, in microseconds: `1-02:03:04` of Slurm, `1 days 02:03:04` of pandas, or `1h30m`. `1:30` is
/// none, because it may be hours or minutes.
pub fn duration(text: &str) -> Option<f64> {
    let days = [" days ", " days, ", " day, ", "-"].iter().find_map(|it| text.split_once(it));
    let (days, clock) = days.unwrap_or(("0", text));
    if let [hours, minutes, seconds] = clock.split(':').collect::<Vec<_>>()[..] {
        let whole = |text: &str| text.parse::<u32>().ok().map(f64::from);
        let seconds = seconds.parse::<f64>().ok().filter(|it| (0.0..61.0).contains(it))?;
        let minutes = (whole(days)? * 24.0 + whole(hours)?) * 60.0 + whole(minutes)?;
        return Some((minutes * 60.0 + seconds) * 1e6);
    }
    let span: Span = text.parse().ok()?;
    Some(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_micros() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_the_same_however_it_is_written() {
        let nine = Ok(1_740_819_600_000_000);
        for text in [
            "2025-03-01 09:00:00",
            "2025-03-01T09:00",
            "2025-03-01T10:00:00+01:00",
            "2025-03-01 09:00:00+00:00",
            "2025-03-01T09:00:00.000Z",
            "2025-03-01 09:00:00 UTC",
            "2025/03/01 9:00",
            "01.03.2025 09:00",
        ] {
            assert_eq!(instant(text, None), nine, "{text}");
        }
        assert_eq!(instant("3/1/25 9:00 AM", Some(DateOrder::MonthFirst)), nine);
        assert_eq!(instant("1/3/2025 9:00", Some(DateOrder::DayFirst)), nine);
        assert_eq!(instant("1/3/2025 9:00", None), Err(NoDate::NeedsOrder));
        assert_eq!(instant("2025-02-30", None), Err(NoDate::Wrong));
    }

    #[test]
    fn a_unit_of_cores_may_be_two_words() {
        let unit = |name| Kind::Devices.unit_in_name(name).map(|(unit, _)| unit);
        assert_eq!(unit("usageNanoCores"), Some("nanocores"));
        assert_eq!(unit("request_milli_cores"), Some("milli"));
        assert_eq!(unit("request_cores"), Some("cores"));
        assert_eq!(unit("num_m_cpu"), None);
    }

    #[test]
    fn durations_are_read_where_they_can_mean_one_thing() {
        for text in ["1-02:00:30", "26:00:30", "1 days 02:00:30", "1d2h30s", "PT26H30S"] {
            assert_eq!(duration(text), Some(93_630e6), "{text}");
        }
        assert_eq!(duration("1:30"), None);
    }
}
