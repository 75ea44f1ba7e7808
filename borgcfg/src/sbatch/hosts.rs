//! The options that are about single machines: `--nodelist`, `--exclude`, `--exclusive` and `--mem=0`.
//!
//! Earlier releases ignored the first three, so a name or a size that this cell cannot give is a note, and never a refusal.

use std::collections::{BTreeMap, BTreeSet};

use cell::host_list::expand_host_list;
use cell::live::gpu_only::{GPU_ONLY_ATTRIBUTE, NAME_ATTRIBUTE};
use cell::{Attributes, Bytes, MilliCpu};
use serde_json::json;

use super::Script;
use super::constraints::Selector;
use super::options::Directive;
use super::shape::Shape;

/// Number of unknown hosts that a note names.
const NAMED_COUNT_MAX: usize = 3;

/// A machine of the cell, as far as a script can choose it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Host {
    pub name: String,
    pub labels: Attributes,
    /// The cores and the memory that the jobs on every machine leave.
    pub cpu: MilliCpu,
    pub ram: Bytes,
    pub gpu_count: u32,
    /// Whether the machine is up and in service.
    pub is_open: bool,
}

impl Host {
    /// Returns the name under which constraints know the machine. A borglet before release 0.6 gives it none.
    fn label(&self) -> Option<&String> {
        self.labels.get(NAME_ATTRIBUTE)
    }

    fn fits(&self, shape: &Shape) -> bool {
        self.cpu.0 >= u64::from(shape.cpus) * 1000
            && self.ram.0 >= shape.ram_bytes.unwrap_or(0)
            && self.gpu_count >= shape.gpus
    }
}

impl Script {
    /// Takes `--nodelist` and `--exclude` out, and restricts the job to the machines that they leave.
    pub(super) fn take_host_lists(&mut self, selector: &mut Selector<'_>, node_count: u32) {
        if let Some((place, labels)) = self.take_hosts("nodelist", selector.all) {
            let is_listed = |host: &&Host| host.label().is_some_and(|label| labels.contains(label));
            if labels.len() < node_count as usize {
                self.notes.push(format!(
                    "{place}: ignored: --nodelist, which names fewer machines than the job needs"
                ));
            } else {
                selector.selected.retain(is_listed);
                selector
                    .constraints
                    .push(json!({ "attribute": NAME_ATTRIBUTE, "op": "in", "values": labels }));
                selector.names_machines = true;
                self.note_if_too_few(&place, "--nodelist", selector, node_count);
            }
        }
        if let Some((place, labels)) = self.take_hosts("exclude", selector.all) {
            selector
                .selected
                .retain(|host| host.label().is_none_or(|label| !labels.contains(label)));
            let unequal =
                |label| json!({ "attribute": NAME_ATTRIBUTE, "op": "!=", "value": label });
            selector.constraints.extend(labels.iter().map(unequal));
            self.note_if_too_few(&place, "--exclude", selector, node_count);
        }
    }

    fn note_if_too_few(
        &mut self,
        place: &str,
        option: &str,
        selector: &Selector<'_>,
        node_count: u32,
    ) {
        if selector.selected.len() < node_count as usize {
            self.notes.push(format!("{place}: the job will wait, because {option} leaves too few of the machines that it asks for"));
        }
    }

    /// Takes out an option with a host list. Returns its place and the labels of the hosts that the cell has, if it has any.
    fn take_hosts(&mut self, option: &str, all: &[Host]) -> Option<(String, BTreeSet<String>)> {
        let place = self.find(option)?.place.clone();
        let names = self.take_leniently(option, |list| {
            expand_host_list(list).map_err(|error| error.to_string())
        })?;
        let hosts: BTreeMap<&str, &Host> =
            all.iter().map(|host| (host.name.as_str(), host)).collect();

        let (mut labels, mut unknown, mut unlabelled) = (BTreeSet::new(), Vec::new(), Vec::new());
        for name in &names {
            match hosts.get(name.as_str()).map(|host| host.label()) {
                Some(Some(label)) => _ = labels.insert(label.clone()),
                Some(None) => unlabelled.push(name.as_str()),
                None => unknown.push(name.as_str()),
            }
        }
        if !unknown.is_empty() {
            self.notes.push(format!(
                "{place}: ignored: {} in --{option}, which the cell does not have",
                some_of(&unknown)
            ));
        }
        if !unlabelled.is_empty() {
            self.notes.push(format!(
                "{place}: ignored: {} in --{option}, which lacks the attribute {NAME_ATTRIBUTE} of newer borglets",
                some_of(&unlabelled)
            ));
        }
        (!labels.is_empty()).then_some((place, labels))
    }

    /// Takes `--exclusive` out, and gives the job all cores of its machines. Returns whether it has got them.
    ///
    /// All tasks of a job have one limit, so the job is restricted to machines of one size: the most common one that is large
    /// enough, and among equally common ones the smallest. `cpu_quota` is the most that the job may ask for.
    pub(super) fn take_exclusive(
        &mut self,
        selector: &mut Selector<'_>,
        shape: &mut Shape,
        cpu_quota: Option<MilliCpu>,
    ) -> bool {
        let Some(Directive { place, value, .. }) = self.remove("exclusive") else { return false };
        let mut ignore = |why: &str| {
            self.notes.push(format!("{place}: ignored: --exclusive{why}"));
            false
        };
        if let Some(value) = value {
            return ignore(&format!("={value}"));
        }

        let mut by_size: BTreeMap<MilliCpu, Vec<&Host>> = BTreeMap::new();
        for host in suitable(selector, shape).filter(|host| host.label().is_some()) {
            by_size.entry(host.cpu).or_default().push(host);
        }
        by_size.retain(|_, hosts| hosts.len() >= shape.node_count as usize);
        if by_size.is_empty() {
            return ignore(", because the cell has too few suitable machines of one size");
        }
        by_size.retain(|cpu, _| {
            cpu_quota.is_none_or(|quota| cpu.0 * u64::from(shape.node_count) <= quota.0)
        });
        let open_count = |hosts: &[&Host]| hosts.iter().filter(|host| host.is_open).count();
        let Some((cpu, hosts)) =
            by_size.into_iter().rev().max_by_key(|(_, hosts)| open_count(hosts))
        else {
            return ignore(", because your quota is less than whole machines need");
        };

        let labels: Vec<&String> = hosts.iter().filter_map(|host| host.label()).collect();
        selector
            .constraints
            .push(json!({ "attribute": NAME_ATTRIBUTE, "op": "in", "values": labels }));
        selector.selected = hosts;
        shape.take_all_cores(cpu);
        true
    }

    /// Gives a job with `--mem=0` all memory of the smallest machine that it may get, as Slurm does for nodes of several sizes.
    pub(super) fn take_all_memory(
        &self,
        selector: &Selector<'_>,
        shape: &mut Shape,
    ) -> Result<(), String> {
        if shape.wants_all_memory {
            let least = suitable(selector, shape).map(|host| host.ram).min();
            let least = least.ok_or_else(|| {
                format!(
                    "{}: --mem=0 means all memory of a machine, but no machine suits the job",
                    self.file
                )
            })?;
            shape.take_memory(least);
        }
        Ok(())
    }
}

/// Iterates over the machines on which a node of the job could run.
fn suitable<'a>(selector: &Selector<'a>, shape: &Shape) -> impl Iterator<Item = &'a Host> {
    let may_use_any = shape.gpus > 0 || selector.names_machines;
    let is_gpu_only =
        |host: &Host| host.labels.get(GPU_ONLY_ATTRIBUTE).is_some_and(|value| value == "true");
    selector
        .selected
        .iter()
        .copied()
        .filter(move |host| host.fits(shape) && (may_use_any || !is_gpu_only(host)))
}

fn some_of(names: &[&str]) -> String {
    let named = names[..names.len().min(NAMED_COUNT_MAX)].join(", ");
    match names.len().saturating_sub(NAMED_COUNT_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
