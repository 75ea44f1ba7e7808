//! The launcher's command line: `LAUNCHER SETTINGS SCRIPT ARGUMENT…`, where the settings are JSON and the script is its text.
//!
//! Cells store this command with the job, so a new setting needs a default.

use std::collections::BTreeMap;

use cell::spec::script::ScriptOn;
use serde::{Deserialize, Serialize};

use crate::{LAUNCHER, TOOLS_FOLDER};

/// How a script is to be run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The owner of the job.
    pub owner: String,
    /// The nodes on which the script runs.
    pub runs_on: ScriptOn,
    /// The job's `--ntasks`, whether it is stated or follows from other options.
    pub process_count: u32,
    /// Number of cores on each node.
    pub cpus_per_node: u32,
    /// Number of GPUs on each node.
    pub gpus_per_node: u32,
    /// The submitter's file mode creation mask.
    pub umask: u32,
    /// Whether the output files keep their contents.
    pub appends: bool,
    /// The file for the script's standard input, with Slurm's placeholders.
    pub input: Option<String>,
    /// The signal before the time limit.
    pub warning: Option<Warning>,
    /// Slurm's variables that are known at the submission.
    pub variables: BTreeMap<String, String>,
}

/// The value of `sbatch --signal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// The number of the signal.
    pub signal: i32,
    /// Time from the signal to the time limit.
    pub seconds_before: u32,
    /// Whether the script's own process gets the signal, instead of the job steps.
    pub is_for_script: bool,
}

impl Settings {
    /// Returns the command that runs a script. The script's arguments may follow.
    #[must_use]
    pub fn command(&self, script: &str) -> Vec<String> {
        // The line feeds keep the borglet from expanding its variables in these words.
        vec![
            format!("{TOOLS_FOLDER}/{LAUNCHER}"),
            format!("{}\n", serde_json::json!(self)),
            format!("{script}\n"),
        ]
    }

    /// Returns the settings of a task; `None` if its command does not start the launcher.
    #[must_use]
    pub fn of_command(command: &[String]) -> Option<Self> {
        let [program, settings, ..] = command else { return None };
        let name = program.strip_prefix(TOOLS_FOLDER)?.strip_prefix('/')?;
        serde_json::from_str(settings).ok().filter(|_| name == LAUNCHER)
    }
}

/// A machine of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Node {
    /// The machine's name in the cell.
    pub name: String,
    /// The IP address or host name at which its tasks are reached.
    pub address: String,
}

impl Node {
    /// Reads the value of [`cell::live::script::NODES_VARIABLE`].
    #[must_use]
    pub fn list(text: &str) -> Vec<Self> {
        let pairs = text.split_whitespace().filter_map(|node| node.rsplit_once('='));
        pairs
            .map(|(name, address)| Self { name: name.to_owned(), address: address.to_owned() })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_of_a_job_that_release_0_5_has_stored_is_read() {
        let json = r#"{"owner":"ann","runs_on":"first","process_count":4,"cpus_per_node":2,"gpus_per_node":0,"umask":18,
            "appends":false,"input":null,"warning":{"signal":10,"seconds_before":60,"is_for_script":true},"variables":{}}"#;
        let settings =
            Settings::of_command(&["/tmp/.slurm/script-launcher", json].map(str::to_owned))
                .unwrap();
        assert_eq!((settings.process_count, settings.umask), (4, 0o22));
        assert_eq!(Settings::of_command(&settings.command("true")), Some(settings));
        assert_eq!(Settings::of_command(&["echo", json].map(str::to_owned)), None);
    }
}
