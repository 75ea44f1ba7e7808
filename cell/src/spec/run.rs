//! How a live cell runs the tasks of a job: restarts, updates, and the times at which they run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extended::run_types;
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
        /// Number of failures after which a task is not started again; left out: no limit.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub failures_max: Option<u32>,
        /// Time limit: time after which a run of a task is stopped and fails for good, in seconds, 1..=31536000; left out:
        /// none. A cron job runs again at its next time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub time_limit_seconds: Option<u32>,
        /// Whether the tasks form a gang: they start together or not at all, and if one is evicted or fails, all start again.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub gang: bool,
        /// Number of a gang's tasks that is enough to start, 1..=count; left out: all.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub gang_min: Option<u32>,
        /// Whether one rack is `required` or `preferred` for a gang; left out: any machines.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub gang_rack: Option<Rack>,
        /// Whether the job waits until its owner's other jobs leave it enough quota, instead of being refused. One that
        /// is larger than the whole quota, and no gang, is admitted task by task.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub wait_for_quota: bool,
        /// Time from the notice (SIGTERM) to the kill (SIGKILL) of a task that is preempted, updated or
        /// killed, in seconds, 0..=3600.
        pub grace_seconds: u32,
        /// Time in which a task gets no new connections before its notice, when it is updated, drained or scaled
        /// away, in seconds, 0..=3600; left out: none.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub drain_seconds: Option<u32>,
        /// Times at which the tasks run; left out: once, as soon as there is room. A task that is still
        /// running at the next time goes on, and that time is left out. A time at which the cell could not
        /// start the task is made up for, once.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub schedule: Option<ScheduleSpec>,
        /// Whether the job has one task on each machine that its constraints allow, which comes and goes with the
        /// machine; the job's `count` does not matter then.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub every_machine: bool,
        /// Jobs that must finish before this job's tasks may start (Borg §2.3).
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub start_after: Vec<String>,
        /// Maximum number of tasks that a rolling update may have down at once, at least 1; `max_disrupted`
        /// limits an update too.
        #[serde(alias = "max_unavailable")]
        pub update_max_down: u32,
        /// Number of extra tasks that a rolling update starts before it stops as many old ones, 1..=1000; left out: it
        /// stops a task first.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_surge: Option<u32>,
        /// Time that a task must run well before an update continues with the next, in seconds,
        /// 0..=86400.
        pub healthy_seconds: u32,
        /// Number of tasks that an update restarts before it waits for `borgcfg promote`, at least 1; left out: it
        /// does not wait.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub canary: Option<u32>,
        /// Progress deadline: time without progress after which an update is rolled back, in seconds, 1..=86400; left out:
        /// never.
        #[serde(alias = "progress_deadline_seconds", skip_serializing_if = "Option::is_none")]
        pub give_up_seconds: Option<u32>,
        /// Whether the tasks are latency-sensitive: their threads run before those of batch tasks.
        #[serde(deserialize_with = "truth")]
        pub latency_sensitive: bool,
        /// Seconds without a message from any master after which a machine stops the task by itself,
        /// 1..=86400, and at least two poll intervals of the cell; left out: the task runs on.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stop_after_disconnect_seconds: Option<u32>,
    }

    /// The settings that [`RunSpec`] has no members for.
    pub struct ExtendedRun {
        /// Maximum number of tasks that run at once, 1..=1000000; left out: all. The others use no quota while they wait.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_running: Option<u32>,
        /// Whether a task fails instead of running a second time, after its machine was lost or it was evicted; needs
        /// `restart: never`.
        #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
        pub at_most_once: bool,
        /// Jobs that must have ended before this job's tasks may start, even if they failed or were killed.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub start_after_end: Vec<String>,
        /// Absolute path of the directory in which the program starts; left out: its own `/tmp`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub working_directory: Option<String>,
        /// File for the program's output in place of its log, which each start empties. A relative path begins at
        /// `working_directory`, and `${BORG_INDEX}` and the like stand for their values.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub output: Option<String>,
        /// The same for standard error; left out: it goes where the output goes.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub error_output: Option<String>,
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
    /// Time zone of the expression, such as `Europe/Berlin`; left out: UTC.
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
const PATH_BYTES_MAX: usize = 4096;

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
    Ok(())
}
