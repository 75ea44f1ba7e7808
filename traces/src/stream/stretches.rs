//! The jobs that one replay of a stream holds: those that are alive, and those that arrive next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::HashSet;
use traces_model::error::TraceError;
use traces_model::history::pieces::{Group, Numbering, Piece};
use traces_model::history::{History, TaskNumber};
use traces_model::keys::{original_job, small};
use traces_model::usage::{Usage, WINDOW_US};

use super::store::Groups;
use super::{Stream, USAGE_ROWS_A_TASK, frame_of};
use crate::memory::{Held, Need};

/// Makes the history of one stretch after the other.
#[derive(Debug)]
pub struct Stretcher<'a> {
    stream: &'a Stream,
    /// The history without jobs.
    frame: History,
    /// Whether the replay runs on after the end of the history.
    drains: bool,
    /// How far back a policy may ask for the usage of a job.
    past_us: u64,
    numbering: Option<Numbering>,
    upcoming: Groups<'a>,
    groups: Vec<Group>,
    /// The tasks of `groups`, and then the specimens, which have no folds.
    present: Piece,
    /// The time up to which `present` has the usage.
    usage_until_us: u64,
    /// The most tasks that a stretch has had.
    most_task_count: u64,
}

impl<'a> Stretcher<'a> {
    /// Begins without jobs, on the machines of `history`.
    #[must_use]
    pub fn new(stream: &'a Stream, history: &History, drains: bool) -> Self {
        let frame = frame_of(history);
        let present = Piece::of(frame.clone());
        Self {
            stream,
            frame,
            drains,
            past_us: 0,
            numbering: None,
            upcoming: stream.groups_from(0),
            groups: Vec::new(),
            present,
            usage_until_us: u64::MAX,
            most_task_count: 0,
        }
    }

    /// Lets [`History::number_in_whole`] answer in every stretch, which takes 16 bytes for each job of the trace.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub fn number_tasks(&mut self) -> Result<(), TraceError> {
        self.numbering = Some(self.stream.numbering()?);
        Ok(())
    }

    /// Lets each stretch have the usage of its jobs for so long before it begins.
    pub const fn keep_past_usage(&mut self, past_us: u64) {
        self.past_us = past_us;
    }

    /// Returns the history of the present stretch.
    #[must_use]
    pub const fn history(&self) -> &History {
        &self.present.history
    }

    /// Returns when the first group begins that is not taken in yet; `None` if nothing more arrives.
    #[must_use]
    pub fn next_us(&self) -> Option<u64> {
        self.upcoming
            .next_us()
            .filter(|&us| us <= self.frame.end_us || self.drains && us < u64::MAX)
    }

    /// Returns the time up to which the present history has all that a replay needs.
    #[must_use]
    pub fn until_us(&self) -> u64 {
        self.next_us()
            .map_or(u64::MAX, |us| us.saturating_sub(1))
            .min(self.usage_until_us)
            .min(self.frame.end_us)
    }

    /// Returns the names of the present groups, which do not depend on the lengths of the stretches.
    pub fn names(&self) -> impl Iterator<Item = u64> {
        self.groups.iter().map(Group::name)
    }

    /// Takes in the groups with these names, which a replay held at a time.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub fn go_to(&mut self, now_us: u64, names: &BTreeSet<u64>) -> Result<(), TraceError> {
        while self
            .upcoming
            .next_us()
            .is_some_and(|us| us <= now_us || self.groups.len() < names.len())
        {
            let group = self.upcoming.next().transpose()?;
            self.groups.extend(group.filter(|group| names.contains(&group.name())));
        }
        self.assemble(now_us)
    }

    /// Drops the groups that are over at a time, and takes in the next ones. A group is not over while the replay `needs`
    /// one of its tasks. Returns the new number of each task.
    ///
    /// # Errors
    /// If the tasks would not fit the memory, or the temporary file cannot be read.
    pub fn go_on(
        &mut self,
        now_us: u64,
        needs: impl Iterator<Item = TaskNumber>,
    ) -> Result<Vec<Option<TaskNumber>>, TraceError> {
        let old_places: Vec<u64> = self.present.folds.iter().map(|fold| fold.place).collect();
        let old_count = self.present.history.lives.len();
        let needed: BTreeSet<u64> =
            needs.filter_map(|task| old_places.get(task as usize).copied()).collect();
        self.groups.retain(|group| {
            group.last_us() > now_us || group.job_sizes().any(|job| needed.contains(&job.place))
        });
        if self.next_us().is_some_and(|us| us <= now_us + 1 || us > self.frame.end_us) {
            self.take_in(now_us)?;
            // The tasks of the last stretch leave their memory to those of this one.
            let task_count = self.groups.iter().map(Group::task_count).sum::<u64>();
            let added_count = task_count.saturating_sub(self.most_task_count);
            let need = Need::of_new(task_count, Held::Alive);
            Need { bytes_a_task: need.bytes_a_task * added_count / task_count.max(1), ..need }
                .check(&self.frame.source)?;
            self.most_task_count += added_count;
        }
        self.assemble(now_us)?;

        let mut new_tasks = self.present.folds.iter().enumerate().peekable();
        let mut new_number = |&place: &u64| {
            while new_tasks.next_if(|(_, fold)| fold.place < place).is_some() {}
            new_tasks.next_if(|(_, fold)| fold.place == place).map(|(number, _)| small(number))
        };
        let mut numbers: Vec<_> = old_places.iter().map(&mut new_number).collect();
        numbers.resize(old_count, None);
        Ok(numbers)
    }

    /// Adds at least as many tasks as there are, so that the pauses take a fixed share of the time.
    fn take_in(&mut self, now_us: u64) -> Result<(), TraceError> {
        let mut present_count: u64 = self.groups.iter().map(Group::task_count).sum();
        present_count += self.frame.cell.machines.len() as u64;
        let (mut new_count, mut last_us) = (0, now_us);
        while let Some(next_us) = self.next_us() {
            let is_enough =
                new_count >= present_count.max(self.stream.contents.sizes.piece_task_count);
            // The last stretch has to know all that arrives in a drain.
            if is_enough && last_us < next_us && next_us <= self.frame.end_us {
                break;
            }
            let Some(group) = self.upcoming.next().transpose()? else { break };
            *(if next_us <= now_us { &mut present_count } else { &mut new_count }) +=
                group.task_count();
            last_us = last_us.max(next_us);
            self.groups.push(group);
        }
        Ok(())
    }

    fn assemble(&mut self, now_us: u64) -> Result<(), TraceError> {
        // The old tasks go first, to leave their memory to the new ones.
        self.present.history.clear_jobs();
        self.present.history.usage = None;
        self.present = Piece::of_groups(self.frame.clone(), &self.groups).unfolded();
        self.present.set_whole(self.stream.totals(), self.numbering.as_ref());
        self.stream.contents.specimens.append_to(&mut self.present.history);
        self.read_usage(now_us)
    }

    /// Reads the windows from a time on, as far as they take about twice the memory of the tasks.
    fn read_usage(&mut self, now_us: u64) -> Result<(), TraceError> {
        let Some(usage) = &self.stream.usage else { return Ok(()) };
        // A task that starts or stops may be asked for the window before or after.
        let first = (now_us / WINDOW_US).saturating_sub(1);
        let mut windows = BTreeMap::new();
        if self.past_us > 0 {
            let jobs: HashSet<u64> =
                self.present.history.lives.iter().map(|life| original_job(life.key.job)).collect();
            windows = usage
                .read(now_us.saturating_sub(self.past_us) / WINDOW_US..first, &|task| {
                    jobs.contains(&task.job)
                })?;
        }

        let task_count =
            (self.present.folds.len() as u64).max(self.stream.contents.sizes.piece_task_count / 2);
        // Each stretch reads the past again, which must not take most of the time.
        let past_count = windows.values().map(Vec::len).sum::<usize>() as u64;
        let last = usage.window_after(
            now_us / WINDOW_US + 1,
            (2 * USAGE_ROWS_A_TASK * task_count).max(past_count / 3),
        );
        self.usage_until_us = last.map_or(u64::MAX, |last| last * WINDOW_US);

        let runs_on = self.drains && self.until_us() == self.frame.end_us;
        let end = if runs_on { u64::MAX } else { self.until_us() / WINDOW_US + 2 };
        windows.append(&mut usage.read(first..end, &|_| true)?);
        self.present.history.usage =
            Some(Arc::new(Usage::of_some(windows, std::mem::take(&mut self.present.means))));
        Ok(())
    }
}
