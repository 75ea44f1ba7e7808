//! Decides whether a leader believes a machine that tells of a later term, and so steps down.
//!
//! A cell that takes over the machines of another one has to believe them once. If it did so always, one machine could
//! depose every leader, and nobody could revoke it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use cell::MachineId;

/// Shortest time between two claims of a machine that a replica believes.
const BELIEVE_EVERY: Duration = Duration::from_secs(300);

/// The time at which each machine was last believed. It outlasts the replica's terms as leader.
#[derive(Debug, Default)]
pub(super) struct LaterTerms(Mutex<BTreeMap<MachineId, Instant>>);

impl LaterTerms {
    pub(super) fn believes(&self, machine: MachineId, now: Instant) -> bool {
        let mut believed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = believed.get(&machine).is_none_or(|&at| now >= at + BELIEVE_EVERY);
        if is_due {
            believed.insert(machine, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_machine_cannot_depose_a_replica_again_and_again() {
        let (terms, begin) = (LaterTerms::default(), Instant::now());
        assert!(terms.believes(MachineId(1), begin));
        assert!(!terms.believes(MachineId(1), begin + BELIEVE_EVERY / 2));
        assert!(terms.believes(MachineId(2), begin + BELIEVE_EVERY / 2));
        assert!(terms.believes(MachineId(1), begin + BELIEVE_EVERY));
    }
}
