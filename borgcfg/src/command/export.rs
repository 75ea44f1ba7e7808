//! `export trace`: writes the cell's history as Parquet, in the schema of Google's trace of 2019.

use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use client::{Client, Log};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};
use traces::export::{CellExport, ExportOptions, Exported};

use super::file;
use crate::failure::Failure;
use crate::options::{Options, duration};
use crate::output::{self, note};

/// Pause before a broken stream is begun anew.
const AGAIN: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub(crate) struct ExportArgs {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Export machines, jobs and task events as Parquet files
    ///
    /// The files use the schema of Google's 2019 trace, and start at the oldest entry in the replica's log. They
    /// contain no commands, environment variables or secrets.
    ///
    /// Example: borgcfg export trace --out trace; fauxmaster replay --trace google-2019:trace
    Trace(TraceArgs),
}

#[derive(Args, Debug)]
struct TraceArgs {
    /// Output folder, which must be new or empty
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Keep exporting new events until Ctrl-C or SIGTERM
    #[arg(long, short)]
    follow: bool,
    /// Interval at which --follow writes a new set of files
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration, requires = "follow")]
    every: Duration,
    /// Replace names with salted hashes, for publishing
    ///
    /// The names of users, jobs, machines and attributes are replaced.
    #[arg(long)]
    hash_names: bool,
}

struct Run<'a> {
    args: &'a TraceArgs,
    options: ExportOptions,
    export: Option<CellExport>,
    /// Number of gaps that were named.
    gap_count: usize,
}

pub(crate) async fn run(
    ExportArgs { what: What::Trace(args) }: &ExportArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let mut run = Run { args, options: ExportOptions::default(), export: None, gap_count: 0 };
    if args.hash_names {
        let salt = run.options.salt.insert([0; 32]);
        let read = std::fs::File::open("/dev/urandom").and_then(|mut it| it.read_exact(salt));
        read.map_err(|error| Failure::Failed(format!("no random numbers: {error}")))?;
    }
    let done = if args.follow {
        let listen = |kind| signal(kind).map_err(|error| Failure::Failed(error.to_string()));
        let (mut interrupt, mut terminate) =
            (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        tokio::select! {
            failure = run.follow(client) => Err(failure),
            _ = interrupt.recv() => Ok(()),
            _ = terminate.recv() => Ok(()),
        }
    } else {
        run.catch_up(client).await
    };
    // What was read before a failure is kept.
    let exported = run.flush();
    done?;
    output::answer(options.json, &exported?, |it| format!("{}: {it}", args.out.display()))
}

impl Run<'_> {
    fn cannot(&self, error: &io::Error) -> Failure {
        Failure::BadInput(format!("cannot export to {}: {error}", self.args.out.display()))
    }

    /// Exports what a replica's log holds.
    async fn catch_up(&mut self, client: &mut Client) -> Result<(), Failure> {
        let file = file::fetch(client).await?;
        let done = match &mut self.export {
            Some(export) => export.catch_up(&file, file.last_index()),
            None => CellExport::create(&self.args.out, &file, file.last_index(), &self.options)
                .map(|it| self.export = Some(it)),
        };
        done.map_err(|error| self.cannot(&error))
    }

    fn flush(&mut self) -> Result<Exported, Failure> {
        let exported = self.export.as_mut().map(CellExport::flush).transpose();
        let exported = exported.map_err(|error| self.cannot(&error))?.unwrap_or_default();
        exported.gaps[self.gap_count..].iter().for_each(|&gap| note(&Exported::gap_line(gap)));
        self.gap_count = exported.gaps.len();
        Ok(exported)
    }

    /// Follows the log until that fails for good. A cell that does not answer is waited for.
    async fn follow(&mut self, client: &mut Client) -> Failure {
        let mut last_problem = String::new();
        loop {
            let problem = match self.follow_one_replica(client).await {
                Ok(problem) => problem,
                Err(failure @ (Failure::BadInput(_) | Failure::Rejected(_))) => return failure,
                Err(failure) if self.export.is_none() => return failure,
                Err(failure) => failure.to_string(),
            };
            if let Err(failure) = self.flush() {
                return failure;
            }
            if problem != last_problem {
                note(&format!("{problem}; trying again"));
            }
            last_problem = problem;
            client.switch_replica();
            sleep(AGAIN).await;
        }
    }

    /// Returns why the stream ended.
    async fn follow_one_replica(&mut self, client: &mut Client) -> Result<String, Failure> {
        let (state, mut log) = Log::begin(client).await.map_err(Failure::from)?;
        let mut index = state.index();
        drop(state);
        if self.export.as_ref().is_none_or(|export| export.index() < index) {
            // The newest state is at least as late as the stream's, and cannot have left the log meanwhile.
            self.catch_up(client).await?;
        }
        self.flush()?;
        let mut flushed = Instant::now();
        loop {
            let entries = match log.next().await {
                Ok(followed) => followed.entries,
                Err(problem) => return Ok(problem),
            };
            for data in entries {
                index += 1;
                let Some(export) = self.export.as_mut().filter(|export| export.index() < index)
                else {
                    continue;
                };
                if export.index() + 1 < index {
                    return Ok("the replicas are at different indexes".to_owned());
                }
                let entry = (!data.is_empty()).then(|| borgmaster_core::decode(&data)).transpose();
                let entry = entry
                    .map_err(|error| Failure::BadInput(format!("log entry {index}: {error}")))?;
                export.apply(entry.as_ref()).map_err(|error| self.cannot(&error))?;
            }
            if flushed.elapsed() >= self.args.every {
                self.flush()?;
                flushed = Instant::now();
            }
        }
    }
}
