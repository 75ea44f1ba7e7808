//! The runner of studies: does the runs that are not stored yet, on threads or in other processes.

use std::fs::File;
use std::num::NonZeroUsize;
use std::path::{Path, absolute};

use anyhow::{anyhow, ensure};
use rayon::ThreadPoolBuildError;
use serde::{Deserialize, Serialize};
use warnings::problem;

use super::bundle::Bundling;
use super::code::Code;
use super::lab::Request;
use super::on_cell::{self, LiveCell};
use super::store::{Record, Store};
use super::submission::{self, Submission};
use super::{Engine, Host, StudyArgs, report};
use crate::manifest::OwnPolicies;
use crate::progress::{Progress, counter};
use crate::threads::Pool;

/// How often a run is repeated on Slurm unless the user says otherwise.
const RETRIES: u32 = 2;

impl StudyArgs {
    /// Whether other processes do the runs.
    pub(super) fn delegates(&self) -> bool {
        self.submits_arrays() || self.print_commands
    }

    fn submits_arrays(&self) -> bool {
        matches!(self.on, Engine::Slurm | Engine::Cell)
    }

    fn cell(&self) -> Option<LiveCell> {
        (self.on == Engine::Cell).then(LiveCell::usual)
    }

    /// Refuses options that would have no effect, and a Slurm or a cell that is needed and not there.
    pub(super) fn check_engine(&self) -> anyhow::Result<()> {
        ensure!(
            self.submits_arrays()
                || self.sbatch.is_empty() && self.retries.is_none() && !self.detach,
            problem!(
                MissingOption,
                "{--retries}, {--detach} and options after `--` need {--on=slurm} or {--on=cell}"
            )
        );
        ensure!(
            self.delegates() || self.bundle.is_none(),
            problem!(
                MissingOption,
                "{--bundle} needs {--on=slurm}, {--on=cell} or {--print-commands}"
            )
        );
        if self.submits_arrays() && !self.dry_run {
            submission::check(&self.sbatch, self.cell().as_ref())
        } else {
            Ok(())
        }
    }
}

/// A run as any process can do it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Job {
    /// The hash of all that decides it.
    pub id: String,
    /// Its name in messages.
    pub name: String,
    pub request: Request,
    pub seed: u64,
}

/// What all runs of a folder share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    /// SHA-256 of the study's plan.
    pub plan: String,
    /// Hash of the program.
    pub program: String,
    pub own_policies: Option<OwnPolicies>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
}

/// Why there are no results yet: other processes have the runs.
#[derive(Debug, Default, thiserror::Error)]
#[error("runs are pending")]
pub(super) struct Pending {
    /// The batch system, such as "on Slurm".
    pub place: &'static str,
    /// Number of the runs that wait or run there.
    pub count: usize,
    /// The commands of the bundles, if they were asked for.
    pub commands: Vec<String>,
}

/// Threads, and a folder that keeps the runs.
#[derive(Debug)]
pub(super) struct Runner<'h> {
    pub pool: Pool,
    threads: Option<NonZeroUsize>,
    folder: Folder<'h>,
}

/// A folder of runs, which this process holds alone.
#[derive(Debug)]
pub(super) struct Folder<'h> {
    store: Store,
    origin: Origin,
    host: &'h dyn Host,
    /// `None` if runs are only gathered.
    args: Option<&'h StudyArgs>,
    waits: bool,
    _lock: File,
}

impl<'h> Folder<'h> {
    /// Opens a folder in which runs are done as `args` say.
    pub(super) fn open(
        path: &Path,
        origin: Origin,
        args: &'h StudyArgs,
        host: &'h dyn Host,
    ) -> anyhow::Result<Self> {
        if args.on == Engine::Cell {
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
                    missing.iter().try_for_each(|job| store.forget(&job.id))?;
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
    /// Starts so many threads, or one per core.
    pub(super) fn new(
        threads: Option<NonZeroUsize>,
        folder: Folder<'h>,
    ) -> Result<Self, ThreadPoolBuildError> {
        Ok(Self { pool: Pool::new(threads)?, threads, folder })
    }

    /// Whether other processes do the runs.
    pub(super) fn delegates(&self) -> bool {
        self.folder.args.is_none_or(StudyArgs::delegates)
    }

    /// Returns the result of each job, or why it has failed. `work` does a job in this process.
    ///
    /// # Errors
    /// [`Pending`]; or if Slurm fails, or the user has stopped the work.
    pub(super) fn run(
        &self,
        jobs: &[Job],
        work: impl Fn(&Job) -> anyhow::Result<Record> + Sync,
    ) -> anyhow::Result<Vec<anyhow::Result<Record>>> {
        let store = &self.folder.store;
        let stored: Vec<Option<Record>> = jobs.iter().map(|job| store.read(&job.id)).collect();
        let missing = jobs.iter().zip(&stored).filter(|(_, record)| record.is_none());
        let missing: Vec<&Job> = missing.map(|(job, _)| job).collect();

        let ran = if self.delegates() && !missing.is_empty() {
            self.folder.delegate(jobs, &missing, self.threads)?;
            let why = |job: &Job| {
                store.failure(&job.id).unwrap_or("it has not been run to its end".to_owned())
            };
            missing
                .into_iter()
                .map(|job| store.read(&job.id).ok_or_else(|| anyhow!(why(job))))
                .collect()
        } else {
            self.run_here(&missing, work)?
        };
        let mut ran = ran.into_iter();
        Ok(stored.into_iter().filter_map(|record| record.map(Ok).or_else(|| ran.next())).collect())
    }

    fn run_here(
        &self,
        jobs: &[&Job],
        work: impl Fn(&Job) -> anyhow::Result<Record> + Sync,
    ) -> anyhow::Result<Vec<anyhow::Result<Record>>> {
        let Folder { store, host, .. } = &self.folder;
        let progress = |progress: Progress<'_>| host.progress(progress);
        let done = counter(jobs.len(), &progress);
        progress(Progress { done: 0, total: jobs.len(), row: "" });
        let ran = self.pool.each(jobs, |job| {
            ensure!(!host.is_stopped(), "stopped");
            let result =
                work(job).and_then(|record| store.write(&job.id, &record).map(|()| record));
            // The study goes on without the run, and a later `gather` names it.
            if let Err(error) = &result
                && !host.is_stopped()
            {
                host.note(&format!("FAILED {}: {error:#}", job.name));
                // If this cannot be written, neither can the page, which says so.
                let _ = store.fail(&job.id, &format!("{error:#}"));
            }
            done(&job.name);
            result
        });
        ensure!(!host.is_stopped(), "stopped");
        Ok(ran)
    }
}
