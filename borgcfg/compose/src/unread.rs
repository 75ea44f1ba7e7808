//! Findings about the fields that no translation has read, so that none is passed over in silence.
//!
//! A field that is in no table is impossible, since nobody can tell whether the program needs it.

use std::collections::BTreeSet;

use crate::Finding;
use crate::Level::{self, Impossible, Kept, Noted};
use crate::tree::{Node, Value, below};

/// What to say about fields, by their paths without indexes. A path may begin or end with `*`.
pub(crate) struct Tables {
    pub(crate) left_out: &'static [(&'static str, Level, &'static str)],
    /// Fields, with values that ask for what a cell does anyway.
    pub(crate) usual: &'static [(&'static str, &'static [&'static str])],
}

/// Adds a finding for each unread field below `node`.
pub(crate) fn report(tables: &Tables, node: &Node, findings: &mut Vec<Finding>) {
    let reported = findings.iter().map(|finding| finding.field.clone()).collect();
    Walk { tables, reported, findings }.walk(node, "");
}

struct Walk<'a> {
    tables: &'a Tables,
    reported: BTreeSet<String>,
    findings: &'a mut Vec<Finding>,
}

impl Walk<'_> {
    fn walk(&mut self, node: &Node, path: &str) {
        let Value::Map(map) = &node.value else {
            return node.children().into_iter().for_each(|item| self.walk(item, path));
        };
        for (key, child) in map {
            let path = below(path, key);
            if !child.is_read.get() {
                let (level, text) = self.outcome(key, &path, child);
                self.findings.push(child.finding(level, text));
            } else if child.is_empty() && !self.reported.contains(&child.field) {
                self.findings.push(child.finding(Kept, "is empty"));
            } else {
                self.walk(child, &path);
            }
        }
    }

    fn outcome(&self, key: &str, path: &str, node: &Node) -> (Level, String) {
        let matches = |pattern: &str| {
            pattern == path
                || pattern.strip_suffix('*').is_some_and(|top| path.starts_with(top))
                || pattern.strip_prefix('*').is_some_and(|end| path.ends_with(end))
        };
        let is_in = |paths: &str| paths.split(' ').any(matches);
        let is_value =
            |value: &&str| node.as_text().is_some_and(|it| it.eq_ignore_ascii_case(value));
        if key.starts_with("x-") {
            return (Noted, "left out: an extension for other programs".to_owned());
        }
        let mut usual = self.tables.usual.iter();
        if usual.any(|(paths, values)| is_in(paths) && values.iter().any(is_value)) {
            return (Kept, "a cell does so anyway".to_owned());
        }
        match self.tables.left_out.iter().find(|(paths, ..)| is_in(paths)) {
            Some(_) if node.is_empty() => (Kept, "is empty".to_owned()),
            Some((_, level @ (Impossible | Kept), why)) => (*level, (*why).to_owned()),
            Some((_, level, why)) => (*level, format!("left out: {why}")),
            None => (Impossible, "unknown field: check its spelling and indentation".to_owned()),
        }
    }
}
