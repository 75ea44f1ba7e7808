//! Convergence after healing: every machine is up and runs only the tasks that are wanted there,
//! and no task stays pending that would fit. The replicas' progress is checked by the simulated
//! world.

use borglet_agent::fake::FakeBorglet;
use cell::TaskId;
use cell::borglet::Incarnation;
use cell::live::{Health, Phase, State, Timestamp};
use scheduler::{Occupancy, PassOptions, Policy, QueueOrder, Snapshot, Speed, pass};

/// Returns what has not converged yet; `None` if everything has.
#[must_use]
pub fn missing(
    state: &State,
    snapshot: &Snapshot<'_>,
    borglets: &[FakeBorglet],
    now: Timestamp,
) -> Option<String> {
    for (id, machine) in state.machines() {
        if machine.is_removed {
            continue;
        }
        let name = &machine.spec.name;
        if machine.health != Health::Up {
            return Some(format!("machine {name} is {:?}", machine.health));
        }
        if let Some(closure) = state.closure(id).filter(|closure| !closure.is_on_trial) {
            return Some(format!("machine {name} is {}", closure.text()));
        }
        if machine.is_drained {
            continue;
        }
        let borglet = borglets.get(id.index())?;
        let mut running: Vec<Incarnation> =
            borglet.machine().alive().map(|task| task.incarnation).collect();
        running.sort_unstable();
        let wanted = machine.tasks().iter().filter(|(_, task)| {
            let phase = &state.record(*task).phase;
            matches!(phase, Phase::Running { .. } | Phase::Stopping { .. })
                && state.job_at(task.job).kind == cell::JobKind::Job
        });
        let wanted: Vec<Incarnation> = wanted.map(|&(incarnation, _)| incarnation).collect();
        // Wanted tasks may be missing, because a task that ended a moment ago may not have been
        // reported yet.
        if running.iter().any(|incarnation| !wanted.contains(incarnation)) {
            return Some(format!("machine {name} runs a task that is not wanted there"));
        }
    }
    let waiting: Vec<TaskId> = state
        .waiting()
        .filter(|key| state.is_eligible(*key, now.max(state.now())))
        .filter_map(|key| state.task_id(key))
        .filter(|id| !state.is_queued(id.job))
        // The pass below would not know which machines such a job avoids.
        .filter(|id| state.failing_machines(id.job).next().is_none())
        .collect();
    let policy =
        Policy::by_name(&state.settings().policy).expect("the master has checked the name");
    // A task that has chosen to wait has converged.
    let occupancy = borgmaster_core::with_stakes(Occupancy::clone(snapshot), state, now, &policy);
    let snapshot = &Snapshot::resume(state.cell(), occupancy);
    let queue = borgmaster_core::ask::queue(state, now, &policy, 0);
    if let Some(row) = queue.jobs.iter().find(|row| row.reason == "starts") {
        return Some(format!("{} is in the batch queue, but could start", row.job));
    }
    let options = PassOptions {
        policy,
        queue: QueueOrder::RoundRobin,
        seed: 0,
        speed: Speed::default(),
        pending_limit: None,
    };
    let plan = pass(snapshot, &waiting, &options);
    plan.assignments
        .first()
        .map(|assignment| format!("{} is pending, but would fit", state.task_name(assignment.task)))
}
