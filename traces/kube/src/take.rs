//! Finds the objects in a document: a single object, or those of its lists.
//!
//! Lists are those of `kubectl`, the API's typed ones, what `jq .items` leaves of them, and the
//! named lists that kube-scheduler-simulator exports. Anything that is not an object is an error.
//! Objects of kinds that are not read are counted by kind.

use std::sync::Arc;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use super::dump::Object;
use super::fault::{Fault, row};
use super::kind::{Kind, KindLookup};
use super::objects::{Reading, identity, is_admitted, missing, other_hook};
use super::pile::Pile;
use super::tree::{Spot, Tree};
use super::{assemble, eviction};

/// Files of a Helm chart beside its templates.
const CHART: [&str; 2] = ["Chart.yaml", "values.yaml"];
/// Names of a kustomization's file.
const KUSTOMIZATION: [&str; 2] = ["kustomization.yaml", "kustomization.yml"];

/// Adds the objects of a file's documents to those of the other files.
#[derive(Debug)]
pub(super) struct Taker<'t> {
    /// The file, as messages name it.
    pub(super) file: &'t Arc<str>,
    /// The objects of all files.
    pub(super) pile: &'t mut Pile,
    /// The doctor's examiner, which counts objects and findings.
    pub(super) examiner: &'t mut Examiner,
}

impl Taker<'_> {
    /// Adds an object, or those of a list. `of_list` is the API version and kind of a typed list's
    /// items, which do not repeat them.
    pub(super) fn take(
        &mut self,
        spot: &Spot,
        of_list: Option<(&str, &str)>,
    ) -> Result<(), TraceError> {
        let text = |key| spot.text(key).filter(|text| !text.is_empty());
        let (api_version, kind) = match (text("apiVersion"), text("kind"), of_list) {
            (Some(api_version), Some(kind), _) => (api_version, kind),
            (None, None, Some(of_list)) => of_list,
            (_, None, _) => return self.take_without_kind(spot),
            (None, Some(kind), _) => {
                let problem = format!("{} has no `apiVersion`", quoted(kind));
                return self.refuse(spot, &problem, "apiVersion");
            }
        };
        if let Some(of) = kind.strip_suffix("List")
            && let Some(items) = spot.get("items").and_then(Spot::items)
        {
            let of_list = (!of.is_empty()).then_some((api_version, of));
            return items.iter().try_for_each(|item| self.take(item, of_list));
        }
        let place = self.place(spot.line);
        let kind = match KindLookup::of(api_version, kind) {
            KindLookup::Read(kind) => kind,
            KindLookup::Custom(name) => Kind::Custom(name),
            KindLookup::Misspelled(right) => {
                let detail = format!("{} of {api_version} (perhaps {right})", quoted(kind));
                self.pile.findings.add(FindingKind::MisspelledKind, place, detail);
                return self.pass_over(kind, api_version, spot);
            }
            KindLookup::Unread => {
                if kind == "CSINode"
                    && let Some(name) =
                        spot.get("metadata").and_then(|metadata| metadata.text("name"))
                {
                    self.pile.attach_limits.insert(name.to_owned(), eviction::attach_limits(spot));
                }
                return self.pass_over(kind, api_version, spot);
            }
        };
        if kind.makes_pods()
            && !is_admitted(spot)
            && let Some(hook) = other_hook(spot)
        {
            let name = format!("{} (Helm {hook} hook)", kind.name());
            return self.pass_over(&name, api_version, spot);
        }
        let added = self.add(kind, api_version, spot);
        self.examiner.admit(added).map(|_| ())
    }

    fn place(&self, line: u64) -> Place {
        Place { file: self.file.clone(), line }
    }

    /// Counts an object of a kind that is not read.
    fn pass_over(&mut self, kind: &str, api_version: &str, at: &Spot) -> Result<(), TraceError> {
        self.examiner.admit(Ok(()))?;
        self.examiner.note_unread(kind, api_version, &self.place(at.line));
        Ok(())
    }

    /// Reports that `spot` is not an object, with the key that may have been meant for the missing
    /// `key`.
    fn refuse(&mut self, spot: &Spot, problem: &str, key: &str) -> Result<(), TraceError> {
        let missing = missing(spot, key);
        let problem = format!("{problem}{}", missing.trim_start_matches("missing"));
        let refused: Result<(), _> = Err(row(self.file, spot.line, &problem));
        self.examiner.admit(refused).map(|_| ())
    }

    fn take_without_kind(&mut self, spot: &Spot) -> Result<(), TraceError> {
        let is_list = |spot: &Spot| matches!(spot.tree, Tree::List(_));
        if let Tree::List(items) = &spot.tree
            && !items.is_empty()
            && items.iter().all(|item| item.text("kind").is_some())
        {
            return items.iter().try_for_each(|item| self.take(item, None));
        }
        if ["nodes", "pods"].iter().any(|list| spot.get(list).is_some_and(is_list)) {
            let mut lists = spot.entries().unwrap_or_default().iter();
            return lists.try_for_each(|(name, list)| self.take_named_list(name, list));
        }
        let name = self.file.rsplit('/').next().unwrap_or_default();
        if KUSTOMIZATION.contains(&name) {
            return self.pass_over("Kustomization", "kustomize", spot);
        }
        if CHART.contains(&name) {
            let problem =
                "this is a part of a Helm chart: render it first, as `helm template` does";
            let refused: Result<(), _> = Err(row(self.file, spot.line, problem));
            return self.examiner.admit(refused).map(|_| ());
        }
        if matches!(spot.tree, Tree::Text(_)) {
            let problem =
                "a text, not a Kubernetes object: let `kubectl get` write it with `-o yaml`";
            return self.refuse(spot, problem, "kind");
        }
        self.refuse(spot, "not a Kubernetes object: it has no `kind`", "kind")
    }

    fn take_named_list(&mut self, name: &str, list: &Spot) -> Result<(), TraceError> {
        match (&list.tree, Kind::of_list(name)) {
            (Tree::List(items), Some(of_list)) => {
                items.iter().try_for_each(|item| self.take(item, Some(of_list)))
            }
            (Tree::List(items), None) => {
                items.iter().try_for_each(|item| self.pass_over(name, "the export", item))
            }
            // The export also contains the scheduler's configuration, which is an object.
            (Tree::Map(_), _) if list.text("kind").is_some() => self.take(list, None),
            _ => Ok(()),
        }
    }

    /// Adds an object of a kind that is read, or of another group's kind, which may make pods.
    fn add(&mut self, kind: Kind, api_version: &str, spot: &Spot) -> Result<(), TraceError> {
        let place = self.place(spot.line);
        let kind_name = kind.name().to_owned();
        let is_custom = matches!(kind, Kind::Custom(_));
        let identity = identity(kind, spot, |kind, namespace, beginning| {
            self.pile.generate_name(kind, namespace, beginning)
        });
        let identity = match identity {
            Ok(identity) => identity,
            Err(_) if is_custom => {
                self.examiner.note_unread(&kind_name, api_version, &place);
                return Ok(());
            }
            Err(fault) => {
                return Err(TraceError::Entry {
                    file: self.file.to_string(),
                    line: spot.line_of(&fault),
                    entry: kind_name,
                    field: fault.field(),
                    problem: fault.problem.into(),
                });
            }
        };
        let wrong = |fault: Fault| assemble::entry(&place, spot.line_of(&fault), &identity, &fault);
        let reading = Reading::new(identity.clone(), api_version, spot, place.clone());
        let object =
            crate::contents::object(&reading).map_err(|fault| wrong(reading.explain(fault)))?;
        if let Object::Link(origin) = object {
            self.examiner.note_unread(&kind_name, api_version, &place);
            self.pile.link(identity, place, origin);
            return Ok(());
        }
        let is_new = self.pile.add(&identity, spot, place.clone(), object).map_err(wrong)?;
        if is_new {
            reading.report_unknown_value(self.examiner);
        }
        for (line, field) in reading.unknown_fields().into_iter().filter(|_| is_new) {
            let detail = format!("{}: {field}", identity.path());
            self.pile.findings.add(FindingKind::UnknownField, self.place(line), detail);
        }
        Ok(())
    }
}
