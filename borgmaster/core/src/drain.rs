//! Moves tasks off machines that are taken out of service: a limited number in each round, and
//! within the limits of their jobs on disruption. Tasks that a cordon lets finish stay.

use cell::TaskId;
use cell::borglet::{Incarnation, TaskKey};
use cell::live::{DisruptionsLeft, Phase, State, Timestamp};

/// Maximum number of tasks moved off in one round. Our guess, so that a drain does not flood the
/// queue.
const EVICTION_COUNT_MAX: usize = 500;

/// Returns the tasks to move off drained machines now.
pub(crate) fn drained_tasks(state: &State, now: Timestamp) -> Vec<(TaskKey, Incarnation)> {
    let mut evicted = Vec::new();
    let mut left = DisruptionsLeft::new(state);
    for (_, machine) in state.machines().filter(|(_, machine)| machine.is_drained) {
        if machine.is_down() {
            continue;
        }
        // Tasks that every machine has, such as one that collects logs, go once the others have.
        let is_everywhere = |id: TaskId| state.job_at(id.job).is_on_every_machine();
        let are_others_left = machine.tasks().iter().any(|&(_, id)| !is_everywhere(id));
        for &(incarnation, id) in machine.tasks() {
            let is_inside = state.cell().job(id.job).alloc_set.is_some();
            let is_there =
                matches!(state.record(id).phase, Phase::Running { .. } | Phase::Assigned(_));
            let is_last = is_everywhere(id) && are_others_left;
            if !is_there || is_inside || is_last || evicted.len() >= EVICTION_COUNT_MAX {
                continue;
            }
            if state.is_drained_off(id, now) && left.take(id) {
                evicted.push((state.key(id), incarnation));
            }
        }
    }
    evicted
}
