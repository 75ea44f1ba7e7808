//! Lists of tasks in which each task has its additions, such as its typed cause.

use cell::live::view::cause::Cause;
use cell::live::view::extended::{ExtendedTaskStatus, LastRunStatus};
use cell::live::view::{Filter, TaskStatus};
use client::{Client, Error, ExtendedList};
use serde::Serialize;

use crate::released;

/// Everything that the master says about a task.
#[derive(Debug, Serialize)]
pub(crate) struct TaskReport {
    #[serde(flatten)]
    pub status: TaskStatus,
    #[serde(flatten)]
    pub extended: ExtendedTaskStatus,
}

impl TaskReport {
    fn new(status: TaskStatus, mut extended: ExtendedTaskStatus) -> Self {
        if extended.last_cause_details.is_none() {
            extended.last_cause_details = released::cause_of(&status);
        }
        Self { status, extended }
    }

    /// Returns why the task left its machine, is stopping, has ended, or does not run well.
    pub(crate) const fn cause(&self) -> Option<&Cause> {
        self.extended.last_cause_details.as_ref()
    }

    /// Returns the task's latest run that has ended, unless the task has a machine again.
    pub(crate) fn ended_run(&self) -> Option<&LastRunStatus> {
        self.extended.last_run.as_ref().filter(|_| self.status.machine.is_none())
    }
}

/// The first tasks that match a filter.
#[derive(Debug)]
pub(crate) struct TaskList {
    pub tasks: Vec<TaskReport>,
    /// Whether more tasks match the filter.
    pub has_more: bool,
}

/// Reads up to `count_max` tasks that match a filter.
pub(crate) async fn read(
    client: &mut Client,
    filter: &Filter,
    count_max: usize,
) -> Result<TaskList, Error> {
    let ExtendedList { items, mut extended, has_more } =
        client.list_extended::<TaskStatus>(filter, count_max).await?;
    let report = |status: TaskStatus| {
        let additions = extended.tasks.remove(&status.name).unwrap_or_default();
        TaskReport::new(status, additions)
    };
    Ok(TaskList { tasks: items.into_iter().map(report).collect(), has_more })
}
