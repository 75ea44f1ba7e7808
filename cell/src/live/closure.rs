//! Machines that get no new tasks because they do not work, from version 5 of the rules on.
//!
//! The leader weighs the evidence, and the state only records its decisions. Unlike a drain, a closure leaves running tasks
//! alone, and ends by itself.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{State, Timestamp};
use crate::id::{JobId, MachineId};

/// Why a machine is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClosureReason {
    /// The borglet's disk has no room.
    DiskFull,
    /// Starts fail on the machine that succeed on others.
    FailedStarts,
    /// The cell was recovered, and the machine has not yet reported which of its tasks it still has.
    Recovery,
    /// A reason that only a newer version knows.
    #[serde(other)]
    Other,
}

/// The state of a closed machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closure {
    /// Why the machine is closed.
    pub reason: ClosureReason,
    /// Time at which the machine was closed.
    pub since: Timestamp,
    /// Whether the machine is closed to all users, and not only to those in `users`.
    pub is_for_everyone: bool,
    /// The users whose tasks could not be started.
    pub users: BTreeSet<String>,
    /// The error of a start that failed.
    pub error: Option<String>,
    /// Time from which the machine gets tasks on trial; `None` if the borglet's report opens the machine.
    pub trial_at: Option<Timestamp>,
    /// Whether the trial has begun. The next start then opens the machine, or closes it for longer.
    pub is_on_trial: bool,
}

/// A decision of the leader about one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosureChange {
    /// The machine.
    pub machine: MachineId,
    /// The new closure; `None` opens the machine.
    pub closure: Option<Closure>,
}

impl Closure {
    /// Returns a closure to all users, without a trial.
    #[must_use]
    pub const fn new(reason: ClosureReason, since: Timestamp) -> Self {
        Self {
            reason,
            since,
            is_for_everyone: true,
            users: BTreeSet::new(),
            error: None,
            trial_at: None,
            is_on_trial: false,
        }
    }

    /// Returns whether the machine is believed not to work for a user.
    #[must_use]
    pub fn concerns(&self, user: &str) -> bool {
        self.is_for_everyone || self.users.contains(user)
    }

    pub(super) const fn keeps_everyone_out(&self) -> bool {
        self.is_for_everyone && !self.is_on_trial
    }

    /// Describes the machine's state for people, without the reason: `closed to ann`.
    #[must_use]
    pub fn state_text(&self) -> String {
        let users = Vec::from_iter(self.users.iter().map(String::as_str)).join(", ");
        match (self.is_on_trial, self.is_for_everyone) {
            (false, true) => "closed".to_owned(),
            (false, false) => format!("closed to {users}"),
            (true, _) => "on trial".to_owned(),
        }
    }

    /// Describes the closure for people: `closed: its disk is full`.
    #[must_use]
    pub fn text(&self) -> String {
        let state = self.state_text();
        let error = self.error.as_deref().unwrap_or_default();
        match self.reason {
            ClosureReason::DiskFull => format!("{state}: its disk is full"),
            ClosureReason::FailedStarts => format!("{state}: tasks failed to start ({error})"),
            ClosureReason::Recovery => format!("{state}: it has not reported since the recovery"),
            ClosureReason::Other => state,
        }
    }
}

impl State {
    /// Returns why a machine is closed, if it is.
    #[must_use]
    pub fn closure(&self, machine: MachineId) -> Option<&Closure> {
        self.extended.closures.get(&machine.0)
    }

    /// Iterates over the machines that are closed or on trial.
    pub fn closures(&self) -> impl Iterator<Item = (MachineId, &Closure)> {
        self.extended.closures.iter().map(|(&machine, closure)| (MachineId(machine), closure))
    }

    /// Iterates over the machines that are open, but not to a job or its owner. A job whose tasks belong to machines has
    /// nowhere else to go, and is not kept out.
    pub fn closed_to_job(&self, slot: JobId) -> impl Iterator<Item = MachineId> {
        let keeps_out = move |closure: &Closure| {
            !closure.is_on_trial
                && !closure.is_for_everyone
                && closure.users.contains(&self.job_at(slot).spec.user)
                && !self.has_homes(slot)
        };
        let closed = self.closures().filter(move |(_, closure)| keeps_out(closure));
        closed
            .map(|(machine, _)| machine)
            .chain(self.failing_machines(slot).map(|(machine, _)| machine))
    }

    /// Returns whether a job's tasks are bound to machines, by their volumes or as one task per machine.
    #[must_use]
    pub fn has_homes(&self, slot: JobId) -> bool {
        let job = self.job_at(slot);
        job.is_on_every_machine()
            || job.spec.container.as_ref().is_some_and(|container| !container.kept.is_empty())
    }

    /// Marks the records of the closed machines, after a state was read or restored.
    pub(super) fn mark_closed_machines(&mut self) {
        for (id, machine) in (0..).zip(self.machines.iter_mut()) {
            machine.is_closed =
                self.extended.closures.get(&id).is_some_and(Closure::keeps_everyone_out);
        }
    }
}
