//! JSON Lines, and an array of objects.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Tree};
use traces_model::error::{TraceError, one_line};

use crate::input::{InputFile, Text};
use crate::rows::{LIST_SEPARATOR, Rows, Value};

/// Most columns. Our own limit: more mean that the keys are data.
const COLUMN_COUNT_MAX: usize = 10_000;

type Object = Map<String, Tree>;

pub(super) struct Json<'a> {
    file: &'a InputFile,
    text: Text<'a>,
    /// The objects of an array; `None` if each line is one.
    array: Option<std::vec::IntoIter<Object>>,
    next: usize,
    line: u64,
    names: Vec<String>,
    column_of: BTreeMap<String, usize>,
    row: Vec<Tree>,
}

/// Parses a whole file.
pub fn parse<T: DeserializeOwned>(file: &InputFile) -> Result<T, TraceError> {
    serde_json::from_str(&file.whole_text()?).map_err(|error| wrong(file, 1, &error))
}

fn wrong(file: &InputFile, first_line: u64, error: &serde_json::Error) -> TraceError {
    let line = first_line + (error.line() as u64).saturating_sub(1);
    let text = error.to_string();
    let problem = text.rsplit_once(" at line ").map_or(&*text, |it| it.0);
    let problem = one_line(&format!("column {}: {problem}", error.column()));
    TraceError::Row { file: file.label.to_string(), line, problem: problem.into() }
}

impl<'a> Json<'a> {
    pub(super) fn open(file: &'a InputFile, text: Text<'a>) -> Result<Self, TraceError> {
        let is_array = text.bytes.trim_ascii_start().starts_with(b"[");
        let array: Option<Vec<Object>> = is_array.then(|| parse(file)).transpose()?;
        // Any row may have a key that those before it left out.
        let (mut names, mut column_of) = (Vec::new(), BTreeMap::new());
        let mut add = |object: Object| {
            flatten(&mut String::new(), Tree::Object(object), false, &mut |name, _, _| {
                if !column_of.contains_key(name) && names.len() < COLUMN_COUNT_MAX {
                    column_of.insert(name.to_owned(), names.len());
                    names.push(name.to_owned());
                }
            });
        };
        if let Some(array) = &array {
            array.iter().cloned().for_each(add);
        } else {
            let lines = text.bytes.split(|byte| *byte == b'\n');
            lines.filter_map(|line| serde_json::from_slice(line).ok()).for_each(&mut add);
            if names.is_empty() {
                let problem = "no line is a JSON object: write JSON Lines, or an array of objects";
                let (file, problem) = (file.label.to_string(), problem.to_owned());
                return Err(TraceError::Row { file, line: 1, problem: problem.into() });
            }
        }
        let (array, row) = (array.map(Vec::into_iter), vec![Tree::Null; names.len()]);
        Ok(Self { file, text, array, next: 0, line: 0, names, column_of, row })
    }

    fn next_object(&mut self) -> Option<Result<Object, TraceError>> {
        loop {
            self.line += 1;
            if let Some(array) = &mut self.array {
                return array.next().map(Ok);
            }
            let rest = self.text.bytes.get(self.next..).unwrap_or_default();
            let end = memchr::memchr(b'\n', rest);
            if let Some(problem) = self.text.broken_off.take_if(|_| end.is_none()) {
                self.next = usize::MAX;
                let (file, line) = (self.file.label.to_string(), self.line);
                let problem = format!("damaged, or ends early: {problem}");
                return Some(Err(TraceError::BrokenOff { file, line, problem: problem.into() }));
            }
            let line = (!rest.is_empty()).then_some(&rest[..end.unwrap_or(rest.len())])?;
            self.next += line.len() + 1;
            if !line.trim_ascii().is_empty() {
                return Some(
                    serde_json::from_slice(line).map_err(|it| wrong(self.file, self.line, &it)),
                );
            }
        }
    }
}

/// Passes each leaf to `each`, with its path and whether it is in a list.
fn flatten(path: &mut String, tree: Tree, is_item: bool, each: &mut dyn FnMut(&str, Tree, bool)) {
    match tree {
        Tree::Object(fields) => {
            let length = path.len();
            for (name, field) in fields {
                path.extend([if length == 0 { "" } else { "." }, &name]);
                flatten(path, field, is_item, each);
                path.truncate(length);
            }
        }
        Tree::Array(mut items) => {
            // The lists of the fields of objects stay in step, even where one leaves a field out.
            let keys = items.iter().filter_map(Tree::as_object).flat_map(Object::keys);
            let keys: std::collections::BTreeSet<String> = keys.take(1000).cloned().collect();
            for object in items.iter_mut().filter_map(Tree::as_object_mut) {
                keys.iter().take(20).for_each(|key| _ = object.entry(key).or_insert(Tree::Null));
            }
            items.into_iter().for_each(|item| flatten(path, item, true, each));
        }
        Tree::Null | Tree::Bool(_) | Tree::Number(_) | Tree::String(_) => each(path, tree, is_item),
    }
}

impl Rows for Json<'_> {
    fn bytes_read(&self) -> Option<std::ops::Range<usize>> {
        self.array.is_none().then(|| self.next..self.text.bytes.len())
    }

    fn names(&self) -> &[String] {
        &self.names
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        let object = match self.next_object()? {
            Ok(object) => object,
            Err(error) => return Some(Err(error)),
        };
        self.row.fill(Tree::Null);
        flatten(&mut String::new(), Tree::Object(object), false, &mut |name, leaf, is_item| {
            let Some(field) = self.column_of.get(name).map(|&at| &mut self.row[at]) else { return };
            if !is_item {
                *field = leaf;
                return;
            }
            let item = value(&leaf).text().unwrap_or_default();
            if let Tree::String(list) = field {
                list.push(LIST_SEPARATOR);
                list.push_str(&item);
            } else {
                *field = item.into();
            }
        });
        Some(Ok(()))
    }

    fn get(&self, column: usize) -> Value<'_> {
        value(&self.row[column])
    }

    fn line(&self) -> u64 {
        self.line.max(1)
    }

    fn omits_zeros(&self) -> bool {
        true
    }
}

fn value(leaf: &Tree) -> Value<'_> {
    match leaf {
        Tree::Bool(flag) => Value::Int(i64::from(*flag)),
        Tree::Number(number) => {
            number.as_i64().map_or(Value::Float(number.as_f64().unwrap_or(f64::NAN)), Value::Int)
        }
        Tree::String(text) if !text.is_empty() => Value::Text(text),
        Tree::String(_) | Tree::Null | Tree::Array(_) | Tree::Object(_) => Value::Missing,
    }
}
