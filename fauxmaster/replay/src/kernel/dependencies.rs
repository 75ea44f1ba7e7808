//! Jobs that arrive only when others have ended.

use std::collections::BTreeMap;

use traces::history::{Arrival, TaskNumber};

use super::Kernel;
use super::tasks::Phase;

/// Lookups that follow from the tasks, and are made anew for each stretch. Jobs are named by their ids in the trace.
#[derive(Debug, Default)]
pub(super) struct Dependencies {
    /// For each job that others follow: its tasks that have not ended, and these others.
    awaited: BTreeMap<u64, (u32, Vec<u64>)>,
    /// Tasks that would have arrived by now.
    pub(super) blocked: BTreeMap<u64, Vec<TaskNumber>>,
}

impl Dependencies {
    pub(super) fn blocked_tasks(&self) -> Vec<TaskNumber> {
        self.blocked.values().flatten().copied().collect()
    }

    pub(super) fn order_blocked_tasks(&mut self, order: &[TaskNumber]) {
        let positions: BTreeMap<TaskNumber, usize> = order.iter().copied().zip(0..).collect();
        for tasks in self.blocked.values_mut() {
            tasks.sort_by_key(|task| positions.get(task));
        }
    }
}

impl Kernel<'_, '_> {
    pub(super) fn index_dependencies(&mut self) {
        for (&job, before) in &self.setup.history.dependencies {
            before
                .iter()
                .for_each(|&it| self.dependencies.awaited.entry(it).or_default().1.push(job));
        }
        if self.dependencies.awaited.is_empty() {
            return;
        }
        for ((number, life), task) in (0..).zip(&self.setup.history.lives).zip(self.tasks.iter()) {
            if life.arrival != Arrival::ByUpdate
                && task.phase() != Phase::Gone
                && !self.tasks.is_held(number)
            {
                self.dependencies.awaited.entry(life.key.job).and_modify(|it| it.0 += 1);
            }
            if task.is_blocked {
                self.dependencies.blocked.entry(life.key.job).or_default().push(number);
            }
        }
    }

    fn is_blocked(&self, job: u64) -> bool {
        let mut before = self.setup.history.dependencies.get(&job).into_iter().flatten();
        // The recorded scheduler has obeyed them already, but a log has the submission of a job that was not yet in the queue.
        (!self.setup.scenario.is_recorded
            || !self.setup.history.log.starts.is_empty()
            || self.setup.history.log.has_early_submissions)
            && before.any(|it| self.dependencies.awaited[it].0 > 0)
    }

    /// Submits a task for the first time, now or when the jobs before it have ended.
    pub(super) fn arrive(&mut self, number: TaskNumber) {
        // A task that was killed before it came stays away.
        if self.tasks[number].phase() != Phase::Absent {
            return;
        }
        let job = self.setup.history.lives[number as usize].key.job;
        let is_blocked = self.is_blocked(job);
        if !self.tasks[number].is_blocked {
            self.take_turn(number);
        }
        self.tasks[number].is_blocked = is_blocked;
        match is_blocked {
            true => self.dependencies.blocked.entry(job).or_default().push(number),
            false => self.submit(number),
        }
    }

    /// Follows up the end of a task that does not come back.
    pub(super) fn release_dependents(&mut self, number: TaskNumber) {
        let (job, is_held) =
            (self.setup.history.lives[number as usize].key.job, self.tasks.is_held(number));
        let is_counted =
            !is_held && self.setup.history.lives[number as usize].arrival != Arrival::ByUpdate;
        let Some((left, after)) = self.dependencies.awaited.get_mut(&job).filter(|_| is_counted)
        else {
            return;
        };
        *left = left.saturating_sub(1);
        for job in if *left == 0 { std::mem::take(after) } else { Vec::new() } {
            if !self.is_blocked(job) {
                self.dependencies
                    .blocked
                    .remove(&job)
                    .into_iter()
                    .flatten()
                    .for_each(|task| self.arrive(task));
            }
        }
    }
}
