//! Adapters for what a release has made public. Nothing inside uses them.

use std::ops::Deref;

use cell::{Bytes, MilliCpu, TaskId};
use scheduler::queue::Ticket;
use scheduler::{Assignment, Placement, Step};

use crate::budget::Budget;
use crate::stage::add_search;

/// A session with or without the search. Dereferences to the scheduler's session for reading.
#[derive(Debug)]
pub struct Session<'a, 'c>(scheduler::Session<'a, 'c>);

impl<'a, 'c> Deref for Session<'a, 'c> {
    type Target = scheduler::Session<'a, 'c>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Searches within a budget in each pass. Greedy's plans stand under a Kubernetes policy.
    #[must_use]
    pub fn new(mut greedy: scheduler::Session<'a, 'c>, budget: Budget) -> Self {
        if greedy.reclaims() {
            add_search(&mut greedy, budget, None);
        }
        Self(greedy)
    }

    /// Does the same as [`scheduler::Session::submit`].
    pub fn submit(&mut self, task: TaskId, now_ms: u64) {
        self.0.submit(task, now_ms);
    }

    /// Does the same as [`scheduler::Session::enqueue`].
    pub fn enqueue(&mut self, task: TaskId, ticket: Ticket, since_ms: u64) {
        self.0.enqueue(task, ticket, since_ms);
    }

    /// Does the same as [`scheduler::Session::advance`].
    pub fn advance(&mut self, now_ms: u64) {
        self.0.advance(now_ms);
    }

    /// Does the same as [`scheduler::Session::withdraw`].
    pub fn withdraw(&mut self, task: TaskId) {
        self.0.withdraw(task);
    }

    /// Does the same as [`scheduler::Session::put`].
    pub fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        self.0.put(task, row, devices, now_ms);
    }

    /// Does the same as [`scheduler::Session::remove`].
    pub fn remove(&mut self, task: TaskId) {
        self.0.remove(task);
    }

    /// Does the same as [`scheduler::Session::reserve`].
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        self.0.reserve(task, cpu, ram);
    }

    /// Does the same as [`scheduler::Session::set_open`].
    pub fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        self.0.set_open(row, is_open, now_ms);
    }

    /// Does the same as [`scheduler::Session::plan`], without the search.
    pub fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment> {
        self.0.plan(tasks)
    }

    /// Does the same as [`scheduler::Session::admits`].
    pub fn admits(&mut self, task: TaskId, at: Placement) -> bool {
        self.0.admits(task, at)
    }

    /// Does the same as [`scheduler::Session::pass`].
    pub fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        self.0.pass(now_ms)
    }
}
