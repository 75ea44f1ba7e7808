//! The order of pending tasks: from high to low priority, and inside a priority that given by
//! [`QueueOrder`].
//!
//! Alloc sets come before the jobs of their priority, because these jobs may need their allocs
//! first. For the same reason an alloc set counts as at least as important as the most important
//! job that runs in it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;

use cell::{Cell, JobId, JobKind, Priority, TaskId, UserId};

use crate::state::snapshot::Snapshot;

/// The stage that orders the waiting tasks of a priority, before [`QueueOrder`] does.
pub(crate) trait Order: Debug + Send + Sync {
    /// Returns a key for each task, which is not NaN. The least goes first.
    fn keys(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Vec<f64>;
}

/// Brings tasks or jobs into the order of the stage. Ties keep theirs.
pub(crate) fn sort<T: Copy>(
    order: &dyn Order,
    snapshot: &Snapshot<'_>,
    all: &mut [T],
    task: impl Fn(T) -> TaskId,
) {
    if all.len() > 1 {
        let tasks: Vec<TaskId> = all.iter().copied().map(task).collect();
        let keys = order.keys(snapshot, &tasks);
        let mut keyed: Vec<(f64, T)> = keys.into_iter().zip(all.iter().copied()).collect();
        keyed.sort_by(|a, b| a.0.partial_cmp(&b.0).expect("no key is NaN"));
        all.iter_mut().zip(keyed).for_each(|(place, it)| *place = it.1);
    }
}

/// The order inside one priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueOrder {
    /// A task of each user in turn, so that no user waits behind another's large job (Borg §3.2).
    /// Users take turns in the order of their first tasks in the queue, which a [`Rota`](super::Rota) may have sorted.
    RoundRobin,
    /// The order of submission, as in kube-scheduler's `PrioritySort`.
    Fifo,
}

/// An order inside one priority that is the same for every policy: see [`Policy::in_order`](crate::Policy::in_order).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ordering {
    /// The order of submission, in which a task that fits overtakes those that do not. Kubernetes' policies then neither
    /// back off nor put a pod behind the others when it has failed.
    Submission,
    /// The largest share of the mean machine first, of any resource, and of a gang all its tasks together. Ties go by
    /// submission.
    LargestFirst,
}

/// [`Ordering::LargestFirst`], with the share of the mean machine that a unit of each resource is.
#[derive(Debug)]
pub(crate) struct LargestFirst([f64; 4]);

impl LargestFirst {
    pub(crate) fn of(snapshot: &Snapshot<'_>) -> Self {
        Self(snapshot.mean_capacity().map(|it| if it > 0.0 { 1.0 / it } else { 0.0 }))
    }

    /// Returns the size of amounts as [`Snapshot::charged`] has them.
    pub(crate) fn size(&self, [cpu, ram, disk, gpu, prod_cpu, prod_ram]: [i64; 6]) -> f64 {
        let amounts = [cpu.max(prod_cpu), ram.max(prod_ram), disk, gpu];
        amounts
            .into_iter()
            .zip(self.0)
            .map(|(amount, share)| amount as f64 * share)
            .fold(0.0, f64::max)
    }
}

impl Order for LargestFirst {
    fn keys(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Vec<f64> {
        tasks.iter().map(|&task| -self.size(snapshot.demand(task).amounts())).collect()
    }
}

/// The highest priority among the jobs that run in each alloc set. Computed when the first alloc is
/// queued, because most queues have none.
type HighestInside = BTreeMap<JobId, Priority>;

/// The tasks that wait for a place.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    /// Tasks by [`level`]. The last entry is popped first.
    levels: BTreeMap<(Priority, bool), VecDeque<TaskId>>,
    highest_inside: OnceCell<HighestInside>,
    /// The last level that the [`Order`] stage has sorted.
    sorted: Option<(Priority, bool)>,
}

impl Queue {
    pub(crate) fn new(cell: &Cell, tasks: &[TaskId], order: QueueOrder) -> Self {
        let highest_inside = OnceCell::new();
        let mut by_level: BTreeMap<(Priority, bool), Vec<TaskId>> = BTreeMap::new();
        for &task in tasks {
            by_level.entry(level(cell, &highest_inside, task)).or_default().push(task);
        }
        let levels = by_level
            .into_iter()
            .map(|(level, tasks)| {
                let ordered = match order {
                    QueueOrder::Fifo => tasks.into(),
                    QueueOrder::RoundRobin => round_robin(cell, &tasks),
                };
                (level, ordered)
            })
            .collect();
        Self { levels, highest_inside, sorted: None }
    }

    /// Returns the tasks of the next level, once: when its turn comes, and its victims have joined it.
    pub(crate) fn unsorted(&mut self) -> &mut [TaskId] {
        match self.levels.iter_mut().next_back() {
            Some((&level, tasks)) if self.sorted.replace(level) != Some(level) => {
                tasks.make_contiguous()
            }
            _ => &mut [],
        }
    }

    /// Takes the next task, in the order of that stage if there is one.
    pub(crate) fn next(
        &mut self,
        order: Option<&dyn Order>,
        snapshot: &Snapshot<'_>,
    ) -> Option<TaskId> {
        if let Some(order) = order {
            sort(order, snapshot, self.unsorted(), |task| task);
        }
        self.pop()
    }

    pub(crate) fn pop(&mut self) -> Option<TaskId> {
        let mut level = self.levels.last_entry()?;
        let task = level.get_mut().pop_front();
        if level.get().is_empty() {
            level.remove();
        }
        task
    }

    /// Adds a preempted task behind the other tasks of its priority.
    pub(crate) fn push(&mut self, cell: &Cell, task: TaskId) {
        let level = level(cell, &self.highest_inside, task);
        self.levels.entry(level).or_default().push_back(task);
    }
}

/// Returns the level at which a task waits: its priority, then whether it is an alloc. Allocs are
/// popped before tasks of the same priority.
fn level(cell: &Cell, highest_inside: &OnceCell<HighestInside>, task: TaskId) -> (Priority, bool) {
    let job = cell.job(task.job);
    match job.kind {
        JobKind::Job => (job.priority, false),
        JobKind::AllocSet => {
            let inside = highest_inside.get_or_init(|| all_highest_inside(cell));
            let inside = inside.get(&task.job).copied().unwrap_or(job.priority);
            (job.priority.max(inside), true)
        }
    }
}

fn all_highest_inside(cell: &Cell) -> HighestInside {
    let mut all = HighestInside::new();
    for job in &cell.jobs {
        if let Some(alloc_set) = job.alloc_set {
            let highest = all.entry(alloc_set).or_insert(job.priority);
            *highest = job.priority.max(*highest);
        }
    }
    all
}

fn round_robin(cell: &Cell, tasks: &[TaskId]) -> VecDeque<TaskId> {
    let mut turn_of: BTreeMap<UserId, usize> = BTreeMap::new();
    let mut waiting: Vec<VecDeque<TaskId>> = Vec::new();
    for &task in tasks {
        let turn = *turn_of.entry(cell.job(task.job).user).or_insert(waiting.len());
        if turn == waiting.len() {
            waiting.push(VecDeque::new());
        }
        waiting[turn].push_back(task);
    }
    let mut ordered = VecDeque::with_capacity(tasks.len());
    while !waiting.is_empty() {
        for user in &mut waiting {
            ordered.extend(user.pop_front());
        }
        waiting.retain(|user| !user.is_empty());
    }
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;
    use cell::spec::{CellBuilder, JobSpec};

    fn check(order: QueueOrder, jobs: &[(&str, &str, u16, u32)], expected: &[&str]) {
        let mut builder = CellBuilder::default();
        for (name, user, priority, count) in jobs {
            let text = format!(
                r#"{{"name": "{name}", "user": "{user}", "priority": {priority},
                    "count": {count}, "limit": {{"cpu": 1, "ram": 1}}}}"#
            );
            let spec: JobSpec = serde_json::from_str(&text).unwrap();
            builder.add_job(&spec).unwrap();
        }
        let cell = builder.finish();
        let tasks: Vec<TaskId> = cell.tasks().map(|(id, _, _)| id).collect();
        let mut queue = Queue::new(&cell, &tasks, order);
        let mut popped = Vec::new();
        while let Some(task) = queue.pop() {
            popped.push(cell.task_name(task));
        }
        assert_eq!(popped, expected);
    }

    const JOBS: [(&str, &str, u16, u32); 4] =
        [("a", "ann", 100, 3), ("b", "bob", 100, 1), ("c", "ann", 200, 1), ("d", "bob", 100, 1)];

    #[test]
    fn priority_first_then_users_in_turn() {
        check(QueueOrder::RoundRobin, &JOBS, &["c/0", "a/0", "b/0", "a/1", "d/0", "a/2"]);
    }

    #[test]
    fn priority_first_then_submission() {
        check(QueueOrder::Fifo, &JOBS, &["c/0", "a/0", "a/1", "a/2", "b/0", "d/0"]);
    }
}
