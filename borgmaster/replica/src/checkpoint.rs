//! Checkpoints: the data of a log's snapshot, and how it is made.
//!
//! Encoding a large state takes long. So a replica gives out a [`CheckpointRequest`], goes on, and
//! takes the finished [`Checkpointed`] later.

use std::collections::BTreeMap;

use cell::live::{Records, SavedError, State};
use serde::{Deserialize, Serialize};

use crate::types::Members;

/// Data of a snapshot.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    /// Addresses where replicas listen, by number.
    addresses: BTreeMap<u64, String>,
    /// Encoded state; empty for a new cell.
    state: Vec<u8>,
}

/// Reasons why a checkpoint cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The checkpoint's state cannot be used.
    #[error("the snapshot at index {index} cannot be read")]
    State {
        /// Index of the snapshot.
        index: u64,
        /// Cause.
        source: SavedError,
    },
    /// The checkpoint is damaged.
    #[error("the snapshot at index {index} is damaged: {what}")]
    Malformed {
        /// Index of the snapshot.
        index: u64,
        /// Description of the damage.
        what: String,
    },
    /// The checkpoint holds the state at another index.
    #[error("the snapshot at index {index} holds the state at index {found}")]
    OtherIndex {
        /// Index of the snapshot.
        index: u64,
        /// Index of the state.
        found: u64,
    },
}

impl Checkpoint {
    /// Creates the checkpoint of a new cell.
    pub(crate) const fn of_new_cell(addresses: BTreeMap<u64, String>) -> Self {
        Self { addresses, state: Vec::new() }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("a checkpoint can be written")
    }

    /// Decodes the checkpoint at an index. Returns the addresses of replicas, and the state.
    pub(crate) fn read(
        index: u64,
        data: &[u8],
    ) -> Result<(BTreeMap<u64, String>, State), CheckpointError> {
        if data.is_empty() && index == 0 {
            return Ok((BTreeMap::new(), State::default()));
        }
        let Self { addresses, state } = postcard::from_bytes(data)
            .map_err(|error| CheckpointError::Malformed { index, what: error.to_string() })?;
        if state.is_empty() {
            let mut state = State::default();
            state.skip(index);
            return Ok((addresses, state));
        }
        let state =
            State::from_bytes(&state).map_err(|source| CheckpointError::State { index, source })?;
        let found = state.index();
        // The next log entry would not follow on this state.
        if found != index {
            return Err(CheckpointError::OtherIndex { index, found });
        }
        Ok((addresses, state))
    }
}

/// A checkpoint that can be made on any thread ([`CheckpointRequest::run`]).
#[derive(Debug)]
pub struct CheckpointRequest {
    pub(crate) addresses: BTreeMap<u64, String>,
    pub(crate) members: Members,
    pub(crate) records: Records,
}

/// A finished checkpoint.
#[derive(Debug)]
pub struct Checkpointed {
    pub(crate) index: u64,
    /// Members as of that index.
    pub(crate) members: Members,
    pub(crate) data: Vec<u8>,
}

impl CheckpointRequest {
    /// Makes the checkpoint. The same request gives the same checkpoint.
    #[must_use]
    pub fn run(self) -> Checkpointed {
        let Self { addresses, members, records } = self;
        let checkpoint = Checkpoint { addresses, state: records.to_bytes() };
        Checkpointed { index: records.index(), members, data: checkpoint.to_bytes() }
    }
}
