//! Decision time: the scheduler as a single server in front of the policy's queue.
//!
//! It takes the new tasks of one job at a time, by priority and then in the order of arrival, and
//! hands them to the policy when their decision time is over. Further attempts at a task that found
//! no room or was preempted take no time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cell::{Job, JobId, TaskId};
use serde::{Deserialize, Serialize};

use super::{
    Arrival, DecisionTime, Dispatch, Dispatched, Moment, Planner, SavedDispatch, Undecided,
};
use crate::stage::{Renamed, TaskNumber};

/// The jobs that wait for a decision.
#[derive(Debug, Default)]
pub(crate) struct Serial {
    time: DecisionTime,
    order: BTreeMap<(Reverse<u16>, u64), JobId>,
    turn_count: u64,
    tasks: BTreeMap<JobId, Vec<TaskNumber>>,
    current: Vec<TaskNumber>,
    /// When the current decision ends and the next begins; `None` while idle.
    next_at: Option<u64>,
}

/// The same for a pause. Releases up to `c19999f` stored the first two fields as a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedSerial {
    next_at: Option<u64>,
    /// The tasks of the decision in progress.
    pub current: Vec<TaskNumber>,
    /// The jobs in their order: a task that names it, its priority, and the tasks that wait.
    #[serde(default)]
    jobs: Vec<(TaskId, u16, Vec<TaskNumber>)>,
}

impl SavedSerial {
    /// Gives all tasks new numbers, and forgets those without one.
    pub fn renumber(&mut self, new: &dyn Fn(TaskNumber) -> Option<TaskNumber>) {
        for tasks in self.jobs.iter_mut().map(|it| &mut it.2).chain([&mut self.current]) {
            *tasks = tasks.iter().copied().filter_map(new).collect();
        }
    }
}

impl Serial {
    pub(crate) fn new(time: DecisionTime) -> Self {
        Self { time, ..Self::default() }
    }

    /// Adds a task to its job, and a new job to the queue.
    fn push(&mut self, job: JobId, priority: u16, task: TaskNumber) {
        let tasks = self.tasks.entry(job).or_default();
        if tasks.is_empty() {
            self.turn_count += 1;
            self.order.insert((Reverse(priority), self.turn_count), job);
        }
        tasks.push(task);
    }
}

impl Dispatch for Serial {
    fn offer(&mut self, arrival: Arrival, job: &Job, now_us: u64) -> bool {
        self.push(arrival.task.job, job.priority.get(), arrival.number);
        self.next_at.get_or_insert(now_us);
        true
    }

    fn wakes_at_us(&self) -> Option<u64> {
        self.next_at
    }

    fn conclude(&mut self, _: &mut dyn Planner<'_>, _: Moment<'_>) -> Vec<Dispatched> {
        self.current.drain(..).map(Dispatched::Released).collect()
    }

    fn commence(&mut self, _: &mut dyn Planner<'_>, at: Moment<'_>) -> Vec<Dispatched> {
        while self.current.is_empty()
            && let Some((_, job)) = self.order.pop_first()
        {
            self.current = self.tasks.remove(&job).unwrap_or_default();
            self.current.retain(|&number| (at.undecided)(number).is_some());
        }
        let count = self.current.len();
        self.next_at = (count > 0).then(|| at.now_us + self.time.of(count));
        Vec::new()
    }

    fn save(&self) -> SavedDispatch {
        let jobs = self.order.iter().map(|(&(Reverse(priority), _), &job)| {
            (TaskId { job, position: 0 }, priority, self.tasks[&job].clone())
        });
        let (next_at, current) = (self.next_at, self.current.clone());
        (SavedSerial { next_at, current, jobs: jobs.collect() }, Default::default())
    }

    fn restore(&mut self, saved: SavedDispatch, renamed: Renamed<'_>, undecided: Undecided<'_>) {
        (self.next_at, self.current) = (saved.0.next_at, saved.0.current);
        for (one, priority, tasks) in saved.0.jobs {
            for number in tasks {
                let named = renamed(one).or_else(|| undecided(number));
                named.into_iter().for_each(|it| self.push(it.job, priority, number));
            }
        }
    }
}
