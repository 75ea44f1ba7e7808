//! Passes events on to the stage that listens.

use super::Session;
use crate::stage::Event;

impl Session<'_, '_> {
    /// Whether a stage wants to hear of events.
    #[must_use]
    pub fn listens(&self) -> bool {
        self.stages.listen.is_some()
    }

    /// Notes an event, of which the stage hears before the policy is asked anything else. The owner reports them all,
    /// because only it knows why a task has ended, and which tasks a new session only takes over.
    pub fn tell(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Returns the noted events instead of passing them on, for an owner that tells them to the next session.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Passes the noted events on. The owner does so before it drops the session.
    pub fn flush_events(&mut self) {
        if let Some(stage) = self.stages.listen.as_ref().filter(|_| !self.events.is_empty()) {
            stage.hear(self.placer.snapshot(), &self.events);
        }
        self.events.clear();
    }
}
