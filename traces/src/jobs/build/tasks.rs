//! Makes the jobs of the cell, and the lives of their tasks, from the rows that are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cell::{Band, DomainKind, Job, Spread, Task, UserId};
use traces_model::error::TraceError;
use traces_model::history::pieces::{Piece, fold_sizes};
use traces_model::history::{Arrival, BatchLog, DividedRow, History, ServiceRow};
use traces_model::keys::small;
use traces_model::scale::priority_of;
use traces_model::submissions::{Run, Submission, Submissions, job_of_alike, push_folded};
use traces_model::usage::curves::TaskRange;
use warnings::problem;

use super::dependencies::Dependencies;
use super::shapes::{Shapes, is_gang};
use crate::format::Reader;
use crate::jobs::extra_columns::ExtraRows;
use crate::jobs::read::{JobRow, Jobs};
use crate::jobs::span::{self, Part};
use crate::machines::Room;

/// Returns for each row the position of the row that gives it its place and its id: the first row of its service, or itself.
pub(super) fn leaders(jobs: &Jobs) -> Vec<u32> {
    let mut leaders = Vec::from_iter(0..small(jobs.rows.len()));
    let mut first_of = vec![None; jobs.services.all.len()];
    if first_of.len() > 1 {
        for (leader, job) in
            leaders.iter_mut().zip(jobs.rows.iter()).filter(|(_, job)| job.service > 0)
        {
            *leader = *first_of[job.service as usize].get_or_insert(*leader);
        }
    }
    leaders
}

/// Orders the kept rows, and returns the ranges of them that become one job of the cell each.
///
/// Tasks with other rules or another priority are another job of the cell, with the same id.
pub(super) fn group(jobs: &Jobs, kept: &mut [u32], leaders: &[u32]) -> Vec<Range<u32>> {
    let leader = |position: u32| leaders[position as usize];
    let rules = |&position: &u32| {
        let job = jobs.rows.get(position as usize);
        (
            (job.partition, job.features, job.gpu_type.clone()),
            job.per_machine,
            job.priority,
            job.milli_gpu > 0 && !job.is_component,
        )
    };
    kept.sort_unstable_by_key(|&position| (leader(position), position));

    let (mut groups, mut end) = (Vec::with_capacity(kept.len()), 0);
    for of_leader in kept.chunk_by_mut(|&a, &b| leader(a) == leader(b)) {
        of_leader.sort_by_cached_key(rules);
        for rows in of_leader.chunk_by(|a, b| rules(a) == rules(b)) {
            groups.push(end..end + small(rows.len()));
            end += small(rows.len());
        }
    }
    groups
}

/// What is known of a table before its tasks are made.
pub(super) struct Table {
    pub(super) shapes: Shapes,
    pub(super) dependencies: Dependencies,
    pub(super) leaders: Vec<u32>,
    pub(super) origin_us: u64,
    pub(super) has_gangs: bool,
    pub(super) log: BatchLog,
    /// The most jobs of the cell that one row becomes.
    pub(super) place_stride: u64,
}

impl Table {
    /// Returns the id of a row's job.
    fn id(&self, position: usize) -> u64 {
        u64::from(self.leaders[position]) + 1
    }
}

/// The jobs that have been made so far.
pub(super) struct Maker<'a> {
    table: &'a Table,
    submissions: Submissions,
    /// A job without tasks or rules.
    plain: Job,
    has_ids: bool,
    requested_us: Vec<(u64, u64)>,
    services: BTreeSet<u64>,
    service_rows: Vec<ServiceRow>,
    divided_rows: Vec<DividedRow>,
    extra_columns: ExtraRows,
    /// For each job of several rows that follows others, the last of its rows that does.
    followers: BTreeMap<u64, usize>,
    /// The places of the jobs that have not been taken, the ids of the services among them, and their requested times.
    places: Vec<u64>,
    new_services: BTreeSet<u64>,
    new_requested_us: Vec<(u64, u64)>,
    /// When the last task of the taken pieces ends if nobody waits; 0 in a table without dependencies.
    last_end_us: u64,
}

/// The tasks of a job so far.
#[derive(Default)]
struct JobTasks {
    folded: Vec<Task>,
    count: u32,
}

impl<'a> Maker<'a> {
    /// Begins without jobs, and takes the users and the extra columns out of the table.
    pub(super) fn new(jobs: &mut Jobs, table: &'a Table, mut submissions: Submissions) -> Self {
        submissions.cell.users = std::mem::take(&mut jobs.users.all).into();
        let is_follower = |&row: &usize| table.dependencies.before(row).next().is_some();
        let led = (0..).zip(&table.leaders).filter(|(row, leader)| row != *leader);
        let leads_others: BTreeSet<u32> = led.map(|(_, &leader)| leader).collect();
        let of_services =
            (0..table.leaders.len()).filter(|&row| leads_others.contains(&table.leaders[row]));
        Self {
            table,
            submissions,
            plain: job_of_alike(
                String::new(),
                UserId(0),
                priority_of(Band::Free),
                0,
                Default::default(),
            ),
            has_ids: jobs.has_ids,
            requested_us: Vec::new(),
            services: BTreeSet::new(),
            service_rows: Vec::new(),
            divided_rows: Vec::new(),
            extra_columns: std::mem::take(&mut jobs.extra_columns),
            followers: of_services.filter(is_follower).map(|row| (table.id(row), row)).collect(),
            places: Vec::new(),
            new_services: BTreeSet::new(),
            new_requested_us: Vec::new(),
            last_end_us: 0,
        }
    }

    pub(super) fn fold_count(&self) -> usize {
        self.submissions.fold_count()
    }

    /// Adds the job of one [group] of rows, which has this position among the groups' rows.
    pub(super) fn add_job(
        &mut self,
        jobs: &Jobs,
        rows: &[u32],
        position: u32,
    ) -> Result<(), TraceError> {
        let first = jobs.rows.get(rows[0] as usize);
        let number = self.table.id(rows[0] as usize);
        self.new_requested_us.extend(first.requested.map(|us| (number, us)));

        let others: Vec<_> =
            rows[1..].iter().map(|&position| jobs.rows.get(position as usize)).collect();
        let all = || std::iter::once(&first).chain(&others);
        let parts: Vec<_> =
            all().map(|row| self.table.shapes.divide(row, self.room(row)).parts).collect();
        let is_one = !self.table.has_gangs
            || all().any(|row| row.is_component)
            || others.is_empty() && is_gang(&first, Part::count_all(&parts[0]));
        let mut tasks = JobTasks::default();
        for (row, own) in all().zip(&parts) {
            let Some(range) = self.add_tasks(row, own, number, is_one, &mut tasks) else {
                continue;
            };
            // The components of a heterogeneous job share its id, and so its usage.
            let of_components = row.is_component.then(|| parts.concat());
            self.note_division(range, of_components.as_ref().unwrap_or(own));
        }

        let max_per_domain = Some(first.per_machine).filter(|&most| most > 0);
        let job = Job {
            name: match first.service as usize {
                0 => first.name.clone(),
                service => jobs.services.all[service].clone(),
            },
            user: UserId(first.user),
            priority: first.priority,
            constraints: self.room(&first).constraints.clone(),
            different_machines: first.nodes > 1 && !first.is_component,
            spread: max_per_domain.map_or(Vec::new(), |_| {
                vec![Spread { domain: DomainKind::Machine, max_per_domain }]
            }),
            ..self.plain.clone()
        };
        let place = u64::from(position) * self.table.place_stride;
        if is_one || tasks.count == 1 {
            self.places.push(place);
            self.submissions.push_job(Job { tasks: tasks.folded.into(), ..job });
            return Ok(());
        }
        if first.per_machine > 0 {
            let problem = problem!(
                "it cannot hold for independent tasks beside gangs: add {--columns=gang=false}"
            );
            return Err(jobs.place(&first).field("per-machine", problem));
        }
        // Beside gangs, the scheduler takes every job for one. So independent tasks become a job each.
        for task in tasks.folded {
            self.places.push(place + u64::from(task.index));
            self.submissions.push_job(Job { tasks: vec![task].into(), ..job.clone() });
        }
        Ok(())
    }

    /// Takes out the jobs so far, none of which may be related to a later one.
    pub(super) fn take_piece(&mut self) -> Piece {
        let mut piece = self.submissions.take_piece(self.places.drain(..));
        let services = std::mem::take(&mut self.new_services);
        self.services.extend(&services);
        let history = &mut piece.history;
        history.gangs = self.table.has_gangs;
        history.log = self.table.log.clone();
        history.log.services = services.into();
        history.requested_us = BTreeMap::from_iter(self.new_requested_us.iter().copied()).into();
        self.requested_us.append(&mut self.new_requested_us);
        self.add_dependencies(history);
        piece
    }

    /// Lets the jobs of a history follow others.
    fn add_dependencies(&mut self, history: &mut History) {
        if self.table.dependencies.is_empty() {
            return;
        }
        for lives in history.lives.chunk_by(|a, b| a.key.job == b.key.job) {
            let id = lives[0].key.job;
            let own_row = usize::try_from(id - 1).expect("the position of a row");
            let mut before = self
                .table
                .dependencies
                .before(self.followers.get(&id).copied().unwrap_or(own_row))
                .peekable();
            if before.peek().is_some() {
                history.dependencies.insert(
                    id,
                    before.map(|row| self.table.id(row)).filter(|&other| other != id).collect(),
                );
            }
        }
        self.last_end_us = self.last_end_us.max(history.last_end_us());
    }

    /// Makes the history, with the jobs that have not been taken.
    pub(super) fn finish(
        mut self,
        reader: &Reader<'_>,
        jobs: &Jobs,
    ) -> Result<History, TraceError> {
        let submissions =
            std::mem::replace(&mut self.submissions, Submissions::new(reader.options));
        let mut history = submissions.finish(&reader.source.given)?;
        self.add_dependencies(&mut history);
        history.end_us = history.end_us.max(self.last_end_us).min(reader.options.until_us);
        history.gangs = self.table.has_gangs;
        self.requested_us.append(&mut self.new_requested_us);
        history.requested_us = BTreeMap::from_iter(self.requested_us).into();
        history.log = self.table.log.clone();
        self.services.append(&mut self.new_services);
        history.log.services = self.services.into();
        self.service_rows.sort_by_key(|row| row.tasks.first);
        history.log.service_rows = self.service_rows.into();
        self.divided_rows.sort_unstable_by_key(|row| row.tasks.first);
        history.log.divided_rows = self.divided_rows.into();
        history.log.extra_columns =
            self.extra_columns.finish(&jobs.rows, self.table.origin_us).into();
        Ok(history)
    }

    fn room(&self, row: &JobRow) -> &'a Room {
        self.table.shapes.rooms.get(row).expect("only rows with a room are kept")
    }

    /// Notes the tasks of a row if each task that the table states has become several parts.
    fn note_division(&mut self, tasks: TaskRange, parts: &[Part]) {
        let part_count = Part::count_all(parts);
        if part_count > 1 {
            let whole = span::limit(Part::sum(parts), true);
            self.divided_rows.push(DividedRow {
                tasks,
                part_count,
                milli_cpu: whole.cpu.0,
                bytes: whole.ram.0,
            });
        }
    }

    /// Adds the tasks of a row, which is divided into these parts, to those of its job, and returns their range.
    /// Equal tasks become one if it `folds`.
    fn add_tasks(
        &mut self,
        row: &JobRow,
        parts: &[Part],
        number: u64,
        folds: bool,
        tasks: &mut JobTasks,
    ) -> Option<TaskRange> {
        let count_before = tasks.count;
        let mut sizes = Vec::new();
        for &Part { count, each } in parts {
            let limit = span::limit(each, self.table.shapes.has.ram && row.ram.is_some());
            let count =
                u32::try_from(count * u64::from(row.tasks)).expect("larger jobs were refused");
            let (run_count, run_length) = if folds { (1, count) } else { (count, 1) };
            for _ in 0..run_count {
                push_folded(&mut tasks.folded, &mut tasks.count, limit, run_length);
                sizes.extend(fold_sizes(run_length));
            }
        }

        let of = submission(row, number, self.table.origin_us);
        let first_task = self.submissions.add_folds(sizes.into_iter(), row.priority, of);
        let count = tasks.count - count_before;
        let range =
            (count > 0).then(|| TaskRange { first: self.submissions.key(first_task), count });
        if let Some(tasks) = range {
            self.extra_columns.set_first_task(row, tasks.first);
            if row.service > 0 && !row.is_component {
                self.new_services.insert(number);
                self.service_rows
                    .extend(self.has_ids.then(|| ServiceRow { id: row.name.clone(), tasks }));
            }
        }

        if let Some([_, most]) = row.bounds {
            let limit = tasks.folded[0].limit;
            tasks.folded.extend((row.tasks..most).map(|index| Task::new(index, limit)));
            tasks.count += most - row.tasks;
            self.submissions.add_spare_tasks(most - row.tasks);
        }
        range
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
