//! Decision time: the scheduler as a single server in front of the policy's queue.
//!
//! It takes the new tasks of one job at a time, by priority and then in the order of arrival, and
//! hands them to the policy when their decision time is over. Further attempts at a task that found
//! no room or was preempted take no time. With several schedulers, `shared_state` takes its place.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cell::{JobId, Priority, TaskId};
use traces::history::TaskNumber;

use super::Engine;
use crate::scenario::DecisionTime;

/// The jobs that wait for a decision.
#[derive(Debug, Default)]
pub(super) struct Decider {
    order: BTreeMap<(Reverse<Priority>, u64), JobId>,
    turn_count: u64,
    tasks: BTreeMap<JobId, Vec<TaskNumber>>,
    pub(super) current: Vec<TaskNumber>,
    /// When the current decision ends and the next begins; `None` while idle.
    pub(super) next_at: Option<u64>,
}

impl Decider {
    /// Adds a task to its job, and a new job to the queue.
    pub(super) fn push(&mut self, job: JobId, priority: Priority, task: TaskNumber) {
        let tasks = self.tasks.entry(job).or_default();
        if tasks.is_empty() {
            self.turn_count += 1;
            self.order.insert((Reverse(priority), self.turn_count), job);
        }
        tasks.push(task);
    }

    /// Returns the jobs in their order, each as its first task, with the tasks that wait.
    pub(super) fn undecided(&self) -> Vec<(TaskId, Vec<TaskNumber>)> {
        self.order
            .values()
            .map(|&job| (TaskId { job, position: 0 }, self.tasks[&job].clone()))
            .collect()
    }
}

impl Engine<'_, '_> {
    /// Offers a waiting task to the policy, at once or after its decision time.
    pub(super) fn offer(&mut self, number: TaskNumber) {
        let id = self.id(number);
        let log = self.tasks[number as usize].log;
        if let Some(schedulers) = self.scenario.schedulers
            && !log.is_initial
            && log.started_us.is_none()
        {
            return self.enqueue(number, schedulers);
        }
        let takes_time = self.scenario.decision_time != DecisionTime::default()
            && self.scenario.schedulers.is_none();
        if !takes_time || !self.has_begun {
            self.hand_over(number, self.now_us);
            return self.want_pass();
        }
        self.tasks[number as usize].is_undecided = true;
        self.decider.push(id.job, self.history.cell.job(id.job).priority, number);
        self.decider.next_at.get_or_insert(self.now_us);
    }

    /// Ends the current decision, and begins the next.
    pub(super) fn decide(&mut self) {
        if let Some(schedulers) = self.scenario.schedulers {
            return self.run_schedulers(schedulers);
        }
        for number in std::mem::take(&mut self.decider.current) {
            // A task may have been killed meanwhile.
            if std::mem::take(&mut self.tasks[number as usize].is_undecided) {
                self.hand_over(number, self.now_us);
                self.want_pass();
            }
        }
        let decider = &mut self.decider;
        while decider.current.is_empty()
            && let Some((_, job)) = decider.order.pop_first()
        {
            decider.current = decider.tasks.remove(&job).unwrap_or_default();
            decider.current.retain(|&number| self.tasks[number as usize].is_undecided);
        }
        let DecisionTime { job_us, task_us } = self.scenario.decision_time;
        let count = decider.current.len() as u64;
        decider.next_at = (count > 0).then(|| self.now_us + job_us + task_us * count);
    }
}
