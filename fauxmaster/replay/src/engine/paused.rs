//! The state of a replay between two stretches, which is also the content of a checkpoint.

use cell::{Bytes, MilliCpu};
use serde::{Deserialize, Serialize};
use traces_model::history::{History, TaskNumber};

use super::stored::StoredPaused;
use crate::controllers::{self, Refused};
use crate::kernel::saved::{SavedKernel, SavedTask};
use crate::kernel::tasks::Phase;

/// A replay between two stretches of its history.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "StoredPaused")]
pub struct Paused {
    pub(super) kernel: SavedKernel,
    pub(super) controllers: controllers::Saved,
    /// Since when a drain has had no running finite task.
    pub(super) idle_since_us: Option<u64>,
    /// The commands that a controller should not have given.
    pub(super) mistakes: Option<Refused>,
    /// [`Stretches::groups`](crate::Stretches::groups) at the end of the stretch.
    pub(crate) groups: Vec<[u64; 2]>,
    pub(super) baseline: Option<Box<Paused>>,
}

impl Paused {
    /// Returns the time on the trace's clock.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        self.kernel.now_us
    }

    /// Returns the latest pause of the replay as submitted, if this is one of an autoscaled replay.
    #[must_use]
    pub fn baseline(&self) -> Option<&Self> {
        self.baseline.as_deref()
    }

    /// Returns the numbers of the tasks that have arrived and not ended for good.
    pub fn alive(&self) -> impl Iterator<Item = TaskNumber> {
        let is_alive =
            |saved: &&SavedTask| !matches!(saved.task.phase(), Phase::Absent | Phase::Gone);
        self.kernel.tasks.iter().filter(is_alive).map(|saved| saved.number)
    }

    /// Returns the tasks of the last stretch's history that later stretches must have: those that are alive or awaited, and
    /// those of jobs that are not closed.
    #[must_use]
    pub fn needed(&self, history: &History) -> Vec<TaskNumber> {
        let blocked = self
            .kernel
            .tasks
            .iter()
            .filter(|saved| saved.task.is_blocked && saved.task.phase() == Phase::Absent);
        let expected = self.kernel.expected.iter().map(|event| event.task);
        let is_open = |&first: &TaskNumber| {
            self.kernel.record.jobs.open.contains_key(&history.lives[first as usize].key.job)
        };
        let of_open_jobs = history.first_numbers().iter().copied().filter(is_open);
        self.alive()
            .chain(blocked.map(|saved| saved.number))
            .chain(expected)
            .chain(of_open_jobs)
            .chain(self.kernel.unheard_tasks())
            .collect()
    }

    /// Returns [`Stretches::groups`](crate::Stretches::groups) at the end of the stretch.
    #[must_use]
    pub fn groups(&self) -> &[[u64; 2]] {
        &self.groups
    }

    /// Gives all tasks the numbers of the next stretch. Tasks without one are forgotten.
    pub fn renumber(&mut self, new: impl Fn(TaskNumber) -> Option<TaskNumber>) {
        self.kernel.renumber(&new);
    }

    /// Gives the copy of a history the limits that are in force.
    pub(super) fn write_limits(&self, copy: &mut History, original: &History) {
        copy.cell.jobs.clone_from(&original.cell.jobs);
        let ids = original.ids();
        for SavedTask { task, .. } in &self.kernel.tasks {
            let id = ids[task.version as usize];
            // A write copies the job's tasks, which are shared with the original until then.
            if task.limit() != original.cell.task(id).limit.into() {
                let limit = &mut copy.cell.jobs[id.job.index()].tasks[id.position as usize].limit;
                limit.cpu = MilliCpu(task.load.milli_cpu);
                limit.ram = Bytes(task.load.bytes);
            }
        }
    }
}
