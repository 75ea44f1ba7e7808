//! A fake machine: starts, runs and ends tasks in virtual time.
//!
//! In: an agent's actions. Out: the events of containers when they are due, and the records that a
//! restarted borglet finds. As on a real machine, the record of a started incarnation is kept until
//! the agent forgets it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::borglet::{Details, ExitCause, Incarnation, Usage, WantedTask};
use cell::ending::{CellFault, EndFacts};

use crate::input::{Action, Found, FoundState, Input, TaskEvent};

const SIGKILL: i32 = 9;
const SIGTERM: i32 = 15;

/// The behaviour of a task after its start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Behaviour {
    /// Time from the order to start until the program runs, in milliseconds.
    pub start_up_ms: u64,
    /// Time after which the program ends by itself, in milliseconds; `None`: never. With 0 it is
    /// never seen running.
    pub runtime_ms: Option<u64>,
    /// The cause of that end. With [`ExitCause::StartFailed`] the program never runs, and the task
    /// ends after `start_up_ms`.
    pub exit: ExitCause,
    /// The task's constant usage.
    pub usage: Usage,
    /// Whether the task passes its health checks.
    pub is_healthy: bool,
    /// The reaction to SIGTERM.
    pub on_sigterm: OnSigterm,
}

/// The reaction of a task to SIGTERM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnSigterm {
    /// The task ends after a while.
    Ends {
        /// Time until the end, in milliseconds.
        after_ms: u64,
    },
    /// The task goes on.
    Ignores,
}

/// The fake machine and its tasks.
#[derive(Clone, Debug, Default)]
pub struct FakeMachine {
    records: BTreeMap<Incarnation, Record>,
    /// The time of each task's next event; tasks without one have no entry.
    due: BTreeSet<(u64, Incarnation)>,
    /// Whether every start fails, as on a machine that lacks a shared file system.
    pub(super) fails_starts: bool,
    /// Whether every start fails for lack of disk space.
    pub(super) has_no_room: bool,
}

#[derive(Clone, Debug)]
struct Record {
    task: Arc<WantedTask>,
    usage: Usage,
    is_healthy: bool,
    on_sigterm: OnSigterm,
    state: State,
    /// Time at which the program starts to run, unless the task ends before.
    runs_at_ms: u64,
    /// Time and cause of the task's end, as currently planned.
    end: Option<(u64, ExitCause)>,
    facts: EndFacts,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Starting,
    Running,
    Exited(ExitCause),
}

impl Record {
    fn due_ms(&self) -> Option<u64> {
        let end_ms = self.end.as_ref().map(|(end_ms, _)| *end_ms);
        match self.state {
            State::Starting => {
                Some(end_ms.map_or(self.runs_at_ms, |end_ms| end_ms.min(self.runs_at_ms)))
            }
            State::Running => end_ms,
            State::Exited(_) => None,
        }
    }
}

impl FakeMachine {
    /// Carries out an action; actions that do not concern containers are ignored. `behaviour` is
    /// called once for each task that is started.
    ///
    /// # Panics
    /// If an incarnation is started twice, which an agent guarantees never to do.
    pub fn act(
        &mut self,
        now_ms: u64,
        action: &Action,
        behaviour: &dyn Fn(&WantedTask) -> Behaviour,
    ) {
        match action {
            Action::Start(task) => self.start(now_ms, task, behaviour(task)),
            Action::Adjust(task) => {
                if let Some(record) = self.records.get_mut(&task.incarnation) {
                    record.task = Arc::clone(task);
                }
            }
            Action::Terminate(incarnation) => {
                let Some(record) = self.records.get_mut(incarnation) else { return };
                // Like a real borglet, it notes a stop that no master may know of.
                if record.task.stop_after_disconnect_ms.is_some() {
                    record.facts.fault = Some(CellFault::Disconnected);
                }
                match record.on_sigterm {
                    OnSigterm::Ends { after_ms } => {
                        self.end(*incarnation, now_ms.saturating_add(after_ms), SIGTERM);
                    }
                    OnSigterm::Ignores => {}
                }
            }
            Action::Kill(incarnation) => self.end(*incarnation, now_ms, SIGKILL),
            Action::Forget(incarnation) => {
                if let Some(record) = self.records.remove(incarnation)
                    && let Some(due_ms) = record.due_ms()
                {
                    self.due.remove(&(due_ms, *incarnation));
                }
            }
            Action::Persist(_) | Action::Reply(_) | Action::Refuse(_) => {}
        }
    }

    fn start(&mut self, now_ms: u64, task: &Arc<WantedTask>, behaviour: Behaviour) {
        let Behaviour { start_up_ms, runtime_ms, exit, usage, is_healthy, on_sigterm } = behaviour;
        let exit = match (self.has_no_room, self.fails_starts) {
            (true, _) => ExitCause::StartFailed { reason: "No space left on device".to_owned() },
            (false, true) => {
                ExitCause::StartFailed { reason: "No such file or directory".to_owned() }
            }
            (false, false) => exit,
        };
        let never_ran = matches!(exit, ExitCause::StartFailed { .. });
        let facts = EndFacts {
            fault: self.has_no_room.then_some(CellFault::DiskFull),
            peak_ram_bytes: (!never_ran).then_some(usage.ram_bytes),
            never_ran,
            ..EndFacts::default()
        };
        let runs_at_ms = now_ms.saturating_add(start_up_ms);
        let runtime_ms = match &exit {
            ExitCause::StartFailed { .. } => Some(0),
            ExitCause::Finished
            | ExitCause::Failed { .. }
            | ExitCause::Signal { .. }
            | ExitCause::OutOfMemory
            | ExitCause::Unhealthy
            | ExitCause::Stopped
            | ExitCause::Disconnected
            | ExitCause::Lost => runtime_ms,
        };
        let end = runtime_ms.map(|runtime_ms| (runs_at_ms.saturating_add(runtime_ms), exit));
        let record = Record {
            task: Arc::clone(task),
            usage,
            is_healthy,
            on_sigterm,
            state: State::Starting,
            runs_at_ms,
            end,
            facts,
        };
        self.due.extend(record.due_ms().map(|due_ms| (due_ms, task.incarnation)));
        let before = self.records.insert(task.incarnation, record);
        assert!(before.is_none(), "{:?} was started twice", task.incarnation);
    }

    /// Plans a task's end by a signal, unless it ends earlier anyway.
    fn end(&mut self, incarnation: Incarnation, at_ms: u64, signal: i32) {
        let Some(record) = self.records.get_mut(&incarnation) else { return };
        if record.end.as_ref().is_some_and(|(end_ms, _)| *end_ms <= at_ms) {
            return;
        }
        if let Some(due_ms) = record.due_ms() {
            self.due.remove(&(due_ms, incarnation));
        }
        record.end = Some((at_ms, ExitCause::Signal { signal }));
        self.due.extend(record.due_ms().map(|due_ms| (due_ms, incarnation)));
    }

    /// Returns the time of the next event.
    #[must_use]
    pub fn next_event_ms(&self) -> Option<u64> {
        self.due.first().map(|&(due_ms, _)| due_ms)
    }

    /// Returns the next events of one task that are due by `now_ms`, in order of time; empty if
    /// there are none.
    pub fn next_events(&mut self, now_ms: u64) -> Vec<Input> {
        if self.next_event_ms().is_none_or(|due_ms| due_ms > now_ms) {
            return Vec::new();
        }
        let Some((due_ms, incarnation)) = self.due.pop_first() else { return Vec::new() };
        let Some(record) = self.records.get_mut(&incarnation) else { return Vec::new() };
        let events = match record.end.take_if(|(end_ms, _)| *end_ms <= due_ms) {
            Some((_, cause)) => {
                record.state = State::Exited(cause.clone());
                vec![TaskEvent::Ending(record.facts), TaskEvent::Exited(cause)]
            }
            None => {
                record.state = State::Running;
                let mut events = vec![TaskEvent::Started, TaskEvent::Sampled(record.usage)];
                if !record.is_healthy {
                    events.push(TaskEvent::Health { healthy: false });
                }
                if let Some(container) = &record.task.container {
                    let given = 20_000 + (incarnation.0 % 4_000) as u16;
                    let mut ports = container.ports.clone();
                    ports
                        .values_mut()
                        .filter(|port| **port == 0)
                        .zip(given..)
                        .for_each(|(port, given)| *port = given);
                    events.push(TaskEvent::Details(Details { ports, failed_check: None }));
                }
                events
            }
        };
        self.due.extend(record.due_ms().map(|due_ms| (due_ms, incarnation)));
        events.into_iter().map(|event| Input::Task(incarnation, event)).collect()
    }

    /// Restarts the machine: no task survives, and nobody saw how they ended.
    pub fn reboot(&mut self) {
        self.due.clear();
        for record in self.records.values_mut() {
            record.end = None;
            match record.state {
                State::Starting | State::Running => {
                    record.state = State::Exited(ExitCause::Lost);
                    record.facts =
                        EndFacts { fault: Some(CellFault::Reboot), ..EndFacts::default() };
                }
                State::Exited(_) => {}
            }
        }
    }

    /// Returns the tasks that a borglet finds when it is started now. Tasks whose containers were
    /// still being made are lost.
    pub fn found(&mut self, now_ms: u64) -> Vec<Found> {
        let mut found = Vec::with_capacity(self.records.len());
        for (&incarnation, record) in &mut self.records {
            let state = match &record.state {
                State::Running => {
                    FoundState::Running { age_ms: now_ms.saturating_sub(record.runs_at_ms) }
                }
                State::Exited(cause) => FoundState::Exited(cause.clone()),
                State::Starting => {
                    if let Some(due_ms) = record.due_ms() {
                        self.due.remove(&(due_ms, incarnation));
                    }
                    record.end = None;
                    record.state = State::Exited(ExitCause::Lost);
                    FoundState::Exited(ExitCause::Lost)
                }
            };
            found.push(Found { task: Arc::clone(&record.task), state });
        }
        found
    }

    /// Returns what a restarted borglet finds out about the ends of the exited tasks.
    pub(super) fn endings(&self) -> impl Iterator<Item = Input> {
        let exited =
            self.records.iter().filter(|(_, record)| matches!(record.state, State::Exited(_)));
        exited
            .map(|(&incarnation, record)| Input::Task(incarnation, TaskEvent::Ending(record.facts)))
    }

    /// Returns whether the program of a placement has run, or is about to.
    #[must_use]
    pub fn runs_program_of(&self, incarnation: Incarnation) -> bool {
        self.records.get(&incarnation).is_some_and(|record| !record.facts.never_ran)
    }

    /// Returns the tasks that run or are being started.
    pub fn alive(&self) -> impl Iterator<Item = &WantedTask> {
        self.records.values().filter_map(|record| match record.state {
            State::Starting | State::Running => Some(&*record.task),
            State::Exited(_) => None,
        })
    }
}
