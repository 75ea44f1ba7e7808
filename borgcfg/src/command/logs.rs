//! `logs`: prints what a task wrote, or what all tasks of a job did.
//!
//! - `place`: finds the machine that has a task's output, and asks it.
//! - `job`: prints the output of all tasks of a job, line by line.
//! - `follow`: prints new output of one task or of all, by a `follower` for each. `news` tells them of
//!   new runs, and `printed` what they may leave out after a broken connection.
//! - `earlier`: prints the output of a job whose name was taken again.
//! - `lines`: puts lines together.

mod earlier;
mod follow;
mod follower;
mod job;
mod lines;
mod news;
mod place;
mod printed;

use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use cell::live::view::script::{OutputFiles, RunNames};
use clap::Args;
use client::Client;
use proto::node::{LogStream, LogsPiece};
use serde::Serialize;

use self::follow::{Wanted, follow};
use self::place::{Output, Places};
use crate::failure::Failure;
use crate::node;
use crate::options::{Options, duration};
use crate::output::{note, say};

#[derive(Args, Debug)]
pub(crate) struct LogsArgs {
    /// Task whose output to print, or a job for all its tasks
    #[arg(value_name = "JOB[/INDEX]")]
    pub(super) name: String,
    /// Keep printing new output until the task or job ends
    ///
    /// The output continues across restarts and moves to other machines.
    #[arg(long, short)]
    follow: bool,
    /// Print only the last LINES lines of a task's log, or of each output file of a script
    #[arg(long, value_name = "LINES")]
    tail: Option<u64>,
    /// Print only the last BYTES bytes of each stream
    #[arg(long, value_name = "BYTES", conflicts_with = "tail")]
    tail_bytes: Option<u64>,
    /// Print only output newer than this, such as 10m
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    since: Option<Duration>,
    /// Print the output of the task's previous run, such as before a crash
    #[arg(long, short, conflicts_with = "incarnation")]
    previous: bool,
    /// Print the output of this run of the task [default: the newest]
    ///
    /// Each placement of a task has an incarnation number, which `borgcfg events --json` shows.
    #[arg(long, value_name = "NUMBER")]
    incarnation: Option<u64>,
    /// Print the output of an earlier job of yours with the same name
    ///
    /// `--earlier` selects the previous job, and `--earlier=N` goes back N jobs. This works even if the cell no
    /// longer lists that job, or another user now has a job with that name.
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "1",
        conflicts_with_all = ["follow", "previous", "incarnation"], value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) earlier: Option<u32>,
}

/// Piece of a log in JSON, one a line.
#[derive(Debug, Serialize)]
struct Piece<'a> {
    task: &'a str,
    stream: &'static str,
    text: &'a str,
}

pub(crate) async fn run(
    args: &LogsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    if let Some(back) = args.earlier {
        return earlier::run(back, args, options, client).await;
    }
    if !options.json
        && let Some(files) = output_files(&args.name, client).await?
    {
        note(&format!("{} {files}", args.name));
    }
    if !args.name.contains('/') {
        return job::run(args, options, client).await;
    }
    let task = node::task(client, &args.name).await?;
    let mut places = Places::find(args, options, client, task.machine.is_none()).await?;
    if args.follow {
        return follow(Wanted::Task(&task), vec![task.clone()], places, options).await;
    }
    let mut found = places.of(&task).open(options.timeout()).await?;
    if found.is_none() && task.machine.is_some() {
        // The task has not started there yet, but may have run before.
        places = Places::find(args, options, client, true).await?;
        found = places.of(&task).open(options.timeout()).await?;
    }
    let Some(output) = found else { return Err(places.nothing_of(&task.name)) };
    print_pieces(output, &task.name, options.json).await
}

/// Names the files to which a task or a job writes instead of its log. Wrong names and missing rights are left to the search for the log.
async fn output_files(name: &str, client: &mut Client) -> Result<Option<String>, Failure> {
    let (job, index) =
        name.rsplit_once('/').map_or((name, None), |(job, index)| (job, index.parse().ok()));
    let spec = match client.spec(job).await {
        Err(client::Error::Rejected(_) | client::Error::BadInput(_)) => return Ok(None),
        spec => spec?,
    };
    let index = index.or((spec.count == 1).then_some(0));
    if index.is_some_and(|index| index >= spec.count) {
        return Ok(None);
    }
    let names = RunNames { job: client.job(job).await?.uid, index, machine: None };
    Ok(OutputFiles::of(&spec, names).text())
}

async fn print_pieces(mut output: Output, task: &str, is_json: bool) -> Result<(), Failure> {
    while let Some(LogsPiece { stream, data }) = output.next().await? {
        if is_json {
            say_piece(task, stream, &data)?;
        } else {
            write(stream, &data)?;
        }
    }
    Ok(())
}

fn say_piece(task: &str, stream: LogStream, data: &[u8]) -> Result<(), Failure> {
    let stream = if stream == LogStream::Stdout { "stdout" } else { "stderr" };
    let piece = Piece { task, stream, text: &String::from_utf8_lossy(data) };
    say(&serde_json::to_string(&piece).map_err(|it| Failure::Failed(it.to_string()))?)
}

/// Writes to the standard stream of the same name. If its reader has closed the pipe, it has seen
/// enough: the program ends with exit code 0.
fn write(stream: LogStream, data: &[u8]) -> Result<(), Failure> {
    match put(stream, data) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => Err(Failure::Failed(format!("cannot write the output: {error}"))),
        Ok(()) => Ok(()),
    }
}

/// Writes to the standard stream of the same name.
pub(super) fn put(stream: LogStream, data: &[u8]) -> io::Result<()> {
    fn all(mut to: impl Write, data: &[u8]) -> io::Result<()> {
        to.write_all(data)?;
        to.flush()
    }
    match stream {
        LogStream::Stdout => all(io::stdout().lock(), data),
        LogStream::Stderr => all(io::stderr().lock(), data),
    }
}
