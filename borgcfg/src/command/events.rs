//! `events`: prints what happened in the cell, and with `--follow` what happens.
//!
//! Each event is a line; in JSON each line is an object. If a stream breaks off, another replica
//! continues it. Replicas keep events from their own start on, so a replica that continues may lack
//! some; a note says which.

use std::time::Duration;

use cell::live::view::cause::Cause;
use cell::live::view::{describe_death, describe_exit};
use cell::live::{JobEnd, MachineStep, TaskStep, What};
use clap::Args;
use client::{Client, Error, Repeat};
use proto::event::{Events, Told, Watch};
use proto::reply::Unserved;
use proto::wire;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::failure::Failure;
use crate::options::Options;
use crate::output::{note, say};
use crate::show;

/// Pause before a broken stream is continued.
const AGAIN: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(crate) struct EventsArgs {
    /// Job or task whose events to print [default: the whole cell]
    #[arg(value_name = "JOB[/INDEX]", value_parser = About::parse)]
    about: Option<About>,
    /// Keep printing new events as they happen
    #[arg(long, short)]
    follow: bool,
    /// Start at this log index [default: the oldest that the replica keeps]
    #[arg(long, value_name = "INDEX")]
    from: Option<u64>,
}

impl EventsArgs {
    pub(super) fn job_mut(&mut self) -> Option<&mut String> {
        self.about.as_mut().map(|about| &mut about.job)
    }
}

/// Job or task whose events are printed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct About {
    job: String,
    /// Index of the task; `None` for the job and all its tasks.
    index: Option<u32>,
}

impl About {
    fn parse(text: &str) -> Result<Self, String> {
        let (job, index) = match text.rsplit_once('/') {
            Some((job, index)) => (job, Some(index.parse().map_err(|_| "expected JOB/INDEX")?)),
            None => (text, None),
        };
        Ok(Self { job: job.to_owned(), index })
    }

    fn includes(&self, what: &What) -> bool {
        match what {
            What::Submitted { job, .. }
            | What::Updated { job, .. }
            | What::Scaled { job, .. }
            | What::Ended { job, .. } => self.index.is_none() && **job == *self.job,
            What::Task { job, task, .. } => {
                **job == *self.job && self.index.is_none_or(|index| index == task.index)
            }
            What::Machine { .. } | What::Restored { .. } => false,
        }
    }
}

/// Event in JSON.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Line {
    /// Log entry that the event comes from.
    index: u64,
    /// Time of the event, in milliseconds since 1970.
    at: u64,
    /// Kind of event, in a word, such as `started`.
    what: &'static str,
    /// Job that the event is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    job: Option<String>,
    /// Task that the event is about, as `JOB/INDEX`.
    #[serde(skip_serializing_if = "Option::is_none")]
    task: Option<String>,
    /// Placement of the task, by its number.
    #[serde(skip_serializing_if = "Option::is_none")]
    incarnation: Option<u64>,
    /// Machine that the event is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<String>,
    /// Cause of a notice, an eviction, an exit or a death.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
    /// Code and values of that cause, for programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause_details: Option<Cause>,
    /// Event in words, for people.
    text: String,
}

pub(crate) async fn run(
    args: &EventsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    if let Some(about) = args.about.as_ref().filter(|_| args.follow) {
        // A job with a slip in its name would never have events.
        client.job(&about.job).await?;
    }
    let mut printer = Printer {
        is_json: options.json,
        about: args.about.clone(),
        has_printed: false,
        told: (0, 0),
        seen: (0, 0),
    };
    let mut from_index = args.from.unwrap_or(0);
    let mut is_resumed = false;
    let mut behind_since: Option<Instant> = None;
    loop {
        let watch = Watch { from_index, follow: args.follow };
        let stream = client.ask(Repeat::Freely, |mut service| async move {
            let stream = service.events(wire::EventsRequest::from(watch)).await?;
            Ok(stream.into_inner())
        });
        let mut stream = match stream.await {
            Ok(stream) => stream,
            Err(Error::NotInLog(Unserved::NotInLog { oldest_index, .. }))
                if is_resumed && from_index < oldest_index =>
            {
                let last = oldest_index - 1;
                note(&format!(
                    "events of log entries {from_index} to {last} are missing: the replica no longer has them"
                ));
                from_index = oldest_index;
                continue;
            }
            // The replica has not yet caught up with the previous replica.
            Err(error @ Error::NotInLog(_)) if is_resumed => {
                if behind_since.get_or_insert_with(Instant::now).elapsed() > client.patience() {
                    return Err(error.into());
                }
                sleep(AGAIN).await;
                client.switch_replica();
                continue;
            }
            Err(Error::NotInLog(it)) => {
                return Err(Failure::Failed(format!("{it}; --from takes one of these")));
            }
            Err(error) => return Err(error.into()),
        };
        (is_resumed, behind_since) = (true, None);
        printer.seen = (0, 0);
        loop {
            match stream.message().await {
                Ok(Some(reply)) => {
                    let Events { events, next_index } =
                        Events::try_from(reply).map_err(|error| {
                            Failure::Failed(format!("the answer cannot be read: {error}"))
                        })?;
                    events.into_iter().try_for_each(|told| printer.print(told))?;
                    from_index = next_index;
                }
                Ok(None) if !args.follow => {
                    if let Some(about) = args.about.as_ref().filter(|_| !printer.has_printed) {
                        // Reports an unknown job as such.
                        client.job(&about.job).await?;
                    }
                    return Ok(());
                }
                // Another replica continues the stream.
                Ok(None) | Err(_) => break,
            }
        }
        client.switch_replica();
        sleep(AGAIN).await;
    }
}

/// Printer that prints each event once. A broken stream is continued from the beginning of a log
/// entry, so some of its events may come again. Every replica makes the same events of an entry, in
/// the same order, so it is enough to count them.
struct Printer {
    is_json: bool,
    /// Job or task whose events are printed; `None` for all.
    about: Option<About>,
    has_printed: bool,
    /// Last log entry of which events were printed, and how many were.
    told: (u64, u64),
    /// Log entry that the present stream is at, and the number of its events so far.
    seen: (u64, u64),
}

impl Printer {
    fn is_new(&mut self, index: u64) -> bool {
        let count = if self.seen.0 == index { self.seen.1 + 1 } else { 1 };
        self.seen = (index, count);
        let is_new = self.seen > self.told;
        self.told = self.told.max(self.seen);
        is_new
    }

    fn print(&mut self, told: Told) -> Result<(), Failure> {
        let is_wanted = self.about.as_ref().is_none_or(|about| about.includes(&told.event.what));
        if !self.is_new(told.event.index) || !is_wanted {
            return Ok(());
        }
        self.has_printed = true;
        if self.is_json {
            let json = serde_json::to_string(&Line::of(told));
            return say(&json.map_err(|error| Failure::Failed(error.to_string()))?);
        }
        say(&format!("{} {} {}", told.event.index, show::time(told.event.at), told.text))
    }
}

impl Line {
    fn of(told: Told) -> Self {
        let Told { event, machine, text } = told;
        let mut line = Self {
            index: event.index,
            at: event.at.0,
            what: "",
            job: None,
            task: None,
            incarnation: None,
            machine,
            cause: None,
            cause_details: None,
            text,
        };
        match event.what {
            What::Submitted { job, .. } => {
                line.what = "submitted";
                line.job = Some(job.to_string());
            }
            What::Scaled { job, .. } => {
                line.what = "scaled";
                line.job = Some(job.to_string());
            }
            What::Updated { job, .. } => {
                line.what = "updated";
                line.job = Some(job.to_string());
            }
            What::Ended { job, end } => {
                line.what = match end {
                    JobEnd::Finished => "job-finished",
                    JobEnd::Failed => "job-failed",
                    JobEnd::Killed => "job-killed",
                };
                line.job = Some(job.to_string());
            }
            What::Task { job, task, incarnation, step, .. } => {
                line.task = Some(format!("{job}/{}", task.index));
                line.job = Some(job.to_string());
                line.incarnation = incarnation.map(|incarnation| incarnation.0);
                (line.what, line.cause) = step_words(&step);
                line.cause_details = Cause::of_step(&step);
            }
            What::Machine { step, .. } => {
                line.what = match step {
                    MachineStep::Added => "machine-added",
                    MachineStep::Up => "machine-up",
                    MachineStep::Down => "machine-down",
                    MachineStep::Drained => "machine-drained",
                    MachineStep::Repaired => "machine-repaired",
                    MachineStep::Removed => "machine-removed",
                };
            }
            What::Restored { .. } => line.what = "restored",
        }
        line
    }
}

fn step_words(step: &TaskStep) -> (&'static str, Option<String>) {
    match step {
        TaskStep::Scheduled => ("scheduled", None),
        TaskStep::Chosen(choice) => {
            ("scheduled", Some(format!("{}: {}", choice.by(), choice.reason())))
        }
        TaskStep::Started => ("started", None),
        TaskStep::Notified(cause) => ("notified", Some(cause.name().to_owned())),
        TaskStep::Evicted(cause) => ("evicted", Some(cause.name().to_owned())),
        TaskStep::Exited(cause) => ("exited", Some(describe_exit(cause))),
        TaskStep::Died(cause) => ("died", Some(describe_death(cause))),
        TaskStep::Health(true) => ("healthy", None),
        TaskStep::Health(false) => ("unhealthy", None),
        TaskStep::Unassigned => ("unassigned", None),
    }
}

#[cfg(test)]
mod tests {
    use cell::borglet::TaskKey;
    use cell::live::{MachineStep, TaskStep, What};

    use super::{About, Printer};

    #[test]
    fn events_of_one_job_or_task_are_told_from_others() {
        let job = |name: &str| What::Submitted { job: name.into(), uid: 1 };
        let task = |name: &str, index| What::Task {
            job: name.into(),
            task: TaskKey { job: 1, index },
            incarnation: None,
            machine: None,
            step: TaskStep::Started,
        };
        let machine = What::Machine { machine: cell::MachineId(0), step: MachineStep::Up };
        let all = [job("web"), task("web", 0), task("web", 1), job("we"), task("we", 0), machine];
        let of = |about: &str| {
            let about = About::parse(about).unwrap();
            all.iter().map(|what| u8::from(about.includes(what))).collect::<Vec<u8>>()
        };
        assert_eq!(of("web"), [1, 1, 1, 0, 0, 0]);
        assert_eq!(of("web/1"), [0, 0, 1, 0, 0, 0]);
        assert_eq!(of("we/0"), [0, 0, 0, 0, 1, 0]);
        About::parse("web/one").unwrap_err();
    }

    #[test]
    fn an_event_is_told_once_although_its_entry_is_told_again() {
        let mut printer =
            Printer { is_json: false, about: None, has_printed: false, told: (0, 0), seen: (0, 0) };
        let mut read = |indexes: &[u64]| {
            printer.seen = (0, 0);
            indexes.iter().map(|index| printer.is_new(*index)).collect::<Vec<bool>>()
        };
        assert_eq!(read(&[4, 4, 5]), [true, true, true]);
        // Entry 5 has three events; the stream broke off after the first.
        assert_eq!(read(&[5, 5, 5, 6]), [false, true, true, true]);
        assert_eq!(read(&[6, 7]), [false, true]);
    }
}
