//! The content of imported files, as nodes that know where they were written.
//!
//! Scalars stay texts until a field asks for a number, so `22:22` and `NO` mean what was typed. A
//! node remembers that it was read, so that no field can be passed over in silence.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::rc::Rc;

use crate::finding::one_line;
use crate::variables::Variables;
use crate::{Error, Finding, Level};

/// Bytes that a node takes from the budget beside its text: about its size in memory.
pub(crate) const NODE_BYTES: usize = 200;

/// Longest path of a field. Each node has a copy, so long keys must not multiply.
const FIELD_BYTES_MAX: usize = 300;

/// An imported file.
pub(crate) struct Source {
    /// Name in messages.
    pub(crate) name: String,
    /// Path without links, by which a file is known again.
    pub(crate) identity: PathBuf,
    pub(crate) scope: Scope,
}

/// Context in which a file's paths and variables are resolved.
#[derive(Clone)]
pub(crate) struct Scope {
    pub(crate) folder: PathBuf,
    pub(crate) variables: Rc<Variables>,
}

/// Tag that says what a value does to that of an earlier file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tag {
    Reset,
    Override,
}

#[derive(Clone)]
pub(crate) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) source: Rc<Source>,
    pub(crate) line: u64,
    pub(crate) field: String,
    pub(crate) tag: Option<Tag>,
    pub(crate) value: Value,
    pub(crate) is_read: Cell<bool>,
}

impl Node {
    pub(crate) fn new(source: &Rc<Source>, line: u64, value: Value) -> Self {
        let source = Rc::clone(source);
        Self { source, line, field: String::new(), tag: None, value, is_read: Cell::new(false) }
    }

    /// Returns another value at this node's place.
    pub(crate) fn with(&self, value: Value) -> Self {
        Self { field: self.field.clone(), ..Self::new(&self.source, self.line, value) }
    }

    pub(crate) fn error(&self, problem: impl Display) -> Error {
        Error::at(&self.source.name, self.line, &self.field, problem)
    }

    pub(crate) fn finding(&self, level: Level, text: impl Display) -> Finding {
        let (file, field) = (one_line(&self.source.name), one_line(&self.field));
        Finding { level, file, line: self.line, field, text: one_line(text) }
    }

    /// Returns the field at a path such as `deploy.mode`, unless it is missing or null.
    pub(crate) fn get(&self, path: &str) -> Result<Option<&Self>, Error> {
        let mut node = self;
        for key in path.split('.') {
            let Some(child) = node.child(key)? else { return Ok(None) };
            child.is_read.set(true);
            node = child;
        }
        Ok(Some(node).filter(|node| !node.is_null()))
    }

    /// Returns the entry with a key, which may have dots in it, without marking it as read.
    pub(crate) fn child(&self, key: &str) -> Result<Option<&Self>, Error> {
        Ok(self.map()?.and_then(|map| map.get(key)))
    }

    pub(crate) fn need(&self, key: &str) -> Result<&Self, Error> {
        self.get(key)?.ok_or_else(|| self.error(format!("`{key}` is missing")))
    }

    /// Returns the node itself in a short form, and its field `key` in a long form.
    pub(crate) fn main(&self, key: &str) -> Result<&Self, Error> {
        if self.is_map() { self.need(key) } else { Ok(self) }
    }

    /// Returns a field that only the long form has.
    pub(crate) fn detail(&self, key: &str) -> Result<Option<&Self>, Error> {
        if self.is_map() { self.get(key) } else { Ok(None) }
    }

    pub(crate) fn detail_text(&self, key: &str) -> Result<Option<&str>, Error> {
        self.detail(key)?.map(Self::text).transpose()
    }

    pub(crate) fn detail_truth(&self, key: &str) -> Result<Option<bool>, Error> {
        self.detail(key)?.map(Self::truth).transpose()
    }

    /// Returns the entries of the mapping at a path; none if it is missing.
    pub(crate) fn entries(&self, path: &str) -> Result<Vec<(&str, &Self)>, Error> {
        let map = self.get(path)?.map(Self::map).transpose()?.flatten();
        let entries = map.into_iter().flatten().inspect(|(_, node)| node.is_read.set(true));
        Ok(entries.map(|(key, node)| (key.as_str(), node)).collect())
    }

    /// Returns the items of the list at a path; none if it is missing.
    pub(crate) fn list(&self, path: &str) -> Result<&[Self], Error> {
        self.get(path)?.map_or(Ok(&[]), Self::items)
    }

    /// Returns the items of a list. A single text is a list of one.
    pub(crate) fn items(&self) -> Result<&[Self], Error> {
        match &self.value {
            Value::Null => Ok(&[]),
            Value::Text(_) => Ok(std::slice::from_ref(self)),
            Value::List(items) => Ok(items),
            Value::Map(_) => Err(self.error("expected a list, such as `[a, b]`")),
        }
    }

    pub(crate) fn map(&self) -> Result<Option<&BTreeMap<String, Self>>, Error> {
        match &self.value {
            Value::Null => Ok(None),
            Value::Map(map) => Ok(Some(map)),
            Value::Text(_) | Value::List(_) => Err(self.error("expected names with values")),
        }
    }

    pub(crate) fn map_mut(&mut self) -> Result<&mut BTreeMap<String, Self>, Error> {
        if self.map()?.is_none() {
            self.value = Value::Map(BTreeMap::new());
        }
        let Value::Map(map) = &mut self.value else { unreachable!("made a mapping above") };
        Ok(map)
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    pub(crate) fn text(&self) -> Result<&str, Error> {
        self.as_text().ok_or_else(|| self.error("expected a text or a number"))
    }

    pub(crate) fn path(&self) -> Result<PathBuf, Error> {
        Ok(self.resolve(self.text()?))
    }

    /// Returns the path that `text` means in this node's file; `~` is the home folder.
    pub(crate) fn resolve(&self, text: &str) -> PathBuf {
        let Scope { folder, variables } = &self.source.scope;
        let below_home = text.strip_prefix('~').filter(|it| it.is_empty() || it.starts_with('/'));
        match below_home.zip(variables.get("HOME")) {
            Some((rest, home)) => PathBuf::from(format!("{home}{rest}")),
            None => folder.join(text),
        }
        .components()
        .collect()
    }

    pub(crate) fn truth(&self) -> Result<bool, Error> {
        match self.as_text().map(str::to_ascii_lowercase).as_deref() {
            Some("true" | "yes" | "y" | "on") => Ok(true),
            Some("false" | "no" | "n" | "off") => Ok(false),
            _ => Err(self.error("expected `true` or `false`")),
        }
    }

    pub(crate) fn number(&self) -> Result<u64, Error> {
        self.text()?.trim().parse().map_err(|_| self.error("expected a whole number from 0 on"))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(crate) fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.as_text().is_none_or(str::is_empty) && self.children().is_empty()
    }

    /// Returns whether two nodes have equal values, wherever they stand.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        let has_same_shape = match (&self.value, &other.value) {
            (Value::Null, Value::Null) => true,
            (Value::Text(a), Value::Text(b)) => a == b,
            (Value::List(a), Value::List(b)) => a.len() == b.len(),
            (Value::Map(a), Value::Map(b)) => a.keys().eq(b.keys()),
            _ => false,
        };
        has_same_shape && self.children().iter().zip(other.children()).all(|(a, b)| a.equals(b))
    }

    pub(crate) fn children(&self) -> Vec<&Self> {
        match &self.value {
            Value::Null | Value::Text(_) => Vec::new(),
            Value::List(items) => items.iter().collect(),
            Value::Map(map) => map.values().collect(),
        }
    }

    /// Marks everything below as read, where one finding speaks for all of it.
    pub(crate) fn cover(&self) {
        self.is_read.set(true);
        self.children().into_iter().for_each(Self::cover);
    }

    pub(crate) fn depth(&self) -> usize {
        1 + self.children().into_iter().map(Self::depth).max().unwrap_or(0)
    }

    /// Returns what a copy counts in the budget.
    pub(crate) fn bytes(&self) -> usize {
        NODE_BYTES
            + match &self.value {
                Value::Null => 0,
                Value::Text(text) => text.len(),
                Value::List(items) => items.iter().map(Self::bytes).sum(),
                Value::Map(map) => map.iter().map(|(key, node)| key.len() + node.bytes()).sum(),
            }
    }

    /// Gives this node and all below it their paths, and marks them as unread.
    pub(crate) fn name_fields(&mut self, field: String) {
        match &mut self.value {
            Value::Null | Value::Text(_) => {}
            Value::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    item.name_fields(format!("{field}[{index}]"));
                }
            }
            Value::Map(map) => {
                map.iter_mut().for_each(|(key, node)| node.name_fields(below(&field, key)));
            }
        }
        self.field = field;
        self.is_read.set(false);
    }
}

/// Returns the path of the entry `key` of a field.
pub(crate) fn below(field: &str, key: &str) -> String {
    let key = &key[..key.floor_char_boundary(FIELD_BYTES_MAX.saturating_sub(field.len()))];
    if field.is_empty() { key.to_owned() } else { format!("{field}.{key}") }
}
