//! What the master has to know about a job that runs a Slurm batch script.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::run::PATH_BYTES_MAX;
use super::{JOB_TASK_COUNT_MAX, JobSpec, RestartPolicy, SpecError};

/// Maximum size of a script's `container` as JSON. The message to a borglet has room for 1 MiB, and the master adds the
/// list of nodes and the file names.
const CONTAINER_BYTES_MAX: usize = 640 << 10;

/// Properties of a job that runs a batch script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScriptSpec {
    /// The tasks of a gang in which the script runs.
    pub runs_on: ScriptOn,
    /// Number of processes that `srun` starts by default, on all nodes together.
    pub process_count: u32,
    /// Number of job numbers that are reserved for the tasks of a job array. By default, the job is not an array.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub array_size: Option<u32>,
    /// Name of the output file, with Slurm's placeholders such as `%j`.
    pub output: String,
    /// Name of the file for standard error. By default, standard error goes to the output file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_output: Option<String>,
    /// Whether the job's limit is all cores of its machines, of which the cell then lends none to other tasks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exclusive: bool,
}

/// The nodes on which a batch script runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ScriptOn {
    /// The first node only. The other nodes run its job steps, and finish when the script has finished.
    First,
    /// Every node.
    Each,
}

impl ScriptSpec {
    /// Checks these fields against the rest of their job.
    pub(super) fn check(&self, spec: &JobSpec) -> Result<(), SpecError> {
        let refuse = |problem: String| Err(SpecError::new("run.script", problem));
        let (run, extended) = (&spec.run, spec.run.extended());
        if run.restart != RestartPolicy::Never || extended.working_directory.is_none() {
            return refuse("needs `restart: never` and `run.working_directory`".to_owned());
        }
        let conflicts = [
            ("`run.schedule`", run.schedule.is_some()),
            ("`run.every_machine`", run.every_machine),
            ("`run.gang_min`", run.gang_min.is_some()),
            ("`run.output`", extended.output.is_some()),
            ("`run.error_output`", extended.error_output.is_some()),
            ("`run.gang` if it is an array", run.gang && self.array_size.is_some()),
        ];
        if let Some((other, _)) = conflicts.iter().find(|(_, is_there)| *is_there) {
            return refuse(format!("does not go with {other}"));
        }
        if self.array_size.is_some_and(|size| size > JOB_TASK_COUNT_MAX) {
            return refuse(format!("an array has at most {JOB_TASK_COUNT_MAX} tasks"));
        }
        for name in self.error_output.iter().chain([&self.output]) {
            if name.is_empty() || name.len() > PATH_BYTES_MAX || name.contains('\0') {
                return refuse(format!("a file name has 1 to {PATH_BYTES_MAX} bytes, and no NUL"));
            }
        }
        if serde_json::to_vec(&spec.container).is_ok_and(|json| json.len() > CONTAINER_BYTES_MAX) {
            let problem = format!("a batch script has at most {} KiB", CONTAINER_BYTES_MAX >> 10);
            return Err(SpecError::new("container.env", problem));
        }
        Ok(())
    }
}

/// Returns whether a job is a gang whose script runs only in its first task.
#[must_use]
pub fn has_step_nodes(spec: &JobSpec) -> bool {
    spec.run.gang
        && spec.run.extended().script.is_some_and(|script| script.runs_on == ScriptOn::First)
}
