//! The page's copy of the replica's events, so that no search runs on the replica's thread.

use std::collections::VecDeque;
use std::sync::Arc;

use cell::live::Timestamp;
use cell::live::view::describe::ExtendedEvent;

/// Time for which a failure needs attention.
const RECENT_MS: u64 = 3_600_000;

/// Index up to which a log has no event: it begins with the set of replicas.
const FIRST_INDEX_MAX: u64 = 2;

/// Events in chunks, one for each reading, which snapshots share.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventLog {
    chunks: VecDeque<Arc<[ExtendedEvent]>>,
    oldest_index: u64,
}

impl EventLog {
    /// Adds newer events, and forgets what the replica has forgotten.
    pub(crate) fn extend(&mut self, events: Vec<ExtendedEvent>, oldest_index: u64) {
        self.oldest_index = oldest_index;
        if !events.is_empty() {
            self.chunks.push_back(events.into());
        }
        let is_old =
            |chunk: &Arc<[ExtendedEvent]>| chunk.last().is_none_or(|it| it.index < oldest_index);
        while self.chunks.front().is_some_and(is_old) {
            self.chunks.pop_front();
        }
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &ExtendedEvent> {
        let events = self.chunks.iter().rev().flat_map(|chunk| chunk.iter().rev());
        events.take_while(|event| event.index >= self.oldest_index)
    }

    /// Iterates over the events of the last hour, newest first.
    pub(crate) fn recent(&self, now: Timestamp) -> impl Iterator<Item = &ExtendedEvent> {
        self.newest_first().take_while(move |event| now.since_ms(event.at) < RECENT_MS)
    }

    /// Says which time [`Self::recent`] covers: a restart or a busy cell makes it shorter.
    pub(crate) fn recent_span(&self, now: Timestamp) -> &'static str {
        let is_whole = self.oldest_index <= FIRST_INDEX_MAX
            || self.oldest().is_some_and(|event| now.since_ms(event.at) >= RECENT_MS);
        if is_whole { "in the last hour" } else { "in the events that this replica still has" }
    }

    pub(crate) fn oldest(&self) -> Option<&ExtendedEvent> {
        self.chunks.front()?.iter().find(|event| event.index >= self.oldest_index)
    }
}

#[cfg(test)]
mod tests {
    use cell::live::{Event, What};

    use super::*;

    #[test]
    fn the_log_holds_what_the_replica_holds() {
        let event = |index| ExtendedEvent {
            fault: None,
            event: Event {
                index,
                at: Timestamp(0),
                what: What::Submitted { job: "a".into(), uid: index },
            },
        };
        let indexes = |log: &EventLog| log.newest_first().map(|it| it.index).collect::<Vec<_>>();
        let mut log = EventLog::default();
        log.extend([1, 2].map(event).into(), 1);
        let before = log.clone();
        log.extend([3, 4].map(event).into(), 2);
        assert_eq!((indexes(&before), indexes(&log)), (vec![2, 1], vec![4, 3, 2]));
        assert_eq!(log.oldest().unwrap().index, 2);
        assert_eq!(log.recent_span(Timestamp(1)), "in the last hour");
        log.extend(Vec::new(), 3);
        assert_ne!(log.recent_span(Timestamp(1)), "in the last hour");
        assert_eq!([1, RECENT_MS].map(|now| log.recent(Timestamp(now)).count()), [2, 0]);
        // The replica has installed a snapshot.
        log.extend(Vec::new(), 9);
        assert!(log.chunks.is_empty() && log.oldest().is_none());
    }
}
