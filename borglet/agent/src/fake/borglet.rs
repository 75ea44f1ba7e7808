//! A fake borglet: an agent, a fake machine, and a disk that holds one fence.
//!
//! In: messages of masters, the time, and faults. Out: all actions of the agent. They are carried
//! out already, except answers, which the caller has to send.

use std::collections::VecDeque;

use cell::borglet::{Fence, WantedTask};

use crate::agent::{Agent, Config};
use crate::fake::machine::{Behaviour, FakeMachine};
use crate::input::{Action, Input};

/// A borglet in virtual time.
#[derive(Clone, Debug)]
pub struct FakeBorglet {
    agent: Agent,
    machine: FakeMachine,
    /// The fence on disk.
    fence: Fence,
    /// Whether writes to the disk fail; set by the caller as a fault.
    pub disk_is_full: bool,
    config: Config,
    #[cfg(debug_assertions)]
    skips_term_check: bool,
}

impl FakeBorglet {
    /// Creates a borglet on a new machine.
    #[must_use]
    pub fn new(config: Config, now_ms: u64) -> Self {
        Self {
            agent: Agent::new(config.clone(), now_ms),
            machine: FakeMachine::default(),
            fence: Fence::default(),
            disk_is_full: false,
            config,
            #[cfg(debug_assertions)]
            skips_term_check: false,
        }
    }

    /// Activates the bug of [`Agent::skip_term_check`], also for agents after a restart.
    #[cfg(debug_assertions)]
    pub fn skip_term_check(&mut self) {
        self.skips_term_check = true;
        self.agent.skip_term_check();
    }

    /// Takes in an input, and carries out all actions that follow at once.
    pub fn input(
        &mut self,
        now_ms: u64,
        input: Input,
        behaviour: &dyn Fn(&WantedTask) -> Behaviour,
    ) -> Vec<Action> {
        let mut done = Vec::new();
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            for action in self.agent.step(now_ms, input) {
                match action {
                    Action::Persist(fence) if self.disk_is_full => {
                        inputs.push_back(Input::PersistFailed(fence));
                    }
                    Action::Persist(fence) => {
                        self.fence = fence;
                        inputs.push_back(Input::Persisted(fence));
                    }
                    Action::Start(_)
                    | Action::Adjust(_)
                    | Action::Terminate(_)
                    | Action::Kill(_)
                    | Action::Forget(_) => self.machine.act(now_ms, &action, behaviour),
                    Action::Reply(_) | Action::Refuse(_) => {}
                }
                done.push(action);
            }
        }
        done
    }

    /// Returns when [`Self::advance`] next has something to do.
    #[must_use]
    pub fn next_ms(&self) -> Option<u64> {
        [self.machine.next_event_ms(), self.agent.next_deadline_ms()].into_iter().flatten().min()
    }

    /// Processes everything that is due up to `now_ms`, each event at its own time.
    pub fn advance(
        &mut self,
        now_ms: u64,
        behaviour: &dyn Fn(&WantedTask) -> Behaviour,
    ) -> Vec<Action> {
        let mut done = Vec::new();
        while let Some(due_ms) = self.next_ms().filter(|&due_ms| due_ms <= now_ms) {
            let events = self.machine.next_events(due_ms);
            let inputs = if events.is_empty() { vec![Input::Tick] } else { events };
            for input in inputs {
                done.extend(self.input(due_ms, input, behaviour));
            }
        }
        done
    }

    /// Restarts the borglet; its tasks go on.
    pub fn restart(&mut self, now_ms: u64) {
        let found = self.machine.found(now_ms);
        self.agent = Agent::recover(self.config.clone(), now_ms, self.fence, found);
        self.agent.set_disk_full(self.machine.has_no_room);
        for ending in self.machine.endings() {
            self.agent.step(now_ms, ending);
        }
        #[cfg(debug_assertions)]
        if self.skips_term_check {
            self.agent.skip_term_check();
        }
    }

    /// Restarts the machine, which ends all tasks, and its borglet.
    pub fn reboot(&mut self, now_ms: u64) {
        self.machine.reboot();
        self.restart(now_ms);
    }

    /// Makes every start fail, or work again.
    pub const fn set_fails_starts(&mut self, fails: bool) {
        self.machine.fails_starts = fails;
    }

    /// Fills the disk so that no task can start, or frees it. The journal has room of its own, and still takes fences.
    pub const fn set_no_room(&mut self, has_no_room: bool) {
        self.machine.has_no_room = has_no_room;
        self.agent.set_disk_full(has_no_room);
    }

    /// Returns the agent.
    #[must_use]
    pub fn agent(&self) -> &Agent {
        &self.agent
    }

    /// Returns the machine.
    #[must_use]
    pub fn machine(&self) -> &FakeMachine {
        &self.machine
    }
}
