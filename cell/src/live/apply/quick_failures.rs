//! Keeps a job off a machine on which its tasks fail quickly while they work elsewhere, from version 6 of the rules on.
//!
//! Each quick failure frees the room for the next task, so one machine without the job's software can consume a whole sweep.
//! A run of wrong parameters looks the same at first, so the job only pauses its use of the machine, and the pause ends as
//! soon as no other machine does better. The tasks that have failed stay failed: their exits were their own.
//!
//! All numbers in this module are our choice.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::borglet::ExitCause;
use crate::ending::EndCause;
use crate::id::{JobId, MachineId, TaskId};
use crate::live::{Change, Phase, Place, State, TaskRecord, Timestamp};

/// Longest run that counts as a quick failure.
const QUICK_MS_MAX: u64 = 60_000;

/// Number of tasks that have to fail quickly in a row on a machine.
const FAILURE_COUNT_MIN: u32 = 3;

/// A task that still runs counts as working once it has run for twice as long as the failed ones, plus this time.
const REPORT_DELAY_MS: u64 = 250;

/// Number of tasks on each side of a failed task that are searched for one that works. They have run at about the same time.
const NEIGHBOUR_COUNT: u32 = 256;

/// The first and the longest pause. A pause doubles each time that the machine fails the job again.
const PAUSE_MS: RangeInclusive<u64> = 600_000..=86_400_000;

/// The same if only older tasks work elsewhere. The other machines may be too busy to show that the newer tasks fail anywhere.
const DOUBTFUL_PAUSE_MS: RangeInclusive<u64> = 30_000..=600_000;

/// Maximum number of machines whose failures are counted for one job.
const MACHINE_COUNT_MAX: usize = 64;

/// The quick failures of a job's tasks on one machine since one of them last worked there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Streak {
    failure_count: u32,
    /// Time at which the first of these tasks was placed.
    since: Timestamp,
    longest_run_ms: u64,
    pause_count: u32,
    /// End of the pause, while the job avoids the machine.
    paused_until: Option<Timestamp>,
}

/// The streaks of one job, by the ids of the machines.
pub(crate) type Streaks = BTreeMap<u32, Streak>;

impl Streak {
    /// Returns the place of a task that has finished, or has outlived the failed tasks by far.
    fn working_place(&self, task: &TaskRecord, now: Timestamp) -> Option<(MachineId, Timestamp)> {
        if let Phase::Running { place, started_at, .. } = task.phase {
            let has_outlived =
                now.since_ms(started_at?) > 2 * self.longest_run_ms + REPORT_DELAY_MS;
            return has_outlived.then_some((place.machine, place.since));
        }
        let run =
            task.last_run().filter(|run| run.cause == EndCause::of_exit(&ExitCause::Finished))?;
        Some((run.machine, run.placed_at))
    }
}

impl State {
    /// Iterates over the machines that a job avoids because its tasks fail quickly there, each with the end of that pause.
    pub fn failing_machines(&self, slot: JobId) -> impl Iterator<Item = (MachineId, Timestamp)> {
        let streaks =
            self.extended.quick_failures.get(&self.job_at(slot).uid).into_iter().flatten();
        streaks.filter_map(|(&machine, streak)| Some((MachineId(machine), streak.paused_until?)))
    }

    /// Takes in an exit of a task that is the task's own. It has to be called before the task gets its next phase.
    pub(super) fn count_exit(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        exit: &ExitCause,
        ran_ms: u64,
    ) {
        let job = self.job_at(id.job);
        let uid = job.uid;
        if *exit == ExitCause::Finished {
            let streak =
                self.extended.quick_failures.get(&uid).and_then(|all| all.get(&place.machine.0));
            if streak.is_some_and(|streak| place.since >= streak.since) {
                self.forget_streaks(context, |job, machine| (job, machine) == (uid, place.machine));
            }
            return;
        }

        // A task that fails again says more about itself than about the machine.
        let is_quick_failure = matches!(exit, ExitCause::Failed { .. } | ExitCause::Signal { .. })
            && ran_ms <= QUICK_MS_MAX
            && self.record(id).failures == 0;
        let can_go_elsewhere = job.is_batch()
            && job.spec.count > FAILURE_COUNT_MIN
            && !job.spec.run.gang
            && job.alloc_set.is_none()
            && !self.has_homes(id.job);
        if self.rules >= 6 && is_quick_failure && can_go_elsewhere {
            self.count_quick_failure(context, id, place, ran_ms);
        }
    }

    fn count_quick_failure(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        ran_ms: u64,
    ) {
        let uid = self.job_at(id.job).uid;
        let mut streaks = self.extended.quick_failures.get(&uid).cloned().unwrap_or_default();
        let first = Streak { since: place.since, ..Streak::default() };
        let mut streak = streaks.remove(&place.machine.0).unwrap_or(first);
        streak.failure_count = streak.failure_count.saturating_add(1);
        streak.longest_run_ms = streak.longest_run_ms.max(ran_ms);

        let (mut works_here, mut works_elsewhere, mut is_confirmed) = (false, false, false);
        for task in self.neighbours(id) {
            let Some((machine, placed_at)) = streak.working_place(task, self.now) else { continue };
            if machine == place.machine {
                works_here |= placed_at >= streak.since;
            } else if !streaks.contains_key(&machine.0) && self.machine_at(machine).is_open() {
                works_elsewhere = true;
                is_confirmed |= placed_at >= streak.since;
            }
        }

        if works_here {
            streak = Streak { failure_count: 1, longest_run_ms: ran_ms, ..first };
        } else if works_elsewhere
            && streak.failure_count >= FAILURE_COUNT_MIN
            && streak.paused_until.is_none()
        {
            let pauses = if is_confirmed { PAUSE_MS } else { DOUBTFUL_PAUSE_MS };
            let pause_ms = (pauses.start() << streak.pause_count.min(10)).min(*pauses.end());
            streak.paused_until = Some(self.now.plus_ms(pause_ms));
            streak.pause_count = streak.pause_count.saturating_add(1);
        }
        if streaks.len() >= MACHINE_COUNT_MAX {
            let weakest =
                streaks.iter().min_by_key(|(_, other)| (other.paused_until, other.failure_count));
            weakest.map(|(&machine, _)| machine).and_then(|machine| streaks.remove(&machine));
        }
        streaks.insert(place.machine.0, streak);

        // If the job now fails wherever it has worked, the machines are not to blame.
        let fails_everywhere = !works_here
            && !works_elsewhere
            && streak.paused_until.is_none()
            && streak.failure_count >= FAILURE_COUNT_MIN;
        if fails_everywhere {
            streaks.values_mut().for_each(|other| other.paused_until = None);
        }
        self.put_streaks(context, uid, streaks);
    }

    fn neighbours(&self, id: TaskId) -> impl Iterator<Item = &TaskRecord> {
        let tasks = &self.job_at(id.job).tasks;
        let first = id.position.saturating_sub(NEIGHBOUR_COUNT);
        let positions =
            (first..=id.position + NEIGHBOUR_COUNT).filter(move |&other| other != id.position);
        positions.filter_map(|position| tasks.get(position as usize))
    }

    /// Replaces the streaks of a job, and tells schedulers of each pause that this ends.
    fn put_streaks(&mut self, context: &mut Context, uid: u64, streaks: Streaks) {
        let is_paused = |machine: &u32| {
            streaks.get(machine).is_some_and(|streak| streak.paused_until.is_some())
        };
        for (machine, before) in self.extended.quick_failures.get(&uid).into_iter().flatten() {
            if before.paused_until.is_some() && !is_paused(machine) {
                let machine = MachineId(*machine);
                context.change(Change::Open(machine, self.machine_at(machine).is_open()));
            }
        }
        let all = &mut Arc::make_mut(&mut self.extended).quick_failures;
        if streaks.is_empty() {
            all.remove(&uid);
        } else {
            all.insert(uid, streaks);
        }
    }

    /// Lets `change` edit the streaks of every job.
    fn change_streaks(&mut self, context: &mut Context, change: impl Fn(u64, &mut Streaks)) {
        for (uid, before) in self.extended.quick_failures.clone() {
            let mut streaks = before.clone();
            change(uid, &mut streaks);
            if streaks != before {
                self.put_streaks(context, uid, streaks);
            }
        }
    }

    /// Forgets the failures of the jobs, by their numbers, on the machines that `is_forgotten` selects.
    pub(super) fn forget_streaks(
        &mut self,
        context: &mut Context,
        is_forgotten: impl Fn(u64, MachineId) -> bool,
    ) {
        self.change_streaks(context, |uid, streaks| {
            streaks.retain(|&machine, _| !is_forgotten(uid, MachineId(machine)));
        });
    }

    /// Forgets the failures of a job, because it has ended, or its next tasks may behave differently.
    pub(super) fn forget_quick_failures(&mut self, context: &mut Context, slot: JobId) {
        let uid = self.job_at(slot).uid;
        if self.extended.quick_failures.contains_key(&uid) {
            self.put_streaks(context, uid, Streaks::new());
        }
    }

    /// Ends the pauses whose time is over. The next quick failure on such a machine begins a longer pause.
    pub(super) fn end_pauses(&mut self, context: &mut Context) {
        let now = self.now;
        self.change_streaks(context, |_, streaks| {
            for streak in streaks.values_mut() {
                streak.paused_until.take_if(|until| *until <= now);
            }
        });
    }
}
