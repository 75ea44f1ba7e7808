//! The size of a large task among all tasks, which is the reference of fragmentation.

use std::collections::BTreeMap;

use cell::Cell;
use serde::{Deserialize, Serialize};

/// The 90th percentile of each amount over the tasks that a policy places.
///
/// A charge grows with one of these amounts, so the percentile of a charge is the charge of the percentile.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct LargeRequest {
    /// Of the CPU limits.
    pub milli_cpu: u64,
    /// Of the memory limits.
    pub bytes: u64,
    /// Of the GPU limits.
    pub milli_gpu: u64,
    /// Of the recorded reservations of CPU, which are at most the limits.
    pub reserved_milli_cpu: u64,
    /// Of the recorded reservations of memory, which are at most the limits.
    pub reserved_bytes: u64,
}

impl LargeRequest {
    /// Returns that of all tasks of a cell.
    #[must_use]
    pub fn of(cell: &Cell) -> Self {
        let mut requests = Requests::default();
        requests.add(cell, std::iter::repeat(1));
        requests.large()
    }
}

/// The number of tasks with each amount, in the order of the fields of [`LargeRequest`].
#[derive(Debug, Default)]
pub struct Requests([BTreeMap<u64, u64>; 5]);

impl Requests {
    /// Adds the tasks of a cell, each of which stands for so many.
    pub fn add(&mut self, cell: &Cell, counts: impl Iterator<Item = u32>) {
        let placed = cell.tasks().zip(counts).filter(|((_, job, _), _)| !job.tied_to_machines);
        // Neighbours are mostly equal.
        let mut equal: Option<([u64; 5], u64)> = None;
        for ((.., task), count) in placed {
            let (limit, reserved) = (task.limit, task.reservation.unwrap_or(task.limit));
            let amounts = [
                limit.cpu.0,
                limit.ram.0,
                limit.gpu.total().0,
                reserved.cpu.min(limit.cpu).0,
                reserved.ram.min(limit.ram).0,
            ];
            self.count(equal.take_if(|(earlier, _)| *earlier != amounts));
            equal.get_or_insert((amounts, 0)).1 += u64::from(count);
        }
        self.count(equal);
    }

    fn count(&mut self, equal: Option<([u64; 5], u64)>) {
        let Some((amounts, count)) = equal else { return };
        for (counts, amount) in self.0.iter_mut().zip(amounts) {
            *counts.entry(amount).or_default() += count;
        }
    }

    /// Returns the percentiles, which are 0 without tasks.
    #[must_use]
    pub fn large(&self) -> LargeRequest {
        let [milli_cpu, bytes, milli_gpu, reserved_milli_cpu, reserved_bytes] =
            self.0.each_ref().map(|counts| {
                let mut left = (counts.values().sum::<u64>() * 9).div_ceil(10);
                let reaches = |(_, count): &(&u64, &u64)| {
                    left = left.saturating_sub(**count);
                    left == 0
                };
                counts.iter().find(reaches).map_or(0, |(&amount, _)| amount)
            });
        LargeRequest { milli_cpu, bytes, milli_gpu, reserved_milli_cpu, reserved_bytes }
    }
}
