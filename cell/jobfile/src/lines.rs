//! Lines at which entries and their fields are written.
//!
//! Most files have no mistake, so a document is searched for its fields only when a message needs one.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serde_saphyr::granit_parser::{Event, Parser};

/// Lines of an entry, from 1.
#[derive(Clone, Debug)]
pub struct Lines {
    first: u64,
    /// Path of the entry in its document, such as `jobs[2].`; empty if it is the whole document.
    prefix: String,
    fields: Arc<Fields>,
}

impl Lines {
    /// Takes the line at which the entry begins within its document.
    pub(crate) fn new(fields: &Arc<Fields>, prefix: String, line: u64) -> Self {
        Self { first: fields.line_offset + line, prefix, fields: Arc::clone(fields) }
    }

    /// Returns the line at which the entry begins.
    #[must_use]
    pub const fn first(&self) -> u64 {
        self.first
    }

    /// Returns the line of a field, such as `tasks[0].limit.ram`. A field that is missing, or comes
    /// from an alias, has the line of the innermost field around it, or else the entry's.
    #[must_use]
    pub fn of(&self, field: &str) -> u64 {
        let Fields { line_offset, text, lines } = &*self.fields;
        let lines = lines.get_or_init(|| lines_by_path(text));
        let ends = field.rmatch_indices(['.', '[']).map(|(end, _)| end);
        let mut paths = [field.len()].into_iter().chain(ends).map(|end| &field[..end]);
        let line = paths.find_map(|path| lines.get(&format!("{}{path}", self.prefix)));
        line.map_or(self.first, |line| line_offset + line)
    }

    /// Whether the document has this field.
    #[must_use]
    pub fn has(&self, field: &str) -> bool {
        let Fields { text, lines, .. } = &*self.fields;
        lines.get_or_init(|| lines_by_path(text)).contains_key(&format!("{}{field}", self.prefix))
    }
}

/// Fields of a document, which its entries share.
#[derive(Debug)]
pub(crate) struct Fields {
    /// Number of lines before the document.
    line_offset: u64,
    text: String,
    lines: OnceLock<BTreeMap<String, u64>>,
}

impl Fields {
    pub(crate) fn new(line_offset: u64, text: &str) -> Arc<Self> {
        Arc::new(Self { line_offset, text: text.to_owned(), lines: OnceLock::new() })
    }
}

/// Node that a list or map expects next.
enum Next {
    Item(usize),
    Key,
    /// Value of the field with this path.
    Value(String),
}

/// Returns the line of each key and each item of a list.
fn lines_by_path(text: &str) -> BTreeMap<String, u64> {
    let mut lines = BTreeMap::new();
    // Lists and maps that have begun and not ended, each with its path.
    let mut open: Vec<(String, Next)> = Vec::new();
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        if matches!(event, Event::SequenceEnd { .. } | Event::MappingEnd { .. }) {
            open.pop();
        }
        if !event.is_node() {
            continue;
        }
        let path = open.last_mut().map(|(around, next)| next.step(around, &event));
        let path = path.unwrap_or_default();
        // A key comes before its value, which may begin on a later line.
        lines.entry(path.clone()).or_insert(span.start.line() as u64);
        if matches!(event, Event::SequenceStart { .. }) {
            open.push((path, Next::Item(0)));
        } else if matches!(event, Event::MappingStart { .. }) {
            open.push((path, Next::Key));
        }
    }
    lines
}

impl Next {
    /// Takes a node of the list or map at `around`, and returns the node's path.
    fn step(&mut self, around: &str, node: &Event<'_>) -> String {
        match std::mem::replace(self, Self::Key) {
            Self::Item(index) => {
                *self = Self::Item(index + 1);
                format!("{around}[{index}]")
            }
            Self::Key => {
                let key = if let Event::Scalar { value: key, .. } = node { key } else { "?" };
                let key = crate::alias::canonical(around, key);
                let dot = if around.is_empty() { "" } else { "." };
                let path = format!("{around}{dot}{key}");
                *self = Self::Value(path.clone());
                path
            }
            Self::Value(path) => path,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Words, parse};

    const TEXT: &str = "\
name: alone
priority: 1
limit:
  # The key is two lines above.
  cpu: 1
---
jobs:
- &first
  name: a
  priority: 1
  limit: &small {cpu: 1,
    ram: 1GiB}
  container:
    env:
      a.b: c
  tasks:
  - index: 0
  - index: 1
    limit: *small
- <<: *first
  name: b
";

    #[test]
    fn a_field_has_its_own_line_or_that_of_the_field_around_it() {
        for text in [TEXT.to_owned(), format!("\u{feff}{}", TEXT.replace('\n', "\r\n"))] {
            let jobs = parse(&text, Words::AsTyped).unwrap().jobs;
            let cases = [
                (0, "priority", 2),
                (0, "limit", 3),
                (0, "limit.cpu", 5),
                (0, "limit.ram", 3),
                (0, "run.command", 1),
                (1, "limit.ram", 12),
                (1, "container.env.a.b", 15),
                (1, "tasks[0]", 17),
                (1, "tasks[1].limit.cpu", 19),
                (1, "tasks[2].index", 16),
                (2, "name", 21),
                (2, "priority", 20),
            ];
            for (job, field, line) in cases {
                assert_eq!(jobs[job].lines.of(field), line, "{field} of job {job}");
            }
        }
    }

    #[test]
    fn entries_that_begin_on_one_line_are_told_apart() {
        let job = r#"{"name": "a", "limit": {}, "priority": 1}"#;
        let text = format!(r#"{{"jobs": [{job}, {}]}}"#, job.replace(", ", ",\n"));
        let jobs = parse(&text, Words::AsTyped).unwrap().jobs;
        assert_eq!([jobs[0].lines.of("priority"), jobs[1].lines.of("priority")], [1, 3]);
    }
}
