//! Follows how the running replicas of each service are distributed over machines and racks.

use std::collections::BTreeMap;

use cell::{Cell, JobId, Machine, MachineId};
use traces_model::history::{History, TaskNumber};

use crate::kernel::tasks::{Phase, Tasks};
use crate::metrics::event::Exposure;

pub(super) struct Services {
    /// The position in `services` of each task's service.
    service_of_task: Vec<Option<usize>>,
    services: Vec<Service>,
    /// The number of each row's machine and rack. A machine has several rows if its capacity changes.
    machine_of_row: Vec<Option<usize>>,
    rack_of_row: Vec<Option<usize>>,
    /// The services that have changed since the last reading.
    changed: Vec<usize>,
    total: Exposure,
}

#[derive(Clone, Default)]
struct Service {
    by_machine: Distribution,
    by_rack: Distribution,
    /// The service's part of the total at the last reading.
    exposure: Exposure,
}

/// The running replicas of a service in the failure domains of one kind.
#[derive(Clone, Default)]
struct Distribution {
    replica_count: u64,
    by_domain: BTreeMap<usize, usize>,
    /// Entry `n` is the number of domains with more than `n` replicas, so the length is the maximum in any domain.
    domains_above: Vec<usize>,
}

impl Distribution {
    fn count(&mut self, domain: Option<usize>, is_start: bool) {
        let Some(domain) = domain else { return };
        let count = self.by_domain.entry(domain).or_default();
        if is_start {
            if *count == self.domains_above.len() {
                self.domains_above.push(0);
            }
            self.domains_above[*count] += 1;
            *count += 1;
            self.replica_count += 1;
        } else {
            self.replica_count -= 1;
            *count -= 1;
            self.domains_above[*count] -= 1;
            self.domains_above.pop_if(|domain_count| *domain_count == 0);
        }
    }
}

/// Numbers the failure domains of one kind.
fn domain_of_rows<'c>(
    cell: &'c Cell,
    name: fn(&'c Machine) -> Option<&'c String>,
) -> Vec<Option<usize>> {
    let mut numbers = BTreeMap::new();
    cell.machines
        .iter()
        .enumerate()
        .map(|(row, machine)| Some(*numbers.entry(name(machine)?).or_insert(row)))
        .collect()
}

impl Services {
    pub(super) fn new(history: &History, tasks: &Tasks<'_>) -> Self {
        let mut positions = BTreeMap::new();
        let mut service_of_task = Vec::with_capacity(history.lives.len());
        for (index, job) in history.cell.jobs.iter().enumerate() {
            let next = positions.len();
            let service = history.is_service(JobId::from_index(index)).then(|| {
                *positions.entry(history.lives[service_of_task.len()].key.job).or_insert(next)
            });
            service_of_task.extend(std::iter::repeat_n(service, job.tasks.len()));
        }

        let mut services = Self {
            service_of_task,
            services: vec![Service::default(); positions.len()],
            machine_of_row: domain_of_rows(&history.cell, |machine| Some(&machine.name)),
            rack_of_row: domain_of_rows(&history.cell, |machine| machine.rack.as_ref()),
            changed: Vec::new(),
            total: Exposure::default(),
        };
        for task in tasks.numbers() {
            if let Phase::Running { machine, .. } = tasks[task].phase() {
                services.count(task, machine, true);
            }
        }
        services
    }

    /// Counts a task that starts or stops.
    pub(super) fn count(&mut self, task: TaskNumber, machine: MachineId, is_start: bool) {
        let Some(position) = self.service_of_task[task as usize] else { return };
        let service = &mut self.services[position];
        service.by_machine.count(self.machine_of_row[machine.index()], is_start);
        service.by_rack.count(self.rack_of_row[machine.index()], is_start);
        self.changed.push(position);
    }

    pub(super) fn read(&mut self) -> Exposure {
        self.changed.sort_unstable();
        self.changed.dedup();
        while let Some(position) = self.changed.pop() {
            let service = &mut self.services[position];
            let new = service.measure();
            let old = std::mem::replace(&mut service.exposure, new);
            self.total = Exposure {
                service_count: self.total.service_count + new.service_count - old.service_count,
                machine_billionths: self.total.machine_billionths + new.machine_billionths
                    - old.machine_billionths,
                rack_billionths: self.total.rack_billionths + new.rack_billionths
                    - old.rack_billionths,
            };
        }
        self.total
    }
}

impl Service {
    fn measure(&self) -> Exposure {
        let replica_count = self.by_machine.replica_count;
        if replica_count < 2 {
            return Exposure::default();
        }
        let largest_share = |distribution: &Distribution| {
            distribution.domains_above.len() as u64 * 1_000_000_000 / replica_count
        };
        Exposure {
            service_count: 1,
            machine_billionths: largest_share(&self.by_machine),
            rack_billionths: largest_share(&self.by_rack),
        }
    }
}
