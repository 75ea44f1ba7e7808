//! Interpolation: `$V`, `${V}`, the operators `-`, `?` and `+` with and without `:`, and `$$`.
//!
//! In: a text and variables. Out: the text with their values. A value is never interpolated again,
//! and never appears in a message.

use std::collections::{BTreeMap, BTreeSet};

use crate::input::{Budget, DEPTH_MAX};
use crate::tree::{NODE_BYTES, Node, Value};
use crate::{Error, Finding, Level};

pub(crate) type Variables = BTreeMap<String, String>;

/// Longest value in KiB: Linux passes no longer argument or variable (`MAX_ARG_STRLEN`).
const VALUE_KIB_MAX: usize = 128;

const MALFORMED: &str = "expected `${NAME}` or `${NAME:-default}`; a dollar sign is written `$$`";

/// Interpolates the values of a tree, but not its keys. The first layer with a variable decides.
pub(crate) fn interpolate(
    budget: &Budget,
    layers: &[&Variables],
    node: &mut Node,
    findings: &mut Vec<Finding>,
) -> Result<(), Error> {
    let below = |node| interpolate(budget, layers, node, findings);
    match &mut node.value {
        Value::List(items) => items.iter_mut().try_for_each(below),
        Value::Map(map) => map.values_mut().try_for_each(below),
        Value::Text(text) if text.contains('$') => {
            let mut expansion = Expansion { layers, text: String::new(), unset: BTreeSet::new() };
            let outcome = expansion.push(text, 0);
            let Expansion { text, unset, .. } = expansion;
            let spend = |()| budget.spend(text.len() + unset.len() * NODE_BYTES);
            outcome.and_then(spend).map_err(|problem| node.error(problem))?;
            findings.extend(unset.into_iter().map(|name| {
                node.finding(Level::Noted, format!("{name} is not set, and counts as empty"))
            }));
            node.value = Value::Text(text);
            Ok(())
        }
        Value::Null | Value::Text(_) => Ok(()),
    }
}

struct Expansion<'a> {
    layers: &'a [&'a Variables],
    text: String,
    /// Variables without a value, as a finding calls them.
    unset: BTreeSet<String>,
}

impl<'a> Expansion<'a> {
    fn push(&mut self, mut rest: &str, depth: usize) -> Result<(), String> {
        if depth > DEPTH_MAX {
            return Err(format!("variables are nested more than {DEPTH_MAX} deep"));
        }
        while let Some((before, after)) = rest.split_once('$') {
            self.append(before)?;
            let (name, after_name) = split_name(after);
            if let Some(inner) = after.strip_prefix('{') {
                let end = closing_brace(inner).ok_or(MALFORMED)?;
                self.braced(&inner[..end], depth)?;
                rest = &inner[end + 1..];
            } else if name.is_empty() {
                self.append("$")?;
                rest = after.strip_prefix('$').unwrap_or(after);
            } else {
                // The name is not told: it may be the tail of a password with a `$` in it.
                self.variable(name, "a variable after a single `$`".to_owned())?;
                rest = after_name;
            }
        }
        self.append(rest)
    }

    fn braced(&mut self, inner: &str, depth: usize) -> Result<(), String> {
        let (name, rest) = split_name(inner);
        if name.is_empty() {
            return Err(MALFORMED.to_owned());
        }
        if rest.is_empty() {
            return self.variable(name, format!("the variable {name}"));
        }
        let value = self.value(name).filter(|value| !(rest.starts_with(':') && value.is_empty()));
        match (rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1), value) {
            (Some(("-" | "?", _)), Some(value)) => self.append(value),
            (Some(("-", word)), None) | (Some(("+", word)), Some(_)) => self.push(word, depth + 1),
            (Some(("+", _)), None) => Ok(()),
            (Some(("?", "")), None) => Err(format!("the variable {name} needs a value")),
            (Some(("?", why)), None) => Err(format!("the variable {name} needs a value: {why}")),
            _ => Err(MALFORMED.to_owned()),
        }
    }

    fn variable(&mut self, name: &str, called: String) -> Result<(), String> {
        let value = self.value(name);
        if value.is_none() {
            self.unset.insert(called);
        }
        self.append(value.unwrap_or_default())
    }

    fn value(&self, name: &str) -> Option<&'a str> {
        self.layers.iter().find_map(|layer| layer.get(name)).map(String::as_str)
    }

    fn append(&mut self, text: &str) -> Result<(), String> {
        if self.text.len() + text.len() > VALUE_KIB_MAX << 10 {
            return Err(format!("the value expands to more than {VALUE_KIB_MAX} KiB"));
        }
        self.text.push_str(text);
        Ok(())
    }
}

fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()))
}

fn closing_brace(text: &str) -> Option<usize> {
    let mut open_count = 1;
    text.bytes().position(|byte| {
        open_count += i32::from(byte == b'{') - i32::from(byte == b'}');
        open_count == 0
    })
}
