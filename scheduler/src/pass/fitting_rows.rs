//! The machines on which each class fits, kept between passes for a judge that plans the queue.
//!
//! Such a judge is offered every waiting task in every pass, and few machines change from one pass to the next.

use std::collections::BTreeMap;

use super::Pass;
use super::equivalence::ClassIndex;

/// Above this number of classes, all are forgotten, which limits the memory.
const CLASS_COUNT_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct FittingRows(BTreeMap<ClassIndex, Known>);

#[derive(Debug)]
struct Known {
    rows: Vec<u32>,
    /// The position in the journal up to which the rows are current.
    seen: usize,
}

impl FittingRows {
    /// Returns what [`Pass::feasible_rows`] does.
    pub(super) fn of(&mut self, pass: &Pass<'_, '_>, class: ClassIndex) -> Vec<u32> {
        if !pass.has_local_rules || pass.class(class).is_own {
            return pass.feasible_rows(class);
        }
        if self.0.len() > CLASS_COUNT_MAX {
            self.0.clear();
        }

        let end = pass.journal_end();
        let is_recent = |known: &&mut Known| end - known.seen <= pass.snapshot.machine_count() / 4;
        let Some(Known { rows, seen }) = self.0.get_mut(&class).filter(is_recent) else {
            let rows = pass.feasible_rows(class);
            self.0.insert(class, Known { rows: rows.clone(), seen: end });
            return rows;
        };

        for row in pass.journal_since(std::mem::replace(seen, end)) {
            let number = u32::try_from(row).expect("fewer than 2^32 machines");
            match (rows.binary_search(&number), pass.key(class, row) != 0) {
                (Ok(position), false) => _ = rows.remove(position),
                (Err(position), true) => rows.insert(position, number),
                (Ok(_), true) | (Err(_), false) => {}
            }
        }
        debug_assert_eq!(*rows, pass.feasible_rows(class));
        rows.clone()
    }
}
