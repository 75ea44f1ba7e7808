//! Nodes with several types of GPUs.
//!
//! All GPUs of a machine are alike to the scheduler. So such a node becomes one machine for each type, unless that would leave
//! no room for a job that the whole node could run.

use std::collections::BTreeSet;

use cell::queue::PARTITION_PREFIX;
use cell::{Bytes, Capacity, Machine, MilliCpu};

use super::gpu_types;
use super::read::{JobRow, Jobs};
use crate::doctor::Examiner;
use crate::records::items;

/// What a job needs of each of its nodes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Need<'a> {
    partition: &'a str,
    gpu_type: Option<&'a str>,
    milli_cpu: u64,
    bytes: u64,
    milli_gpu: u64,
    node_count: usize,
}

impl<'a> Need<'a> {
    /// Returns the needs of the job's smaller and larger parts. GPUs are not divided.
    fn of(job: &'a JobRow, jobs: &'a Jobs) -> [Self; 2] {
        let per_node = |amount: u64| amount / u64::from(job.nodes.max(1));
        let even = per_node(job.milli_gpu);
        [(even / 1000 * 1000).max(even.min(1000)), even.next_multiple_of(1000)].map(|milli_gpu| {
            Self {
                partition: &jobs.partitions.all[job.partition as usize],
                gpu_type: job.gpu_type.as_deref(),
                milli_cpu: per_node(job.milli_cpu.unwrap_or(0)),
                bytes: per_node(job.ram.unwrap_or(0)),
                milli_gpu,
                node_count: job.nodes.max(1) as usize,
            }
        })
    }

    fn fits(&self, machine: &Machine) -> bool {
        let is_wanted = |name: &str| {
            self.gpu_type.is_none_or(|request| {
                items(request).any(|wanted| gpu_types::is_part_of(wanted, name))
            })
        };
        let gpu_count: u64 = gpu_types::counts(machine)
            .filter(|(name, _)| is_wanted(name))
            .map(|(_, count)| u64::from(count))
            .sum();
        let mut partitions = machine
            .attributes
            .keys()
            .filter_map(|key| key.strip_prefix(PARTITION_PREFIX))
            .peekable();
        let is_in_partition = self.partition.is_empty()
            || partitions.peek().is_none()
            || partitions.any(|name| name == self.partition);
        // A size of 0 was not stated, and constrains nothing.
        let holds = |size: u64, amount: u64| size == 0 || amount <= size;
        is_in_partition
            && self.milli_gpu <= gpu_count * 1000
            && holds(machine.capacity.cpu.0, self.milli_cpu)
            && holds(machine.capacity.ram.0, self.bytes)
    }
}

/// Returns a machine for each type, with cores and memory in proportion to its GPUs. `None` if the number of each type is not
/// known, or the node has a price or a power, which belong to the whole.
fn parts_of(node: &Machine) -> Option<Vec<Machine>> {
    let whole = &node.capacity;
    let counted: u64 = gpu_types::counts(node).map(|(_, count)| u64::from(count)).sum();
    (counted > 0 && counted == u64::from(whole.gpu_count) && node.terms() == Default::default())
        .then_some(())?;
    let part = |(name, gpu_count): (&str, u32)| {
        let share = |amount: u64| amount.saturating_mul(gpu_count.into()) / counted;
        let disk = whole.disk.map(|disk| Bytes(share(disk.0)));
        let capacity = Capacity {
            cpu: MilliCpu(share(whole.cpu.0)),
            ram: Bytes(share(whole.ram.0)),
            disk,
            gpu_count,
        };
        let mut part = Machine { name: format!("{}-{name}", node.name), capacity, ..node.clone() };
        gpu_types::keep_only(&mut part, name);
        part
    };
    Some(gpu_types::counts(node).map(part).collect())
}

/// Divides the nodes with several types, if any job asks for a type.
pub(super) fn divide(machines: &mut Vec<Machine>, jobs: &Jobs, examiner: &mut Examiner) {
    let is_mixed = |machine: &Machine| gpu_types::of(machine).count() > 1;
    if jobs.rows.iter().all(|job| job.gpu_type.is_none()) || !machines.iter().any(is_mixed) {
        return;
    }
    let mut needs: BTreeSet<Need<'_>> =
        jobs.rows.iter().flat_map(|job| Need::of(job, jobs)).collect();
    needs.retain(|need| {
        machines
            .iter()
            .filter(|machine| !is_mixed(machine) && need.fits(machine))
            .nth(need.node_count - 1)
            .is_none()
    });
    // A job that fits no node spans nodes in a way that depends on their sizes, so all nodes that it may use stay whole.
    let spanning = needs.iter().filter(|need| !machines.iter().any(|machine| need.fits(machine)));
    let spanning: BTreeSet<Need<'_>> = spanning
        .map(|need| Need { milli_cpu: 0, bytes: 0, milli_gpu: need.milli_gpu.min(1000), ..*need })
        .collect();
    let (mut first_divided, mut first_whole) = (None, None);
    for node in std::mem::take(machines) {
        if !is_mixed(&node) {
            machines.push(node);
            continue;
        }
        let holds_all = |parts: &Vec<Machine>| {
            !spanning.iter().any(|need| need.fits(&node))
                && needs
                    .iter()
                    .all(|need| !need.fits(&node) || parts.iter().any(|part| need.fits(part)))
        };
        if let Some(parts) = parts_of(&node).filter(holds_all) {
            first_divided.get_or_insert(node.name);
            machines.extend(parts);
        } else {
            first_whole.get_or_insert_with(|| node.name.clone());
            machines.push(node);
        }
    }
    for (first, outcome) in [
        (first_divided, "become a machine for each type, with cores and memory in proportion"),
        (first_whole, "cannot be divided by type, so a job for one type may use any of their GPUs"),
    ] {
        if let Some(name) = first {
            examiner.tell(
                &jobs.file,
                format!("nodes with several GPU types, such as {name}, {outcome}"),
            );
        }
    }
}
