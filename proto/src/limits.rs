//! Limits on the size of messages and their parts.
//!
//! Names and lists that are too long are refused, both when they are sent and when they are
//! received. Texts for people are cut when they are sent, so that an answer can always be sent, and
//! refused when they are received.

use crate::error::{Inside, WireError};

/// Longest message of any service in bytes, for `max_decoding_message_size` of servers and clients.
/// A limit of this project: four times tonic's default, enough for some ten thousand machines in
/// one request.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// Longest name in a spec, in bytes. Masters make longer names of it, such as `JOB/INDEX`.
pub const SPEC_NAME_BYTES_MAX: usize = 200;

/// Longest name, address or position in a list, in bytes.
pub const NAME_BYTES_MAX: usize = 256;

const _: () = assert!(SPEC_NAME_BYTES_MAX + "/4294967295".len() <= NAME_BYTES_MAX);
const _: () = assert!(SPEC_NAME_BYTES_MAX + "/monitoring".len() <= NAME_BYTES_MAX);

/// Longest text for people, in bytes.
pub const TEXT_BYTES_MAX: usize = 4096;

/// Longest text of a spec or of settings, in bytes.
pub const SPEC_BYTES_MAX: usize = 1 << 20;

pub use cell::container::{ARGUMENT_BYTES_MAX, COMMAND_COUNT_MAX};

/// Maximum number of items on a page of a list.
pub const PAGE_COUNT_MAX: u32 = 2_000;

/// Maximum size of a task's ports on a page of a list, in bytes.
pub const PORTS_BYTES_MAX: usize = 2048;

// A page of tasks always fits into a message: each task has six names, one text, its ports, and less
// than 512 bytes of numbers and keys.
const _: () = assert!(
    PAGE_COUNT_MAX as usize * (6 * NAME_BYTES_MAX + TEXT_BYTES_MAX + PORTS_BYTES_MAX + 512)
        <= MESSAGE_BYTES_MAX
);

/// Maximum number of names, reasons, capabilities and the like in one part of a message.
pub const LIST_COUNT_MAX: usize = 10_000;

/// Maximum number of machines in one request: the size of the cells in Borg's paper.
pub const MACHINE_COUNT_MAX: usize = 20_000;

/// Maximum number of keys of a cell's members in one message: a machine has one, and so have most users.
pub const MEMBER_COUNT_MAX: usize = 2 * MACHINE_COUNT_MAX;

/// Maximum number of task indexes in one request.
pub const INDEX_COUNT_MAX: usize = 1_000_000;

/// Maximum number of tasks in the wanted state or the report of a machine. A limit of this project:
/// fifty times as many as anyone runs on a machine.
pub const MACHINE_TASK_COUNT_MAX: usize = 10_000;

/// Maximum number of messages in one batch of a link.
pub const LINK_BATCH_COUNT_MAX: usize = 1_000;

/// Maximum size in bytes of a batch of a link with more than one message: tonic's default limit.
pub const LINK_BATCH_BYTES_MAX: usize = 4 << 20;

/// Maximum number of events in one reply.
pub const EVENT_COUNT_MAX: usize = 2_000;

const _: () = assert!(
    EVENT_COUNT_MAX * (2 * NAME_BYTES_MAX + TEXT_BYTES_MAX + TEXT_BYTES_MAX / 2)
        <= MESSAGE_BYTES_MAX
);

/// Maximum number of consensus messages in one envelope.
pub const ENVELOPE_COUNT_MAX: usize = 1_000;

/// Maximum size of a piece of a file, in bytes. It is below tonic's default limit, and large enough
/// that the overhead of a message does not matter.
pub const CHUNK_BYTES_MAX: usize = 1 << 20;

/// Largest amount of a resource. The scheduler's scores cannot hold a larger one exactly.
pub const AMOUNT_MAX: u64 = (1 << 53) - 1;

fn fits(field: &str, length: usize, max: usize, unit: &str) -> Result<(), WireError> {
    if length <= max {
        return Ok(());
    }
    Err(WireError::new(field, format!("has {length} {unit}, more than {max}")))
}

/// Checks that a message can be sent, even as the only one of a batch.
pub(crate) fn sized<M: prost::Message>(field: &str, message: M) -> Result<M, WireError> {
    fits(field, message.encoded_len(), MESSAGE_BYTES_MAX - 16, "bytes").map(|()| message)
}

/// Checks the length of a text.
pub(crate) fn text(field: &str, text: String, bytes_max: usize) -> Result<String, WireError> {
    fits(field, text.len(), bytes_max, "bytes").map(|()| text)
}

/// Checks a name, which must not be empty.
pub(crate) fn name(field: &str, name: String) -> Result<String, WireError> {
    if name.is_empty() {
        return Err(WireError::missing(field));
    }
    text(field, name, NAME_BYTES_MAX)
}

/// Checks a name, if there is one.
pub(crate) fn name_if(field: &str, it: Option<String>) -> Result<Option<String>, WireError> {
    it.map(|it| name(field, it)).transpose()
}

/// Checks the length of a received text for people.
pub(crate) fn words(field: &str, words: String) -> Result<String, WireError> {
    text(field, words, TEXT_BYTES_MAX)
}

/// Cuts a text for people to the longest that can be sent.
pub(crate) fn cut(mut words: String) -> String {
    words.truncate(words.floor_char_boundary(TEXT_BYTES_MAX));
    words
}

/// Checks the number of bytes.
pub(crate) fn bytes(field: &str, data: Vec<u8>, max: usize) -> Result<Vec<u8>, WireError> {
    fits(field, data.len(), max, "bytes").map(|()| data)
}

/// Checks the length of a list and converts its items. An error names the item and its field.
pub(crate) fn list<A, B>(
    field: &str,
    items: Vec<A>,
    count_max: usize,
    convert: impl Fn(A) -> Result<B, WireError>,
) -> Result<Vec<B>, WireError> {
    fits(field, items.len(), count_max, "items")?;
    items
        .into_iter()
        .enumerate()
        .map(|(i, item)| convert(item).inside(format_args!("{field}[{i}]")))
        .collect()
}

/// Checks the length of a list and converts its items, which are plain values. An error names the
/// item.
pub(crate) fn plain_list<A, B>(
    field: &str,
    items: Vec<A>,
    count_max: usize,
    convert: impl Fn(&str, A) -> Result<B, WireError>,
) -> Result<Vec<B>, WireError> {
    fits(field, items.len(), count_max, "items")?;
    let items = items.into_iter().enumerate();
    items.map(|(i, item)| convert(&format!("{field}[{i}]"), item)).collect()
}

/// Converts a number to a smaller type, if it is at most `max`.
pub(crate) fn at_most<T: TryFrom<u64>>(field: &str, number: u64, max: u64) -> Result<T, WireError> {
    let too_large = || WireError::new(field, format!("{number} is above {max}"));
    if number > max {
        return Err(too_large());
    }
    T::try_from(number).map_err(|_| too_large())
}
