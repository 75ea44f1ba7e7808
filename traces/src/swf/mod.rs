//! Logs of parallel computers in the Standard Workload Format (SWF) of the Parallel Workloads Archive.
//!
//! In: a log, one job a line with 18 fields, and the size of the computer in the comments above. Out:
//! a [`History`] of machines that have processors and nothing else, and of jobs with a task for each
//! processor. A job gets all its processors at once or none, for as long as it ran. How long it
//! waited for them was a decision of the recorded scheduler, and is not used.
//!
//! All jobs have one priority, that of production: nobody shares or takes away a processor.
//!
//! Traps:
//!
//! - A negative number means "unknown". Where the run time is unknown, the CPU time of a processor is
//!   close to it; some logs state neither.
//! - Times are mostly rounded to seconds, so that a run time of 0 is a short one.
//! - A job that was cancelled before it began has no run time.
//! - A job that was suspended has a line for the whole, and one for each part with status 2 to 4.
//! - A job may follow another one after a "think time". [`Arrival::FromParent`] can express that only
//!   if the think time is 0.
//! - Some logs have more fields than the format.
//!
//! Source: <https://www.cs.huji.ac.il/labs/parallel/workload/swf.html>, version 2.2.

mod header;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use cell::{Capacity, Machine, MilliCpu, Priority, Resources, Unstated, UserId};

use self::header::Size;
use crate::doctor::{Examiner, FindingKind};
use crate::error::TraceError;
use crate::history::{ActEnd, Arrival, History, HistoryOptions, TaskNumber};
use crate::input::{InputFile, InputHash, Place, Text};
use crate::submissions::{Run, Submission, Submissions, job_of_alike};
use crate::table::{Header, Row, Table};

const COLUMNS: &[&str] = &[
    "job_number",
    "submit_time",
    "wait_time",
    "run_time",
    "allocated_processors",
    "average_cpu_time",
    "used_memory",
    "requested_processors",
    "requested_time",
    "requested_memory",
    "status",
    "user",
    "group",
    "executable",
    "queue",
    "partition",
    "preceding_job",
    "think_time",
];
const NUMBER: usize = 0;
const SUBMITTED: usize = 1;
const WAITED: usize = 2;
const RAN: usize = 3;
const ALLOCATED: usize = 4;
const CPU_TIME: usize = 5;
const REQUESTED: usize = 7;
const REQUESTED_TIME: usize = 8;
const STATUS: usize = 10;
const USER: usize = 11;
const PRECEDING: usize = 16;
const THOUGHT: usize = 17;

/// Priority of all jobs, in the band of production.
const PRIORITY: u16 = 200;

/// Maximum number of processors of a job. Our own limit, the same as for those of the computer.
const PROCESSOR_COUNT_MAX: u32 = 1_000_000;

/// A line of the log.
struct Line {
    place: Place,
    number: u32,
    submitted_us: u64,
    waited_us: Option<u64>,
    ran_us: Option<u64>,
    cpu_us: Option<u64>,
    requested_us: Option<u64>,
    processor_count: Option<u32>,
    status: Status,
    user: String,
    /// The preceding job, and the time between its end and this job's submission.
    follows: Option<(u32, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Ended(ActEnd),
    Cancelled,
    /// The line is about a part of a job that was suspended.
    Part,
}

/// Reads a log.
pub(crate) fn history(
    source: &str,
    path: &Path,
    options: HistoryOptions,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<History, TraceError> {
    let file = InputFile::read(path)?;
    hash.add(file.name(), &file);
    let text = file.text()?;
    let size = Size::read(&text.bytes);
    let Some(processor_count) = size.processors() else {
        if text.bytes.trim_ascii().is_empty() {
            return Err(TraceError::Empty { given: source.to_owned(), what: "job" });
        }
        let problem = "no comment says how many processors there are: add a line such as \
            `; MaxProcs: 128` at the top";
        return Err(TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.to_owned(),
        });
    };
    let mut log = Log {
        submissions: Submissions::new(options),
        follows_parents: options.follows_parents,
        processor_count,
        users: HashMap::new(),
        jobs: HashMap::new(),
        requested_us: BTreeMap::new(),
    };
    for (node, processors) in (0..).zip(size.nodes()) {
        log.submissions.add_machine(machine(node, processors), 0);
    }
    log.read(&file, text, examiner)?;
    let history = log.submissions.finish(source)?;
    Ok(History { gangs: true, requested_us: log.requested_us.into(), ..history })
}

fn machine(node: u64, processor_count: u64) -> Machine {
    let capacity = Capacity { cpu: MilliCpu(processor_count * 1000), ..Capacity::default() };
    Machine { name: format!("node-{node}"), capacity, ..Machine::default() }
}

/// The jobs so far. The maps are only used for lookups, never iterated.
struct Log {
    submissions: Submissions,
    follows_parents: bool,
    requested_us: BTreeMap<u64, u64>,
    processor_count: u64,
    users: HashMap<String, UserId>,
    /// The first task of each job, and how long it runs, if that is known.
    jobs: HashMap<u32, Option<(TaskNumber, u64)>>,
}

impl Log {
    fn read(
        &mut self,
        file: &InputFile,
        text: Text<'_>,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let (table, too_long) = as_table(&text.bytes);
        let text = Text { bytes: Cow::Owned(table), broken_off: text.broken_off };
        let mut table = Table::of_text(file, text, Header::None, COLUMNS, COLUMNS.len())?;
        examiner.open(&file.label);
        let mut last_us = 0;
        while let Some(row) = table.next_row() {
            let line = row.and_then(|row| self.read_line(&row));
            let Some(line) = examiner.admit(line)? else { continue };
            if line.status == Status::Part {
                examiner.note(FindingKind::PartOfRun, &line.place, || {
                    format!("job {} was suspended", line.number)
                });
                continue;
            }
            if line.submitted_us < last_us {
                examiner.note(FindingKind::TimeReversal, &line.place, || {
                    format!("job {} was submitted before the one above", line.number)
                });
            }
            last_us = line.submitted_us;
            self.add(line, examiner)?;
        }
        table.report(examiner);
        for line in too_long {
            let place = Place { file: file.label.clone(), line };
            examiner.note(FindingKind::ExtraField, &place, || {
                format!("more than {} fields", COLUMNS.len())
            });
        }
        Ok(())
    }

    fn read_line(&self, row: &Row<'_>) -> Result<Line, TraceError> {
        let number = row.integer(NUMBER)?;
        let status = match known::<u8>(row, STATUS)? {
            None | Some(1) => Status::Ended(ActEnd::Finish),
            Some(0) => Status::Ended(ActEnd::Fail),
            Some(2..=4) => Status::Part,
            Some(5) => Status::Cancelled,
            Some(_) => return Err(row.error(STATUS, "is not a status from -1 to 5")),
        };
        // The parts of a job have neither a number nor a time of their own.
        let is_part = status == Status::Part;
        if !is_part && self.jobs.contains_key(&number) {
            return Err(row.error(NUMBER, format!("{number} is there twice")));
        }
        let submitted_us = known_time(row, SUBMITTED)?.or(is_part.then_some(0));
        let allocated = known::<u32>(row, ALLOCATED)?.filter(|&count| count > 0);
        let requested = known::<u32>(row, REQUESTED)?.filter(|&count| count > 0);
        let processor_count = allocated.or(requested);
        if processor_count.is_some_and(|count| count > PROCESSOR_COUNT_MAX) {
            let column = if allocated.is_some() { ALLOCATED } else { REQUESTED };
            return Err(row.error(column, format!("more than {PROCESSOR_COUNT_MAX}")));
        }
        let preceding = known::<u32>(row, PRECEDING)?.filter(|&job| job > 0);
        let thought_us = known_time(row, THOUGHT)?.unwrap_or_default();
        Ok(Line {
            place: row.place().clone(),
            number,
            submitted_us: submitted_us.ok_or_else(|| row.error(SUBMITTED, "is unknown"))?,
            waited_us: known_time(row, WAITED)?,
            ran_us: known_time(row, RAN)?,
            cpu_us: known_time(row, CPU_TIME)?.filter(|&us| us > 0),
            // No decision depends on it, so a log with a wrong one is still read.
            requested_us: known_time(row, REQUESTED_TIME).ok().flatten(),
            processor_count,
            status,
            user: known::<u32>(row, USER)?.map_or("unknown".to_owned(), |user| user.to_string()),
            follows: preceding.map(|job| (job, thought_us)),
        })
    }

    fn add(&mut self, line: Line, examiner: &mut Examiner) -> Result<(), TraceError> {
        let Line { number, submitted_us, .. } = line;
        self.jobs.insert(number, None);
        if !self.submissions.is_in_time(submitted_us) {
            return Ok(());
        }
        let mut note = |kind, problem: &str| {
            examiner.note(kind, &line.place, || format!("job {number}: {problem}"));
        };
        let task_count = line.processor_count.unwrap_or_else(|| {
            note(FindingKind::ImputedValue, "no number of processors: taken as 1");
            1
        });
        if u64::from(task_count) > self.processor_count {
            note(
                FindingKind::UnlikelyAmount,
                "it needs more processors than there are, and waits forever",
            );
        }
        let run = line.run(&mut note);
        let arrival = self.arrival(&line).unwrap_or_else(|| {
            note(FindingKind::RecordedArrival, "it followed another job after a think time");
            Arrival::FromOutside
        });
        let room = self.submissions.check_room(task_count.into());
        room.map_err(|problem| line.place.field(COLUMNS[ALLOCATED], problem))?;
        let waited_us = line.waited_us.unwrap_or_default();
        let ran_us = line.ran_us.unwrap_or_default();
        self.requested_us.extend(line.requested_us.map(|us| (number.into(), us)));
        let user = self.user(line.user);
        let unstated = Unstated { cpu: false, ram: true };
        let limit = Resources { cpu: MilliCpu(1000), unstated, ..Resources::default() };
        let priority = Priority::new(PRIORITY).expect("a valid priority");
        let first = self.submissions.add(
            job_of_alike(number.to_string(), user, priority, task_count, limit),
            Submission {
                number: number.into(),
                at_us: submitted_us,
                arrival,
                run,
                // Somebody cancelled it while it waited.
                killed_us: line.waited_us.filter(|_| run == Run::Never).map(|us| submitted_us + us),
                last_us: submitted_us + waited_us + ran_us,
            },
        );
        if let Run::Ends { work_us, .. } = run {
            self.jobs.insert(number, Some((first, work_us)));
        }
        Ok(())
    }

    /// Returns what brings a job; `None` if that was another job, in a way that cannot be replayed.
    fn arrival(&self, line: &Line) -> Option<Arrival> {
        let Some((preceding, thought_us)) = line.follows.filter(|_| self.follows_parents) else {
            return Some(Arrival::FromOutside);
        };
        let (parent, after_us) = self.jobs.get(&preceding).copied().flatten()?;
        (thought_us == 0).then_some(Arrival::FromParent { parent, after_us })
    }

    fn user(&mut self, name: String) -> UserId {
        let users = &mut self.submissions.cell.users;
        *self.users.entry(name).or_insert_with_key(|name| {
            users.push(name.clone());
            UserId::from_index(users.len() - 1)
        })
    }
}

impl Line {
    fn run(&self, note: &mut dyn FnMut(FindingKind, &str)) -> Run {
        let work_us = self.ran_us.or(self.cpu_us);
        let end = match self.status {
            Status::Cancelled if work_us.unwrap_or_default() == 0 => return Run::Never,
            Status::Cancelled | Status::Part => ActEnd::Fail,
            Status::Ended(end) => end,
        };
        let Some(work_us) = work_us else {
            note(FindingKind::ImputedValue, "no run time: taken to run as long as others");
            return Run::Unmeasured;
        };
        if self.ran_us.is_none() {
            note(FindingKind::ImputedValue, "no run time: taken as its CPU time");
        }
        if work_us == 0 {
            note(FindingKind::UnlikelyAmount, "it ran for 0 s");
        }
        Run::Ends { work_us, end }
    }
}

/// Returns a number; `None` if it is unknown.
fn known<T: TryFrom<i64>>(row: &Row<'_>, column: usize) -> Result<Option<T>, TraceError> {
    if row.optional(column)?.is_none() {
        return Ok(None);
    }
    let number = row.parsed(column, "a whole number", |text| row.whole::<i64>(text))?;
    if number < 0 {
        return Ok(None);
    }
    T::try_from(number).map(Some).map_err(|_| row.error(column, format!("{number} is too large")))
}

/// Returns a time in microseconds; `None` if it is unknown.
fn known_time(row: &Row<'_>, column: usize) -> Result<Option<u64>, TraceError> {
    Ok(row.seconds(column)?.and_then(|us| u64::try_from(us).ok()))
}

/// Returns the text of a comment; `None` if the line is none. Spreadsheets put comments into quotes.
fn comment(line: &[u8]) -> Option<&[u8]> {
    let line = line.trim_ascii_start();
    line.strip_prefix(b"\"").unwrap_or(line).strip_prefix(b";")
}

/// Rewrites a log as a table with tabs between the fields and a blank line for each comment, so that
/// lines keep their numbers. Returns it with the numbers of the lines that have too many fields, the
/// last of which are left out.
fn as_table(log: &[u8]) -> (Vec<u8>, Vec<u64>) {
    let line_end = if log.contains(&b'\n') || !log.contains(&b'\r') { b'\n' } else { b'\r' };
    let (mut table, mut too_long) = (Vec::with_capacity(log.len()), Vec::new());
    for (number, line) in (1..).zip(log.split(|byte| *byte == line_end)) {
        if number > 1 {
            table.push(line_end);
        }
        if comment(line).is_some() {
            continue;
        }
        if is_separated(line) {
            table.extend(line);
            continue;
        }
        let mut fields = line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty());
        let wanted: Vec<&[u8]> = fields.by_ref().take(COLUMNS.len()).collect();
        table.extend(wanted.join(&b'\t'));
        if fields.next().is_some() {
            too_long.push(number);
        }
    }
    (table, too_long)
}

/// Returns whether separators and not blanks divide the line into fields, as after a spreadsheet
/// saved it. Only then can a field be empty.
fn is_separated(line: &[u8]) -> bool {
    let field_count = |separator| 1 + line.iter().filter(|byte| **byte == separator).count();
    field_count(b',') >= COLUMNS.len()
        || field_count(b';') >= COLUMNS.len()
        || field_count(b'\t') == COLUMNS.len()
}
