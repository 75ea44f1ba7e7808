//! What a search has to know of the last pass in order to correct it. It is noted only under a policy that weighs losses.

use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;

use super::{Entry, JobQueue, Queued};
use crate::queue::Ticket;
use crate::state::snapshot::Snapshot;

/// The notes about the last pass. A job is named by its first task, because a pass may renumber jobs.
#[derive(Debug, Default)]
pub(in crate::queue) struct LastPass {
    /// The jobs that had their turn and did not start.
    failed_jobs: Vec<TaskId>,
    /// The jobs whose failure also decided the turns of all jobs behind them in their class.
    failed_classes: Vec<TaskId>,
    evicted: BTreeMap<TaskId, EvictedRun>,
}

/// A run as it was before its eviction.
#[derive(Clone, Copy, Debug)]
struct EvictedRun {
    ticket: Ticket,
    since_ms: u64,
}

impl LastPass {
    pub(super) fn note_eviction(&mut self, task: TaskId, ticket: Ticket, since_ms: u64) {
        self.evicted.entry(task).or_insert(EvictedRun { ticket, since_ms });
    }
}

impl JobQueue {
    /// Lets time pass, and forgets the last pass.
    pub(crate) fn begin_pass(&mut self, now_ms: u64) {
        self.advance(now_ms);
        self.last_pass = LastPass::default();
    }

    pub(in crate::queue) fn note_failed_start(&mut self, job: Queued) {
        if self.objective.is_some() {
            self.last_pass.failed_jobs.push(self.entry(job).tasks[0]);
        }
    }

    pub(in crate::queue) fn note_failed_class(&mut self, job: Queued) {
        if self.objective.is_some() {
            self.last_pass.failed_classes.push(self.entry(job).tasks[0]);
        }
    }

    /// Returns the tasks of each job that had its turn in the last pass and still waits, in the order of their turns.
    pub(crate) fn passed_over(&self) -> Vec<Vec<TaskId>> {
        let waiting_job = |task: &TaskId| {
            let entry = self.entry(self.members.get(task)?.entry?);
            entry.started_ms.is_none().then_some(entry)
        };
        let class_of = |Entry { ticket, level, user, shape, .. }: &Entry| {
            self.levels.get(level)?.classes.get(&(
                ticket.left_ms,
                *user,
                ticket.account,
                shape.clone(),
            ))
        };
        let jobs =
            self.last_pass.failed_jobs.iter().filter_map(waiting_job).map(|entry| entry.turn);
        let classes =
            self.last_pass.failed_classes.iter().filter_map(waiting_job).filter_map(class_of);
        let turns: BTreeSet<_> = jobs.chain(classes.flatten().copied()).collect();
        turns.into_iter().map(|(.., job)| self.entry(job).tasks.clone()).collect()
    }

    /// Lets a task wait again that the last pass has started.
    pub(crate) fn take_back_start(&mut self, task: TaskId) {
        if let Some(ticket) = self.forget(task) {
            self.enqueue(task, ticket);
        }
    }

    /// Lets a task run on that the last pass has evicted. It must have its old place in the snapshot again.
    pub(crate) fn take_back_eviction(&mut self, snapshot: &Snapshot<'_>, task: TaskId) {
        if let Some(EvictedRun { ticket, since_ms }) = self.last_pass.evicted.remove(&task)
            && let Some(Ticket { mark, .. }) = self.forget(task)
        {
            self.adopt(snapshot, task, Ticket { mark, ..ticket }, since_ms);
        }
    }
}
