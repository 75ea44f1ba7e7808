//! The cell file: a state of a live cell and the entries of the log after it, as plain text.
//!
//! Each line is a JSON record. The first is a header with the format's number; then come the state
//! (its head, and a line for each machine, job and session), a line for each entry of the log, and
//! a last line with counts and a checksum over all bytes before it. So the file can be inspected
//! with text tools, and a file that is cut short, damaged, too new or has a hole in its log is
//! recognised; the error names line and field.
//!
//! [`write()`] writes a [`State`] and the log after it. A [`CellFile`] is read from bytes and
//! replays the log to any index that it holds. This module opens no file. Source: Borg (EuroSys
//! '15) §3.1: the checkpoint, "a periodic snapshot plus a change log", which is there to restore a
//! state "to an arbitrary point in the past" and for Fauxmaster.

mod read;
mod write;

use serde::{Deserialize, Serialize};

pub use read::CellFileError;
pub use write::{WriteError, write};

use crate::live::{Command, Entry, Op, State};

/// Contents of a cell file.
#[derive(Clone, Debug)]
pub struct CellFile {
    state: State,
    /// Entries with their indexes, which ascend without gaps from the one after the state's.
    log: Vec<(u64, Option<Entry>)>,
}

/// Error for an index that a cell file does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("index {index} is not in the cell file, which holds {first}..={last}")]
pub struct NotHeld {
    index: u64,
    first: u64,
    last: u64,
}

/// First line of the file.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    /// Number of the format, which is the version of the state's rules ([`State::rules`]).
    cell_file: u64,
    cell: String,
    first_index: u64,
    last_index: u64,
}

/// Last line of the file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct End {
    machines: usize,
    jobs: usize,
    sessions: usize,
    entries: usize,
    /// Checksum in hexadecimal.
    xxh3: String,
}

impl CellFile {
    /// Returns the name of the cell. A young cell's file begins before the entry in which the master named it.
    #[must_use]
    pub fn cell_name(&self) -> &str {
        let commands = self.log.iter().flat_map(|(_, entry)| entry).flat_map(|it| &it.commands);
        let named = commands.rev().find_map(|command| match command {
            Command { request: None, op: Op::Configure(settings) } => Some(settings),
            _ => None,
        });
        &named.unwrap_or(self.state.settings()).cell_name
    }

    /// Returns the state at the first index.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Returns the entries after the first index; `None` is an entry that holds nothing for the
    /// cell.
    #[must_use]
    pub fn log(&self) -> &[(u64, Option<Entry>)] {
        &self.log
    }

    /// Returns the first index at which the file has the state.
    #[must_use]
    pub const fn first_index(&self) -> u64 {
        self.state.index()
    }

    /// Returns the last index at which the file has the state.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.log.last().map_or(self.state.index(), |&(index, _)| index)
    }

    /// Returns the state right after the entry at `index` was applied.
    ///
    /// # Errors
    /// If the file does not hold the index.
    pub fn state_at(&self, index: u64) -> Result<State, NotHeld> {
        let mut state = self.state.clone();
        for (at, entry) in self.log_between(self.first_index(), index)? {
            follow(&mut state, *at, entry.as_ref());
        }
        Ok(state)
    }

    /// Returns the entries after index `from`, up to and including `to`.
    ///
    /// # Errors
    /// If the file does not hold one of these indexes.
    pub fn log_between(&self, from: u64, to: u64) -> Result<&[(u64, Option<Entry>)], NotHeld> {
        let (first, last) = (self.first_index(), self.last_index());
        for index in [from, to] {
            if !(first..=last).contains(&index) {
                return Err(NotHeld { index, first, last });
            }
        }
        let from = self.log.partition_point(|&(index, _)| index <= from);
        let to = self.log.partition_point(|&(index, _)| index <= to);
        Ok(self.log.get(from..to).unwrap_or_default())
    }
}

/// Applies an entry, or notes that it holds nothing for the cell.
fn follow(state: &mut State, index: u64, entry: Option<&Entry>) {
    match entry {
        Some(entry) => drop(state.apply(index, entry)),
        None => state.skip(index),
    }
}

#[cfg(test)]
mod tests;
