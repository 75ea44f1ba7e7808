//! Values of fields as any common tool writes them: whole numbers and decimal numbers.

use std::borrow::Cow;
use std::str::FromStr;

/// Parses a whole number. Accepts `12000.0`, which pandas writes as soon as one cell of the column
/// is blank, and `12,000.00`, as spreadsheets write it. Refuses scientific notation: a spreadsheet
/// that writes an id that way has rounded it.
#[inline]
pub(super) fn whole<T: FromStr>(text: &str, delimiter: u8) -> Option<T> {
    text.parse().ok().or_else(|| formatted_whole(text, delimiter))
}

#[cold]
fn formatted_whole<T: FromStr>(text: &str, delimiter: u8) -> Option<T> {
    let with_fraction = || {
        let (whole, fraction) = text.split_once('.')?;
        if whole.is_empty() || !is_zeros(fraction) {
            return None;
        }
        whole.parse().ok()
    };
    with_fraction().or_else(|| ungrouped(text, delimiter)?.parse().ok())
}

/// Returns the digits of a whole number whose thousands are separated. A single comma or point may
/// be a decimal sign instead. It separates thousands for certain only if the other of the two signs
/// follows, or if it is a comma in a table whose fields are separated by commas.
fn ungrouped(text: &str, delimiter: u8) -> Option<String> {
    let separator = text.chars().find(|c| !c.is_ascii_digit())?;
    let mut decimal = [',', '.'].into_iter().filter(|sign| *sign != separator);
    let with_fraction = decimal.find_map(|sign| text.split_once(sign));
    let (whole, fraction) = with_fraction.unwrap_or((text, ""));
    let is_sure = match separator {
        ' ' | '\u{a0}' | '\u{202f}' | '\'' | '’' => true,
        ',' if delimiter == b',' => true,
        ',' | '.' => with_fraction.is_some() || whole.matches(separator).count() > 1,
        _ => false,
    };
    let mut groups = whole.split(separator);
    let first = groups.next()?;
    let is_group = |group: &str| group.len() == 3 && group.bytes().all(|b| b.is_ascii_digit());
    let is_grouped =
        (1..=3).contains(&first.len()) && !first.starts_with('0') && groups.all(is_group);
    (is_sure && is_grouped && is_zeros(fraction)).then(|| whole.replace(separator, ""))
}

fn is_zeros(digits: &str) -> bool {
    digits.bytes().all(|digit| digit == b'0')
}

/// Returns a number with a decimal point, even if the table has decimal commas. In a table
/// separated by semicolons a single comma is always decimal; in one separated by tabs only as in
/// `0,5`, since `12,000` may be twelve thousand; in one separated by commas never.
#[inline]
pub(super) fn with_point(text: &str, delimiter: u8) -> Cow<'_, str> {
    let has_comma = match delimiter {
        b';' => text.contains(','),
        b'\t' => text.starts_with("0,"),
        _ => false,
    };
    let is_plain = || text.matches([',', '.']).count() == 1;
    if has_comma && is_plain() { Cow::Owned(text.replace(',', ".")) } else { Cow::Borrowed(text) }
}

/// Parses a decimal number of seconds, which may be negative, as microseconds. Refuses scientific
/// notation, as [`whole`] does.
pub(super) fn micros(text: &str) -> Option<i64> {
    let (sign, seconds) = text.strip_prefix('-').map_or((1, text), |seconds| (-1, seconds));
    if !seconds.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return None;
    }
    let seconds = cell::quantity::decimal(seconds).ok()?;
    let micros = cell::quantity::scaled_up(seconds, 1_000_000).ok()?;
    Some(sign * i64::try_from(micros).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_may_have_a_fraction_of_zeros() {
        let check = |text, expected: Option<u64>| assert_eq!(whole(text, b','), expected, "{text}");
        check("12000", Some(12_000));
        check("12000.0", Some(12_000));
        check("12000.", Some(12_000));
        check("12000.5", None);
        check(".0", None);
        check("6.25E+09", None);
        check("-1.0", None);
    }

    #[test]
    fn thousands_may_be_set_apart_where_it_is_plain_that_they_are() {
        let check = |text, delimiter, expected: Option<u64>| {
            assert_eq!(whole(text, delimiter), expected, "{text}");
        };
        check("12,000", b',', Some(12_000));
        check("12,345.00", b',', Some(12_345));
        check("1,234,567", b';', Some(1_234_567));
        check("1.234.567", b';', Some(1_234_567));
        check("12.345,00", b';', Some(12_345));
        check("12\u{202f}345,00", b';', Some(12_345));
        check("12'345", b'\t', Some(12_345));
        check("12,345", b'\t', None); // a decimal comma, perhaps
        for wrong in ["0,125", "12,34", "1234,567", "12,345.5", ",123", "12,,345", "1,234 567"] {
            check(wrong, b',', None);
        }
    }

    #[test]
    fn a_decimal_comma_is_read_where_it_can_be_nothing_else() {
        let check = |text, delimiter, expected| assert_eq!(with_point(text, delimiter), expected);
        check("0,5", b';', "0.5");
        check("12,125", b';', "12.125");
        check("1.234,5", b';', "1.234,5");
        check("0,125", b'\t', "0.125");
        check("12,000", b'\t', "12,000");
        check("12,000", b',', "12,000");
    }

    #[test]
    fn seconds_may_have_a_fraction_and_a_sign() {
        let check = |text, expected: Option<i64>| assert_eq!(micros(text), expected, "{text}");
        check("552.21", Some(552_210_000));
        check("-0.5", Some(-500_000));
        check("1.29E+07", None);
        check("2017-08-01", None);
        check("", None);
    }
}
