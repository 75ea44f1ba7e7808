//! Units, dates and durations as tables write them.

use jiff::civil::{DateTime, Time};
use jiff::tz::Offset;
use jiff::{Span, SpanRelativeTo, Timestamp};

/// What a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    Count,
    /// In microseconds.
    Instant,
    Duration,
    /// Cores or GPUs, in thousandths.
    Devices,
    Bytes,
}

/// The order of a date with slashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DateOrder {
    DayFirst,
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
const DEVICES: &[(&[&str], f64)] =
    &[(&["cores", "gpus"], 1e3), (&["milli", "m"], 1.0), (&["percent"], 10.0)];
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

impl Kind {
    const fn units(self) -> &'static [(&'static [&'static str], f64)] {
        match self {
            Self::Instant | Self::Duration => TIME,
            Self::Devices => DEVICES,
            Self::Bytes => BYTES,
            Self::Text | Self::Count => &[],
        }
    }

    /// Returns the usual name of a unit, and its size in ours.
    pub(crate) fn unit(self, name: &str) -> Option<(&'static str, f64)> {
        let name = name.trim().to_lowercase();
        let found = self.units().iter().find(|(names, _)| names.contains(&&*name));
        found.map(|(names, size)| (names[0], *size))
    }

    pub(crate) fn unit_names(self) -> String {
        let dates = ["dmy", "mdy", "serial"].into_iter().filter(|_| self == Self::Instant);
        let names = self.units().iter().map(|(names, _)| shown(names[0]));
        let names: Vec<String> = names.chain(dates.map(str::to_owned)).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    }
}

/// Returns a unit as people write it.
pub(crate) fn shown(unit: &str) -> String {
    if unit.ends_with('b') { unit.to_uppercase().replace('I', "i") } else { unit.to_owned() }
}

/// Splits an amount such as `16 GiB` or `500m`. The number may have a decimal comma.
pub(crate) fn with_unit(text: &str, kind: Kind) -> Option<(&str, f64)> {
    let at = text.rfind(|c: char| c.is_ascii_digit())? + 1;
    Some((&text[..at], kind.unit(&text[at..])?.1))
}

/// Why a text is no date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoDate {
    Wrong,
    NeedsOrder,
    /// The year has two digits, and might as well come first.
    ShortYear,
}

/// Parses a date with a time, in microseconds since 1970. Without an offset it is taken for UTC.
pub(crate) fn instant(text: &str, order: Option<DateOrder>) -> Result<i64, NoDate> {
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
    // As spreadsheets write them: `3/1/2025 9:00 AM`, `01.03.2025 09:00:00`, `2025/03/01 9:00`.
    let (day, clock) = text.split_once([' ', 'T']).unwrap_or((text, "0:00"));
    let parts: Vec<&str> = day.trim_end_matches(',').split(['/', '.', '-']).collect();
    let [a, b, c] = parts[..] else { return Err(NoDate::Wrong) };
    let [year, month, day_of_month] = match order {
        _ if a.len() == 4 => [a, b, c],
        None if day.contains('.') => [c, b, a],
        None if c.len() == 2 => return Err(NoDate::ShortYear),
        None if parts.iter().all(|it| it.parse::<u16>().is_ok()) => return Err(NoDate::NeedsOrder),
        None => return Err(NoDate::Wrong),
        Some(DateOrder::DayFirst) => [c, b, a],
        Some(DateOrder::MonthFirst) => [c, a, b],
    };
    let time = || {
        let century = if year.len() == 2 { 2000 } else { 0 };
        let (year, month) = (year.parse::<i16>().ok()? + century, month.parse().ok()?);
        let date = jiff::civil::Date::new(year, month, day_of_month.parse().ok()?).ok()?;
        let formats = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"];
        let time = formats.iter().find_map(|format| Time::strptime(format, clock.trim()).ok())?;
        in_utc(date.to_datetime(time))
    };
    time().map(Timestamp::as_microsecond).ok_or(NoDate::Wrong)
}

/// Parses a duration, in microseconds: `1-02:03:04` of Slurm, `1 days 02:03:04` of pandas, or `1h30m`. `1:30` is
/// none, because it may be hours or minutes.
pub(crate) fn duration(text: &str) -> Option<f64> {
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
    fn durations_are_read_where_they_can_mean_one_thing() {
        for text in ["1-02:00:30", "26:00:30", "1 days 02:00:30", "1d2h30s", "PT26H30S"] {
            assert_eq!(duration(text), Some(93_630e6), "{text}");
        }
        assert_eq!(duration("1:30"), None);
    }
}
