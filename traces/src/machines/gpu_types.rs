//! Types of GPUs: those that a machine has, and the constraint of a job that asks for one.

use cell::{Constraint, Machine, Predicate, Strength};
use traces_tables::rows::{items, plain};

/// Begins the attribute of a type. Its value is the number of such GPUs, or `true` if that is not stated.
const PREFIX: &str = "gpu-type/";

/// Begins the attribute of the machines that satisfy a request, whose spelling may differ from the machines' own.
const REQUEST_PREFIX: &str = "serves-gpu-type/";

/// In a request, this stands for the machines without GPUs.
pub(crate) const NO_GPUS: &str = "no-gpus";

pub(crate) fn add(machine: &mut Machine, name: &str) {
    machine.attributes.entry(format!("{PREFIX}{name}")).or_insert_with(|| "true".to_owned());
}

/// Gives a machine the types of a node, and their numbers unless it states its own.
pub(crate) fn copy(node: &Machine, machine: &mut Machine) {
    for (key, count) in node.attributes.iter().filter(|(key, _)| key.starts_with(PREFIX)) {
        if machine.attributes.get(key).is_none_or(|own| own == "true") {
            machine.attributes.insert(key.clone(), count.clone());
        }
    }
}

pub(crate) fn keep_only(machine: &mut Machine, name: &str) {
    machine.attributes.retain(|key, _| key.strip_prefix(PREFIX).is_none_or(|own| own == name));
}

/// Iterates over the types whose number of GPUs is stated.
pub(crate) fn counts(machine: &Machine) -> impl Iterator<Item = (&str, u32)> {
    machine
        .attributes
        .iter()
        .filter_map(|(key, count)| Some((key.strip_prefix(PREFIX)?, count.parse().ok()?)))
}

/// Iterates over the types that a machine states.
pub(crate) fn of(machine: &Machine) -> impl Iterator<Item = &str> {
    machine.attributes.keys().filter_map(|key| key.strip_prefix(PREFIX))
}

/// Gives a machine the types in Slurm's generic resources, such as `gpu:a100:4(S:0-1),gpu:t4`, and returns the number of
/// GPUs.
pub(crate) fn add_gres(machine: &mut Machine, gres: &str) -> u64 {
    let mut total = 0;
    for item in crate::machines::gres::gpus(gres).filter(|item| item.count() > 0) {
        if let Some(name) = item.gpu_type {
            let stated = machine.attributes.entry(format!("{PREFIX}{name}")).or_default();
            *stated = item.count().saturating_add(stated.parse().unwrap_or(0)).to_string();
        }
        total += u64::from(item.count());
    }
    total
}

/// Whether every machine with GPUs states their type, and there is such a machine.
pub(crate) fn are_all_known<'a>(machines: impl Iterator<Item = &'a Machine>) -> bool {
    let mut with_gpus = machines.filter(|machine| machine.capacity.gpu_count > 0).peekable();
    with_gpus.peek().is_some() && with_gpus.all(|machine| of(machine).next().is_some())
}

/// Whether the words of a request are part of a type's name. A slice such as `a100_1g.5gb` is no `a100`.
fn is_part_of(wanted: &str, name: &str) -> bool {
    let spaced = |text: &str| format!(" {} ", text.to_lowercase().replace(['-', '_'], " "));
    let is_slice = |text: &str| text.contains("g.") && text.ends_with("gb");
    spaced(name).contains(&spaced(wanted)) && is_slice(name) == is_slice(wanted)
}

/// Whether a type can be meant by a request such as `a100|h100`.
pub(crate) fn may_serve(name: &str, request: &str) -> bool {
    items(request).any(|wanted| plain(name) == plain(wanted) || is_part_of(wanted, name))
}

/// Marks the machines that have the requested type, or one of the types in `a100|h100`, and returns the constraint for them.
/// A machine that states no GPU type is judged by its own type. Only if no machine has exactly the name does `v100` also
/// mean `Tesla V100`.
pub(crate) fn mark(machines: &mut [Machine], request: &str) -> Constraint {
    let attribute = format!("{REQUEST_PREFIX}{request}");
    let has = |machine: &Machine, fits: &dyn Fn(&str) -> bool| match of(machine).next() {
        _ if machine.capacity.gpu_count == 0 => false,
        Some(_) => of(machine).any(fits),
        None => fits(machine.machine_type()),
    };
    for wanted in items(request).filter(|wanted| !plain(wanted).is_empty()) {
        let is_same = |name: &str| plain(name) == plain(wanted);
        let has_word = |name: &str| is_part_of(wanted, name);
        let is_exact = machines.iter().any(|machine| has(machine, &is_same));
        for machine in machines.iter_mut().filter(|machine| match wanted {
            NO_GPUS => machine.capacity.gpu_count == 0,
            _ => has(machine, if is_exact { &is_same } else { &has_word }),
        }) {
            machine.attributes.insert(attribute.clone(), "true".to_owned());
        }
    }
    Constraint { attribute, predicate: Predicate::Exists, strength: Strength::Hard }
}
