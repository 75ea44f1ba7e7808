//! How a live cell runs the tasks of a job: restarts, updates, and the times at which they run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extended::run_types;
use super::script::ScriptSpec;
use super::{JOB_TASK_COUNT_MAX, JobSpec, SpecError, check_name, truth};
use crate::job::JobKind;
use crate::queue::Rack;

run_types! {
    /// Settings for running a job's tasks on a live cell. [`RunSpec::extended`] has the newer ones.
    pub struct RunSpec {
        /// The program and its arguments.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub command: Vec<String>,
        /// Whether a task that ended is started again.
        pub restart: RestartPolicy,
        /// Number of failures after which a task is no longer restarted. By default, there is no
        /// limit.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub failures_max: Option<u32>,
        /// Maximum duration of one run of a task in seconds, 1..=31536000. A task that exceeds the
        /// time limit is stopped and fails without a restart. A cron job still runs at its next
        /// scheduled time. By default, there is no time limit.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub time_limit_seconds: Option<u32>,
        /// Whether the tasks form a gang, which starts together or not at all. If one task of a
        /// gang is evicted or fails, the whole gang restarts.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub gang: bool,
        /// Minimum number of tasks with which a gang can start, from 1 to `count`. By default, a
        /// gang needs all of its tasks.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub gang_min: Option<u32>,
        /// Whether placing the whole gang in a single rack is `required` or only `preferred`. By
        /// default, a gang may span any racks.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub gang_rack: Option<Rack>,
        /// Whether a job that exceeds its owner's remaining quota waits instead of being refused. A
        /// job that exceeds the owner's entire quota is admitted task by task, unless the job is a
        /// gang.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub wait_for_quota: bool,
        /// Seconds between SIGTERM and SIGKILL when a task is preempted, updated or killed,
        /// 0..=3600.
        pub grace_seconds: u32,
        /// Seconds for which a task receives no new connections before it gets SIGTERM, 0..=3600.
        /// The delay applies to updates, machine drains and scaling down. By default, there is no
        /// delay.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub drain_seconds: Option<u32>,
        /// Cron schedule of the job. If a task is still running at its next scheduled time, the
        /// task continues and the new run is skipped. If the cell could not start a task on time,
        /// the task runs once to catch up. Without a schedule, the tasks run once, as soon as there
        /// is room.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub schedule: Option<ScheduleSpec>,
        /// Whether the job runs one task on every machine that satisfies its constraints,
        /// regardless of `count`. Tasks are added and removed as machines join and leave the cell.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub every_machine: bool,
        /// Jobs that must finish successfully before this job's tasks may start (Borg §2.3).
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub start_after: Vec<String>,
        /// Maximum number of tasks that may be unavailable at once during a rolling update, at
        /// least 1. Updates also respect `max_disrupted`.
        #[serde(alias = "max_unavailable")]
        pub update_max_down: u32,
        /// Number of extra tasks that a rolling update starts before it stops an equal number of
        /// old tasks, 1..=1000. By default, an update stops each task before starting its
        /// replacement.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_surge: Option<u32>,
        /// Seconds for which an updated task must stay healthy before a rolling update moves on to
        /// the next task, 0..=86400.
        pub healthy_seconds: u32,
        /// Number of tasks that get the new version before the update pauses for `borgcfg promote`,
        /// at least 1. By default, an update does not pause.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub canary: Option<u32>,
        /// Seconds without progress after which an update is rolled back, 1..=86400. By default, an
        /// update has no deadline.
        #[serde(alias = "progress_deadline_seconds", skip_serializing_if = "Option::is_none")]
        pub give_up_seconds: Option<u32>,
        /// Whether the tasks are latency-sensitive, which gives their threads CPU priority over
        /// batch tasks.
        #[serde(deserialize_with = "truth")]
        pub latency_sensitive: bool,
        /// Seconds without a message from any master after which a machine stops the task,
        /// 1..=86400. The value must be at least twice the cell's poll interval. By default, a task
        /// on a disconnected machine keeps running.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stop_after_disconnect_seconds: Option<u32>,
    }

    /// The settings that [`RunSpec`] has no members for.
    pub struct ExtendedRun {
        /// Maximum number of the job's tasks that run at once, 1..=1000000. Tasks that wait for
        /// their turn use no quota. By default, all tasks may run at once.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_running: Option<u32>,
        /// Whether a task that is evicted or loses its machine fails instead of running again. This
        /// setting requires `restart: never`.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub at_most_once: bool,
        /// Jobs that must have ended before this job's tasks may start, even if they failed or were killed.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub start_after_end: Vec<String>,
        /// Absolute path of the directory in which the program starts. The default is the task's
        /// private `/tmp`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub working_directory: Option<String>,
        /// File to which standard output is written instead of the task's log. The file is
        /// truncated each time the task starts. A relative path is resolved against
        /// `working_directory`. Variables such as `${BORG_INDEX}` are expanded in the path.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub output: Option<String>,
        /// File to which standard error is written, with the same path rules as `output`. By
        /// default, standard error goes to the same place as standard output.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub error_output: Option<String>,
        /// Marks the job as a Slurm batch script. `borgcfg submit` fills this field in, together
        /// with a `command` that starts the script, so you do not write it yourself.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub script: Option<ScriptSpec>,
        /// Seconds of running time between two checkpoints of a task, 1..=31536000. The program saves
        /// and loads its checkpoints itself. The scheduler uses this value to estimate how much work
        /// an eviction or a move would discard. By default, it assumes that a task starts from the
        /// beginning.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub checkpoint_seconds: Option<u32>,
    }
}

impl Default for RunSpec {
    fn default() -> Self {
        Self {
            command: Vec::new(),
            restart: RestartPolicy::OnFailure,
            failures_max: None,
            time_limit_seconds: None,
            gang: false,
            gang_min: None,
            gang_rack: None,
            wait_for_quota: false,
            grace_seconds: 10,
            drain_seconds: None,
            schedule: None,
            every_machine: false,
            start_after: Vec::new(),
            update_max_down: 1,
            max_surge: None,
            healthy_seconds: 5,
            canary: None,
            give_up_seconds: None,
            latency_sensitive: false,
            stop_after_disconnect_seconds: None,
        }
    }
}

/// Times at which the tasks of a job run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduleSpec {
    /// Cron expression: minute, hour, day of the month, month and day of the week, such as `30 3 * * 1-5`.
    pub cron: String,
    /// Time zone of the cron expression, such as `Europe/Berlin`. The default is UTC.
    #[serde(default = "utc", skip_serializing_if = "is_utc")]
    pub zone: String,
}

fn utc() -> String {
    "UTC".to_owned()
}

fn is_utc(zone: &str) -> bool {
    zone == "UTC"
}

/// Rule for starting a task again that ended by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// After any exit, as for a service.
    Always,
    /// Unless the task finished with exit code 0, as for a batch job.
    #[default]
    OnFailure,
    /// Never.
    Never,
}

impl RunSpec {
    pub(super) fn check(&self) -> Result<(), SpecError> {
        let in_range = |field: &str, value: u32, range: std::ops::RangeInclusive<u32>| {
            if range.contains(&value) {
                return Ok(());
            }
            let problem = format!("{value} is not in {}..={}", range.start(), range.end());
            Err(SpecError::new(format!("run.{field}"), problem))
        };
        in_range("grace_seconds", self.grace_seconds, 0..=3600)?;
        in_range("update_max_down", self.update_max_down, 1..=JOB_TASK_COUNT_MAX)?;
        in_range("healthy_seconds", self.healthy_seconds, 0..=86_400)?;
        if let Some(seconds) = self.stop_after_disconnect_seconds {
            in_range("stop_after_disconnect_seconds", seconds, 1..=86_400)?;
        }
        in_range("drain_seconds", self.drain_seconds.unwrap_or(0), 0..=3600)?;
        in_range("canary", self.canary.unwrap_or(1), 1..=JOB_TASK_COUNT_MAX)?;
        if let Some(seconds) = self.give_up_seconds {
            in_range("give_up_seconds", seconds, 1..=86_400)?;
            let one_task = self.healthy_seconds + self.drain_seconds.unwrap_or(0);
            if seconds <= one_task {
                let problem = format!(
                    "one task takes longer: `drain_seconds` and `healthy_seconds` add up to {one_task}"
                );
                return Err(SpecError::new("run.give_up_seconds", problem));
            }
        }
        if let Some(max) = self.failures_max {
            in_range("failures_max", max, 1..=1_000_000)?;
        }
        if let Some(seconds) = self.time_limit_seconds {
            in_range("time_limit_seconds", seconds, 1..=31_536_000)?;
            if self.restart == RestartPolicy::Always || self.every_machine {
                let problem = "a task that always restarts, or runs on every machine, has no end";
                return Err(SpecError::new("run.time_limit_seconds", problem));
            }
        }
        if let Some(count) = self.max_surge {
            in_range("max_surge", count, 1..=1000)?;
            if self.restart != RestartPolicy::Always || self.every_machine {
                let problem = "needs `restart: always`, and a job that is not on every machine";
                return Err(SpecError::new("run.max_surge", problem));
            }
            if self.update_max_down != 1 {
                let problem = "with `max_surge` no task is missing during an update: leave it out";
                return Err(SpecError::new("run.update_max_down", problem));
            }
        }
        if self.schedule.is_some() && self.restart == RestartPolicy::Always {
            let problem =
                "`always` leaves a scheduled job no end: `on-failure` or `never` go with it";
            return Err(SpecError::new("run.restart", problem));
        }
        if self.every_machine && self.schedule.is_some() {
            let problem = "a scheduled job cannot have a task on every machine";
            return Err(SpecError::new("run.every_machine", problem));
        }
        for (i, name) in self.jobs_to_finish().iter().enumerate() {
            check_name(&format!("run.start_after[{i}]"), name)?;
        }
        Ok(())
    }
}

/// Most tasks of a gang, which is placed by one entry of the log. Our limit.
const GANG_COUNT_MAX: u32 = 10_000;

/// Checks the fields of the batch queue against the rest of a job.
pub(super) fn check_queueing(spec: &JobSpec, kind: JobKind) -> Result<(), SpecError> {
    let run = &spec.run;
    let refuse =
        |field: &str, problem: String| Err(SpecError::new(format!("run.{field}"), problem));
    for (field, is_set) in
        [("gang_min", run.gang_min.is_some()), ("gang_rack", run.gang_rack.is_some())]
    {
        if is_set && !run.gang {
            return refuse(field, "needs `gang: true`".to_owned());
        }
    }
    if let Some(min) = run.gang_min.filter(|min| !(1..=spec.count).contains(min)) {
        return refuse("gang_min", format!("{min} is not in 1..={}", spec.count));
    }
    if run.gang && spec.count > GANG_COUNT_MAX {
        return refuse("gang", format!("a gang has at most {GANG_COUNT_MAX} tasks"));
    }
    if run.gang_min.is_some() && run.gang_rack == Some(Rack::Required) {
        return refuse(
            "gang_rack",
            "tasks beyond `gang_min` start anywhere: write `preferred`".to_owned(),
        );
    }
    let for_neither = [
        ("an alloc set", kind == JobKind::AllocSet),
        ("`run.every_machine`", run.every_machine),
        ("`scale`", spec.scale.is_some()),
    ];
    let for_no_gang = [
        ("`alloc_set`", spec.alloc_set.is_some()),
        ("`max_disrupted`", spec.max_disrupted.is_some()),
        ("`run.schedule`", run.schedule.is_some()),
        ("`run.canary`", run.canary.is_some()),
        ("`run.max_surge`", run.max_surge.is_some()),
    ];
    let services = [("`restart: always`", run.restart == RestartPolicy::Always)];
    for (field, is_set, own) in
        [("gang", run.gang, &for_no_gang[..]), ("wait_for_quota", run.wait_for_quota, &services)]
    {
        if let Some((other, _)) = for_neither.iter().chain(own).find(|it| is_set && it.1) {
            return refuse(field, format!("does not go with {other}"));
        }
    }
    Ok(())
}

/// Longest path, in bytes: `PATH_MAX` of Linux.
pub(crate) const PATH_BYTES_MAX: usize = 4096;

/// The longest checkpoint interval: a year.
const CHECKPOINT_SECONDS_MAX: u32 = 365 * 86_400;

/// Checks the fields of [`ExtendedRun`] against the rest of a job.
pub(super) fn check_extended(spec: &JobSpec, kind: JobKind) -> Result<(), SpecError> {
    let (run, extended) = (&spec.run, spec.run.extended());
    let refuse = |field: &str, problem: &str| Err(SpecError::new(format!("run.{field}"), problem));
    if let Some(field) = extended.stated().next().filter(|_| kind == JobKind::AllocSet) {
        return Err(SpecError::new(field, "does not go with an alloc set"));
    }
    if let Some(most) = extended.max_running {
        if !(1..=JOB_TASK_COUNT_MAX).contains(&most) {
            return refuse("max_running", &format!("{most} is not in 1..={JOB_TASK_COUNT_MAX}"));
        }
        // These tasks never end, or need each other, so the later ones would never get their turn.
        let others = [
            ("`restart: always`", run.restart == RestartPolicy::Always),
            ("`run.gang`", run.gang),
            ("`run.schedule`", run.schedule.is_some()),
            ("`run.every_machine`", run.every_machine),
            ("`scale`", spec.scale.is_some()),
        ];
        if let Some((other, _)) = others.iter().find(|it| it.1) {
            return refuse("max_running", &format!("does not go with {other}"));
        }
    }
    if let Some(seconds) = extended
        .checkpoint_seconds
        .filter(|seconds| !(1..=CHECKPOINT_SECONDS_MAX).contains(seconds))
    {
        return refuse(
            "checkpoint_seconds",
            &format!("{seconds} is not in 1..={CHECKPOINT_SECONDS_MAX}"),
        );
    }
    if extended.at_most_once && (run.restart != RestartPolicy::Never || run.schedule.is_some()) {
        return refuse("at_most_once", "needs `restart: never`, and a job without a schedule");
    }
    for (i, name) in extended.start_after_end.iter().enumerate() {
        check_name(&format!("run.start_after_end[{i}]"), name)?;
    }
    let has_own_files =
        spec.container.as_ref().is_some_and(|it| it.bundle.is_some() || it.image.is_some());
    let paths = [
        ("working_directory", &extended.working_directory, false),
        ("output", &extended.output, true),
        ("error_output", &extended.error_output, true),
    ];
    for (field, path, is_file) in paths {
        let Some(path) = path else { continue };
        if has_own_files {
            return refuse(field, "a bundle or an image does not see the machine's files");
        }
        if path.is_empty() || path.len() > PATH_BYTES_MAX || path.contains('\0') {
            return refuse(field, &format!("a path has 1 to {PATH_BYTES_MAX} bytes, and no NUL"));
        }
        if !path.starts_with('/') && !is_file {
            return refuse(field, "must be an absolute path");
        }
        if !path.starts_with('/') && extended.working_directory.is_none() {
            return refuse(field, "a relative path needs `run.working_directory`");
        }
    }
    extended.script.map_or(Ok(()), |script| script.check(spec))
}
