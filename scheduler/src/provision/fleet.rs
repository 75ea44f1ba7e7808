//! The rented machines, and what the autoscaler remembers. Checkpoints store both types under these field names.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::MachineType;
use super::disruption::Command;

/// A machine that is paid for.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Lease {
    /// A position in [`Market::types`](super::Market::types).
    pub of_type: usize,
    /// The serial number of the request for the machine.
    pub turn: u64,
    /// The time of the request. Older checkpoints lack it.
    #[serde(default)]
    pub requested_us: Option<u64>,
    /// The end of the machine's boot.
    pub ready_us: u64,
    /// Whether the machine is for one task, and closed to the policy.
    pub is_dedicated: bool,
    /// When the machine is drained, if it is closed and waits for its replacement.
    pub leaves_us: Option<u64>,
    /// When the spot market takes the machine away.
    pub ends_us: Option<u64>,
    /// Since when the autoscaler could have done without the machine.
    pub unneeded_us: Option<u64>,
    /// The time before which the autoscaler does not check again whether it needs the machine.
    pub retry_us: u64,
}

/// The rented machines, and the state of the autoscaler.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Fleet {
    /// The lease of each machine that is up or booting, by row.
    pub leases: BTreeMap<usize, Lease>,
    /// The first type of which more machines were wanted than its `max` allows, in words.
    pub exhausted: Option<String>,
    /// The time before which no machine is returned.
    pub(super) pauses_until_us: u64,
    /// Tasks that have waited since before this time belong to an earlier batch.
    pub(super) batch_from_us: u64,
    /// The consolidation that waits for its validation.
    #[serde(default)]
    pub(super) command: Option<Command>,
    /// No machine expires before this time.
    #[serde(default)]
    pub(super) first_expiry_us: u64,
    /// The time of the last decision.
    #[serde(default)]
    pub(super) decided_us: Option<u64>,
    /// The time of the last change of the cell.
    #[serde(default)]
    pub(super) changed_us: u64,
}

impl Fleet {
    /// Notes that a type has run out. That is normal for a spot type, which is therefore ignored.
    pub(super) fn note_exhausted(&mut self, machine_type: &MachineType) {
        if !machine_type.is_spot {
            self.exhausted.get_or_insert_with(|| machine_type.description.clone());
        }
    }
}
