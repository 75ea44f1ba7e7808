//! The nodes of a job log whose processors the scheduler sees as [one pool](traces_model::history::History::nodes).
//!
//! A job is one task there. It takes the free processors of the first nodes, so that figures about nodes exist, and
//! costs time for its nodes and not for its processors.

use std::collections::BTreeMap;
use std::iter::{repeat, repeat_n};

use cell::{Cell, Machine, MilliCpu, Resources, Task, TaskId};
use optimizer_search::objective::Objective;
use scheduler::Accounting;
use traces_model::history::{History, TaskNumber};

use crate::metrics::packing::Millionths;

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
    taken: Shares,
    /// The same for jobs that have stopped and are not closed yet.
    given_back: Shares,
}

/// Nodes by job, each with a number of processors.
pub(crate) type Shares = BTreeMap<TaskNumber, Vec<(u32, u32)>>;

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
            taken: Shares::new(),
            given_back: Shares::new(),
        })
    }

    /// Gives a job its processors, unless it has them, and returns its nodes in ascending order.
    pub(crate) fn take(&mut self, job: TaskNumber, mut count: u32) -> &[(u32, u32)] {
        if self.taken.contains_key(&job) {
            return &self.taken[&job];
        }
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
        let nodes = self.taken.remove(&job).unwrap_or_default();
        for &(node, count) in &nodes {
            self.used[node as usize] -= count;
            self.empty_count += usize::from(self.used[node as usize] == 0);
            self.has_room[node as usize / 64] |= 1 << (node % 64);
        }
        self.given_back.insert(job, nodes);
    }

    /// Forgets a job that does not run again.
    pub(crate) fn close(&mut self, job: TaskNumber) {
        self.given_back.remove(&job);
    }

    /// Returns the node of each of a job's processors in its present or last run, and then `None` for ever.
    pub(crate) fn nodes_of(&self, job: TaskNumber) -> impl Iterator<Item = Option<usize>> {
        let nodes = self.taken.get(&job).or(self.given_back.get(&job)).into_iter().flatten();
        let each = nodes.flat_map(|&(node, count)| repeat_n(Some(node as usize), count as usize));
        each.chain(repeat(None))
    }

    /// Returns the nodes of the running jobs, for [`Pool::restore`].
    pub(crate) fn save(self) -> Shares {
        self.taken
    }

    /// Gives the jobs of an unused pool the nodes that they had.
    pub(crate) fn restore(&mut self, taken: Shares) {
        for &(node, count) in taken.values().flatten() {
            let (size, used) = (self.sizes[node as usize], &mut self.used[node as usize]);
            self.empty_count -= usize::from(*used == 0);
            *used += count;
            self.has_room[node as usize / 64] &= !(u64::from(*used == size) << (node % 64));
        }
        self.taken = taken;
    }

    /// Returns the fields of [`Packing`](crate::metrics::Packing) in millionths. Single processors strand nothing.
    pub(crate) fn packing(&self) -> Millionths {
        let (empty, all) = (self.empty_count as u64, self.sizes.len() as u64);
        Millionths { empty_machines: (empty * 1_000_000 + all / 2) / all, ..Millionths::default() }
    }
}
