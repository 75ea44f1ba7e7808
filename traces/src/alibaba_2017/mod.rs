//! Alibaba's trace of 2017 (cluster-trace-v2017): the batch jobs of some 1300 machines over a day.
//!
//! In: a folder with the tables `server_event` and `batch_task`. Out: a [`History`] in which every
//! instance of a batch task is a task of its own: it arrives when the batch task was created, and runs
//! at most for as long as the batch task took. (The trace calls "task" what is a job of alike tasks
//! here, and "job" what belongs together.)
//!
//! Traps:
//!
//! - A batch task with more instances than had room ran in waves, so that its instances took less time
//!   than it did. [`shared_time`] has an estimate. Only the table `batch_instance` has the time of each,
//!   and it is not read.
//! - `Running` does not mean that a batch task still runs at the end of the trace. The last change of
//!   nearly all of them is in the second in which another batch task of their job failed, and of the
//!   others 600 s after they were created: they ended with their job.
//! - An end of 0 means that there is none. One batch task ends a second before it begins.
//! - Batch tasks that wait never ran, and state no limits.
//! - Times up to 0 are before the trace.
//! - Soft and hard errors keep new work off a machine and end nothing. No row says until when, so
//!   they are not replayed.
//! - The services that share the machines are in other tables, and are not read.
//!
//! Source: `alibaba/clusterdata`, `cluster-trace-v2017/trace_201708.md` and `schema.csv`.

mod machines;
mod shared_time;

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use cell::{Bytes, Job, MilliCpu, Priority, Resources, Unstated, UserId};
use traces_model::error::{TraceError, one_line};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{ActEnd, Arrival, History};
use traces_model::place::Place;
use traces_model::submissions::{Run, Submission, Submissions, job_of_alike};
use traces_tables::input::{InputFile, Reach, files_in, label};
use traces_tables::table::{Header, Row, Table};

use self::shared_time::{Amounts, SharedTime};
use crate::format::Reader;
use crate::memory::Need;
use crate::stream::Writer;

const MACHINES: &str = "server_event.csv";
const TASKS: &str = "batch_task.csv";

const TASK_COLUMNS: &[&str] = &[
    "create_time",
    "end_time",
    "job_id",
    "task_id",
    "number_of_instances",
    "status",
    "cpu_per_instance",
    "memory_per_instance",
];
const CREATED: usize = 0;
const ENDED: usize = 1;
const JOB: usize = 2;
const TASK: usize = 3;
const INSTANCES: usize = 4;
const STATUS: usize = 5;
const CPU: usize = 6;
const MEMORY: usize = 7;

/// Owner of all jobs, since the trace names no users.
const USER: &str = "alibaba";

/// Priority of all jobs: the lowest of the batch band.
const PRIORITY: u16 = 100;

/// RAM for which the normalised value 1 stands, that of the largest machine. Our choice, the same as
/// for Google's traces: 128 GiB.
const BYTES_OF_ONE: u64 = 128 << 30;

/// Maximum number of instances of a batch task. Our own limit: 15 times the largest one of the trace.
const INSTANCE_COUNT_MAX: u32 = 1_000_000;

/// A batch task.
struct BatchTask {
    place: Place,
    job: u32,
    task: u32,
    created_us: i64,
    ended_us: i64,
    instance_count: u32,
    status: Status,
    cpu: Option<MilliCpu>,
    ram: Option<Bytes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Waiting,
    Running,
    Ended(ActEnd),
}

impl BatchTask {
    /// Returns when the batch task ran inside the trace; `None` if it did not, or nobody knows.
    fn ran(&self) -> Option<Range<u64>> {
        if self.status == Status::Waiting || self.ended_us <= 0 {
            return None;
        }
        let begin_us = u64::try_from(self.created_us).unwrap_or_default();
        Some(begin_us..u64::try_from(self.ended_us).ok()?.max(begin_us))
    }

    /// Returns what all instances together ask for.
    fn wanted(&self) -> Amounts {
        let (cpu, ram) = (self.cpu.unwrap_or_default().0, self.ram.unwrap_or_default().0);
        [cpu, ram].map(|amount| u128::from(amount) * u128::from(self.instance_count))
    }
}

/// A batch task as the job that it becomes.
struct Planned {
    /// With the first of its tasks.
    job: Job,
    task_count: u32,
    submission: Submission,
}

/// Reads the machines and the batch tasks, and gives the reader the stream of a long trace.
pub(crate) fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let Reader { source, options, examiner, hash, .. } = reader;
    let [machines, tasks] = find(&source.folder()?, examiner)?;
    let (machines, tasks) = (InputFile::read(&machines)?, InputFile::read(&tasks)?);
    for file in [&machines, &tasks] {
        hash.add(file.name(), file);
    }
    let mut submissions = Submissions::new(*options);
    submissions.cell.users.push(USER.to_owned());
    machines::read(&machines, &mut submissions, examiner)?;
    let tasks = read_tasks(&tasks, examiner)?;
    let capacities = submissions.cell.machines.iter().map(|machine| &machine.capacity);
    let capacity = capacities.fold([0, 0], |[cpu, ram], capacity| {
        [cpu + u128::from(capacity.cpu.0), ram + u128::from(capacity.ram.0)]
    });
    let wanted = tasks.iter().filter_map(|task| Some((task.ran()?, task.wanted())));
    let time = SharedTime::new(capacity, wanted);
    let (mut planned, mut task_count) = (Vec::new(), 0);
    for task in &tasks {
        let Some(job) = plan(task, &time, &mut submissions, examiner) else { continue };
        task_count += u64::from(job.task_count);
        let room = submissions.check_room(task_count);
        room.map_err(|problem| task.place.field(TASK_COLUMNS[INSTANCES], problem))?;
        submissions.foresee(job.job.priority, job.submission.run);
        planned.push(job);
    }

    reader.stream = reader.writer_if(task_count > reader.holding.sizes().whole_task_count);
    if let Some(writer) = &mut reader.stream {
        store(planned, &mut submissions, writer)?;
    } else {
        Need::of_new(task_count, reader.holding.held()).check(&reader.source.given)?;
        for Planned { job, task_count, submission } in planned {
            submissions.add_folded(job, task_count, submission);
        }
    }
    submissions.finish(&reader.source.given)
}

/// Writes the jobs in pieces. The batch tasks of one of the trace's jobs share an id, so they go into one piece.
fn store(
    planned: Vec<Planned>,
    submissions: &mut Submissions,
    writer: &mut Writer,
) -> Result<(), TraceError> {
    let mut by_id: BTreeMap<u64, Vec<(u64, Planned)>> = BTreeMap::new();
    for (place, job) in (0..).zip(planned) {
        by_id.entry(job.submission.number).or_default().push((place, job));
    }
    let mut places = Vec::new();
    for related in by_id.into_values() {
        for (place, Planned { job, task_count, submission }) in related {
            submissions.add_folded(job, task_count, submission);
            places.push(place);
        }
        if writer.is_complete(submissions.fold_count()) {
            writer.add(submissions.take_piece(places.drain(..)))?;
        }
    }
    writer.add(submissions.take_piece(places.into_iter()))
}

/// Finds the tables in a folder.
fn find(folder: &Path, examiner: &mut Examiner) -> Result<[PathBuf; 2], TraceError> {
    let is_ours = |name: &str| name == MACHINES || name == TASKS;
    let files = files_in(folder, Reach::TopLevel, is_ours, examiner)?;
    let path = |wanted: &str| {
        let found = files.iter().find(|(name, _)| name.to_lowercase().starts_with(wanted));
        found.map(|(_, path)| path.clone()).ok_or_else(|| {
            let problem = if folder.join("machine_meta.csv").exists() {
                "this is Alibaba's trace of 2018 (cluster-trace-v2018), which is not supported"
                    .to_owned()
            } else {
                format!("contains neither `{wanted}` nor `{wanted}.gz`")
            };
            TraceError::Unreadable { file: label(folder), problem: problem.into() }
        })
    };
    Ok([path(MACHINES)?, path(TASKS)?])
}

fn read_tasks(file: &InputFile, examiner: &mut Examiner) -> Result<Vec<BatchTask>, TraceError> {
    let mut table = Table::open(file, Header::None, TASK_COLUMNS, TASK_COLUMNS.len())?;
    examiner.open(&file.label);
    let (mut tasks, mut names) = (Vec::new(), HashSet::new());
    while let Some(row) = table.next_row() {
        tasks.extend(examiner.admit(row.and_then(|row| read_task(&row, &mut names)))?);
    }
    table.report(examiner);
    Ok(tasks)
}

fn read_task(row: &Row<'_>, names: &mut HashSet<(u32, u32)>) -> Result<BatchTask, TraceError> {
    let time = |column| row.whole_seconds(column)?.ok_or_else(|| row.error(column, "is empty"));
    let status = row.parsed(STATUS, "the status of a batch task, such as Terminated", |text| {
        match text.to_ascii_lowercase().as_str() {
            "ready" | "waiting" => Some(Status::Waiting),
            "running" => Some(Status::Running),
            "terminated" => Some(Status::Ended(ActEnd::Finish)),
            "failed" | "cancelled" => Some(Status::Ended(ActEnd::Fail)),
            _ => None,
        }
    })?;
    let instance_count = row.integer(INSTANCES)?;
    if !(1..=INSTANCE_COUNT_MAX).contains(&instance_count) {
        let problem = format!("{instance_count} is not in 1..={INSTANCE_COUNT_MAX}");
        return Err(row.error(INSTANCES, problem));
    }
    let task = BatchTask {
        place: row.place().clone(),
        job: row.integer(JOB)?,
        task: row.integer(TASK)?,
        created_us: time(CREATED)?,
        ended_us: time(ENDED)?,
        instance_count,
        status,
        // In hundredths of a core.
        cpu: amount(row, CPU, 10)?.map(MilliCpu),
        ram: amount(row, MEMORY, BYTES_OF_ONE)?.map(Bytes),
    };
    // Last, so that a wrong row does not take a name.
    if !names.insert((task.job, task.task)) {
        let problem = format!("task {} of job {} is there twice", task.task, task.job);
        return Err(row.error(TASK, problem));
    }
    Ok(task)
}

/// Returns an amount of which the trace's unit has `of_one`; `None` if it is missing.
fn amount(row: &Row<'_>, column: usize, of_one: u64) -> Result<Option<u64>, TraceError> {
    let Some(text) = row.number(column)? else { return Ok(None) };
    let amount = cell::quantity::decimal(&text)
        .and_then(|number| cell::quantity::scaled_up(number, of_one))
        .map_err(|error| row.error(column, one_line(&error.to_string())))?;
    Ok(Some(amount))
}

/// Returns `None` for a batch task that is outside the replayed time.
fn plan(
    task: &BatchTask,
    time: &SharedTime,
    submissions: &mut Submissions,
    examiner: &mut Examiner,
) -> Option<Planned> {
    let name = format!("{}.{}", task.job, task.task);
    let mut note = |kind, problem: &str| {
        examiner.note(kind, &task.place, || format!("{name}: {problem}"));
    };
    if matches!(task.status, Status::Ended(_)) && task.ended_us <= 0 {
        note(FindingKind::BeforeTheBeginning, "it ended before the trace begins");
        return None;
    }
    // Tasks that began before the trace are there at its beginning.
    let at_us = u64::try_from(task.created_us).unwrap_or_default();
    if !submissions.is_in_time(at_us) {
        return None;
    }
    if task.cpu.is_none() || task.ram.is_none() {
        note(FindingKind::MissingValue, "it states no limits");
    }
    if task.ended_us < task.created_us {
        note(FindingKind::TimeReversal, "it ends before it is created");
    }
    let ran = task.ran();
    let work_us = ran.as_ref().map(|ran| time.within(ran));
    if ran.as_ref().is_some_and(|ran| work_us < Some(ran.end - ran.start)) {
        let problem = "not all instances had room at once: taken to have shared the cell";
        note(FindingKind::ImputedValue, problem);
    }
    let limit = Resources {
        cpu: task.cpu.unwrap_or_default(),
        ram: task.ram.unwrap_or_default(),
        unstated: Unstated { cpu: task.cpu.is_none(), ram: task.ram.is_none() },
        ..Resources::default()
    };
    let priority = Priority::new(PRIORITY).expect("a valid priority");
    Some(Planned {
        job: job_of_alike(name, UserId(0), priority, 1, limit),
        task_count: task.instance_count,
        submission: Submission {
            number: task.job.into(),
            at_us,
            arrival: Arrival::FromOutside,
            run: match (task.status, work_us) {
                (Status::Waiting, _) => Run::Never,
                (_, None) => Run::Unmeasured,
                (Status::Running, Some(work_us)) => Run::Ends { work_us, end: ActEnd::Fail },
                (Status::Ended(end), Some(work_us)) => Run::Ends { work_us, end },
            },
            killed_us: None,
            last_us: ran.map_or(at_us, |ran| ran.end),
        },
    })
}
