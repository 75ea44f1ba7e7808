//! Work whose jobs are on disk: its stretches, and the changes that go through all its jobs.

use std::collections::BTreeSet;

use cell::TaskId;
use replay::engine::stretches::KnownStretch;
use replay::{Paused, Stretch, Stretches};
use scheduler::state::services::{HISTORY_HOURS, HOUR_S};
use traces::TraceError;
use traces::history::History;
use traces::history::{LargeRequest, Piece};
use traces::input::TableOptions;
use traces::memory::{Cause, Held, Need, REPLAY_BYTES_A_TASK};
use traces::progress::{Step, Total};
use traces::stream::{Recording, Sizes, Stream, Stretcher};
use traces::usage::table::read_usage;
use warnings::Problem;

use super::{PAUSE_EVERY_US, Work};

/// How far back a built-in policy reads usage: its hours, and the one that has begun.
const PAST_USAGE_US: u64 = (HISTORY_HOURS as u64 + 1) * HOUR_S * 1_000_000;

/// Returns a number that orders a task's job among those of all pieces.
type PlaceOf<'a> = &'a dyn Fn(TaskId) -> u64;

pub(super) type CountOf<'a> = &'a dyn Fn(usize) -> u32;

const READABLE: &str = "this process has written the temporary files";

impl Work {
    /// Whether the jobs are on disk. `recording` then has only a specimen of each kind of job.
    #[must_use]
    pub const fn is_streamed(&self) -> bool {
        self.stream.is_some()
    }

    /// Returns the number of tasks in the trace's own table of usage, if the work has that table.
    pub(crate) fn usage_task_count(&self) -> Option<usize> {
        let usage = self.recording.usage.as_ref().filter(|usage| !usage.has_curves())?;
        Some(
            self.stream
                .as_ref()
                .and_then(|stream| stream.usage_task_count())
                .unwrap_or(usage.task_count()),
        )
    }

    /// Checks that the memory holds so many replays at a time.
    pub fn check_memory(&self, replay_count: usize) -> Result<(), TraceError> {
        let need = match &self.stream {
            Some(stream) => Need::of_new(stream.most_alive_count(), Held::Alive),
            None => Need {
                bytes_a_task: REPLAY_BYTES_A_TASK,
                ..Need::of_new(self.recording.lives.len() as u64, Held::Whole(None))
            },
        };
        Need { replay_count: replay_count as u64, ..need }.check(&self.recording.source)
    }

    /// Reads all jobs into memory, which this option or policy needs.
    pub(crate) fn hold_whole(&mut self, cause: Cause<'_>) -> Result<(), TraceError> {
        if let Some(stream) = self.stream.take() {
            self.recording = stream.whole(&self.recording, Some(cause))?;
        }
        Ok(())
    }

    /// Visits all tasks: in one history, or in one for each piece.
    pub(crate) fn each_history(&self, visit: &mut dyn FnMut(&History)) {
        self.each_placed(&mut |history, _| visit(history));
    }

    /// Does the same, and tells where the jobs stand in the whole.
    pub(crate) fn each_placed(&self, visit: &mut dyn FnMut(&History, PlaceOf<'_>)) {
        if !self.is_streamed() {
            return visit(&self.recording, &|task| task.job.0.into());
        }
        self.each_piece(&mut |piece| {
            let Piece { history, folds, .. } = piece.unfolded();
            visit(&history, &|task| folds[history.number(task) as usize].place);
        });
    }

    /// Visits all tasks without unfolding large jobs, and tells for how many tasks the one with a number stands.
    pub(crate) fn each_folded(&self, visit: &mut dyn FnMut(&History, CountOf<'_>)) {
        if !self.is_streamed() {
            return visit(&self.recording, &|_| 1);
        }
        self.each_piece(&mut |piece| visit(&piece.history, &|number| piece.folds[number].count));
    }

    /// Visits the jobs on disk, in folded pieces by the times at which they begin.
    pub(super) fn each_piece(&self, visit: &mut dyn FnMut(Piece)) {
        let Some(stream) = &self.stream else { return };
        let visited = stream.each_piece(&self.recording, &mut |piece| {
            visit(piece);
            Ok(())
        });
        visited.expect(READABLE);
    }

    /// Replaces the usage by a table of curves, which stays on disk if it is long.
    pub(crate) fn read_usage(
        &mut self,
        paths: &[String],
        options: &TableOptions,
        sizes: Sizes,
    ) -> Result<(), TraceError> {
        read_usage(paths, &mut self.recording, self.stream.as_deref(), options, sizes)
    }

    /// Lets each stretch have what this policy may read.
    pub(crate) fn expect_policy(&mut self, policy: &scheduler::Policy) {
        self.has_hooks = policy.hooks().is_some();
        self.reads_past_usage = policy.abilities().reads_services;
    }

    /// Applies a change that neither adds nor drops tasks, and that treats equal tasks of a job alike.
    pub(crate) fn change_history(
        &mut self,
        change: &mut dyn FnMut(&mut History),
    ) -> Result<(), TraceError> {
        if self.stream.is_none() {
            change(&mut self.recording);
            return Ok(());
        }
        self.replace(|recording| {
            recording.change(&mut |mut piece| {
                change(&mut piece.history);
                piece
            })
        })
    }

    /// Applies a change that draws by the numbers of tasks.
    pub(crate) fn change_numbered(
        &mut self,
        change: &mut dyn FnMut(&mut Piece),
    ) -> Result<(), TraceError> {
        self.replace(|recording| recording.change_numbered(change))
    }

    fn replace(
        &mut self,
        change: impl FnOnce(Recording) -> Result<Recording, TraceError>,
    ) -> Result<(), TraceError> {
        let history =
            std::mem::replace(&mut self.recording, History::new("", cell::Cell::default()));
        let Recording { history, stream } =
            change(Recording { history, stream: self.stream.take() })?;
        (self.recording, self.stream) = (history, stream);
        Ok(())
    }
}

pub(super) struct Streamed<'a> {
    work: &'a Work,
    stream: &'a Stream,
    stretcher: Stretcher<'a>,
    pauses: bool,
    /// The end of what the stretcher has; `None` before its first stretch.
    until_us: Option<u64>,
    failure: Option<Problem>,
    /// Counts the simulated time.
    step: Step,
}

impl<'a> Streamed<'a> {
    pub(super) fn new(
        work: &'a Work,
        stream: &'a Stream,
        pauses: bool,
        paused: Option<&Paused>,
    ) -> Self {
        let mut stretcher = Stretcher::new(stream, &work.recording, work.scenario.drains);
        if work.reads_past_usage {
            // A hook may ask for all that a task has used since it started.
            stretcher.keep_past_usage(if work.has_hooks { u64::MAX } else { PAST_USAGE_US });
        }
        if work.scenario.is_recorded || work.has_hooks {
            stretcher.number_tasks().expect(READABLE);
        }
        if let Some(paused) = paused {
            let names: BTreeSet<u64> = paused.groups().iter().map(|&[name, _]| name).collect();
            stretcher.go_to(paused.now_us(), &names).expect(READABLE);
        }
        let (begin_us, end_us) = work.window_us();
        let step = Step::begin("replaying", Total::Known(end_us.saturating_sub(begin_us)));
        Self { work, stream, stretcher, pauses, until_us: None, failure: None, step }
    }
}

impl Stretches for Streamed<'_> {
    fn large_request(&self) -> Option<LargeRequest> {
        Some(self.stream.large_request())
    }

    fn groups(&self) -> Vec<[u64; 2]> {
        self.stretcher.names().map(|name| [name, 0]).collect()
    }

    fn next(&mut self, paused: Option<&mut Paused>) -> Option<Stretch<'_>> {
        self.next_known(paused).map(|known| known.stretch)
    }

    fn next_known(&mut self, paused: Option<&mut Paused>) -> Option<KnownStretch<'_>> {
        let History { begin_us, end_us, .. } = self.work.recording;
        let now_us = match &paused {
            Some(paused) => Some(paused.now_us()).filter(|&now_us| now_us < end_us)?,
            None => begin_us,
        };
        self.step.set(now_us - begin_us);
        if self.until_us.is_none_or(|until_us| until_us <= now_us) {
            let needed = paused.as_ref().map(|paused| paused.needed(self.stretcher.history()));
            match (self.stretcher.go_on(now_us, needed.into_iter().flatten()), paused) {
                (Ok(numbers), Some(paused)) => {
                    paused.renumber(|task| numbers.get(task as usize).copied().flatten())
                }
                (Ok(_), None) => {}
                (Err(error), _) => self.failure = Some(error.into()),
            }
        }

        let mut until_us = *self.until_us.insert(self.stretcher.until_us());
        if self.pauses {
            until_us = until_us
                .min(begin_us + ((now_us - begin_us) / PAUSE_EVERY_US + 1) * PAUSE_EVERY_US);
        }
        let stretch = Stretch { history: self.stretcher.history(), until_us };
        let has_all_arrivals = self.stretcher.next_us().is_none();
        Some(KnownStretch { stretch, has_all_arrivals, failure: self.failure.as_ref() })
    }
}
