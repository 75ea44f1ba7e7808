//! Derives from the state which tasks a machine has to run.

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::borglet::{FORMAT_ATTRIBUTE, Incarnation, PATH_VARIABLES, Stop, WantedTask};
use cell::container::ContainerSpec;
use cell::live::closure::ClosureReason;
use cell::live::{GRACE_MS_MAX_IN_THE_WAY, Phase, State};
use cell::spec::RunSpec;
use cell::spec::script::has_step_nodes;
use cell::{JobKind, MachineId, TaskId};

use crate::{WantedSet, Withheld};

/// Ports at which the first tasks of gangs listen, each by its job's number. They lie below those that borglets hand out.
const GANG_PORTS: std::ops::Range<u64> = 15_000..20_000;

/// Returns all tasks that a machine has to run.
pub(crate) fn of(state: &State, machine: MachineId, term: u64) -> WantedSet {
    let record = state.machine_at(machine);
    let tasks = record.tasks().iter().filter_map(|&(incarnation, id)| task(state, incarnation, id));
    let (generation, gone) = (record.generation, Vec::new());
    WantedSet {
        machine,
        term,
        generation,
        is_whole: true,
        tasks: tasks.collect(),
        gone,
        withheld: withheld(state, machine),
    }
}

/// Returns the changes among a machine's tasks. `touched` are the placements that may have changed.
pub(crate) fn changed(
    state: &State,
    machine: MachineId,
    term: u64,
    touched: &BTreeMap<Incarnation, TaskId>,
) -> WantedSet {
    let generation = state.machine_at(machine).generation;
    let (mut tasks, mut gone) = (Vec::new(), Vec::new());
    for (&incarnation, &id) in touched {
        match task(state, incarnation, id) {
            Some(task) => tasks.push(task),
            None => gone.push(incarnation),
        }
    }
    WantedSet {
        machine,
        term,
        generation,
        is_whole: false,
        tasks,
        gone,
        withheld: withheld(state, machine),
    }
}

fn withheld(state: &State, machine: MachineId) -> Option<Withheld> {
    if state.closure(machine).is_some_and(|closure| closure.reason == ClosureReason::Recovery) {
        return Some(Withheld::AfterRecovery);
    }
    (state.rules() >= 6 && state.machine_at(machine).is_down()).then_some(Withheld::WhileDown)
}

/// Returns a task as its machine has to run it; `None` if the machine must not run it. Allocs are
/// no processes, and a task that waits for its victims to leave is not started yet.
fn task(state: &State, incarnation: Incarnation, id: TaskId) -> Option<WantedTask> {
    if !state.has_task(id) {
        return None;
    }
    let job = state.job_at(id.job);
    let task = state.record(id);
    let (place, drain_ms) = match &task.phase {
        Phase::Running { place, .. } => (place, None),
        Phase::Stopping { place, then, .. } => (place, Some(job.drain_ms(*then))),
        Phase::Assigned(_) | Phase::Waiting { .. } | Phase::Dead { .. } => return None,
    };
    if job.kind == JobKind::AllocSet || place.incarnation != incarnation {
        return None;
    }
    let run = &job.spec.run;
    let grace_ms = u64::from(run.grace_seconds) * 1000;
    // A healthy master polls each machine once in a poll interval, or a little later. So tasks
    // outlast at least two intervals of silence.
    let heard_within_ms = 2 * state.settings().poll_interval_ms;
    let stop_after = run.stop_after_disconnect_seconds;
    // An update may bring fields for which an old borglet would refuse the whole message, the stop included.
    let format = || state.machine_at(place.machine).spec.attributes.get(FORMAT_ATTRIBUTE);
    let program = state.spec_to_start(id);
    let container = match &program.container {
        Some(it) if it.new_field().is_some() && format().is_none() => {
            Some(it.without_new_fields().into())
        }
        Some(it) if !it.files.is_empty() && format().is_some_and(|it| it.0 == "2") => {
            Some(ContainerSpec { files: BTreeMap::new(), ..(**it).clone() }.into())
        }
        container => container.clone(),
    };
    let container = if run.gang { Some(with_rank(state, id, container).into()) } else { container };
    let container = with_run_variables(state, id, &program.run, container);
    Some(WantedTask {
        key: state.key(id),
        incarnation,
        name: state.task_name(id),
        priority: job.spec.priority,
        limit: task.limit,
        gpu_devices: place.gpu_devices,
        user: job.spec.user.clone(),
        command: program.run.command.clone(),
        grace_ms,
        latency_sensitive: program.run.latency_sensitive,
        stop_after_disconnect_ms: stop_after
            .map(|seconds| (u64::from(seconds) * 1000).max(heard_within_ms)),
        container,
        stop: drain_ms.map(|drain_ms| {
            let all_ms = drain_ms + grace_ms;
            match all_ms > GRACE_MS_MAX_IN_THE_WAY && state.is_in_the_way(id) {
                true => Stop { deadline_in_ms: GRACE_MS_MAX_IN_THE_WAY, drain_ms: 0 },
                false => Stop { deadline_in_ms: all_ms, drain_ms },
            }
        }),
    })
}

/// Adds the variables that tell a borglet the program's working directory and output files, and those of a batch script.
fn with_run_variables(
    state: &State,
    id: TaskId,
    run: &RunSpec,
    mut container: Option<Arc<ContainerSpec>>,
) -> Option<Arc<ContainerSpec>> {
    let run = run.extended();
    for (name, value) in run.script.iter().flat_map(|script| state.script_variables(id, script)) {
        Arc::make_mut(container.get_or_insert_default()).env.insert(name.to_owned(), value);
    }
    for (name, path) in
        PATH_VARIABLES.into_iter().zip([run.working_directory, run.output, run.error_output])
    {
        if let Some(path) = path {
            Arc::make_mut(container.get_or_insert_default()).env.insert(name.to_owned(), path);
        }
    }
    container
}

/// Adds the variables by which the tasks of a gang find each other, under the names that `torch.distributed` reads.
/// Those that the job sets itself win.
fn with_rank(state: &State, id: TaskId, container: Option<Arc<ContainerSpec>>) -> ContainerSpec {
    let (job, mut container) =
        (state.job_at(id.job), Arc::unwrap_or_clone(container.unwrap_or_default()));
    let first = state.record(TaskId { position: 0, ..id }).phase.place();
    let host =
        first.map(|it| state.machine_at(it.machine).host().trim_matches(['[', ']']).to_owned());
    // The processes of job steps have ranks of their own.
    let is_rank = !has_step_nodes(&job.spec);
    let variables = [
        ("RANK", is_rank.then(|| id.position.to_string())),
        ("WORLD_SIZE", is_rank.then(|| job.spec.count.to_string())),
        // A task sees only its own GPUs.
        ("LOCAL_RANK", is_rank.then(|| "0".to_owned())),
        ("MASTER_ADDR", host),
        (
            "MASTER_PORT",
            Some((GANG_PORTS.start + job.uid % (GANG_PORTS.end - GANG_PORTS.start)).to_string()),
        ),
    ];
    for (name, value) in variables.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        container.env.entry(name.to_owned()).or_insert(value);
    }
    container
}
