//! The nodes of a job log whose processors the scheduler sees as [one pool](traces::history::History::nodes).
//!
//! A job is one task there. It takes the free processors of the first nodes, so that figures about nodes exist, and
//! costs time for its nodes and not for its processors.

use std::collections::BTreeMap;

use cell::{Cell, Machine, MilliCpu, Resources, Task, TaskId};
use optimizer_search::objective::Objective;
use scheduler::Accounting;
use traces::history::{History, TaskNumber};

/// The use of each node.
#[derive(Debug)]
pub(crate) struct Pool {
    /// Numbers of processors, and of those in use.
    sizes: Vec<u32>,
    pub used: Vec<u32>,
    /// One bit for each node with a free processor.
    has_room: Vec<u64>,
    empty_count: usize,
    /// The nodes of each running job, with its number of processors there.
    taken: BTreeMap<TaskNumber, Vec<(u32, u32)>>,
}

/// Returns the number of processors that an amount of CPU stands for.
pub(crate) fn processors(cpu: MilliCpu) -> u32 {
    u32::try_from(cpu.0 / 1000).unwrap_or(u32::MAX)
}

/// Returns the optimizer's worth of one processor, which is measured in nodes.
pub(crate) fn worth_of_a_processor(history: &History) -> Option<u64> {
    let job = history.cell.jobs.get(0).filter(|_| !history.nodes.is_empty())?;
    let task = Task::new(0, Resources { cpu: MilliCpu(1000), ..job.tasks[0].limit });
    let cell = Cell {
        machines: history.nodes.to_vec().into(),
        jobs: [cell::Job { tasks: vec![task].into(), ..job.clone() }].into_iter().collect(),
        ..Cell::default()
    };
    Some(
        Objective::of(&cell, Accounting::Limits).worth(TaskId { job: cell::JobId(0), position: 0 }),
    )
}

impl Pool {
    /// Returns `None` without nodes.
    pub(crate) fn of(nodes: &[Machine]) -> Option<Self> {
        let sizes: Vec<u32> = nodes.iter().map(|it| processors(it.capacity.cpu)).collect();
        let has_room = sizes.chunks(64).map(|chunk| u64::MAX >> (64 - chunk.len())).collect();
        let (used, empty_count) = (vec![0; sizes.len()], sizes.len());
        (!nodes.is_empty()).then_some(Self {
            sizes,
            used,
            has_room,
            empty_count,
            taken: BTreeMap::new(),
        })
    }

    /// Gives a job its processors, and returns its nodes in ascending order.
    pub(crate) fn take(&mut self, job: TaskNumber, mut count: u32) -> &[(u32, u32)] {
        let mut taken = Vec::new();
        for (first, bits) in (0_u32..).step_by(64).zip(&mut self.has_room) {
            while *bits != 0 && count > 0 {
                let node = first + bits.trailing_zeros();
                let (size, used) = (self.sizes[node as usize], &mut self.used[node as usize]);
                let more = count.min(size - *used);
                self.empty_count -= usize::from(*used == 0 && more > 0);
                (*used, count) = (*used + more, count - more);
                *bits &= *bits - u64::from(*used == size);
                taken.extend((more > 0).then_some((node, more)));
            }
        }
        self.taken.entry(job).or_insert(taken)
    }

    pub(crate) fn give_back(&mut self, job: TaskNumber) {
        for (node, count) in self.taken.remove(&job).unwrap_or_default() {
            self.used[node as usize] -= count;
            self.empty_count += usize::from(self.used[node as usize] == 0);
            self.has_room[node as usize / 64] |= 1 << (node % 64);
        }
    }

    /// Returns the fields of [`Packing`](crate::metrics::Packing) in millionths. Single processors strand nothing.
    pub(crate) fn packing(&self) -> [u64; 5] {
        let (empty, all) = (self.empty_count as u64, self.sizes.len() as u64);
        [0, 0, 0, 0, (empty * 1_000_000 + all / 2) / all]
    }
}
