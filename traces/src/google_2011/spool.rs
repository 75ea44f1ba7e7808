//! Tables that are too long to be held whole.
//!
//! One reading puts the events of each job into a temporary file, by the window of time in which the job or its family
//! first appears. A replay then takes in one window after the other, and drops the families that have ended.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, BufWriter, Read, Write};
use std::ops::ControlFlow;
use std::sync::Arc;

use cell::{Bytes, Cell, GpuRequest, MilliCpu, UserId};
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::events::stored::StoredMachine;
use traces_model::events::{BEGIN_US, Event, TaskEvent};
use traces_model::history::{Arrival, History, HistoryOptions, TaskNumber, What};
use traces_model::keys::{TaskKey, TimeUs, small};
use traces_model::kinship::Kinship;
use traces_model::place::Place;
use traces_model::scale::Amounts;
use traces_tables::input::unreadable;

use super::Tables;
use super::history::Builder;
use crate::cache::Files;
use crate::format::Reader;
use crate::google_2011::event::{KINDS, code};

/// Length of a window, if the trace has at most [`WINDOW_COUNT_MAX`] of them. Each has an open file.
const WINDOW_US: TimeUs = 2 * 3_600_000_000;
const WINDOW_COUNT_MAX: u64 = 400;

/// Longest trace that is held whole.
const WHOLE_US_MAX: TimeUs = 24 * 3_600_000_000;

/// An event on disk: time, job, machine, CPU, RAM, disk, index and user, and the small fields.
type Row = [u64; 8];

/// Stands for a missing number.
const NONE: u64 = u64::MAX;

/// A long trace on disk.
#[derive(Debug)]
pub struct Spool {
    /// A file for each window.
    files: Files,
    of: Spooled,
}

/// What a reading yields beside these files.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Spooled {
    window_us: TimeUs,
    end_us: TimeUs,
    gangs: bool,
    machines: Vec<StoredMachine>,
    users: Vec<String>,
    kinship: Kinship,
}

impl Spooled {
    /// Returns the last time that is read; `None` if the tables are short enough to be held whole.
    pub(crate) fn last_us(tables: &Tables, options: HistoryOptions) -> Option<TimeUs> {
        let is_long = |us: TimeUs| us > BEGIN_US + WHOLE_US_MAX;
        let has_usage = options.reads_usage && tables.task_usage.is_some();
        (is_long(options.until_us) && !has_usage)
            .then(|| tables.last_us().min(options.until_us))
            .filter(|&us| is_long(us))
    }

    /// Reads the tables.
    pub(crate) fn read(
        tables: &Tables,
        reader: &mut Reader<'_>,
        last_us: TimeUs,
    ) -> Result<(Self, Files), TraceError> {
        let until_us = reader.options.until_us;
        let mut kinship = super::kinship(tables, until_us, &mut reader.examiner, &mut reader.hash)?;
        if !reader.options.follows_parents {
            kinship.forget_parents();
        }
        let window_us = WINDOW_US.max(last_us.div_ceil(WINDOW_COUNT_MAX));
        let gangs = tables.header.as_ref().is_some_and(|it| it.gangs && !it.is_mixed);
        let (machines, users) = Default::default();
        let mut spool = Self { window_us, end_us: 0, gangs, machines, users, kinship };
        // The maps are never iterated.
        let (mut window_of, mut user_of): (HashMap<u64, u64>, HashMap<String, u64>) =
            Default::default();
        let (mut files, mut end_us) = (Vec::new(), 0);
        super::follow(tables, &mut reader.examiner, &mut reader.hash, &mut |event, _| {
            if event.time() > until_us {
                end_us = until_us;
                return Ok(ControlFlow::Break(()));
            }
            let mut event = match event {
                Event::Task(event) => event,
                Event::Machine(event) => {
                    spool.machines.push(StoredMachine(event));
                    return Ok(ControlFlow::Continue(()));
                }
            };
            end_us = event.time;
            // A row that comes too late for its order belongs to the newest window.
            let now = (event.time.saturating_sub(BEGIN_US + 1) / window_us).min(WINDOW_COUNT_MAX);
            while files.len() as u64 <= now {
                let file = tempfile::tempfile().map_err(on_disk)?;
                files.push(BufWriter::new(DeflateEncoder::new(file, flate2::Compression::fast())));
            }
            let window = *window_of.entry(spool.family(event.task.job)).or_insert(now);
            let user = event.user.take().map(|name| {
                *user_of.entry(name).or_insert_with_key(|name| {
                    spool.users.push(name.clone());
                    spool.users.len() as u64 - 1
                })
            });
            let file = &mut files[usize::try_from(window).expect("a small number")];
            file.write_all(to_row(&event, user).map(u64::to_le_bytes).as_flattened())
                .map_err(on_disk)?;
            Ok(ControlFlow::Continue(()))
        })?;
        let mut windows = Files::default();
        for file in files {
            file.into_inner()
                .map_err(io::IntoInnerError::into_error)
                .and_then(DeflateEncoder::finish)
                .and_then(|file| windows.push(file))
                .map_err(on_disk)?;
        }
        Ok((Self { end_us, ..spool }, windows))
    }

    /// Returns the id that names a job's family: that of the first parent, or the least of a cycle.
    fn family(&self, job: u64) -> u64 {
        let mut line = Vec::new();
        let mut job = job;
        while let Some(parent) = self.kinship.parent_of(job) {
            line.push(job);
            if let Some(at) = line.iter().position(|&it| it == parent) {
                return line[at..].iter().copied().min().unwrap_or(job);
            }
            job = parent;
        }
        job
    }
}

fn on_disk(error: io::Error) -> TraceError {
    unreadable(&std::env::temp_dir(), &error)
}

impl Spool {
    /// Also returns the history of the first window.
    pub(crate) fn new(
        of: Spooled,
        files: Files,
        source: &str,
    ) -> Result<(Self, History), TraceError> {
        let spool = Self { files, of };
        let mut first = spool.window(0, source, spool.of.end_us).map_err(on_disk)?;
        first.gangs = spool.of.gangs;
        Ok((spool, first))
    }

    /// Returns the history of the jobs of a window, to their ends.
    fn window(&self, number: u64, source: &str, end_us: TimeUs) -> io::Result<History> {
        let mut builder = Builder::new(self.of.kinship.clone());
        let mut machines = self.of.machines.iter().map(|it| it.0.clone()).peekable();
        if number < self.files.count() {
            let file = self.files.open(number);
            let (mut file, mut bytes) =
                (io::BufReader::new(DeflateDecoder::new(file)), [[0; 8]; 8]);
            while !io::BufRead::fill_buf(&mut file)?.is_empty() {
                file.read_exact(bytes.as_flattened_mut())?;
                let event = self.event(bytes.map(u64::from_le_bytes));
                while let Some(machine) = machines.next_if(|it| it.time <= event.time) {
                    builder.machine(machine);
                }
                builder.task(&event);
            }
        }
        machines.for_each(|machine| builder.machine(machine));
        let mut history = builder.finish(source, end_us);
        history.decisions = Arc::default();
        Ok(history)
    }

    fn event(&self, [time, job, machine, cpu, ram, disk, names, rest]: Row) -> TaskEvent {
        let stated = |number| Some(number).filter(|&it| it != NONE);
        let ([kind, priority, flag, ..], [a, b, c, d, ..]) =
            (rest.to_le_bytes(), names.to_le_bytes());
        let task = TaskKey { job, index: u32::from_le_bytes([a, b, c, d]) };
        let mut event = TaskEvent::new(Place::default(), time, task, KINDS[usize::from(kind)]);
        event.machine = stated(machine);
        event.user = usize::try_from(names >> 32)
            .ok()
            .and_then(|number| self.of.users.get(number.checked_sub(1)?))
            .cloned();
        event.priority = priority;
        event.request = Amounts::exact(
            stated(cpu).map(MilliCpu),
            stated(ram).map(Bytes),
            stated(disk).map(Bytes),
            GpuRequest::NONE,
        );
        event.different_machines = (flag < 2).then_some(flag == 1);
        event
    }

    /// Calls `visit` with the jobs of each window. This is unstable.
    ///
    /// # Errors
    /// If a temporary file cannot be read.
    #[doc(hidden)]
    pub fn each_cell(&self, end_us: TimeUs, visit: &mut dyn FnMut(&Cell)) -> io::Result<()> {
        (0..self.files.count())
            .try_for_each(|it| self.window(it, "", end_us).map(|it| visit(&it.cell)))
    }

    /// Returns the time at which the window ends that goes on after a time.
    #[must_use]
    pub fn window_end_us(&self, now_us: TimeUs) -> TimeUs {
        BEGIN_US + ((now_us - BEGIN_US) / self.of.window_us + 1) * self.of.window_us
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
        history.outside.retain(|it| it.time_us > now_us);
        let later = history.outside.iter().filter_map(|it| match it.what {
            What::Kill(task) | What::Update(task, _) | What::Submit(task) => Some(task),
            What::Leave(_) | What::Join(_) | What::Resize(..) => None,
        });
        // Never iterated.
        let family = |task: TaskNumber| self.of.family(history.lives[task as usize].key.job);
        let goes_on: HashSet<u64> = alive.chain(later).map(family).collect();
        let is_kept: Vec<bool> =
            (0..small(history.lives.len())).map(|task| goes_on.contains(&family(task))).collect();
        let numbers = history.retain_tasks(&is_kept);
        let next =
            self.window((now_us - BEGIN_US) / self.of.window_us, &history.source, history.end_us)?;
        append(history, next);
        Ok(numbers)
    }
}

fn to_row(event: &TaskEvent, user: Option<u64>) -> Row {
    let Amounts { cpu, ram, disk, .. } = event.request;
    let [machine, cpu, ram, disk] =
        [event.machine, cpu.map(|it| it.0), ram.map(|it| it.0), disk.map(|it| it.0)]
            .map(|it| it.unwrap_or(NONE));
    let names = u64::from(event.task.index) | user.map_or(0, |it| it + 1) << 32;
    let flag = event.different_machines.map_or(2, u8::from);
    let rest = u64::from_le_bytes([code(event.kind), event.priority, flag, 0, 0, 0, 0, 0]);
    [event.time, event.task.job, machine, cpu, ram, disk, names, rest]
}

/// Adds the jobs of another history of the same machines, and drops the acts and families that no task has.
fn append(history: &mut History, mut next: History) {
    let (mut acts, mut families) = (Vec::new(), Vec::new());
    let first = small(history.lives.len());
    for (of, first) in [(&mut *history, 0), (&mut next, first)] {
        let mut family_of = BTreeMap::new();
        for life in &mut of.lives {
            let from = small(acts.len());
            acts.extend(&of.acts[life.acts.start as usize..life.acts.end as usize]);
            life.acts = from..small(acts.len());
            if let Arrival::FromParent { parent, .. } = &mut life.arrival {
                *parent += first;
            }
            if let Some(family) = &mut life.parent_in {
                *family = *family_of.entry(*family).or_insert_with(|| {
                    let mut own = std::mem::take(&mut of.families[*family as usize]);
                    own.kills.iter_mut().for_each(|kill| kill.1 += first);
                    families.push(own);
                    small(families.len() - 1)
                });
            }
        }
    }
    (history.acts, history.families) = (acts, families);
    history.lives.append(&mut next.lives);
    for mut outside in next.outside {
        outside.what = match outside.what {
            What::Kill(task) => What::Kill(task + first),
            What::Update(from, to) => What::Update(from + first, to + first),
            What::Submit(task) => What::Submit(task + first),
            What::Leave(_) | What::Join(_) | What::Resize(..) => continue,
        };
        history.outside.push(outside);
    }
    history.outside.sort_unstable();
    let mut user_of: BTreeMap<String, usize> =
        history.cell.users.iter().cloned().zip(0..).collect();
    for job in &next.cell.jobs {
        let user = *user_of.entry(next.cell.user(job.user).to_owned()).or_insert_with_key(|name| {
            history.cell.users.push(name.clone());
            history.cell.users.len() - 1
        });
        history.cell.jobs.push(cell::Job { user: UserId::from_index(user), ..job.clone() });
    }
    history.renumber();
}
