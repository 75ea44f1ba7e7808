//! Stops a replay that makes no progress, and names the cause.
//!
//! A replay can spin in two ways. Its clock can stand still while events cause each other. Or, in a drain, the clock can run
//! for ever while evictions throw away all work, or while tasks lose their machines before they start.

use std::collections::BTreeMap;

use traces_model::history::{History, TaskNumber};
use warnings::{Problem, problem};

use crate::records::{EndCause, seconds};

/// The steps that one instant may have, beyond [`STEPS_PER_ITEM`] for each item of the history.
const STEPS_PER_INSTANT: usize = 100_000;
const STEPS_PER_ITEM: usize = 20;

/// A drain switches off hooks that disrupt tasks, drains of machines and random spot interruptions after this many rounds of
/// them in which no task has ended. Our choice.
pub(crate) const FUTILE_ROUNDS_MAX: u32 = 10_000;

/// The evictions that a task may suffer in a drain while no work is kept. It is above [`FUTILE_ROUNDS_MAX`], so that a replay
/// still ends with a result if switching disruptions off helps.
const FUTILE_EVICTIONS_MAX: u32 = 2 * FUTILE_ROUNDS_MAX;

/// A task's departure from its machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stop {
    pub task: TaskNumber,
    /// Why the attempt has ended; `None` if the task had not started yet.
    pub cause: Option<EndCause>,
}

impl Stop {
    fn describe_cause(self) -> String {
        self.cause
            .map_or_else(|| "before its start".to_owned(), |cause| format!("as `{}`", cause.name()))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Watchdog {
    step_count_max: usize,
    /// The steps since the clock last moved, and the last stop since then.
    step_count: usize,
    last_stop: Option<Stop>,
    /// For each finite task, its evictions in the drain since any finite task last kept work.
    futile_evictions: BTreeMap<TaskNumber, u32>,
    first_futile_eviction_us: u64,
    /// The eviction that has reached [`FUTILE_EVICTIONS_MAX`].
    thrashing: Option<Stop>,
}

impl Watchdog {
    pub(crate) fn new(history: &History) -> Self {
        let item_count = history.lives.len()
            + history.acts.len()
            + history.outside.len()
            + history.decisions.len();
        Self {
            step_count_max: STEPS_PER_INSTANT + STEPS_PER_ITEM * item_count,
            step_count: 0,
            last_stop: None,
            futile_evictions: BTreeMap::new(),
            first_futile_eviction_us: 0,
            thrashing: None,
        }
    }

    pub(crate) fn clock_moved(&mut self) {
        self.step_count = 0;
        self.last_stop = None;
    }

    pub(crate) fn task_stopped(&mut self, stop: Stop) {
        self.last_stop = Some(stop);
    }

    /// Notes that a task for which the drain waits has left its machine after the end of the trace.
    pub(crate) fn task_stopped_in_drain(&mut self, stop: Stop, has_kept_work: bool, now_us: u64) {
        // The work that a migration keeps may still be thrown away by the next eviction.
        if stop.cause == Some(EndCause::Migrated) {
            return;
        }
        if has_kept_work || stop.cause.is_some_and(|cause| !cause.is_eviction()) {
            self.futile_evictions.clear();
            return;
        }

        if self.futile_evictions.is_empty() {
            self.first_futile_eviction_us = now_us;
        }
        let count = self.futile_evictions.entry(stop.task).or_default();
        *count += 1;
        if *count >= FUTILE_EVICTIONS_MAX {
            self.thrashing = Some(stop);
        }
    }

    /// Counts a step of the engine, and returns whether [`Watchdog::diagnose`] should be called.
    pub(crate) fn count_step(&mut self) -> bool {
        self.step_count += 1;
        self.step_count > self.step_count_max || self.thrashing.is_some()
    }

    /// Returns why the replay makes no progress, or `None` if it still does.
    ///
    /// `step` says what the engine did last. `oldest_attempt_us` is the start of the oldest attempt of a finite task.
    pub(crate) fn diagnose(
        &mut self,
        step: &str,
        oldest_attempt_us: Option<u64>,
        task_name: impl Fn(TaskNumber) -> String,
    ) -> Option<Problem> {
        if let Some(stop) = self.thrashing.take() {
            self.futile_evictions.clear();
            // A task that runs undisturbed will end, which may end the evictions too.
            if oldest_attempt_us.is_some_and(|start_us| start_us < self.first_futile_eviction_us) {
                return None;
            }
            let advice = match stop.cause {
                Some(_) => "shorter checkpoint intervals or cheaper preemptions would keep work",
                None => "a shorter start delay or grace period would let the task start",
            };
            return Some(problem!(
                "since {seconds} s no task has kept any work, while task {task} has lost its machine {count} times, last \
                 {last_cause}; {advice}, and {--until} ends a replay",
                seconds = seconds(self.first_futile_eviction_us),
                task = task_name(stop.task),
                last_cause = stop.describe_cause(),
                count = FUTILE_EVICTIONS_MAX,
                advice
            ));
        }

        let cause = match self.last_stop {
            Some(stop) => format!(
                "attempts end without taking time, last one of task {} {}",
                task_name(stop.task),
                stop.describe_cause()
            ),
            None => format!("{step} is due again and again"),
        };
        Some(problem!(
            "the clock has stood still for {count} steps: {cause}",
            count = self.step_count_max,
            cause
        ))
    }
}

#[cfg(test)]
mod tests {
    use traces_model::history::{Act, ActEnd, Outside, What};

    use crate::fixtures::{Fixture, SECOND_US};
    use crate::{AfterEviction, Whole, replay_in_stretches};

    /// A batch job, and a service that needs the same core, fails after some seconds, and is back after as many.
    fn crash_loop(seconds: u64) -> Fixture {
        let mut fixture = Fixture::new(
            "name,cpu a,1",
            "id,submit,duration,cpu,priority batch,0,100,1,0 service,5,1,1,200",
        );
        let service = &mut fixture.history.lives[1];
        service.repeated_count = 1;
        let work_us = seconds * SECOND_US;
        fixture.history.acts[service.acts.start as usize] =
            Act { work_us, end: ActEnd::Fail, back_after_us: Some(work_us) };
        // The hope for a machine keeps the drain going while the endless service runs.
        fixture
            .history
            .outside
            .push(Outside { time_us: 1_000_000 * SECOND_US, what: What::Join(cell::MachineId(0)) });
        fixture.scenario.drains = true;
        fixture
    }

    fn error_of(fixture: &Fixture) -> Option<String> {
        let mut whole = Whole { history: &fixture.history, pause_every_us: None };
        replay_in_stretches(&mut whole, &fixture.options, &fixture.scenario, &mut (), None)
            .err()
            .map(|error| error.to_string())
    }

    #[test]
    fn a_drain_is_stopped_only_if_evictions_throw_away_all_work() {
        let mut fixture = crash_loop(10);
        assert_eq!(error_of(&fixture), None);

        fixture.options.after_eviction = AfterEviction::Restart;
        let error = error_of(&fixture).unwrap();
        assert!(
            error.contains("no progress")
                && error.contains("batch/0")
                && error.contains("`preempted`"),
            "{error}"
        );
    }

    #[test]
    fn a_drain_is_stopped_if_a_task_always_loses_its_machine_before_it_starts() {
        let mut fixture = crash_loop(10);
        fixture.scenario.start_delay_us = 9 * SECOND_US;
        assert_eq!(error_of(&fixture), None);

        fixture.scenario.start_delay_us = 11 * SECOND_US;
        let error = error_of(&fixture).unwrap();
        assert!(
            error.contains("batch/0 has lost its machine 20000 times, last before its start"),
            "{error}"
        );
    }

    #[test]
    fn a_clock_that_stands_still_names_the_task() {
        let error = error_of(&crash_loop(0)).unwrap();
        assert!(
            error.starts_with("the replay makes no progress at 5 s: the clock has stood still"),
            "{error}"
        );
        assert!(error.ends_with("task service/0 as `failed`"), "{error}");
    }
}
