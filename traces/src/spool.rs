//! The released way to read a long trace of Google's in windows, as an adapter of a [`Stream`].

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::events::BEGIN_US;
use traces_model::history::pieces::{Group, Piece};
use traces_model::history::{History, HistoryOptions, TaskNumber};
use traces_model::keys::{TimeUs, small};
use warnings::Note;

use crate::over_time::read_recording;
use crate::reading::MachineForm;
use crate::source::Source;
use crate::stream::{Holding, Recording, Sizes, Stream};

const WINDOW_US: TimeUs = 2 * 3_600_000_000;

/// A long trace on disk.
#[derive(Debug)]
pub struct Spool {
    stream: Arc<Stream>,
}

/// Reads a `google-2011:DIR` of more than a day into temporary files. Returns these with the history of the first window,
/// which has the report on the whole; `None` for any other trace, which [`history()`](crate::history()) reads.
///
/// # Errors
/// As [`history()`](crate::history()).
pub fn spool(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<Option<(Spool, History)>, TraceError> {
    let source = Source::new(source);
    if source.format != "google-2011" || !crate::traits::source_has_rows(&source) {
        return Ok(None);
    }
    let name = source.name.clone();
    let holding = Holding::Streamed(Sizes { whole_task_count: 0, ..Sizes::USUAL });
    let Recording { mut history, stream } =
        read_recording(source, options, of, MachineForm::Complete, holding)?;
    let Some(stream) = stream.filter(|_| history.usage.is_none()) else { return Ok(None) };
    history.clear_jobs();
    history.set_whole(None);
    history.examine(|examiner| examiner.tell(&name, Note::Stretches));
    let spool = Spool { stream };
    spool.append(&mut history, 0, BEGIN_US + WINDOW_US)?;
    Ok(Some((spool, history)))
}

impl Spool {
    /// Returns the time at which the window ends that goes on after a time.
    #[must_use]
    pub fn window_end_us(&self, now_us: TimeUs) -> TimeUs {
        BEGIN_US + ((now_us - BEGIN_US) / WINDOW_US + 1) * WINDOW_US
    }

    /// Makes a history that has been replayed to the end of a window ready for the next. Families stay if they have one
    /// of the `alive` tasks or a later event. Returns the new number of each task.
    ///
    /// # Errors
    /// If a temporary file cannot be read.
    pub fn go_on(
        &self,
        history: &mut History,
        now_us: TimeUs,
        alive: impl Iterator<Item = TaskNumber>,
    ) -> io::Result<Vec<Option<TaskNumber>>> {
        history.outside.retain(|event| event.time_us > now_us);
        let group_of = traces_model::history::pieces::groups(history);
        let later = history.outside.iter().filter_map(|event| event.what.task());
        let goes_on: BTreeSet<TaskNumber> =
            alive.chain(later).map(|task| group_of[task as usize]).collect();
        let is_kept: Vec<bool> = group_of.iter().map(|group| goes_on.contains(group)).collect();
        let numbers = history.retain_tasks(&is_kept);
        self.append(history, now_us + 1, self.window_end_us(now_us)).map_err(io::Error::other)?;
        Ok(numbers)
    }

    /// Adds the groups that begin in a span of time after the jobs of a history.
    fn append(
        &self,
        history: &mut History,
        first_us: TimeUs,
        last_us: TimeUs,
    ) -> Result<(), TraceError> {
        let is_due = |group: &Result<Group, _>| {
            group.as_ref().is_ok_and(|group| group.first_us() <= last_us) || group.is_err()
        };
        let due: Vec<Group> =
            self.stream.groups_from(first_us).take_while(is_due).collect::<Result<_, _>>()?;
        let mut frame = history.clone();
        frame.clear_jobs();

        let mut next = Piece::of_groups(frame.clone(), &due).unfolded();
        next.folds
            .iter_mut()
            .for_each(|fold| fold.place += u64::from(small(history.cell.jobs.len())));
        let mut groups = Piece::of(history.clone()).into_groups();
        groups.extend(next.into_groups());
        *history = Piece::of_groups(frame, &groups).history;
        history.decisions = Arc::default();
        Ok(())
    }
}
