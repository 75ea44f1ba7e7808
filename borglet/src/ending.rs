//! Works out why a task has ended, and whether the machine is to blame.

use std::fs;
use std::path::Path;

use borglet_init::{EXIT_FILE, Exit, RUN_FILE, Run, TERMINATED_FILE};
use cell::borglet::ExitCause;
use cell::ending::{CellFault, EndFacts};

use crate::container::Contained;
use crate::disk;
use crate::task_lifecycle::cause;

/// Share of the machine's memory from which a task counts as the cause of a shortage, in percent. A task with a limit has
/// been promised its memory, so it is to blame only if it would not fit on the machine alone. Our choice.
const HOG_PERCENT_WITH_LIMIT: u64 = 90;
const HOG_PERCENT_WITHOUT_LIMIT: u64 = 50;

/// Name of an empty file in the folder of a task that was told to stop, perhaps for lack of a master. Without it, a restarted
/// borglet would report the exit as the task's own. A master that has ordered the stop ignores the fault.
pub(crate) const STOPPED_FILE: &str = "stopped";

/// The end of a task, as it is stored and reported.
#[derive(Clone, Debug)]
pub(crate) struct Ending {
    pub cause: ExitCause,
    pub facts: EndFacts,
    /// Whether this borglet killed the task because the whole machine was short of memory or disk space.
    pub was_displaced: bool,
}

/// What this borglet has seen of a task's run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Witnessed {
    /// The cause for which this borglet killed the task, if it did.
    pub verdict: Option<ExitCause>,
    /// Whether the verdict is due to a shortage of the whole machine.
    pub was_displaced: bool,
    /// Whether this borglet, and not an earlier one, has started the program.
    pub has_started_it: bool,
    pub ran_ms: Option<u64>,
    /// Highest RAM usage in any sample, in bytes.
    pub sampled_ram_max: Option<u64>,
}

impl Ending {
    /// Judges a program's exit. The task's control group must not have been removed yet.
    pub(crate) fn of_run(
        task: &Contained,
        exit: Option<Exit>,
        seen: Witnessed,
        machine_ram_bytes: u64,
    ) -> Self {
        let oom_kill_count = task.group.oom_kill_count();
        let cause = match (&seen.verdict, exit, oom_kill_count) {
            // An earlier borglet may have died before it let the program run, or all processes were killed at once.
            (None, None, 0) if !seen.has_started_it => ExitCause::Lost,
            // A shell goes on after its program was killed. As under Slurm, that must not satisfy `afterok`.
            (None, _, 1..) if crate::script::settings(&task.record.task).is_some() => {
                ExitCause::OutOfMemory
            }
            _ => cause(seen.verdict, exit, oom_kill_count),
        };
        let peak_ram_bytes = task.group.ram_peak().max(seen.sampled_ram_max);

        let hog_percent = if task.record.task.limit.unstated.ram {
            HOG_PERCENT_WITHOUT_LIMIT
        } else {
            HOG_PERCENT_WITH_LIMIT
        };
        let is_reclaimed = cause == ExitCause::OutOfMemory
            && (seen.was_displaced || task.group.has_stayed_below_ram_limit())
            && peak_ram_bytes.unwrap_or(0) < machine_ram_bytes / 100 * hog_percent;
        let fault = if !seen.has_started_it && was_ended_by_reboot(&task.folder, exit) {
            Some(CellFault::Reboot)
        } else if task.folder.join(STOPPED_FILE).exists() {
            Some(CellFault::Disconnected)
        } else {
            is_reclaimed.then_some(CellFault::MemoryReclaimed)
        };

        let ran_ms = seen.ran_ms.or_else(|| ran_ms_by_files(&task.folder));
        Self {
            cause,
            facts: EndFacts { fault, ran_ms, peak_ram_bytes, never_ran: false },
            was_displaced: seen.was_displaced,
        }
    }

    /// Blames the machine for a failure if others have filled its disk. The task's own files must have been removed. Returns
    /// whether the facts have changed.
    pub(crate) fn blame_full_disk(&mut self, folder: &Path, was_filled_by_others: bool) -> bool {
        if self.facts.fault.is_some()
            || matches!(self.cause, ExitCause::Finished | ExitCause::OutOfMemory)
        {
            return false;
        }
        let is_full = was_filled_by_others
            || (self.was_displaced && disk::left_if_nearly_full(folder).is_some());
        self.facts.fault = is_full.then_some(CellFault::DiskFull);
        is_full
    }
}

/// Returns whether a task that no borglet saw end was started before the machine's last boot, and has not finished by itself.
/// A program may answer the SIGTERM of a shutdown with any exit code, even 0.
fn was_ended_by_reboot(folder: &Path, exit: Option<Exit>) -> bool {
    let Ok(Some(run)) = Run::read(folder) else { return false };
    let is_of_earlier_boot =
        run.pid > 0 && borglet_init::boot_id().is_ok_and(|boot| boot != run.boot);
    is_of_earlier_boot && (exit != Some(Exit::Code(0)) || folder.join(TERMINATED_FILE).exists())
}

/// Returns the run time of a program that has ended while no borglet ran.
fn ran_ms_by_files(folder: &Path) -> Option<u64> {
    let written_at = |name: &str| fs::metadata(folder.join(name)).ok()?.modified().ok();
    written_at(EXIT_FILE)?.duration_since(written_at(RUN_FILE)?).ok()?.as_millis().try_into().ok()
}
