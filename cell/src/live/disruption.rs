//! Remaining disruption limits of jobs, while a list of tasks to be disrupted is put together.

use std::collections::BTreeMap;

use super::State;
use crate::id::{JobId, TaskId};

/// Counts tasks against the disruption limits of their jobs. An alloc takes the tasks in it along,
/// and each of them counts for its own job.
#[derive(Debug)]
pub struct DisruptionsLeft<'a> {
    state: &'a State,
    taken: BTreeMap<JobId, u32>,
}

impl<'a> DisruptionsLeft<'a> {
    /// Starts with what the state has left of each limit.
    #[must_use]
    pub const fn new(state: &'a State) -> Self {
        Self { state, taken: BTreeMap::new() }
    }

    /// Counts one more task, and returns whether its job and the jobs of the tasks in it can bear
    /// that. If not, nothing is counted.
    pub fn take(&mut self, task: TaskId) -> bool {
        self.take_but(task, |_| false)
    }

    /// Does the same as [`Self::take`], and lets the jobs that `yields` names bear anything.
    pub(super) fn take_but(&mut self, task: TaskId, yields: impl Fn(JobId) -> bool) -> bool {
        let inside = self.state.envelopes.get(&task).into_iter().flat_map(|it| &it.tasks);
        // A task that is already disrupted is already counted.
        let is_there = |id: &&TaskId| !self.state.record(**id).is_disrupted;
        let mut more: BTreeMap<JobId, u32> = BTreeMap::new();
        for id in std::iter::once(&task).chain(inside.filter(is_there)) {
            *more.entry(id.job).or_default() += 1;
        }
        let bears = |(job, count): (&JobId, &u32)| {
            let taken = self.taken.get(job).copied().unwrap_or(0);
            yields(*job)
                || self.state.disruptions_left(*job).is_none_or(|left| taken + count <= left)
        };
        if !more.iter().all(bears) {
            return false;
        }
        for (job, count) in more {
            *self.taken.entry(job).or_default() += count;
        }
        true
    }
}
