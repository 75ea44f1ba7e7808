//! Collects the objects of all files, each once.
//!
//! People put together dumps that overlap, so an object may occur more than once. Objects of one
//! name are the same if they have the same unique id, and then the newest version counts, or if
//! they have no id and the same content. Otherwise nobody knows which of them is meant, and that is
//! an error.

use std::collections::BTreeMap;

use traces_model::error::TraceError;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use super::dump::{Dump, Identity, Object, Origin};
use super::fault::Fault;
use super::kind::Kind;
use super::told::GroupedFindings;
use super::tree::{Spot, digest};

/// Objects in the order of reading.
#[derive(Debug, Default)]
pub(super) struct Pile {
    objects: Vec<(Identity, Place, Object)>,
    /// Index and stamp of each object, by which repetitions are recognised.
    stamps: BTreeMap<Identity, (usize, Stamp)>,
    /// Number of names that were generated, by kind, namespace and beginning of the name.
    names: BTreeMap<(Kind, String, String), u32>,
    /// For each CSINode, the limits of its drivers. Only drains use them, so the kind counts as unread.
    pub(super) attach_limits: BTreeMap<String, BTreeMap<String, i64>>,
    /// Findings about the objects.
    pub(super) findings: GroupedFindings,
    /// Error of the first file that was skipped because it is not YAML.
    pub(super) left_out: Option<TraceError>,
}

/// The part of an object that tells whether another object of the same name is the same.
#[derive(Debug)]
enum Stamp {
    /// The unique id that a cluster gave to the object, and the number of its version.
    Id(String, u64),
    /// A hash of the object's content.
    Content(u64),
}

impl Stamp {
    fn of(spot: &Spot) -> Self {
        let text = |key: &str| spot.get("metadata").and_then(|spot| spot.text(key));
        match text("uid").filter(|uid| !uid.is_empty()) {
            Some(uid) => {
                let version = text("resourceVersion").and_then(|text| text.parse().ok());
                Self::Id(uid.to_owned(), version.unwrap_or(0))
            }
            None => {
                // Items of a typed list lack these two keys.
                let said = spot.entries().unwrap_or_default().iter();
                Self::Content(digest(said.filter(|(key, _)| key != "apiVersion" && key != "kind")))
            }
        }
    }

    /// Returns whether this is a later version of the `other` object; `None` if the objects are not
    /// the same.
    fn is_later(&self, other: &Self) -> Option<bool> {
        match (self, other) {
            (Self::Id(uid, version), Self::Id(other, than)) if uid == other => Some(version > than),
            (Self::Content(content), Self::Content(other)) if content == other => Some(false),
            _ => None,
        }
    }
}

impl Pile {
    /// Makes a name for an object that has only the beginning of one. Names in a cluster never
    /// contain a `#`.
    pub(super) fn generate_name(
        &mut self,
        kind: &Kind,
        namespace: &str,
        beginning: &str,
    ) -> String {
        let key = (kind.clone(), namespace.to_owned(), beginning.to_owned());
        let number = self.names.entry(key).or_default();
        *number += 1;
        format!("{beginning}#{number}")
    }

    /// Adds an object that was read from `spot`. Returns whether it is the first of its name.
    pub(super) fn add(
        &mut self,
        identity: &Identity,
        spot: &Spot,
        place: Place,
        object: Object,
    ) -> Result<bool, Fault> {
        let stamp = Stamp::of(spot);
        let known = self.stamps.get(identity);
        if let Some((index, known)) = known {
            let Some(is_later) = stamp.is_later(known) else {
                let (_, first, _) = &self.objects[*index];
                let problem = format!(
                    "an object of this kind and name, but with other content, is already in {}:{}",
                    first.file, first.line
                );
                return Err(Fault::of("metadata.name", problem));
            };
            self.findings.add(FindingKind::RepeatedObject, place.clone(), identity.path());
            if !is_later {
                return Ok(false);
            }
        }
        let at = known.map_or(self.objects.len(), |(index, _)| *index);
        let entry = (identity.clone(), place, object);
        match self.objects.get_mut(at) {
            Some(old) => *old = entry,
            None => self.objects.push(entry),
        }
        Ok(self.stamps.insert(identity.clone(), (at, stamp)).is_none())
    }

    /// Adds an object of which only the owner is read. It may occur more than once.
    pub(super) fn link(&mut self, identity: Identity, place: Place, origin: Origin) {
        self.objects.push((identity, place, Object::Link(origin)));
    }

    /// Returns what may be the reason if nothing is left to pack: a file that was skipped, or an
    /// object whose kind is misspelled.
    pub(super) fn cause_of_nothing(&self) -> Option<TraceError> {
        let misspelled = || {
            let (place, detail) = self.findings.first(FindingKind::MisspelledKind)?;
            Some(TraceError::Row {
                file: place.file.to_string(),
                line: place.line,
                problem: format!(
                    "without this object, which is not read, nothing is left to pack: kind {detail}"
                )
                .into(),
            })
        };
        self.left_out.clone().or_else(misspelled)
    }

    /// Returns the objects sorted by kind, and the findings about them.
    pub(super) fn sorted(self) -> (Dump, GroupedFindings) {
        let mut dump = Dump { attach_limits: self.attach_limits, ..Dump::default() };
        for (identity, place, object) in self.objects {
            dump.add(identity, place, object);
        }
        dump.learn_classes();
        dump.find_devices();
        (dump, self.findings)
    }
}
