//! Ends of runs that the cell has caused, from version 5 of the rules on.
//!
//! Such an end is an eviction: the task runs again whatever its restart policy, and its count of failures stays.
//! Source: Borg (EuroSys '15) §4 and §5.5.

use super::Context;
use super::task::not_again;
use crate::borglet::ExitCause;
use crate::ending::{CellFault, EndCause, EndFacts};
use crate::id::TaskId;
use crate::live::past::LastRun;
use crate::live::{EvictCause, Left, Phase, Place, State, TaskStep, UNSET};

/// Number of runs in a row that a shortage of memory or disk space may end before the task counts as its cause. Without
/// such a bound, two tasks that do not fit together could evict each other for ever. Our choice.
const SHORTAGE_COUNT_MAX: u32 = 10;

impl Context {
    pub(super) fn facts_of(&self, place: &Place) -> EndFacts {
        self.ends.get(&place.incarnation).copied().unwrap_or_default()
    }
}

impl State {
    /// Records how a run has ended. It has to be called before the task gets its next phase.
    pub(super) fn note_end(
        &mut self,
        context: &Context,
        id: TaskId,
        place: Place,
        cause: EndCause,
    ) {
        if !self.has_rules_5() || !self.is_task(id) {
            return;
        }
        let facts = context.facts_of(&place);
        let has_started = facts.ran_ms.is_some()
            || matches!(self.record(id).phase, Phase::Running { started_at: Some(_), .. });
        // The tasks of a gang take turns on a broken machine, and have to remember that in between.
        let keeps_failed_starts = matches!(
            cause,
            EndCause::Fault(CellFault::StartFailed) | EndCause::Evicted(EvictCause::GangBroken)
        );
        let run = LastRun {
            incarnation: place.incarnation,
            machine: place.machine,
            placed_at: place.since,
            cause,
            ran_ms: facts.ran_ms,
            peak_ram_bytes: facts.peak_ram_bytes,
        };
        self.change_task(id, |record| {
            if !keeps_failed_starts && (has_started || !cause.is_of_cell()) {
                record.forget_failed_starts();
            }
            let started_version = has_started.then_some(record.version);
            let past = record.past_mut();
            past.started_version = started_version.or(past.started_version);
            past.last_run = Some(run);
            past.run_count = past.run_count.saturating_add(has_started.into());
            past.step_endpoint = None;
            if !cause.is_of_cell() {
                past.shortage_count = 0;
            }
        });
    }

    /// Handles the exit of a task that has left its place, if the cell may have caused the exit. Returns false, and changes
    /// nothing, if the exit is the task's own.
    pub(super) fn excuse_exit(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        exit: &ExitCause,
    ) -> bool {
        if !self.has_rules_5() {
            return false;
        }
        let is_failed_start = matches!(exit, ExitCause::StartFailed { .. });
        let Some(fault) = context.facts_of(&place).fault else {
            if is_failed_start {
                return self.try_another_start(context, id, place, exit);
            }
            return *exit != ExitCause::Finished && self.excuse_failure_in_gang(context, id, place);
        };

        let mut wait_ms = 0;
        if fault.evict_cause() == EvictCause::OutOfResources {
            let earlier_count = self.record(id).past.as_ref().map_or(0, |past| past.shortage_count);
            let shortage_count = earlier_count + u32::from(!is_failed_start);
            if shortage_count > SHORTAGE_COUNT_MAX {
                return false;
            }
            self.change_task(id, |record| record.past_mut().shortage_count = shortage_count);
            // The master needs a moment to close the machine, or to raise the reservations there.
            wait_ms = self.back_off_ms(shortage_count);
        }
        self.evict_after_fault(context, id, place, fault, wait_ms);
        true
    }

    /// Treats the failure of a gang's task as an eviction if a silence may have caused it. Most programs fail when a peer stops
    /// answering.
    fn excuse_failure_in_gang(&mut self, context: &mut Context, id: TaskId, place: Place) -> bool {
        let was_cut_off = self.is_cut_off_from_gang(id.job, place.machine);
        let is_broken = self.is_gang_broken_by_silence(id.job);
        if !was_cut_off && !is_broken {
            return false;
        }
        let cause = EvictCause::GangBroken;
        self.note_end(context, id, place, EndCause::Evicted(cause));
        self.requeue(context, id, Left::Evicted(cause), 0, false);
        self.task_event_at(context, id, Some(place), TaskStep::Evicted(cause));
        if is_broken {
            self.restart_gang(context, id.job);
        }
        true
    }

    fn evict_after_fault(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        fault: CellFault,
        mut wait_ms: u64,
    ) {
        self.note_end(context, id, place, EndCause::Fault(fault));
        if !self.may_start_again(context, id, &place) {
            if self.job_at(id.job).spec.run.schedule.is_none() {
                return self.die_at(context, id, Some(place), not_again(fault.text()));
            }
            // Only this run of a cron job is lost.
            wait_ms = UNSET.0;
        }
        let cause = fault.evict_cause();
        self.requeue(context, id, Left::Evicted(cause), wait_ms, cause == EvictCause::MachineLost);
        self.task_event_at(context, id, Some(place), TaskStep::Evicted(cause));
    }

    /// Returns whether another placement would keep the promise of `run.at_most_once`. A gang would start again as a whole,
    /// with the tasks whose programs did run.
    pub(super) fn may_start_again(&self, context: &Context, id: TaskId, place: &Place) -> bool {
        let run = &self.job_at(id.job).spec.run;
        !run.extended().at_most_once || (context.facts_of(place).never_ran && !run.gang)
    }
}
