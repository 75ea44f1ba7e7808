//! The most tasks that a replay of a stream has to hold at a time, known before the replay begins.

use std::collections::BTreeMap;

use traces_model::history::pieces::Group;

/// The times of groups are rounded inwards to this, so that the result is a lower bound and the counts are few.
const STEP_US: u64 = 60_000_000;

#[derive(Debug, Default)]
pub(super) struct Crowd {
    /// By step.
    changes: BTreeMap<u64, i128>,
    largest_group: u64,
}

impl Crowd {
    pub(super) fn add(&mut self, group: &Group) {
        let (first_us, task_count) = (group.first_us(), group.task_count());
        if first_us == u64::MAX {
            return;
        }
        self.largest_group = self.largest_group.max(task_count);
        let (first, last) = (first_us.div_ceil(STEP_US), group.held_until_us() / STEP_US);
        if first <= last {
            *self.changes.entry(first).or_default() += i128::from(task_count);
            *self.changes.entry(last + 1).or_default() -= i128::from(task_count);
        }
    }

    pub(super) fn most(&self) -> u64 {
        let counts = self.changes.values().scan(0, |count, change| {
            *count += change;
            u64::try_from(*count).ok()
        });
        counts.fold(self.largest_group, u64::max)
    }
}
