//! The real, unmodified kube-scheduler as a policy.
//!
//! `kube-binary:PATH` runs it against a stand-in for the API server (`binary`). It draws its own random numbers, so a
//! run cannot be repeated; `kube-record:FILE` follows the `record` of one instead. In both cases
//! [`scheduler::kube::external`] checks each decision.

#[cfg(feature = "kube-binary")]
pub mod binary;
mod record;

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, anyhow, bail, ensure};
use cell::{Cell, JobKind};
use scheduler::Policy;
use scheduler::kube::external::{Changes, Decision, External};
use scheduler::kube::{Cluster, Release};
use warnings::problem;

use self::record::{Playback, Record};
use crate::args::PolicyArgs;

const BINARY: &str = "kube-binary:";
const RECORD: &str = "kube-record:";

/// Whether a policy's name is that of a real kube-scheduler, or of its record.
#[must_use]
pub fn is_named(policy: &str) -> bool {
    policy.starts_with(BINARY) || policy.starts_with(RECORD)
}

/// Where decisions come from.
trait Source: Debug + Send {
    /// Returns the version of the scheduler.
    fn version(&self) -> &str;

    /// Returns a hash of the files that decide.
    fn fingerprint(&self) -> anyhow::Result<String>;

    fn decide(&mut self, cluster: &Cluster, changes: &Changes) -> anyhow::Result<Vec<Decision>>;

    /// Ends the run.
    fn finish(&mut self) -> anyhow::Result<()>;
}

/// The real kube-scheduler for one run, whose result counts only if [`RealScheduler::finish`] succeeds.
#[derive(Debug)]
pub struct RealScheduler {
    name: String,
    record_to: Option<PathBuf>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared(Mutex<Run>);

#[derive(Debug)]
struct Run {
    source: Box<dyn Source>,
    record: Record,
    failure: Option<anyhow::Error>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl External for Shared {
    fn decide(&self, cluster: &Cluster, changes: &Changes) -> Vec<Decision> {
        let run = &mut *lock(&self.0);
        if run.failure.is_some() {
            return Vec::new();
        }
        let decisions = run
            .source
            .decide(cluster, changes)
            .map_err(|error| run.failure = Some(error))
            .unwrap_or_default();
        run.record.push(cluster, changes, &decisions);
        decisions
    }

    fn fail(&self, problem: String) {
        lock(&self.0).failure.get_or_insert(anyhow!(problem));
    }
}

#[cfg(feature = "kube-binary")]
use binary::open;

#[cfg(not(feature = "kube-binary"))]
fn open(_: &str, _: bool) -> anyhow::Result<(Box<dyn Source>, Option<PathBuf>)> {
    bail!("this program was built without the feature `kube-binary`; `make build` has it")
}

impl RealScheduler {
    /// Returns the scheduler that the options name, if they name one.
    ///
    /// # Errors
    /// If it does not run, is too old, or cannot honour an option.
    pub fn for_packing(args: &PolicyArgs) -> anyhow::Result<Option<Self>> {
        Self::named(&args.policy, args.sample, false)
    }

    pub(crate) fn named(
        name: &str,
        sample: Option<u32>,
        is_replay: bool,
    ) -> anyhow::Result<Option<Self>> {
        if !is_named(name) {
            return Ok(None);
        }
        ensure!(
            sample.is_none(),
            problem!(
                Conflict,
                "{--sample}: {name} samples by the percentageOfNodesToScore of its configuration",
                name
            )
        );
        if let Some(path) = name.strip_prefix(RECORD) {
            let text = user_files::read_to_string(path)
                .with_context(|| format!("cannot read `{path}`"))?;
            return Self::following(name, &text).map(Some);
        }
        let (source, record_to) =
            open(&name[BINARY.len()..], is_replay).with_context(|| name.to_owned())?;
        if let Some(path) = &record_to {
            // A path that cannot be written should not cost a run.
            user_files::probe_output(path)
                .with_context(|| format!("{name}: cannot write `{}`", path.display()))?;
        }
        Ok(Some(Self { record_to, ..Self::new(name, source) }))
    }

    /// Returns a scheduler that decides as a record says.
    pub(crate) fn following(name: &str, record: &str) -> anyhow::Result<Self> {
        Ok(Self::new(name, Box::new(Playback::parse(record).with_context(|| name.to_owned())?)))
    }

    fn new(name: &str, source: Box<dyn Source>) -> Self {
        let run = Run { record: Record::new(source.version()), source, failure: None };
        Self { name: name.to_owned(), record_to: None, shared: Arc::new(Shared(Mutex::new(run))) }
    }

    /// Returns the policy to run.
    #[must_use]
    pub fn policy(&self) -> Policy {
        let release = Release::parse(lock(&self.shared.0).source.version()).unwrap_or_default();
        Policy::external(self.name.clone(), self.shared.clone()).of_release(release)
    }

    /// Returns the file to which the decisions will be written.
    pub(crate) fn record_path(&self) -> Option<&PathBuf> {
        self.record_to.as_ref()
    }

    /// Returns what tells it from other schedulers in a study.
    pub(crate) fn fingerprint(&self) -> anyhow::Result<String> {
        if self.record_to.is_some() {
            bail!(
                "{}: leave out `record`, because a study keeps the decisions with each run",
                self.name
            );
        }
        lock(&self.shared.0).source.fingerprint()
    }

    /// Whether the run has failed, so that nothing more is placed.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        lock(&self.shared.0).failure.is_some()
    }

    /// Ends the scheduler, and returns the record of its decisions: one line of JSON.
    ///
    /// # Errors
    /// If it hung, crashed or bound a pod without room, or the record cannot be written.
    pub fn finish(&self) -> anyhow::Result<String> {
        let run = &mut *lock(&self.shared.0);
        let finished = run.source.finish();
        run.failure.take().map_or(finished, Err).with_context(|| self.name.clone())?;
        let text = serde_json::to_string(&run.record)?;
        if let Some(path) = &self.record_to {
            let written = user_files::OutputFile::create(path)
                .and_then(|file| file.finish_with(format!("{text}\n").as_bytes()));
            written.with_context(|| format!("cannot write `{}`", path.display()))?;
        }
        Ok(text)
    }
}

/// Refuses a cell that cannot be given to a real kube-scheduler, if the policy names one.
///
/// # Errors
/// If the cell has alloc sets.
pub fn check_cell(policy: &str, cell: &Cell) -> anyhow::Result<()> {
    ensure!(
        !is_named(policy) || cell.jobs.iter().all(|job| job.kind == JobKind::Job),
        "{policy}: the trace has alloc sets, which Kubernetes does not have"
    );
    Ok(())
}
