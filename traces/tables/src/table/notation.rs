//! The decimal sign of a table that is not separated by commas, where `1.024` and `1,024` may be a fraction or a thousand.
//!
//! The table's other numbers decide: `0,5` and `16,25` can only be fractions.

/// What the numbers of a table show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Notation {
    /// Whether some fraction has a comma, and whether some has a point.
    has_comma: bool,
    has_point: bool,
}

/// How a number with signs between its digits is read.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Signs {
    /// They mark thousands, and this is the number.
    Thousands(f64),
    /// Nothing tells.
    Unknown,
}

fn is_digits(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_digit)
}

/// Whether a sign separates groups of thousands.
fn is_grouped(text: &[u8], sign: u8) -> bool {
    let mut groups = text.split(|it| *it == sign);
    let begins = groups.next().is_some_and(|it| is_digits(it) && it.len() <= 3 && it[0] != b'0');
    begins && text.contains(&sign) && groups.all(|it| is_digits(it) && it.len() == 3)
}

/// Returns the number of a price such as `730,50 €/month`, and any other field as it is.
fn without_currency(field: &[u8]) -> &[u8] {
    let has_sign = || {
        ["$", "€", "£"]
            .iter()
            .any(|sign| field.windows(sign.len()).any(|part| part == sign.as_bytes()))
    };
    match (field.iter().position(u8::is_ascii_digit), field.iter().rposition(u8::is_ascii_digit)) {
        (Some(first), Some(last)) if last - first + 1 < field.len() && has_sign() => {
            &field[first..=last]
        }
        _ => field,
    }
}

/// Parses a number that has both signs, as `1,244.5`, `1.244,5` or `1 244,5`. The last sign can only be the decimal one.
pub(super) fn grouped_fraction(text: &str) -> Option<f64> {
    let (whole, fraction) = text.split_at(text.rfind([',', '.'])?);
    let group = if fraction.starts_with(',') { b'.' } else { b',' };
    let whole = whole.replace([' ', '\u{a0}', '\u{202f}', '\''], &char::from(group).to_string());
    is_grouped(whole.as_bytes(), group).then_some(())?;
    format!("{}.{}", whole.replace(char::from(group), ""), &fraction[1..]).parse().ok()
}

impl Notation {
    pub(super) fn of(text: &[u8], delimiter: u8) -> Self {
        let mut notation = Self::default();
        notation.add_lines(text, delimiter);
        notation
    }

    pub(super) fn add_lines(&mut self, text: &[u8], delimiter: u8) {
        for field in text.split(|it| [delimiter, b'\n', b'\r', b'"'].contains(it)) {
            let field = without_currency(field.trim_ascii());
            let Some(at) = field.iter().rposition(|it| b",.".contains(it)) else { continue };
            let (whole, sign) = (&field[..at], field[at]);
            let other = if sign == b',' { b'.' } else { b',' };
            if is_digits(&field[at + 1..])
                && (is_digits(whole) || is_grouped(whole, other))
                && !is_grouped(field, sign)
            {
                *(if sign == b',' { &mut self.has_comma } else { &mut self.has_point }) = true;
            }
        }
    }

    /// Judges a number that may have groups of thousands; `None` if it has none.
    pub(super) fn signs(self, text: &str) -> Option<Signs> {
        let (decimal, group) = match (self.has_comma, self.has_point) {
            (true, false) => (',', b'.'),
            (false, true) => ('.', b','),
            (true, true) | (false, false) => {
                let has_one = text.matches([',', '.']).count() == 1;
                let is_open = has_one && b",.".iter().any(|&it| is_grouped(text.as_bytes(), it));
                return is_open.then_some(Signs::Unknown);
            }
        };
        let (whole, fraction) = text.split_once(decimal).unwrap_or((text, "0"));
        let number = || format!("{}.{fraction}", whole.replace(char::from(group), "")).parse().ok();
        is_grouped(whole.as_bytes(), group).then(number)?.map(Signs::Thousands)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_numbers_of_a_table_tell_what_a_sign_is() {
        let signs = |table: &str, text| Notation::of(table.as_bytes(), b';').signs(text);
        assert_eq!(signs("a;0,5;1.024\n13.03.2025", "1.024"), Some(Signs::Thousands(1024.0)));
        assert_eq!(signs("1.024,5", "1.024,5"), Some(Signs::Thousands(1024.5)));
        assert_eq!(signs("16.25;1,024", "1,024"), Some(Signs::Thousands(1024.0)));
        assert_eq!(signs("0,5;1,024", "1,024"), None);
        assert_eq!(signs("0.500;1.024", "1.024"), None);
        assert_eq!(signs("7;1.024", "1.024"), Some(Signs::Unknown));
    }
}
