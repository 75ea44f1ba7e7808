//! Quantities as people write them: `500m` or `0.5` cores, `512MiB`, `1.5 GiB`, `64Gi`.
//!
//! Quantities are read exactly (in decimal arithmetic, without floats) and rounded **up** to the
//! unit, so that a limit never shrinks. The forms are those of Kubernetes' quantities and the usual
//! byte suffixes.

use rust_decimal::Decimal;
use rust_decimal::prelude::ToPrimitive;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize};

use crate::resources::{Bytes, MilliCpu};

/// Error of a text that is not a quantity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// The text is not a finite number, or has more digits than a decimal holds.
    #[error("{0:?} is not a finite number")]
    NotANumber(String),
    /// The number is negative.
    #[error("{0:?} is negative")]
    Negative(String),
    /// The amount is too large for its unit.
    #[error("{0:?} is too large")]
    TooLarge(String),
    /// The suffix is unknown.
    #[error("{0:?} has an unknown unit; known are {1}")]
    UnknownUnit(String, &'static str),
}

/// Reads a non-negative decimal number, plain or in scientific notation, exactly.
///
/// # Errors
/// If the text is not a finite number, or is negative.
pub fn decimal(text: &str) -> Result<Decimal, QuantityError> {
    short_decimal(text).map_or_else(|| any_decimal(text), Ok)
}

/// Reads `12`, `0.25` or `1.5e-05` if its digits fit 64 bits. Traces have millions of these.
fn short_decimal(text: &str) -> Option<Decimal> {
    let (digits, exponent) = match text.as_bytes() {
        [digits @ .., b'e', b'-', tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => {
            (digits, (tens - b'0') * 10 + (ones - b'0'))
        }
        digits => (digits, 0),
    };
    (digits.len() <= 18 && digits.first()?.is_ascii_digit() && digits.last()?.is_ascii_digit())
        .then_some(())?;
    let (mut mantissa, mut decimals) = (0, None);
    for &byte in digits {
        match (byte, decimals) {
            (b'0'..=b'9', _) => {
                mantissa = mantissa * 10 + i64::from(byte - b'0');
                decimals = decimals.map(|count: u32| count + 1);
            }
            (b'.', None) => decimals = Some(0),
            _ => return None,
        }
    }
    Decimal::try_new(mantissa, decimals.unwrap_or(0) + u32::from(exponent)).ok()
}

fn any_decimal(text: &str) -> Result<Decimal, QuantityError> {
    let trimmed = text.trim();
    let parsed = if trimmed.contains(['e', 'E']) {
        Decimal::from_scientific(trimmed)
    } else {
        trimmed.parse()
    };
    let number = parsed.map_err(|_| QuantityError::NotANumber(text.to_owned()))?;
    if number.is_sign_negative() && !number.is_zero() {
        return Err(QuantityError::Negative(text.to_owned()));
    }
    Ok(number)
}

/// Returns `number · unit`, rounded up to an integer.
///
/// # Errors
/// If the result needs more than 53 bits, the most that the scheduler's scores represent exactly.
pub fn scaled_up(number: Decimal, unit: u64) -> Result<u64, QuantityError> {
    let too_large = || QuantityError::TooLarge(number.to_string());
    // Integers are many times faster than decimals, and nearly always wide enough.
    let in_integers = || {
        let product = u64::try_from(number.mantissa()).ok()?.checked_mul(unit)?;
        Some(product.div_ceil(10_u64.checked_pow(number.scale())?))
    };
    in_integers()
        .or_else(|| number.checked_mul(Decimal::from(unit))?.ceil().to_u64())
        .filter(|&amount| amount < 1 << 53)
        .ok_or_else(too_large)
}

impl MilliCpu {
    /// Reads cores (`0.5`, `16`) or milli-cores (`500m`), rounded up to the milli-core.
    ///
    /// # Errors
    /// If the text is not such a quantity.
    pub fn parse(text: &str) -> Result<Self, QuantityError> {
        match text.trim().strip_suffix('m') {
            Some(milli) => scaled_up(decimal(milli)?, 1).map(Self),
            None => scaled_up(decimal(text)?, 1000).map(Self),
        }
    }
}

impl Bytes {
    /// Reads bytes (`1048576`) or a number with a unit: `k`, `M`, `G`, `T` are powers of 1000,
    /// `Ki`, `Mi`, `Gi`, `Ti` powers of 1024; a trailing `B` is allowed. Rounded up to the byte.
    ///
    /// # Errors
    /// If the text is not such a quantity.
    pub fn parse(text: &str) -> Result<Self, QuantityError> {
        let trimmed = text.trim();
        let unit_at = trimmed
            .char_indices()
            // An `e` or `E` before a digit or sign belongs to the number (`1e9`).
            .find(|&(at, c)| {
                c.is_ascii_alphabetic()
                    && !(matches!(c, 'e' | 'E')
                        && trimmed[at + 1..].starts_with(|n: char| n.is_ascii_digit() || n == '-'))
            })
            .map_or(trimmed.len(), |(at, _)| at);
        let (number, unit) = trimmed.split_at(unit_at);
        let unit = match unit.trim_end_matches('B') {
            "" => 1,
            "k" | "K" => 1000,
            "M" => 1_000_000,
            "G" => 1_000_000_000,
            "T" => 1_000_000_000_000,
            "Ki" => 1 << 10,
            "Mi" => 1 << 20,
            "Gi" => 1 << 30,
            "Ti" => 1 << 40,
            _ if number.trim().is_empty() => {
                return Err(QuantityError::NotANumber(text.to_owned()));
            }
            _ => {
                return Err(QuantityError::UnknownUnit(
                    text.to_owned(),
                    "k, M, G, T, Ki, Mi, Gi, Ti, each with or without B",
                ));
            }
        };
        scaled_up(decimal(number)?, unit).map(Self)
    }
}

/// Reads a quantity that is a number or a text in YAML or JSON.
pub(crate) struct QuantityVisitor {
    pub expects: &'static str,
}

impl Visitor<'_> for QuantityVisitor {
    type Value = String;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.expects)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<String, E> {
        // The shortest text that reads back as this float is what the author wrote.
        Ok(number.to_string())
    }
}

impl<'de> Deserialize<'de> for MilliCpu {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let expects = "cores (0.5) or milli-cores (\"500m\")";
        let text = deserializer.deserialize_any(QuantityVisitor { expects })?;
        Self::parse(&text).map_err(de::Error::custom)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let expects = "bytes (1048576) or a size (\"1.5GiB\")";
        let text = deserializer.deserialize_any(QuantityVisitor { expects })?;
        Self::parse(&text).map_err(de::Error::custom)
    }
}

/// A value that may be written as a text, an integer or a boolean, and is kept as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct Scalar(pub String);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ScalarVisitor;
        impl Visitor<'_> for ScalarVisitor {
            type Value = Scalar;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a text, an integer or a boolean")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Scalar, E> {
                Ok(Scalar(text.to_owned()))
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Scalar, E> {
                Ok(Scalar(number.to_string()))
            }
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Scalar, E> {
                Ok(Scalar(number.to_string()))
            }
            fn visit_bool<E: de::Error>(self, value: bool) -> Result<Scalar, E> {
                Ok(Scalar(value.to_string()))
            }
        }
        deserializer.deserialize_any(ScalarVisitor)
    }
}

/// Describes the values that a quantity or a plain value may have in a file.
macro_rules! described {
    ($own:ty, $name:literal, $types:tt, $text:literal) => {
        impl JsonSchema for $own {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn inline_schema() -> bool {
                true
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": $types, "title": $text })
            }
        }
    };
}
described!(MilliCpu, "Cpu", ["number", "string"], "cores, or milli-cores as `500m`");
described!(Bytes, "Bytes", ["number", "string"], "bytes, or a size as `512MiB`");
described!(Scalar, "Scalar", ["string", "number", "boolean"], "text, number, `true` or `false`");

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn cpu_is_read_exactly_and_rounded_up() {
        let check = |text, milli| assert_eq!(MilliCpu::parse(text), Ok(MilliCpu(milli)), "{text}");
        check("2", 2000);
        check("0.1", 100); // 0.1 as a float times 1000 would be just above 100
        check("500m", 500);
        check("0.0001", 1); // 0.1 m, rounded up
        check("1e-3", 1);
        check("0", 0);
    }

    #[test]
    fn bytes_are_read_in_every_unit() {
        let check = |text, bytes| assert_eq!(Bytes::parse(text), Ok(Bytes(bytes)), "{text}");
        check("1048576", 1_048_576);
        check("1.5GiB", 1_610_612_736); // 1.5 · 2^30
        check("1.5 Gi", 1_610_612_736);
        check("2kB", 2000);
        check("1e9", 1_000_000_000);
        check("1e3Ki", 1_024_000);
        check("0.3", 1); // rounded up
    }

    #[test]
    fn bad_quantities_say_what_is_wrong_with_them() {
        let check = |text: &str, part: &str| {
            let message = Bytes::parse(text).unwrap_err().to_string();
            assert!(message.contains(part), "{text}: {message}");
        };
        check("-1", "negative");
        check("nan", "not a finite number");
        check("inf", "not a finite number");
        check("", "not a finite number");
        check("5 apples", "unknown unit");
        check("1e20", "too large");
        assert!(MilliCpu::parse("-0.5").is_err());
        assert!(MilliCpu::parse("NaN").is_err());
    }

    proptest! {
        #[test]
        fn short_numbers_are_read_as_any_other(
            text in "[0-9]{0,10}[.]?[0-9]{0,10}(e-[0-3][0-9])?|[0-9.e_ -]{0,6}",
            unit in prop::sample::select(vec![1, 1000, 32_000, 10_000_000_000, 1_u64 << 37]),
        ) {
            let shown = |number: Result<Decimal, _>| number.map(|it| (it.mantissa(), it.scale()));
            prop_assert_eq!(shown(decimal(&text)), shown(any_decimal(&text)));
            if let Ok(number) = decimal(&text) {
                let product = number.checked_mul(unit.into()).and_then(|it| it.ceil().to_u64());
                prop_assert_eq!(scaled_up(number, unit).ok(), product.filter(|&it| it < 1 << 53));
            }
        }

        #[test]
        fn a_number_of_units_reads_back(bytes in 0_u64..1 << 53) {
            prop_assert_eq!(Bytes::parse(&bytes.to_string()), Ok(Bytes(bytes)));
        }

        #[test]
        fn rounding_up_never_loses_and_adds_less_than_a_unit(nano in 0_u64..1_000_000_000_000) {
            let text = format!("{}.{:09}", nano / 1_000_000_000, nano % 1_000_000_000);
            let MilliCpu(milli) = MilliCpu::parse(&text).unwrap();
            prop_assert!(milli * 1_000_000 >= nano);
            prop_assert!(milli * 1_000_000 < nano + 1_000_000);
        }
    }
}
