//! The machines on which a log of jobs is replayed.
//!
//! - `cluster`: the option `--cluster`. `machine_table`: a table of machines. `catalogue`: a table of types for rent.
//! - `slurm_conf`: Slurm's settings and nodes, and its listings of them. `gres`: its syntax for GPUs.
//! - `features`, `gpu_types`, `offer`: what a machine has besides its size, and its price and other terms.
//! - `split`: splits a node with more GPUs than a machine may have.
//! - `gigabytes`: warns of jobs that miss a machine size only because a GB is less than a GiB.
//!
//! This file has what they share: partitions, limits, and adding nodes.

pub(crate) mod catalogue;
pub(crate) mod cluster;
pub(crate) mod features;
pub(crate) mod gigabytes;
pub(crate) mod gpu_types;
pub(crate) mod gres;
pub(crate) mod machine_table;
pub(crate) mod offer;
pub(crate) mod slurm_conf;
pub(crate) mod split;

use std::collections::{BTreeMap, BTreeSet};

use cell::queue::PARTITION_PREFIX;
use cell::{Capacity, Constraint, GPU_DEVICE_COUNT_MAX, Machine, Predicate, Strength};
use traces_model::error::TraceError;
use warnings::{Note, problem};

use crate::source::Source;

/// Most machines. Our own limit, so that a slip of the pen does not fill the memory.
pub(crate) const COUNT_MAX: u64 = 1_000_000;

/// The value of `--cluster` that takes the machines from the jobs, and the words of an error that proposes it.
pub(crate) const INFER: &str = "infer";

pub(crate) fn set_type(machine: &mut Machine, name: &str) {
    machine.attributes.insert(Machine::TYPE_ATTRIBUTES[0].to_owned(), name.to_owned());
}

pub(crate) fn join_partition(machine: &mut Machine, partition: &str) {
    machine.attributes.insert(format!("{PARTITION_PREFIX}{partition}"), "true".to_owned());
}

/// The partitions of a cell's machines.
pub(crate) struct Partitions<'a> {
    /// Machines by their partitions; those without any are under the empty name.
    members: BTreeMap<&'a str, Vec<&'a Machine>>,
}

/// Where the jobs of a partition may run.
#[derive(Clone, Debug)]
pub(crate) struct Room {
    pub(crate) constraints: Vec<Constraint>,
    /// Each size of machine, with the number of them.
    pub(crate) sizes: Vec<(Capacity, u64)>,
}

impl<'a> Partitions<'a> {
    pub(crate) fn of(machines: &'a [Machine]) -> Self {
        let mut members: BTreeMap<&str, Vec<&Machine>> = BTreeMap::new();
        for machine in machines {
            if machine.attributes.is_empty() {
                members.entry("").or_default().push(machine);
                continue;
            }
            let names =
                machine.attributes.keys().filter_map(|it| it.strip_prefix(PARTITION_PREFIX));
            let names: Vec<&str> = names.collect();
            for name in if names.is_empty() { vec![""] } else { names } {
                members.entry(name).or_default().push(machine);
            }
        }
        Self { members }
    }

    pub(crate) fn count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn is_one_pool(&self) -> bool {
        self.members.keys().all(|name| name.is_empty())
    }

    /// Returns two of these partitions that have a machine in common.
    pub(crate) fn sharing(&self, names: &[String]) -> Option<[&'a str; 2]> {
        let used = self.members.iter().filter(|it| names.iter().any(|name| name == it.0));
        if used.clone().count() < 2 {
            return None;
        }
        let mut first_of = BTreeMap::new();
        let mut members = used.flat_map(|(&name, all)| all.iter().map(move |it| (name, &it.name)));
        members.find_map(|(name, machine)| {
            Some([*first_of.entry(machine).or_insert(name), name]).filter(|it| it[0] != name)
        })
    }

    /// Returns the room of a partition; `None` if it has no machines. One that no machine names has the machines
    /// without a partition, and a job without one has all.
    pub(crate) fn room(&self, partition: &str) -> Option<Room> {
        self.room_with(partition, &[])
    }

    /// Does the same for those of its machines that meet some constraints.
    pub(crate) fn room_with(&self, partition: &str, more: &[&Constraint]) -> Option<Room> {
        let rule = |name: &str, predicate| Constraint {
            attribute: format!("{PARTITION_PREFIX}{name}"),
            predicate,
            strength: Strength::Hard,
        };
        let (mut constraints, mut machines): (_, Vec<&Machine>) = match self.members.get(partition)
        {
            Some(all) if self.is_one_pool() => (Vec::new(), all.clone()),
            _ if partition.is_empty() => {
                let all = self.members.values().flatten().map(|it| (&it.name, *it));
                (Vec::new(), all.collect::<BTreeMap<_, _>>().into_values().collect())
            }
            Some(own) => (vec![rule(partition, Predicate::Exists)], own.clone()),
            None => {
                let others = self.members.keys().filter(|name| !name.is_empty());
                let rules = others.map(|name| rule(name, Predicate::NotEqual("true".to_owned())));
                (rules.collect(), self.members.get("")?.clone())
            }
        };
        for &more in more {
            machines.retain(|it| more.holds(&it.attributes));
            machines.first()?;
            constraints.push(more.clone());
        }
        let mut sizes: BTreeMap<&Capacity, u64> = BTreeMap::new();
        for run in machines.chunk_by(|a, b| a.capacity == b.capacity) {
            *sizes.entry(&run[0].capacity).or_default() += run.len() as u64;
        }
        let sizes = sizes.into_iter().map(|(size, count)| (size.clone(), count)).collect();
        Some(Room { constraints, sizes })
    }
}

pub(crate) fn missing(source: &Source) -> TraceError {
    source.error(problem!(
        NoMachines,
        "it has no machines: state them, as in {--cluster=16:cpu=48,ram=376Gi,gpu=8}"
    ))
}

pub(crate) fn gpu_count(count: u64) -> Result<u32, String> {
    let count = u32::try_from(count).ok().filter(|&it| it as usize <= GPU_DEVICE_COUNT_MAX);
    count.ok_or_else(|| format!("is more than {GPU_DEVICE_COUNT_MAX} GPUs in one machine"))
}

/// Adds nodes that are alike, and names their machines by their numbers. A node with very many GPUs is [split](split::pieces_of).
pub(crate) fn add_alike(
    machines: &mut Vec<Machine>,
    count: u64,
    model: &Machine,
) -> Result<(), String> {
    let piece_count = split::piece_count(model.capacity.gpu_count);
    if count.saturating_mul(piece_count.into()).saturating_add(machines.len() as u64) > COUNT_MAX {
        return Err(format!("makes more than {COUNT_MAX} machines"));
    }
    let stem = if model.name.is_empty() { "node" } else { &model.name };
    let pieces = if count > 0 { split::pieces_of(model) } else { Vec::new() };
    for piece in (0..count).flat_map(|_| &pieces) {
        machines.push(Machine { name: format!("{stem}-{}", machines.len()), ..piece.clone() });
    }
    Ok(())
}

/// Adds a node under its name, or the machines that it is split into.
pub(crate) fn add_node(machines: &mut Vec<Machine>, node: Machine) -> Result<(), String> {
    if split::piece_count(node.capacity.gpu_count) > 1 {
        return add_alike(machines, 1, &node);
    }
    machines.push(node);
    Ok(())
}

/// Checks the GPUs of a node in a table. Our own limit is 16 devices in 16 instances each.
pub(crate) fn gpus_of_a_node(count: u64) -> Result<u32, String> {
    u32::try_from(count)
        .ok()
        .filter(|&it| it <= 256)
        .ok_or_else(|| "is more than 256 GPUs in one node".to_owned())
}

/// Says how many machines, cores, GiB and GPUs there are, without the machines that are yet to be rented.
pub(crate) fn summary(machines: &[Machine]) -> Note {
    let present: Vec<&Capacity> = machines
        .iter()
        .filter(|machine| !machine.terms().is_spare)
        .map(|machine| &machine.capacity)
        .collect();
    let total = |amount: fn(&Capacity) -> u64, unit: f64| {
        let sum = present.iter().fold(0.0, |sum, size| sum + amount(size) as f64);
        (sum / unit * 10.0).round() / 10.0
    };
    let types: BTreeSet<&str> = machines.iter().flat_map(gpu_types::of).collect();
    Note::MachineTotals {
        machine_count: present.len(),
        cores: total(|size| size.cpu.0, 1e3),
        gib: total(|size| size.ram.0, f64::from(1 << 30)),
        gpus: total(|size| size.gpu_count.into(), 1.0),
        gpu_types: types.into_iter().map(str::to_owned).collect(),
        for_rent_count: machines.len() - present.len(),
    }
}
