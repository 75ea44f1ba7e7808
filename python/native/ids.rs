//! The ids by which Python names tasks. They stay the same while a trace on disk is renumbered from stretch to stretch.

use std::sync::Mutex;

use cell::{JobId, TaskId};
use pyo3::prelude::*;
use traces::history::History;

use crate::judge::lock;
use crate::machines::array;

/// Marks ids, so that a position is never taken for one.
const ID_MARK: i64 = 1 << 62;

/// The position in the whole trace of each job of the present stretch, ascending. It is empty unless the trace is on disk.
#[derive(Debug, Default)]
pub(crate) struct Ids(Mutex<Vec<u32>>);

impl Ids {
    /// Goes on with the next stretch.
    pub(crate) fn follow(&self, history: &History) {
        *lock(&self.0) = history.positions_in_whole().collect();
    }

    /// Returns the ids of tasks as a numpy array.
    pub(crate) fn of(&self, py: Python<'_>, tasks: &[TaskId]) -> PyResult<Py<PyAny>> {
        let positions = lock(&self.0);
        let id = |task: &TaskId| {
            let job = positions.get(task.job.index()).copied().unwrap_or(task.job.0);
            ID_MARK | i64::from(job) << 32 | i64::from(task.position)
        };
        let ids = tasks.iter().map(id).collect();
        drop(positions);
        array(py, ids)
    }

    /// Returns the task with an id. It is no task of the cell if the id is wrong, or if its job has left the memory.
    pub(crate) fn task(&self, id: i64) -> TaskId {
        let (positions, in_whole) = (lock(&self.0), ((id ^ ID_MARK) >> 32) as u32);
        let job = match positions.is_empty() {
            true => JobId(in_whole),
            false => positions.binary_search(&in_whole).map_or(JobId(u32::MAX), JobId::from_index),
        };
        TaskId { job, position: id as u32 }
    }
}
