//! How the life of one task decides that of others. Both types follow from the tasks, and are made again for each stretch.

use std::collections::{BTreeMap, VecDeque};

use traces_model::history::{Arrival, History, TaskNumber};

use super::Setup;
use super::tasks::{Phase, Tasks};

/// Jobs that arrive only when other jobs have ended. Jobs are named by their ids in the trace.
#[derive(Debug, Default)]
pub(super) struct Dependencies {
    prerequisites: BTreeMap<u64, Prerequisite>,
    /// For each job, the tasks that would have arrived by now.
    blocked: BTreeMap<u64, Vec<TaskNumber>>,
}

/// A job that other jobs depend on.
#[derive(Debug, Default)]
struct Prerequisite {
    unfinished_task_count: u32,
    dependents: Vec<u64>,
}

/// Whether a task has to end before its job counts as ended.
fn is_required(setup: &Setup<'_>, tasks: &Tasks<'_>, number: TaskNumber) -> bool {
    setup.life(number).arrival != Arrival::ByUpdate && !tasks.is_held(number)
}

impl Dependencies {
    pub(super) fn new(setup: &Setup<'_>, tasks: &Tasks<'_>) -> Self {
        let mut all = Self::default();
        let log = &setup.history.log;
        // A recorded schedule has obeyed the dependencies already, unless it has submissions of jobs that were not yet eligible.
        let are_obeyed =
            setup.scenario.is_recorded && log.starts.is_empty() && !log.has_early_submissions;
        if are_obeyed || setup.history.dependencies.is_empty() {
            return all;
        }

        for (&job, prerequisites) in &setup.history.dependencies {
            for &prerequisite in prerequisites {
                all.prerequisites.entry(prerequisite).or_default().dependents.push(job);
            }
        }
        for number in tasks.numbers() {
            let job = setup.life(number).key.job;
            if tasks[number].phase() != Phase::Gone
                && is_required(setup, tasks, number)
                && let Some(prerequisite) = all.prerequisites.get_mut(&job)
            {
                prerequisite.unfinished_task_count += 1;
            }
            if tasks[number].is_blocked {
                all.block(job, number);
            }
        }
        all
    }

    /// Whether a job depends on one that has not ended.
    pub(super) fn is_blocked(&self, job: u64, history: &History) -> bool {
        let prerequisites = history.dependencies.get(&job).into_iter().flatten();
        prerequisites
            .filter_map(|other| self.prerequisites.get(other))
            .any(|other| other.unfinished_task_count > 0)
    }

    pub(super) fn block(&mut self, job: u64, task: TaskNumber) {
        self.blocked.entry(job).or_default().push(task);
    }

    /// Notes that a task has ended for good, and returns the tasks that may arrive now.
    pub(super) fn task_ended(
        &mut self,
        setup: &Setup<'_>,
        tasks: &Tasks<'_>,
        number: TaskNumber,
    ) -> Vec<TaskNumber> {
        let mut released = Vec::new();
        let own = self.prerequisites.get_mut(&setup.life(number).key.job);
        let Some(own) = own.filter(|_| is_required(setup, tasks, number)) else { return released };

        own.unfinished_task_count = own.unfinished_task_count.saturating_sub(1);
        if own.unfinished_task_count == 0 {
            for job in std::mem::take(&mut own.dependents) {
                if !self.is_blocked(job, setup.history) {
                    released.extend(self.blocked.remove(&job).unwrap_or_default());
                }
            }
        }
        released
    }

    /// Returns the blocked tasks, in the order of their arrival within each job.
    pub(super) fn blocked_tasks(&self) -> Vec<TaskNumber> {
        self.blocked.values().flatten().copied().collect()
    }

    /// Restores the order of [`Dependencies::blocked_tasks`] after a pause.
    pub(super) fn order_blocked_tasks(&mut self, order: &[TaskNumber]) {
        let positions: BTreeMap<TaskNumber, usize> = order.iter().copied().zip(0..).collect();
        for tasks in self.blocked.values_mut() {
            tasks.sort_by_key(|task| positions.get(task));
        }
    }
}

/// Parents, which submit other tasks while they run, and whose end kills these.
#[derive(Debug, Default)]
pub(super) struct Families {
    /// The children that each parent has not submitted yet, the next one first.
    unborn: BTreeMap<TaskNumber, VecDeque<Child>>,
    /// For each family of the history, the number of its parent's tasks that have not ended.
    parents_left: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Child {
    /// The running time of the parent at which it submits the child.
    after_us: u64,
    task: TaskNumber,
}

impl Families {
    pub(super) fn new(history: &History, tasks: &Tasks<'_>, now_us: u64) -> Self {
        let mut families =
            Self { unborn: BTreeMap::new(), parents_left: vec![0; history.families.len()] };
        for (task, life) in (0..).zip(&history.lives) {
            if let Arrival::FromParent { parent, after_us } = life.arrival {
                let children = families.unborn.entry(parent).or_default();
                if after_us >= tasks[parent].ran_in_all_us(now_us) {
                    children.push_back(Child { after_us, task });
                }
            }
            if let Some(family) = life.parent_in
                && life.arrival != Arrival::ByUpdate
                && tasks[task].phase() != Phase::Gone
            {
                families.parents_left[family as usize] += 1;
            }
        }
        for children in families.unborn.values_mut() {
            children.make_contiguous().sort_unstable();
        }
        families
    }

    /// Whether a task submits others at any time of its life.
    pub(super) fn has_children(&self, parent: TaskNumber) -> bool {
        self.unborn.contains_key(&parent)
    }

    /// Returns the running time at which a task submits its next child.
    pub(super) fn next_child_after_us(&self, parent: TaskNumber) -> Option<u64> {
        Some(self.unborn.get(&parent)?.front()?.after_us)
    }

    /// Takes the next child that a parent submits within this running time.
    pub(super) fn take_child(&mut self, parent: TaskNumber, ran_us: u64) -> Option<TaskNumber> {
        let children = self.unborn.get_mut(&parent)?;
        children.front().filter(|child| child.after_us <= ran_us)?;
        children.pop_front().map(|child| child.task)
    }

    /// Notes that a task of a family's parent has ended for good, and returns whether it was the last.
    pub(super) fn parent_ended(&mut self, family: u32) -> bool {
        let left = &mut self.parents_left[family as usize];
        *left = left.saturating_sub(1);
        *left == 0
    }
}
