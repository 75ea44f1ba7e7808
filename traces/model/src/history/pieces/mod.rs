//! A history in pieces, for traces whose tasks are too many to be held at once.
//!
//! A [`Piece`] is a history with only some of the jobs. Its jobs keep the order that they have in the whole, so a replay
//! decides about them as it would with all jobs at hand. Equal tasks of a job are *folded* into one.
//!
//! - `group`: the jobs that have to be in one piece, in the form in which they are stored.
//! - `totals`: what a piece has to know of the whole.
//! - `specimens`: a job of each kind in the whole. `requests`: the size of a large task in it.

mod group;
mod requests;
mod specimens;
mod totals;

use std::collections::BTreeMap;
use std::ops::Range;

use cell::{Job, Task};
use serde::{Deserialize, Serialize};

pub use self::group::{Group, groups};
pub use self::requests::{LargeRequest, Requests};
pub use self::specimens::{Specimens, is_copy};
pub use self::totals::{Copied, Numbering, Totals, Whole};
use crate::history::{Arrival, Decision, History, Life, Outside, TaskNumber, What};
use crate::keys::{TaskKey, small};

/// The most equal tasks that are not folded. Small jobs share their lists of tasks instead.
const UNFOLDED_MAX: u32 = 8;

/// Some jobs of a history, with all its machines.
#[derive(Clone, Debug)]
pub struct Piece {
    /// The jobs, with one task for each fold.
    pub history: History,
    /// What each task of `history` stands for.
    pub folds: Vec<Fold>,
    /// Orders the recorded decisions of one time. If it is empty, their tasks order them.
    pub decision_ranks: Vec<u64>,
    /// The mean usage of tasks, if the trace's table of usage is on disk.
    pub means: BTreeMap<TaskKey, [u32; 2]>,
}

/// Tasks of one job that differ only in their indexes, which are consecutive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fold {
    /// Orders the job among all jobs of the whole. Places may have gaps.
    pub place: u64,
    /// The number of tasks.
    pub count: u32,
}

/// Returns the sizes of the folds for so many equal tasks. The first task stays alone, so that a folded job has several tasks
/// if the real one has.
pub fn fold_sizes(task_count: u32) -> impl Iterator<Item = u32> {
    let single_count = if task_count > UNFOLDED_MAX { 1 } else { task_count };
    let rest = Some(task_count - single_count).filter(|&rest| rest > 0);
    (0..single_count).map(|_| 1).chain(rest)
}

impl Piece {
    /// Takes a history in which nothing is folded. Its jobs get their positions as places.
    #[must_use]
    pub fn of(history: History) -> Self {
        let folds = history.cell.tasks().map(|(id, ..)| Fold { place: id.job.0.into(), count: 1 });
        let decision_ranks = (0..history.decisions.len() as u64).collect();
        Self { folds: folds.collect(), decision_ranks, means: BTreeMap::new(), history }
    }

    /// Returns the number of real tasks.
    #[must_use]
    pub fn task_count(&self) -> u64 {
        self.folds.iter().map(|fold| u64::from(fold.count)).sum()
    }

    /// Follows a change of `history` that has dropped the tasks without a new number.
    pub fn retain_folds(&mut self, new_numbers: &[Option<TaskNumber>]) {
        let mut new_numbers = new_numbers.iter();
        self.folds.retain(|_| new_numbers.next().is_some_and(Option::is_some));
    }

    /// Does the same as [`History::begin_at`], and forgets the recorded schedule, which belongs to another beginning.
    pub fn begin_at(&mut self, from_us: u64) {
        self.history.decisions = Default::default();
        self.history.log.loosen_starts();
        let new_numbers = self.history.begin_and_renumber(from_us);
        self.retain_folds(&new_numbers);
    }

    /// Iterates over the jobs, each with the numbers of its tasks in `history`.
    pub fn jobs(&self) -> impl Iterator<Item = (&Job, Range<usize>)> {
        let first_numbers = self.history.first_numbers.iter().map(|&first| first as usize);
        let jobs = self.history.cell.jobs.iter().zip(first_numbers);
        jobs.map(|(job, first)| (job, first..first + job.tasks.len()))
    }

    /// Makes every task that a fold stands for.
    #[must_use]
    pub fn unfolded(self) -> Self {
        if self.folds.iter().all(|fold| fold.count == 1) {
            return self;
        }
        let Self { mut history, folds, decision_ranks, means } = self;
        let mut starts = vec![0];
        for fold in &folds {
            starts.push(small(starts[starts.len() - 1] as usize + fold.count as usize));
        }
        let task_count = starts[folds.len()] as usize;
        let numbers = |folded: TaskNumber| starts[folded as usize]..starts[folded as usize + 1];

        for (position, &first) in history.first_numbers.iter().enumerate() {
            let own = &folds[first as usize..][..history.cell.jobs[position].tasks.len()];
            if own.iter().any(|fold| fold.count > 1) {
                let job = &mut history.cell.jobs[position];
                job.tasks = unfold_tasks(&job.tasks, own).into();
            }
        }
        history.renumber();

        let mut lives = Vec::with_capacity(task_count);
        for (mut life, fold) in std::mem::take(&mut history.lives).into_iter().zip(&folds) {
            if let Arrival::FromParent { parent, .. } = &mut life.arrival {
                *parent = numbers(*parent).start;
            }
            let keys = (life.key.index..).map(|index| TaskKey { index, ..life.key });
            lives.extend(keys.take(fold.count as usize).map(|key| Life { key, ..life.clone() }));
        }
        history.lives = lives;

        let mut events = Vec::with_capacity(history.outside.len().max(task_count));
        for Outside { time_us, what } in std::mem::take(&mut history.outside) {
            let mut add = |what| events.push(Outside { time_us, what });
            match what {
                What::Submit(task) => numbers(task).map(What::Submit).for_each(add),
                What::Kill(task) => numbers(task).map(What::Kill).for_each(add),
                What::Update(from, to) => add(What::Update(numbers(from).start, numbers(to).start)),
                What::Leave(_) | What::Join(_) | What::Resize(..) => add(what),
            }
        }
        history.outside = events;

        for family in &mut history.families {
            let kills = std::mem::take(&mut family.kills).into_iter();
            let each = |(lag_us, task)| numbers(task).map(move |task| (lag_us, task));
            family.kills = kills.flat_map(each).collect();
        }

        let decided = history.decisions.iter().zip(decision_ranks);
        let decision_ranks = decided
            .flat_map(|(decision, rank)| numbers(decision.task).map(move |_| rank))
            .collect();
        let each = |&decision: &Decision| {
            numbers(decision.task).map(move |task| Decision { task, ..decision })
        };
        history.decisions = history.decisions.iter().flat_map(each).collect();

        let singles =
            |fold: &Fold| std::iter::repeat_n(Fold { count: 1, ..*fold }, fold.count as usize);
        Self { folds: folds.iter().flat_map(singles).collect(), decision_ranks, means, history }
    }
}

fn unfold_tasks(folded: &[Task], folds: &[Fold]) -> Vec<Task> {
    let mut tasks = Vec::with_capacity(folds.iter().map(|fold| fold.count as usize).sum());
    for (task, fold) in folded.iter().zip(folds) {
        let indexes = task.index..task.index + fold.count;
        tasks.extend(indexes.map(|index| Task { index, ..task.clone() }));
    }
    tasks
}

impl History {
    /// Drops all jobs and what concerns them. The machines, the users and the log stay.
    pub fn clear_jobs(&mut self) {
        self.cell.jobs = Default::default();
        self.outside.retain(|event| event.what.task().is_none());
        self.outside.shrink_to_fit();
        (self.lives, self.acts, self.families) = Default::default();
        (self.decisions, self.dependencies) = Default::default();
        self.renumber();
    }
}

impl What {
    /// Returns the task that the event concerns.
    #[must_use]
    pub const fn task(self) -> Option<TaskNumber> {
        match self {
            Self::Kill(task) | Self::Update(task, _) | Self::Submit(task) => Some(task),
            Self::Leave(_) | Self::Join(_) | Self::Resize(..) => None,
        }
    }

    fn renumbered(self, new: impl Fn(TaskNumber) -> TaskNumber) -> Self {
        match self {
            Self::Kill(task) => Self::Kill(new(task)),
            Self::Update(from, to) => Self::Update(new(from), new(to)),
            Self::Submit(task) => Self::Submit(new(task)),
            Self::Leave(_) | Self::Join(_) | Self::Resize(..) => self,
        }
    }
}
