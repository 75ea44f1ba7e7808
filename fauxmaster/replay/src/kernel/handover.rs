//! Room that changes hands: a preempted task keeps its room for a grace period, while the scheduler has already given it away.

use std::collections::{BTreeMap, BTreeSet};

use cell::MachineId;
use serde::{Deserialize, Serialize};

use crate::accounts::Accounts;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Handover {
    /// The victims on each row, the earliest first.
    stopping: BTreeMap<usize, Vec<Victim>>,
    /// The rows on which a task may have got its room in this instant.
    changed: BTreeSet<usize>,
}

/// A preempted task in its grace period.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Victim {
    pub until_us: u64,
    pub held: Accounts,
}

impl Handover {
    pub(super) fn add_victim(&mut self, machine: MachineId, victim: Victim) {
        self.stopping.entry(machine.index()).or_default().push(victim);
    }

    /// Whether a machine has victims, or had some when it was last looked at.
    pub(super) fn may_have_victims(&self, machine: MachineId) -> bool {
        self.stopping.contains_key(&machine.index())
    }

    /// Notes that a task has left a machine, which may spare another task the wait for its victims.
    pub(super) fn task_left(&mut self, machine: MachineId) {
        if self.may_have_victims(machine) {
            self.mark_changed(machine);
        }
    }

    pub(super) fn mark_changed(&mut self, machine: MachineId) {
        self.changed.insert(machine.index());
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn take_changed(&mut self) -> impl Iterator<Item = MachineId> + use<> {
        std::mem::take(&mut self.changed).into_iter().map(MachineId::from_index)
    }

    /// Returns when the next victim leaves a machine.
    pub(super) fn next_departure_us(&self, machine: MachineId, now_us: u64) -> Option<u64> {
        self.stopping
            .get(&machine.index())?
            .iter()
            .map(|victim| victim.until_us)
            .find(|&until_us| until_us > now_us)
    }

    /// Forgets the victims that have left a machine, and returns the room that the others hold, if there are any.
    pub(super) fn held_by_victims(&mut self, machine: MachineId, now_us: u64) -> Option<Accounts> {
        let mut victims = self.stopping.remove(&machine.index())?;
        victims.retain(|victim| victim.until_us > now_us);
        let held = victims.iter().map(|victim| victim.held).reduce(|sum, held| sum + held)?;
        self.stopping.insert(machine.index(), victims);
        Some(held)
    }
}
