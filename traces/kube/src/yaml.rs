//! Splits a text into documents, as kubectl does.
//!
//! In: a file's text. Out: its documents without the empty ones, each a [`Spot`]. JSON is read as
//! YAML, of which it is a part. JSON values that follow each other without a separator, as `>>`
//! leaves them, are separate documents. So are YAML objects that were joined without a `---`.
//!
//! Scalars are those of go-yaml (YAML 1.1, mostly). `0644` is octal. A number without a fraction is
//! an integer, however it is written. A number that is too large for a float is a text; one in a
//! hundred short commit ids of seven digits is such a number (`12e3456`). If a key occurs twice in
//! a map, the last value holds, and the repetition is reported.
//!
//! Source: `sigs.k8s.io/yaml` and `go.yaml.in/yaml/v2`, by their documentation and resolver.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::options::{DuplicateKeyPolicy, NonFiniteFloatPolicy};
use serde_saphyr::{Spanned, UserMessageFormatter};
use traces_model::error::odd_blank;

use super::tree::{Spot, Tree};

/// Maximum depth of a document. The deepest known object, a CustomResourceDefinition, stays below
/// 100.
const DEPTH_MAX: usize = 200;

/// The error for a text that is not YAML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unreadable {
    /// The line at which reading stopped, from 1.
    pub(super) line: u64,
    /// The problem.
    pub(super) problem: String,
}

/// A document, with findings about its text.
#[derive(Debug, PartialEq)]
pub(super) struct Document {
    /// The document's content.
    pub(super) spot: Spot,
    /// Keys that repeat an earlier key of the same map, with their lines.
    pub(super) repeated_keys: Vec<(u64, String)>,
}

/// Reads all documents of a text.
pub(super) fn documents(text: &str) -> Result<Vec<Document>, Unreadable> {
    let mut documents = Vec::new();
    match parse(text) {
        Ok(roots) => documents.extend(roots.into_iter().flat_map(|root| convert(root, text, 0))),
        Err(error) => {
            let values = json_values(text);
            if values.len() < 2 {
                return Err(not_yaml(text, error));
            }
            for range in values {
                let line_offset = newlines(&text[..range.start]);
                let value = &text[range];
                let roots = parse(value).map_err(|error| Unreadable {
                    line: error.line + line_offset,
                    ..not_yaml(value, error)
                })?;
                documents
                    .extend(roots.into_iter().flat_map(|root| convert(root, value, line_offset)));
            }
        }
    }
    Ok(documents)
}

fn newlines(text: &str) -> u64 {
    text.bytes().filter(|byte| *byte == b'\n').count() as u64
}

fn parse(text: &str) -> Result<Vec<RawSpot>, Unreadable> {
    let roots: Vec<Spanned<Raw>> = serde_saphyr::from_multiple_with_options(text, options())
        .map_err(|error| {
            let (line, column) = error.location().map_or((1, 1), |at| (at.line(), at.column()));
            let problem = error.without_snippet().render_with_formatter(&UserMessageFormatter);
            let problem = problem.trim_end_matches(&format!(" at line {line}, column {column}"));
            Unreadable { line, problem: problem.to_owned() }
        })?;
    Ok(roots.into_iter().map(raw_spot).collect())
}

/// Returns the parser's options. As in `cell_folder`, size is not limited, since memory is bounded
/// by the file. Aliases, which could make a small file large, stay limited, and so does the depth.
fn options() -> serde_saphyr::Options {
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX,
            max_events: usize::MAX,
            max_nodes: usize::MAX,
            max_documents: usize::MAX,
            max_total_scalar_bytes: usize::MAX,
            max_total_comment_bytes: usize::MAX,
            max_aliases: usize::MAX,
            max_merge_keys: usize::MAX,
            enforce_alias_anchor_ratio: false,
        },
        emit_comments: false,
        with_snippet: false,
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
        legacy_octal_numbers: true,
    }
}

/// Returns the error for a text that does not parse: if the parser stumbled over a template, that
/// it is one.
fn not_yaml(text: &str, error: Unreadable) -> Unreadable {
    let is_template = |line: &str| line.contains("{{") && line.contains("}}");
    // The parser may notice the template only on the next line.
    let last = usize::try_from(error.line).unwrap_or(usize::MAX);
    let lines = || (1_u64..).zip(text.lines());
    let near =
        lines().take(last).skip(last.saturating_sub(2)).filter(|(_, line)| is_template(line));
    let helm = lines().find(|(_, line)| {
        is_template(line)
            && [".Values", ".Release", ".Chart", ".Capabilities", "include \"", "define \""]
                .iter()
                .any(|word| line.contains(word))
    });
    match near.last().or(helm) {
        None => {
            let problem = format!("{}{}", error.problem, odd_blank(text, error.line));
            Unreadable { problem, ..error }
        }
        Some((line, _)) => Unreadable {
            line,
            problem: "this is a template ({{ … }}): render it first, as `helm template` does"
                .to_owned(),
        },
    }
}

/// Returns the ranges of the values in a text of JSON values; none if the text is anything else.
fn json_values(text: &str) -> Vec<Range<usize>> {
    let mut values = Vec::new();
    let (mut depth, mut begin, mut in_text, mut is_escaped) = (0_u32, 0, false, false);
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if in_text => is_escaped = true,
            b'"' if depth > 0 => in_text = !in_text,
            _ if in_text => {}
            b'{' | b'[' => {
                if depth == 0 {
                    begin = at;
                }
                depth += 1;
            }
            b'}' | b']' if depth > 0 => {
                depth -= 1;
                if depth == 0 {
                    values.push(begin..at + 1);
                }
            }
            _ if depth == 0 && !byte.is_ascii_whitespace() => return Vec::new(),
            _ => {}
        }
    }
    values
}

/// A value as the parser returns it.
#[derive(Debug)]
enum Raw {
    Null,
    Bool(bool),
    Signed(i64),
    Unsigned(u64),
    Float(f64),
    /// A number that is too large for a float, as the range of its text.
    TooLarge(Range<usize>),
    Text(String),
    List(Vec<RawSpot>),
    Map(Vec<(String, RawSpot)>),
}

#[derive(Debug)]
struct RawSpot {
    line: u64,
    raw: Raw,
}

fn raw_spot(value: Spanned<Raw>) -> RawSpot {
    let line = value.referenced.line();
    let Raw::Float(number) = value.value else { return RawSpot { line, raw: value.value } };
    if number.is_finite() {
        return RawSpot { line, raw: Raw::Float(number) };
    }
    let span = value.defined.span();
    let whole = |number: Option<u64>| number.and_then(|number| usize::try_from(number).ok());
    let begin = whole(span.byte_offset()).unwrap_or(0);
    let end = begin + whole(span.byte_len()).unwrap_or(0);
    RawSpot { line, raw: Raw::TooLarge(begin..end) }
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RawVisitor;
        impl<'de> Visitor<'de> for RawVisitor {
            type Value = Raw;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value")
            }
            fn visit_unit<E>(self) -> Result<Raw, E> {
                Ok(Raw::Null)
            }
            fn visit_none<E>(self) -> Result<Raw, E> {
                Ok(Raw::Null)
            }
            fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<Raw, D::Error> {
                Raw::deserialize(value)
            }
            fn visit_bool<E>(self, value: bool) -> Result<Raw, E> {
                Ok(Raw::Bool(value))
            }
            fn visit_i64<E>(self, number: i64) -> Result<Raw, E> {
                Ok(Raw::Signed(number))
            }
            fn visit_u64<E>(self, number: u64) -> Result<Raw, E> {
                Ok(i64::try_from(number).map_or(Raw::Unsigned(number), Raw::Signed))
            }
            fn visit_f64<E>(self, number: f64) -> Result<Raw, E> {
                Ok(Raw::Float(number))
            }
            fn visit_str<E>(self, text: &str) -> Result<Raw, E> {
                Ok(Raw::Text(text.to_owned()))
            }
            fn visit_string<E>(self, text: String) -> Result<Raw, E> {
                Ok(Raw::Text(text))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Raw, A::Error> {
                let mut list = Vec::new();
                while let Some(item) = items.next_element::<Spanned<Raw>>()? {
                    list.push(raw_spot(item));
                }
                Ok(Raw::List(list))
            }
            fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Raw, A::Error> {
                let mut map = Vec::new();
                while let Some(key) = entries.next_key::<String>()? {
                    map.push((key, raw_spot(entries.next_value::<Spanned<Raw>>()?)));
                }
                Ok(Raw::Map(map))
            }
        }
        deserializer.deserialize_any(RawVisitor)
    }
}

/// Converts a parsed root to documents. There are several if it consists of several objects.
/// `line_offset` is the number of lines in front of `text`.
fn convert(root: RawSpot, text: &str, line_offset: u64) -> Vec<Document> {
    let build = |root: RawSpot| {
        let mut builder = TreeBuilder { text, line_offset, repeated_keys: Vec::new() };
        let spot = builder.spot(root);
        Document { spot, repeated_keys: builder.repeated_keys }
    };
    let RawSpot { line, raw } = root;
    let roots = if let Raw::Map(entries) = raw {
        let objects = objects(entries).into_iter();
        objects.map(|entries| RawSpot { line, raw: Raw::Map(entries) }).collect()
    } else {
        vec![RawSpot { line, raw }]
    };
    let documents = roots.into_iter().map(build);
    documents.filter(|document| !document.spot.is_null()).collect()
}

/// Splits the entries of a map into objects. There are several if `apiVersion` or `kind` occurs
/// again, and the entries before it are a whole object as well as those from there on.
fn objects(mut entries: Vec<(String, RawSpot)>) -> Vec<Vec<(String, RawSpot)>> {
    let is_whole = |entries: &[(String, RawSpot)]| {
        let has = |wanted: &str| entries.iter().any(|(key, _)| key == wanted);
        has("apiVersion") && has("kind") && (has("metadata") || has("items"))
    };
    let begins: Vec<usize> = (1..entries.len())
        .filter(|&at| ["apiVersion", "kind"].contains(&&*entries[at].0))
        .filter(|&at| entries[..at].iter().any(|(key, _)| *key == entries[at].0))
        .collect();
    let mut objects = Vec::new();
    for at in begins.into_iter().rev() {
        if is_whole(&entries[..at]) && is_whole(&entries[at..]) {
            objects.push(entries.split_off(at));
        }
    }
    objects.push(entries);
    objects.reverse();
    objects
}

struct TreeBuilder<'t> {
    text: &'t str,
    line_offset: u64,
    repeated_keys: Vec<(u64, String)>,
}

impl TreeBuilder<'_> {
    fn spot(&mut self, RawSpot { line, raw }: RawSpot) -> Spot {
        let tree = match raw {
            Raw::Null => Tree::Null,
            Raw::Bool(value) => Tree::Bool(value),
            Raw::Signed(number) => Tree::Signed(number),
            Raw::Unsigned(number) => Tree::Unsigned(number),
            Raw::Float(number) => whole(number).unwrap_or(Tree::Float(number)),
            Raw::TooLarge(place) => Tree::Text(self.text.get(place).unwrap_or_default().to_owned()),
            Raw::Text(text) => Tree::Text(text),
            Raw::List(items) => Tree::List(items.into_iter().map(|item| self.spot(item)).collect()),
            Raw::Map(entries) => Tree::Map(self.map(entries)),
        };
        Spot { line: line + self.line_offset, tree }
    }

    /// Returns the entries with each key once, at its first place and with its last value.
    fn map(&mut self, entries: Vec<(String, RawSpot)>) -> Vec<(String, Spot)> {
        if are_distinct(&entries) {
            return entries.into_iter().map(|(key, value)| (key, self.spot(value))).collect();
        }
        let mut places: BTreeMap<String, usize> = BTreeMap::new();
        let mut map: Vec<(String, Spot)> = Vec::new();
        for (key, value) in entries {
            let value = self.spot(value);
            match places.get(&key) {
                None => {
                    places.insert(key.clone(), map.len());
                    map.push((key, value));
                }
                Some(&at) => {
                    self.repeated_keys.push((value.line, key));
                    map[at].1 = value;
                }
            }
        }
        map
    }
}

fn are_distinct(entries: &[(String, RawSpot)]) -> bool {
    /// Maximum number of keys that are compared pairwise, which is quicker than sorting them. Our
    /// guess.
    const FEW: usize = 16;
    if entries.len() <= FEW {
        return (1..entries.len())
            .all(|at| entries[..at].iter().all(|(key, _)| *key != entries[at].0));
    }
    let mut seen = BTreeSet::new();
    entries.iter().all(|(key, _)| seen.insert(key.as_str()))
}

/// Returns a number without a fraction as an integer, if it is in range.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "in range and whole")]
fn whole(number: f64) -> Option<Tree> {
    const SIGNED_END: f64 = 9_223_372_036_854_775_808.0; // 2^63
    const UNSIGNED_END: f64 = 18_446_744_073_709_551_616.0; // 2^64
    if number.fract() != 0.0 {
        return None;
    }
    match number {
        _ if (-SIGNED_END..SIGNED_END).contains(&number) => Some(Tree::Signed(number as i64)),
        _ if (SIGNED_END..UNSIGNED_END).contains(&number) => Some(Tree::Unsigned(number as u64)),
        _ => None,
    }
}
