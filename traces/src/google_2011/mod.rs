//! Google's trace of 2011 (clusterdata-2011-2, format v2.1): one Borg cell over 29 days.
//!
//! In: a folder with the original tables `machine_events` and `task_events`, gzip or plain, in any
//! number of parts. Out: the cell as it stood at time 0 ("before the trace"), and the doctor's
//! findings in *all* rows. `event` reads rows as typed events, `stream` puts them in order,
//! `audit` checks them, and `time_zero` folds them into a state.
//!
//! [`history`](mod@history) folds them into a history, and `long` does that piece by piece. `assembly` chooses
//! between the two.
//!
//! `t0` reads the same state from two files that were derived from the tables.
//!
//! Source: `ClusterData2011_2.md` of `google/cluster-data`. The traps of the data are described in
//! the README of the bundled files, in `time_zero` and in `snapshot`.

mod assembly;
mod audit;
pub(crate) mod event;
mod fields;
pub mod history;
mod kinship;
mod layout;
mod long;
mod moment;
mod snapshot;
pub(crate) mod stored;
mod stream;
pub(crate) mod t0;
pub(crate) mod tables;
mod time_zero;
mod usage;
mod usual_work;
pub(crate) mod workload_file;

use std::ops::ControlFlow;

use cell::Cell;
use traces_model::events::{BEGIN_US, Event};
use traces_model::keys::TimeUs;
use traces_model::kinship::Kinship;

pub(crate) use self::assembly::{Assembled, Assembly};
use self::stream::Each;
pub(crate) use self::tables::Tables;
use self::tables::{JOB_EVENTS, TASK_EVENTS};
use self::time_zero::TimeZero;
pub(crate) use self::usage::INCOMPLETE as INCOMPLETE_USAGE;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{History, HistoryOptions};
use traces_model::place::Place;
use traces_tables::input::InputHash;

use crate::format::{Parents, Reader};

/// Reads the cell at time 0.
pub(crate) fn read(
    tables: &Tables,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    let mut time_zero = TimeZero::default();
    follow(tables, examiner, hash, &mut |event, examiner| {
        match event {
            Event::Machine(event) => time_zero.apply_machine(&event),
            Event::Task(event) => {
                let applied = time_zero.apply_task(event);
                examiner.skip_if_lenient(applied)?;
            }
        }
        Ok(ControlFlow::Continue(()))
    })?;
    time_zero.cell(examiner)
}

/// Passes all events of the tables to `each`, in the order of time, until it wants no more.
///
/// # Errors
/// If the tables cannot be read, or have no events at time 0: the other events mean little without
/// the state from which they begin.
pub(crate) fn follow(
    tables: &Tables,
    examiner: &mut Examiner,
    hash: &mut InputHash,
    each: &mut Each<'_>,
) -> Result<(), TraceError> {
    let mut has_beginning = false;
    let last_time = stream::follow(tables, examiner, hash, &mut |mut event, examiner| {
        match (&tables.header, &mut event) {
            (Some(header), Event::Machine(event)) => header.scale.apply(&mut event.capacity),
            (Some(header), Event::Task(event)) => header.scale.apply(&mut event.request),
            (None, _) => {}
        }
        has_beginning |= matches!(&event, Event::Task(event) if event.time == 0);
        each(event, examiner)
    })?;
    // A trace whose cell begins empty has nothing at time 0, but no task ends that never began.
    if !has_beginning && last_time > 0 && examiner.has_found(FindingKind::OrphanTask) {
        let problem = "all events come after time 0: add the first part of the table \
            (part-00000-of-00500.csv.gz), which has the tasks of time 0";
        let file = format!("{}/{TASK_EVENTS}", tables.label);
        return Err(TraceError::Unreadable { file, problem: problem.into() });
    }
    Ok(())
}

/// Reads how the jobs are related up to a time.
pub(crate) fn kinship(
    tables: &Tables,
    until: TimeUs,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Kinship, TraceError> {
    if let Some(parts) = &tables.job_events {
        return kinship::read(parts, until, examiner, hash);
    }
    let place = Place { file: tables.label.as_str().into(), line: 1 };
    examiner.note(FindingKind::MissingTable, &place, || {
        format!("`{JOB_EVENTS}`: jobs that end others are not recognised")
    });
    Ok(Kinship::default())
}

/// Reads the history. That of short tables has parents, whatever the options say.
pub(crate) fn history(reader: &mut Reader<'_>, tables: &Tables) -> Result<History, TraceError> {
    let HistoryOptions { until_us, follows_parents, reads_usage, .. } = reader.options;
    let is_long = |us: TimeUs| us.saturating_sub(BEGIN_US) > reader.holding.sizes().whole_us;
    let may_stream = !reader.holding.is_whole() && reader.source.path.is_some();
    let writer = reader.writer_if(may_stream && is_long(until_us) && is_long(tables.last_us()));

    let is_streamed = writer.is_some();

    let Reader { source, examiner, hash, parents, holding, .. } = reader;
    let kinship = kinship(tables, until_us, examiner, hash)?;
    let mut assembly = Assembly::new(&source.given, *holding, writer, kinship, std::iter::empty());
    let end_us = follow_to(tables, until_us, examiner, hash, &mut |event| match event {
        Event::Machine(event) => {
            assembly.machine(event);
            Ok(())
        }
        Event::Task(event) => assembly.task(event, None),
    })?;
    let usage_parts = tables.task_usage.as_ref().filter(|_| reads_usage);
    if let Some(parts) = usage_parts {
        usage::read(parts, until_us, examiner, hash, &mut |window, row| {
            assembly.usage(window, row)
        })?;
    }

    let Assembled { history, stream } = assembly.finish(usage_parts.is_some(), &mut |builder| {
        let (mut history, of_children) = builder.finish_with_children(&source.given, end_us);
        if !is_streamed {
            *parents = Parents::Followed(of_children);
        } else if !follows_parents {
            history.forget_parents(of_children);
        }
        history.gangs = tables.header.as_ref().is_some_and(|it| it.gangs && !it.is_mixed);
        history
    })?;
    reader.is_long |= history.end_us - BEGIN_US > reader.holding.sizes().whole_us;
    reader.stream = stream;
    Ok(history)
}

/// Passes the events up to a time to `each`. Returns the end of what was read: that time, or the last event of a task.
fn follow_to(
    tables: &Tables,
    until_us: TimeUs,
    examiner: &mut Examiner,
    hash: &mut InputHash,
    each: &mut dyn FnMut(Event) -> Result<(), TraceError>,
) -> Result<TimeUs, TraceError> {
    let mut end_us = 0;
    follow(tables, examiner, hash, &mut |event, _| {
        if event.time() > until_us {
            end_us = until_us;
            return Ok(ControlFlow::Break(()));
        }
        if let Event::Task(event) = &event {
            end_us = event.time;
        }
        each(event).map(ControlFlow::Continue)
    })?;
    Ok(end_us)
}
