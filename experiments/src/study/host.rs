//! The program that runs a study: `experiments`, or Python.

use std::fmt::Debug;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use fauxmaster::measure::Measured;
pub use fauxmaster::measure::WithPolicy;
use fauxmaster::metrics::distinct;
use fauxmaster::policy_files;
use warnings::Spelling;

use super::code::{Call, Code};
use crate::manifest::OwnPolicies;
use crate::progress::Progress;

/// What a study needs from the program that runs it.
pub trait Host: Debug + Sync {
    /// Returns the file of the compiled program, whose hash is part of each run's name.
    ///
    /// # Errors
    /// If the system does not tell.
    fn program(&self) -> anyhow::Result<PathBuf>;

    /// Returns the words of a command that runs a bundle, whose path is added. It may keep a copy of the
    /// program in `folder`, which is that of this build alone.
    ///
    /// # Errors
    /// If no other process can run the study.
    fn worker(&self, folder: &Path) -> anyhow::Result<Vec<String>>;

    /// Returns the policies that are not part of the program, with their source.
    fn own_policies(&self) -> Option<OwnPolicies> {
        None
    }

    /// Calls `run` once, with a fresh instance of the policy if it is one of these.
    ///
    /// # Errors
    /// If `run` or the policy fails.
    fn with_policy(
        &self,
        _name: &str,
        _is_replay: bool,
        run: WithPolicy<'_>,
    ) -> anyhow::Result<Measured> {
        run(None, &mut ())
    }

    /// Adds the policies that these names find in files, such as `mine.py:balanced`, if the host runs code. It is called
    /// at most once, before anything else.
    fn load_policies(&self, _names: &[String], _stores_inputs: bool) -> anyhow::Result<()> {
        Ok(())
    }

    /// Does the same for a study whose `text` lies in a `folder` with stored code. The policies and metric functions that
    /// the study names and that exist nowhere else come from there. It may change the working directory.
    fn load_stored_code(
        &self,
        _folder: &Path,
        _text: &str,
        names: &[String],
        stores_inputs: bool,
    ) -> anyhow::Result<()> {
        self.load_policies(names, stores_inputs)
    }

    /// Whether runs share a function that may keep state, so that they should take turns.
    fn shares_functions(&self) -> bool {
        false
    }

    /// Returns the user's code, if the host runs any.
    fn code(&self) -> Option<&Code> {
        None
    }

    /// Returns a hash of all code and packages that a run of this policy uses, if the host runs code.
    fn code_key(&self, _policy: &str) -> Option<String> {
        None
    }

    /// Returns the temporary folder to which the host has written data frames.
    fn frame_folder(&self) -> Option<PathBuf> {
        None
    }

    /// Does the same as [`Host::with_policy`], with the policy's parameters and the metric functions.
    fn with_code(&self, call: Call<'_>, run: WithPolicy<'_>) -> anyhow::Result<Measured> {
        self.with_policy(call.policy, call.is_replay, run)
    }

    /// Returns how the user writes options.
    fn spelling(&self) -> Spelling {
        Spelling::CommandLine
    }

    /// Shows how far the runs are.
    fn progress(&self, progress: Progress<'_>);

    /// Shows a line at once, such as the failure of a run.
    fn note(&self, text: &str);

    /// Whether the user wants to stop.
    fn is_stopped(&self) -> bool {
        false
    }
}

impl dyn Host + '_ {
    /// Loads those of the named policies that are in files.
    pub(crate) fn load_files_among(
        &self,
        policies: &[String],
        stores_inputs: bool,
    ) -> anyhow::Result<()> {
        let names = distinct(policies.iter().filter(|name| policy_files::is_named(name)).cloned());
        if names.is_empty() { Ok(()) } else { self.load_policies(&names, stores_inputs) }
    }

    /// Returns the number of threads for runs; `None` means one per core.
    pub(super) fn threads(&self, wanted: Option<NonZeroUsize>) -> Option<NonZeroUsize> {
        wanted.or(self.shares_functions().then_some(NonZeroUsize::MIN))
    }
}
