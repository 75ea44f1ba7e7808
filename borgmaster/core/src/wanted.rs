//! Derives from the state which tasks a machine has to run.

use std::collections::BTreeMap;

use cell::borglet::{FORMAT_ATTRIBUTE, Incarnation, Stop, WantedTask};
use cell::live::{Phase, State};
use cell::{JobKind, MachineId, TaskId};

use crate::WantedSet;

/// Returns all tasks that a machine has to run.
pub(crate) fn of(state: &State, machine: MachineId, term: u64) -> WantedSet {
    let record = state.machine_at(machine);
    let tasks = record.tasks().iter().filter_map(|&(incarnation, id)| task(state, incarnation, id));
    let (generation, gone) = (record.generation, Vec::new());
    WantedSet { machine, term, generation, is_whole: true, tasks: tasks.collect(), gone }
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
    WantedSet { machine, term, generation, is_whole: false, tasks, gone }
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
    let is_old = || !state.machine_at(place.machine).spec.attributes.contains_key(FORMAT_ATTRIBUTE);
    let program = state.spec_to_start(id);
    let container = match &program.container {
        Some(it) if it.new_field().is_some() && is_old() => Some(it.without_new_fields().into()),
        container => container.clone(),
    };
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
        stop: drain_ms.map(|drain_ms| Stop { deadline_in_ms: drain_ms + grace_ms, drain_ms }),
    })
}
