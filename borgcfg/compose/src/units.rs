//! Values as Compose writes them: sizes, durations, command lines and names.

use cell::quantity::{decimal, scaled_up};

use crate::Error;
use crate::tree::Node;

/// Reads a size in bytes. Unlike in job files, `m` and `MB` are powers of 1024.
pub(crate) fn bytes(node: &Node) -> Result<u64, Error> {
    let text = node.text()?.trim().to_ascii_lowercase();
    // Docker takes -1, like 0, for "no limit".
    if text == "-1" {
        return Ok(0);
    }
    let (number, unit) = split_number(&text);
    let shift = match unit.strip_suffix('b').unwrap_or(unit).trim() {
        "" => Some(0),
        "k" | "ki" => Some(10),
        "m" | "mi" => Some(20),
        "g" | "gi" => Some(30),
        "t" | "ti" => Some(40),
        _ => None,
    };
    let bytes = shift.and_then(|shift| scaled(number, 1 << shift));
    bytes.ok_or_else(|| node.error("expected a size, such as `512m` or `2gb`"))
}

/// Writes a size for a job file, in the largest unit that keeps it whole.
pub(crate) fn size(bytes: u64) -> serde_json::Value {
    let mut units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter();
    let unit = units.find(|(shift, _)| bytes > 0 && bytes.trailing_zeros() >= *shift);
    unit.map_or(bytes.into(), |(shift, unit)| format!("{}{unit}", bytes >> shift).into())
}

/// Writes milli-cores for a job file.
pub(crate) fn cores(milli: u64) -> serde_json::Value {
    if milli.is_multiple_of(1000) { (milli / 1000).into() } else { format!("{milli}m").into() }
}

/// Reads a number of cores, in milli-cores.
pub(crate) fn milli_cpu(node: &Node) -> Result<u64, Error> {
    scaled(node.text()?, 1000).ok_or_else(|| node.error("expected cores, such as `0.5`"))
}

/// Reads a duration such as `1m30s` in milliseconds, rounded up.
pub(crate) fn duration_ms(node: &Node) -> Result<u64, Error> {
    let error = || node.error("expected a duration, such as `30s` or `1m30s`");
    let mut rest = node.text()?.trim();
    if rest == "0" {
        return Ok(0);
    }
    let mut sum_ns = 0_u64;
    loop {
        let (number, after) = split_number(rest);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let unit_ns = match unit {
            "ns" => 1,
            "us" | "µs" => 1000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            "d" => 86_400_000_000_000,
            "w" => 604_800_000_000_000,
            _ => return Err(error()),
        };
        sum_ns = sum_ns.saturating_add(scaled(number, unit_ns).ok_or_else(error)?);
        if after.is_empty() {
            return Ok(sum_ns.div_ceil(1_000_000));
        }
        rest = after;
    }
}

/// Reads a command: a list, or a text that is split by a shell's quotes. Nothing is expanded.
pub(crate) fn words(node: &Node) -> Result<Vec<String>, Error> {
    let Some(text) = node.as_text() else {
        return node.items()?.iter().map(|item| item.text().map(str::to_owned)).collect();
    };
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (None | Some('"'), '\\') => {
                let next = chars.next().ok_or_else(|| node.error("ends with a backslash"))?;
                word.get_or_insert_default().push(match next {
                    'n' => '\n',
                    't' => '\t',
                    other => other,
                });
            }
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t' | '\n') => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    if quote.is_some() {
        return Err(node.error("the quote is never closed"));
    }
    words.extend(word);
    Ok(words)
}

/// Returns a name in lower case with `-` for all but letters and digits; it may end up empty.
pub(crate) fn label(name: &str) -> String {
    let name = name.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    name.trim_matches('-').to_owned()
}

fn is_numeric(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn split_number(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c| !is_numeric(c)).unwrap_or(text.len()))
}

fn scaled(number: &str, unit: u64) -> Option<u64> {
    scaled_up(decimal(number).ok()?, unit).ok()
}
