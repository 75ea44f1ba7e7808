//! The versions of the rules by which a state applies entries.
//!
//! Logs are applied again at each start, and by replicas of different versions side by side. So a
//! rule that was released never changes for entries that were written under it. A cell begins with
//! version 1. Once all its replicas know a newer version, the leader writes [`Op::Adopt`], and from
//! that entry on the newer rules hold. [`State::hash`] tells the versions apart.
//!
//! Version 2:
//! - Tasks of a new version of a job start without a pause, without failures, and on any machine.
//! - An update stops while a task of the new version fails again and again.
//! - An update starts tasks again that were killed or failed for good; [`Op::Restart`] exists.
//! - A task that is started again after exit code 0 pauses, too.
//! - A fixed port belongs to one task of a machine at a time.
//! - Jobs may have a schedule, or no tasks. Borglets tell the ports of tasks, and how checks fail.
//! - Tasks may belong to a machine: one of a job on each, or where a task's data stays.
//! - A session belongs to the user who opened it. Jobs may have secrets.
//! - A cell knows its members by their keys, and a machine with a key may add itself.
//! - A revoked machine stays out until it is invited by its name.
//! - The capability `machines` no longer includes `cell` and `read-all`.
//! - What one user may have at most, in sessions and tasks, is limited.
//! - Jobs may have a service, drain, be scaled without a new version, and have canaries and a history.
//! - A scheduler outside of the master may place tasks, and users may move them.
//! - Machines that a task avoids are forgiven after a good run, or if no other is left.
//!
//! Version 3:
//! - A disruption budget, a fixed port or a long grace period does not hold up a task of a higher band.
//! - A job runs in another user's alloc set only if a user with the capability `any-job` submits it.
//! - An ended job can be restarted or submitted again, and the jobs that wait for it follow.
//! - An update waits for the jobs of `start_after`, and no job starts after a cron job.
//! - Jobs may have a time limit, surge updates and files.
//! - Jobs may be gangs and wait for quota, and the batch queue has settings.
//!
//! Version 4:
//! - There are extended operations and settings, and with them migration.
//! - The policy may be `shape-fit` or `alphaevolve`, and the queue `slurm`.
//! - A task uses quota by the limit that it runs with, until it has gone; a gang keeps that of its finished tasks.
//! - Sweeps, and new tasks of a job on every machine, are admitted task by task.
//! - A job that waits for quota is admitted after the jobs of its `start_after`.
//! - A gang's tasks start in one step, and again with those that have finished, also after a change of their number.
//! - A task that waits for the room at its place is reassigned to where it starts sooner. Its data has a machine only
//!   once it starts.
//! - In the batch queue a job that no quota pays for ranks as free, and tasks without a time limit end last instead of
//!   never. A job there preempts allocs and holders of ports of lower bands.
//! - No task starts in room that a higher band is about to get, and an old version keeps its fixed ports.
//! - A task does not lift its alloc above the alloc's band.
//! - The operator can limit times, priorities, preemption and shares of GPUs, and let services queue.
//! - Jobs may have the fields of [`ExtendedRun`](crate::spec::ExtendedRun).
//!
//! Version 5:
//! - The policy may be `shape-fit-2` or `load-aware`.
//! - A task remembers how its last run ended. A fault of the cell evicts a task, and a failed start is tried elsewhere.
//! - Machines that do not work are closed.
//! - The leader decides when a time limit is reached, by the run time that the machine has measured.
//! - A job passes the jobs that wait for quota of a resource which it does not ask for.
//! - A restore from another cell's state skips numbers, and a cell can be recovered.
//! - A job of which a task was killed ends as killed, and so does not release the jobs of `start_after`.
//! - Jobs may be batch scripts, with a number for each task of an array, nodes for job steps, and requeueing.
//!
//! Version 6:
//! - The policy may be `least-loss`.
//! - Among victims that are otherwise equal, a Borg-style policy preempts those that started last.
//! - Jobs may state their checkpoint interval, and a move then loses only the work since the last checkpoint.
//! - A scheduler outside of the master may start a gang if the batch queue has no discipline.
//! - Batch tasks have a silence limit of their own, and a copy that returns is kept if no replacement has started.
//! - A gang starts again if a task fails, or reaches its time limit, while a machine of the gang is down.
//! - A machine may be cordoned, and a drain may wait for batch tasks.
//! - A time limit can be changed by itself, and an administrator can extend it beyond the cell's limits.
//! - A job avoids a machine on which its tasks fail quickly while they work elsewhere.
//! - Machines may be kept for jobs with GPUs, and a batch script may have its machines to itself.
//!
//! [`Op::Adopt`]: super::Op::Adopt
//! [`Op::Restart`]: super::Op::Restart

use super::State;

/// The newest version of the rules that this program knows.
pub const RULES_NEWEST: u32 = 6;

impl State {
    /// Returns the version of the rules by which the next entry is applied.
    #[must_use]
    pub const fn rules(&self) -> u32 {
        self.rules
    }

    /// Whether version 2 of the rules holds.
    pub(super) const fn has_rules_2(&self) -> bool {
        self.rules >= 2
    }

    /// Whether version 3 of the rules holds.
    pub(super) const fn has_rules_3(&self) -> bool {
        self.rules >= 3
    }

    /// Whether version 4 of the rules holds.
    pub(super) const fn has_rules_4(&self) -> bool {
        self.rules >= 4
    }

    /// Whether version 5 of the rules holds.
    pub(super) const fn has_rules_5(&self) -> bool {
        self.rules >= 5
    }
}

#[cfg(test)]
mod tests;
