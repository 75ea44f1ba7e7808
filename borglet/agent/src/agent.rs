//! The conversation with masters: which messages are accepted, and when they may be acted on.
//!
//! In: [`Input`]s. Out: [`Action`]s. The module `tasks` decides what happens to tasks.

use std::collections::VecDeque;

use cell::borglet::{Fence, MachineCapacity, Poll, Refusal, RefusalReason, Report, Wanted};
use cell::ending::ExtendedReport;

use crate::input::{Action, Found, Input};
use crate::tasks::Tasks;

/// Maximum number of messages that wait for a fence to be written, including the one whose fence it
/// is. Our guess: a master has one poll and a few changes on the way at a time.
pub const MESSAGE_COUNT_MAX: usize = 16;

/// The description of an agent's machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The machine's name.
    pub machine: String,
    /// The resources that it offers to tasks.
    pub capacity: MachineCapacity,
}

/// The state of a borglet and its decisions. It guarantees:
///
/// - A message with an older fence than the highest accepted one is refused and changes nothing.
/// - A higher fence is on disk before anything is done for its message. If it cannot be written,
///   the message is refused and nothing has changed.
/// - Each incarnation is started at most once, also across restarts. At most one incarnation of a
///   task runs: a new one waits for the end of the old one.
/// - A running task is left alone until the master sets its `stop` or no longer wants it, or until
///   no master was heard for as long as the task itself allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agent {
    config: Config,
    /// The highest fence that is on disk.
    fence: Fence,
    /// The generation of the wanted state that was last applied; `None` before the first.
    held: Option<u64>,
    /// Whether a message with differences to another generation came, so that the master has to
    /// send the whole state.
    missed: bool,
    /// Messages that were not acted on yet. While `persisting` is set, the first one waits for its
    /// fence to be written.
    queue: VecDeque<Message>,
    persisting: Option<Fence>,
    tasks: Tasks,
    now_ms: u64,
    /// Time of the last accepted message from a master; at first the start of the agent.
    contact_ms: u64,
    is_disk_full: bool,
    /// Whether a deliberate bug is active; see [`Agent::skip_term_check`].
    #[cfg(debug_assertions)]
    skips_term_check: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Message {
    Wanted(Wanted),
    Poll(Poll),
}

impl Message {
    fn fence(&self) -> Fence {
        match self {
            Self::Wanted(wanted) => wanted.fence,
            Self::Poll(poll) => poll.fence,
        }
    }
}

impl Agent {
    /// Creates the agent of a new machine.
    #[must_use]
    pub fn new(config: Config, now_ms: u64) -> Self {
        Self::recover(config, now_ms, Fence::default(), Vec::new())
    }

    /// Creates the agent of a restarted borglet, from the fence and the records on disk. Running
    /// tasks are left alone until a master says otherwise.
    ///
    /// Tasks that stop without a master count the time of silence from `now_ms` on.
    #[must_use]
    pub fn recover(config: Config, now_ms: u64, fence: Fence, found: Vec<Found>) -> Self {
        Self {
            config,
            fence,
            held: None,
            missed: false,
            queue: VecDeque::new(),
            persisting: None,
            tasks: Tasks::found(now_ms, found),
            now_ms,
            contact_ms: now_ms,
            is_disk_full: false,
            #[cfg(debug_assertions)]
            skips_term_check: false,
        }
    }

    /// Activates a deliberate bug, to show that simulations find it: the agent then obeys deposed
    /// masters. Exists in builds with debug assertions only.
    #[cfg(debug_assertions)]
    pub fn skip_term_check(&mut self) {
        self.skips_term_check = true;
    }

    /// Returns whether a fence is older than the highest accepted one.
    fn is_older(&self, fence: Fence) -> bool {
        #[cfg(debug_assertions)]
        if self.skips_term_check && fence.term != self.fence.term {
            return false;
        }
        fence < self.fence
    }

    /// Takes in one input and returns the actions that follow. A `now_ms` that is earlier than
    /// before counts as no time passed.
    pub fn step(&mut self, now_ms: u64, input: Input) -> Vec<Action> {
        self.now_ms = self.now_ms.max(now_ms);
        let mut out = Vec::new();
        match input {
            Input::Wanted(wanted) => self.receive(Message::Wanted(wanted), &mut out),
            Input::Poll(poll) => self.receive(Message::Poll(poll), &mut out),
            Input::Persisted(fence) => {
                if self.persisting == Some(fence) {
                    self.persisting = None;
                    self.fence = fence;
                    self.process_queue(&mut out);
                }
            }
            Input::PersistFailed(fence) => {
                if self.persisting == Some(fence) {
                    self.persisting = None;
                    self.queue.pop_front();
                    out.push(self.refuse(RefusalReason::NotPersisted));
                    self.process_queue(&mut out);
                }
            }
            Input::Task(incarnation, event) => {
                self.tasks.event(self.now_ms, incarnation, event, &mut out);
            }
            Input::Tick => self.tasks.tick(self.now_ms, self.contact_ms, &mut out),
        }
        out
    }

    /// Returns the full state of the machine, which is also the answer to a poll.
    #[must_use]
    pub fn report(&self) -> ExtendedReport {
        let report = Report {
            machine: self.config.machine.clone(),
            term: self.fence.term,
            generation: self.held.unwrap_or(0),
            needs_whole: self.held.is_none() || self.missed,
            capacity: self.config.capacity,
            tasks: self.tasks.reports(self.now_ms),
        };
        ExtendedReport { report, ends: self.tasks.ends(), is_disk_full: self.is_disk_full }
    }

    /// Sets whether reports say that the machine's disk is full. Returns whether that is news.
    pub const fn set_disk_full(&mut self, is_full: bool) -> bool {
        std::mem::replace(&mut self.is_disk_full, is_full) != is_full
    }

    /// Returns when the next [`Input::Tick`] is due. After a tick at the present time, this is
    /// always in the future.
    #[must_use]
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.tasks.next_deadline_ms(self.contact_ms)
    }

    /// Returns the highest fence that is on disk.
    #[must_use]
    pub fn fence(&self) -> Fence {
        self.fence
    }

    fn receive(&mut self, message: Message, out: &mut Vec<Action>) {
        if self.queue.len() == MESSAGE_COUNT_MAX {
            out.push(self.refuse(RefusalReason::Busy));
            return;
        }
        self.queue.push_back(message);
        self.process_queue(out);
    }

    /// Acts on waiting messages until one needs a new fence on disk.
    fn process_queue(&mut self, out: &mut Vec<Action>) {
        while self.persisting.is_none()
            && let Some(message) = self.queue.pop_front()
        {
            match self.judge(&message) {
                Err(reason) => out.push(self.refuse(reason)),
                Ok(fence) if fence > self.fence => {
                    self.contact_ms = self.now_ms;
                    self.persisting = Some(fence);
                    self.queue.push_front(message);
                    out.push(Action::Persist(fence));
                }
                Ok(_) => {
                    self.contact_ms = self.now_ms;
                    self.act(message, out);
                }
            }
        }
    }

    /// Returns the fence that must be on disk before the message is acted on, or why it is refused.
    fn judge(&self, message: &Message) -> Result<Fence, RefusalReason> {
        let fence = message.fence();
        // If no wanted state is applied, only the term rises: the message's generation must still
        // be accepted when its state arrives.
        let term_only = Fence { term: fence.term, generation: 0 }.max(self.fence);
        match message {
            Message::Poll(_) if fence.term < self.fence.term && self.is_older(fence) => {
                Err(RefusalReason::Older)
            }
            Message::Poll(_) => Ok(term_only),
            Message::Wanted(_) if self.is_older(fence) => Err(RefusalReason::Older),
            Message::Wanted(wanted) if !self.builds_on_held(wanted) => Ok(term_only),
            Message::Wanted(wanted) => self.tasks.check(wanted).map(|()| fence),
        }
    }

    fn builds_on_held(&self, wanted: &Wanted) -> bool {
        wanted.base.is_none() || wanted.base == self.held
    }

    fn act(&mut self, message: Message, out: &mut Vec<Action>) {
        match message {
            Message::Poll(_) => out.push(Action::Reply(self.report())),
            Message::Wanted(wanted) if self.builds_on_held(&wanted) => {
                self.held = Some(wanted.fence.generation);
                self.missed = false;
                self.tasks.apply(self.now_ms, wanted, out);
            }
            // A repetition of the state that was applied last.
            Message::Wanted(wanted) if self.held == Some(wanted.fence.generation) => {}
            Message::Wanted(_) => {
                self.missed = true;
                out.push(Action::Reply(self.report()));
            }
        }
    }

    fn refuse(&self, reason: RefusalReason) -> Action {
        Action::Refuse(Refusal {
            machine: self.config.machine.clone(),
            highest: self.fence,
            reason,
        })
    }
}
