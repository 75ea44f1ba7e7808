//! The text of a job file.
//!
//! In: a job's fields and its findings. Out: YAML in block style, after a comment for each finding
//! that is not [`Level::Kept`]. Every value stays on one line, so none can begin another document.

use serde_json::Value;

use crate::finding::is_unprintable;
use crate::{Finding, Level};

/// Column at which comments wrap, and up to which a list stays on one line.
const WIDTH: usize = 100;

pub(crate) fn job_file(job: &Value, findings: &[Finding]) -> String {
    let mut text = String::new();
    for Finding { level, file, line, field, text: outcome } in findings {
        if *level == Level::Kept {
            continue;
        }
        text += &format!("# {level}: {file}:{line}: {field}");
        let mut column = WIDTH;
        for word in outcome.split_whitespace() {
            if column + 1 + word.len() > WIDTH {
                text += "\n#  ";
                column = 3;
            }
            text.extend([" ", word]);
            column += 1 + word.len();
        }
        text.push('\n');
    }
    if !text.is_empty() {
        text.push('\n');
    }
    block(&mut text, job, "");
    text
}

/// Writes the entries of a mapping that are not null.
fn block(text: &mut String, map: &Value, indent: &str) {
    for (key, value) in map.as_object().into_iter().flatten().filter(|(_, it)| !it.is_null()) {
        let head = format!("{indent}{}:", scalar(key));
        if value.is_object() {
            text.extend([&head, "\n"]);
            block(text, value, &format!("{indent}  "));
            continue;
        }
        let line = format!("{head} {}\n", flow(value));
        match value.as_array().filter(|_| line.len() > WIDTH) {
            Some(items) => {
                text.extend([&head, "\n"]);
                text.extend(items.iter().map(|item| format!("{indent}  - {}\n", flow(item))));
            }
            None => text.push_str(&line),
        }
    }
}

fn flow(value: &Value) -> String {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => scalar(text),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", "))
        }
        Value::Object(map) => {
            let entries =
                map.iter().map(|(key, value)| format!("{}: {}", scalar(key), flow(value)));
            format!("{{ {} }}", entries.collect::<Vec<_>>().join(", "))
        }
    }
}

/// Writes a text, in quotes unless every version of YAML reads it as that text.
fn scalar(text: &str) -> String {
    const RESERVED: [&str; 12] =
        ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "nan", "inf", "infinity"];
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let is_amount = matches!(unit, "m" | "KiB" | "MiB" | "GiB" | "TiB");
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "/_-.:@".contains(c))
        && !text.ends_with([':', '-'])
        && !RESERVED.iter().any(|word| text.eq_ignore_ascii_case(word));
    if is_amount || is_word {
        return text.to_owned();
    }
    let mut quoted = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' | '\n' | '\t' => quoted.extend(c.escape_default()),
            _ if is_unprintable(c) => quoted += &format!("\\u{:04x}", u32::from(c)),
            _ => quoted.push(c),
        }
    }
    quoted + "\""
}
