//! The rows of an occupancy.
//!
//! A catalogue makes up to 100,000 machines, of which a replay uses few. Equal machines can therefore share one
//! [`HostInfo`]. A row gets its own copy when it is first written to.

use std::ops::{Index, IndexMut};

use crate::state::host::HostInfo;
use crate::state::snapshot::Slot;

/// The hosts by row.
#[derive(Clone, Debug)]
pub(crate) struct Hosts {
    rows: Vec<Row>,
    infos: Vec<HostInfo>,
    /// Whether any row has ever shared its host. If not, each position is its row, which saves a read from memory.
    has_sharing: bool,
}

/// The part of a host that it never shares.
#[derive(Clone, Copy, Debug)]
struct Row {
    slot: Slot,
    machine_row: u32,
    /// The position of the host in [`Hosts::infos`].
    position: u32,
    /// Whether other rows may have the same position.
    is_shared: bool,
    /// Whether the machine takes no new tasks. Set only on the machine's own row, not on those of its allocs.
    is_closed: bool,
}

impl Hosts {
    pub(super) fn with_capacity(row_count: usize) -> Self {
        Self {
            rows: Vec::with_capacity(row_count),
            infos: Vec::with_capacity(row_count),
            has_sharing: false,
        }
    }

    pub(super) fn push(&mut self, slot: Slot, machine_row: usize, info: HostInfo) {
        self.rows.push(Row {
            slot,
            machine_row: narrow(machine_row),
            position: narrow(self.infos.len()),
            is_shared: false,
            is_closed: false,
        });
        self.infos.push(info);
    }

    /// Adds a machine that shares the [`HostInfo`] of the last row, which has to be an empty machine.
    pub(super) fn repeat_last(&mut self, slot: Slot) {
        let machine_row = narrow(self.rows.len());
        let last = self.rows.last_mut().expect("there is a row to repeat");
        last.is_shared = true;
        let row = Row { slot, machine_row, ..*last };
        self.rows.push(row);
        self.has_sharing = true;
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &HostInfo> + Clone {
        self.rows.iter().map(|row| &self.infos[row.position as usize])
    }

    /// Returns the machine of a row; for an alloc, the machine that it is on.
    #[inline]
    pub(crate) fn slot(&self, row: usize) -> Slot {
        self.rows[row].slot
    }

    /// Returns the row of the machine that an alloc is on; for a machine, its own row.
    #[inline]
    pub(crate) fn machine_row(&self, row: usize) -> usize {
        self.rows[row].machine_row as usize
    }

    #[inline]
    pub(super) fn is_closed(&self, row: usize) -> bool {
        self.rows[self.machine_row(row)].is_closed
    }

    pub(super) fn set_closed(&mut self, row: usize, is_closed: bool) {
        let machine_row = self.machine_row(row);
        self.rows[machine_row].is_closed = is_closed;
    }

    #[inline]
    fn position(&self, row: usize) -> usize {
        if self.has_sharing { self.rows[row].position as usize } else { row }
    }

    #[cold]
    fn unshare(&mut self, row: usize) {
        let copy = self[row].clone();
        self.rows[row].position = narrow(self.infos.len());
        self.rows[row].is_shared = false;
        self.infos.push(copy);
    }
}

impl Index<usize> for Hosts {
    type Output = HostInfo;

    #[inline]
    fn index(&self, row: usize) -> &HostInfo {
        &self.infos[self.position(row)]
    }
}

impl IndexMut<usize> for Hosts {
    #[inline]
    fn index_mut(&mut self, row: usize) -> &mut HostInfo {
        if self.has_sharing && self.rows[row].is_shared {
            self.unshare(row);
        }
        let position = self.position(row);
        &mut self.infos[position]
    }
}

fn narrow(index: usize) -> u32 {
    u32::try_from(index).expect("fewer than 2^32 hosts")
}
