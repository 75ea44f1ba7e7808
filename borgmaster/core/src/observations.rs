//! Reported changes of tasks, on their way into the log.
//!
//! Each observation is proposed once, and checked again only if its proposal was lost. Checking all
//! observations under way at each report would take all of the leader's time.

use std::collections::BTreeMap;

use cell::borglet::Incarnation;
use cell::ending::EndFacts;
use cell::live::{Entry, Observation, Op, Seen, State, Timestamp};

use crate::{PROPOSE_AGAIN_MS, link};

/// Placement and kind of observation. Only the newest observation of each kind is kept.
type Key = (Incarnation, u8);

fn key(observation: &Observation) -> Key {
    (observation.incarnation, link::kind(&observation.seen))
}

/// Observations that the state does not have yet.
#[derive(Debug, Default)]
pub(crate) struct SeenTasks {
    new: BTreeMap<Key, Observation>,
    /// Observations that were proposed and not applied yet, with the time of the proposal.
    proposed: BTreeMap<Key, (Observation, Timestamp)>,
    /// Facts about the exits among these observations.
    ends: BTreeMap<Incarnation, EndFacts>,
}

impl SeenTasks {
    /// Notes an observation, unless the state has it already or will have it once the proposals
    /// under way are applied.
    pub(crate) fn note(&mut self, state: &State, observation: Observation) {
        let key = key(&observation);
        let is_under_way = match self.proposed.get(&key) {
            Some((proposed, _)) if *proposed == observation => {
                // An observation noted since the proposal no longer holds.
                self.new.remove(&key);
                return;
            }
            Some(_) => true,
            None => false,
        };
        if is_under_way || link::is_news(state, &observation) {
            self.new.insert(key, observation);
        } else {
            self.new.remove(&key);
        }
    }

    /// Keeps the facts about an exit for as long as its observation is under way.
    pub(crate) fn describe_end(&mut self, incarnation: Incarnation, facts: EndFacts) {
        self.ends.insert(incarnation, facts);
    }

    /// Returns the facts about the exits among some observations.
    pub(crate) fn ends_of(&self, observations: &[Observation]) -> BTreeMap<Incarnation, EndFacts> {
        let exits =
            observations.iter().filter(|observation| matches!(observation.seen, Seen::Exited(_)));
        exits
            .filter_map(|exit| Some((exit.incarnation, *self.ends.get(&exit.incarnation)?)))
            .collect()
    }

    /// Returns the number of observations that were not proposed yet.
    pub(crate) fn new_count(&self) -> usize {
        self.new.len()
    }

    /// Returns the observations to propose for the first time.
    pub(crate) fn take_new(&mut self, state: &State, now: Timestamp) -> Vec<Observation> {
        let mut due = Vec::with_capacity(self.new.len());
        for (key, observation) in std::mem::take(&mut self.new) {
            // An observation that contradicts a proposal under way will be news once that is
            // applied.
            if link::is_news(state, &observation) || self.proposed.contains_key(&key) {
                self.proposed.insert(key, (observation.clone(), now));
                due.push(observation);
            }
        }
        due
    }

    /// Returns the observations to propose again, because their proposals were lost.
    pub(crate) fn take_lost(&mut self, state: &State, now: Timestamp) -> Vec<Observation> {
        let mut due = Vec::new();
        self.proposed.retain(|_, (observation, at)| {
            if now.since_ms(*at) < PROPOSE_AGAIN_MS {
                return true;
            }
            let is_news = link::is_news(state, observation);
            if is_news {
                *at = now;
                due.push(observation.clone());
            }
            is_news
        });
        self.ends.retain(|&incarnation, _| {
            let exit = (incarnation, link::kind(&link::lost()));
            self.new.contains_key(&exit) || self.proposed.contains_key(&exit)
        });
        due
    }

    /// Processes an applied entry: its observations are no longer under way.
    pub(crate) fn entry_applied(&mut self, entry: &Entry) {
        for command in &entry.commands {
            if let Op::Observe { observations } = &command.op {
                for observation in observations {
                    let key = key(observation);
                    if self.proposed.get(&key).is_some_and(|(proposed, _)| proposed == observation)
                    {
                        self.proposed.remove(&key);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cell::borglet::TaskKey;
    use cell::live::Command;

    use super::*;

    /// Returns an observation of a task that the state does not know, so it is never news.
    fn observation(incarnation: u64, seen: Seen) -> Observation {
        let task = TaskKey { job: 1, index: 0 };
        Observation { task, incarnation: Incarnation(incarnation), seen }
    }

    #[test]
    fn an_observation_that_contradicts_a_proposal_under_way_is_proposed_next() {
        let state = State::default();
        let mut seen = SeenTasks::default();
        let (ill, well) = (observation(1, Seen::Health(false)), observation(1, Seen::Health(true)));
        seen.proposed.insert(key(&ill), (ill.clone(), Timestamp(5)));
        seen.note(&state, ill.clone());
        assert_eq!(seen.new_count(), 0, "the same is under way");
        seen.note(&state, well.clone());
        assert_eq!(seen.new_count(), 1);
        seen.note(&state, ill.clone());
        assert_eq!(seen.new_count(), 0, "the proposal under way is right again");
        seen.note(&state, well.clone());
        assert_eq!(seen.take_new(&state, Timestamp(6)), std::slice::from_ref(&well));
        // The older observation is applied; the newer one is still under way.
        let op = Op::Observe { observations: vec![ill] };
        let entry = Entry { at: Timestamp(6), commands: vec![Command { request: None, op }] };
        seen.entry_applied(&entry);
        assert_eq!(seen.proposed[&key(&well)].0, well);
    }

    #[test]
    fn an_observation_that_the_state_has_is_dropped() {
        let state = State::default();
        let mut seen = SeenTasks::default();
        seen.note(&state, observation(1, Seen::Started));
        assert!(seen.take_new(&state, Timestamp(1)).is_empty());
        assert!(seen.proposed.is_empty() && seen.new.is_empty());
    }
}
