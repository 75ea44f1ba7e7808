//! A judge: a score that sees all machines at once, as columns of numbers.

use std::fmt;
use std::sync::Arc;

use cell::{Job, Task, TaskId};

use super::columns::Machines;
use super::{Ask, HostView, RowScore};
use crate::state::snapshot::Snapshot;

/// The way in which a [`Judge`] is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// For each task anew, about all machines on which it fits.
    EachTask,
    /// Once for each class of equal tasks, and then about machines that have changed. The score may
    /// depend on the task's request and on the one machine only.
    EachClass,
    /// For the queue, in parts of at most so many tasks.
    Queue(usize),
}

/// A task that wants a place.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The task.
    pub id: TaskId,
    /// Its job.
    pub job: &'a Job,
    /// The task in its job.
    pub task: &'a Task,
    /// Its request as the accounting charges it.
    pub ask: Ask,
}

/// The situation in which a [`Judge`] is asked.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'a> {
    /// All machines, by their rows.
    pub machines: &'a Machines,
    /// The tasks on them.
    pub snapshot: &'a Snapshot<'a>,
    /// Where the tasks of the question fit.
    pub fitting: Fitting<'a>,
}

/// Tells where the tasks of a question fit now, by their room and by all hard rules.
#[derive(Clone, Copy)]
pub struct Fitting<'a> {
    pub(crate) task_count: usize,
    pub(crate) rows: &'a dyn Fn(usize) -> Vec<u32>,
}

impl Fitting<'_> {
    /// Returns the number of tasks in the question.
    #[must_use]
    pub fn task_count(&self) -> usize {
        self.task_count
    }

    /// Returns the rows on which a task of the question fits, in ascending order.
    ///
    /// # Panics
    /// If the question has no task at this position.
    #[must_use]
    pub fn rows(&self, position: usize) -> Vec<u32> {
        (self.rows)(position)
    }
}

impl fmt::Debug for Fitting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fitting")
    }
}

/// A judge gave no usable answer and has noted why. The pass ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

/// A policy that sees all machines at once.
pub trait Judge: Send + Sync {
    /// Returns how the judge wants to be asked.
    fn asked(&self) -> Asked;

    /// Scores the machines in these rows for a task that fits on each of them. The largest score wins,
    /// and a hash breaks ties. The answer has a finite number for each row.
    ///
    /// # Errors
    /// If there is no such answer.
    fn score(&self, task: Wanted<'_>, rows: &[u32], scene: Scene<'_>) -> Result<Vec<f64>, Stopped>;

    /// Chooses a row for each task of a queue, or none. Only those are carried out that fit when their
    /// turn comes. The answer may be for the first tasks only, at least one: the others come again.
    ///
    /// # Errors
    /// If there is no such answer.
    fn plan(&self, tasks: &[Wanted<'_>], scene: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped>;

    /// Is told when a task did not fit on the row that [`Judge::plan`] chose.
    fn refused(&self, task: Wanted<'_>, row: u32);

    /// Whether a plan depends on the time, so that a task which it holds back has to be offered again although nothing
    /// has happened.
    fn reads_time(&self) -> bool {
        false
    }

    /// Whether [`Judge::rescore`] is called instead of [`Judge::score`].
    fn reads_base(&self) -> bool {
        false
    }

    /// Scores machines, given the base policy's score of each.
    fn rescore(
        &self,
        task: Wanted<'_>,
        rows: &[u32],
        _base: &[f64],
        scene: Scene<'_>,
    ) -> Result<Vec<f64>, Stopped> {
        self.score(task, rows, scene)
    }
}

/// A score that leaves the choice to a judge.
#[derive(Clone)]
pub(crate) struct Judged(pub Arc<dyn Judge>);

impl RowScore for Judged {
    type Columns = ();
    type Class = ();

    fn columns(&self, _host: &HostView) {}

    fn class(&self, _ask: &Ask, _shapes: &[(f64, f64)]) {}

    fn score(&self, _class: &(), _columns: &()) -> f64 {
        0.5
    }

    fn score_wide(&self, _class: &(), _ask: &Ask, _host: &HostView) -> f64 {
        0.5
    }

    const IS_JUDGED: bool = true;

    fn judge(&self) -> Option<Arc<dyn Judge>> {
        Some(Arc::clone(&self.0))
    }
}
