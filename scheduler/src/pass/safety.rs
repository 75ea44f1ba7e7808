//! The terms that [`shape-fit-2`](crate::score::shape_fit::safety) adds to the price of room, and the state that they need.

use std::cell::RefCell;

use cell::{Constraint, TaskId};

use super::Pass;
use super::equivalence::{Class, ClassIndex};
use super::loads::{self, Loads};
use super::peaks::{Peaks, TaskLoad};
use super::replicas::{Replicas, Siblings};
use crate::score::shape_fit::safety::{
    BROKEN_PREFERENCE, Crowding, MISSING_PACKAGES, Parts, load_cost,
};
use crate::state::cluster_rules::soft::{SoftCounts, Verdict};
use crate::state::feasible::soft_satisfied;
use crate::state::services::Used;
use crate::state::snapshot::Snapshot;

/// What a pass keeps for the terms. A part that is switched off, or has no input, is `None`.
#[derive(Debug)]
pub(super) struct Safety {
    emphasis: f32,
    replicas: Option<Replicas>,
    soft_counts: Option<SoftCounts>,
    /// A search fills these caches while it reads the pass.
    peaks: Option<RefCell<Peaks>>,
    loads: Option<RefCell<Loads>>,
}

impl Safety {
    pub(super) fn new(snapshot: &Snapshot<'_>, parts: Parts) -> Self {
        Self {
            emphasis: parts.emphasis(),
            replicas: (parts.spread && snapshot.cluster.is_none()).then(Replicas::default),
            soft_counts: parts.spread.then(|| SoftCounts::of(snapshot)).flatten(),
            peaks: parts
                .peaks
                .then(|| Peaks::new(snapshot, parts.windows))
                .flatten()
                .map(RefCell::new),
            loads: parts.load.then(|| RefCell::new(Loads::new(snapshot.machine_count()))),
        }
    }

    /// Counts a task that has come to a machine (+1) or has left it (-1).
    pub(super) fn count(&mut self, snapshot: &Snapshot<'_>, task: TaskId, row: usize, change: i32) {
        if let Some(replicas) = &mut self.replicas {
            replicas.count(snapshot, task.job, row, change);
        }
        if let Some((counts, cluster)) = self.soft_counts.as_mut().zip(snapshot.cluster.as_ref()) {
            counts.count(cluster, task, row, change.into());
        }
    }

    /// Notes that the tasks of a machine or their charges have changed.
    pub(super) fn changed(&mut self, machine_row: usize) {
        if let Some(peaks) = &mut self.peaks {
            peaks.get_mut().changed(machine_row);
        }
        if let Some(loads) = &mut self.loads {
            loads.get_mut().changed(machine_row);
        }
    }

    /// Has to be called before [`Terms::new`].
    pub(super) fn prepare(&mut self, snapshot: &Snapshot<'_>, task: TaskId) {
        if let Some(replicas) = &mut self.replicas {
            replicas.follow(snapshot, task.job);
        }
    }
}

impl Pass<'_, '_> {
    /// Keeps those feasible allocs of a task that spread its service best, if the policy spreads services.
    pub(super) fn keep_least_crowded(
        &mut self,
        class: ClassIndex,
        task: TaskId,
        rows: &mut Vec<usize>,
    ) {
        let Some(safety) = &mut self.safety else { return };
        safety.prepare(&self.snapshot, task);
        let emphasis = safety.emphasis;
        let replicas = self.safety.as_ref().and_then(|safety| safety.replicas.as_ref());
        let Some(siblings) = replicas.and_then(|replicas| replicas.of(&self.snapshot, task.job))
        else {
            return;
        };

        let cost =
            |row: &usize| siblings.around(self.snapshot.hosts.machine_row(*row)).cost(emphasis);
        rows.retain(|&row| self.key(class, row) > 0);
        let lowest = rows.iter().map(cost).fold(f32::INFINITY, f32::min);
        rows.retain(|row| cost(row) == lowest);
    }
}

/// The terms for one task. Each is a cost of at least 0.
pub(super) struct Terms<'s, 'a, 'c> {
    pass: &'s Pass<'a, 'c>,
    safety: &'s Safety,
    class: &'s Class,
    task: TaskId,
    siblings: Option<Siblings<'s>>,
    week: Option<Box<TaskLoad>>,
    latest: Option<Used>,
    /// Whether the task has soft rules or packages.
    pub has_preferences: bool,
}

impl<'s, 'a, 'c> Terms<'s, 'a, 'c> {
    pub(super) fn new(
        pass: &'s Pass<'a, 'c>,
        safety: &'s Safety,
        class: &'s Class,
        task: TaskId,
    ) -> Self {
        let snapshot = &pass.snapshot;
        let job = snapshot.cell.job(task.job);
        Self {
            pass,
            safety,
            class,
            task,
            siblings: safety.replicas.as_ref().and_then(|replicas| replicas.of(snapshot, task.job)),
            latest: safety.loads.as_ref().map(|_| loads::of_task(snapshot, task)),
            week: safety
                .peaks
                .as_ref()
                .map(|peaks| Box::new(peaks.borrow_mut().begin(snapshot, task))),
            has_preferences: !job.constraints.iter().all(Constraint::is_hard)
                || !job.packages.is_empty()
                || snapshot
                    .cluster
                    .as_ref()
                    .is_some_and(|cluster| cluster.has_stated_preferences(task)),
        }
    }

    #[inline(always)]
    fn verdict(&self, row: usize) -> Option<Verdict> {
        Some(self.safety.soft_counts.as_ref()?.verdict(
            self.pass.snapshot.cluster.as_ref()?,
            self.task,
            row,
        ))
    }

    #[inline(always)]
    pub(super) fn crowding(&self, row: usize) -> Option<Crowding> {
        match &self.siblings {
            Some(siblings) => Some(siblings.around(row)),
            None => self.verdict(row).map(|verdict| Crowding {
                on_machine: verdict.on_node as f32,
                in_domains: verdict.in_zone as f32,
                in_worst_domains: verdict.in_worst_zone as f32,
                in_cell: verdict.in_cluster as f32,
            }),
        }
    }

    #[inline(always)]
    pub(super) fn spread(&self, row: usize) -> f32 {
        self.crowding(row).map_or(0.0, |crowding| crowding.cost(self.safety.emphasis))
    }

    #[inline(always)]
    #[expect(clippy::cast_possible_truncation, reason = "shares from 0 to 1")]
    pub(super) fn preferences(&self, row: usize) -> f32 {
        if !self.has_preferences {
            return 0.0;
        }
        let snapshot = &self.pass.snapshot;
        let constraints = &snapshot.cell.job(self.task.job).constraints;
        let attributes = &snapshot.cell.machine(snapshot.slot(row).machine).attributes;
        let broken = match self.verdict(row) {
            Some(verdict) => verdict.missed + verdict.crowded,
            None => 1.0 - soft_satisfied(constraints, attributes) as f32,
        };
        BROKEN_PREFERENCE * broken
            + MISSING_PACKAGES * (1.0 - self.pass.locality(self.class, row) as f32)
    }

    /// Whether the task prefers particular machines to this one. A sample could miss those.
    pub(super) fn prefers_other_machines(&self, row: usize) -> bool {
        self.preferences(row) > 0.0 && self.verdict(row).is_none_or(|verdict| verdict.missed > 0.0)
    }

    /// Returns the cost of a machine's present load; `None` unless the policy is `load-aware`.
    #[inline(always)]
    pub(super) fn load(&self, row: usize) -> Option<f32> {
        let used = self.latest?
            + self.safety.loads.as_ref()?.borrow_mut().of_machine(&self.pass.snapshot, row);
        let capacity = self.pass.snapshot.hosts[row].capacity;
        Some(load_cost(used, Used { milli_cpu: capacity.cpu as f32, bytes: capacity.ram as f32 }))
    }

    /// Returns the peak that a machine is expected to reach with the task; `None` if no usage is known.
    pub(super) fn expected_peak(&self, row: usize) -> Option<Used> {
        let mut load = self
            .safety
            .peaks
            .as_ref()?
            .borrow_mut()
            .of_machine(&self.pass.snapshot, row)
            .load
            .clone();
        load.add(&self.week.as_ref()?.load);
        Some(Used { milli_cpu: load.peak_milli_cpu(), bytes: load.bytes })
    }

    #[inline]
    pub(super) fn peaks(&self, row: usize) -> f32 {
        let Some((own, peaks)) = self.week.as_ref().zip(self.safety.peaks.as_ref()) else {
            return 0.0;
        };
        let mut peaks = peaks.borrow_mut();
        let machine = peaks.of_machine(&self.pass.snapshot, row);
        let capacity = self.pass.snapshot.hosts[row].capacity;

        let mut cost = 0.0;
        if capacity.cpu > 0 && machine.peak_milli_cpu + own.peak_milli_cpu > capacity.cpu as f32 {
            cost += own.load.cpu_cost_on(own.volume, &machine.load, capacity.cpu as f32);
        }
        if capacity.ram > 0 && machine.load.bytes + own.load.bytes > capacity.ram as f32 {
            cost +=
                self.safety.emphasis * own.load.memory_cost_on(&machine.load, capacity.ram as f32);
        }
        cost
    }
}
