//! Configures the cell of a trace as its operators would, for replays and compactions: racks, the spreading of services, and
//! GPU nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use cell::{Cell, Constraint, DomainKind, Job, JobId, MilliGpu, Predicate, Spread, Strength, Task};
use warnings::problem;

/// The attribute that says whether a machine is reserved for tasks with GPUs.
const GPU_TAINT: &str = "taint/gpu";

/// The options of the same names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Operations {
    pub racks: Option<u32>,
    pub spread_services: bool,
    pub taint_gpu_nodes: bool,
    pub whole_gpus: bool,
}

impl Operations {
    pub(crate) fn changes_cell(self) -> bool {
        self != Self::default()
    }

    pub(crate) fn check(self, cell: &Cell) -> anyhow::Result<()> {
        ensure!(
            self.racks.is_none() || !has_racks(cell),
            problem!(UnfitTrace, "{--racks}: the machines already name their racks")
        );
        Ok(())
    }

    pub(crate) fn apply(self, cell: &mut Cell, services: &[JobId]) {
        if let Some(count) = self.racks {
            assign_racks(cell, count);
        }
        if self.spread_services {
            spread(cell, services);
        }
        if self.taint_gpu_nodes {
            taint_gpu_nodes(cell);
        }
        if self.whole_gpus {
            round_gpus_up(cell);
        }
    }
}

pub(crate) fn has_racks(cell: &Cell) -> bool {
    cell.machines.iter().any(|machine| machine.rack.is_some())
}

/// Deals the machines to the racks in turn. The rows of a machine whose capacity changes have one name, and one rack.
pub(crate) fn assign_racks(cell: &mut Cell, rack_count: u32) {
    let mut positions = BTreeMap::new();
    for machine in cell.machines.iter_mut() {
        let next = positions.len();
        let position = *positions.entry(machine.name.clone()).or_insert(next);
        machine.rack = Some(format!("rack-{}", position % rack_count as usize));
    }
}

/// Lets services prefer the machines and racks with the fewest of their replicas, unless they have a rule of their own.
fn spread(cell: &mut Cell, services: &[JobId]) {
    let domains: &[DomainKind] = if has_racks(cell) {
        &[DomainKind::Machine, DomainKind::Rack]
    } else {
        &[DomainKind::Machine]
    };
    for service in services {
        let job = &mut cell.jobs[service.index()];
        for &domain in domains {
            if job.tasks.len() > 1 && job.spread.iter().all(|rule| rule.domain != domain) {
                job.spread.push(Spread { domain, max_per_domain: None });
            }
        }
    }
}

/// Keeps jobs without GPUs off the machines with GPUs. A job that fits no other machine tolerates the taint.
fn taint_gpu_nodes(cell: &mut Cell) {
    if cell.machines.iter().all(|machine| machine.capacity.gpu_count == 0) {
        return;
    }
    for machine in cell.machines.iter_mut() {
        machine
            .attributes
            .insert(GPU_TAINT.to_owned(), (machine.capacity.gpu_count > 0).to_string());
    }

    let plain = cell.machines.iter().filter(|machine| machine.capacity.gpu_count == 0);
    let mut seen = BTreeSet::new();
    let plain_types: Vec<_> =
        plain.filter(|machine| seen.insert((&machine.capacity, &machine.attributes))).collect();
    let fits_plain_machine = |job: &Job, Task { limit, .. }: &Task| {
        limit.gpu.count == 0
            && plain_types.iter().any(|machine| {
                limit.cpu <= machine.capacity.cpu
                    && limit.ram <= machine.capacity.ram
                    && machine.capacity.disk.is_none_or(|disk| limit.disk <= disk)
                    && job
                        .constraints
                        .iter()
                        .all(|constraint| constraint.allows(&machine.attributes))
            })
    };
    for job in cell.jobs.iter_mut().filter(|job| !job.tied_to_machines && job.alloc_set.is_none()) {
        if job.tasks.iter().all(|task| fits_plain_machine(job, task)) {
            job.constraints.push(Constraint {
                attribute: GPU_TAINT.to_owned(),
                predicate: Predicate::Equal(false.to_string()),
                strength: Strength::Hard,
            });
        }
    }
}

fn round_gpus_up(cell: &mut Cell) {
    let has_share = |task: &Task| task.limit.gpu.count > 0 && task.limit.gpu.milli_each.0 < 1000;
    for job in cell.jobs.iter_mut().filter(|job| job.tasks.iter().any(has_share)) {
        for task in job.tasks.iter_mut().filter(|task| has_share(task)) {
            task.limit.gpu.milli_each = MilliGpu(1000);
        }
    }
}
