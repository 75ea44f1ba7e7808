//! Turns `--partition`, `--constraint` and GPU types into constraints on the attributes of machines.
//!
//! Scripts come from other sites, so a name that no machine has is ignored with a note, and never refused.

use std::collections::{BTreeMap, BTreeSet};

use cell::Machine;
use serde_json::{Value, json};

use super::Script;
use super::hosts::Host;
use super::options::Directive;
use super::shape::GpuType;

/// The kind of a name. A machine has a name as the value of one of `attributes`, or as an attribute `PREFIX/NAME`.
struct Kind {
    prefix: &'static str,
    attributes: &'static [&'static str],
}

const PARTITION: Kind = Kind { prefix: "partition/", attributes: &["partition"] };
const FEATURE: Kind = Kind { prefix: "feature/", attributes: &Machine::TYPE_ATTRIBUTES };

/// The machines that have one of some names in one attribute.
#[derive(Default)]
struct Selection<'a> {
    values: BTreeSet<&'a String>,
    machine_count: usize,
}

/// The constraints so far, and the machines that satisfy them.
pub(super) struct Selector<'a> {
    pub all: &'a [Host],
    pub selected: Vec<&'a Host>,
    pub constraints: Vec<Value>,
    /// Whether the job asks for a partition or for single machines, and so may use those that are kept for GPUs.
    pub names_machines: bool,
}

impl Kind {
    fn matches(&self, names: &[&str], attribute: &str, value: &str) -> bool {
        let name = if self.attributes.contains(&attribute) {
            Some(value)
        } else {
            attribute.strip_prefix(self.prefix)
        };
        name.is_some_and(|name| names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name)))
    }

    fn is_on(&self, machine: &Host, names: &[&str]) -> bool {
        machine.labels.iter().any(|(attribute, value)| self.matches(names, attribute, value))
    }
}

impl Selector<'_> {
    /// Restricts the job to the machines that have one of these names. Returns a note, in which `what` stands for the names.
    fn require_any(&mut self, kind: &Kind, names: &[&str], what: &str) -> Option<String> {
        if !self.all.iter().any(|machine| kind.is_on(machine, names)) {
            return Some(format!("ignored: {what}, which no machine has"));
        }
        self.selected.retain(|machine| kind.is_on(machine, names));
        let suitable_count = self.selected.len();
        let candidates =
            if suitable_count == 0 { self.all.iter().collect() } else { self.selected.clone() };
        let mut selections: BTreeMap<&String, Selection<'_>> = BTreeMap::new();
        for (attribute, value) in candidates
            .into_iter()
            .flat_map(|machine| &machine.labels)
            .filter(|(attribute, value)| kind.matches(names, attribute, value))
        {
            let selection = selections.entry(attribute).or_default();
            selection.values.insert(value);
            selection.machine_count += 1;
        }

        // A constraint tests one attribute, so the one that leaves the most machines has to stand for the others.
        let (attribute, Selection { values, .. }) =
            selections.into_iter().rev().max_by_key(|(_, selection)| selection.machine_count)?;
        self.selected.retain(|machine| {
            machine.labels.get(attribute).is_some_and(|value| values.contains(value))
        });
        self.constraints.push(match values.len() {
            _ if attribute.starts_with(kind.prefix) => {
                json!({ "attribute": attribute, "op": "exists" })
            }
            1 => json!({ "attribute": attribute, "op": "=", "value": values.first() }),
            _ => json!({ "attribute": attribute, "op": "in", "values": values }),
        });
        match suitable_count {
            0 => Some(format!(
                "the job will wait, because no machine has {what} and all else that it asks for"
            )),
            _ if self.selected.len() < suitable_count => Some(format!(
                "for {what}, only the machines with the attribute {attribute} are used"
            )),
            _ => None,
        }
    }
}

/// Splits `a&(b|c)` into terms that must all hold, each with its alternatives; `None` for any other form of expression.
fn terms(expression: &str) -> Option<Vec<Vec<&str>>> {
    let terms: Vec<&str> = expression.split(['&', ',']).collect();
    let mut all = Vec::new();
    for term in &terms {
        let enclosed = term.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
        let names: Vec<&str> = enclosed.unwrap_or(term).split('|').map(str::trim).collect();
        let is_unambiguous = enclosed.is_some() || names.len() == 1 || terms.len() == 1;
        if !is_unambiguous
            || names
                .iter()
                .any(|name| name.is_empty() || name.contains(['(', ')', '[', ']', '*', '!']))
        {
            return None;
        }
        all.push(names);
    }
    Some(all)
}

impl Script {
    /// Returns whether the job depends on the attributes of the cell's machines.
    pub(crate) fn selects_machines(&self) -> bool {
        let selects = |name: &str| {
            ["partition", "constraint", "gres", "nodelist", "exclude", "exclusive"].contains(&name)
                || name.starts_with("gpus")
        };
        let wants_all_memory = |directive: &Directive| {
            directive.name == "mem"
                && directive.value.as_deref().map(super::options::memory) == Some(Ok(0))
        };
        self.options.iter().any(|directive| selects(&directive.name) || wants_all_memory(directive))
    }

    /// Takes the options out that select kinds of machines, and returns the job's constraints.
    pub(super) fn take_constraints<'a>(
        &mut self,
        gpu_types: &[GpuType],
        machines: &'a [Host],
    ) -> Selector<'a> {
        let mut selector = Selector {
            all: machines,
            selected: machines.iter().collect(),
            constraints: Vec::new(),
            names_machines: false,
        };
        let (partition, constraint) = (self.remove("partition"), self.remove("constraint"));
        let mut note = |place: &str, text: Option<String>| {
            self.notes.extend(text.map(|text| format!("{place}: {text}")))
        };
        if let Some(Directive { place, value, .. }) = partition {
            let list = value.unwrap_or_default();
            let names: Vec<&str> = list.split(',').collect();
            note(&place, selector.require_any(&PARTITION, &names, &format!("--partition={list}")));
            selector.names_machines = !selector.constraints.is_empty();
        }
        for GpuType { name, option, place } in gpu_types {
            note(
                place,
                selector.require_any(&FEATURE, &[name], &format!("the type {name} in --{option}")),
            );
        }
        if let Some(Directive { place, value, .. }) = constraint {
            match value.as_deref().and_then(terms) {
                None => note(
                    &place,
                    Some("ignored: --constraint, which does not have the form a&(b|c)".to_owned()),
                ),
                Some(terms) => {
                    for names in terms {
                        note(
                            &place,
                            selector.require_any(
                                &FEATURE,
                                &names,
                                &format!("{} in --constraint", names.join("|")),
                            ),
                        );
                    }
                }
            }
        }
        selector
    }
}
