//! Numbers as the page, the figures and the terminal show them.

pub(crate) use terminal::{counted, grouped as count};

/// Formats a number with `decimals` decimals, commas and a true minus sign: `−1,140.5`. There is no
/// negative zero.
#[must_use]
pub(crate) fn decimal(value: f64, decimals: usize) -> String {
    let text = format!("{:.decimals$}", value.abs());
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    // A number with more digits than a `u64` holds gets no commas.
    let whole = whole.parse::<u64>().map_or_else(|_| whole.to_owned(), count);
    let is_zero = text.chars().all(|c| c == '0' || c == '.');
    let sign = if value < 0.0 && !is_zero { "−" } else { "" };
    let point = if fraction.is_empty() { "" } else { "." };
    format!("{sign}{whole}{point}{fraction}")
}

/// Formats like [`decimal`], with a plus sign before numbers above zero: `+8.5`.
#[must_use]
pub(crate) fn signed(value: f64, decimals: usize) -> String {
    let text = decimal(value, decimals);
    let is_zero = text.chars().all(|c| matches!(c, '0' | '.' | ','));
    if value > 0.0 && !is_zero { format!("+{text}") } else { text }
}

/// Formats a fraction in percent, with a space that does not break: `percent(0.085, 1)` is `8.5 %`.
#[must_use]
pub(crate) fn percent(fraction: f64, decimals: usize) -> String {
    format!("{}\u{a0}%", decimal(fraction * 100.0, decimals))
}

/// Formats a fraction in percent with its sign: `+8.5 %`.
#[must_use]
pub(crate) fn signed_percent(fraction: f64, decimals: usize) -> String {
    format!("{}\u{a0}%", signed(fraction * 100.0, decimals))
}

/// Formats a fraction in percent with as few decimals as it needs, at most four: `27 %`, `0.2 %`.
#[must_use]
pub(crate) fn share(fraction: f64) -> String {
    format!("{}\u{a0}%", rounded(fraction * 100.0, 4))
}

/// Formats a derived value for other programs: with ten digits, so that the last bit of a `libm` does not show.
pub(crate) fn significant(value: f64) -> String {
    (format!("{value:.9e}").parse().unwrap_or(value) + 0.0).to_string()
}

/// Rounds to `decimals` decimals, so that results do not depend on the last bit of a `libm`.
#[must_use]
pub(crate) fn rounded(value: f64, decimals: i32) -> f64 {
    let scale = 10_f64.powi(decimals);
    // Adding zero turns a negative zero into a positive one.
    (value * scale).round() / scale + 0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_for_readers() {
        assert_eq!(decimal(-1140.46, 1), "−1,140.5");
        assert_eq!(decimal(-0.04, 1), "0.0");
        assert_eq!(decimal(1e20, 0), "100000000000000000000");
        assert_eq!(signed(8.54, 1), "+8.5");
        assert_eq!(signed(0.01, 1), "0.0");
        assert_eq!(signed(-2.0, 0), "−2");
        assert_eq!(percent(0.085, 1), "8.5\u{a0}%");
        assert_eq!(share(0.002), "0.2\u{a0}%");
        assert_eq!(share(0.007), "0.7\u{a0}%"); // 0.007 · 100 is 0.7000000000000001
        assert_eq!(share(1.0), "100\u{a0}%");
        assert!(rounded(-0.000_000_1, 3).is_sign_positive());
        assert_eq!(rounded(1.234_56, 3), 1.235);
    }
}
