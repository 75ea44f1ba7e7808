//! Starts that fail, from version 5 of the rules on.
//!
//! The error does not tell whose fault a failed start is: "no such file" may be a typing error, or a file system that one
//! machine has not mounted. So the task tries other machines, and fails only once these have failed too. While the other
//! machines are busy, the task tries its earlier machines again now and then, because they may have been repaired.
//!
//! All numbers in this module are our choice.

use std::collections::BTreeSet;

use super::Context;
use crate::borglet::ExitCause;
use crate::ending::{CellFault, EndCause};
use crate::id::{MachineId, TaskId};
use crate::job::TaskState;
use crate::live::past::FailedStarts;
use crate::live::{Change, Health, Left, Phase, Place, State};
use crate::spec::RestartPolicy;

/// Number of machines on which a start has to fail before the task is to blame, in a cell that has more. It exceeds a rack,
/// because the machines of a rack tend to break together.
const MACHINE_COUNT_MAX: usize = 64;

/// That number for a job that has never started, counting only machines that run other tasks. A broken machine is soon idle.
const WORKING_MACHINE_COUNT_MAX: usize = 8;

/// Number of a job's first tasks that are searched for one that has started.
const SEARCHED_TASK_COUNT: usize = 256;

/// Number of machines that a task tries without a pause. Later attempts leave the leader time to close broken machines.
const QUICK_MACHINE_COUNT: usize = 3;
const NEXT_MACHINE_PAUSE_MS: u64 = 1_000;

/// Pause before a machine is tried again. It doubles with each repetition, up to the maximum.
const REPEAT_PAUSE_FIRST_MS: u64 = 15_000;
const REPEAT_PAUSE_MAX_MS: u64 = 600_000;

/// Number of repetitions after which a task gives up, which takes about a day.
const REPEAT_COUNT_MAX: u32 = 150;

/// Number of repetitions for a job that has started before and now fails on all machines, as when a file server boots after
/// the machines. They take about a quarter of an hour.
const OUTAGE_REPEAT_COUNT: u32 = 6;

/// Time for which a job that has never started waits for a machine that was already down, closed or drained at the
/// first failure. It counts from the machine's departure.
const ABSENCE_MS_MAX: u64 = 600_000;

/// The machines that a task has not tried yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Untried {
    None,
    /// Some are down, closed or drained, and worth waiting for.
    Absent,
    /// Some are open, though perhaps busy.
    Open,
}

impl State {
    /// Lets a task whose start has failed wait for another one. Returns false, and changes nothing, if the failure counts as
    /// the task's own.
    pub(super) fn try_another_start(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        exit: &ExitCause,
    ) -> bool {
        let record = self.record(id);
        let is_known_to_fail = record.failures > 0
            && record.last_run().is_some_and(|run| run.cause == EndCause::CannotStart);
        if is_known_to_fail
            || !matches!(record.phase, Phase::Running { started_at: None, .. })
            || !self.may_start_again(context, id, &place)
        {
            return false;
        }

        let mut failed =
            record.past.as_ref().map(|past| past.failed_starts.clone()).unwrap_or_default();
        if failed.machines.is_empty() {
            failed.since = self.now;
        }
        failed.repeat_count += u32::from(failed.machines.contains(&place.machine));
        failed.machines.retain(|&machine| machine != place.machine);
        failed.machines.push(place.machine);
        let is_proven = self.is_proven(id);
        let untried = self.untried_machines(id, &failed, is_proven);
        if self.is_task_to_blame(id, &failed, untried, is_proven) {
            return false;
        }

        let pause_ms =
            (REPEAT_PAUSE_FIRST_MS << failed.repeat_count.min(10)).min(REPEAT_PAUSE_MAX_MS);
        let wait_ms = match untried {
            Untried::Open if failed.machines.len() < QUICK_MACHINE_COUNT => 0,
            Untried::Open => NEXT_MACHINE_PAUSE_MS,
            Untried::Absent | Untried::None => pause_ms,
        };
        failed.retry_at = Some(self.now.plus_ms(pause_ms));
        self.change_task(id, |record| {
            record.past_mut().failed_starts = failed;
            record.avoid_failed_starts();
        });
        self.note_end(context, id, place, EndCause::Fault(CellFault::StartFailed));
        self.requeue(context, id, Left::Exited(exit.clone()), wait_ms, false);
        self.exit_event(context, id, place, exit);
        true
    }

    /// Returns whether this task, or another one of its job and version, has been started successfully.
    fn is_proven(&self, id: TaskId) -> bool {
        let record = self.record(id);
        let first_tasks = self.job_at(id.job).tasks.iter().take(SEARCHED_TASK_COUNT);
        first_tasks.chain([record]).any(|task| task.started_version() == Some(record.version))
    }

    /// Returns whether a machine runs a task that could have gone elsewhere.
    fn is_evidently_working(&self, machine: MachineId) -> bool {
        self.machine_at(machine).tasks().iter().any(|&(_, id)| {
            matches!(self.record(id).phase, Phase::Running { started_at: Some(_), .. })
                && self.is_task(id)
                && !self.has_homes(id.job)
        })
    }

    fn is_task_to_blame(
        &self,
        id: TaskId,
        failed: &FailedStarts,
        untried: Untried,
        is_proven: bool,
    ) -> bool {
        let spec = &self.job_at(id.job).spec;
        // A failure on a machine that is known to be broken says nothing about the task.
        let is_trusted = |&machine: &MachineId| {
            self.closure(machine).is_none_or(|closure| !closure.concerns(&spec.user))
        };
        let trusted: Vec<MachineId> = failed.machines.iter().copied().filter(is_trusted).collect();
        let working_count =
            trusted.iter().filter(|&&machine| self.is_evidently_working(machine)).count();
        let has_tried_for_a_day = failed.repeat_count >= REPEAT_COUNT_MAX;
        match untried {
            _ if trusted.len() >= MACHINE_COUNT_MAX => true,
            // A gang may need all machines, so that its task never gets its turn on an untried one.
            Untried::Open if spec.run.gang && has_tried_for_a_day => true,
            Untried::Open if is_proven || trusted.is_empty() => false,
            Untried::Open => working_count >= WORKING_MACHINE_COUNT_MAX || has_tried_for_a_day,
            Untried::Absent => (!is_proven && working_count > 1) || has_tried_for_a_day,
            Untried::None if trusted.is_empty() => has_tried_for_a_day,
            Untried::None if is_proven && spec.run.restart != RestartPolicy::Always => {
                failed.repeat_count >= OUTAGE_REPEAT_COUNT
            }
            Untried::None => true,
        }
    }

    fn untried_machines(&self, id: TaskId, failed: &FailedStarts, is_proven: bool) -> Untried {
        if self.home(id).is_some() {
            return Untried::None;
        }
        let job = self.cell.job(id.job);

        let mut best = Untried::None;
        for machine in self.possible_machines(id) {
            let record = self.machine_at(machine);
            let has_host = job
                .alloc_set
                .is_none_or(|set| record.tasks().iter().any(|(_, task)| task.job == set));
            if record.is_removed || !has_host || failed.machines.contains(&machine) {
                continue;
            }
            let closure = self.closure(machine).filter(|closure| !closure.is_on_trial);
            let closure =
                closure.filter(|closure| closure.concerns(&self.job_at(id.job).spec.user));
            let absent_since = match (record.health, closure) {
                (Health::Up, None) if record.is_drained => {
                    self.extended.drained_at.get(&machine.0).copied().unwrap_or_default()
                }
                (Health::Up, None) => return Untried::Open,
                (Health::Up, Some(closure)) => closure.since,
                (Health::Down { since }, _) => since,
                (Health::Unknown, _) => continue,
            };
            let was_waited_for = absent_since > failed.since;
            if is_proven || was_waited_for || self.now.since_ms(absent_since) < ABSENCE_MS_MAX {
                best = Untried::Absent;
            }
        }
        best
    }

    /// Lets the waiting tasks whose pause is over try the machines of their failed starts again. Ends the pause of a task
    /// early if a machine has opened that the task has not tried.
    pub(super) fn retry_failed_starts(&mut self, context: &mut Context) {
        // The tasks of a sweep fail on the same machines, so one search of the cell answers for all of them.
        let mut searched_in_vain = BTreeSet::new();
        for id in self.waiting_after_failed_starts() {
            let Some(past) = self.record(id).past.clone() else { continue };
            let failed = &past.failed_starts;
            if self.record(id).pauses_after_failed_start(self.now) {
                let search = (id.job, failed.machines.iter().copied().collect::<BTreeSet<_>>());
                if !searched_in_vain.contains(&search)
                    && self.untried_machines(id, failed, false) == Untried::Open
                {
                    self.try_untried_machines(context, id);
                } else {
                    searched_in_vain.insert(search);
                }
            }
            if failed.retry_at.is_none_or(|at| at > self.now) {
                continue;
            }
            // One more machine becomes available in each round, beginning with the one that was tried longest ago.
            self.change_task(id, |record| {
                let mut machines = record.failed_start_machines().iter().copied();
                match machines.find(|machine| record.avoid.contains(machine)) {
                    Some(oldest) => record.avoid.retain(|&machine| machine != oldest),
                    None => record.past_mut().failed_starts.retry_at = None,
                }
            });
            self.update_view(id, TaskState::Pending);
            context.change(Change::Waits(id));
        }
    }

    /// Forgets the starts that have failed on a machine, because the machine works again.
    pub(super) fn forgive_failed_starts(&mut self, context: &mut Context, repaired: MachineId) {
        for id in self.waiting_after_failed_starts() {
            if self.record(id).failed_start_machines().contains(&repaired) {
                self.change_task(id, |record| {
                    record.past_mut().failed_starts.machines.retain(|&machine| machine != repaired);
                });
                self.try_untried_machines(context, id);
            }
        }
    }

    /// Lets a waiting task start at once on any machine on which its start has not failed.
    fn try_untried_machines(&mut self, context: &mut Context, id: TaskId) {
        let now = self.now;
        self.change_task(id, |record| {
            record.avoid_failed_starts();
            if record.pauses_after_failed_start(now)
                && let Phase::Waiting { not_before, .. } = &mut record.phase
            {
                *not_before = now;
            }
        });
        self.update_view(id, TaskState::Pending);
        context.change(Change::Waits(id));
    }

    fn waiting_after_failed_starts(&self) -> Vec<TaskId> {
        let waiting = self.waiting().filter_map(|key| self.task_id(key));
        waiting.filter(|&id| !self.record(id).failed_start_machines().is_empty()).collect()
    }
}
