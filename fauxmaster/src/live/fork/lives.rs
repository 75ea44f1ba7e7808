//! Behaviour of tasks in the recording, which they repeat in the fork.
//!
//! A task that ended by itself does so in the fork too: its n-th complete run there takes as long
//! as its n-th complete run in the recording, and ends in the same way. A run that is cut off by an
//! eviction begins again. A task without such an end in the recording runs until it is evicted or
//! killed. A recording that ends soon after the fork begins therefore makes short tasks seem
//! endless: record for longer than tasks run.
//!
//! Starts and stops take as long as in the recording, in the same order for each task; further ones
//! take the recording's median.

use std::collections::{BTreeMap, VecDeque};

use cell::borglet::{ExitCause, Incarnation, TaskKey};
use cell::live::{DeathCause, Done, Entry, Needs, Outcome, State, TaskStep, Timestamp, What};

use super::clock::{Begun, Watch};
use super::side::Side;

/// The behaviour of one task.
#[derive(Clone, Debug, Default)]
struct Life {
    /// Duration of each start, in milliseconds.
    starts: VecDeque<u64>,
    /// Duration of each run that ended by itself, in milliseconds, and how it ended.
    runs: VecDeque<(u64, ExitCause)>,
    /// Duration of each stop, in milliseconds.
    stops: VecDeque<u64>,
}

/// The behaviour of all tasks. Each recorded start, run and stop is used once.
#[derive(Clone, Debug, Default)]
pub(super) struct Lives {
    tasks: BTreeMap<TaskKey, Life>,
    median_start_ms: u64,
    median_stop_ms: u64,
}

impl Lives {
    fn life(&mut self, task: TaskKey) -> &mut Life {
        self.tasks.entry(task).or_default()
    }

    /// Takes the duration of the task's next start, in milliseconds.
    pub(super) fn next_start(&mut self, task: TaskKey) -> u64 {
        let own = self.tasks.get_mut(&task).and_then(|life| life.starts.pop_front());
        own.unwrap_or(self.median_start_ms)
    }

    /// Takes the duration of the task's next stop, in milliseconds.
    pub(super) fn next_stop(&mut self, task: TaskKey) -> u64 {
        let own = self.tasks.get_mut(&task).and_then(|life| life.stops.pop_front());
        own.unwrap_or(self.median_stop_ms)
    }

    /// Returns the duration of the task's next run in milliseconds, and how it ends; `None`: the
    /// task runs on. The run stays the next one until [`Lives::has_run`] is called.
    pub(super) fn next_run(&self, task: TaskKey) -> Option<&(u64, ExitCause)> {
        self.tasks.get(&task)?.runs.front()
    }

    /// Notes that the task's next run has ended by itself.
    pub(super) fn has_run(&mut self, task: TaskKey) {
        if let Some(life) = self.tasks.get_mut(&task) {
            life.runs.pop_front();
        }
    }
}

/// The results of the recording, and what the fork needs to know of it.
#[derive(Debug)]
pub(super) struct Recording {
    pub side: Side,
    pub lives: Lives,
    /// The answers to the commands of each entry, by its index; `None` for commands of the master.
    pub answers: BTreeMap<u64, Vec<Option<Outcome>>>,
}

/// Returns the time at which the replay begins. That is the state's time, or for a newly founded
/// cell, which has none yet, the time of the first entry.
fn begin_of(state: &State, log: &[(u64, Option<Entry>)]) -> Timestamp {
    let times = log.iter().filter_map(|(_, entry)| Some(entry.as_ref()?.at));
    let mut times = std::iter::once(state.now()).chain(times);
    times.find(|at| *at > Timestamp(0)).unwrap_or_default()
}

/// Returns the time of the last entry.
fn end_of(state: &State, log: &[(u64, Option<Entry>)]) -> Timestamp {
    let times = log.iter().filter_map(|(_, entry)| Some(entry.as_ref()?.at));
    times.fold(state.now(), Timestamp::max)
}

impl Recording {
    /// Replays the recording and notes how tasks behaved.
    pub(super) fn of(start: &State, log: &[(u64, Option<Entry>)]) -> Self {
        let mut side = Side::new(start.clone(), begin_of(start, log), end_of(start, log));
        let mut lives = Lives::default();
        let mut answers = BTreeMap::new();
        let mut watch = Watch::default();
        let mut pending = Pending::default();
        pending.note(watch.begin(&side.state), start.now());
        // For tasks that run already, the state knows when they started.
        for (_, machine) in start.machines() {
            for &(incarnation, id) in machine.tasks() {
                if let cell::live::Phase::Running { started_at: Some(at), .. } =
                    start.record(id).phase
                {
                    pending.running.insert((start.key(id), incarnation), at);
                }
            }
        }
        for (index, entry) in log {
            let Some(entry) = entry else {
                side.state.skip(*index);
                continue;
            };
            let applied = side.apply(*index, entry);
            let kept = applied.answers.iter().zip(&entry.commands);
            let kept: Vec<Option<Outcome>> = kept
                .map(|((_, outcome), command)| {
                    (command.op.needs() != Needs::Master).then(|| outcome.clone())
                })
                .collect();
            if kept.iter().any(Option::is_some) {
                answers.insert(*index, kept);
            }
            for event in &applied.events {
                if let What::Task { task, incarnation: Some(incarnation), step, .. } = &event.what {
                    // A fault of the cell says nothing about how the task behaves.
                    match side.state.fault_behind(event) {
                        Some(_) => pending.forget((*task, *incarnation)),
                        None => pending.step((*task, *incarnation), step, event.at, &mut lives),
                    }
                }
            }
            let begun = watch.follow(&side.state, &applied.changes);
            pending.note(begun, side.state.now());
        }
        side.finish();
        let median = |pick: &dyn Fn(&Life) -> &VecDeque<u64>| {
            let mut all: Vec<u64> =
                lives.tasks.values().flat_map(|life| pick(life).iter().copied()).collect();
            all.sort_unstable();
            all.get(all.len() / 2).copied().unwrap_or(0)
        };
        lives.median_start_ms = median(&|life| &life.starts);
        lives.median_stop_ms = median(&|life| &life.stops);
        Self { side, lives, answers }
    }
}

/// Returns the number of the session or job that an operation created.
pub(super) const fn number_of(outcome: &Outcome) -> Option<u64> {
    match outcome {
        Ok(Done::Session(number) | Done::Job { uid: number, .. }) => Some(*number),
        Ok(Done::Done | Done::Some { .. }) | Err(_) => None,
    }
}

/// Starts, runs and stops that have begun and not ended, by placement.
#[derive(Debug, Default)]
struct Pending {
    starting: BTreeMap<(TaskKey, Incarnation), Timestamp>,
    running: BTreeMap<(TaskKey, Incarnation), Timestamp>,
    stopping: BTreeMap<(TaskKey, Incarnation), Timestamp>,
}

impl Pending {
    fn note(&mut self, begun: Vec<Begun>, now: Timestamp) {
        for begun in begun {
            match begun {
                Begun::Starting(key, incarnation) => {
                    self.starting.entry((key, incarnation)).or_insert(now);
                }
                Begun::Stopping(key, incarnation) => {
                    self.running.remove(&(key, incarnation));
                    self.stopping.entry((key, incarnation)).or_insert(now);
                }
            }
        }
    }

    fn step(
        &mut self,
        at: (TaskKey, Incarnation),
        step: &TaskStep,
        now: Timestamp,
        lives: &mut Lives,
    ) {
        match step {
            TaskStep::Started => {
                if let Some(began) = self.starting.remove(&at) {
                    lives.life(at.0).starts.push_back(now.since_ms(began));
                }
                self.running.insert(at, now);
            }
            TaskStep::Exited(cause) | TaskStep::Died(DeathCause::Failed(cause)) => {
                self.ended(at, cause, now, lives.life(at.0));
            }
            TaskStep::Died(DeathCause::Finished) => {
                self.ended(at, &ExitCause::Finished, now, lives.life(at.0));
            }
            TaskStep::Evicted(cell::live::EvictCause::MachineLost) => self.forget(at),
            TaskStep::Evicted(_) | TaskStep::Died(DeathCause::Killed) => {
                if let Some(began) = self.stopping.remove(&at) {
                    lives.life(at.0).stops.push_back(now.since_ms(began));
                }
                self.forget(at);
            }
            TaskStep::Unassigned => self.forget(at),
            TaskStep::Scheduled
            | TaskStep::Chosen(_)
            | TaskStep::Notified(_)
            | TaskStep::Health(_) => {}
        }
    }

    /// Notes that a task ended by itself. A task that was never seen running counts as ending at
    /// once.
    fn ended(
        &mut self,
        at: (TaskKey, Incarnation),
        cause: &ExitCause,
        now: Timestamp,
        life: &mut Life,
    ) {
        let ran = self.running.get(&at).map_or(0, |&began| now.since_ms(began));
        if let Some(began) = self.starting.get(&at) {
            life.starts.push_back(now.since_ms(*began));
        }
        life.runs.push_back((ran, cause.clone()));
        self.forget(at);
    }

    fn forget(&mut self, at: (TaskKey, Incarnation)) {
        self.starting.remove(&at);
        self.running.remove(&at);
        self.stopping.remove(&at);
    }
}
