//! Prepares a state to take over a cell that has gone on after the state was saved.
//!
//! Nobody knows what the lost part of the log did. It may have given out numbers, used up join tokens, and started or ended
//! tasks.

use std::sync::Arc;

use super::Context;
use crate::borglet::ExitCause;
use crate::id::{MachineId, TaskId};
use crate::live::closure::{Closure, ClosureReason};
use crate::live::{AfterStop, DeathCause, EvictCause, Phase, State, Timestamp};
use crate::released::AT_MOST_ONCE;

/// Job numbers that are skipped in any case, and for each second since the state was saved. The second part keeps two
/// recoveries from one backup apart. Sessions take job numbers too. Our choice.
const SKIPPED_NUMBERS: u64 = 1_000_000;
const SKIPPED_NUMBERS_PER_SECOND: u64 = 100;

/// Placement numbers that are skipped for each skipped job number.
const PLACEMENTS_PER_NUMBER: u64 = 100;

impl State {
    /// Skips the numbers of jobs and placements that a cell may have given out since `saved_at`. Users' files are named
    /// after job numbers, and machines remember placements.
    pub(super) fn skip_lost_numbers(&mut self, saved_at: Timestamp) {
        // A state without any entry has no time.
        let lost_seconds =
            if saved_at == Timestamp(0) { 0 } else { self.now.since_ms(saved_at) / 1000 };
        let skipped = SKIPPED_NUMBERS + lost_seconds * SKIPPED_NUMBERS_PER_SECOND;
        self.next_uid = self.next_uid.saturating_add(skipped);
        self.next_incarnation =
            self.next_incarnation.saturating_add(skipped.saturating_mul(PLACEMENTS_PER_NUMBER));
    }

    pub(super) fn recover(&mut self, context: &mut Context, saved_at: Timestamp) {
        self.skip_lost_numbers(saved_at);
        Arc::make_mut(&mut self.extended).lineage = Some(self.now);
        // The lost part of the log may have replaced these tasks.
        Arc::make_mut(&mut self.extended).lost_runs.clear();
        for secret in Arc::clone(&self.roster).invitations.keys() {
            self.put_invitation(secret, None);
        }

        // A machine that was sent a placement which it has run and forgotten would start that placement again.
        for machine in (0..self.machines.len()).map(MachineId::from_index) {
            if !self.machine_at(machine).is_removed {
                self.put_closure(
                    context,
                    machine,
                    Some(Closure::new(ClosureReason::Recovery, self.now)),
                );
            }
        }
        while let Some(&id) = self.assigned.first() {
            self.stop(context, id, AfterStop::Requeue(EvictCause::MachineLost));
        }

        let waiting: Vec<TaskId> = self.waiting().filter_map(|key| self.task_id(key)).collect();
        for id in waiting {
            let run = &self.job_at(id.job).spec.run;
            let still_waits = matches!(self.record(id).phase, Phase::Waiting { .. });
            if still_waits && run.extended().at_most_once && run.schedule.is_none() {
                let reason =
                    format!("{AT_MOST_ONCE}, and may have run before the cell was recovered");
                self.die_at(
                    context,
                    id,
                    None,
                    DeathCause::Failed(ExitCause::StartFailed { reason }),
                );
            }
        }
    }
}
