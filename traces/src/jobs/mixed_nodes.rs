//! Nodes with several types of GPUs.
//!
//! All GPUs of a machine are alike to the scheduler, so such a node becomes one machine for each type. Its cores and memory go
//! to the types in proportion to what their jobs ask for. `division` deals with jobs that are too large for these machines.

use std::collections::BTreeMap;

use cell::{Bytes, Capacity, Machine, MilliCpu};
use traces_model::examiner::Examiner;
use warnings::Note;

use super::read::Jobs;
use super::span::{self, Amounts, CPU, DISK, GPU, RAM};
use crate::machines::split::{self, scale_terms, shares};
use crate::machines::{COUNT_MAX, gpu_types};

/// For the size of each machine that is a part of a node, the size of the largest such node.
pub(super) type WholeNodes = BTreeMap<Capacity, Capacity>;

/// What some jobs with GPUs ask for.
#[derive(Clone, Copy, Default)]
struct Demand {
    total: [f64; 4],
    /// The most that one job asks of one node.
    largest: Amounts,
}

impl Demand {
    fn plus(self, other: Self) -> Self {
        Self {
            total: std::array::from_fn(|resource| self.total[resource] + other.total[resource]),
            largest: std::array::from_fn(|resource| {
                self.largest[resource].max(other.largest[resource])
            }),
        }
    }

    /// Returns how much of a resource these jobs take on average when they keep some GPUs busy.
    fn typical(&self, resource: usize, gpu_count: u32) -> f64 {
        self.total[resource] * f64::from(gpu_count) * 1000.0 / self.total[GPU].max(1.0)
    }
}

/// Returns for each GPU type of the machines the demand of the jobs that may use it.
fn demands(machines: &[Machine], jobs: &Jobs) -> BTreeMap<String, Demand> {
    let mut by_request: BTreeMap<Option<Box<str>>, Demand> = BTreeMap::new();
    for job in jobs.rows.iter().filter(|job| job.milli_gpu > 0) {
        let asked =
            [job.milli_cpu.unwrap_or(job.milli_gpu), job.ram.unwrap_or(0), job.milli_gpu, job.disk];
        let demand = by_request.entry(job.gpu_type.clone()).or_default();
        *demand = demand.plus(Demand {
            total: asked.map(|amount| amount as f64 * f64::from(job.tasks)),
            largest: asked.map(|amount| amount / u64::from(job.nodes.max(1))),
        });
    }

    let mut by_type = BTreeMap::new();
    for name in machines.iter().flat_map(gpu_types::of) {
        by_type.entry(name.to_owned()).or_insert_with(|| {
            let served = by_request.iter().filter(|(request, _)| {
                request.as_deref().is_none_or(|request| gpu_types::may_serve(name, request))
            });
            served.map(|(_, demand)| *demand).fold(Demand::default(), Demand::plus)
        });
    }
    by_type
}

/// Divides a resource of a node among its GPU types. Each type gets room for its largest job if the node has enough for all.
fn shares_of(node: &Machine, resource: usize, demands: &BTreeMap<String, Demand>) -> Vec<u64> {
    let amount = span::amounts(&node.capacity)[resource];
    let weigh = |weight: &dyn Fn(&Demand, u32) -> f64| -> Vec<f64> {
        gpu_types::counts(node).map(|(name, gpu_count)| weight(&demands[name], gpu_count)).collect()
    };
    let generous = weigh(&|demand, gpu_count| {
        demand.typical(resource, gpu_count).max(demand.largest[resource] as f64)
    });
    let weights = match generous.iter().sum::<f64>() {
        0.0 => weigh(&|_, gpu_count| gpu_count.into()),
        wanted if wanted <= amount as f64 => generous,
        _ => weigh(&|demand, gpu_count| demand.typical(resource, gpu_count)),
    };
    // Cores stay whole, unless a type with jobs would then have none.
    let serves_all = |shares: &Vec<u64>| {
        shares.iter().zip(&weights).all(|(share, weight)| *share > 0 || *weight == 0.0)
    };
    let in_cores = (resource == CPU).then(|| shares(amount, &weights, 1000));
    in_cores.filter(serves_all).unwrap_or_else(|| shares(amount, &weights, 1))
}

/// Returns a machine for each GPU type of a node.
fn parts_of(node: &Machine, demands: &BTreeMap<String, Demand>) -> Vec<Machine> {
    let [cpu, ram] = [CPU, RAM].map(|resource| shares_of(node, resource, demands));
    let disk = node.capacity.disk.map(|_| shares_of(node, DISK, demands));
    let part = |(position, (name, gpu_count)): (usize, (&str, u32))| {
        let disk = disk.as_ref().map(|shares| Bytes(shares[position]));
        let capacity =
            Capacity { cpu: MilliCpu(cpu[position]), ram: Bytes(ram[position]), disk, gpu_count };
        let mut part = Machine { name: format!("{}-{name}", node.name), capacity, ..node.clone() };
        gpu_types::keep_only(&mut part, name);
        scale_terms(&mut part, f64::from(gpu_count) / f64::from(node.capacity.gpu_count));
        part
    };
    gpu_types::counts(node).enumerate().map(part).collect()
}

/// Splits a part with more GPUs than a machine may have, and numbers the pieces.
fn numbered_pieces(part: &Machine) -> Vec<Machine> {
    let mut pieces = split::pieces_of(part);
    if pieces.len() > 1 {
        for (position, piece) in pieces.iter_mut().enumerate() {
            piece.name = format!("{}-{position}", part.name);
        }
    }
    pieces
}

/// A node as its table had it.
struct Node {
    whole: Machine,
    /// The number of machines that it was read as. A node with very many GPUs is split.
    machine_count: usize,
}

impl Node {
    /// Returns the node that the machines begin with; `None` if it is for rent, or its types do not add up to its GPUs.
    fn first_of(machines: &[Machine]) -> Option<Self> {
        let first = &machines[0];
        let gpu_count =
            gpu_types::counts(first).try_fold(0_u32, |sum, (_, count)| sum.checked_add(count))?;
        let pieces = machines.get(..split::piece_count(gpu_count) as usize)?;
        let is_whole = pieces.iter().map(|piece| piece.capacity.gpu_count).sum::<u32>()
            == gpu_count
            && pieces.iter().all(|piece| piece.attributes == first.attributes);
        (gpu_count > 0 && is_whole && !first.terms().is_for_rent)
            .then(|| Self { whole: split::joined(pieces), machine_count: pieces.len() })
    }
}

/// Divides the nodes with several types, if any job asks for a type.
pub(super) fn divide(
    machines: &mut Vec<Machine>,
    jobs: &Jobs,
    examiner: &mut Examiner,
) -> Result<WholeNodes, String> {
    let is_mixed = |machine: &Machine| gpu_types::of(machine).count() > 1;
    let mut whole_nodes = WholeNodes::new();
    if jobs.rows.iter().all(|job| job.gpu_type.is_none()) || !machines.iter().any(is_mixed) {
        return Ok(whole_nodes);
    }

    let demands = demands(machines, jobs);
    let (mut of_divided, mut of_undivided) = (None, None);
    let as_read = std::mem::take(machines);
    let mut rest = &as_read[..];
    while let Some(first) = rest.first() {
        let node = is_mixed(first).then(|| Node::first_of(rest)).flatten();
        rest = &rest[node.as_ref().map_or(1, |node| node.machine_count)..];
        let Some(Node { whole, .. }) = node else {
            if is_mixed(first) {
                of_undivided
                    .get_or_insert_with(|| Note::UndividedNodes { first: first.name.clone() });
            }
            machines.push(first.clone());
            continue;
        };
        let parts = parts_of(&whole, &demands);
        of_divided.get_or_insert_with(|| Note::DividedNodes { parts: described(&parts) });
        for part in parts.iter().flat_map(numbered_pieces) {
            let largest = whole_nodes.entry(part.capacity.clone()).or_default();
            *largest = whole.capacity.clone().max(largest.clone());
            machines.push(part);
        }
        if machines.len() as u64 > COUNT_MAX {
            return Err(format!("its GPU types make more than {COUNT_MAX} machines"));
        }
    }
    of_divided.into_iter().chain(of_undivided).for_each(|note| examiner.tell(&jobs.file, note));
    Ok(whole_nodes)
}

fn described(parts: &[Machine]) -> String {
    let described = parts.iter().map(|part| {
        format!(
            "{} (cpu={},gpu={})",
            part.name,
            part.capacity.cpu.0 as f64 / 1e3,
            part.capacity.gpu_count
        )
    });
    described.collect::<Vec<_>>().join(" and ")
}
