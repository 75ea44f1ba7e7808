//! The lines of a recording: `{time, type, object}`, kube-scheduler-simulator's `{time, event, resource}`, and the marks of
//! `fauxmaster kube record`.

use std::fmt;

use jiff::Timestamp;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use traces_model::error::quoted;

use crate::tree::{Spot, Tree};

/// The version in the first line of a recording.
pub const RECORDING_VERSION: i64 = 1;

/// The `type` of a line in a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum LineType {
    /// The first line, with the `version`.
    Recording,
    /// The lines so far have described the whole cluster.
    Listed,
    /// An object was seen for the first time.
    #[serde(alias = "Add")]
    Added,
    /// An object has changed.
    #[serde(alias = "Update")]
    Modified,
    /// An object is gone. The line needs only its kind, namespace and name.
    #[serde(alias = "Delete")]
    Deleted,
    /// The recorder has missed changes `since` a time.
    Gap,
    /// The recorder has caught up.
    Resumed,
    /// The recorder still runs.
    Bookmark,
    /// The last line.
    End,
}

pub(super) struct Line {
    pub time: Timestamp,
    pub kind: LineType,
    pub fields: Spot,
}

impl Line {
    pub(super) fn parse(bytes: &[u8], number: u64) -> Result<Self, String> {
        let mut parser = serde_json::Deserializer::from_slice(bytes.trim_ascii_end());
        let fields = OnLine(number)
            .deserialize(&mut parser)
            .and_then(|fields| parser.end().map(|()| fields));
        let fields = fields.map_err(|error| {
            format!("not a JSON object on one line: {}", error.to_string().replace(" line 1 ", " "))
        })?;

        let time = fields.text("time").ok_or(
            "`time` is missing; `kubectl` prints no times, so use `fauxmaster kube record`",
        )?;
        let time = time.parse().map_err(|_| {
            format!("`time`: {} is not a time such as 2027-01-31T12:00:00Z", quoted(time))
        })?;
        let name =
            fields.text("type").or_else(|| fields.text("event")).ok_or("`type` is missing")?;
        let kind = serde_json::from_value(name.into())
            .map_err(|_| format!("`type`: {} is not ADDED, MODIFIED or DELETED", quoted(name)))?;

        let line = Self { time, kind, fields };
        let has_kind = line
            .object()
            .and_then(|object| object.text("apiVersion").and(object.text("kind")))
            .is_some();
        if matches!(kind, LineType::Added | LineType::Modified | LineType::Deleted) && !has_kind {
            return Err("`object` needs an `apiVersion` and a `kind`".to_owned());
        }
        Ok(line)
    }

    pub(super) fn object(&self) -> Option<&Spot> {
        self.fields.get("object").or_else(|| self.fields.get("resource"))
    }
}

/// Returns the tree of an object that was never written to a line.
pub(super) fn spot_of(object: serde_json::Value) -> Spot {
    OnLine(0).deserialize(object).expect("every JSON value is a tree")
}

/// Whether the writer of a line was stopped in its middle.
pub(super) fn is_cut_off(bytes: &[u8]) -> bool {
    !bytes.ends_with(b"\n")
        && serde_json::from_slice::<IgnoredAny>(bytes).is_err_and(|error| error.is_eof())
}

/// Reads a value whose parts are all on the line with this number. The parser of YAML would take many times as long.
#[derive(Clone, Copy)]
struct OnLine(u64);

impl<'de> DeserializeSeed<'de> for OnLine {
    type Value = Spot;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Spot, D::Error> {
        Ok(Spot { line: self.0, tree: deserializer.deserialize_any(self)? })
    }
}

impl<'de> Visitor<'de> for OnLine {
    type Value = Tree;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree::Bool(value))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Tree, E> {
        Ok(Tree::Signed(number))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Tree, E> {
        Ok(i64::try_from(number).map_or(Tree::Unsigned(number), Tree::Signed))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Tree, E> {
        Ok(Tree::Float(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Tree, E> {
        Ok(Tree::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Tree, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self)? {
            items.push(item);
        }
        Ok(Tree::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Tree, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key()? {
            entries.push((key, map.next_value_seed(self)?));
        }
        Ok(Tree::Map(entries))
    }
}
