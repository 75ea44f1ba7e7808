//! The rules that [`Kernel::apply`] checks. No function here changes anything.

use std::collections::{BTreeMap, BTreeSet};

use cell::queue::Rack;
use cell::{Bytes, DomainKind, Job, JobId, MachineId, MilliCpu, Resources, TaskId};
use traces_model::history::TaskNumber;

use super::Kernel;
use super::command::{BoundTask, NewLimit, Place, Refusal};
use super::machines::MachineState;
use super::tasks::Phase;
use crate::accounts::Accounts;
use crate::records::EndCause;
use crate::tally::CpuAndMemory;

/// Checks that a task waits in the policy's queue.
pub(super) fn is_queued(kernel: &Kernel<'_, '_>, number: TaskNumber) -> Result<(), Refusal> {
    let task = &kernel.tasks[number];
    Refusal::WrongPhase.unless(matches!(task.phase(), Phase::Waiting { .. }) && !task.is_undecided)
}

/// Checks that a task is scaled down.
pub(super) fn is_spare(kernel: &Kernel<'_, '_>, number: TaskNumber) -> Result<(), Refusal> {
    let task = &kernel.tasks[number];
    Refusal::WrongPhase.unless(task.is_spare && task.phase() == Phase::Between)
}

/// Returns how many more tasks of a job may be disrupted in this instant.
pub(crate) fn disruptions_left(kernel: &Kernel<'_, '_>, job: JobId) -> usize {
    let Some(budget) = kernel.setup.history.cell.job(job).max_disrupted else { return usize::MAX };
    let moved_count =
        kernel.moved_now.get(&job).copied().unwrap_or(0) * disruption_size(kernel, job);
    (budget as usize).saturating_sub(kernel.tasks.disrupted_count(job) + moved_count)
}

/// Returns how many tasks it disrupts to move or evict one task of a job: a gang stalls as a whole.
fn disruption_size(kernel: &Kernel<'_, '_>, job: JobId) -> usize {
    let history = kernel.setup.history;
    if history.is_gang(job) { history.cell.job(job).tasks.len() } else { 1 }
}

/// Checks that a task may be moved or evicted by choice, as one of `count` tasks of its job.
pub(super) fn disruption(
    kernel: &Kernel<'_, '_>,
    number: TaskNumber,
    count: usize,
) -> Result<(), Refusal> {
    let job = kernel.tasks.id(number).job;
    Refusal::WrongPhase.unless(kernel.tasks[number].machine().is_some())?;
    Refusal::Pinned.unless(!kernel.setup.history.cell.job(job).tied_to_machines)?;
    Refusal::BudgetOfTask
        .unless(pod_budgets_allow(kernel, [kernel.tasks.id(number)].into_iter()))?;
    Refusal::BudgetOfTask
        .unless(count * disruption_size(kernel, job) <= disruptions_left(kernel, job))
}

/// Whether the disruption budgets of a Kubernetes cluster allow evicting all these pods. A pod that has not started is free.
fn pod_budgets_allow(kernel: &Kernel<'_, '_>, tasks: impl Iterator<Item = TaskId>) -> bool {
    let running = tasks.filter(|&task| kernel.tasks[kernel.tasks.number(task)].is_running());
    kernel.tasks.pod_budgets().is_none_or(|budgets| budgets.allow(running, kernel.now_us))
}

/// Checks all about a rearrangement that does not need the policy's filters.
pub(super) fn rearrangement(
    kernel: &Kernel<'_, '_>,
    moves: &[Place],
    starts: &[Place],
) -> Result<(), Refusal> {
    let job_of = |place: &Place| kernel.tasks.id(place.task).job;
    for place in moves {
        let count = moves.iter().filter(|other| job_of(other) == job_of(place)).count();
        disruption(kernel, place.task, count)?;
    }
    for place in starts {
        is_queued(kernel, place.task)?;
    }
    if let Some(first) = starts.first() {
        whole_gang(kernel, first.task, starts.len())?;
    }

    let is_open =
        |place: &Place| is_open_to(kernel, place.task, MachineId::from_index(place.at.row));
    Refusal::DoesNotFit.unless(moves.iter().chain(starts).all(is_open))
}

/// Whether a machine takes tasks, has no room reserved by the batch queue, and is not ruled out by the rack of a gang.
pub(super) fn is_open_to(kernel: &Kernel<'_, '_>, number: TaskNumber, machine: MachineId) -> bool {
    kernel.machines.state(machine) == MachineState::Open
        && kernel.session.leaves_open(kernel.tasks.id(number), machine.index())
}

/// Checks an eviction. Only hooks and drains evict by choice; a taint or a lack of room or memory knows no budget.
pub(super) fn eviction(
    kernel: &Kernel<'_, '_>,
    number: TaskNumber,
    cause: EndCause,
) -> Result<(), Refusal> {
    let task = &kernel.tasks[number];
    if matches!(cause, EndCause::Evicted | EndCause::Drained) {
        disruption(kernel, number, 1)?;
    }
    Refusal::WrongPhase.unless(task.machine().is_some())?;
    Refusal::Production.unless(
        cause == EndCause::OutOfMemory || cause.is_loss_of_machine() || !task.band.is_prod(),
    )
}

/// Checks that an elastic job runs, and that it can run at a size.
pub(super) fn resize(kernel: &Kernel<'_, '_>, job: JobId, task_count: u32) -> Result<(), Refusal> {
    let classes = kernel.setup.speed_classes.as_ref().ok_or(Refusal::NotElastic)?;
    let [minimum, _, maximum] = classes.profile(job).task_counts.ok_or(Refusal::NotElastic)?;
    Refusal::NotElastic.unless((minimum..=maximum).contains(&task_count))?;

    // The job keeps the constraints of its submitted size, so after an eviction it may go wherever those allow.
    let first = TaskId { job, position: 0 };
    let submitted = classes.of(first, None);
    let resized = classes.of(first, Some(task_count));
    let loses_type = (0..classes.types.len()).any(|machine_type| {
        submitted.allows(machine_type, false) && !resized.allows(machine_type, false)
    });
    let gains_rack_rule = resized.needs_rack() && !submitted.needs_rack();
    Refusal::NoSpeedAtSize.unless(!loses_type && !gains_rack_rule)?;

    let mut members = kernel.tasks.of_job(job).take(kernel.tasks.elastic_size(job) as usize);
    Refusal::NotAllRunning.unless(members.all(|task| kernel.tasks[task].is_running()))
}

/// Checks that `count` tasks, of which this is one, are enough to start their gang.
fn whole_gang(kernel: &Kernel<'_, '_>, number: TaskNumber, count: usize) -> Result<(), Refusal> {
    let id = kernel.tasks.id(number);
    // Beyond its minimum, the tasks of a gang start one by one.
    if kernel.setup.gang(id).is_none_or(|gang| gang.min.is_some()) {
        return Ok(());
    }
    let waits = |&task: &TaskNumber| matches!(kernel.tasks[task].phase(), Phase::Waiting { .. });
    Refusal::SplitsGang.unless(kernel.tasks.of_job(id.job).filter(waits).count() == count)
}

/// Checks the start of a task or a gang on dedicated machines. These are closed to the policy, but its filters apply.
pub(super) fn dedicated_start(kernel: &Kernel<'_, '_>, tasks: &[BoundTask]) -> Result<(), Refusal> {
    for &BoundTask { task, machine } in tasks {
        let id = kernel.tasks.id(task);
        let row = machine.index();
        Refusal::WrongPhase.unless(kernel.tasks[task].bound_to == Some(machine))?;
        Refusal::WrongMachineState
            .unless(kernel.machines.state(machine) == MachineState::Dedicated)?;

        let fits =
            kernel.snapshot().tasks_on(row).is_empty() && kernel.session.admits_once_open(id, row);
        Refusal::DoesNotFit.unless(fits)?;
    }

    let Some(first) = tasks.first() else { return Ok(()) };
    whole_gang(kernel, first.task, tasks.len())?;
    failure_domains(kernel, kernel.tasks.id(first.task), tasks)
}

/// Checks a job's rules about racks and power domains, if these tasks join those that have a machine.
fn failure_domains(kernel: &Kernel<'_, '_>, id: TaskId, new: &[BoundTask]) -> Result<(), Refusal> {
    let cell = &kernel.setup.history.cell;
    let machines = || {
        let placed = kernel.tasks.of_job(id.job).filter_map(|task| kernel.tasks[task].machine());
        placed.chain(new.iter().map(|bound| bound.machine)).map(|machine| cell.machine(machine))
    };

    if kernel.setup.gang(id).is_some_and(|gang| gang.rack == Some(Rack::Required)) {
        let racks: BTreeSet<_> = machines().map(|machine| &machine.rack).collect();
        Refusal::SplitsGang.unless(racks.len() == 1)?;
    }
    for spread in
        cell.job(id.job).spread.iter().filter(|spread| spread.domain != DomainKind::Machine)
    {
        let Some(limit) = spread.max_per_domain else { continue };
        for domain in
            new.iter().filter_map(|bound| cell.machine(bound.machine).domain(spread.domain))
        {
            let count =
                machines().filter(|machine| machine.domain(spread.domain) == Some(domain)).count();
            Refusal::DoesNotFit.unless(count <= limit as usize)?;
        }
    }
    Ok(())
}

/// Checks that all tasks on the machines in these rows may be evicted now.
pub(crate) fn drain(kernel: &Kernel<'_, '_>, rows: &[usize]) -> Result<(), Refusal> {
    let history = kernel.setup.history;
    let mut budgets: BTreeMap<JobId, usize> = BTreeMap::new();
    let tasks = || rows.iter().flat_map(|&row| kernel.snapshot().workload_on(row));
    Refusal::BudgetOnMachine.unless(pod_budgets_allow(kernel, tasks()))?;
    for task in tasks() {
        Refusal::HasProtectedPod
            .unless(history.cell.recorded_spec(task).is_none_or(|spec| !spec.keeps_node))?;
        let job = history.cell.job(task.job);
        if job.tied_to_machines || has_limit_per_rack(job) || history.is_gang(task.job) {
            return Err(Refusal::HasUnmovableTask);
        }
        Refusal::DisruptionsAreOff.unless(!kernel.disruptions_are_off())?;
        if job.max_disrupted.is_some() {
            let left =
                budgets.entry(task.job).or_insert_with(|| disruptions_left(kernel, task.job));
            *left = left.checked_sub(1).ok_or(Refusal::BudgetOnMachine)?;
        }
    }
    Ok(())
}

/// Whether a job limits its tasks per rack or per power domain.
fn has_limit_per_rack(job: &Job) -> bool {
    job.spread
        .iter()
        .any(|spread| spread.max_per_domain.is_some() && spread.domain != DomainKind::Machine)
}

/// Returns the wanted limits, but with the old limit of each resource for which a task's machine has no room.
pub(super) fn limits_that_fit(kernel: &Kernel<'_, '_>, wanted: &[NewLimit]) -> Vec<NewLimit> {
    let mut free: BTreeMap<MachineId, Accounts> = BTreeMap::new();
    let mut granted = Vec::with_capacity(wanted.len());
    for &NewLimit { task, mut limit } in wanted {
        let old = kernel.tasks[task].limit();
        if let Some(machine) = kernel.tasks[task].machine() {
            let free = free
                .entry(machine)
                .or_insert_with(|| kernel.snapshot().free(machine.index()).into());
            let rise = |limit| charge_at(kernel, task, limit) - charge_at(kernel, task, old);
            if !free.holds(rise(CpuAndMemory { milli_cpu: limit.milli_cpu, ..old })) {
                limit.milli_cpu = old.milli_cpu;
            }
            if !free.holds(rise(CpuAndMemory { bytes: limit.bytes, ..old })) {
                limit.bytes = old.bytes;
            }
            *free = *free - rise(limit);
        }
        granted.push(NewLimit { task, limit });
    }
    granted
}

/// Returns the CPU and the memory that a task would be charged with other limits.
fn charge_at(kernel: &Kernel<'_, '_>, number: TaskNumber, limit: CpuAndMemory) -> Accounts {
    let task = &kernel.tasks[number];
    let accounting = kernel.setup.options.accounting;
    let shared = if kernel.reservations_follow_usage() && task.is_running() {
        limit.min_each(task.reserved)
    } else {
        let limit = Resources {
            cpu: MilliCpu(limit.milli_cpu),
            ram: Bytes(limit.bytes),
            ..Resources::default()
        };
        accounting.charge(&cell::Task::new(0, limit)).into()
    };

    let mut charge = Accounts::default().with_reservation(shared);
    if task.band.is_prod() && accounting.keeps_limits_apart() {
        charge.production_milli_cpu = limit.milli_cpu.cast_signed();
        charge.production_bytes = limit.bytes.cast_signed();
    }
    charge
}
