//! The part of a session that asks the policy: its view of the cell, and the queue of single tasks.

use std::collections::BTreeMap;

use cell::TaskId;

use super::Step;
use crate::kube_pass;
use crate::pass::{self, AnyPass, Decisions, PassOptions};
use crate::policy::Base;
use crate::state::snapshot::Snapshot;
use crate::unlimited::Unlimited;

/// A policy at work. Its methods do the same as those of [`Session`](super::Session), without the batch queue.
pub(crate) enum Placer<'a, 'c> {
    Borg(Box<Standing<'a, 'c>>),
    Kube(Box<kube_pass::standing::Standing<'c>>),
    External(Box<kube_pass::driver::Driver<'c>>),
    Unlimited(Box<Unlimited<'c>>),
}

impl<'a, 'c: 'a> Placer<'a, 'c> {
    pub(super) fn new(snapshot: Snapshot<'c>, options: &'a PassOptions<'a>) -> Self {
        match &options.policy.base {
            Base::Kube(profile) => match &options.policy.external {
                Some(external) => Self::External(Box::new(kube_pass::driver::Driver::new(
                    external, profile, snapshot, options,
                ))),
                None => Self::Kube(Box::new(kube_pass::standing::Standing::new(
                    profile, snapshot, options,
                ))),
            },
            Base::Hybrid | Base::BestFit | Base::EPvm | Base::Peer(_) | Base::Own(_) => {
                Self::Borg(Box::new(Standing {
                    pass: pass::begin(snapshot, options),
                    waiting: BTreeMap::new(),
                    turn_of: BTreeMap::new(),
                    turn_count: 0,
                    restores_shuffle: false,
                    requeues: true,
                    has_backlog: None,
                }))
            }
        }
    }
}

impl<'c> Placer<'_, 'c> {
    /// Leaves victims to the caller, who knows in which queue they wait.
    pub(super) fn keep_victims_out(&mut self) {
        match self {
            Self::Borg(standing) => {
                standing.pass.keep_victims_out();
                standing.requeues = false;
                standing.has_backlog = standing.has_backlog.map(|_| false);
            }
            Self::Kube(standing) => standing.keep_victims_out(),
            Self::External(driver) => driver.refuse_batch_queue(),
            Self::Unlimited(_) => {}
        }
    }

    pub(crate) fn snapshot(&self) -> &Snapshot<'c> {
        match self {
            Self::Borg(standing) => standing.pass.snapshot(),
            Self::Kube(standing) => standing.snapshot(),
            Self::External(driver) => driver.snapshot(),
            Self::Unlimited(unlimited) => &unlimited.snapshot,
        }
    }

    pub(crate) fn submit(&mut self, task: TaskId, now_ms: u64) {
        match self {
            Self::Borg(standing) => standing.submit(task),
            Self::Kube(standing) => standing.submit(task, now_ms),
            Self::External(driver) => driver.submit(task),
            Self::Unlimited(unlimited) => unlimited.submit(task),
        }
    }

    pub(super) fn withdraw(&mut self, task: TaskId) {
        match self {
            Self::Borg(standing) => standing.withdraw(task),
            Self::Kube(standing) => standing.withdraw(task),
            Self::External(driver) => driver.withdraw(task),
            Self::Unlimited(unlimited) => unlimited.withdraw(task),
        }
    }

    pub(crate) fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        match self {
            Self::Borg(standing) => standing.pass.put(task, row, devices),
            Self::Kube(standing) => standing.put(task, row, devices, now_ms),
            Self::External(driver) => driver.put(task, row, devices),
            Self::Unlimited(unlimited) => unlimited.snapshot.place_recorded(task, row, devices),
        }
    }

    pub(crate) fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        match self {
            Self::Borg(standing) => standing.pass.take(task),
            Self::Kube(standing) => standing.remove(task),
            Self::External(driver) => driver.remove(task),
            Self::Unlimited(unlimited) => unlimited.snapshot.remove(task),
        }
    }

    pub(crate) fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        match self {
            Self::Borg(standing) => standing.pass.set_open(row, is_open),
            Self::Kube(standing) => standing.set_open(row, is_open, now_ms),
            Self::External(driver) => driver.set_open(row, is_open),
            Self::Unlimited(unlimited) if is_open => unlimited.snapshot.open(row),
            Self::Unlimited(unlimited) => unlimited.snapshot.close(row),
        }
    }

    pub(super) fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        match self {
            Self::Borg(standing) => standing.pass(),
            Self::Kube(standing) => standing.pass(now_ms),
            Self::External(driver) => driver.pass(),
            Self::Unlimited(unlimited) => unlimited.pass(),
        }
    }

    /// Begins a pass of the batch queue, in which all evictions together stay within the disruption budgets.
    pub(crate) fn renew_budgets(&mut self) {
        if let Self::Borg(standing) = self {
            standing.stand();
            standing.pass.renew_budgets();
        }
    }

    /// Lets the policy place a task that is not in its queue, and returns the row.
    pub(crate) fn place(
        &mut self,
        task: TaskId,
        preempts: bool,
        now_ms: u64,
        victims: &mut Vec<TaskId>,
    ) -> Option<usize> {
        match self {
            Self::Borg(standing) => standing.pass.place_one(task, preempts, victims),
            Self::Kube(standing) => standing.place_one(task, preempts, now_ms, victims),
            Self::External(_) => None,
            Self::Unlimited(_) => unreachable!("nothing queues where there is always room"),
        }
    }
}

/// A standing pass with its queue.
pub(crate) struct Standing<'a, 'c> {
    pub pass: Box<dyn AnyPass<'c> + 'a>,
    /// Waiting tasks in the order in which they began to wait.
    pub waiting: BTreeMap<u64, TaskId>,
    /// Keys of `waiting`.
    turn_of: BTreeMap<TaskId, u64>,
    turn_count: u64,
    pub restores_shuffle: bool,
    /// Whether victims join the queue.
    requeues: bool,
    /// Whether the pass keeps the queue too; `None` before the first pass.
    has_backlog: Option<bool>,
}

impl Standing<'_, '_> {
    fn submit(&mut self, task: TaskId) {
        self.turn_count += 1;
        self.waiting.insert(self.turn_count, task);
        self.turn_of.insert(task, self.turn_count);
        if self.has_backlog == Some(true) {
            self.pass.set_waiting(self.turn_count, task, true);
        }
    }

    fn withdraw(&mut self, task: TaskId) {
        let turn = self.turn_of.remove(&task).expect("the task is in the queue");
        self.waiting.remove(&turn);
        if self.has_backlog == Some(true) {
            self.pass.set_waiting(turn, task, false);
        }
    }

    /// Prepares the pass for its first decision, and returns whether it keeps the queue.
    pub(super) fn stand(&mut self) -> bool {
        *self.has_backlog.get_or_insert_with(|| {
            let has_backlog = self.pass.stand(self.restores_shuffle);
            for (&turn, &task) in self.waiting.iter().filter(|_| has_backlog) {
                self.pass.set_waiting(turn, task, true);
            }
            has_backlog
        })
    }

    fn pass(&mut self) -> Vec<Step> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let has_backlog = self.stand();
        let queue: Option<Vec<TaskId>> =
            (!has_backlog).then(|| self.waiting.values().copied().collect());
        let Decisions { assignments, evicted, .. } = self.pass.decide_again(queue.as_deref());
        let mut steps = Vec::with_capacity(assignments.len() + evicted.len());
        let mut evicted = evicted.into_iter().peekable();
        for (index, assignment) in assignments.into_iter().enumerate() {
            let by = assignment.task;
            while let Some((_, task)) = evicted.next_if(|(for_index, _)| *for_index == index) {
                steps.push(Step::Evicted { task, by });
                if self.requeues {
                    self.submit(task);
                }
            }
            self.withdraw(by);
            steps.push(Step::Placed { task: by, row: assignment.row });
        }
        steps
    }
}
