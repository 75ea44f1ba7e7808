//! Google's trace of 2011 (clusterdata-2011-2, format v2.1): one Borg cell over 29 days.
//!
//! In: a folder with the original tables `machine_events` and `task_events`, gzip or plain, in any
//! number of parts. Out: the cell as it stood at time 0 ("before the trace"), and the doctor's
//! findings in *all* rows. [`event`] reads rows as typed events, [`stream`] puts them in order,
//! [`audit`] checks them, and [`time_zero`] folds them into a state.
//!
//! [`t0`] reads the same state from two files that were derived from the tables.
//!
//! Source: `ClusterData2011_2.md` of `google/cluster-data`. The traps of the data are described in
//! the README of the bundled files, in [`time_zero`] and in [`snapshot`].

mod audit;
pub(crate) mod event;
mod fields;
mod history;
mod kinship;
mod layout;
mod moment;
mod snapshot;
mod spool;
pub(crate) mod stored;
mod stream;
pub(crate) mod t0;
pub(crate) mod tables;
mod time_zero;
mod usage;
pub(crate) mod workload_file;

use std::ops::ControlFlow;
use std::sync::Arc;

use cell::Cell;
use traces_model::events::Event;
use traces_model::keys::TimeUs;
use traces_model::kinship::Kinship;

pub(crate) use self::history::Builder;
pub use self::spool::Spool;
pub(crate) use self::spool::Spooled;
use self::stream::Each;
pub(crate) use self::tables::Tables;
use self::tables::{JOB_EVENTS, TASK_EVENTS};
use self::time_zero::TimeZero;
pub(crate) use self::usage::INCOMPLETE as INCOMPLETE_USAGE;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{History, HistoryOptions, Outside};
use traces_model::place::Place;
use traces_tables::input::InputHash;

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
        return Err(TraceError::Unreadable { file, problem: problem.to_owned() });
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

/// Reads the history with parents, whatever the options say. Also returns the recorded arrivals and kills of children.
pub(crate) fn history(
    source: &str,
    tables: &Tables,
    options: HistoryOptions,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<(History, Vec<Outside>), TraceError> {
    let until = options.until_us;
    let mut builder = Builder::new(kinship(tables, until, examiner, hash)?);
    let mut end = 0;
    follow(tables, examiner, hash, &mut |event, _| {
        match event {
            Event::Machine(event) if event.time <= until => builder.machine(event),
            Event::Task(event) if event.time <= until => {
                end = event.time;
                builder.task(&event);
            }
            Event::Machine(_) | Event::Task(_) => {
                end = until;
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let usage = match &tables.task_usage {
        Some(parts) if options.reads_usage => Some(usage::read(parts, until, examiner, hash)?),
        Some(_) | None => None,
    };
    let gangs = tables.header.as_ref().is_some_and(|it| it.gangs && !it.is_mixed);
    let (mut history, of_children) = builder.finish_with_children(source, end);
    history.usage = usage.map(Arc::new);
    history.gangs = gangs;
    Ok((history, of_children))
}

#[cfg(test)]
mod tests;
