//! Running batch scripts: their identity, their nodes, and the variables that only the master can give them.

use serde::{Deserialize, Serialize};

use super::queue::has_finished;
use super::view::script::{ArrayIds, RunNames, job_number, script_file};
use super::{AfterStop, JobRecord, KEY_CHAR_COUNT, Phase, State, TaskRecord};
use crate::borglet::{Incarnation, PATH_VARIABLES, TaskKey};
use crate::id::TaskId;
use crate::spec::SpecError;
use crate::spec::script::{ScriptSpec, has_step_nodes};

/// Variable with the nodes of a batch script, as `NAME=ADDRESS` with blanks in between.
pub const NODES_VARIABLE: &str = "BORG_NODES";

/// Variable with a batch script's time limit, which may be the cell's default.
pub const TIME_LIMIT_VARIABLE: &str = "BORG_TIME_LIMIT_SECONDS";

/// Maximum number of variables in [`State::script_variables`].
pub(super) const SCRIPT_VARIABLE_COUNT: usize = 7;

/// Longest value of [`NODES_VARIABLE`]. Linux refuses to start a program that has a variable of 128 KiB.
const NODES_BYTES_MAX: usize = 120 << 10;

/// One run of a batch script on one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptRun {
    /// The task.
    pub task: TaskKey,
    /// The placement of the task.
    pub incarnation: Incarnation,
}

/// Where a node accepts job steps from the other nodes of its job. Nothing in it is secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepEndpoint {
    /// The TCP port.
    pub port: u16,
    /// The public key with which the node authenticates itself.
    pub key: String,
}

impl StepEndpoint {
    pub(super) fn check(&self) -> Result<(), SpecError> {
        match self.key.len() {
            KEY_CHAR_COUNT => Ok(()),
            _ => Err(SpecError::new("key", format!("a key has {KEY_CHAR_COUNT} characters"))),
        }
    }
}

impl JobRecord {
    /// Returns whether the job's script has finished on its first node, so that the other nodes have nothing left to do.
    pub(super) fn has_finished_script(&self) -> bool {
        self.spec.count > 0
            && self.tasks.first().is_some_and(has_finished)
            && has_step_nodes(&self.spec)
    }

    /// Returns whether the other nodes of a finished script are to be stopped. They are not if the owner has asked for
    /// another run in the meantime.
    pub(super) fn has_released_its_nodes(&self) -> bool {
        let is_to_run_again = |task: &TaskRecord| {
            matches!(
                task.phase,
                Phase::Waiting { after: None, .. }
                    | Phase::Stopping { then: AfterStop::Requeue(_), .. }
            )
        };
        self.has_finished_script() && !self.tasks.iter().any(is_to_run_again)
    }
}

impl TaskRecord {
    /// Returns where the present run accepts job steps.
    pub(super) fn step_endpoint(&self) -> Option<&StepEndpoint> {
        let (incarnation, endpoint) = self.past.as_ref()?.step_endpoint.as_ref()?;
        matches!(self.phase, Phase::Running { place, .. } if place.incarnation == *incarnation)
            .then_some(endpoint)
    }
}

impl State {
    /// Returns the task of a batch script, as long as this run of it has not ended.
    #[must_use]
    pub fn script_task(&self, run: ScriptRun) -> Option<TaskId> {
        let id = self.task_id(run.task)?;
        let (Phase::Running { place, .. } | Phase::Stopping { place, .. }) = self.record(id).phase
        else {
            return None;
        };
        let is_script = self.job_at(id.job).spec.run.extended().script.is_some();
        (is_script && place.incarnation == run.incarnation).then_some(id)
    }

    /// Returns whether a job's owner was revoked after the job had been submitted. Its script must then not prolong the
    /// owner's stay in the cell.
    #[must_use]
    pub fn is_of_revoked_owner(&self, job: &JobRecord) -> bool {
        self.extended.revoked_below.get(&job.spec.user).is_some_and(|&number| job.uid < number)
    }

    /// Returns the variables of a placed task of a batch script that depend on the state of the cell.
    #[must_use]
    pub fn script_variables(&self, id: TaskId, script: &ScriptSpec) -> Vec<(&'static str, String)> {
        let job = self.job_at(id.job);
        let spec = &job.spec;
        let machine =
            self.record(id).phase.place().map(|place| &*self.cell.machine(place.machine).name);
        let names = RunNames { job: job.uid, index: Some(id.position), machine };
        let file = |pattern: &String| script_file(pattern, spec, script, names);
        let first_node = if spec.run.gang { TaskId { position: 0, ..id } } else { id };
        let restart_count = self.record(first_node).past.as_ref().map_or(0, |past| past.run_count);
        let [_, output_variable, error_variable] = PATH_VARIABLES;
        let variables: [_; SCRIPT_VARIABLE_COUNT] = [
            ("SLURM_JOB_ID", Some(job_number(job.uid, script, id.position).to_string())),
            ("SLURM_ARRAY_TASK_ID", ArrayIds::of(spec).get(id.position).map(|id| id.to_string())),
            ("SLURM_RESTART_COUNT", (restart_count > 0).then(|| restart_count.to_string())),
            (TIME_LIMIT_VARIABLE, spec.run.time_limit_seconds.map(|seconds| seconds.to_string())),
            (NODES_VARIABLE, self.script_nodes(id)),
            (output_variable, Some(file(&script.output))),
            (error_variable, script.error_output.as_ref().map(file)),
        ];
        variables.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// Returns the value of [`NODES_VARIABLE`]; `None` if it would be too long.
    fn script_nodes(&self, id: TaskId) -> Option<String> {
        let job = self.job_at(id.job);
        let positions =
            if job.spec.run.gang { 0..job.spec.count } else { id.position..id.position + 1 };
        let mut nodes = Vec::new();
        for position in positions {
            let task = self.record(TaskId { position, ..id });
            // A copy of the script on another node may have finished already.
            let machine = task
                .phase
                .place()
                .map(|place| place.machine)
                .or(task.last_run().map(|run| run.machine))?;
            let address = self.machine_at(machine).task_address();
            nodes.push(format!("{}={address}", self.cell.machine(machine).name));
        }
        Some(nodes.join(" "))
            .filter(|list| list.len() <= NODES_BYTES_MAX && !list.contains(char::is_control))
    }
}
