//! The state of a replay between two stretches.

use std::collections::BTreeMap;

use cell::{Bytes, MilliCpu};
use scheduler::internal::{SavedSerial, SavedShared};
use serde::{Deserialize, Serialize};
use traces::history::{History, TaskNumber};

use super::carried::Carried;
use super::tasks::{Phase, Task};
use super::{Kernel, Record};
use crate::kernel::agenda::{EventKind, ExpectedEvent};
use crate::pool::{Pool, Shares};

/// A replay between two stretches of its history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Paused {
    pub(super) now_us: u64,
    /// All tasks that have arrived, or were changed before.
    pub(super) tasks: Vec<(TaskNumber, Task)>,
    /// `None` in the checkpoints of `c19999f` and before.
    #[serde(default)]
    pub(super) carried: Option<Box<Carried>>,
    /// GPU devices of running tasks, one bit each; only in those.
    pub(super) devices: BTreeMap<TaskNumber, u16>,
    pub(super) due: Vec<ExpectedEvent>,
    pub(super) pass_at: Option<u64>,
    #[serde(default)]
    pub(super) deciding: SavedSerial,
    #[serde(default)]
    pub(super) shared: SavedShared,
    /// The nodes of the running jobs of a pool.
    #[serde(default)]
    pub(super) nodes: Shares,
    pub(super) is_up: Vec<bool>,
    pub(super) record: Record,
    /// [`crate::Stretches::groups`] at the end of the stretch.
    pub(crate) groups: Vec<[u64; 2]>,
    #[serde(default)]
    pub(crate) baseline: Option<Box<Paused>>,
}

impl Paused {
    /// Returns the time on the trace's clock.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        self.now_us
    }

    /// Returns the latest pause of the replay as submitted, if this is one of an autoscaled replay. This is unstable.
    #[doc(hidden)]
    #[must_use]
    pub fn baseline(&self) -> Option<&Self> {
        self.baseline.as_deref()
    }

    /// Returns the numbers of the tasks that have arrived and not ended for good.
    pub fn alive(&self) -> impl Iterator<Item = TaskNumber> {
        let is_alive = |task: &Task| !matches!(task.phase(), Phase::Absent | Phase::Gone);
        self.tasks.iter().filter(move |(_, task)| is_alive(task)).map(|&(number, _)| number)
    }

    /// Gives all tasks the numbers of the next stretch. Tasks without one are forgotten.
    pub fn renumber(&mut self, new: impl Fn(TaskNumber) -> Option<TaskNumber>) {
        self.tasks.retain_mut(|(number, task)| {
            let numbers = new(*number).zip(new(task.version));
            if let Some(numbers) = numbers {
                (*number, task.version) = numbers;
            }
            numbers.is_some()
        });
        let devices = std::mem::take(&mut self.devices).into_iter();
        self.devices = devices.filter_map(|(task, devices)| Some((new(task)?, devices))).collect();
        let nodes = std::mem::take(&mut self.nodes).into_iter();
        self.nodes = nodes.filter_map(|(task, nodes)| Some((new(task)?, nodes))).collect();
        self.deciding.renumber(&new);
        self.shared.renumber(&new);
        self.carried.iter_mut().for_each(|it| it.renumber(&new));
        self.due.retain_mut(|due| {
            let number = new(due.task);
            due.task = number.unwrap_or(due.task);
            number.is_some()
        });
    }
}

impl Kernel<'_, '_> {
    pub(crate) fn pause(mut self) -> Paused {
        self.session.flush_events();
        self.record.finished =
            self.timeline().map_or(Vec::new(), |mut it| std::mem::take(&mut it.finished));
        let carried = Some(Box::new(self.carry()));
        let (deciding, shared) = self.session.save_dispatch();
        let tasks = self.tasks;
        let is_valid = |due: &ExpectedEvent| {
            due.kind == EventKind::Kill || tasks[due.task].generation == due.generation
        };
        let mut due: Vec<ExpectedEvent> =
            self.agenda.expected().copied().filter(is_valid).collect();
        due.sort_unstable();
        let is_new = |number: TaskNumber, task: &Task| {
            task.phase() == Phase::Absent && task.version == number && !task.is_blocked
        };
        let tasks = (0..)
            .zip(tasks.iter().copied())
            .filter(|(number, task)| !is_new(*number, task))
            .collect();
        let pass_at = self.agenda.next_pass_us();
        let Self { now_us, is_up, record, .. } = self;
        Paused {
            deciding,
            shared,
            nodes: self.pool.map(Pool::save).unwrap_or_default(),
            now_us,
            tasks,
            carried,
            devices: BTreeMap::new(),
            due,
            pass_at,
            is_up,
            record,
            groups: Vec::new(),
            baseline: None,
        }
    }
}

/// Gives the copy of a history the limits that are in force at a pause.
pub(crate) fn write_limits(copy: &mut History, original: &History, paused: &Paused) {
    copy.cell.jobs.clone_from(&original.cell.jobs);
    let ids = original.ids();
    for (_, task) in &paused.tasks {
        let id = ids[task.version as usize];
        let old = original.cell.task(id).limit;
        let new = (MilliCpu(task.load.milli_cpu), Bytes(task.load.bytes));
        // A write copies the job's tasks, which are shared with the original until then.
        if (old.cpu, old.ram) != new {
            let limit = &mut copy.cell.jobs[id.job.index()].tasks[id.position as usize].limit;
            (limit.cpu, limit.ram) = new;
        }
    }
}
