//! Makes a history of machines and the rows of jobs.
//!
//! The steps are modules, in this order: `resources`, `shapes`, `dependencies`, `selection`, `log` and `tasks`.

mod dependencies;
mod log;
mod resources;
mod selection;
mod shapes;
mod tasks;

use cell::Machine;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::History;
use traces_model::submissions::Submissions;
use warnings::Note;

use self::selection::Selection;
use self::shapes::Shapes;
use self::tasks::Maker;
use super::read::Jobs;
use crate::format::{Parents, Reader};

pub(super) const DAY_US: u64 = 86_400_000_000;

/// Times from this on are dates: it is in 1985, and no trace lasts fifteen years.
pub(crate) const DATE_US_MIN: u64 = 500_000_000_000_000;

/// Builds the history. The id of a job in it is its position among the rows, from 1.
pub(crate) fn build(
    reader: &mut Reader<'_>,
    mut machines: Vec<Machine>,
    mut jobs: Jobs,
) -> Result<History, TraceError> {
    let has = resources::compare(reader, &mut machines, &jobs)?;
    let origin_us = set_clock(&jobs, &mut reader.examiner);
    let shapes = Shapes::of(reader, &mut machines, &mut jobs, has)?;

    let mut dependencies = dependencies::of(&jobs, &mut reader.examiner)?;
    if dependencies.is_empty() {
        reader.parents = Parents::None;
    }
    if !reader.options.follows_parents {
        dependencies.clear();
    }

    let mut submissions = Submissions::new(reader.options);
    submissions.set_machines(machines);
    let earliest_us = dependencies::earliest_us(&jobs, &dependencies, origin_us);
    let Selection { mut kept, task_count, has_gangs } =
        selection::select(&jobs, &shapes, &earliest_us, &mut submissions, &mut reader.examiner)?;
    drop(earliest_us);
    submissions.reserve(task_count).map_err(|problem| reader.source.error(problem))?;

    let leaders = tasks::leaders(&jobs);
    let id = |row: usize| leaders[row] as u64 + 1;
    let groups = tasks::group(&jobs, &mut kept, &leaders);
    let log = log::of(&jobs, &kept, &leaders, &dependencies, origin_us, &mut reader.examiner);
    let mut maker = Maker::new(&mut jobs, &shapes, submissions, origin_us, has_gangs);
    for rows in groups.into_iter().map(|group| &kept[group]) {
        maker.add_job(&mut jobs, rows, id(rows[0]))?;
    }
    let mut history = maker.finish(&reader.source.given, &jobs, log)?;

    let by_ids = |(row, before): (usize, Vec<usize>)| {
        (id(row), before.into_iter().map(id).filter(|&other| other != id(row)).collect())
    };
    history.dependencies = dependencies.into_iter().map(by_ids).collect();
    if !history.dependencies.is_empty() {
        history.end_us = history.end_us.max(history.last_end_us()).min(reader.options.until_us);
    }
    Ok(history)
}

/// Returns the time from which the trace's clock counts: the midnight before the first job, if the times are dates.
pub(crate) fn origin_us(jobs: &Jobs) -> u64 {
    let first_us = jobs.rows.iter().filter_map(|job| job.submit).min().unwrap_or(0);
    if first_us < DATE_US_MIN { 0 } else { first_us - first_us % DAY_US }
}

fn set_clock(jobs: &Jobs, examiner: &mut Examiner) -> u64 {
    let origin_us = origin_us(jobs);
    let origin =
        i64::try_from(origin_us).ok().and_then(|us| jiff::Timestamp::from_microsecond(us).ok());
    if let Some(origin) = origin.filter(|_| origin_us > 0) {
        examiner.tell(&jobs.file, Note::Clock { date: origin.strftime("%Y-%m-%d").to_string() });
    }
    origin_us
}
