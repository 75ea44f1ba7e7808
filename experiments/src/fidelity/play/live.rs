//! One run on a live cell: submits each job on time, and follows the cell's events until all have ended.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use cell::live::EvictCause;
use cell::live::view::cause::Cause;
use serde::Deserialize;
use serde_json::{Value, json};

use super::outcome::{Log, Outcome, Step};
use super::site::Cell;
use super::workload::Workload;
use super::{Serve, Served};
use crate::borgcfg::output_of;
use crate::interrupt::is_interrupted;
use crate::study::Host;

/// Longest pause before a run sees that it has to end.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Time for a served policy to reach the cell, and for a run beyond three times its prediction.
const PATIENCE: Duration = Duration::from_secs(120);

pub(super) struct Player<'a> {
    pub cell: &'a Cell,
    pub workload: &'a Workload,
    pub predicted_s: f64,
    pub host: &'a dyn Host,
}

/// A line of `borgcfg events`.
#[derive(Deserialize)]
struct Event {
    index: u64,
    at: u64,
    what: String,
    job: Option<String>,
    task: Option<String>,
    cause: Option<String>,
    cause_details: Option<Cause>,
}

/// A run under way. Dropping it kills the jobs that it has left.
struct Running<'a> {
    cell: &'a Cell,
    /// The beginning of its jobs' names, which no other run has.
    prefix: String,
    unended: BTreeSet<usize>,
    follower: Child,
    log: Log,
    origin_ms: Option<u64>,
}

impl Player<'_> {
    fn go_on(&self) -> anyhow::Result<()> {
        ensure!(!is_interrupted() && !self.host.is_stopped(), "interrupted");
        Ok(())
    }

    /// Does the same as [`Player::play`] while the host serves a policy.
    pub(super) fn play_served(&self, policy: &str, serve: Serve<'_>) -> anyhow::Result<Outcome> {
        let (borgcfg, is_over) = (&self.cell.borgcfg, &AtomicBool::new(false));
        thread::scope(|scope| {
            let server = scope.spawn(|| {
                serve(Served {
                    policy,
                    cell: &borgcfg.cell,
                    user: borgcfg.user.as_deref(),
                    is_over,
                })
            });
            let has_died = || server.is_finished();
            let outcome = self.wait_for_server(&has_died).and_then(|()| self.play(&has_died));
            is_over.store(true, Ordering::Relaxed);
            server.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).and(outcome)
        })
    }

    fn wait_for_server(&self, has_died: &dyn Fn() -> bool) -> anyhow::Result<()> {
        let begin = Instant::now();
        loop {
            let status: Value =
                serde_json::from_str(&self.cell.borgcfg.ask(&["status", "--limit=1"])?)?;
            if status["cell"]["planning"]["optimizer"]["is_present"] == true {
                return Ok(());
            }
            ensure!(
                !has_died() && begin.elapsed() < PATIENCE,
                "the policy does not reach the cell"
            );
            self.go_on()?;
            thread::sleep(LOOK_EVERY);
        }
    }

    pub(super) fn play(&self, has_server_died: &dyn Fn() -> bool) -> anyhow::Result<Outcome> {
        let (mut run, lines) = Running::begin(self.cell, self.workload)?;
        let (jobs, begin, mut next) = (&self.workload.jobs, Instant::now(), 0);
        let longest = Duration::from_secs_f64(3.0 * self.predicted_s) + PATIENCE;
        let due = |at: usize| begin + Duration::from_millis(jobs[at].at_ms - jobs[0].at_ms);
        while next < jobs.len() || !run.unended.is_empty() {
            self.go_on()?;
            ensure!(!has_server_died(), "the policy has ended");
            ensure!(
                begin.elapsed() < longest,
                "{} jobs have not ended after {} s",
                run.unended.len(),
                longest.as_secs()
            );
            lines.try_iter().try_for_each(|line| run.hear(&line, self.workload))?;
            let now = Instant::now();
            let ripe: Vec<usize> = (next..jobs.len()).take_while(|&at| due(at) <= now).collect();
            if !ripe.is_empty() {
                next += ripe.len();
                run.submit(&ripe, self.workload)?;
                continue;
            }
            let pause =
                if next < jobs.len() { LOOK_EVERY.min(due(next) - now) } else { LOOK_EVERY };
            match lines.recv_timeout(pause) {
                Ok(line) => run.hear(&line, self.workload)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => bail!("the cell's events have broken off"),
            }
        }
        run.log.jobs().collect::<Option<_>>().context("some events of the cell are missing")
    }
}

impl<'a> Running<'a> {
    fn begin(cell: &'a Cell, workload: &Workload) -> anyhow::Result<(Self, Receiver<String>)> {
        let mut command = cell.borgcfg.command();
        command.args(["events", "--follow", "--from", &cell.index.to_string()]);
        let mut follower = command.stdout(Stdio::piped()).spawn().context("borgcfg events")?;
        let (output, (sender, lines)) = (follower.stdout.take().expect("it is piped"), channel());
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        let prefix = format!("fidelity-{}-{}-", std::process::id(), cell.index);
        Ok((
            Self {
                cell,
                prefix,
                unended: BTreeSet::new(),
                follower,
                log: Log::new(workload),
                origin_ms: None,
            },
            lines,
        ))
    }

    fn submit(&mut self, jobs: &[usize], workload: &Workload) -> anyhow::Result<()> {
        let mut specs: Vec<_> = jobs.iter().map(|&at| workload.spec(at, &self.prefix)).collect();
        // A job without a user is its submitter's.
        specs.iter_mut().filter(|_| !self.cell.is_local()).for_each(|it| it.user.clear());
        self.unended.extend(jobs);
        let sent = self.cell.borgcfg.send(&["submit"], &json!({ "jobs": specs }));
        sent.with_context(|| format!("job {}", workload.jobs[jobs[0]].id))
    }

    fn hear(&mut self, line: &str, workload: &Workload) -> anyhow::Result<()> {
        let Event { index, at, what, job, task, cause: why, cause_details: cause } =
            serde_json::from_str(line).context("borgcfg events")?;
        let Some(name) = job.filter(|_| index > self.cell.index) else { return Ok(()) };
        let own = name.strip_prefix(&self.prefix).and_then(|it| it.parse().ok());
        let Some(job) = own.filter(|it| self.unended.contains(it)) else {
            ensure!(
                what != "submitted" && what != "updated",
                "the run gives way to the job {name:?}, which was {what} meanwhile and is not in the prediction"
            );
            return Ok(());
        };
        let at_s = at.saturating_sub(*self.origin_ms.get_or_insert(at)) as f64 / 1e3;
        let is_preempted = matches!(
            cause,
            Some(Cause::Evicted { eviction: EvictCause::Preempted | EvictCause::GangBroken })
        );
        // The rest of a gang is killed when one of its tasks reaches the time limit.
        let is_planned = matches!(cause, Some(Cause::Finished | Cause::TimeLimit))
            || cause == Some(Cause::Killed) && workload.jobs[job].spec.run.gang;
        let index = task.and_then(|it| it.rsplit_once('/')?.1.parse().ok()).unwrap_or(0);
        match &*what {
            "submitted" => self.log.submitted_s[job] = at_s,
            "started" => self.log.note((job, index), Step::Started, at_s),
            "notified" if is_preempted => self.log.note((job, index), Step::Preempted, at_s),
            "died" if is_planned => self.log.note((job, index), Step::Ended, at_s),
            "job-finished" | "job-failed" => _ = self.unended.remove(&job),
            "died" | "evicted" | "job-killed" if !is_preempted => {
                bail!(
                    "job {} did not run as planned: {what} {}",
                    workload.jobs[job].id,
                    why.unwrap_or_default()
                )
            }
            _ => {}
        }
        Ok(())
    }

    fn kill_jobs(&self) -> anyhow::Result<()> {
        // Only the cell knows which jobs of a refused file it has taken.
        let state = self.cell.borgcfg.state()?;
        let names = self.unended.iter().rev().map(|at| format!("{}{at}", self.prefix));
        let names: Vec<String> =
            names.filter(|it| state.job(it).is_some_and(|it| it.ended.is_none())).collect();
        if !names.is_empty() {
            output_of(self.cell.borgcfg.command().args(["kill", "--wait=1m"]).args(names))?;
        }
        Ok(())
    }
}

impl Drop for Running<'_> {
    #[expect(clippy::print_stderr, reason = "nobody else can be told")]
    fn drop(&mut self) {
        // It may have ended by itself.
        _ = self.follower.kill().and_then(|()| self.follower.wait());
        if !self.cell.is_local()
            && !self.unended.is_empty()
            && let Err(error) = self.kill_jobs()
        {
            eprintln!(
                "experiments: {error:#}: jobs whose names begin with {} may be left",
                self.prefix
            );
        }
    }
}
