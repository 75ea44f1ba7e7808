//! Converts trees to typed objects, and collects the fields that the types do not have.
//!
//! The rules are those of the API server. `null` is the same as absent; for a required value it
//! stands for 0, false or empty. Unknown fields are ignored, but collected together with the names
//! of the known ones. A number is not a text, except that a quantity may be either. A wrong type is
//! a [`Fault`] with the field's path, which leads to its line ([`Spot::line_of`]).

use std::cell::RefCell;

use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess,
    Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;

use super::fault::Fault;
use super::spelling::nearest;
use super::tree::{Spot, Tree};

/// Resources that a container can request, apart from huge pages and any name that contains a
/// slash.
const RESOURCES: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];
/// Name of the type whose maps have names of resources for keys.
const REQUIREMENTS: &str = "ResourceRequirements";

/// A field that the type of its object does not have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unknown<'d> {
    /// The field's name.
    pub(super) key: &'d str,
    /// The field's value.
    pub(super) value: &'d Spot,
    /// The name of the type, such as `PodSpec`.
    pub(super) of_type: &'static str,
    /// All entries of the map in which the field stands.
    beside: &'d [(String, Spot)],
    /// Names of the fields that the type has.
    known: &'static [&'static str],
}

impl Unknown<'_> {
    /// Returns the field that was probably meant: the one with the nearest name, unless the map has
    /// that one too.
    pub(super) fn meant(&self) -> Option<&'static str> {
        let is_there = |name: &str| self.beside.iter().any(|(key, _)| key == name);
        nearest(self.key, self.known.iter().copied()).filter(|name| !is_there(name))
    }

    /// Returns the field's path from the top of `object`, as the API server writes it.
    pub(super) fn path(&self, object: &Spot) -> String {
        fn search(at: &Spot, wanted: &Spot) -> Option<Fault> {
            match &at.tree {
                _ if std::ptr::eq(at, wanted) => Some(Fault::new("")),
                Tree::List(items) => (0..)
                    .zip(items)
                    .find_map(|(index, item)| search(item, wanted).map(|found| found.at(index))),
                Tree::Map(entries) => entries
                    .iter()
                    .find_map(|(key, value)| search(value, wanted).map(|found| found.under(key))),
                Tree::Null
                | Tree::Bool(_)
                | Tree::Signed(_)
                | Tree::Unsigned(_)
                | Tree::Float(_)
                | Tree::Text(_) => None,
            }
        }
        search(object, self.value).map_or_else(|| self.key.to_owned(), |found| found.field())
    }
}

/// Converts a tree to a typed value, and adds the fields that the type does not have to `unknown`.
pub(super) fn decode<'d, T: DeserializeOwned>(
    spot: &'d Spot,
    unknown: &RefCell<Vec<Unknown<'d>>>,
) -> Result<T, Fault> {
    T::deserialize(Typed { spot, unknown, is_object: false })
}

/// Does the same as [`decode`] for a whole object. Its API version and kind have been read already
/// and are skipped, since the type would accept only its own.
pub(super) fn decode_object<'d, T: DeserializeOwned>(
    spot: &'d Spot,
    unknown: &RefCell<Vec<Unknown<'d>>>,
) -> Result<T, Fault> {
    T::deserialize(Typed { spot, unknown, is_object: true })
}

/// Returns the names of the fields that a type has.
pub(super) fn fields_of<T: DeserializeOwned>() -> &'static [&'static str] {
    // A type reveals its fields only to a deserializer, so it is shown a map with a key that no type has.
    let entry = (String::new(), Spot { line: 0, tree: Tree::Null });
    let map = Spot { line: 0, tree: Tree::Map(vec![entry]) };
    let unknown = RefCell::default();
    _ = decode::<T>(&map, &unknown);
    unknown.into_inner().first().map_or(&[], |field| field.known)
}

/// A tree as a source of typed values.
#[derive(Clone, Copy)]
struct Typed<'de, 'u> {
    spot: &'de Spot,
    unknown: &'u RefCell<Vec<Unknown<'de>>>,
    is_object: bool,
}

impl<'de> Typed<'de, '_> {
    fn of(self, spot: &'de Spot) -> Self {
        Self { spot, is_object: false, ..self }
    }

    /// Collects entries whose keys are not among the known ones.
    fn check(
        self,
        entries: &'de [(String, Spot)],
        of_type: &'static str,
        known: &'static [&'static str],
    ) {
        let unknown = entries.iter().filter(|(key, _)| !known.contains(&key.as_str()));
        let unknown =
            unknown.map(|(key, value)| Unknown { key, value, of_type, beside: entries, known });
        self.unknown.borrow_mut().extend(unknown);
    }

    /// Collects resources that a container cannot request.
    fn check_resources(self, entries: &'de [(String, Spot)]) {
        let lists = entries.iter().filter(|(key, _)| key == "requests" || key == "limits");
        for resources in lists.filter_map(|(_, list)| list.entries()) {
            let odd = resources.iter().filter(|(name, _)| {
                !name.contains('/')
                    && !name.starts_with("hugepages-")
                    && !RESOURCES.contains(&name.as_str())
            });
            self.unknown.borrow_mut().extend(odd.map(|(key, value)| Unknown {
                key,
                value,
                of_type: REQUIREMENTS,
                beside: resources,
                known: &RESOURCES,
            }));
        }
    }
}

/// Defines methods for required values, which are 0, false or empty if the tree has `null`.
macro_rules! or_nothing {
    ($($method:ident => $visit:ident($nothing:expr),)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
            if self.spot.is_null() { visitor.$visit($nothing) } else { self.deserialize_any(visitor) }
        }
    )*};
}

impl<'de> Deserializer<'de> for Typed<'de, '_> {
    type Error = Fault;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match &self.spot.tree {
            Tree::Null => visitor.visit_unit(),
            Tree::Bool(value) => visitor.visit_bool(*value),
            Tree::Signed(number) => visitor.visit_i64(*number),
            Tree::Unsigned(number) => visitor.visit_u64(*number),
            Tree::Float(number) => visitor.visit_f64(*number),
            Tree::Text(text) => visitor.visit_borrowed_str(text),
            Tree::List(items) => visitor.visit_seq(Items { of: self, items, next: 0 }),
            Tree::Map(entries) => visitor.visit_map(Entries { of: self, entries, next: 0 }),
        }
    }

    or_nothing! {
        deserialize_bool => visit_bool(false),
        deserialize_i32 => visit_i64(0),
        deserialize_i64 => visit_i64(0),
        deserialize_str => visit_borrowed_str(""),
        deserialize_string => visit_borrowed_str(""),
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        if self.spot.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        if name == "Quantity" && self.spot.is_null() {
            return visitor.visit_borrowed_str("0");
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Fault> {
        if let Tree::Map(entries) = &self.spot.tree {
            self.check(entries, name, fields);
            if name == REQUIREMENTS {
                self.check_resources(entries);
            }
        }
        self.deserialize_map(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.spot.items() {
            Some(items) => visitor.visit_seq(Items { of: self, items, next: 0 }),
            None => Err(wrong_type(&self.spot.tree, "a list")),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.spot.entries() {
            Some(entries) => visitor.visit_map(Entries { of: self, entries, next: 0 }),
            None => Err(wrong_type(&self.spot.tree, "a map")),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct enum
        identifier
    }
}

fn wrong_type(found: &Tree, expected: &str) -> Fault {
    let found = match found {
        Tree::Null => Unexpected::Unit,
        Tree::Bool(value) => Unexpected::Bool(*value),
        Tree::Signed(number) => Unexpected::Signed(*number),
        Tree::Unsigned(number) => Unexpected::Unsigned(*number),
        Tree::Float(number) => Unexpected::Float(*number),
        Tree::Text(text) => Unexpected::Str(text),
        Tree::List(_) => Unexpected::Seq,
        Tree::Map(_) => Unexpected::Map,
    };
    serde::de::Error::invalid_type(found, &expected)
}

struct Items<'de, 'u> {
    of: Typed<'de, 'u>,
    items: &'de [Spot],
    next: usize,
}

impl<'de> SeqAccess<'de> for Items<'de, '_> {
    type Error = Fault;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Fault> {
        let Some(item) = self.items.get(self.next) else { return Ok(None) };
        let index = self.next;
        self.next += 1;
        seed.deserialize(self.of.of(item)).map(Some).map_err(|fault| fault.at(index))
    }
}

struct Entries<'de, 'u> {
    of: Typed<'de, 'u>,
    entries: &'de [(String, Spot)],
    next: usize,
}

impl<'de> MapAccess<'de> for Entries<'de, '_> {
    type Error = Fault;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Fault> {
        let is_read = |key: &str| self.of.is_object && ["apiVersion", "kind"].contains(&key);
        while self.entries.get(self.next).is_some_and(|(key, _)| is_read(key)) {
            self.next += 1;
        }
        let Some((key, _)) = self.entries.get(self.next) else { return Ok(None) };
        let deserializer: StrDeserializer<'_, Fault> = key.as_str().into_deserializer();
        seed.deserialize(deserializer).map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Fault> {
        let (key, value) = &self.entries[self.next];
        self.next += 1;
        seed.deserialize(self.of.of(value)).map_err(|fault| fault.under(key))
    }
}
