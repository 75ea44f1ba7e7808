//! The tasks of a machine: compares what is wanted of each with how far it is, and decides what to
//! do.
//!
//! In: accepted wanted states, events of containers, and the time. Out: actions. Masters and fences
//! are not its concern.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::borglet::{
    Details, ExitCause, GIVEN_UP_MS_MAX, Incarnation, RefusalReason, ReportedState, Stop, TaskKey,
    TaskReport, Usage, Wanted, WantedTask,
};
use cell::ending::EndFacts;

use crate::input::{Action, Found, FoundState, TaskEvent};

/// Maximum number of tasks that a borglet knows: wanted ones, those still to end, and exits that no
/// master has acknowledged. Our guess, eight times the number that a machine is meant to run.
pub const TASK_COUNT_MAX: usize = 4096;

/// Time after which SIGKILL is repeated if the task is still there, in milliseconds.
pub const KILL_RETRY_MS: u64 = 1_000;

/// Part of [`GIVEN_UP_MS_MAX`] that is reserved for the kill itself and for a late tick, in
/// milliseconds.
pub const GIVEN_UP_MARGIN_MS: u64 = 500;

const _: () = assert!(GIVEN_UP_MARGIN_MS < GIVEN_UP_MS_MAX);

/// All tasks that a borglet knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tasks {
    known: BTreeMap<Incarnation, Known>,
    /// The incarnation of each task that is alive. Other incarnations of the task wait for its end.
    alive: BTreeMap<TaskKey, Incarnation>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Known {
    /// The task as last wanted, without its `stop`, which is kept in `stopping`. Containers are
    /// started with this, so they do not see it either.
    task: Arc<WantedTask>,
    /// Whether the master still wants the task, if only to hear how it ended.
    wanted: bool,
    phase: Phase,
    usage: Usage,
    healthy: bool,
    details: Option<Arc<Details>>,
    metric_milli: Option<u64>,
    /// Time for which the task had run when this borglet found it, in milliseconds.
    found_age_ms: u64,
    end: Option<EndFacts>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    /// The incarnation waits for the end of another one, and has not been started.
    Waiting,
    Alive {
        /// Start of the program, or the time at which it was found; `None` while the container is being made.
        running_since_ms: Option<u64>,
        stopping: Option<Stopping>,
    },
    Exited {
        cause: ExitCause,
        age_ms: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Stopping {
    /// Time of SIGTERM, while the task drains; `None`: it was sent.
    terminate_at_ms: Option<u64>,
    /// Time of the first or next SIGKILL.
    kill_at_ms: u64,
    /// The cause that is reported if the task ends because of this stop.
    cause: ExitCause,
}

impl Tasks {
    pub(crate) fn found(now_ms: u64, found: Vec<Found>) -> Self {
        let mut tasks = Self::default();
        for Found { task, state } in found {
            let mut found_age_ms = 0;
            let phase = match state {
                FoundState::Running { age_ms } => {
                    tasks.alive.insert(task.key, task.incarnation);
                    found_age_ms = age_ms;
                    Phase::Alive { running_since_ms: Some(now_ms), stopping: None }
                }
                FoundState::Exited(cause) => Phase::Exited { cause, age_ms: 0 },
            };
            let incarnation = task.incarnation;
            // Assume that it is wanted until the master sends the whole wanted state.
            let known = Known { phase, found_age_ms, ..Known::new(task) };
            tasks.known.insert(incarnation, known);
        }
        tasks
    }

    /// Checks that a wanted state is consistent and not too large.
    pub(crate) fn check(&self, wanted: &Wanted) -> Result<(), RefusalReason> {
        let mut said: BTreeSet<Incarnation> = BTreeSet::new();
        let mut new_count = 0;
        for task in &wanted.tasks {
            match self.known.get(&task.incarnation) {
                Some(known) if known.task.key != task.key => return Err(RefusalReason::Malformed),
                Some(_) => {}
                None => new_count += 1,
            }
            if !said.insert(task.incarnation) {
                return Err(RefusalReason::Malformed);
            }
        }
        if wanted.gone.iter().any(|gone| said.contains(gone)) {
            return Err(RefusalReason::Malformed);
        }
        let gone: BTreeSet<Incarnation> = wanted.gone.iter().copied().collect();
        let kept = |(incarnation, known): &(&Incarnation, &Known)| {
            let stays = match wanted.base {
                None => said.contains(incarnation),
                Some(_) => !gone.contains(incarnation),
            };
            stays || matches!(known.phase, Phase::Alive { .. })
        };
        if self.known.iter().filter(kept).count() + new_count > TASK_COUNT_MAX {
            return Err(RefusalReason::TooManyTasks);
        }
        Ok(())
    }

    /// Applies a wanted state that has passed [`Self::check`].
    pub(crate) fn apply(&mut self, now_ms: u64, wanted: Wanted, out: &mut Vec<Action>) {
        let dropped: Vec<Incarnation> = match wanted.base {
            Some(_) => wanted.gone,
            None => {
                let said: BTreeSet<_> = wanted.tasks.iter().map(|task| task.incarnation).collect();
                self.known.keys().filter(|known| !said.contains(known)).copied().collect()
            }
        };
        for incarnation in dropped {
            self.give_up(now_ms, incarnation, out);
        }
        for task in wanted.tasks {
            self.want(now_ms, task, out);
        }
        self.start_waiting(out);
    }

    /// Ends a task that the master no longer wants, and may already run elsewhere.
    fn give_up(&mut self, now_ms: u64, incarnation: Incarnation, out: &mut Vec<Action>) {
        let Some(known) = self.known.get_mut(&incarnation) else { return };
        match known.phase {
            Phase::Waiting => {
                self.known.remove(&incarnation);
            }
            Phase::Exited { .. } => {
                self.known.remove(&incarnation);
                out.push(Action::Forget(incarnation));
            }
            Phase::Alive { .. } if known.wanted => {
                known.wanted = false;
                let grace_ms = known.task.grace_ms.min(GIVEN_UP_MS_MAX - GIVEN_UP_MARGIN_MS);
                known.stop(now_ms, at_once(grace_ms), ExitCause::Stopped, out);
            }
            // The task is already being stopped for this reason.
            Phase::Alive { .. } => {}
        }
    }

    fn want(&mut self, now_ms: u64, mut task: WantedTask, out: &mut Vec<Action>) {
        let stop = task.stop.take();
        let incarnation = task.incarnation;
        let known =
            self.known.entry(incarnation).or_insert_with(|| Known::new(Arc::new(task.clone())));
        known.wanted = true;
        if *known.task != task {
            known.task = Arc::new(task);
            if matches!(known.phase, Phase::Alive { .. }) {
                out.push(Action::Adjust(Arc::clone(&known.task)));
            }
        }
        if let Some(stop) = stop {
            known.stop(now_ms, stop, ExitCause::Stopped, out);
        }
    }

    fn start_waiting(&mut self, out: &mut Vec<Action>) {
        for (&incarnation, known) in &mut self.known {
            if known.phase == Phase::Waiting && !self.alive.contains_key(&known.task.key) {
                self.alive.insert(known.task.key, incarnation);
                known.phase = Phase::Alive { running_since_ms: None, stopping: None };
                out.push(Action::Start(Arc::clone(&known.task)));
            }
        }
    }

    /// Takes in an event of a task. Events of unknown or ended tasks are late, and ignored.
    pub(crate) fn event(
        &mut self,
        now_ms: u64,
        incarnation: Incarnation,
        event: TaskEvent,
        out: &mut Vec<Action>,
    ) {
        let Some(known) = self.known.get_mut(&incarnation) else { return };
        if let TaskEvent::Ending(facts) = event {
            known.end = Some(facts);
        }
        let Phase::Alive { running_since_ms, stopping } = &mut known.phase else { return };
        match event {
            TaskEvent::Started => {
                running_since_ms.get_or_insert(now_ms);
            }
            TaskEvent::Sampled(usage) => known.usage = usage,
            TaskEvent::Ending(_) => {}
            TaskEvent::Metric(milli) => known.metric_milli = milli,
            TaskEvent::Health { healthy } => known.healthy = healthy,
            TaskEvent::Details(details) => {
                known.details = (details != Details::default()).then(|| Arc::new(details));
            }
            TaskEvent::Exited(cause) => {
                let age_ms = running_since_ms
                    .map_or(0, |since_ms| known.found_age_ms + now_ms.saturating_sub(since_ms));
                let cause = match stopping {
                    Some(stopping) if explained_by_stop(&cause) => stopping.cause.clone(),
                    _ => cause,
                };
                known.phase = Phase::Exited { cause, age_ms };
                known.usage = Usage::default();
                self.alive.remove(&known.task.key);
                if !known.wanted {
                    self.known.remove(&incarnation);
                    out.push(Action::Forget(incarnation));
                }
                self.start_waiting(out);
            }
        }
    }

    /// Stops and kills the tasks for which it is time.
    pub(crate) fn tick(&mut self, now_ms: u64, contact_ms: u64, out: &mut Vec<Action>) {
        for (&incarnation, known) in &mut self.known {
            if known.disconnected_at_ms(contact_ms).is_some_and(|at_ms| at_ms <= now_ms) {
                known.stop(now_ms, at_once(known.task.grace_ms), ExitCause::Disconnected, out);
            }
            known.end_drain(now_ms, out);
            if let Phase::Alive { stopping: Some(stopping), .. } = &mut known.phase
                && stopping.kill_at_ms <= now_ms
            {
                stopping.kill_at_ms = now_ms + KILL_RETRY_MS;
                out.push(Action::Kill(incarnation));
            }
        }
    }

    /// Returns the earliest time at which [`Self::tick`] has something to do.
    pub(crate) fn next_deadline_ms(&self, contact_ms: u64) -> Option<u64> {
        let deadline = |known: &Known| match &known.phase {
            Phase::Alive { stopping: Some(stopping), .. } => {
                Some(stopping.terminate_at_ms.unwrap_or(stopping.kill_at_ms))
            }
            Phase::Alive { .. } | Phase::Waiting => known.disconnected_at_ms(contact_ms),
            Phase::Exited { .. } => None,
        };
        self.known.values().filter_map(deadline).min()
    }

    pub(crate) fn ends(&self) -> BTreeMap<Incarnation, EndFacts> {
        self.known
            .iter()
            .filter_map(|(&incarnation, known)| Some((incarnation, known.end?)))
            .collect()
    }

    pub(crate) fn reports(&self, now_ms: u64) -> Vec<TaskReport> {
        let report = |(&incarnation, known): (&Incarnation, &Known)| {
            let (state, age_ms) = match &known.phase {
                Phase::Waiting => (ReportedState::Starting, 0),
                Phase::Alive { running_since_ms, stopping } => {
                    let state = match (stopping, running_since_ms) {
                        (Some(_), _) => ReportedState::Stopping,
                        (None, Some(_)) => ReportedState::Running,
                        (None, None) => ReportedState::Starting,
                    };
                    (
                        state,
                        running_since_ms.map_or(0, |since_ms| {
                            known.found_age_ms + now_ms.saturating_sub(since_ms)
                        }),
                    )
                }
                Phase::Exited { cause, age_ms } => (ReportedState::Exited(cause.clone()), *age_ms),
            };
            let Known { task, usage, healthy, details, .. } = known;
            TaskReport {
                key: task.key,
                incarnation,
                state,
                usage: *usage,
                healthy: *healthy,
                age_ms,
                details: details.clone(),
                metric_milli: known.metric_milli,
            }
        };
        self.known.iter().map(report).collect()
    }
}

impl Known {
    fn new(task: Arc<WantedTask>) -> Self {
        let (phase, usage) = (Phase::Waiting, Usage::default());
        Self {
            task,
            wanted: true,
            phase,
            usage,
            healthy: true,
            details: None,
            metric_milli: None,
            found_age_ms: 0,
            end: None,
        }
    }

    /// Returns when the task has to stop for lack of a master; `None` if it never does or is
    /// already ending.
    fn disconnected_at_ms(&self, contact_ms: u64) -> Option<u64> {
        match self.phase {
            Phase::Waiting | Phase::Alive { stopping: None, .. } => self
                .task
                .stop_after_disconnect_ms
                .map(|after_ms| contact_ms.saturating_add(after_ms)),
            Phase::Alive { stopping: Some(_), .. } | Phase::Exited { .. } => None,
        }
    }

    /// Stops a task: SIGTERM after the drain, unless it was sent before, and SIGKILL at the deadline.
    /// Earlier times for both stay. A task that waits to be started never will be.
    fn stop(&mut self, now_ms: u64, stop: Stop, cause: ExitCause, out: &mut Vec<Action>) {
        let kill_at_ms = now_ms.saturating_add(stop.deadline_in_ms);
        let terminate_at_ms = Some(now_ms.saturating_add(stop.drain_ms).min(kill_at_ms));
        match &mut self.phase {
            Phase::Waiting => self.phase = Phase::Exited { cause, age_ms: 0 },
            Phase::Alive { stopping: Some(stopping), .. } => {
                stopping.kill_at_ms = stopping.kill_at_ms.min(kill_at_ms);
                stopping.terminate_at_ms = stopping.terminate_at_ms.min(terminate_at_ms);
            }
            Phase::Alive { stopping, .. } => {
                *stopping = Some(Stopping { terminate_at_ms, kill_at_ms, cause });
            }
            Phase::Exited { .. } => {}
        }
        self.end_drain(now_ms, out);
    }

    /// Sends SIGTERM to a stopping task if its time has come.
    fn end_drain(&mut self, now_ms: u64, out: &mut Vec<Action>) {
        if let Phase::Alive { stopping: Some(stopping), .. } = &mut self.phase
            && stopping.terminate_at_ms.take_if(|at_ms| *at_ms <= now_ms).is_some()
        {
            out.push(Action::Terminate(self.task.incarnation));
        }
    }
}

/// Returns a stop without a drain.
const fn at_once(grace_ms: u64) -> Stop {
    Stop { deadline_in_ms: grace_ms, drain_ms: 0 }
}

/// Returns whether the exit of a stopped task counts as the result of the stop.
fn explained_by_stop(cause: &ExitCause) -> bool {
    match cause {
        ExitCause::Finished
        | ExitCause::Failed { .. }
        | ExitCause::Signal { .. }
        | ExitCause::Stopped
        | ExitCause::Disconnected => true,
        ExitCause::OutOfMemory
        | ExitCause::Unhealthy
        | ExitCause::StartFailed { .. }
        | ExitCause::Lost => false,
    }
}
