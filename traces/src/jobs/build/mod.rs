//! Makes a history of machines and the rows of jobs.
//!
//! The steps are modules, in this order: `resources`, `shapes`, `dependencies`, `selection`, `log` and `tasks`.

mod dependencies;
mod log;
mod resources;
mod selection;
mod shapes;
mod tasks;

use std::ops::Range;

use cell::Machine;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::History;
use traces_model::submissions::Submissions;
use traces_tables::progress::{Step, Total};
use warnings::Note;

use self::dependencies::Dependencies;
use self::selection::Selection;
use self::shapes::Shapes;
use self::tasks::{Maker, Table};
use super::read::Jobs;
use crate::format::{Parents, Reader};
use crate::memory::{Held, Need};

pub(super) const DAY_US: u64 = 86_400_000_000;

/// Times from this on are dates: it is in 1985, and no trace lasts fifteen years.
pub(crate) const DATE_US_MIN: u64 = 500_000_000_000_000;

/// Builds the history, and gives the reader the stream of a long one. The id of a job in it is its position among the rows, from 1.
pub(crate) fn build(
    reader: &mut Reader<'_>,
    mut machines: Vec<Machine>,
    mut jobs: Jobs,
) -> Result<History, TraceError> {
    Need::of_new(jobs.rows.len() as u64, Held::Rows).check(&reader.source.given)?;
    let has = resources::compare(reader, &mut machines, &jobs)?;
    let origin_us = set_clock(&jobs, &mut reader.examiner);
    let shapes = Shapes::of(reader, &mut machines, &mut jobs, has)?;

    let mut dependencies = Dependencies::of(&jobs, &mut reader.examiner)?;
    if dependencies.is_empty() {
        reader.parents = Parents::None;
    }
    if !reader.options.follows_parents {
        dependencies = Dependencies::default();
    }

    let mut submissions = Submissions::new(reader.options);
    submissions.set_machines(machines);
    let earliest_us = dependencies.earliest_us(&jobs, origin_us);
    let Selection { mut kept, task_count, largest_count, has_gangs, is_elastic } =
        selection::select(&jobs, &shapes, &earliest_us, &mut submissions, reader)?;
    drop(earliest_us);
    jobs.rows.check()?;
    // The scheduler looks up the bounds of an elastic job by the positions of its tasks, which a specimen lacks.
    let mut writer =
        reader.writer_if(task_count > reader.holding.sizes().whole_task_count && !is_elastic);
    if writer.is_none() {
        Need::of_new(task_count, reader.holding.held()).check(&reader.source.given)?;
    }

    let leaders = tasks::leaders(&jobs);
    let mut groups = tasks::group(&jobs, &mut kept, &leaders);
    let log = log::of(&jobs, &kept, &leaders, &dependencies, origin_us, &mut reader.examiner);
    let place_stride = if has_gangs { largest_count } else { 1 };
    let table = Table { shapes, dependencies, leaders, origin_us, has_gangs, log, place_stride };
    let mut maker = Maker::new(&mut jobs, &table, submissions);
    let rows_of = |group: &Range<u32>| &kept[group.start as usize..group.end as usize];

    if let Some(writer) = &mut writer {
        let roots = table.dependencies.roots(&table.leaders);
        let root_of = |group: &Range<u32>| roots[rows_of(group)[0] as usize];
        groups.sort_unstable_by_key(|group| (root_of(group), group.start));
        let step = Step::begin("storing the jobs", Total::Known(groups.len() as u64));
        for related in groups.chunk_by(|a, b| root_of(a) == root_of(b)) {
            step.add(related.len() as u64);
            related
                .iter()
                .try_for_each(|group| maker.add_job(&jobs, rows_of(group), group.start))?;
            if writer.is_complete(maker.fold_count()) {
                writer.add(maker.take_piece())?;
            }
        }
        writer.add(maker.take_piece())?;
    } else {
        groups.iter().try_for_each(|group| maker.add_job(&jobs, rows_of(group), group.start))?;
    }
    reader.stream = writer;
    maker.finish(reader, &jobs)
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
