//! The runner of studies and presets: does the runs that are not stored yet, on threads or in other processes.

use std::fs::File;
use std::num::NonZeroUsize;
use std::path::{Path, absolute};

use anyhow::{anyhow, bail, ensure};
use rayon::ThreadPoolBuildError;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::bundle::Bundling;
use super::code::Code;
use super::lab::Request;
use super::on_cell::{self, LiveCell};
use super::store::{Record, Store};
use super::submission::{self, Submission};
use super::{Engine, Host, StudyArgs, report};
use crate::manifest::OwnPolicies;
use crate::presets::Spec;
use crate::run::Progress;
use crate::threads::{Pool, counter};

/// How often a run is repeated on Slurm unless the user says otherwise.
const RETRIES: u32 = 2;

/// Where the runs of a preset are done. [`StudyArgs`] has the same options among its released fields.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Parallel runs")]
pub(crate) struct EngineArgs {
    /// Where to execute the runs [default: local]
    #[arg(long, value_enum, value_name = "ENGINE", requires = "out")]
    on: Option<Engine>,
    /// Print one command per bundle of runs, for your own job runner
    ///
    /// Only the next stage of runs is printed. Execute the printed commands and repeat this command until it prints
    /// no more.
    #[arg(long, conflicts_with = "on", requires = "out")]
    pub print_commands: bool,
    /// Number of runs per bundle (one array task or printed command)
    ///
    /// The default is the square root of the number of runs.
    #[arg(long, value_name = "N")]
    bundle: Option<NonZeroUsize>,
    /// Number of retries for a run that fails or is killed [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100))]
    retries: Option<u32>,
    /// Submit the runs to Slurm or to the cell, and exit without waiting
    ///
    /// Repeat the command later to continue.
    #[arg(long)]
    detach: bool,
    /// Options for sbatch, such as --partition=short --time=30
    #[arg(last = true, value_name = "SBATCH OPTIONS")]
    sbatch: Vec<String>,
}

impl From<&StudyArgs> for EngineArgs {
    fn from(args: &StudyArgs) -> Self {
        let StudyArgs { on, print_commands, bundle, retries, detach, .. } = *args;
        Self { on: Some(on), print_commands, bundle, retries, detach, sbatch: args.sbatch.clone() }
    }
}

impl EngineArgs {
    /// Whether other processes do the runs.
    pub(crate) fn delegates(&self) -> bool {
        self.submits_arrays() || self.print_commands
    }

    fn submits_arrays(&self) -> bool {
        matches!(self.on, Some(Engine::Slurm | Engine::Cell))
    }

    fn cell(&self) -> Option<LiveCell> {
        (self.on == Some(Engine::Cell)).then(LiveCell::usual)
    }

    /// Refuses options that would have no effect; with `submits` also a Slurm or a cell that is not there.
    pub(crate) fn check(&self, submits: bool) -> anyhow::Result<()> {
        ensure!(
            self.submits_arrays()
                || self.sbatch.is_empty() && self.retries.is_none() && !self.detach,
            "--retries, --detach and options after `--` need --on slurm or --on cell"
        );
        ensure!(
            self.delegates() || self.bundle.is_none(),
            "--bundle needs --on slurm, --on cell or --print-commands"
        );
        if self.submits_arrays() && submits {
            submission::check(&self.sbatch, self.cell().as_ref())
        } else {
            Ok(())
        }
    }
}

/// A run as any process can do it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    /// The hash of all that decides it.
    pub id: String,
    /// Its name in messages.
    pub name: String,
    pub what: What,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum What {
    /// A configuration of a study, with a seed.
    Configuration(Request, u64),
    /// A part of [`Origin::preset`].
    Part(Value),
}

/// What all runs of a folder share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// SHA-256 of a study's plan, or of a preset with its inputs.
    pub plan: String,
    /// Hash of the program.
    pub program: String,
    pub own_policies: Option<OwnPolicies>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    pub preset: Option<Spec>,
}

/// The result of a run, which can be kept as a record.
pub(crate) trait Stored: Sized + Send {
    fn to_record(&self) -> Record;
    fn of_record(record: Record) -> Option<Self>;
}

impl Stored for Record {
    fn to_record(&self) -> Record {
        self.clone()
    }

    fn of_record(record: Record) -> Option<Self> {
        Some(record)
    }
}

/// Why there are no results yet: other processes have the runs.
#[derive(Debug, Default, thiserror::Error)]
#[error("runs are pending")]
pub(crate) struct Pending {
    /// The batch system, such as "on Slurm".
    pub place: &'static str,
    /// Number of the runs that wait or run there.
    pub count: usize,
    /// The commands of the bundles, if they were asked for.
    pub commands: Vec<String>,
}

/// Threads, and perhaps a folder that keeps the runs.
#[derive(Debug)]
pub(crate) struct Runner<'h> {
    pub pool: Pool,
    threads: Option<NonZeroUsize>,
    pub folder: Option<Folder<'h>>,
}

/// A folder of runs, which this process holds alone.
#[derive(Debug)]
pub(crate) struct Folder<'h> {
    store: Store,
    pub origin: Origin,
    host: &'h dyn Host,
    /// `None` if runs are only gathered.
    args: Option<EngineArgs>,
    waits: bool,
    _lock: File,
}

impl<'h> Folder<'h> {
    /// Opens a folder in which runs are done as `args` say.
    pub(crate) fn open(
        path: &Path,
        origin: Origin,
        args: EngineArgs,
        host: &'h dyn Host,
    ) -> anyhow::Result<Self> {
        if args.on == Some(Engine::Cell) {
            on_cell::check_folder(&absolute(path)?)?;
        }
        let folder = Self::gather(path, origin, !args.detach, host)?;
        if !args.submits_arrays() {
            submission::forget(&folder.store)?;
        }
        Ok(Self { args: Some(args), ..folder })
    }

    /// Opens a folder whose runs other processes have already.
    pub(super) fn gather(
        path: &Path,
        origin: Origin,
        waits: bool,
        host: &'h dyn Host,
    ) -> anyhow::Result<Self> {
        let (store, _lock) = (Store { folder: path.to_owned() }, report::lock(path)?);
        Ok(Self { store, origin, host, args: None, waits, _lock })
    }

    /// Returns the number of runs that are stored.
    pub(crate) fn run_count(&self) -> usize {
        self.store.ids().len()
    }

    /// Has the missing runs done by other processes, and returns when none will come any more.
    fn delegate(
        &self,
        jobs: &[Job],
        missing: &[&Job],
        threads: Option<NonZeroUsize>,
    ) -> anyhow::Result<()> {
        let Self { store, origin, host, .. } = self;
        let submission = match &self.args {
            None => Submission::of(origin, store)?,
            Some(args) => {
                let copy = store.work(&format!("programs/{}", &origin.program[..16]));
                let bundling = Bundling {
                    worker: host.worker(&absolute(copy)?)?,
                    directory: std::env::current_dir()?,
                    size: args.bundle,
                    threads,
                    attempts: (!args.print_commands).then_some(1 + args.retries.unwrap_or(RETRIES)),
                };
                if args.print_commands {
                    let failure =
                        missing.iter().find_map(|job| Some((&job.name, store.failure(&job.id)?)));
                    missing.iter().try_for_each(|job| store.forget(&job.id))?;
                    // A preset is repeated until it prints nothing, which a run that always fails would never let it.
                    if let Some((name, why)) = failure.filter(|_| origin.preset.is_some()) {
                        bail!("{name} has failed: {why}");
                    }
                    let commands =
                        bundling.write(origin, store, missing)?.into_iter().map(|it| it.command);
                    return Err(
                        Pending { count: 0, place: "", commands: commands.collect() }.into()
                    );
                }
                Some(Submission::begin(
                    origin,
                    jobs,
                    store,
                    bundling,
                    args.sbatch.clone(),
                    args.cell(),
                )?)
            }
        };
        let place = submission.as_ref().map_or("", Submission::place);
        let count =
            submission.map_or(Ok(0), |mut it| it.follow(origin, jobs, store, *host, self.waits))?;
        ensure!(count == 0, Pending { count, place, commands: Vec::new() });
        Ok(())
    }
}

impl<'h> Runner<'h> {
    /// Starts so many threads, or one per core. Without a folder nothing is kept.
    pub(crate) fn new(
        threads: Option<NonZeroUsize>,
        folder: Option<Folder<'h>>,
    ) -> Result<Self, ThreadPoolBuildError> {
        Ok(Self { pool: Pool::new(threads)?, threads, folder })
    }

    /// Whether other processes do the runs.
    pub(crate) fn delegates(&self) -> bool {
        self.folder.as_ref().is_some_and(|it| it.args.as_ref().is_none_or(EngineArgs::delegates))
    }

    /// Returns the result of each job, or why it has failed. `work` does the job at a position in this process.
    ///
    /// # Errors
    /// [`Pending`]; or if Slurm fails, or the user has stopped the work.
    pub(crate) fn run<T: Stored>(
        &self,
        jobs: &[Job],
        progress: &(dyn Fn(Progress<'_>) + Sync),
        work: impl Fn(usize) -> anyhow::Result<T> + Sync,
    ) -> anyhow::Result<Vec<anyhow::Result<T>>> {
        let folder = self.folder.as_ref();
        let read = |job: &Job| T::of_record(folder?.store.read(&job.id)?);
        let mut all: Vec<Option<anyhow::Result<T>>> =
            jobs.iter().map(|job| read(job).map(Ok)).collect();
        let missing: Vec<usize> = (0..jobs.len()).filter(|&at| all[at].is_none()).collect();
        let ran = match folder.filter(|_| self.delegates() && !missing.is_empty()) {
            Some(folder) => {
                let missing: Vec<&Job> = missing.iter().map(|&at| &jobs[at]).collect();
                folder.delegate(jobs, &missing, self.threads)?;
                let why = |job: &Job| {
                    folder
                        .store
                        .failure(&job.id)
                        .unwrap_or("it has not been run to its end".to_owned())
                };
                missing.into_iter().map(|job| read(job).ok_or_else(|| anyhow!(why(job)))).collect()
            }
            None => self.run_here(jobs, &missing, progress, work)?,
        };
        missing.into_iter().zip(ran).for_each(|(at, result)| all[at] = Some(result));
        Ok(all.into_iter().flatten().collect())
    }

    fn run_here<T: Stored>(
        &self,
        jobs: &[Job],
        missing: &[usize],
        progress: &(dyn Fn(Progress<'_>) + Sync),
        work: impl Fn(usize) -> anyhow::Result<T> + Sync,
    ) -> anyhow::Result<Vec<anyhow::Result<T>>> {
        let is_stopped = || self.folder.as_ref().is_some_and(|it| it.host.is_stopped());
        let done = counter(missing.len(), progress);
        progress(Progress { done: 0, total: missing.len(), row: "" });
        let ran = self.pool.each(missing, |&at| {
            ensure!(!is_stopped(), "stopped");
            let (Job { id, name, .. }, mut result) = (&jobs[at], work(at));
            if let Some(Folder { store, host, origin, .. }) = &self.folder {
                result = result.and_then(|it| store.write(id, &it.to_record()).map(|()| it));
                // A study goes on without the run, and a later `gather` names it. A preset ends with the error.
                if let (Err(error), false, None) = (&result, is_stopped(), &origin.preset) {
                    host.note(&format!("FAILED {name}: {error:#}"));
                    // If this cannot be written, neither can the page, which says so.
                    let _ = store.fail(id, &format!("{error:#}"));
                }
            }
            done(name);
            result
        });
        ensure!(!is_stopped(), "stopped");
        Ok(ran)
    }
}
