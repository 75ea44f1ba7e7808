//! Limits on disruption hold: no task is stopped for preemption, a drain, a move or an update if that would
//! leave more tasks of its job down than `max_disrupted`. The count is made from events alone.

use std::collections::{BTreeMap, BTreeSet};

use cell::Priority;
use cell::borglet::TaskKey;
use cell::live::{AfterStop, EvictCause, Phase, State, TaskStep, What};

use super::{Invariant, Step};

/// Tasks that are down because they were disrupted, by job.
#[derive(Debug, Default)]
pub struct Disruption {
    down: BTreeMap<u64, BTreeSet<TaskKey>>,
}

/// Returns whether a task is being stopped for good. Such a task no longer counts as disrupted.
fn is_dying(state: &State, task: TaskKey) -> bool {
    state.task_id(task).is_some_and(|id| {
        matches!(state.record(id).phase, Phase::Stopping { then: AfterStop::Die, .. })
    })
}

/// Returns whether the entry preempts a task, or the alloc around it, for one of a higher band, which from rules 3 on
/// no budget holds up.
fn yields(step: &Step<'_>, task: TaskKey) -> bool {
    let band = |uid: u64| Priority::new(step.state.job_of(uid)?.spec.priority).map(Priority::band);
    let set = step.state.job_of(task.job).and_then(|job| job.alloc_set);
    step.state.rules() >= 3
        && step.assignments().any(|assignment| {
            band(assignment.task.job) > band(task.job)
                && assignment.victims.iter().any(|(it, _)| *it == task || Some(it.job) == set)
        })
}

impl Invariant for Disruption {
    fn name(&self) -> &'static str {
        "limits on disruption hold"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let mut touched = BTreeSet::new();
        for event in &step.applied.events {
            if matches!(event.what, What::Restored { .. }) {
                // Tasks that were disrupted in the saved state are so again, and so are tasks that
                // ran then and are now pending: [`super::restore`] checks that.
                self.down.clear();
                for (_, job) in step.state.jobs() {
                    let down = (0..).zip(&job.tasks).filter(|(_, task)| task.is_disrupted);
                    let down = down.map(|(index, _)| TaskKey { job: job.uid, index });
                    self.down.insert(job.uid, down.collect());
                    touched.insert(job.uid);
                }
            }
            let What::Task { job, task, step: what, .. } = &event.what else { continue };
            touched.insert(task.job);
            let down = self.down.entry(task.job).or_default();
            match what {
                TaskStep::Notified(cause) => {
                    down.insert(*task);
                    let is_voluntary = matches!(
                        cause,
                        EvictCause::Preempted
                            | EvictCause::MachineDrained
                            | EvictCause::Updated
                            | EvictCause::Moved
                    );
                    let max = step.state.job_of(task.job).and_then(|job| job.spec.max_disrupted);
                    let count = down.iter().filter(|task| !is_dying(step.state, **task)).count();
                    let yields = *cause == EvictCause::Preempted && yields(step, *task);
                    if is_voluntary && !yields && max.is_some_and(|max| count > max as usize) {
                        return Err(format!(
                            "{job}/{} was told to stop ({}) as disrupted task {} of at most \
                             {max:?}: {:?}",
                            task.index,
                            cause.name(),
                            count,
                            down.iter()
                                .filter_map(|task| step.state.task_id(*task))
                                .map(|id| (id.position, step.state.record(id)))
                                .collect::<Vec<_>>()
                        ));
                    }
                }
                TaskStep::Evicted(EvictCause::MachineLost) => drop(down.insert(*task)),
                TaskStep::Started | TaskStep::Died(_) => drop(down.remove(task)),
                TaskStep::Scheduled
                | TaskStep::Chosen(_)
                | TaskStep::Evicted(_)
                | TaskStep::Exited(_)
                | TaskStep::Health(_)
                | TaskStep::Unassigned => {}
            }
        }
        for tasks in self.down.values_mut() {
            tasks.retain(|task| !is_dying(step.state, *task));
        }
        // The state has its own count, which a restore relies on: both must agree.
        for uid in touched {
            let Some(job) = step.state.job_of(uid) else { continue };
            let counted = self.down.get(&uid).map_or(0, BTreeSet::len);
            if counted != job.disrupted() as usize {
                let said = job.disrupted();
                return Err(format!(
                    "{counted} tasks of {} are disrupted, but the state counts {said}",
                    job.name()
                ));
            }
        }
        self.down.retain(|_, tasks| !tasks.is_empty());
        Ok(())
    }
}
