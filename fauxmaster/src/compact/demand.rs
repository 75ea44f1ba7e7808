//! What tasks request, as `--pending-share` measures it.

use cell::{Cell, TaskId};

use crate::bound::amounts;
use crate::run::values::ShareArg;

/// The limits of some tasks together: CPU, RAM, disk and GPU, and the number of tasks that request none of these. Without
/// that number, all pods without requests could stay pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand([u128; 5]);

impl Demand {
    /// Sums up the limits of tasks.
    #[must_use]
    pub fn of(cell: &Cell, tasks: impl IntoIterator<Item = TaskId>) -> Self {
        let mut sums = [0; 5];
        for task in tasks {
            let limits @ [cpu, ram, disk, gpu] = amounts(cell.task(task).limit);
            let own = [cpu, ram, disk, gpu, u64::from(limits == [0; 4])];
            sums.iter_mut().zip(own).for_each(|(sum, own)| *sum += u128::from(own));
        }
        Self(sums)
    }

    /// Returns the amounts of CPU, RAM, disk and GPU.
    #[must_use]
    pub const fn resources(self) -> [u128; 4] {
        let [cpu, ram, disk, gpu, _] = self.0;
        [cpu, ram, disk, gpu]
    }

    /// Returns what is left after these tasks; `None` if they request more of anything.
    #[must_use]
    pub fn without(mut self, cell: &Cell, tasks: impl IntoIterator<Item = TaskId>) -> Option<Self> {
        for (left, taken) in self.0.iter_mut().zip(Self::of(cell, tasks).0) {
            *left = left.checked_sub(taken)?;
        }
        Some(self)
    }

    /// Whether these tasks together request no more than this.
    #[must_use]
    pub fn covers(self, cell: &Cell, tasks: impl IntoIterator<Item = TaskId>) -> bool {
        self.without(cell, tasks).is_some()
    }

    pub(super) fn share(self, share: ShareArg) -> Self {
        Self(self.0.map(|amount| share.of(amount)))
    }

    /// Returns an upper bound on the number of these tasks that the demand covers together.
    pub(super) fn most_covered(self, cell: &Cell, tasks: &[TaskId]) -> usize {
        let most = |at: usize| {
            let mut all: Vec<u128> =
                tasks.iter().map(|&task| Self::of(cell, [task]).0[at]).collect();
            all.sort_unstable();
            let sums = all.into_iter().scan(0, |sum, own| {
                *sum += own;
                Some(*sum)
            });
            sums.take_while(|&sum| sum <= self.0[at]).count()
        };
        (0..self.0.len()).map(most).min().unwrap_or(0)
    }
}
