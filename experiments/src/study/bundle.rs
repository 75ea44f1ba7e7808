//! Bundles: several runs for another process, on any machine that sees the same files.
//!
//! A bundle is a file with all that its runs need, and its command has only absolute paths. The command
//! skips runs that are done, so an engine can repeat it at will.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use super::host::Host;
use super::inputs::or_stored_in;
use super::lab::Lab;
use super::plan::{VERSION, read_json};
use super::runner::{Job, Origin};
use super::store::{Record, Store};
use crate::folder::replace;
use crate::manifest::OwnPolicies;
use crate::output::sha256;
use crate::shell::quoted;
use crate::threads::Pool;

/// How bundles are made and run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Bundling {
    /// The command without the bundle's path.
    pub worker: Vec<String>,
    /// The folder from which relative paths of traces start.
    pub directory: PathBuf,
    /// Number of runs in a bundle; by default the square root of their number, which keeps both bundles and
    /// their number moderate.
    pub size: Option<NonZeroUsize>,
    pub threads: Option<NonZeroUsize>,
    /// Most times that a run is begun; `None` leaves that to the engine.
    pub attempts: Option<u32>,
}

/// The file of a bundle.
#[derive(Debug, Serialize, Deserialize)]
pub struct Bundle {
    schema_version: u32,
    folder: PathBuf,
    directory: PathBuf,
    #[serde(flatten)]
    origin: Origin,
    threads: Option<NonZeroUsize>,
    attempts: Option<u32>,
    jobs: Vec<Job>,
}

/// A bundle that is written.
#[derive(Debug)]
pub(super) struct Written {
    /// For a POSIX shell.
    pub command: String,
    pub ids: Vec<String>,
}

impl Bundling {
    pub(super) fn write(
        &self,
        origin: &Origin,
        store: &Store,
        units: &[&Job],
    ) -> anyhow::Result<Vec<Written>> {
        let mut units = units.to_vec();
        // A process reads each of its traces.
        units.sort_by_key(|unit| &unit.request.trace);
        let size = self.size.map_or(units.len().saturating_sub(1).isqrt() + 1, NonZeroUsize::get);
        let one = |units: &[&Job]| {
            let bundle = Bundle {
                schema_version: VERSION,
                folder: absolute(&store.folder)?,
                directory: self.directory.clone(),
                origin: origin.clone(),
                threads: self.threads,
                attempts: self.attempts,
                jobs: units.iter().copied().cloned().collect(),
            };
            let bytes = serde_json::to_vec(&bundle).context("the folder's path is not UTF-8")?;
            // Named by its content, so that no waiting task sees its bundle change.
            let path = absolute(store.work(&format!("bundles/{}.json", &sha256(&bytes)[..16])))?;
            replace(&path, &bytes)?;
            let words = self.worker.iter().cloned().chain([path.to_string_lossy().into_owned()]);
            let command = words.map(|word| quoted(&word)).collect::<Vec<_>>().join(" ");
            ensure!(
                !command.contains('\n'),
                "a command has to be one line, but a path has a line break"
            );
            Ok(Written { command, ids: units.iter().map(|it| it.id.clone()).collect() })
        };
        units.chunks(size).map(one).collect()
    }
}

impl Bundle {
    /// Reads a bundle.
    ///
    /// # Errors
    /// If the file is none.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        read_json(path)
    }

    /// Returns the custom policies, which the host has to restore.
    #[must_use]
    pub fn own_policies(&self) -> Option<&OwnPolicies> {
        self.origin.own_policies.as_ref()
    }

    /// Does the runs that are not done, in the working directory of the study, to which the process changes.
    /// Returns whether all are done.
    ///
    /// # Errors
    /// If results cannot be written.
    pub fn run(&self, host: &dyn Host) -> anyhow::Result<bool> {
        let (mut lab, store) =
            (Lab::new(host, &self.folder)?, Store { folder: self.folder.clone() });
        lab.substitute = or_stored_in(&self.folder, lab.substitute);
        let is_there = std::env::set_current_dir(&self.directory);
        let run = |job: &Job| {
            ensure!(is_there.is_ok(), "this machine has no folder `{}`", self.directory.display());
            ensure!(
                lab.program == self.origin.program,
                "the program has changed since the study was planned"
            );
            let request = lab.again(&job.request)?;
            ensure!(
                request.hash == job.request.hash,
                "a policy's file or package has changed since the study was planned"
            );
            Record::of(&lab, &request, job.seed)
        };
        let mut left: Vec<&Job> =
            self.jobs.iter().filter(|it| store.read(&it.id).is_none()).collect();
        // A run that took the process down with it lets the others go first.
        left.sort_by_cached_key(|it| store.attempts(&it.id));
        // A task sees all cores of its machine, whatever it was given.
        let given = std::env::var("SLURM_CPUS_PER_TASK").ok().and_then(|count| count.parse().ok());
        let pool = Pool::new(self.threads.or(given).or(Some(NonZeroUsize::MIN)))?;
        let done = pool.each(&left, |job| {
            let Job { id, name, .. } = job;
            if let Some(most) = self.attempts {
                if store.attempts(id) >= most {
                    return Ok(false);
                }
                store.count_attempt(id)?;
            }
            match run(job) {
                Ok(record) => store.write(id, &record).map(|()| true),
                Err(error) => {
                    host.note(&format!("FAILED {name}: {error:#}"));
                    store.fail(id, &format!("{error:#}")).map(|()| false)
                }
            }
        });
        done.into_iter().try_fold(true, |all, one| Ok(one? && all))
    }
}
