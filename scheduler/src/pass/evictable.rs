//! Tasks that could be preempted on each host, in the order in which they would be evicted. The
//! lists are kept for each host, because all classes that look for victims need the same ones.
//!
//! A list has the tasks below production: lowest priority first, and of equal priority the
//! largest first, and then the latest start if that is known. For each priority it also has the resources that would be freed, so that a
//! few comparisons tell the lowest priority at which a preemption could succeed. An alloc
//! counts as important as the most important of itself and the tasks inside it. The owner
//! reports each row that changed.

use std::collections::BTreeMap;

use cell::{GpuRequest, JobId, Priority, TaskId};

use crate::state::snapshot::{Amounts, Snapshot};
use crate::state::stakes::Activity;

/// The start of a task that has not started, which is later than every other. It is 272 years after the clock's zero.
pub(crate) const NOT_STARTED: u64 = (1 << 33) - 1;

/// Returns the second at which a task started. Without the owner's stakes, no task counts as started.
pub(crate) fn started_s(snapshot: &Snapshot<'_>, task: TaskId) -> u64 {
    match snapshot.stakes().map(|stakes| stakes.activity(task)) {
        Some(Activity::Working { started_ms, .. }) => (started_ms / 1000).min(NOT_STARTED - 1),
        Some(Activity::Idle | Activity::Waiting { .. }) | None => NOT_STARTED,
    }
}

/// A task that may be preempted, or an alloc with the tasks inside it.
#[derive(Clone, Debug)]
pub(crate) struct Evictable {
    pub task: TaskId,
    /// The priority of the task; for an alloc, the highest among its own and those of
    /// the tasks inside.
    pub importance: Priority,
    /// The resources that its host gets back. The account of production's limits gets nothing,
    /// because only production is charged there.
    pub charge: Amounts,
    pub gpu: GpuRequest,
    pub gpu_devices: u16,
    /// See [`started_s`].
    pub started_s: u64,
    /// Number of tasks that would be evicted of each job that has a limit on disruption.
    pub disrupts: Box<[(JobId, u32)]>,
}

impl Evictable {
    /// Whether evicting `other` instead makes no difference: same importance, resources and
    /// disruption limits.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let of = |of: &Self| (of.importance, of.charge, of.gpu, of.gpu_devices);
        of(self) == of(other) && self.disrupts == other.disrupts
    }
}

/// The evictable tasks of one importance on a host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Level {
    pub importance: Priority,
    /// Resources that these tasks and all less important ones free together.
    sum: Amounts,
    /// The largest amount of each resource that a single one of these tasks frees.
    most: Amounts,
    /// The largest amount of each resource that a single task of this or a lower importance frees.
    most_so_far: Amounts,
    /// The latest start among the tasks of this or a lower importance.
    pub latest_start_s: u64,
}

impl Level {
    /// Whether evicting all tasks up to this importance frees the missing resources.
    pub(crate) fn is_enough(&self, missing: Amounts) -> bool {
        covers(self.sum, missing)
    }

    /// Returns a lower bound for the number of victims that free the missing resources, if one of
    /// them is of this importance.
    pub(crate) fn least_count(&self, missing: Amounts) -> u64 {
        if covers(self.most, missing) {
            return 1;
        }
        let most = self.most_so_far;
        let of_each = [(missing.cpu, most.cpu), (missing.ram, most.ram), (missing.disk, most.disk)];
        let times = |(missing, most): (i64, i64)| {
            missing.unsigned_abs().div_ceil(most.max(1).unsigned_abs())
        };
        of_each.into_iter().filter(|(missing, most)| missing > most).map(times).fold(2, u64::max)
    }
}

fn covers(amounts: Amounts, missing: Amounts) -> bool {
    (amounts.cpu >= missing.cpu) & (amounts.ram >= missing.ram) & (amounts.disk >= missing.disk)
}

/// The tasks that could be preempted on a host.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostEvictables {
    /// All such tasks, in the order in which they would be evicted.
    pub all: Box<[Evictable]>,
    /// Levels of importance, ascending.
    pub levels: Box<[Level]>,
}

impl HostEvictables {
    /// Returns the tasks that are less important than `priority`.
    pub(crate) fn below(&self, priority: Priority) -> &[Evictable] {
        &self.all[..self.all.partition_point(|of| of.importance < priority)]
    }
}

/// The tasks that could be preempted, by row. Each list is computed when it is first needed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evictables {
    of_row: Vec<Option<HostEvictables>>,
}

impl Evictables {
    /// Forgets the list of a row. Has to be called when the tasks on the row or in one of
    /// its allocs changed.
    pub(crate) fn forget(&mut self, row: usize) {
        if let Some(of_row) = self.of_row.get_mut(row) {
            *of_row = None;
        }
    }

    /// Returns the tasks that could be preempted on a row.
    pub(crate) fn on(&mut self, snapshot: &Snapshot<'_>, row: usize) -> &HostEvictables {
        if self.of_row.len() <= row {
            self.of_row.resize(snapshot.hosts.len(), None);
        }
        self.of_row[row].get_or_insert_with(|| {
            let all = on(snapshot, row);
            let levels = levels(&all);
            HostEvictables { all, levels }
        })
    }
}

/// Computes the levels of a list of tasks that is sorted by importance.
fn levels(all: &[Evictable]) -> Box<[Level]> {
    let mut sum = Amounts::default();
    let mut most_so_far = Amounts::default();
    let mut latest_start_s = 0;
    let of_level = |alike: &[Evictable]| {
        let mut most = Amounts::default();
        for of in alike {
            sum.add(of.charge);
            most = larger(most, of.charge);
            latest_start_s = of.started_s.max(latest_start_s);
        }
        most_so_far = larger(most_so_far, most);
        Level { importance: alike[0].importance, sum, most, most_so_far, latest_start_s }
    };
    all.chunk_by(|a, b| a.importance == b.importance).map(of_level).collect()
}

fn larger(a: Amounts, b: Amounts) -> Amounts {
    Amounts { cpu: a.cpu.max(b.cpu), ram: a.ram.max(b.ram), disk: a.disk.max(b.disk) }
}

/// Returns the tasks that could be preempted on a row, in the order in which they would be.
pub(crate) fn on(snapshot: &Snapshot<'_>, row: usize) -> Box<[Evictable]> {
    let tasks = snapshot.tasks_on(row);
    let mut all = Vec::with_capacity(tasks.len());
    for &task in tasks {
        let job = snapshot.cell.job(task.job);
        if job.priority.band().is_prod() {
            continue;
        }
        let inner_tasks = snapshot.tasks_in(task);
        let inner_priorities =
            inner_tasks.iter().map(|inner| snapshot.cell.job(inner.job).priority);
        let importance = inner_priorities.fold(job.priority, Priority::max);
        if importance.band().is_prod() {
            continue;
        }

        let placed = snapshot.placed(task).expect("it is on the row");
        let may_have_limit = job.max_disrupted.is_some() || !inner_tasks.is_empty();
        all.push(Evictable {
            task,
            importance,
            charge: placed.demand.charge,
            gpu: placed.demand.gpu,
            gpu_devices: placed.at().gpu_devices,
            started_s: started_s(snapshot, task),
            disrupts: if may_have_limit { disrupts(snapshot, task) } else { Box::default() },
        });
    }
    all.sort_unstable_by_key(|of| {
        (of.importance, std::cmp::Reverse((of.charge.cpu, of.charge.ram, of.started_s)), of.task)
    });
    all.into()
}

fn disrupts(snapshot: &Snapshot<'_>, task: TaskId) -> Box<[(JobId, u32)]> {
    let mut counts: BTreeMap<JobId, u32> = BTreeMap::new();
    for of in std::iter::once(&task).chain(snapshot.tasks_in(task)) {
        if snapshot.cell.job(of.job).max_disrupted.is_some() {
            *counts.entry(of.job).or_default() += 1;
        }
    }
    counts.into_iter().collect()
}
