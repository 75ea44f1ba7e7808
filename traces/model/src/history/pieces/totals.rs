//! The facts about a whole history that no piece of it can tell.

use serde::{Deserialize, Serialize};

use super::{Fold, Piece};
use crate::history::{Arrival, DecisionKind, History, TaskNumber, What};
use crate::keys::{JOB_IDS, small};

/// Sums and extremes over all jobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// The number of real tasks.
    pub task_count: u64,
    /// More than the highest place of a job.
    pub place_count: u64,
    /// The highest number that a copy of a job has; 0 without copies.
    pub last_copy: u64,
    /// The time of the last submission from outside.
    pub last_submit_us: Option<u64>,
    /// Whether some task is there at the beginning.
    pub has_initial_tasks: bool,
    /// Whether some task arrives through another task, at a time that only a replay can tell.
    pub has_indirect_arrivals: bool,
    /// Whether some job follows another.
    pub has_dependencies: bool,
    decision_count: u64,
    /// The recorded placements on machines that are not in the cell.
    unknown_machine_count: u64,
}

impl Totals {
    /// Returns the totals of a history that is whole.
    #[must_use]
    pub fn of(history: &History) -> Self {
        let mut totals = Self {
            task_count: history.lives.len() as u64,
            place_count: history.cell.jobs.len() as u64,
            ..Self::default()
        };
        totals.add_events(history, |_| 1);
        totals
    }

    /// Adds the jobs of a piece.
    pub fn add(&mut self, piece: &Piece) {
        self.task_count += piece.task_count();
        self.place_count =
            piece.folds.iter().map(|fold| fold.place + 1).fold(self.place_count, u64::max);
        self.add_events(&piece.history, |task| piece.folds[task as usize].count.into());
    }

    fn add_events(&mut self, history: &History, count_of: impl Fn(TaskNumber) -> u64) {
        for life in &history.lives {
            self.last_copy = self.last_copy.max(life.key.job / JOB_IDS);
            self.has_initial_tasks |= life.arrival == Arrival::AtBeginning;
            self.has_indirect_arrivals |=
                matches!(life.arrival, Arrival::FromParent { .. } | Arrival::ByUpdate);
        }
        let last = history.outside.iter().rfind(|event| matches!(event.what, What::Submit(_)));
        self.last_submit_us = self.last_submit_us.max(last.map(|event| event.time_us));
        self.has_dependencies |= !history.dependencies.is_empty();
        for decision in history.decisions.iter() {
            self.decision_count += count_of(decision.task);
            if decision.kind == DecisionKind::Place(None) {
                self.unknown_machine_count += count_of(decision.task);
            }
        }
    }

    /// Whether the trace has decisions of its own scheduler.
    #[must_use]
    pub const fn has_decisions(&self) -> bool {
        self.decision_count > 0
    }

    /// Whether the machines of at least 99 % of the recorded decisions are in the cell.
    #[must_use]
    pub const fn has_recorded_machines(&self) -> bool {
        self.unknown_machine_count * 100 <= self.decision_count
    }
}

/// The positions that jobs and tasks have in the whole. Random draws go by them, so that they do not depend on the pieces.
#[derive(Debug)]
pub struct Numbering {
    /// By place.
    jobs: Vec<NumberedJob>,
}

#[derive(Clone, Copy, Debug)]
struct NumberedJob {
    place: u64,
    first_task: u64,
}

impl FromIterator<Fold> for Numbering {
    /// Takes the place and the size of every job, in any order.
    fn from_iter<T: IntoIterator<Item = Fold>>(sizes: T) -> Self {
        let sized = |size: Fold| NumberedJob { place: size.place, first_task: size.count.into() };
        let mut jobs: Vec<NumberedJob> = sizes.into_iter().map(sized).collect();
        jobs.sort_unstable_by_key(|job| job.place);
        let mut next = 0;
        for job in &mut jobs {
            next += std::mem::replace(&mut job.first_task, next);
        }
        Self { jobs }
    }
}

impl Numbering {
    /// Numbers a history that is whole, for the places of [`Piece::of`].
    #[must_use]
    pub fn of(history: &History) -> Self {
        let job =
            |(place, &first): (u64, &TaskNumber)| NumberedJob { place, first_task: first.into() };
        Self { jobs: (0..).zip(&history.first_numbers).map(job).collect() }
    }

    /// Returns the position of the job with this place.
    #[must_use]
    pub fn job(&self, place: u64) -> usize {
        self.jobs.partition_point(|job| job.place < place)
    }

    /// Returns the number of the first task of the job with this place.
    #[must_use]
    pub fn first_task(&self, place: u64) -> u64 {
        self.jobs.get(self.job(place)).map_or(0, |job| job.first_task)
    }
}

/// What the history of one stretch knows of the whole.
#[derive(Clone, Debug)]
pub struct Whole {
    /// The totals of the whole.
    pub totals: Totals,
    /// Where each job is in the whole. It is empty unless the replay needs it.
    jobs: Vec<JobInWhole>,
}

impl From<Totals> for Whole {
    fn from(totals: Totals) -> Self {
        Self { totals, jobs: Vec::new() }
    }
}

#[derive(Clone, Copy, Debug)]
struct JobInWhole {
    position: u32,
    first_task: u64,
}

impl Piece {
    /// Tells the history of the whole, and with a `numbering` also the numbers that its tasks have there.
    pub fn set_whole(&mut self, totals: Totals, numbering: Option<&Numbering>) {
        let jobs = |numbering: &Numbering| {
            let in_whole = |place| JobInWhole {
                position: small(numbering.job(place)),
                first_task: numbering.first_task(place),
            };
            self.jobs().map(|(_, tasks)| in_whole(self.folds[tasks.start].place)).collect()
        };
        self.history.whole = Some(Whole { totals, jobs: numbering.map(jobs).unwrap_or_default() });
    }

    /// Follows a change of `history` that has added these copies at its end, each round of copies after the one before.
    pub fn add_copies(&mut self, copies: &[Copied]) {
        let place_count = self.history.whole.as_ref().map_or(0, |whole| whole.totals.place_count);
        for &Copied { original, round } in copies {
            let fold = self.folds[original as usize];
            self.folds.push(Fold { place: fold.place + round * place_count, ..fold });
        }
    }
}

/// A task that was copied.
#[derive(Clone, Copy, Debug)]
pub struct Copied {
    /// The task.
    pub original: TaskNumber,
    /// Which of its copies this is, from 1.
    pub round: u64,
}

impl History {
    /// Marks the history as one that has only some jobs of a longer one, or as whole.
    pub fn set_whole(&mut self, whole: Option<Whole>) {
        self.whole = whole;
    }

    /// Whether the history has only some jobs of a longer one.
    #[must_use]
    pub const fn is_stretch(&self) -> bool {
        self.whole.is_some()
    }

    /// Returns the totals of the whole trace, also if this history has only some of its jobs.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.whole.as_ref().map_or_else(|| Totals::of(self), |whole| whole.totals)
    }

    /// Returns the number that a task has in the whole trace.
    #[must_use]
    pub fn number_in_whole(&self, task: TaskNumber) -> u64 {
        let Some(whole) = &self.whole else { return task.into() };
        let job = self.job_of(task).index();
        match whole.jobs.get(job) {
            Some(known) => known.first_task + u64::from(task - self.first_numbers[job]),
            None => task.into(),
        }
    }

    /// Iterates over the positions that the jobs have in the whole trace. There are none if the history is whole.
    pub fn positions_in_whole(&self) -> impl Iterator<Item = u32> {
        self.whole.iter().flat_map(|whole| &whole.jobs).map(|job| job.position)
    }
}
