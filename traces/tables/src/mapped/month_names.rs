//! Dates with the English name of the month.

use jiff::civil::Date;
use jiff::tz::Offset;

use super::units::time_of_day;

const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

/// No such date is longer.
const LENGTH_MAX: usize = 64;

/// Returns the position of a name, or of its abbreviation to at least three letters.
fn position(names: &str, word: &str) -> Option<usize> {
    names.split(' ').position(|name| word.len() >= 3 && name.starts_with(word))
}

/// Parses an offset such as `+0100` or `-05:00`.
fn offset(word: &str) -> Option<Offset> {
    let hours_and_minutes: i32 =
        Some(word.replace(':', "")).filter(|digits| digits.len() == 5)?.parse().ok()?;
    Offset::from_seconds(hours_and_minutes / 100 * 3600 + hours_and_minutes % 100 * 60).ok()
}

/// Parses a date such as `13-Mar-25 09:00` or `March 13, 2025 9:00 AM`, in microseconds since 1970. A year of two digits comes
/// after the day, as in Excel.
pub(super) fn instant(text: &str) -> Option<i64> {
    let text = (text.len() <= LENGTH_MAX).then(|| text.to_ascii_lowercase())?;
    let (mut month, mut numbers, mut clock, mut zone) = (None, Vec::new(), Vec::new(), Offset::UTC);
    for word in text.split(|letter: char| letter == ',' || letter.is_whitespace()) {
        if word.starts_with(['+', '-']) {
            zone = offset(word)?;
        } else if word.contains(':') || ["am", "pm"].contains(&word) {
            clock.push(word);
        } else {
            for part in word.split(['-', '/', '.']) {
                if let Some(index) = position(MONTHS, part) {
                    month.replace(index + 1).is_none().then_some(())?;
                } else if !["", "at", "utc", "gmt"].contains(&part)
                    && position(WEEKDAYS, part).is_none()
                {
                    numbers.push(
                        ["st", "nd", "rd", "th"]
                            .iter()
                            .find_map(|end| part.strip_suffix(end))
                            .unwrap_or(part),
                    );
                }
            }
        }
    }

    let (year, day) = match numbers[..] {
        [year, day] | [day, year] if year.len() == 4 => (year.parse().ok()?, day),
        [day, year] if year.len() == 2 => (2000 + year.parse::<i16>().ok()?, day),
        _ => return None,
    };
    let date = Date::new(year, i8::try_from(month?).ok()?, day.parse().ok()?).ok()?;
    let time = if clock.is_empty() { Default::default() } else { time_of_day(&clock.join(" "))? };
    Some(zone.to_timestamp(date.to_datetime(time)).ok()?.as_microsecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_may_be_named_in_any_usual_order() {
        for text in [
            "01-Mar-25 09:00",
            "1 March 2025 9:00",
            "Mar. 1st, 2025, 9:00 AM",
            "2025-MAR-01 09:00:00",
            "Sat Mar  1 09:00:00 UTC 2025",
            "Sat, 01 Mar 2025 03:30:00 -0530",
        ] {
            assert_eq!(instant(text), Some(1_740_819_600_000_000), "{text}");
        }
        for text in
            ["Mar 2025", "30 Feb 2025", "1 Mar 2025 09:00 CET", "1 Mar Apr 2025", "market 1 2025"]
        {
            assert_eq!(instant(text), None, "{text}");
        }
    }
}
