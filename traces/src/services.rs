//! Builds the history of long-running services, for the extracts and the generator that have their usage.
//!
//! The first day is only the past from which requests can be right-sized. Then all services start in a random order,
//! and they run until the usage ends.

use std::collections::BTreeSet;

use cell::{Band, Capacity, Machine, Resources, UserId};
use traces_model::error::TraceError;
use traces_model::history::{ActEnd, Arrival, History};
use traces_model::scale::priority_of;
use traces_model::submissions::{Run, Submission, Submissions, job_of_alike};
use traces_model::usage::curves::{Curves, TaskRange, UsageStep};
use traces_model::usage::{Usage, WINDOW_US as USAGE_WINDOW_US};
use warnings::Note;

use crate::format::{Parents, Reader};
use crate::machines::add_alike;
use crate::machines::cluster::of_cluster;
use crate::scaled::scatter;

pub(crate) const WINDOWS_PER_DAY: usize = 288;

const START_US: u64 = WINDOWS_PER_DAY as u64 * USAGE_WINDOW_US;

/// The share of the default cell that the requests fill.
const DEFAULT_LOAD_PERCENT: u64 = 80;

pub(crate) struct Service {
    pub name: String,
    pub replica_count: u32,
    pub request: Resources,
    /// What one replica uses in each five-minute window.
    pub windows: Vec<WindowUsage>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowUsage {
    pub milli_cpu: u64,
    pub bytes: u64,
}

/// Builds the history. Without `--cluster`, the cell has enough machines of the default size for all requests.
pub(crate) fn history(
    reader: &mut Reader<'_>,
    default_size: Capacity,
    seed: u64,
    mut services: Vec<Service>,
) -> Result<History, TraceError> {
    let source = reader.source;
    reader.parents = Parents::None;
    // Neighbours in a trace are often alike, and a policy that packs would put them on one machine.
    let mut lot = seed;
    services.sort_by_cached_key(|_| {
        lot = scatter(lot);
        lot
    });

    let machines = match of_cluster(reader)? {
        Some(machines) => machines,
        None => default_cell(default_size, &services).map_err(|problem| source.error(problem))?,
    };
    let milli_cpu_max = machines.iter().map(|machine| machine.capacity.cpu.0).max().unwrap_or(0);

    let (services, too_large): (Vec<_>, Vec<_>) = services.into_iter().partition(|service| {
        let Resources { cpu, ram, .. } = service.request;
        machines.iter().any(|machine| cpu <= machine.capacity.cpu && ram <= machine.capacity.ram)
    });
    if let Some(first) = too_large.iter().map(|service| &service.name).min() {
        let note = Note::OversizedServices { service_count: too_large.len(), first: first.clone() };
        if services.is_empty() {
            return Err(source.error(note));
        }
        reader.examiner.tell(&source.format, note);
    }

    let mut submissions = Submissions::new(reader.options);
    submissions.set_machines(machines);
    submissions.cell.users = vec!["services".to_owned()].into();
    let mut curves = Curves::default();
    let mut numbers = BTreeSet::new();
    for (number, Service { name, replica_count, request, windows }) in (1..).zip(services) {
        if windows.len() <= WINDOWS_PER_DAY {
            return Err(
                source.error(format!("the service {name} needs more than one day of usage"))
            );
        }
        if !submissions.is_in_time(START_US) {
            break;
        }
        submissions.check_room(replica_count.into()).map_err(|problem| source.error(problem))?;

        let last_us = windows.len() as u64 * USAGE_WINDOW_US;
        let run = Run::Ends { work_us: last_us - START_US, end: ActEnd::Finish };
        let job =
            job_of_alike(name, UserId(0), priority_of(Band::Production), replica_count, request);
        submissions.add(
            job,
            Submission {
                number,
                at_us: START_US,
                arrival: Arrival::FromOutside,
                run,
                killed_us: None,
                last_us,
            },
        );
        numbers.insert(number);

        // No placement could serve more CPU than a machine has, and a task above its memory limit would have been killed.
        let steps = (0..).zip(windows).map(|(window, used)| UsageStep {
            time_us: window * USAGE_WINDOW_US,
            milli_cpu: used.milli_cpu.min(milli_cpu_max),
            bytes: used.bytes.min(request.ram.0),
        });
        curves.add(steps.collect(), &[TaskRange::whole_job(number)]);
    }

    let mut history = submissions.finish(&source.given)?;
    history.usage = Some(Usage::of_curves(curves).into());
    history.log.services = numbers.into();
    Ok(history)
}

fn default_cell(capacity: Capacity, services: &[Service]) -> Result<Vec<Machine>, String> {
    let machines_for = |size: u64, amount: fn(&Resources) -> u64| {
        let amounts = services
            .iter()
            .map(|service| amount(&service.request).min(size) * u64::from(service.replica_count));
        amounts.fold(0, u64::saturating_add).div_ceil(size * DEFAULT_LOAD_PERCENT / 100)
    };
    let count = machines_for(capacity.cpu.0, |request| request.cpu.0)
        .max(machines_for(capacity.ram.0, |request| request.ram.0));

    let mut machines = Vec::new();
    add_alike(&mut machines, count.max(1), &Machine { capacity, ..Machine::default() })?;
    Ok(machines)
}
