//! Units that are quotients: prices per hour, grams per kilowatt-hour and steps per second.

use super::units::Unit;
use crate::rows::plain;

/// Currencies by their ISO 4217 code, with their sign if they have one of their own.
const CURRENCIES: [(&str, Option<char>); 10] = [
    ("usd", Some('$')),
    ("eur", Some('€')),
    ("gbp", Some('£')),
    ("jpy", Some('¥')),
    ("inr", Some('₹')),
    ("chf", None),
    ("cny", None),
    ("cad", None),
    ("aud", None),
    ("sek", None),
];

/// Periods with their length in seconds. A month is a twelfth of 365 days, 730 hours, as in cloud price lists.
const PERIODS: [(&[&str], f64); 7] = [
    (&["s", "sec", "second", "secondly"], 1.0),
    (&["min", "minute", "minutely"], 60.0),
    (&["h", "hr", "hrs", "hour", "hourly"], 3600.0),
    (&["d", "day", "daily"], 86_400.0),
    (&["week", "weekly"], 604_800.0),
    (&["month", "mo", "monthly"], 2_628_000.0),
    (&["year", "yr", "yearly", "annual", "annually"], 31_536_000.0),
];

/// What a throughput counts.
const WORK: [&str; 9] =
    ["steps", "samples", "images", "img", "tokens", "iterations", "it", "1", ""];

/// Units of carbon intensity, in grams per kilowatt-hour. The international pound has 453.59237 g.
pub(super) const INTENSITIES: [Unit; 9] = [
    ("g/kWh", 1.0),
    ("kg/kWh", 1e3),
    ("kg/MWh", 1.0),
    ("t/MWh", 1e3),
    ("lb/MWh", 0.453_592_37),
    ("lb/kWh", 453.592_37),
    ("g/MWh", 1e-3),
    ("g/Wh", 1e3),
    ("t/GWh", 1.0),
];

pub(super) fn period_names() -> impl Iterator<Item = &'static str> {
    PERIODS.iter().map(|(names, _)| names[0])
}

/// Returns the unit "per period", whose size is in "per `seconds`".
fn per_period(name: &str, seconds: f64) -> Option<Unit> {
    let name = name.strip_prefix("per").unwrap_or(name);
    let (names, length) = PERIODS.iter().find(|(names, _)| names.contains(&name))?;
    Some((names[0], seconds / length))
}

/// What is written around the number of a price, as in `$0.40 hourly`.
pub(super) struct PriceMarks {
    pub(super) currency: Option<&'static str>,
    pub(super) period: Option<Unit>,
}

impl PriceMarks {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.replace("US$", "$");
        let of_sign = |letter| {
            CURRENCIES.iter().find(|(_, sign)| *sign == Some(letter)).map(|(code, _)| *code)
        };
        text.chars()
            .all(|letter| {
                letter.is_alphabetic()
                    || letter.is_whitespace()
                    || "/_".contains(letter)
                    || of_sign(letter).is_some()
            })
            .then_some(())?;
        let letters = plain(&text);
        let by_code = CURRENCIES.iter().find_map(|(code, _)| {
            Some((*code, letters.strip_prefix(code).or(letters.strip_suffix(code))?))
        });
        let (currency, period) = match by_code {
            Some((code, rest)) => (Some(code), rest),
            None => (text.chars().find_map(of_sign), &*letters),
        };
        let period = if period.is_empty() { None } else { Some(per_period(period, 3600.0)?) };
        Some(Self { currency, period })
    }
}

/// Parses the unit of a price. A currency alone means a price per hour.
pub(super) fn price_unit(name: &str) -> Option<Unit> {
    let marks = PriceMarks::parse(name)?;
    marks.period.or(marks.currency.map(|_| ("h", 1.0)))
}

pub(super) fn speed_unit(name: &str) -> Option<Unit> {
    let name = plain(name);
    WORK.iter().find_map(|work| per_period(name.strip_prefix(work)?, 1.0))
}

/// Finds a unit of carbon intensity anywhere in a text, such as `Carbon Intensity gCO₂eq/kWh (LCA)`.
pub(super) fn intensity_unit(text: &str) -> Option<Unit> {
    let mut text = text.to_lowercase().replace('₂', "2");
    for filler in ["co2eq", "co2e", "co2", "per"] {
        text = text.replace(filler, " ");
    }
    for energy in ["kwh", "mwh"] {
        text = text.replace(energy, &format!(" {energy} "));
    }
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !["", "e", "eq", "of"].contains(word)).collect();
    words.array_windows().find_map(|&[mass, energy]| {
        let mass = match mass.trim_end_matches('s') {
            "gram" => "g",
            "kilogram" => "kg",
            "pound" => "lb",
            "tonne" => "t",
            short => short,
        };
        let written = format!("{mass}/{energy}");
        INTENSITIES.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(&written))
    })
}

/// A number with what is written around it.
pub(super) struct Marked<'a> {
    pub(super) number: &'a str,
    /// The texts before and after the number, with a blank between them.
    pub(super) marks: String,
}

impl<'a> Marked<'a> {
    pub(super) fn split(text: &'a str) -> Option<Self> {
        let (before, rest) = text
            .split_at(text.find(|letter: char| letter.is_ascii_digit() || ".-".contains(letter))?);
        let is_of_number = |letter: char| {
            letter.is_ascii_digit() || letter.is_whitespace() || ".,'-".contains(letter)
        };
        let (number, after) =
            rest.split_at(rest.find(|letter| !is_of_number(letter)).unwrap_or(rest.len()));
        Some(Self { number: number.trim(), marks: format!("{before} {after}") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_carbon_unit_is_found_in_the_headers_of_providers() {
        for (header, unit) in [
            ("Carbon intensity gCO₂eq/kWh (Life cycle)", Some("g/kWh")),
            ("MOER (lbs/MWh)", Some("lb/MWh")),
            ("lbs_co2_per_mwh", Some("lb/MWh")),
            ("kg CO2-eq / kWh", Some("kg/kWh")),
            ("tCO2e/MWh", Some("t/MWh")),
            ("Renewable Percentage", None),
            ("Price (EUR/MWh)", None),
        ] {
            assert_eq!(intensity_unit(header).map(|(name, _)| name), unit, "{header}");
        }
    }

    #[test]
    fn a_price_is_converted_to_an_hour_or_refused() {
        assert_eq!(price_unit("$ monthly"), Some(("month", 1.0 / 730.0)));
        assert_eq!(price_unit("EUR per minute"), Some(("min", 60.0)));
        for wrong in ["¢", "$ per core", "k", "%", ""] {
            assert_eq!(price_unit(wrong), None, "{wrong}");
        }
    }
}
