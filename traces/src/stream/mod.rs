//! The jobs of a long trace on disk, from which replays take in what is about to arrive.
//!
//! A reader hands over its jobs [piece](Piece) by piece. They are stored in groups that belong together, in the order of
//! their arrival. A replay then holds only the groups that are alive. A window, a part or a resample is a
//! [change](Recording::change) of each piece, which gives another stream. Threads share the file of a stream.
//!
//! A short trace is a single piece, and stays in memory.
//!
//! - `crowd`: how many tasks a replay will hold.
//! - `store`: the groups on disk. `usage`: the same for a table of usage. `stretches`: the groups that a replay holds at a time.

mod crowd;
mod store;
mod stretches;
mod usage;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_model::history::pieces::{
    Group, LargeRequest, Numbering, Piece, Requests, Specimens, Totals,
};
use traces_model::usage::{Usage, UsageRow};
use traces_tables::progress::{Step, Total};

use self::crowd::Crowd;
use self::store::{Index, Sorter};
pub use self::stretches::Stretcher;
use self::usage::{StoredUsage, UsageIndex};
use crate::cache::Files;
use crate::memory::{Cause, Held, Need};

/// The number of rows of usage that take about as much memory as a task.
pub(crate) const USAGE_ROWS_A_TASK: u64 = 8;

/// How much of a trace is in memory at a time. No result depends on these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sizes {
    /// The most tasks of a trace that is held whole.
    pub whole_task_count: u64,
    /// The longest time for which Google's tables are held whole, whatever their number of tasks.
    pub whole_us: u64,
    /// The number of tasks from which a piece is complete. A stretch takes in at least so many.
    pub piece_task_count: u64,
}

impl Sizes {
    /// Our choices: a trace that is held whole takes about 50 MB, and a pause after so many tasks costs a few percent.
    pub const USUAL: Self =
        Self { whole_task_count: 1 << 16, whole_us: 24 * 3_600_000_000, piece_task_count: 1 << 11 };
}

/// How a caller wants a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// In memory, however long it is. An error names the [options](Cause::Options) that need this, if they are given.
    Whole(Option<&'static str>),
    /// On disk, if it is long.
    Streamed(Sizes),
}

impl Holding {
    pub(crate) const fn is_whole(self) -> bool {
        matches!(self, Self::Whole(_))
    }

    /// Returns why a trace is held whole, if it is.
    pub(crate) fn held(self) -> Held<'static> {
        match self {
            Self::Whole(cause) => Held::Whole(cause.map(Cause::Options)),
            Self::Streamed(_) => Held::Whole(None),
        }
    }

    /// Returns the sizes by which a reader decides whether a trace is long.
    #[must_use]
    pub const fn sizes(self) -> Sizes {
        match self {
            Self::Whole(_) => Sizes::USUAL,
            Self::Streamed(sizes) => sizes,
        }
    }
}

/// A trace over time.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The history. If there is a stream, its only jobs are [specimens](Specimens), which never arrive.
    pub history: History,
    /// The jobs of a long trace.
    pub stream: Option<Arc<Stream>>,
}

/// The jobs of a long trace.
#[derive(Debug)]
pub struct Stream {
    files: Arc<Files>,
    contents: Contents,
    usage: Option<Arc<StoredUsage>>,
}

/// What is known of a stream without reading its file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Contents {
    sizes: Sizes,
    index: Index,
    most_alive_count: u64,
    totals: Totals,
    large_request: LargeRequest,
    specimens: Specimens,
    /// The table of usage, if it is in this stream's file.
    usage: Option<UsageIndex>,
}

/// A stream that is being written.
#[derive(Debug)]
pub(crate) struct Writer {
    sizes: Sizes,
    sorter: Sorter,
    crowd: Crowd,
    totals: Totals,
    requests: Requests,
    specimens: Specimens,
    usage: Option<UsageIndex>,
}

impl Writer {
    pub(crate) fn new(sizes: Sizes) -> Self {
        Self {
            sizes,
            sorter: Sorter::default(),
            crowd: Crowd::default(),
            totals: Totals::default(),
            requests: Requests::default(),
            specimens: Specimens::default(),
            usage: None,
        }
    }

    pub(crate) const fn sizes(&self) -> Sizes {
        self.sizes
    }

    /// Adds a window of the trace's own table of usage. The pieces then have the means of their tasks.
    pub(crate) fn add_usage(&mut self, window: u64, rows: &[UsageRow]) -> Result<(), TraceError> {
        self.usage.get_or_insert_default().add(self.sorter.files(), window, rows)
    }

    pub(crate) fn count_tasks_with_usage(&mut self, count: usize) {
        self.usage.iter_mut().for_each(|usage| usage.task_count += count);
    }

    /// Whether a piece with so many folds should be added now.
    pub(crate) const fn is_complete(&self, fold_count: usize) -> bool {
        fold_count as u64 >= self.sizes.piece_task_count
    }

    /// Adds the jobs of a piece, which must have whole groups.
    pub(crate) fn add(&mut self, piece: Piece) -> Result<(), TraceError> {
        self.totals.add(&piece);
        self.requests.add(&piece.history.cell, piece.folds.iter().map(|fold| fold.count));
        self.specimens.add(&piece);
        for group in &piece.into_groups() {
            self.crowd.add(group);
            self.sorter.add(group)?;
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<(Files, Contents), TraceError> {
        let Self { sizes, sorter, crowd, totals, requests, specimens, usage } = self;
        let (files, index) = sorter.finish()?;
        let (most_alive_count, large_request) = (crowd.most(), requests.large());
        Ok((
            files,
            Contents { sizes, index, most_alive_count, totals, large_request, specimens, usage },
        ))
    }
}

impl Stream {
    pub(crate) fn of(files: Files, mut contents: Contents) -> Self {
        let files = Arc::new(files);
        let usage = contents
            .usage
            .take()
            .map(|index| Arc::new(StoredUsage { files: Arc::clone(&files), index }));
        Self { files, contents, usage }
    }

    /// Returns the number of tasks in the table of usage, if that is on disk.
    #[must_use]
    pub fn usage_task_count(&self) -> Option<usize> {
        self.usage.as_ref().map(|usage| usage.index.task_count)
    }

    /// Returns the number of tasks that take as much memory as all of the stream.
    fn weight(&self) -> u64 {
        self.totals().task_count
            + self.usage.as_ref().map_or(0, |usage| usage.row_count()) / USAGE_ROWS_A_TASK
    }

    /// Returns a lower bound for the most tasks that a replay holds at a time.
    #[must_use]
    pub const fn most_alive_count(&self) -> u64 {
        self.contents.most_alive_count
    }

    /// Returns the totals over all jobs.
    #[must_use]
    pub const fn totals(&self) -> Totals {
        self.contents.totals
    }

    /// Returns the size of a large task among all jobs.
    #[must_use]
    pub const fn large_request(&self) -> LargeRequest {
        self.contents.large_request
    }

    /// Iterates over the groups that begin at or after a time, by their beginnings.
    pub(crate) fn groups_from(&self, from_us: u64) -> store::Groups<'_> {
        store::Groups::new(&self.files, &self.contents.index, from_us)
    }

    /// Returns the positions of all jobs.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub fn numbering(&self) -> Result<Numbering, TraceError> {
        let mut sizes = Vec::new();
        for group in self.groups_from(0) {
            sizes.extend(group?.job_sizes());
        }
        Ok(Numbering::from_iter(sizes))
    }

    /// Passes all jobs to `visit`, in folded pieces on the machines of `history`. Of a table of usage on disk they have only
    /// the means.
    ///
    /// # Errors
    /// If the temporary file cannot be read, or `visit` fails.
    pub fn each_piece(
        &self,
        history: &History,
        visit: &mut dyn FnMut(Piece) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        // Each piece has its own copy of the machines' events, and its tasks may be unfolded.
        let frame = frame_of(history);
        let least_count = (frame.outside.len() + frame.cell.machines.len()) as u64;
        let complete_count = self.contents.sizes.piece_task_count.max(least_count);
        let (mut groups, mut fold_count, mut task_count) = (Vec::new(), 0, 0);
        let step = Step::begin("going through the jobs", Total::Known(self.totals().task_count));
        let mut all = self.groups_from(0).peekable();
        while let Some(group) = all.next() {
            let group = group?;
            fold_count += group.fold_count() as u64;
            task_count += group.task_count();
            groups.push(group);
            if fold_count >= complete_count
                || task_count >= 8 * complete_count
                || all.peek().is_none()
            {
                let mut piece = Piece::of_groups(frame.clone(), &groups);
                piece.set_whole(self.totals(), None);
                if self.usage.is_some() {
                    piece.history.usage =
                        Some(Arc::new(Usage::of_some(BTreeMap::new(), piece.means.clone())));
                }
                visit(piece)?;
                step.add(task_count);
                (fold_count, task_count) = (0, 0);
                groups.clear();
            }
        }
        Ok(())
    }

    /// Returns all tasks on the machines of `history`. `cause` names what needs them, for an error.
    ///
    /// # Errors
    /// If they would not fit the memory, or the temporary file cannot be read.
    pub fn whole(
        &self,
        history: &History,
        cause: Option<Cause<'_>>,
    ) -> Result<History, TraceError> {
        Need::of_new(self.weight(), Held::Whole(cause)).check(&history.source)?;
        let groups: Vec<Group> = self.groups_from(0).collect::<Result<_, _>>()?;
        let folded = Piece::of_groups(frame_of(history), &groups);
        drop(groups);
        let mut whole = folded.unfolded().history;
        if let Some(usage) = &self.usage {
            whole.usage = Some(Arc::new(Usage::of_merged(usage.read(0..u64::MAX, &|_| true)?)));
        }
        Ok(whole)
    }
}

/// Returns a history without its jobs.
fn frame_of(history: &History) -> History {
    let mut frame = history.clone();
    frame.clear_jobs();
    frame.set_whole(None);
    frame
}

impl From<History> for Recording {
    fn from(history: History) -> Self {
        Self { history, stream: None }
    }
}

impl Recording {
    /// Takes a stream, and the history that has everything but its jobs. A stream that is short is read into memory.
    pub(crate) fn streamed(mut history: History, stream: Stream) -> Result<Self, TraceError> {
        let Contents { sizes, totals, specimens, .. } = &stream.contents;
        if stream.weight() <= sizes.whole_task_count {
            return stream.whole(&history, None).map(Self::from);
        }
        history.clear_jobs();
        specimens.append_to(&mut history);
        history.set_whole(Some((*totals).into()));
        Ok(Self { history, stream: Some(Arc::new(stream)) })
    }

    /// Reads the jobs into memory, if the caller wants them there.
    pub(crate) fn held_as(self, holding: Holding) -> Result<Self, TraceError> {
        match (&self.stream, holding) {
            (Some(stream), Holding::Whole(cause)) => {
                stream.whole(&self.history, cause.map(Cause::Options)).map(Self::from)
            }
            (None, _) | (_, Holding::Streamed(_)) => Ok(self),
        }
    }

    /// Returns the positions of all jobs.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub fn numbering(&self) -> Result<Numbering, TraceError> {
        self.stream
            .as_ref()
            .map_or_else(|| Ok(Numbering::of(&self.history)), |stream| stream.numbering())
    }

    /// Changes each piece. What `change` does to the machines, the times and the log must not depend on a piece's jobs.
    ///
    /// # Errors
    /// If a temporary file cannot be read or written.
    pub fn change(self, change: &mut dyn FnMut(Piece) -> Piece) -> Result<Self, TraceError> {
        let Some(stream) = self.stream else {
            return Ok(change(Piece::of(self.history)).history.into());
        };
        let mut writer = Writer::new(stream.contents.sizes);
        stream.each_piece(&self.history, &mut |piece| writer.add(change(piece)))?;
        let (files, contents) = writer.finish()?;
        let changed = Stream { usage: stream.usage.clone(), ..Stream::of(files, contents) };
        let mut frame = Piece::of(frame_of(&self.history));
        frame.set_whole(stream.totals(), None);
        Self::streamed(change(frame).history, changed)
    }

    /// Does the same for a change that needs [`History::number_in_whole`].
    ///
    /// # Errors
    /// As [`Recording::change`].
    pub fn change_numbered(self, change: &mut dyn FnMut(&mut Piece)) -> Result<Self, TraceError> {
        let numbering = self.stream.as_ref().map(|stream| stream.numbering()).transpose()?;
        self.change(&mut |mut piece| {
            if let Some(numbering) = &numbering {
                piece.set_whole(piece.history.totals(), Some(numbering));
            }
            change(&mut piece);
            piece
        })
    }
}
