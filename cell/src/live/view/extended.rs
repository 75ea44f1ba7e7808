//! What the closed views of tasks and machines have no fields for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Answer;
use super::cause::Cause;
use super::script::{ArrayIds, job_number};
use crate::borglet::{ExitCause, Incarnation};
use crate::constraint::Attributes;
use crate::id::{JobId, MachineId, TaskId};
use crate::live::closure::Closure;
use crate::live::cordon::CordonStatus;
use crate::live::gpu_only::{GPU_ONLY_ATTRIBUTE, NAME_ATTRIBUTE};
use crate::live::script::StepEndpoint;
use crate::live::{DeathCause, Phase, State, Timestamp};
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

/// Additions to the status of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExtendedJobStatus {
    /// Time at which the first of the running tasks reaches the job's time limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_limit_at: Option<Timestamp>,
}

/// The resources that the jobs on every machine take of one machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overhead {
    /// CPU in milli-cores.
    pub cpu_milli: u64,
    /// RAM in bytes.
    pub ram_bytes: u64,
}

/// Additions to the items of an [`Answer`], by the items' names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExtendedAnswer {
    /// Additions to tasks.
    pub tasks: BTreeMap<String, ExtendedTaskStatus>,
    /// Additions to jobs.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<String, ExtendedJobStatus>,
    /// The machines that are closed or on trial.
    pub closures: BTreeMap<String, Closure>,
    /// The drained machines that let tasks finish.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub cordons: BTreeMap<String, CordonStatus>,
    /// The attributes of machines that batch scripts can ask for: names, partitions, features and types.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, Attributes>,
    /// What a job that asks for a whole machine has to leave.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub overheads: BTreeMap<String, Overhead>,
}

impl ExtendedAnswer {
    /// Adds the additions to another page of the same list.
    pub fn extend(&mut self, page: Self) {
        let Self { tasks, jobs, closures, cordons, labels, overheads } = page;
        self.tasks.extend(tasks);
        self.jobs.extend(jobs);
        self.closures.extend(closures);
        self.cordons.extend(cordons);
        self.labels.extend(labels);
        self.overheads.extend(overheads);
    }
}

fn is_label(attribute: &str) -> bool {
    ["partition", NAME_ATTRIBUTE, GPU_ONLY_ATTRIBUTE].contains(&attribute)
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

    /// Returns when the first of a job's running tasks reaches the job's time limit.
    #[must_use]
    pub fn next_time_limit_at(&self, slot: JobId) -> Option<Timestamp> {
        let job = self.job_at(slot);
        job.spec.run.time_limit_seconds.filter(|_| job.ended.is_none())?;
        let ids = (0..).take(job.tasks.len()).map(|position| TaskId { job: slot, position });
        ids.filter_map(|id| self.time_limit_at(id)).min()
    }

    fn overhead(&self, machine: MachineId) -> Overhead {
        let mut overhead = Overhead::default();
        for &(_, id) in self.machine_at(machine).tasks() {
            if self.job_at(id.job).is_on_every_machine() {
                overhead.cpu_milli += self.record(id).limit.cpu.0;
                overhead.ram_bytes += self.record(id).limit.ram.0;
            }
        }
        overhead
    }

    /// Returns the additions to an answer of this state.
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
        } else if let Answer::Jobs(page) = answer {
            for job in &page.items {
                let slot = self.slot_named(&job.name).ok();
                let time_limit_at = slot.and_then(|slot| self.next_time_limit_at(slot));
                if time_limit_at.is_some() {
                    extended.jobs.insert(job.name.clone(), ExtendedJobStatus { time_limit_at });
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
                let overhead = self.overhead(id);
                if overhead != Overhead::default() {
                    extended.overheads.insert(machine.name.clone(), overhead);
                }
                if let Some(cordon) = self.cordon_status(id) {
                    extended.cordons.insert(machine.name.clone(), cordon);
                }
            }
        }
        extended
    }
}
