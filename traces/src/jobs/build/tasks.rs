//! Makes the jobs of the cell, and the lives of their tasks, from the rows that are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cell::{Band, DomainKind, Job, Spread, Task, UserId};
use traces_model::error::TraceError;
use traces_model::history::{Arrival, BatchLog, History, ServiceRow};
use traces_model::keys::small;
use traces_model::scale::priority_of;
use traces_model::submissions::{Run, Submission, Submissions, job_of_alike};
use traces_model::usage::curves::TaskRange;

use super::shapes::{Shapes, is_gang};
use crate::jobs::extra_columns::ExtraRows;
use crate::jobs::read::{JobRow, Jobs};
use crate::jobs::span::{self, Part};
use crate::machines::Room;

/// Returns for each row the position of the row that gives it its place and its id: the first row of its service, or itself.
pub(super) fn leaders(jobs: &Jobs) -> Vec<usize> {
    let mut first_of = vec![None; jobs.services.all.len()];
    let leader = |(position, job): (usize, &JobRow)| match job.service as usize {
        0 => position,
        service => *first_of[service].get_or_insert(position),
    };
    jobs.rows.iter().enumerate().map(leader).collect()
}

/// Orders the kept rows, and returns the ranges of them that become one job of the cell each.
///
/// Tasks with other rules or another priority are another job of the cell, with the same id.
pub(super) fn group(jobs: &Jobs, kept: &mut [usize], leaders: &[usize]) -> Vec<Range<usize>> {
    let rules = |position: usize| {
        let job = &jobs.rows[position];
        (
            leaders[position],
            (job.partition, job.features, &job.gpu_type),
            job.per_machine,
            job.priority,
            job.milli_gpu > 0 && !job.is_component,
        )
    };
    if jobs.services.all.len() > 1 {
        kept.sort_by_key(|&position| rules(position));
    }

    let mut end = 0;
    let groups = kept.chunk_by(|&a, &b| leaders[a] == leaders[b] && rules(a) == rules(b));
    groups
        .map(|rows| {
            end += rows.len();
            end - rows.len()..end
        })
        .collect()
}

/// The jobs that have been made so far.
pub(super) struct Maker<'a> {
    shapes: &'a Shapes,
    origin_us: u64,
    has_gangs: bool,
    submissions: Submissions,
    /// A job without tasks or rules.
    plain: Job,
    requested_us: Vec<(u64, u64)>,
    services: BTreeSet<u64>,
    service_rows: Vec<ServiceRow>,
    extra_columns: ExtraRows,
}

impl<'a> Maker<'a> {
    /// Begins without jobs, and takes the users and the extra columns out of the table.
    pub(super) fn new(
        jobs: &mut Jobs,
        shapes: &'a Shapes,
        mut submissions: Submissions,
        origin_us: u64,
        has_gangs: bool,
    ) -> Self {
        submissions.cell.users = std::mem::take(&mut jobs.users.all).into();
        Self {
            shapes,
            origin_us,
            has_gangs,
            submissions,
            plain: job_of_alike(
                String::new(),
                UserId(0),
                priority_of(Band::Free),
                0,
                Default::default(),
            ),
            requested_us: Vec::new(),
            services: BTreeSet::new(),
            service_rows: Vec::new(),
            extra_columns: std::mem::take(&mut jobs.extra_columns),
        }
    }

    /// Adds the job of one [group] of rows, whose id is `number`.
    pub(super) fn add_job(
        &mut self,
        jobs: &mut Jobs,
        rows: &[usize],
        number: u64,
    ) -> Result<(), TraceError> {
        let name = match jobs.rows[rows[0]].service as usize {
            0 => std::mem::take(&mut jobs.rows[rows[0]].name),
            service => jobs.services.all[service].clone(),
        };
        let first = &jobs.rows[rows[0]];
        self.requested_us.extend(first.requested.map(|us| (number, us)));

        let mut tasks = Vec::new();
        let mut is_one = !self.has_gangs;
        for row in rows.iter().map(|&position| &jobs.rows[position]) {
            let part_count = self.add_tasks(row, number, jobs.has_ids, &mut tasks);
            is_one |= is_gang(row, part_count) && rows.len() == 1 || row.is_component;
        }

        let max_per_domain = Some(first.per_machine).filter(|&most| most > 0);
        let job = Job {
            name,
            user: UserId(first.user),
            priority: first.priority,
            constraints: self.room(first).constraints.clone(),
            different_machines: first.nodes > 1 && !first.is_component,
            spread: max_per_domain.map_or(Vec::new(), |_| {
                vec![Spread { domain: DomainKind::Machine, max_per_domain }]
            }),
            ..self.plain.clone()
        };
        if is_one || tasks.len() == 1 {
            self.submissions.push_job(Job { tasks: tasks.into(), ..job });
            return Ok(());
        }
        if first.per_machine > 0 {
            let problem =
                "it cannot hold for independent tasks beside gangs: add --columns gang=false";
            return Err(jobs.place(first).field("per-machine", problem));
        }
        // Beside gangs, the scheduler takes every job for one. So independent tasks become a job each.
        for task in tasks {
            self.submissions.push_job(Job { tasks: vec![task].into(), ..job.clone() });
        }
        Ok(())
    }

    /// Makes the history, whose `log` gets the services and the extra columns.
    pub(super) fn finish(
        self,
        source: &str,
        jobs: &Jobs,
        log: BatchLog,
    ) -> Result<History, TraceError> {
        let mut history = self.submissions.finish(source)?;
        history.gangs = self.has_gangs;
        history.requested_us = BTreeMap::from_iter(self.requested_us).into();
        history.log = log;
        history.log.services = self.services.into();
        history.log.service_rows = self.service_rows.into();
        history.log.extra_columns = self.extra_columns.finish(&jobs.rows, self.origin_us).into();
        Ok(history)
    }

    fn room(&self, row: &JobRow) -> &'a Room {
        self.shapes.rooms.get(row).expect("only rows with a room are kept")
    }

    /// Adds the tasks of a row to those of its job, and returns the number of parts into which the row is divided.
    fn add_tasks(
        &mut self,
        row: &JobRow,
        number: u64,
        has_ids: bool,
        tasks: &mut Vec<Task>,
    ) -> u64 {
        let parts = self.shapes.divide(row, self.room(row)).parts;
        let part_count = Part::count_all(&parts);
        let count_before = tasks.len();
        tasks.reserve_exact(usize::try_from(part_count * u64::from(row.tasks)).unwrap_or(0));
        for Part { count, each } in parts {
            let limit = span::limit(each, self.shapes.has.ram && row.ram.is_some());
            for _ in 0..count * u64::from(row.tasks) {
                tasks.push(Task::new(small(tasks.len()), limit));
            }
        }

        let count = tasks.len() - count_before;
        let first_task = self.submissions.add_tasks(
            count,
            row.priority,
            submission(row, number, self.origin_us),
        );
        if count > 0 {
            let first = self.submissions.key(first_task);
            self.extra_columns.set_first_task(row, first);
            if row.service > 0 && !row.is_component {
                self.services.insert(number);
                let tasks = TaskRange { first, count: small(count) };
                self.service_rows
                    .extend(has_ids.then(|| ServiceRow { id: row.name.clone(), tasks }));
            }
        }

        if let Some([_, most]) = row.bounds {
            let limit = tasks[0].limit;
            tasks.extend((row.tasks..most).map(|index| Task::new(index, limit)));
            self.submissions.add_spare_tasks(most - row.tasks);
        }
        part_count
    }
}

fn submission(job: &JobRow, number: u64, origin_us: u64) -> Submission {
    let at_us = job.submit.unwrap_or_default() - origin_us;
    let end_us = job.end.map(|us| us.saturating_sub(origin_us));
    Submission {
        number,
        at_us,
        arrival: Arrival::FromOutside,
        run: job.run(),
        killed_us: end_us.filter(|_| matches!(job.run(), Run::Never | Run::Endless)),
        last_us: end_us.unwrap_or(0).max(at_us + job.duration.unwrap_or(0)),
    }
}
