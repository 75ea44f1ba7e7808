//! A document as a tree whose values know their lines.
//!
//! A manifest says only in its middle (`kind`) what it is, and a list may contain objects of any
//! kind. So a document is first read into a [`Spot`], and from there into the type that it turns
//! out to be (`typed`).

use std::hash::{DefaultHasher, Hash, Hasher};

use super::fault::{Fault, Step};

/// A value and its line.
#[derive(Clone, Debug, PartialEq)]
pub struct Spot {
    /// The line, from 1.
    pub line: u64,
    /// The value.
    pub tree: Tree,
}

/// A value.
#[derive(Clone, Debug, PartialEq)]
pub enum Tree {
    /// `null`.
    Null,
    /// True or false.
    Bool(bool),
    /// An integer.
    Signed(i64),
    /// An integer that is too large for `i64`.
    Unsigned(u64),
    /// Any other number.
    Float(f64),
    /// A text.
    Text(String),
    /// A list.
    List(Vec<Spot>),
    /// A map, in the order of the text; each key is there once.
    Map(Vec<(String, Spot)>),
}

impl Spot {
    /// Returns the value of a key, if this is a map that has it.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Tree::Map(entries) = &self.tree else { return None };
        entries.iter().find(|(k, _)| k == key).map(|(_, spot)| spot)
    }

    /// Returns the value at the end of a path of keys, which are separated by dots.
    pub(super) fn at(&self, path: &str) -> Option<&Self> {
        path.split('.').try_fold(self, |spot, key| spot.get(key))
    }

    /// Returns the text under a key, if there is one.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        let Tree::Text(text) = &self.get(key)?.tree else { return None };
        Some(text)
    }

    /// Returns the items of a list. `null`, which the API writes for an empty list, has none.
    pub(super) fn items(&self) -> Option<&[Self]> {
        if let Tree::List(items) = &self.tree { Some(items) } else { self.is_null().then_some(&[]) }
    }

    /// Returns the entries of a map. `null` has none.
    pub(super) fn entries(&self) -> Option<&[(String, Self)]> {
        if let Tree::Map(entries) = &self.tree {
            Some(entries)
        } else {
            self.is_null().then_some(&[])
        }
    }

    /// Returns whether the value is `null`.
    pub(super) fn is_null(&self) -> bool {
        self.tree == Tree::Null
    }

    /// Returns whether the value is `null` or an empty text.
    pub(super) fn is_blank(&self) -> bool {
        matches!(&self.tree, Tree::Text(text) if text.is_empty()) || self.is_null()
    }

    /// Returns the line of the field that an error is about, or of the innermost value around it.
    pub(super) fn line_of(&self, fault: &Fault) -> u64 {
        let mut at = self;
        for step in fault.path() {
            let next = match (step, &at.tree) {
                (Step::Key(key), _) => at.get(key),
                (Step::Index(index), Tree::List(items)) => items.get(*index),
                (Step::Index(_), _) => None,
            };
            match next {
                Some(next) => at = next,
                None => break,
            }
        }
        at.line
    }

    /// Returns a hash of the content, which does not depend on lines or on the order of keys.
    fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        std::mem::discriminant(&self.tree).hash(&mut hasher);
        match &self.tree {
            Tree::Null => {}
            Tree::Bool(value) => value.hash(&mut hasher),
            Tree::Signed(number) => number.hash(&mut hasher),
            Tree::Unsigned(number) => number.hash(&mut hasher),
            Tree::Float(number) => number.to_bits().hash(&mut hasher),
            Tree::Text(text) => text.hash(&mut hasher),
            Tree::List(items) => items.iter().for_each(|item| item.digest().hash(&mut hasher)),
            Tree::Map(entries) => digest(entries).hash(&mut hasher),
        }
        hasher.finish()
    }
}

/// Returns a hash of a map's entries, which does not depend on lines or on the order of keys.
pub(super) fn digest<'s>(entries: impl IntoIterator<Item = &'s (String, Spot)>) -> u64 {
    let of_entry = |(key, value): &(String, Spot)| {
        let mut hasher = DefaultHasher::new();
        (key, value.digest()).hash(&mut hasher);
        hasher.finish()
    };
    entries.into_iter().map(of_entry).fold(0, u64::wrapping_add)
}
