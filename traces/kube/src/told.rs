//! Findings of kinds of which every occurrence matters, such as misspelled fields.
//!
//! The doctor shows only the first example of a kind. So these findings are collected first, and
//! the example that the doctor gets names the others too.

use std::collections::BTreeMap;

use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

/// Maximum number of findings named in an example. Our guess at what still reads well.
const NAMED_MAX: usize = 5;

/// Findings by kind, in the order of reading.
#[derive(Debug, Default)]
pub(super) struct GroupedFindings(BTreeMap<FindingKind, Vec<(Place, String)>>);

impl GroupedFindings {
    pub(super) fn add(&mut self, kind: FindingKind, place: Place, detail: String) {
        self.0.entry(kind).or_default().push((place, detail));
    }

    /// Returns the first finding of a kind.
    pub(super) fn first(&self, kind: FindingKind) -> Option<&(Place, String)> {
        self.0.get(&kind)?.first()
    }

    /// Reports all findings to the doctor.
    pub(super) fn report(self, examiner: &mut Examiner) {
        for (kind, found) in self.0 {
            let mut named: Vec<&str> = Vec::new();
            for (_, detail) in &found {
                if named.len() <= NAMED_MAX && !named.contains(&detail.as_str()) {
                    named.push(detail);
                }
            }
            let has_more = named.len() > NAMED_MAX;
            named.truncate(NAMED_MAX);
            let all = named.join("; ") + if has_more { "; …" } else { "" };
            for (place, _) in &found {
                examiner.note(kind, place, || all.clone());
            }
        }
    }
}
