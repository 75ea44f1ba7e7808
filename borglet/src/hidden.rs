//! Folders of the machine that tasks see as empty.
//!
//! Without root, tasks run as the borglet's user, so the modes of files keep no key, socket or secret from them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use callers::Trust;

use crate::config::RunArgs;

/// The folders to hide.
#[derive(Clone, Debug)]
pub(crate) struct Hidden {
    /// Folders that the command line names.
    named: Vec<PathBuf>,
    /// Folders with the cell's keys, sockets and secrets. They are hidden only in a cell that needs proof, because
    /// jobs of earlier versions may use files there.
    of_cell: Vec<PathBuf>,
    trust: Arc<Trust>,
}

impl Hidden {
    pub(crate) fn new(args: &RunArgs, data: &Path, trust: Arc<Trust>) -> Self {
        let mut of_cell = Vec::new();
        if !rustix::process::geteuid().is_root() {
            of_cell.extend([data.to_owned(), args.secrets.clone()]);
            of_cell.extend(callers::shared_socket_folders());
            of_cell.extend(client::login::folder());
        }
        Self { named: args.hide.clone(), of_cell, trust }
    }

    /// Returns the folders to hide from a task that starts now.
    pub(crate) fn folders(&self) -> Vec<PathBuf> {
        let of_cell = self.of_cell.iter().filter(|_| self.trust.needs_proof());
        let all = self.named.iter().chain(of_cell).flat_map(|folder| folder.canonicalize());
        // A task has a `/tmp` of its own.
        all.filter(|folder| !folder.starts_with("/tmp")).collect()
    }
}
