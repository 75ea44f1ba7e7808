//! A task has at most one placement: a task is placed only while it has no place, and the numbers
//! of placements increase. Only a placement that was lost with its machine may come back.

use std::collections::BTreeMap;

use cell::borglet::{Incarnation, TaskKey};
use cell::live::{EvictCause, State, TaskStep, What};

use super::{Invariant, Step};

/// The placements of all tasks, and the highest number so far.
#[derive(Debug, Default)]
pub struct OnePlacement {
    placed: BTreeMap<TaskKey, Incarnation>,
    last: Option<Incarnation>,
    /// The placements that may have been lost with their machines, until their tasks start elsewhere.
    lost: BTreeMap<TaskKey, Incarnation>,
}

impl OnePlacement {
    /// Takes in a restored state. Each placement in it must have existed just before the restore.
    fn restored(&mut self, state: &State) -> Result<(), String> {
        let mut placed = BTreeMap::new();
        for (_, job) in state.jobs() {
            for (index, task) in (0..).zip(&job.tasks) {
                let Some(place) = task.phase.place() else { continue };
                let key = TaskKey { job: job.uid, index };
                if self.placed.get(&key) != Some(&place.incarnation) {
                    return Err(format!(
                        "{}/{index} has placement {:?} after a restore, but had {:?} before",
                        job.name(),
                        place.incarnation,
                        self.placed.get(&key)
                    ));
                }
                placed.insert(key, place.incarnation);
            }
        }
        self.placed = placed;
        Ok(())
    }
}

impl Invariant for OnePlacement {
    fn name(&self) -> &'static str {
        "at most one placement of a task"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        for event in &step.applied.events {
            if matches!(event.what, What::Restored { .. }) {
                // The state is that after the whole entry, in which a gang that the restore broke has been stopped.
                return self.restored(step.state);
            }
            let What::Task { job, task, incarnation, step: what, .. } = &event.what else {
                continue;
            };
            if *what == TaskStep::Started {
                self.lost.remove(task);
            } else if matches!(
                what,
                TaskStep::Evicted(EvictCause::MachineLost | EvictCause::GangBroken)
                    | TaskStep::Died(_)
            ) {
                self.lost.extend(incarnation.map(|incarnation| (*task, incarnation)));
            }
            match what {
                TaskStep::Scheduled | TaskStep::Chosen(_) => {
                    let Some(incarnation) = *incarnation else {
                        return Err(format!("{job}/{} was placed without a number", task.index));
                    };
                    let is_back = self.lost.get(task) == Some(&incarnation);
                    if !is_back && self.last.is_some_and(|last| incarnation <= last) {
                        return Err(format!(
                            "placement {incarnation:?} was made after {:?}",
                            self.last
                        ));
                    }
                    self.last = self.last.max(Some(incarnation));
                    if let Some(other) = self.placed.insert(*task, incarnation) {
                        return Err(format!(
                            "{job}/{} was placed as {incarnation:?}, but still had the placement \
                             {other:?}",
                            task.index
                        ));
                    }
                }
                TaskStep::Evicted(_)
                | TaskStep::Exited(_)
                | TaskStep::Died(_)
                | TaskStep::Unassigned => drop(self.placed.remove(task)),
                TaskStep::Started | TaskStep::Notified(_) | TaskStep::Health(_) => {
                    if self.placed.get(task) != incarnation.as_ref() {
                        return Err(format!(
                            "{job}/{} has an event for another placement than its own",
                            task.index
                        ));
                    }
                }
            }
        }
        Ok(())
    }
}
