//! The limits that an operator sets for jobs: their time, grace period, priority, and shares of GPUs.
//!
//! A job that is there already keeps what it has, so a new limit ends nothing. It only cannot go further beyond it.

use crate::container::{ARGUMENT_BYTES_MAX, COMMAND_COUNT_MAX, PARTS_COUNT_MAX, in_range};
use crate::job::JobKind;
use crate::live::State;
use crate::live::charge::band_of;
use crate::live::script::SCRIPT_VARIABLE_COUNT;
use crate::spec::{JobSpec, RestartPolicy, SpecError};

/// Number of the variables by which the tasks of a gang find each other.
const GANG_VARIABLE_COUNT: usize = 5;

/// Returns whether the cell's time limits are meant for a job.
fn needs_time_limit(spec: &JobSpec, kind: JobKind) -> bool {
    kind == JobKind::Job
        && !band_of(spec).is_prod()
        && spec.run.restart != RestartPolicy::Always
        && !spec.run.every_machine
}

fn has_gpu_share(spec: &JobSpec) -> bool {
    let mut limits = spec.tasks.iter().filter_map(|it| it.limit.as_ref()).chain([&spec.limit]);
    limits.any(|limit| limit.gpu.is_some_and(|gpu| gpu.milli < 1000))
}

/// Checks that a job leaves room for the variables that the master adds. A borglet would refuse the whole message, with the
/// tasks of all other users.
fn check_variables(spec: &JobSpec) -> Result<(), SpecError> {
    let run = spec.run.extended();
    let paths = [run.working_directory, run.output, run.error_output].into_iter().flatten().count();
    let of_script = if run.script.is_some() { SCRIPT_VARIABLE_COUNT } else { 0 };
    let most =
        PARTS_COUNT_MAX - paths - of_script - if spec.run.gang { GANG_VARIABLE_COUNT } else { 0 };
    let count = spec.container.as_ref().map_or(0, |it| it.env.len());
    in_range("container.env", count as u64, 0, most as u64)
}

/// Checks that a command fits into the message to a borglet, for the same reason.
fn check_command(command: &[String]) -> Result<(), SpecError> {
    if command.len() > COMMAND_COUNT_MAX {
        let problem = format!("has {} words, and may have {COMMAND_COUNT_MAX}", command.len());
        return Err(SpecError::new("run.command", problem));
    }
    let Some(at) = command.iter().position(|word| word.len() > ARGUMENT_BYTES_MAX) else {
        return Ok(());
    };
    let problem = format!("has {} bytes, and may have {ARGUMENT_BYTES_MAX}", command[at].len());
    Err(SpecError::new(format!("run.command[{at}]"), problem))
}

impl State {
    /// Returns the time limit that the cell gives a job which states none.
    pub(super) fn default_time_limit(&self, spec: &JobSpec, kind: JobKind) -> Option<u32> {
        let is_wanted = spec.run.time_limit_seconds.is_none() && needs_time_limit(spec, kind);
        self.extended.settings.time_limit_default().filter(|_| is_wanted && self.has_rules_4())
    }

    /// Checks a spec against the cell's limits. `present` is the one that it replaces.
    pub(super) fn check_cell_limits(
        &self,
        spec: &JobSpec,
        kind: JobKind,
        present: Option<&JobSpec>,
    ) -> Result<(), SpecError> {
        if !self.has_rules_4() {
            return Ok(());
        }
        check_variables(spec)?;
        check_command(&spec.run.command)?;
        let settings = &self.extended.settings;
        let check = |field: &str, setting: &str, most: u32, of: &dyn Fn(&JobSpec) -> u32| {
            if of(spec) <= most || present.is_some_and(|it| of(spec) <= of(it)) {
                return Ok(());
            }
            let problem =
                format!("this cell allows {most} at most; see `{setting}` in `borgcfg settings`");
            Err(SpecError::new(field, problem))
        };
        let priority_max = settings.priority_max_of(&spec.user).into();
        check("priority", "priority_max", priority_max, &|it| it.priority.into())?;
        let grace = |it: &JobSpec| it.run.grace_seconds + it.run.drain_seconds.unwrap_or(0);
        let is_by_drain = spec.run.grace_seconds <= settings.grace_max_seconds;
        let field = if is_by_drain { "run.drain_seconds" } else { "run.grace_seconds" };
        check(field, "grace_max_seconds", settings.grace_max_seconds, &grace)?;
        if settings.time_limit_max_seconds > 0 {
            let lasts = |it: &JobSpec| match needs_time_limit(it, kind) {
                true => it.run.time_limit_seconds.unwrap_or(u32::MAX),
                false => 0,
            };
            check(
                "run.time_limit_seconds",
                "time_limit_max_seconds",
                settings.time_limit_max_seconds,
                &lasts,
            )?;
        }
        if !settings.gpu_shares && has_gpu_share(spec) && !present.is_some_and(has_gpu_share) {
            let problem =
                "this cell gives out whole GPUs only; see `gpu_shares` in `borgcfg settings`";
            return Err(SpecError::new("limit.gpu.milli", problem));
        }
        let grows = present.is_none_or(|it| spec.count > it.count);
        if settings.services_queue && kind == JobKind::AllocSet && grows && !band_of(spec).is_prod()
        {
            let problem = "allocs cannot wait in the batch queue, so this cell has none below production; see \
                           `services_queue` in `borgcfg settings`";
            return Err(SpecError::new("priority", problem));
        }
        Ok(())
    }
}
