//! Tries changes out on a copy of a state, by the code that would carry them out.

use super::Context;
use crate::id::{JobId, TaskId};
use crate::live::outcome::Outcome;
use crate::live::{AfterStop, EvictCause, Op, Phase, State};

/// A copy of a state that changes outside of the log.
#[derive(Debug)]
pub struct TryOut(State);

impl TryOut {
    /// Begins with this state.
    #[must_use]
    pub const fn new(state: State) -> Self {
        Self(state)
    }

    /// Returns the state after the changes so far.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.0
    }

    fn context(&self) -> Context {
        Context::new(self.0.index)
    }

    /// Carries out an operation for a user.
    ///
    /// # Errors
    /// If the cell would reject it.
    pub fn operate(&mut self, user: &str, op: &Op) -> Outcome {
        self.0.operate(&mut self.context(), Some(user), op)
    }

    /// Takes the tasks of a job off their machines that are stopping, or that an update has to restart. Returns
    /// the number of restarts.
    ///
    /// # Panics
    /// If no job has the slot.
    pub fn roll_out(&mut self, slot: JobId) -> u32 {
        let context = &mut self.context();
        let state = &mut self.0;
        let mut count = 0;
        for position in (0..).take(state.job_at(slot).tasks.len()) {
            let id = TaskId { job: slot, position };
            let task = state.record(id);
            if matches!(task.phase, Phase::Running { .. }) && state.job_at(slot).is_outdated(task) {
                state.stop(context, id, AfterStop::Requeue(EvictCause::Updated));
                count += 1;
            }
            state.finish_stop(context, id);
        }
        state.catch_up(context, slot);
        count
    }
}
