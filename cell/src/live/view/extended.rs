//! What the closed views of tasks and machines have no fields for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Answer;
use super::cause::Cause;
use super::script::{ArrayIds, job_number};
use crate::borglet::{ExitCause, Incarnation};
use crate::constraint::Attributes;
use crate::id::TaskId;
use crate::live::closure::Closure;
use crate::live::script::StepEndpoint;
use crate::live::{DeathCause, Phase, State};
use crate::machine::Machine;

/// The latest run of a task that has ended, as users see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRunStatus {
    /// The number of the placement.
    pub incarnation: Incarnation,
    /// Name of the machine.
    pub machine: String,
    /// Why the run ended, such as `exit-code` or `reboot`.
    pub cause: String,
    /// Whose cause that is: `task` or `cell`.
    pub caused_by: String,
    /// Time for which the program ran, in milliseconds.
    pub run_time_ms: Option<u64>,
    /// Highest memory usage, in bytes.
    pub peak_ram_bytes: Option<u64>,
}

/// Additions to the status of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExtendedTaskStatus {
    /// The cause that the status's `last_cause` describes. A master before version 0.6 sends none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_cause_details: Option<Cause>,
    /// The latest run that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<LastRunStatus>,
    /// The task's id in a Slurm job array.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub array_id: Option<u32>,
    /// The job number of a task of a Slurm job array.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_number: Option<u64>,
    /// The exit code with which the task has failed for good.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Where the task accepts job steps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_endpoint: Option<StepEndpoint>,
}

/// Additions to the items of an [`Answer`], by the items' names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExtendedAnswer {
    /// Additions to tasks.
    pub tasks: BTreeMap<String, ExtendedTaskStatus>,
    /// The machines that are closed or on trial.
    pub closures: BTreeMap<String, Closure>,
    /// The attributes of machines that batch scripts can ask for: partitions, features and types.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, Attributes>,
}

fn is_label(attribute: &str) -> bool {
    attribute == "partition"
        || attribute.starts_with("partition/")
        || attribute.starts_with("feature/")
        || Machine::TYPE_ATTRIBUTES.contains(&attribute)
}

const fn exit_code(phase: &Phase) -> Option<i32> {
    if let Phase::Dead { cause: DeathCause::Failed(ExitCause::Failed { code }), .. } = phase {
        Some(*code)
    } else {
        None
    }
}

impl State {
    /// Returns the latest run of a task that has ended.
    #[doc(hidden)]
    #[must_use]
    pub fn last_run_status(&self, id: TaskId) -> Option<LastRunStatus> {
        let run = self.record(id).last_run()?;
        Some(LastRunStatus {
            incarnation: run.incarnation,
            machine: self.cell.machine(run.machine).name.clone(),
            cause: run.cause.name(),
            caused_by: if run.cause.is_of_cell() { "cell" } else { "task" }.to_owned(),
            run_time_ms: run.ran_ms,
            peak_ram_bytes: run.peak_ram_bytes,
        })
    }

    /// Returns the additions to an answer of this state.
    #[doc(hidden)]
    #[must_use]
    pub fn extend_answer(&self, answer: &Answer) -> ExtendedAnswer {
        let mut extended = ExtendedAnswer::default();
        if let Answer::Tasks(page) = answer {
            let mut arrays = BTreeMap::new();
            for task in &page.items {
                let Some(id) = self.task_named(&task.name) else { continue };
                let job = self.job_at(id.job);
                let (array, script) = arrays.entry(id.job).or_insert_with(|| {
                    let script = job.spec.run.extended().script;
                    (ArrayIds::of(&job.spec), script.filter(|script| script.array_size.is_some()))
                });
                let status = ExtendedTaskStatus {
                    last_cause_details: self.last_cause(id).map(|last| last.cause.shortened()),
                    last_run: self.last_run_status(id),
                    array_id: array.get(id.position),
                    job_number: script
                        .as_ref()
                        .map(|script| job_number(job.uid, script, id.position)),
                    exit_code: exit_code(&self.record(id).phase),
                    step_endpoint: self.record(id).step_endpoint().cloned(),
                };
                if status != ExtendedTaskStatus::default() {
                    extended.tasks.insert(task.name.clone(), status);
                }
            }
        } else if let Answer::Machines(page) = answer {
            for machine in &page.items {
                let Some(id) = self.machine(&machine.name) else { continue };
                let mut labels = self.cell.machine(id).attributes.clone();
                labels.retain(|attribute, _| is_label(attribute));
                if !labels.is_empty() {
                    extended.labels.insert(machine.name.clone(), labels);
                }
                if let Some(closure) = self.closure(id) {
                    extended.closures.insert(machine.name.clone(), closure.clone());
                }
            }
        }
        extended
    }
}
