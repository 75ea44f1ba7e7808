//! Waiting until jobs run well or have ended, for `--wait`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cell::live::JobEnd;
use cell::live::view::cause::Cause;
use cell::live::view::{Filter, JobStatus, PhaseKind, TaskStatus};
use clap::Args;
use client::{Client, Error};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::time::{Instant, sleep};

use crate::failure::Failure;
use crate::options::duration;
use crate::output::note;
use crate::show;
use crate::task_list::{self, TaskReport};
use client::show::is_asleep;

/// Option of commands that change jobs.
#[derive(Args, Debug)]
pub(crate) struct WaitArgs {
    /// Wait until the tasks are healthy or have ended
    ///
    /// The timeout is DURATION, or 5m if you give no value.
    #[arg(
        long = "wait",
        value_name = "DURATION",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "5m",
        value_parser = duration
    )]
    pub most: Option<Duration>,
}

/// Pause between two checks.
pub(super) const AGAIN: Duration = Duration::from_millis(200);

/// Number of failures to start after which a task is not expected to run.
const START_FAILURES_MAX: u32 = 2;

/// Maximum number of tasks that are searched for one that explains why a job does not run.
const SEARCHED_COUNT_MAX: usize = 100;

/// Waits until all tasks of these jobs run by their newest specs and pass their health checks, or have
/// ended, for at most `most`. Ends early if that cannot come true.
pub(crate) async fn wait(
    client: &mut Client,
    names: &[String],
    most: Duration,
    is_quiet: bool,
) -> Result<(), Failure> {
    let give_up = Instant::now() + most;
    // Draws nothing unless stderr is a terminal.
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{msg}: {bar:40} {pos}/{len} tasks, {elapsed}")
    {
        bar.set_style(style);
    }
    for name in names {
        bar.set_message(name.clone());
        let mut version = None;
        loop {
            let job = without_drained(client, name).await?;
            check_not_given_up(client, &job, &mut version).await?;
            bar.set_length(job.counts.total().into());
            bar.set_position((job.counts.total() - unsettled(&job)).into());
            if is_settled(&job)? && has_run_well(client, &job).await? {
                if !is_quiet {
                    let next = job
                        .rollout
                        .map(|_| format!("; the canaries wait for `borgcfg promote {name}`"));
                    bar.suspend(|| {
                        note(&format!("{name}: {}{}", counts(&job), next.unwrap_or_default()))
                    });
                }
                break;
            }
            if let Some(failure) = hopeless(client, &job).await? {
                bar.finish_and_clear();
                return Err(failure);
            }
            if Instant::now() >= give_up {
                bar.finish_and_clear();
                return Err(late(client, &job, most).await);
            }
            sleep(AGAIN).await;
        }
    }
    bar.finish_and_clear();
    Ok(())
}

/// Returns the status of a job without the tasks that wait for their own, drained machine: a job on every machine
/// runs as well as it can without them.
pub(super) async fn without_drained(client: &mut Client, name: &str) -> Result<JobStatus, Error> {
    let mut job = client.job(name).await?;
    let count = job.counts.get(PhaseKind::Pending) as usize;
    if !(1..=SEARCHED_COUNT_MAX).contains(&count) || job.counts.get(PhaseKind::Running) == 0 {
        return Ok(job);
    }
    let pending = pending_tasks(client, name, count).await?;
    let is_drained = |task: &TaskReport| task.cause() == Some(&Cause::OwnMachineDrained);
    if pending.len() == count && pending.iter().all(is_drained) {
        job.counts.counts[PhaseKind::Pending as usize] = 0;
    }
    Ok(job)
}

/// Fails if the cell has taken an update back since the job had the version that was `seen` last.
pub(super) async fn check_not_given_up(
    client: &mut Client,
    job: &JobStatus,
    seen: &mut Option<u32>,
) -> Result<(), Failure> {
    let name = &job.name;
    if seen.replace(job.version).is_some_and(|seen| seen != job.version)
        && let Ok(history) = super::history::versions(name, client).await
        && history.versions.last().is_some_and(|it| it.by.is_none() && it.version == job.version)
    {
        return Err(Failure::Failed(format!(
            "{name}: the update made no progress, and the cell has rolled it back"
        )));
    }
    Ok(())
}

/// Waits until these jobs have ended, or the tasks of them with these indexes, for at most `most`.
pub(crate) async fn wait_for_end(
    client: &mut Client,
    wanted: &BTreeMap<String, Option<BTreeSet<u32>>>,
    most: Duration,
) -> Result<(), Failure> {
    let give_up = Instant::now() + most;
    for (name, indexes) in wanted {
        loop {
            let job = client.job(name).await?;
            if job.ended.is_some() {
                break;
            }
            let mut left: Vec<TaskStatus> = tasks(client, name, None, usize::MAX).await?;
            left.retain(|task| {
                let index = task.name.rsplit_once('/').and_then(|(_, index)| index.parse().ok());
                let is_wanted =
                    |indexes: &BTreeSet<u32>| index.is_some_and(|it| indexes.contains(&it));
                let has_ended = matches!(
                    task.phase,
                    PhaseKind::Finished | PhaseKind::Failed | PhaseKind::Killed
                );
                !has_ended && indexes.as_ref().is_none_or(is_wanted)
            });
            let Some(first) = left.first() else { break };
            if Instant::now() >= give_up {
                let text = format!("{}: after {most:?} still {}", first.name, first.phase.name());
                return Err(Failure::Failed(text));
            }
            sleep(AGAIN).await;
        }
    }
    Ok(())
}

async fn tasks(
    client: &mut Client,
    job: &str,
    phase: Option<PhaseKind>,
    most: usize,
) -> Result<Vec<TaskStatus>, Failure> {
    let filter = Filter { job: Some(job.to_owned()), phase, ..Filter::default() };
    Ok(client.list::<TaskStatus>(&filter, most).await?.0)
}

async fn pending_tasks(
    client: &mut Client,
    job: &str,
    count_max: usize,
) -> Result<Vec<TaskReport>, Error> {
    let phase = Some(PhaseKind::Pending);
    let filter = Filter { job: Some(job.to_owned()), phase, ..Filter::default() };
    Ok(task_list::read(client, &filter, count_max).await?.tasks)
}

/// Returns the master's description of a task's failed start, if that is why the task is pending.
fn failed_start(task: &TaskReport) -> Option<&str> {
    let has_failed = matches!(task.cause(), Some(Cause::StartError { .. }));
    task.status.last_cause.as_deref().filter(|_| has_failed)
}

/// Counts the tasks that neither run well nor have ended.
pub(super) fn unsettled(job: &JobStatus) -> u32 {
    let phases =
        [PhaseKind::Pending, PhaseKind::Assigned, PhaseKind::Starting, PhaseKind::Stopping];
    phases.into_iter().map(|phase| job.counts.get(phase)).sum::<u32>() + job.unhealthy_count
}

/// Returns why a job never starts, if a job that it starts after, directly or not, will never finish.
pub(super) async fn blocked(
    client: &mut Client,
    job: &JobStatus,
) -> Result<Option<Failure>, Failure> {
    let links = |job: &JobStatus| {
        job.waits_for.iter().map(|name| (job.name.clone(), name.clone())).collect::<Vec<_>>()
    };
    let (mut left, mut seen) = (links(job), BTreeSet::new());
    while let Some((waiter, name)) = left.pop() {
        if !seen.insert(name.clone()) {
            continue;
        }
        let before = client.job(&name).await?;
        let how = match before.ended {
            Some((_, JobEnd::Failed)) => "has failed",
            Some((_, JobEnd::Killed)) => "was killed",
            Some((_, JobEnd::Finished)) | None => {
                left.extend(links(&before));
                continue;
            }
        };
        // That job may have ended only just now, and any end is enough for `start_after_end`.
        if !client.job(&waiter).await?.waits_for.contains(&name) {
            continue;
        }
        let what = if job.rollout.is_some() { "the update of job" } else { "job" };
        let text = format!(
            "{what} {} never starts: it comes after {name}, which {how}; `borgcfg restart {name}` runs that again",
            job.name
        );
        return Ok(Some(Failure::Failed(text)));
    }
    Ok(None)
}

/// Returns why the job will not run as wanted, if that is known: a job before it has failed, its update has
/// stopped, or a task cannot be started.
pub(super) async fn hopeless(
    client: &mut Client,
    job: &JobStatus,
) -> Result<Option<Failure>, Failure> {
    let name = &job.name;
    if let Some(failure) = blocked(client, job).await? {
        return Ok(Some(failure));
    }
    if let Some(index) = job.rollout.and_then(|rollout| rollout.failed_task) {
        let all = tasks(client, name, None, usize::MAX).await?;
        let task = all.into_iter().find(|task| task.name == format!("{name}/{index}"));
        let cause = task.and_then(|task| task.last_cause).unwrap_or_else(|| "it fails".to_owned());
        return Ok(Some(Failure::Failed(format!(
            "{name}: the update has stopped, because {name}/{index} fails again and again ({cause}); \
             `borgcfg update --undo {name}` rolls it back, `borgcfg logs {name}/{index}` shows its output"
        ))));
    }
    if job.backing_off_count == 0 {
        return Ok(None);
    }
    let pending = pending_tasks(client, name, SEARCHED_COUNT_MAX).await?;
    let cannot_start = |task: &TaskReport| {
        let cause = failed_start(task)?;
        let TaskStatus { name, failures, .. } = &task.status;
        (*failures >= START_FAILURES_MAX).then(|| format!("{name}: {cause}"))
    };
    Ok(pending.iter().find_map(cannot_start).map(Failure::Failed))
}

/// Returns whether the tasks of a job have run for as long as its `healthy_seconds` asks for: they could
/// fail yet.
async fn has_run_well(client: &mut Client, job: &JobStatus) -> Result<bool, Failure> {
    if job.counts.get(PhaseKind::Running) == 0 {
        return Ok(true);
    }
    let run = match client.spec(&job.name).await {
        // A batch script may submit jobs, but may not read their specs.
        Err(client::Error::Refused(_)) => cell::spec::RunSpec::default(),
        spec => spec?.run,
    };
    let healthy_ms = u64::from(run.healthy_seconds) * 1000;
    let running = tasks(client, &job.name, Some(PhaseKind::Running), usize::MAX).await?;
    let youngest = running.iter().map(|task| task.since).max();
    Ok(youngest.is_none_or(|since| show::now().since_ms(since) >= healthy_ms))
}

/// Returns whether the job needs no more waiting. A job that failed or was killed is an error.
fn is_settled(job: &JobStatus) -> Result<bool, Failure> {
    match job.ended {
        Some((_, JobEnd::Finished)) => Ok(true),
        Some((_, JobEnd::Failed)) => Err(Failure::Failed(format!(
            "{name}: the job failed; `borgcfg status {name}` shows which task, and how",
            name = job.name
        ))),
        Some((_, JobEnd::Killed)) => Err(Failure::Failed(format!("job {} was killed", job.name))),
        None if is_asleep(job) => Ok(true),
        None => Ok(job.rollout.is_none_or(|it| it.needs_promotion) && unsettled(job) == 0),
    }
}

fn counts(job: &JobStatus) -> String {
    if let Some(at) = job.next_run.filter(|_| is_asleep(job)) {
        return format!("runs next at {}", show::minute(at));
    }
    let count = |phase| job.counts.get(phase);
    let mut running = format!(
        "{} of {} run",
        show::grouped(count(PhaseKind::Running)),
        show::count(job.counts.total(), "task")
    );
    if job.unhealthy_count > 0 {
        let unhealthy = show::grouped(job.unhealthy_count);
        running.push_str(&format!(
            ", {unhealthy} of them not ready: their health check does not pass"
        ));
    }
    let ended = count(PhaseKind::Finished) + count(PhaseKind::Failed) + count(PhaseKind::Killed);
    match ended {
        0 => running,
        ended => format!("{running}, {} ended", show::grouped(ended)),
    }
}

/// Describes a job whose tasks do not run in time, with the command that says why.
pub(super) async fn late(client: &mut Client, job: &JobStatus, most: Duration) -> Failure {
    let name = &job.name;
    // If the list cannot be read, the rest of the message says enough.
    let pending = pending_tasks(client, name, 1).await.unwrap_or_default();
    let hint = match pending.first() {
        Some(task) => {
            let name = &task.status.name;
            let why = format!("`borgcfg why {name}` says why it is pending");
            match failed_start(task) {
                Some(cause) => format!("{name} {cause}; {why}"),
                None => why,
            }
        }
        None => format!("`borgcfg status {name}` shows its tasks"),
    };
    Failure::Failed(format!("{name}: after {most:?} {}; {hint}", counts(job)))
}
