//! Messages between replicas, as bytes.

use serde::{Deserialize, Serialize};

/// Format of messages. A replica rejects messages of any other format.
const FORMAT: u8 = 1;

/// Size of the largest message, in bytes. Appends are cut far below it.
pub const MESSAGE_BYTE_COUNT_MAX: usize = 16 << 20;

/// A message between two replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Envelope {
    /// A message of raft.
    Raft(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Part of a snapshot.
    Chunk(Chunk),
    /// Acknowledgement of a part of a snapshot.
    Got {
        /// Index of the snapshot.
        index: u64,
        /// Number of the part.
        number: u32,
    },
    /// A message for the owner of the node.
    Owner(#[serde(with = "serde_bytes")] Vec<u8>),
}

/// A part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chunk {
    /// Raft's message, without the snapshot's data.
    #[serde(with = "serde_bytes")]
    pub message: Vec<u8>,
    /// Index of the snapshot.
    pub index: u64,
    /// Number of the part, from 0.
    pub number: u32,
    /// Number of parts.
    pub count: u32,
    /// xxh3 hash of the snapshot's data.
    pub checksum: u64,
    /// Data of the part.
    #[serde(with = "serde_bytes")]
    pub data: Vec<u8>,
}

/// Reasons why a message is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// Another version wrote the message.
    #[error("the message has format {0}, but this version reads only {FORMAT}")]
    Format(u8),
    /// The message is too long.
    #[error("the message has {0} bytes; at most {MESSAGE_BYTE_COUNT_MAX} are allowed")]
    TooLong(usize),
    /// The message is damaged.
    #[error("not a message between replicas")]
    Malformed,
}

impl Envelope {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(&(FORMAT, self)).expect("a message can be written")
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, WireError> {
        postcard::from_bytes(body(bytes)?).map_err(|_| WireError::Malformed)
    }
}

/// Checks the format and size of a message, so that a sender of another version hears of it at
/// once.
///
/// # Errors
/// If the message is empty, too long, or of another version.
pub fn check(bytes: &[u8]) -> Result<(), WireError> {
    body(bytes).map(|_| ())
}

fn body(bytes: &[u8]) -> Result<&[u8], WireError> {
    if bytes.len() > MESSAGE_BYTE_COUNT_MAX {
        return Err(WireError::TooLong(bytes.len()));
    }
    match bytes.split_first() {
        Some((&FORMAT, rest)) => Ok(rest),
        Some((&format, _)) => Err(WireError::Format(format)),
        None => Err(WireError::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas of two releases talk to each other during an upgrade.
    #[test]
    fn bytes_are_written_after_their_count() {
        let chunk = Chunk {
            message: vec![200],
            index: 1,
            number: 2,
            count: 3,
            checksum: 4,
            data: vec![255],
        };
        for (envelope, bytes) in [
            (Envelope::Raft(vec![7, 200]), &[FORMAT, 0, 2, 7, 200][..]),
            (Envelope::Chunk(chunk), &[FORMAT, 1, 1, 200, 1, 2, 3, 4, 1, 255]),
            (Envelope::Owner(vec![128]), &[FORMAT, 3, 1, 128]),
        ] {
            assert_eq!(envelope.to_bytes(), bytes);
            assert_eq!(Envelope::from_bytes(bytes).unwrap(), envelope);
        }
    }
}
