//! Decides whether a leader believes a machine that tells of a later term, and so steps down.
//!
//! A cell that takes over the machines of another one has to believe them once. If it did so always, one machine could
//! depose every leader, and nobody could revoke it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use cell::MachineId;

/// Shortest time between two different claims of a machine that a replica believes.
const BELIEVE_EVERY: Duration = Duration::from_secs(300);

/// The term that each machine was last believed to have heard, and when. It outlasts the replica's terms as leader.
#[derive(Debug, Default)]
pub(super) struct LaterTerms(Mutex<BTreeMap<MachineId, (u64, Instant)>>);

impl LaterTerms {
    /// The same claim is believed again, because a replica that is already stepping down for another machine ignores
    /// it. It still forces one election at most, after which the replica's term is later than the claimed one.
    pub(super) fn believes(&self, machine: MachineId, term: u64, now: Instant) -> bool {
        let mut believed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match believed.get(&machine) {
            Some(&(before, at)) if now < at + BELIEVE_EVERY => before == term,
            Some(_) | None => {
                believed.insert(machine, (term, now));
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_machine_cannot_depose_a_replica_again_and_again() {
        let (terms, begin) = (LaterTerms::default(), Instant::now());
        assert!(terms.believes(MachineId(1), 4, begin));
        assert!(!terms.believes(MachineId(1), 6, begin + BELIEVE_EVERY / 2));
        assert!(terms.believes(MachineId(2), 6, begin + BELIEVE_EVERY / 2));
        assert!(terms.believes(MachineId(1), 8, begin + BELIEVE_EVERY));
    }

    #[test]
    fn a_claim_that_had_no_effect_is_believed_again_but_no_other() {
        let (terms, begin) = (LaterTerms::default(), Instant::now());
        assert!(terms.believes(MachineId(1), 9, begin));
        assert!(terms.believes(MachineId(1), 9, begin + BELIEVE_EVERY / 2));
        assert!(!terms.believes(MachineId(1), 7, begin + BELIEVE_EVERY / 2));
    }
}
