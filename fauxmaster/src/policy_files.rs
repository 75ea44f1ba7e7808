//! Policies that are named by a Python file, as in `mine.py:balanced`.
//!
//! The Python package runs the programs with a [`Loader`]. The stand-alone programs have none, and refuse such names.

use std::sync::OnceLock;

use anyhow::Context;
use replay::Report;
use replay::both::Both;
use replay::{Options, Watch};
use scheduler::Policy;
use warnings::Warning;

use crate::measure::{Measured, WithPolicy};
use crate::run::Run;
use crate::work::Work;

/// A policy that can be called again after it has failed.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Recoverable {
    /// The policy, which fails by a panic.
    pub policy: Policy,
    /// Returns the error behind such a panic, and forgets that error.
    pub take_failure: Box<dyn Fn() -> Option<String> + Send>,
}

/// Makes policies from their files.
pub trait Loader: Sync {
    /// Returns an instance of a policy. It may pack a cell. With `is_for_replay`, it only serves to check options.
    ///
    /// # Errors
    /// If the file cannot be run, or does not define the policy.
    fn policy(&self, name: &str, is_for_replay: bool) -> anyhow::Result<Policy>;

    /// Returns an instance of a policy for an extender of kube-scheduler.
    ///
    /// # Errors
    /// As [`Loader::policy`], and if the policy needs a replay.
    fn for_extender(&self, name: &str) -> anyhow::Result<Recoverable>;

    /// Calls `run` with a new instance of a policy, and with the observer that this instance needs in a replay. Returns
    /// the warnings about the policy.
    ///
    /// # Errors
    /// If the policy or `run` fails.
    fn replay(&self, name: &str, run: WithPolicy<'_>) -> anyhow::Result<Vec<Warning>>;
}

static LOADER: OnceLock<&'static dyn Loader> = OnceLock::new();

/// Sets the loader of this process, before a program begins.
pub fn set_loader(loader: &'static dyn Loader) {
    LOADER.get_or_init(|| loader);
}

/// Whether a policy's name refers to a Python file.
#[must_use]
pub fn is_named(name: &str) -> bool {
    let file = name.split(':').next().unwrap_or_default();
    file.ends_with(".py") && Policy::by_name(name).is_err()
}

fn loader(name: &str) -> anyhow::Result<&'static dyn Loader> {
    LOADER.get().copied().with_context(|| {
        format!(
            "{name}: this build cannot run a policy in Python: use the commands `fauxmaster` and `experiments` that \
             `pip install ./python` provides, and put their folder first in the PATH (see docs/own-policy.md)"
        )
    })
}

/// Does what [`Loader::policy`] does.
pub(crate) fn policy(name: &str, is_for_replay: bool) -> anyhow::Result<Policy> {
    loader(name)?.policy(name, is_for_replay)
}

/// Does what [`Loader::for_extender`] does.
#[cfg(feature = "kube-client")]
pub(crate) fn for_extender(name: &str) -> anyhow::Result<Recoverable> {
    loader(name)?.for_extender(name)
}

/// Replays work under a policy from a file. Such a policy may keep state, so the replay gets a new instance.
pub(crate) fn replay(
    run: &Run,
    work: &Work,
    options: &Options,
    watch: &mut dyn Watch,
) -> anyhow::Result<Report> {
    let name = options.policy.name();
    let mut report = None;
    let warnings = loader(name)?.replay(name, &mut |custom, of_policy| {
        let options = Options { policy: run.options(custom)?.policy, ..options.clone() };
        report = Some(work.replay(&options, &mut Both::new(watch, of_policy), false, None)?);
        Ok(Measured::default())
    })?;
    run.strictness().check_warnings(&warnings)?;
    let mut report: Report = report.context("the policy was not run")?;
    report.warnings.extend(warnings);
    Ok(report)
}
