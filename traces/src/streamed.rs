//! Google's tables as a stream of events, which the cache keeps as a file.

use std::io::ErrorKind;
use std::ops::ControlFlow;

use traces_model::doctor::{Doctor, ReadOptions};
use traces_model::error::TraceError;
use traces_model::events::Event;
use traces_model::examiner::Examiner;
use traces_model::keys::TimeUs;
use traces_model::kinship::Kinship;
use traces_tables::input::{InputHash, unreadable};

use crate::cache::{Cache, Files};
use crate::formats;
use crate::google_2011::stored::{self, EventWriter};
use crate::google_2011::{self, Tables};
use crate::source::Source;
use crate::traits::has_rows;

/// What a stream of events leaves.
#[derive(Debug)]
pub struct Followed {
    /// How the jobs are related.
    pub kinship: Kinship,
    /// Report on what is odd about the trace.
    pub doctor: Doctor,
    /// Whether there are later events.
    pub is_cut: bool,
}

/// Reads the trace that `source` names as a stream of events in the order of time, and passes those up to `until_us` to
/// `each`. Memory does not grow with the number of events. In a trace without a table of jobs, no jobs are related.
///
/// # Errors
/// As [`load`](crate::load()), and if the trace has no events.
pub fn follow(
    source: &str,
    options: ReadOptions,
    until_us: TimeUs,
    each: &mut dyn FnMut(&Event),
) -> Result<Followed, TraceError> {
    let source = &Source::new(source);
    let (cache, variant) = (Cache::of(source, options)?, format!("events {until_us}"));
    let followed = |(kinship, doctor, is_cut)| Followed { kinship, doctor, is_cut };
    if let Some((value, files)) = cache.get_with_files(&variant) {
        let repeated = stored::repeat(files.open(0), each);
        repeated.map_err(|error| unreadable(&std::env::temp_dir(), &error))?;
        return Ok(followed(value));
    }
    // An entry of its own notes that the events are too many, so that they are not written in vain again.
    let too_many = |room| format!("{variant} beyond {room}");
    let room = cache.size_max().filter(|&room| cache.get::<()>(&too_many(room)).is_none());
    let mut failure = None;
    let parse = || {
        let (mut examiner, mut hash) = (Examiner::new(options), InputHash::default());
        let tables = events_of(source, &mut examiner)?;
        let kinship = google_2011::kinship(&tables, until_us, &mut examiner, &mut hash)?;
        let (mut files, mut is_cut) = (Files::default(), false);
        let mut writer = room.and_then(|room| EventWriter::new(room).ok());
        google_2011::follow(&tables, &mut examiner, &mut hash, &mut |event, _| {
            is_cut = event.time() > until_us;
            if is_cut {
                return Ok(ControlFlow::Break(()));
            }
            each(&event);
            if let Some(Err(error)) = writer.as_mut().map(|it| it.add(event)) {
                (writer, failure) = (None, Some(error.kind()));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        if let Some(writer) = writer {
            failure = writer.finish().and_then(|file| files.push(file)).err().map(|it| it.kind());
        }
        Ok(((kinship, examiner.finish(), is_cut), files))
    };
    let (value, _) =
        cache.fill_with_files(parse, |_, files| (files.count() > 0).then(|| variant.clone()))?;
    if let Some(room) = room.filter(|_| failure == Some(ErrorKind::FileTooLarge)) {
        cache.fill(|| Ok(()), |()| too_many(room))?;
    }
    Ok(followed(value))
}

/// Returns the tables of a trace that says where its tasks ran.
fn events_of(named: &Source, examiner: &mut Examiner) -> Result<Tables, TraceError> {
    if !has_rows(named) {
        return Err(named.error(
            "it does not say where its tasks ran; these do: `google-2011-4h`, which is bundled, and \
             `google-2011:DIR`",
        ));
    }
    formats::of(named)?;
    Tables::of(named, examiner)
}
