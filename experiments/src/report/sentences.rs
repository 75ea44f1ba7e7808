//! The sentences in a `results.json`: answers, verdicts, warnings, and the notes of the trace's reader.
//!
//! Any version may reword these sentences, so a verification skips them. They follow from numbers and codes that the
//! verification compares. The text is compared line by line, because parsing a float may change its last digit.

/// Where the sentences are: the keys that lead to them, with [`ITEM`] for each item of an array.
const SENTENCES: &[&[&str]] = &[
    &["answers", ITEM, "sentence"],
    &["answers", ITEM, "rows", ITEM, "verdict"],
    &["conclusions", ITEM, "verdict"],
    &["conclusions", ITEM, "evidence", ITEM],
    &["loads", ITEM, "verdict"],
    &["loads", ITEM, "trust"],
    &["rows", ITEM, "warnings", ITEM],
    &["recorded", "warnings", ITEM],
    &["trace", "doctor", ITEM, "note"],
    // The fields of a warning that may hold a part of its sentence.
    &["warning_codes", ITEM, "cause"],
    &["warning_codes", ITEM, "description"],
    &["warning_codes", ITEM, "difference"],
    &["warning_codes", ITEM, "error"],
    &["warning_codes", ITEM, "first_refusal"],
    &["warning_codes", ITEM, "periods"],
    // The fields of a warning that only spell out its advice.
    &["warning_codes", ITEM, "known_units"],
    &["warning_codes", ITEM, "pasteable"],
    &["warning_codes", ITEM, "note", "choice"],
    &["warning_codes", ITEM, "note", "pasteable"],
];

const ITEM: &str = "[]";

/// The number of blanks by which [`json`](crate::output::json) indents each level.
const INDENT: usize = 2;

/// Returns whether two versions of a `results.json` have the same bytes outside their sentences.
pub(crate) fn same_apart_from_sentences(stored: &[u8], repeated: &[u8]) -> bool {
    match (str::from_utf8(stored), str::from_utf8(repeated)) {
        (Ok(stored), Ok(repeated)) => {
            with_empty_sentences(stored) == with_empty_sentences(repeated)
        }
        _ => false,
    }
}

/// Replaces each sentence by an empty string. `json` is indented, and has one value per line.
fn with_empty_sentences(json: &str) -> String {
    let mut emptied = String::with_capacity(json.len());
    let mut path = Vec::new();
    for line in json.split_inclusive('\n') {
        let content = line.trim_start_matches(' ');
        let depth = (line.len() - content.len()) / INDENT;
        let (key, value) = split_key(content).unwrap_or((ITEM, content));
        path.truncate(depth.saturating_sub(1));
        path.push(key);

        match split_string(value).filter(|_| SENTENCES.contains(&path.as_slice())) {
            Some((_, rest)) => emptied.extend([&line[..line.len() - value.len()], "\"\"", rest]),
            None => emptied.push_str(line),
        }
    }
    emptied
}

/// Splits `"key": value` into the key and the value.
fn split_key(text: &str) -> Option<(&str, &str)> {
    let (key, rest) = split_string(text)?;
    Some((key, rest.strip_prefix(": ")?))
}

/// Splits a text that begins with a JSON string into what is between the quotes and what follows them.
fn split_string(text: &str) -> Option<(&str, &str)> {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    strings.next()?.ok()?;
    let (quoted, rest) = text.split_at(strings.byte_offset());
    Some((quoted.strip_prefix('"')?.strip_suffix('"')?, rest))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::output;

    /// Returns whether results still count as the same after the value at `pointer` has changed.
    fn allows(pointer: &str, value: Value) -> bool {
        let stored = json!({
            "answers": [{ "sentence": "a", "rows": [{ "policy": "a", "verdict": "a" }] }],
            "tables": [{ "pairs": [{ "verdict": "no_difference" }] }],
            "conclusions": [{ "verdict": "a", "evidence": ["a", "b"] }],
            "loads": [{ "offered_load": 0.1, "effects": [], "verdict": "a", "trust": "a" }],
            "rows": [{ "warnings": ["a"] }],
            "recorded": { "warnings": ["a"] },
            "trace": { "doctor": [{ "kind": "a", "note": "a" }] },
            "warning_codes": [
                { "code": "stopped", "cause": "a", "first": "job/0" },
                { "known_units": "a", "note": { "code": "a", "choice": "a" } },
            ],
        });
        let mut repeated = stored.clone();
        *repeated.pointer_mut(pointer).unwrap() = value;
        same_apart_from_sentences(&output::json(&stored), &output::json(&repeated))
    }

    #[test]
    fn every_sentence_may_be_reworded() {
        for pointer in [
            "/answers/0/sentence",
            "/answers/0/rows/0/verdict",
            "/conclusions/0/verdict",
            "/conclusions/0/evidence/1",
            "/loads/0/verdict",
            "/loads/0/trust",
            "/rows/0/warnings/0",
            "/recorded/warnings/0",
            "/trace/doctor/0/note",
            "/warning_codes/0/cause",
            "/warning_codes/1/known_units",
            "/warning_codes/1/note/choice",
        ] {
            assert!(allows(pointer, json!("\"other\": words’,\n\\")), "{pointer}");
            assert!(!allows(pointer, Value::Null), "{pointer}");
        }
    }

    #[test]
    fn nothing_else_may_change() {
        assert!(!allows("/loads/0/offered_load", json!(0.1_f64.next_up())));
        assert!(!allows("/answers/0/rows/0/policy", json!("b")));
        assert!(!allows("/tables/0/pairs/0/verdict", json!("first_needs_fewer")));
        assert!(!allows("/conclusions/0/evidence", json!(["a"])));
        assert!(!allows("/trace/doctor/0/kind", json!("b")));
        assert!(!allows("/warning_codes/0/code", json!("overload")));
        assert!(!allows("/warning_codes/1/note/code", json!("b")));
        assert!(!allows("/warning_codes/0/first", json!("job/1")));
    }
}
