//! Lists of templates by label. Through them a template cache finds the templates that may affect
//! its own, without looking at all others.

use std::collections::BTreeSet;

use cell::kube::{Operator, Pod, Selector};

use super::super::topology_spread::Constraints;

/// A list of templates.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ListName {
    /// All templates.
    All,
    /// Templates of pods with this label.
    WithLabel(String, String),
    /// Templates with an affinity term that selects only pods with this label.
    SelectingLabel(String, String),
    /// Templates with an affinity term that requires no particular label.
    Selecting,
}

impl ListName {
    /// Returns the lists to which a pod's template belongs.
    pub(crate) fn of(pod: &Pod) -> BTreeSet<Self> {
        let labels = pod.labels.iter();
        labels
            .map(|(key, value)| Self::WithLabel(key.clone(), value.clone()))
            .chain(term_selectors(pod).map(|selector| {
                selector
                    .and_then(required_label)
                    .map_or(Self::Selecting, |(key, value)| Self::SelectingLabel(key, value))
            }))
            .chain([Self::All])
            .collect()
    }

    /// Returns the lists with all templates whose pods may matter to a pod with these constraints.
    pub(crate) fn concerning(pod: &Pod, constraints: &Constraints) -> BTreeSet<Self> {
        let labels = pod.labels.iter();
        let spread = constraints.hard.iter().chain(&constraints.soft);
        let selectors = spread.map(|constraint| constraint.selector.as_ref());
        labels
            .map(|(key, value)| Self::SelectingLabel(key.clone(), value.clone()))
            .chain(selectors.chain(term_selectors(pod)).flatten().map(|selector| {
                required_label(selector)
                    .map_or(Self::All, |(key, value)| Self::WithLabel(key, value))
            }))
            .chain([Self::Selecting])
            .collect()
    }
}

/// Returns the selectors of all terms of a pod's affinity and anti-affinity.
fn term_selectors(pod: &Pod) -> impl Iterator<Item = Option<&Selector>> {
    [&pod.affinity, &pod.anti_affinity].into_iter().flat_map(|affinity| {
        let preferred = affinity.preferred.iter().map(|preference| &preference.term);
        affinity.required.iter().chain(preferred).map(|term| term.selector.as_ref())
    })
}

/// Returns a label that every pod selected by this selector has.
pub(crate) fn required_label(selector: &Selector) -> Option<(String, String)> {
    selector.0.iter().find_map(|requirement| match requirement.values.as_slice() {
        [value] if requirement.operator == Operator::In => {
            Some((requirement.key.clone(), value.clone()))
        }
        _ => None,
    })
}
