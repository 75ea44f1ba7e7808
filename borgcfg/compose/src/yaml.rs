//! Reader of YAML into [`Node`]s.
//!
//! In: a file's text. Out: its documents, with aliases and `<<` resolved. It works on the parser's
//! events instead of through serde, because it needs tags, and scalars as they were typed.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};

use crate::Error;
use crate::input::{Budget, DEPTH_MAX};
use crate::tree::{NODE_BYTES, Node, Source, Tag, Value, below};

/// Reads the documents of a text that are not empty.
pub(crate) fn documents(
    budget: &Budget,
    source: &Rc<Source>,
    text: &str,
) -> Result<Vec<Node>, Error> {
    let parser = Parser::new_from_str(text);
    let mut reader = Reader { budget, source, parser, anchors: BTreeMap::new(), line: 1 };
    let mut documents = Vec::new();
    while let Some(mut root) = reader.node("", 0)? {
        if !root.is_null() {
            root.name_fields(String::new());
            documents.push(root);
        }
    }
    Ok(documents)
}

struct Reader<'a> {
    budget: &'a Budget,
    source: &'a Rc<Source>,
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    /// Line of the last event.
    line: u64,
}

impl<'a> Reader<'a> {
    /// Returns the event that begins the next node; `None` at the end of a collection or the text.
    fn event(&mut self, field: &str) -> Result<Option<Event<'a>>, Error> {
        for next in self.parser.by_ref() {
            let (event, span) = next.map_err(|error| {
                Error::at(&self.source.name, error.marker().line() as u64, field, error.info())
            })?;
            self.line = span.start.line() as u64;
            if event.is_node() {
                return Ok(Some(event));
            }
            if matches!(
                event,
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::StreamEnd { .. }
            ) {
                break;
            }
        }
        Ok(None)
    }

    fn node(&mut self, field: &str, depth: usize) -> Result<Option<Node>, Error> {
        let Some(event) = self.event(field)? else { return Ok(None) };
        if event.is_alias() {
            let node = event.alias_id().and_then(|id| self.anchors.get(&id));
            let node =
                node.ok_or_else(|| self.error(field, "the alias is inside its own anchor"))?;
            self.admit(field, depth + node.depth(), node.bytes())?;
            return Ok(Some(node.clone()));
        }
        self.admit(field, depth + 1, NODE_BYTES)?;
        let line = self.line;
        let tag = match event.tag().filter(|tag| !tag.is_yaml_core_schema()).map(|it| it.suffix()) {
            None => None,
            Some("reset") => Some(Tag::Reset),
            Some("override") => Some(Tag::Override),
            Some(_) => {
                let problem = "only `!reset` and `!override` are tags: a text that begins with `!` \
                               needs quotes";
                return Err(self.error(field, problem));
            }
        };
        let is_text = event.tag().is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
        let value = match event.scalar() {
            Some(("" | "~" | "null" | "Null" | "NULL", ScalarStyle::Plain { .. })) if !is_text => {
                Value::Null
            }
            Some((text, _)) => Value::Text(text.to_owned()),
            None if matches!(event, Event::MappingStart { .. }) => {
                self.mapping(field, depth + 1)?
            }
            None => {
                let items = std::iter::from_fn(|| self.node(field, depth + 1).transpose());
                Value::List(items.collect::<Result<_, _>>()?)
            }
        };
        let node = Node { tag, ..Node::new(self.source, line, value) };
        if let Some(id) = event.anchor_id() {
            self.admit(field, depth, node.bytes())?;
            self.anchors.insert(id, node.clone());
        }
        Ok(Some(node))
    }

    fn mapping(&mut self, field: &str, depth: usize) -> Result<Value, Error> {
        let mut map = BTreeMap::new();
        let mut bases = Vec::new();
        while let Some(key) = self.node(field, depth)? {
            let name = key.as_text().ok_or_else(|| self.error(field, "a key has to be a text"))?;
            let field = below(field, name);
            let node = self.node(&field, depth)?.unwrap_or_else(|| key.with(Value::Null));
            // People look for a field at its key, and a block begins a line further down.
            let node = Node { line: key.line, ..node };
            if name != "<<" {
                if map.insert(name.to_owned(), node).is_some() {
                    return Err(Error::at(&self.source.name, key.line, &field, "is there twice"));
                }
            } else if let Value::List(items) = node.value {
                bases.extend(items);
            } else {
                bases.push(node);
            }
        }
        for mut base in bases {
            base.field = below(field, "<<");
            for (key, node) in std::mem::take(base.map_mut()?) {
                map.entry(key).or_insert(node);
            }
        }
        Ok(Value::Map(map))
    }

    fn admit(&self, field: &str, depth: usize, bytes: usize) -> Result<(), Error> {
        if depth > DEPTH_MAX {
            return Err(self.error(field, format!("is nested more than {DEPTH_MAX} deep")));
        }
        self.budget.spend(bytes).map_err(|problem| self.error(field, problem))
    }

    fn error(&self, field: &str, problem: impl Display) -> Error {
        Error::at(&self.source.name, self.line, field, problem)
    }
}
