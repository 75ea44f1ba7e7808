//! How often tasks of each shape have arrived: all that `shape-fit` remembers.
//!
//! Similar shapes share a bin, so the memory is bounded whatever arrives. Counts are integers, and are saved exactly.

use std::collections::{BTreeMap, VecDeque};

use cell::{Cell, DomainKind, TaskId};
use serde::{Deserialize, Serialize};

use super::occupancy::Occupancy;
use super::snapshot::Demand;

/// What one arrival adds to a count. A shape that came once is forgotten after seven halvings.
const ONE: u64 = 64;

/// All counts are halved when their sum reaches so many arrivals. Our choice.
const HALVE_AT: u64 = 1 << 17;

/// A job's limit for each machine is part of a shape once the job needs more than one machine in so many. Other jobs of
/// the same shape can fill the room that a smaller job has to leave.
const WIDE_ONE_IN: u64 = 4;

/// What a task takes of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Shape {
    /// In the order and units of [`Occupancy::free`].
    pub amounts: [i64; 6],
    pub gpu_count: u32,
    /// Most tasks of its job on one machine, if that is what the job runs short of.
    pub per_machine: Option<u32>,
}

/// Whether a job with this limit per machine needs so many machines for its tasks up to this one that it may run short of them.
pub(crate) fn is_wide(hosts: &Occupancy, task: TaskId, limit: u32) -> bool {
    // The position counts the tasks before this one. The size of the job would count those that are yet to arrive.
    u64::from(task.position) * WIDE_ONE_IN >= u64::from(limit) * hosts.machine_count as u64
}

impl Shape {
    /// Returns the shape of a task; `None` if it runs in an alloc, and so takes nothing of a machine.
    pub(crate) fn of(cell: &Cell, hosts: &Occupancy, task: TaskId) -> Option<Self> {
        let job = Some(cell.job(task.job)).filter(|it| it.alloc_set.is_none())?;
        let of_machines = job.spread.iter().filter(|it| it.domain == DomainKind::Machine);
        let limits = of_machines.filter_map(|it| it.max_per_domain);
        let per_machine = limits
            .chain(job.different_machines.then_some(1))
            .min()
            .filter(|&limit| is_wide(hosts, task, limit));
        Some(Self { per_machine, ..Self::of_demand(&Demand::of(cell, hosts.accounting, task)) })
    }

    pub(crate) fn of_demand(demand: &Demand) -> Self {
        Self { amounts: demand.amounts(), gpu_count: demand.gpu.count, per_machine: None }
    }

    /// Keeps the first four bits of each amount, so that the shapes of a bin differ by an eighth at most.
    fn bin(self) -> Self {
        let rounded = |amount: i64| {
            let dropped = (i64::BITS - amount.leading_zeros()).saturating_sub(4);
            amount >> dropped << dropped
        };
        Self { amounts: self.amounts.map(rounded), ..self }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Bin {
    /// The shape of most of its tasks, if there is one: the candidate of Boyer and Moore's majority vote.
    shape: Shape,
    lead: u64,
    count: u64,
}

/// The shapes that have arrived.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<Bin>", into = "Vec<Bin>")]
pub(crate) struct Arrivals {
    bins: BTreeMap<Shape, Bin>,
    sum: u64,
}

impl Arrivals {
    /// Counts the tasks that have a place, which is all the past that a new scheduler can know.
    pub(crate) fn of_placed(cell: &Cell, hosts: &Occupancy) -> Self {
        let mut all = Self::default();
        let tasks = hosts.hosts.iter().flat_map(|host| &host.tasks);
        tasks.filter_map(|&task| Shape::of(cell, hosts, task)).for_each(|it| _ = all.add(it));
        all
    }

    /// Counts an arrival. Returns whether nothing like it is known.
    pub(crate) fn add(&mut self, shape: Shape) -> bool {
        if self.sum >= HALVE_AT * ONE {
            self.bins.values_mut().for_each(|it| (it.count, it.lead) = (it.count / 2, it.lead / 2));
            self.bins.retain(|_, it| it.count > 0);
            self.sum = self.bins.values().map(|it| it.count).sum();
        }
        let bin = self.bins.entry(shape.bin()).or_insert(Bin { shape, lead: 0, count: 0 });
        if bin.lead == 0 {
            bin.shape = shape;
        }
        bin.lead = if bin.shape == shape { bin.lead + 1 } else { bin.lead - 1 };
        bin.count += ONE;
        self.sum += ONE;
        bin.count == ONE
    }

    /// Returns the number of arrivals that are remembered.
    pub(crate) const fn count(&self) -> u64 {
        self.sum / ONE
    }

    /// Iterates over the shapes, each with a number in proportion to its arrivals.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Shape, u64)> {
        self.bins.values().map(|it| (it.shape, it.count))
    }
}

impl From<Vec<Bin>> for Arrivals {
    fn from(bins: Vec<Bin>) -> Self {
        let sum = bins.iter().map(|it| it.count).sum();
        Self { bins: bins.into_iter().map(|it| (it.shape.bin(), it)).collect(), sum }
    }
}

impl From<Arrivals> for Vec<Bin> {
    fn from(arrivals: Arrivals) -> Self {
        arrivals.bins.into_values().collect()
    }
}

/// The latest arrivals, oldest first, by which `shape-fit-2` follows a mix that changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Recent(VecDeque<Shape>);

impl Recent {
    const PER_MACHINE: usize = 3;
    const COUNT_MIN: usize = 64;
    const COUNT_MAX: usize = 4096;

    /// Adds an arrival, and returns the one that is forgotten for it.
    pub(crate) fn add(&mut self, shape: Shape, machine_count: usize) -> Option<Shape> {
        self.0.push_back(shape);
        let count = (Self::PER_MACHINE * machine_count).clamp(Self::COUNT_MIN, Self::COUNT_MAX);
        if self.0.len() > count { self.0.pop_front() } else { None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the arrivals in runs of equal shapes.
    pub(crate) fn runs(&self) -> impl Iterator<Item = &[Shape]> {
        let (older, newer) = self.0.as_slices();
        older.chunk_by(Shape::eq).chain(newer.chunk_by(Shape::eq))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cores(milli: i64) -> Shape {
        Shape { amounts: [milli, 0, 0, 0, 0, 0], gpu_count: 0, per_machine: None }
    }

    #[test]
    fn a_bin_has_the_shape_of_its_majority() {
        let mut all = Arrivals::default();
        let is_new = [1010, 1000, 1000, 2000].map(|it| all.add(cores(it)));
        assert_eq!(is_new, [true, false, false, true]);
        assert_eq!(Vec::from_iter(all.iter()), [(cores(1000), 3 * ONE), (cores(2000), ONE)]);
    }

    #[test]
    fn a_rare_shape_is_remembered_for_long_but_not_for_ever() {
        let mut all = Arrivals::default();
        all.add(cores(64_000));
        let mut shape_count_after = |count| {
            (0..count).for_each(|_| _ = all.add(cores(1000)));
            all.iter().count()
        };
        assert_eq!([shape_count_after(400_000), shape_count_after(200_000)], [2, 1]);
    }
}
