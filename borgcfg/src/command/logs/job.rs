//! Prints the output of all tasks of a job: each line with the task's name in front, task after task,
//! or with `--follow` all at once ([`follow`]).

use std::collections::VecDeque;
use std::time::Duration;

use cell::live::view::{Filter, TaskStatus};
use client::Client;
use proto::node::LogStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::follow::{Wanted, follow};
use super::lines::Lines;
use super::place::{Output, Places, index_of};
use super::{LogsArgs, say_piece, write};
use crate::failure::Failure;
use crate::options::Options;
use crate::output::note;
use crate::show;

/// Maximum number of tasks that are asked for ahead of the one that is printed.
const AHEAD_COUNT_MAX: usize = 16;

/// Time after which a machine that does not answer lets the next task go first.
const TURN_MAX: Duration = Duration::from_secs(1);

pub(super) async fn run(
    args: &LogsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let job = &args.name;
    // Reports an unknown job as such.
    client.job(job).await?;
    let filter = Filter { job: Some(job.clone()), ..Filter::default() };
    let (mut tasks, _) = client.list::<TaskStatus>(&filter, usize::MAX).await?;
    tasks.sort_by_key(|task| index_of(&task.name));
    let has_past = tasks.iter().any(|task| task.machine.is_none());
    let places = Places::find(args, options, client, has_past).await?;
    if args.follow {
        return follow(Wanted::Job(job), tasks, places, options).await;
    }
    let mut report = Report::default();
    print_in_turn(&tasks, &places, options, &mut report).await?;
    report.end(job, &places)
}

/// Prints what there is of each task, task after task. The next ones are asked meanwhile.
async fn print_in_turn(
    tasks: &[TaskStatus],
    places: &Places,
    options: &Options,
    report: &mut Report,
) -> Result<(), Failure> {
    let mut left = tasks.iter();
    let mut opened: VecDeque<(&str, JoinHandle<_>)> = VecDeque::new();
    loop {
        while opened.len() < AHEAD_COUNT_MAX
            && let Some(task) = left.next()
        {
            let output = places.of(task).open(options.timeout());
            opened.push_back((&task.name, tokio::spawn(output)));
        }
        let Some((name, mut output)) = opened.pop_front() else { return Ok(()) };
        let Ok(output) = timeout(TURN_MAX, &mut output).await else {
            opened.push_back((name, output));
            continue;
        };
        let output = output.map_err(|it| Failure::Failed(it.to_string()))?;
        let done = match output {
            Ok(Some(output)) => print_all(output, name, options.json).await.map(|()| true),
            Ok(None) => Ok(false),
            Err(failure) => Err(failure),
        };
        report.add(name, done);
    }
}

/// Number of tasks whose output was asked for, and of those that lack some.
#[derive(Debug, Default)]
pub(super) struct Report {
    task_count: usize,
    /// Number of tasks that have written nothing that is still there.
    silent_count: usize,
    /// Number of tasks whose machine did not tell everything.
    failed_count: usize,
}

impl Report {
    /// Notes whether a task had output, or why it could not be read.
    pub(super) fn add(&mut self, task: &str, done: Result<bool, Failure>) {
        self.task_count += 1;
        match done {
            Ok(true) => {}
            Ok(false) => self.silent_count += 1,
            Err(failure) => {
                self.failed_count += 1;
                note(&format!("{task}: {failure}"));
            }
        }
    }

    pub(super) fn end(self, job: &str, places: &Places) -> Result<(), Failure> {
        if self.failed_count > 0 {
            let count = show::count(u64::try_from(self.failed_count).unwrap_or(u64::MAX), "task");
            return Err(Failure::Failed(format!("the output of {count} is not complete")));
        }
        if self.silent_count == self.task_count {
            return Err(places.nothing_of(job));
        }
        Ok(())
    }
}

pub(super) fn print(
    task: &str,
    stream: LogStream,
    line: &[u8],
    is_json: bool,
) -> Result<(), Failure> {
    if is_json {
        return say_piece(task, stream, line);
    }
    write(stream, &[task.as_bytes(), b": ", line].concat())
}

pub(super) async fn print_all(
    mut output: Output,
    task: &str,
    is_json: bool,
) -> Result<(), Failure> {
    let mut lines = Lines::default();
    while let Some(piece) = output.next().await? {
        let stream = piece.stream;
        for line in lines.take(piece) {
            print(task, stream, &line, is_json)?;
        }
    }
    for (stream, line) in lines.end() {
        print(task, stream, &line, is_json)?;
    }
    Ok(())
}
