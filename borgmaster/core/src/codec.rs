//! Encodes log entries as bytes: the number of the format, then the entry in postcard's encoding.
//!
//! Variants and fields are only ever added at the end, and an entry that has any of them is of a newer
//! format, so that older versions refuse it. An entry of the first format looks as it always did. The
//! leader writes newer ones only once all replicas read them ([`State::rules`](cell::live::State::rules)).

use cell::live::{Entry, Op, Seen};

/// Newest format that this version reads.
const FORMAT: u8 = 6;

/// Returns whether the second format brought an operation, or a part of it.
fn is_new(op: &Op) -> bool {
    if let Op::Observe { observations } = op {
        return observations.iter().any(|it| matches!(it.seen, Seen::Details(_)));
    }
    if let Op::SetCapabilities { capabilities, .. } = op {
        return !capabilities.iter().all(|it| it.is_old());
    }
    matches!(
        op,
        Op::Adopt { .. }
            | Op::Restart { .. }
            | Op::Schedule { .. }
            | Op::Members(_)
            | Op::Scale { .. }
            | Op::SetLimits { .. }
            | Op::Release { .. }
            | Op::Propose(_)
            | Op::Move { .. }
            | Op::ConfigureQueue(_)
    )
}

/// Returns the first format that has all operations of an entry.
fn format_of(entry: &Entry) -> u8 {
    let of = |op: &Op| {
        let rules = if let Op::Adopt { rules } = op {
            // A replica that does not know the rules has to stop at their adoption.
            (*rules).max(2)
        } else if let Some(op) = op.extended() {
            op.rules()
        } else {
            1 + u32::from(is_new(op)) + u32::from(matches!(op, Op::ConfigureQueue(_)))
        };
        u8::try_from(rules).unwrap_or(FORMAT).min(FORMAT)
    };
    entry.commands.iter().map(|command| of(&command.op)).max().unwrap_or(1)
}

/// Reason why a log entry cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    /// A newer version wrote the entry.
    #[error(
        "format {0} is newer than {FORMAT}, the newest that this version reads: run a newer version on every replica"
    )]
    TooNew(u8),
    /// The entry is malformed, although its checksum was right.
    #[error("not an entry: {0}; this is a bug, please report it")]
    Malformed(String),
}

/// Encodes an entry.
///
/// # Panics
/// Never: every entry can be written.
#[must_use]
pub fn encode(entry: &Entry) -> Vec<u8> {
    postcard::to_vec(&(format_of(entry), entry)).expect("an entry can be written")
}

/// Decodes an entry.
///
/// # Errors
/// If a newer version wrote the entry, or it is malformed.
pub fn decode(bytes: &[u8]) -> Result<Entry, EntryError> {
    decode_up_to(FORMAT, bytes)
}

/// Decodes an entry as a version of this program does that reads formats up to `newest`.
pub(crate) fn decode_up_to(newest: u8, bytes: &[u8]) -> Result<Entry, EntryError> {
    match bytes.split_first() {
        Some((&format, rest)) if (1..=newest).contains(&format) => {
            postcard::from_bytes(rest).map_err(|error| EntryError::Malformed(error.to_string()))
        }
        Some((&format, _)) if format > newest => Err(EntryError::TooNew(format)),
        _ => Err(EntryError::Malformed("it has no format number".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use cell::live::{Command, ExtendedOp, NamedSettings, Timestamp};

    use super::*;

    #[test]
    fn entries_come_back_and_newer_ones_are_refused() {
        let adopt = |rules| Op::Adopt { rules };
        let set = ExtendedOp::Set(NamedSettings::new()).into();
        for (op, format) in [
            (Op::Expire, 1),
            (adopt(2), 2),
            (adopt(3), 3),
            (adopt(4), 4),
            (set, 4),
            (adopt(5), 5),
            (adopt(6), 6),
        ] {
            let entry = Entry { at: Timestamp(7), commands: vec![Command { request: None, op }] };
            let mut bytes = encode(&entry);
            assert_eq!(bytes[0], format);
            assert_eq!(decode(&bytes).unwrap(), entry);
            bytes[0] = FORMAT + 1;
            assert!(matches!(decode(&bytes), Err(EntryError::TooNew(7))));
        }
        let mut bytes = encode(&Entry { at: Timestamp(7), commands: Vec::new() });
        bytes[0] = 0;
        assert!(matches!(decode(&bytes), Err(EntryError::Malformed(_))));
        assert!(matches!(decode(&[]), Err(EntryError::Malformed(_))));
    }
}
