//! An autoscaler's own picture of the cell, in which it places tasks by first fit. It knows room, constraints and limits for
//! each machine, and no rules about racks.

use std::cmp::Reverse;

use cell::{GpuRequest, JobId, TaskId};

use super::{Fleet, Situation};
use crate::state::rule_summary::machine_limit;
use crate::state::snapshot::{Gpus, Snapshot};

/// What a task needs when it starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Need {
    /// As in [`Snapshot::charged`].
    amounts: [i64; 6],
    gpu: GpuRequest,
    /// Its job if that has rules, with the most tasks on one machine.
    rules: Option<(JobId, Option<u32>)>,
}

impl Need {
    pub(super) fn of(snapshot: &Snapshot<'_>, task: TaskId) -> Self {
        let (demand, limit) = (snapshot.demand(task), machine_limit(snapshot.cell, task.job));
        let has_rules = limit.is_some() || !snapshot.cell.job(task.job).constraints.is_empty();
        Self {
            amounts: demand.amounts(),
            gpu: demand.gpu,
            rules: has_rules.then_some((task.job, limit)),
        }
    }

    fn largest_first(snapshot: &Snapshot<'_>, tasks: impl Iterator<Item = TaskId>) -> Vec<Self> {
        let mut all: Vec<Self> = tasks.map(|it| Self::of(snapshot, it)).collect();
        all.sort_by_key(|it| Reverse((it.amounts[3], it.amounts[0], it.amounts[1])));
        all
    }
}

/// A machine that is there, or that may come.
#[derive(Clone)]
pub(super) struct Bin {
    free: [i64; 6],
    row: usize,
    gpus: Gpus,
    /// Whether `row` stands only for its type.
    is_new: bool,
    /// The job of each task with a limit that the trial has put here.
    limited: Vec<JobId>,
}

impl Bin {
    pub(super) fn of_type(cell: &Situation<'_>, of_type: usize) -> Self {
        let row = cell.types[of_type].row;
        let (all, count) = (cell.snapshot.hosts[row].capacity, cell.snapshot.gpus(row).count);
        let free = [all.cpu, all.ram, all.disk, i64::from(count) * 1000, all.cpu, all.ram];
        Self { free, row, gpus: Gpus::new(count), is_new: true, limited: Vec::new() }
    }

    /// Returns the GPU devices that a task would get, if it fits.
    pub(super) fn fit(&self, snapshot: &Snapshot<'_>, need: &Need) -> Option<u16> {
        let obeys = |(job, limit): (JobId, Option<u32>)| {
            let attributes = &snapshot.cell.machine(snapshot.slot(self.row).machine).attributes;
            let there =
                snapshot.tasks_on(self.row).iter().filter(|_| !self.is_new).map(|it| &it.job);
            snapshot.cell.job(job).constraints.iter().all(|it| it.allows(attributes))
                && limit.is_none_or(|most| {
                    there.chain(&self.limited).filter(|&&it| it == job).count() < most as usize
                })
        };
        let fits =
            (0..6).all(|at| need.amounts[at] <= self.free[at]) && need.rules.is_none_or(obeys);
        fits.then(|| self.gpus.choose(need.gpu))?
    }

    /// Places a task if it fits.
    pub(super) fn take(&mut self, snapshot: &Snapshot<'_>, need: &Need) -> bool {
        let Some(devices) = self.fit(snapshot, need) else { return false };
        self.free = std::array::from_fn(|at| self.free[at] - need.amounts[at]);
        self.gpus.take(devices, need.gpu);
        self.limited.extend(need.rules.and_then(|(job, limit)| limit.map(|_| job)));
        true
    }

    /// Returns the free share of its CPU plus that of its memory.
    pub(super) fn waste(&self, snapshot: &Snapshot<'_>) -> f64 {
        (0..2).map(|at| self.free[at] as f64 / snapshot.capacities(self.row)[at].max(1.0)).sum()
    }
}

/// The machines that are open or booting, the oldest first, with the waiting tasks on them.
pub(super) struct Trial<'a> {
    snapshot: &'a Snapshot<'a>,
    bins: Vec<Bin>,
    /// The position of each machine that has got a task, with its state before.
    log: Vec<(usize, Bin)>,
    /// The tasks that fit on none, the largest first.
    pub unplaced: Vec<Need>,
}

impl<'a> Trial<'a> {
    /// The tasks on machines that wait for their replacement count as waiting.
    pub(super) fn of(cell: &Situation<'a>, fleet: &Fleet) -> Self {
        let snapshot = cell.snapshot;
        let (mut staying, leaving): (Vec<_>, Vec<_>) =
            fleet.leases.iter().partition(|it| it.1.leaves_us.is_none());
        staying.sort_by_key(|it| it.1.turn);
        let rows = cell
            .owned
            .iter()
            .filter(|&&it| !snapshot.is_closed(it))
            .chain(staying.iter().map(|it| it.0));
        let bin = |&row: &usize| Bin {
            free: snapshot.free(row).map(|it| it.max(0)),
            row,
            gpus: snapshot.gpus(row),
            is_new: false,
            limited: Vec::new(),
        };
        let mut trial =
            Self { snapshot, bins: rows.map(bin).collect(), log: Vec::new(), unplaced: Vec::new() };
        // A replacement is the newest machine, and was chosen for what the older ones do not hold.
        let leaving = leaving.iter().flat_map(|it| snapshot.tasks_on(*it.0)).copied();
        let waiting = Need::largest_first(snapshot, cell.waiting.iter().map(|it| it.0));
        for need in Need::largest_first(snapshot, leaving).into_iter().chain(waiting) {
            if trial.unplaced.last() == Some(&need) || !trial.place(&need, &[]) {
                trial.unplaced.push(need);
            }
        }
        trial
    }

    fn place(&mut self, need: &Need, without: &[usize]) -> bool {
        // Most machines lack CPU or memory, and this loop is the hottest.
        let found = self.bins.iter().position(|it| {
            need.amounts[0] <= it.free[0]
                && need.amounts[1] <= it.free[1]
                && it.fit(self.snapshot, need).is_some()
                && !without.contains(&it.row)
        });
        found.is_some_and(|at| {
            self.log.push((at, self.bins[at].clone()));
            self.bins[at].take(self.snapshot, need)
        })
    }

    /// Whether the trial has put a task on a machine.
    pub(super) fn needs(&self, row: usize) -> bool {
        self.log.iter().any(|it| it.1.row == row)
    }

    /// Places the tasks of `rows` on others than `without`, and offers the rest to `elsewhere`. Returns whether all have
    /// found room. They stay there only if so, and if it `keeps` them.
    pub(super) fn drain(
        &mut self,
        rows: &[usize],
        without: &[usize],
        keeps: bool,
        mut elsewhere: impl FnMut(&Need) -> bool,
    ) -> bool {
        let (known, tasks) =
            (self.log.len(), rows.iter().flat_map(|&row| self.snapshot.tasks_on(row)));
        let fits = Need::largest_first(self.snapshot, tasks.copied())
            .iter()
            .all(|it| self.place(it, without) || elsewhere(it));
        if !(fits && keeps) {
            self.log.drain(known..).rev().for_each(|(at, bin)| self.bins[at] = bin);
        }
        fits
    }
}
