//! Submits a study's job arrays to a live cell, and asks which of their tasks are left. `submission` does everything else.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use cell::live::view::cause::Cause;
use serde::{Deserialize, Serialize};

use super::host::Host;
use crate::borgcfg::Borgcfg;
use crate::shell::quoted;

/// Time after which the user is told that none of an array's tasks is running.
const PATIENCE: Duration = Duration::from_secs(30);

/// A live cell.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LiveCell {
    /// `BORGCFG_CELL` at the time of the submission, so that a later `gather` asks the same cell.
    addresses: String,
}

#[derive(Deserialize)]
struct Submitted {
    uid: u64,
}

#[derive(Deserialize)]
struct JobList {
    jobs: Vec<ListedJob>,
}

#[derive(Deserialize)]
struct ListedJob {
    uid: u64,
    name: String,
    waiting_since: Option<u64>,
}

#[derive(Deserialize)]
struct TaskList {
    tasks: Vec<ListedTask>,
}

#[derive(Deserialize)]
struct ListedTask {
    name: String,
    phase: String,
    array_id: Option<u32>,
    last_cause_details: Option<Cause>,
}

impl ListedTask {
    /// Returns the error of the task's last start, if that start failed.
    fn start_error(&self) -> Option<&str> {
        let Some(Cause::StartError { error }) = &self.last_cause_details else { return None };
        Some(error)
    }
}

/// Refuses a folder that the cell's tasks cannot see.
pub(super) fn check_folder(folder: &Path) -> anyhow::Result<()> {
    ensure!(
        !cell::container::is_hidden_from_tasks(folder),
        "the tasks of a cell cannot see `{}`: use a folder on a shared file system",
        folder.display()
    );
    Ok(())
}

impl LiveCell {
    /// Returns the cell that `borgcfg` would ask.
    pub(super) fn usual() -> Self {
        Self { addresses: std::env::var("BORGCFG_CELL").unwrap_or_default() }
    }

    fn borgcfg(&self) -> anyhow::Result<Borgcfg> {
        Borgcfg::find(&self.addresses, None)
    }

    pub(super) fn check(&self) -> anyhow::Result<()> {
        check_folder(&std::env::current_dir()?)?;
        self.borgcfg()?.ask(&["status", "--limit=1"]).map(drop)
    }

    /// Submits a script with options of `sbatch`, and returns the job's number.
    pub(super) fn submit(
        &self,
        script: &Path,
        options: &[String],
        host: &dyn Host,
    ) -> anyhow::Result<String> {
        let options: Vec<_> = options.iter().map(|option| quoted(option)).collect();
        let mut command = self.borgcfg()?.command();
        command.arg("submit").arg(script).arg(format!("--sbatch={}", options.join(" ")));
        let output = command.output().context("cannot run borgcfg")?;
        let notes = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{}", notes.trim());
        notes.lines().for_each(|note| host.note(note));
        let [Submitted { uid }] =
            serde_json::from_slice(&output.stdout).context("borgcfg named no job")?;
        Ok(uid.to_string())
    }

    /// Returns the tasks of these jobs that have not ended, as `JOB_INDEX`, and adds what the user should know to `warnings`.
    pub(super) fn live_tasks(
        &self,
        numbers: &BTreeSet<&str>,
        warnings: &mut BTreeSet<String>,
    ) -> anyhow::Result<BTreeSet<String>> {
        let borgcfg = self.borgcfg()?;
        let JobList { jobs } = serde_json::from_str(&borgcfg.ask(&["status"])?)?;
        let mut live = BTreeSet::new();
        for job in jobs.iter().filter(|job| numbers.contains(&*job.uid.to_string())) {
            let TaskList { mut tasks } =
                serde_json::from_str(&borgcfg.ask(&["status", "--", &job.name])?)?;
            // Such a task has no log that could tell the reason.
            if let Some(error) = tasks.iter().find_map(ListedTask::start_error) {
                warnings.insert(format!("a task could not be started: {error}; the cell's tasks must be able to write to the study's folder"));
            }
            tasks.retain(|task| !["finished", "failed", "killed"].contains(&&*task.phase));
            let waited = job
                .waiting_since
                .and_then(|ms| (UNIX_EPOCH + Duration::from_millis(ms)).elapsed().ok());
            if let Some(first) = tasks.first()
                && tasks.iter().all(|task| task.phase == "pending")
                && waited > Some(PATIENCE)
            {
                warnings.insert(format!(
                    "no task of job {} is running; `borgcfg why {}` says why",
                    job.uid, first.name
                ));
            }
            live.extend(
                tasks.iter().filter_map(|task| Some(format!("{}_{}", job.uid, task.array_id?))),
            );
        }
        Ok(live)
    }
}
