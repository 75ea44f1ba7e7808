//! Rolling updates restart only outdated tasks, and no more than `update_max_down` allows. Tasks
//! that are already down, and new ones that are not healthy yet, count against this limit.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::{Entry, EvictCause, Op, Phase, State, TaskStep, Timestamp, What};

use cell::{JobId, TaskId};

use super::{Invariant, Step};

/// The restarts that an update may make in one job.
#[derive(Debug)]
struct Allowed {
    /// Indexes of outdated tasks.
    outdated: BTreeSet<u32>,
    /// Maximum number of restarts.
    count: usize,
}

/// The restarts that the entry may make, by job.
#[derive(Debug, Default)]
pub struct Rollout {
    allowed: BTreeMap<u64, Allowed>,
}

fn allowed(state: &State, slot: JobId, now: Timestamp) -> Allowed {
    let job = state.job_at(slot);
    // Nobody waits for tasks whose own machines are out of service.
    let is_away = |position: u32| {
        let home = state.home(TaskId { job: slot, position });
        home.is_some_and(|home| !state.machine_at(home).is_open())
    };
    let healthy_ms = u64::from(job.spec.run.healthy_seconds) * 1000;
    let (mut outdated, mut down) = (BTreeSet::new(), 0);
    for (index, task) in (0..job.spec.count).zip(&job.tasks) {
        let is_old = task.version < job.restart_below;
        match task.phase {
            Phase::Dead { .. } => {}
            Phase::Running { .. } if is_old => drop(outdated.insert(index)),
            Phase::Running { started_at: Some(at), is_healthy: true, .. }
                if now.since_ms(at) >= healthy_ms => {}
            Phase::Assigned(_) if is_old => {
                outdated.insert(index);
                down += usize::from(!is_away(index));
            }
            Phase::Waiting { .. }
            | Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. } => down += usize::from(!is_away(index)),
        }
    }
    // In a surge update, each task that is down has an extra one that runs well in its place.
    let extra = job.tasks.iter().skip(job.spec.count as usize).filter(|it| job.does_well(it, now));
    let most = match job.spec.run.max_surge {
        Some(_) => extra.count(),
        None => job.spec.run.update_max_down as usize,
    };
    Allowed { outdated, count: most.saturating_sub(down) }
}

impl Invariant for Rollout {
    fn name(&self) -> &'static str {
        "updates disrupt no more tasks than they may"
    }

    fn prepare(&mut self, entry: &Entry, state: &State) {
        self.allowed.clear();
        // The limit is known only if the entry has a single operation, because others could change
        // it.
        let [command] = &entry.commands[..] else { return };
        let Op::Evict { tasks, cause: EvictCause::Updated } = &command.op else { return };
        let now = entry.at.max(state.now());
        for &(task, _) in tasks {
            let slot = state.task_id(task).map(|id| id.job);
            self.allowed.extend(slot.map(|slot| (task.job, allowed(state, slot, now))));
        }
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        for event in &step.applied.events {
            let What::Task { job, task, step: TaskStep::Notified(EvictCause::Updated), .. } =
                &event.what
            else {
                continue;
            };
            // An update of an alloc set also restarts the tasks in its allocs; these are not
            // checked.
            let Some(allowed) = self.allowed.get_mut(&task.job) else { continue };
            if !allowed.outdated.contains(&task.index) {
                return Err(format!("{job}/{} is restarted, but is not outdated", task.index));
            }
            if allowed.count == 0 {
                return Err(format!("{job}/{} is restarted, but the limit is reached", task.index));
            }
            allowed.count -= 1;
        }
        Ok(())
    }
}
