//! What the kernel carries over a pause, so that the pause changes no decision.
//!
//! Earlier versions stored some of these structs as arrays. JSON reads both, as long as the fields keep their order.

use std::collections::BTreeMap;

use cell::{MachineId, TaskId};
use scheduler::dispatch::{SavedSerial, SavedShared};
use scheduler::own::Event;
use serde::{Deserialize, Serialize};
use traces_model::history::{History, TaskNumber};

use super::Record;
use super::agenda::ExpectedEvent;
use super::machines::SavedMachines;
use super::tasks::Task;
use super::work::WorkCounter;
use crate::pool::Shares;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedKernel {
    pub now_us: u64,
    /// The tasks that have arrived, or that were changed before their arrival.
    pub tasks: Vec<SavedTask>,
    pub machines: SavedMachines,
    pub expected: Vec<ExpectedEvent>,
    pub next_pass_us: Option<u64>,
    pub record: Record,
    /// `None` in the checkpoints of version 0.3 and before.
    pub scheduler: Option<Box<SavedScheduler>>,
    /// The GPU devices of running tasks, one bit each, in the checkpoints without a scheduler.
    pub devices: BTreeMap<TaskNumber, u16>,
    /// The tasks that wait for their decision time.
    pub serial_dispatch: SavedSerial,
    /// The state of Omega's schedulers.
    pub shared_dispatch: SavedShared,
    /// The nodes of the running jobs of a pool of processors.
    pub pool: Shares,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SavedTask {
    pub number: TaskNumber,
    pub task: Task,
}

/// The session, and the order of the kernel's own queues. Tasks have their ids and numbers from before the pause here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedScheduler {
    pub session: scheduler::session::Saved,
    pub stranded: Vec<Stranded>,
    /// The tasks that wait for other jobs, in the order of their arrival within each job.
    pub blocked: Vec<TaskNumber>,
    pub work: Vec<SavedWork>,
    pub numbering: Numbering,
    /// The tasks whose limits have changed. The replay goes on from such a pause at once, so it is never stored.
    #[serde(skip)]
    pub resized: Vec<TaskNumber>,
    /// The events of which the hooks have not heard yet. They are not stored, because the state of the hooks is not either.
    #[serde(skip)]
    pub unheard: Vec<Event>,
}

/// The tasks that are pinned to a machine that is down.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Stranded {
    pub machine: MachineId,
    pub tasks: Vec<TaskNumber>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SavedWork {
    pub number: TaskNumber,
    pub counter: WorkCounter,
}

/// Translates the ids and numbers of tasks from before a pause to their numbers in the next stretch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Numbering {
    /// The old number of each job's first task, and then the count of all tasks.
    pub first_of_job: Vec<TaskNumber>,
    /// The new number of each task, unless it is forgotten; `None` if all tasks have kept their numbers.
    pub new_numbers: Option<Vec<Option<TaskNumber>>>,
}

impl Numbering {
    pub(super) fn unchanged(history: &History) -> Self {
        let mut first_of_job = vec![0];
        let mut task_count = 0;
        for job in history.cell.jobs.iter() {
            task_count += TaskNumber::try_from(job.tasks.len()).expect("each task has a number");
            first_of_job.push(task_count);
        }
        Self { first_of_job, new_numbers: None }
    }

    pub(super) fn of_number(&self, old: TaskNumber) -> Option<TaskNumber> {
        self.new_numbers.as_ref().map_or(Some(old), |numbers| numbers[old as usize])
    }

    pub(super) fn of_id(&self, old: TaskId) -> Option<TaskNumber> {
        self.of_number(self.first_of_job[old.job.index()] + old.position)
    }

    pub(super) fn of_all(&self, old: &[TaskNumber]) -> Vec<TaskNumber> {
        old.iter().filter_map(|&number| self.of_number(number)).collect()
    }

    fn renumber(&mut self, new: &impl Fn(TaskNumber) -> Option<TaskNumber>) {
        let task_count = self.first_of_job.last().copied().unwrap_or(0);
        for number in self.new_numbers.get_or_insert_with(|| (0..task_count).map(Some).collect()) {
            *number = number.and_then(new);
        }
    }
}

impl SavedKernel {
    /// Iterates over the tasks of whose events the hooks have not heard yet.
    pub(crate) fn unheard_tasks(&self) -> impl Iterator<Item = TaskNumber> {
        self.scheduler.iter().flat_map(|saved| {
            saved.unheard.iter().filter_map(|event| saved.numbering.of_id(event.task))
        })
    }

    /// Gives all tasks the numbers of the next stretch. Tasks without a new number are forgotten.
    pub(crate) fn renumber(&mut self, new: &impl Fn(TaskNumber) -> Option<TaskNumber>) {
        let update =
            |number: &mut TaskNumber| new(*number).map(|new_number| *number = new_number).is_some();
        self.tasks.retain_mut(|saved| update(&mut saved.number) && update(&mut saved.task.version));
        self.expected.retain_mut(|event| update(&mut event.task));
        renumber_keys(&mut self.devices, new);
        renumber_keys(&mut self.pool, new);
        self.serial_dispatch.renumber(new);
        self.shared_dispatch.renumber(new);
        if let Some(scheduler) = &mut self.scheduler {
            scheduler.numbering.renumber(new);
        }
    }
}

fn renumber_keys<T>(
    map: &mut BTreeMap<TaskNumber, T>,
    new: &impl Fn(TaskNumber) -> Option<TaskNumber>,
) {
    *map = std::mem::take(map)
        .into_iter()
        .filter_map(|(task, value)| Some((new(task)?, value)))
        .collect();
}
