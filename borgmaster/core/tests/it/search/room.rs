//! Whether tasks could start now, worked out from the records and with none of the cell's or the scheduler's checks.

use cell::live::{Phase, State};
use cell::{Host, JobKind, MachineId, Resources, TaskId};

/// A task with a place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tenant {
    pub id: TaskId,
    on: Host,
    machine: MachineId,
    gpu_devices: u16,
    reservation: Resources,
    /// Whether it is there now, and whether it will be once the stopping tasks have gone.
    is_there: [bool; 2],
}

pub(super) fn tasks(state: &State) -> impl Iterator<Item = TaskId> {
    state.jobs().flat_map(|(job, it)| {
        (0..).take(it.tasks.len()).map(move |position| TaskId { job, position })
    })
}

pub(super) fn tenants(state: &State) -> Vec<Tenant> {
    let tenant = |id: TaskId| {
        let task = state.record(id);
        let place = task.phase.place()?;
        let is_there = [
            !matches!(task.phase, Phase::Assigned(_)),
            !matches!(task.phase, Phase::Stopping { .. }),
        ];
        let reservation = task.reservation.unwrap_or(task.limit);
        Some(Tenant {
            id,
            on: place.on,
            machine: place.machine,
            gpu_devices: place.gpu_devices,
            reservation,
            is_there,
        })
    };
    tasks(state).filter_map(tenant).collect()
}

/// Returns whether all these tasks of one job could start now beside the tenants.
pub(super) fn could_start(state: &State, unit: &[TaskId], mut tenants: Vec<Tenant>) -> bool {
    tenants.retain(|it| !unit.contains(&it.id));
    unit.iter().all(|&id| {
        let found = hosts(state, id)
            .into_iter()
            .find_map(|(on, machine)| start_on(state, id, on, machine, &tenants));
        found.inspect(|&it| tenants.push(it)).is_some()
    })
}

fn hosts(state: &State, id: TaskId) -> Vec<(Host, MachineId)> {
    let Some(set) = state.cell().job(id.job).alloc_set else {
        return state.machines().map(|(id, _)| (Host::Machine(id), id)).collect();
    };
    let runs =
        |it: &TaskId| it.job == set && matches!(state.record(*it).phase, Phase::Running { .. });
    assert_eq!(state.job_at(set).kind, JobKind::AllocSet);
    tasks(state)
        .filter(runs)
        .map(|it| (Host::Alloc(it), state.task_place(it).unwrap().machine))
        .collect()
}

fn start_on(
    state: &State,
    id: TaskId,
    on: Host,
    machine: MachineId,
    tenants: &[Tenant],
) -> Option<Tenant> {
    let (cell, task) = (state.cell(), state.record(id));
    let (job, there) = (cell.job(id.job), cell.machine(machine));
    let own = || tenants.iter().filter(|it| it.id.job == id.job);
    let in_domain = |kind| {
        own().filter(|it| cell.machine(it.machine).domain(kind) == there.domain(kind)).count()
    };
    let has_port = |it: &Tenant| {
        it.machine == machine
            && !job.ports.is_empty()
            && state.ports_of(it.id).iter().any(|it| job.ports.contains(it))
    };
    let is_allowed = state.machine_at(machine).is_open()
        && job.constraints.iter().all(|it| it.allows(&there.attributes))
        && state.home(id).is_none_or(|it| it == machine)
        && !task.avoid.contains(&machine)
        && !(job.different_machines && own().any(|it| it.machine == machine))
        && job
            .spread
            .iter()
            .all(|it| it.max_per_domain.is_none_or(|most| in_domain(it.domain) < most as usize))
        && !tenants.iter().any(has_port);
    let amounts = |it: Resources| [it.cpu.0, it.ram.0, it.disk.0];
    let (size, gpu_count) = match on {
        Host::Machine(_) => {
            ([there.capacity.cpu.0, there.capacity.ram.0, u64::MAX], there.capacity.gpu_count)
        }
        Host::Alloc(alloc) => {
            let limit = state.record(alloc).limit;
            (amounts(limit), if limit.gpu.milli_each.0 == 1000 { limit.gpu.count } else { 0 })
        }
    };
    // Room is not free if a higher band is assigned to it, and gets it once the bands below have stopped.
    let band = |id: TaskId| state.paid_band(id.job);
    let is_ahead = |it: &Tenant| !it.is_there[0] && band(it.id) > band(id) && !band(id).is_prod();
    let ahead = tenants.iter().filter(|it| it.on == on && is_ahead(it)).map(|it| band(it.id)).max();
    let is_there_then = |it: &&Tenant| {
        let stays = it.is_there[1] || Some(band(it.id)) >= ahead || band(it.id).is_prod();
        it.on == on && (is_ahead(it) || (it.is_there[0] && stays))
    };
    let most = |of: &dyn Fn(&Tenant) -> u64| {
        let sum = |when: usize| {
            tenants.iter().filter(|it| it.on == on && it.is_there[when]).map(of).sum::<u64>()
        };
        sum(0).max(sum(1)).max(tenants.iter().filter(is_there_then).map(of).sum())
    };
    let is_prod = |id: TaskId| cell.job(id.job).priority.band().is_prod();
    let fits = amounts(task.limit).into_iter().enumerate().all(|(at, asked)| {
        let promised = most(&|it| {
            if is_prod(it.id) && is_prod(id) { amounts(state.record(it.id).limit)[at] } else { 0 }
        });
        asked == 0 || asked + most(&|it| amounts(it.reservation)[at]).max(promised) <= size[at]
    });
    let taken = |device: u32| {
        most(&|it| u64::from(it.gpu_devices >> device & 1) * it.reservation.gpu.milli_each.0)
    };
    let devices = (0..gpu_count).filter(|&it| taken(it) + task.limit.gpu.milli_each.0 <= 1000);
    let gpu_devices: u16 = devices.take(task.limit.gpu.count as usize).map(|it| 1 << it).sum();
    (is_allowed && fits && gpu_devices.count_ones() == task.limit.gpu.count).then_some(Tenant {
        id,
        on,
        machine,
        gpu_devices,
        reservation: task.limit,
        is_there: [true; 2],
    })
}
