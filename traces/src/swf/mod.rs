//! Logs of parallel computers in the Standard Workload Format (SWF) of the Parallel Workloads Archive.
//!
//! In: a log, one job a line with 18 fields, and the size of the computer in the comments above. Out:
//! a [`History`] of machines, and of jobs with a task for each
//! processor. A job gets all its processors at once or none, for as long as it ran. How long it
//! waited for them was a decision of the recorded scheduler, which no policy sees. As a
//! [pool](crate::reading::MachineForm::Pooled), it has one machine, and one task for each job.
//!
//! All jobs have one priority, that of production: nobody shares or takes away a processor.
//!
//! Traps:
//!
//! - A negative number means "unknown". Where the run time is unknown, the CPU time of a processor is
//!   close to it; some logs state neither.
//! - Times are mostly rounded to seconds, so that a run time of 0 is a short one.
//! - A job that was cancelled before it began has no run time.
//! - A job that was suspended has a line for each part with status 2 to 4, and mostly one for the whole.
//! - A job may follow another one after a "think time". [`Arrival::FromParent`] can express that only
//!   if the think time is 0.
//! - Some logs have more fields than the format.
//!
//! Source: <https://www.cs.huji.ac.il/labs/parallel/workload/swf.html>, version 2.2.

mod asked;
mod header;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use cell::{Capacity, Job, Machine, MilliCpu, Priority, Resources, Unstated, UserId};
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{ActEnd, Arrival, History, Start, TaskNumber};
use traces_model::place::Place;
use traces_model::submissions::{NEVER_STARTED, Run, Submission, Submissions, job_of_alike};
use traces_tables::input::{InputFile, Text};
use traces_tables::table::{Header, Row, Table};
use warnings::problem;

use self::asked::Asked;
use self::header::Size;
use crate::format::Reader;
use crate::machines::cluster::of_cluster;
use crate::machines::{self, Partitions, Room};
use crate::memory::Need;
use crate::reading::MachineForm;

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
const MEMORY: usize = 9;
const STATUS: usize = 10;
const USER: usize = 11;
const PARTITION: usize = 15;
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
    memory: Option<f64>,
    partition: Option<String>,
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
    Part(ActEnd),
    /// Some logs have the job's exit code.
    ExitCode,
}

/// Reads a log.
pub(crate) fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let source = reader.source;
    let file = reader.read(&source.path("FILE")?)?;
    let text = file.text()?;
    if text.bytes.trim_ascii().is_empty() && text.broken_off.is_none() {
        return Err(TraceError::Empty { given: source.given.clone(), what: "job" });
    }
    let asked = Asked::of(source)?;
    let mut machines = match of_cluster(reader)? {
        Some(machines) => machines,
        None => machines_of_header(&file, &text, &asked)?,
    };
    asked.check(source, &machines)?;
    let declares_partitions = Size::read(&text.bytes).is_ok_and(|size| size.partitions.len() > 1);
    let mut lines = read_lines(&file, text, &asked, &mut reader.examiner)?;
    if let Some(note) = asked.read_limits(&mut lines) {
        reader.examiner.tell(&file.label, note);
    }
    asked.tell_unused(&file, (&lines, declares_partitions), &mut reader.examiner);
    let is_plain =
        |it: &Machine| it.capacity.gpu_count == 0 && it.capacity.cpu.0.is_multiple_of(1000);
    let pools = source.reading.machine_form == MachineForm::Pooled
        && asked.is_nothing()
        && machines.iter().all(is_plain);
    let nodes = if pools { std::mem::take(&mut machines) } else { Vec::new() };
    machines.extend(pools.then(|| pool_of(&nodes)));
    let mut log = Log {
        pools,
        submissions: Submissions::new(reader.options),
        follows_parents: reader.options.follows_parents,
        processor_count: machines.iter().map(|it| it.capacity.cpu.0 / 1000).sum(),
        users: HashMap::new(),
        jobs: HashMap::new(),
        requested_us: BTreeMap::new(),
        starts: Vec::new(),
        ran_count: 0,
    };
    // All tasks are counted before any is made.
    let mut task_count = 0;
    for line in lines.iter().filter(|line| line.submitted_us <= reader.options.until_us) {
        task_count += u64::from(line.processor_count.filter(|_| !pools).unwrap_or(1));
        log.submissions
            .check_room(task_count)
            .map_err(|it| line.place.field(COLUMNS[ALLOCATED], it))?;
    }
    let mut writer = reader.writer_if(task_count > reader.holding.sizes().whole_task_count);
    if writer.is_none() {
        Need::of_new(task_count, reader.holding.held()).check(&source.given)?;
    }
    let partitions = Partitions::of(&machines);
    let mut rooms = BTreeMap::new();
    let partition_of = |line: &Line| {
        line.partition.clone().filter(|_| asked.partition.is_some()).unwrap_or_default()
    };
    for line in &lines {
        let room = rooms.entry(partition_of(line)).or_insert_with_key(|name| partitions.room(name));
        if room.is_some() && line.submitted_us <= reader.options.until_us {
            log.submissions.foresee(priority(), line.run(&mut |_, _| {}));
        }
    }
    let (mut places, last_relatives) = (0.., last_relatives(&lines));
    for (position, line) in lines.into_iter().enumerate() {
        match &rooms[&partition_of(&line)] {
            Some(room) => log.add(line, (room, &asked), &mut reader.examiner),
            None => {
                let jobs = "jobs of partitions without machines, left out";
                reader.examiner.remark(FindingKind::OrphanConstraint, jobs, &line.place, || {
                    format!("job {}", line.number)
                });
            }
        }
        let is_last = position + 1 == last_relatives.len();
        if let Some(writer) = writer.as_mut().filter(|_| last_relatives[position] == position)
            && (is_last || writer.is_complete(log.submissions.fold_count()))
        {
            let mut piece = log.submissions.take_piece(places.by_ref());
            let ids = piece.history.lives.iter().map(|life| life.key.job);
            let requested_us = ids.filter_map(|id| Some((id, *log.requested_us.get(&id)?)));
            piece.history.requested_us = BTreeMap::from_iter(requested_us).into();
            piece.history.gangs = true;
            writer.add(piece)?;
            log.jobs.clear();
        }
    }
    reader.stream = writer;
    machines.into_iter().for_each(|machine| log.submissions.add_machine(machine, 0));
    let mut history = log.submissions.finish(&source.given)?;
    let said = history.log.set_starts(log.starts, log.ran_count);
    said.into_iter().for_each(|note| reader.examiner.tell(&file.label, note));
    history.gangs = true;
    history.nodes = nodes.into();
    history.requested_us = log.requested_us.into();
    Ok(history)
}

fn priority() -> Priority {
    Priority::new(PRIORITY).expect("a valid priority")
}

/// Returns for each line the last one that follows it or an earlier line, or else the line itself.
fn last_relatives(lines: &[Line]) -> Vec<usize> {
    let followers =
        lines.iter().enumerate().filter_map(|(position, line)| Some((line.follows?.0, position)));
    // Never iterated.
    let last_follower: HashMap<u32, usize> = followers.collect();
    let mut last = 0;
    let reach = |(position, line): (usize, &Line)| {
        last = last.max(position).max(last_follower.get(&line.number).copied().unwrap_or(0));
        last
    };
    lines.iter().enumerate().map(reach).collect()
}

fn pool_of(nodes: &[Machine]) -> Machine {
    let sum = |of: fn(&Capacity) -> u64| {
        nodes.iter().map(|it| of(&it.capacity)).fold(0, u64::saturating_add)
    };
    let (cpu, ram) = (MilliCpu(sum(|it| it.cpu.0)), cell::Bytes(sum(|it| it.ram.0)));
    Machine {
        name: "pool".to_owned(),
        capacity: Capacity { cpu, ram, ..Capacity::default() },
        ..Machine::default()
    }
}

fn machines_of_header(
    file: &InputFile,
    text: &Text<'_>,
    asked: &Asked,
) -> Result<Vec<Machine>, TraceError> {
    let label = || file.label.to_string();
    let size = Size::read(&text.bytes).map_err(|(line, problem)| TraceError::Row {
        file: label(),
        line,
        problem: problem.into(),
    })?;
    if size.processors().is_none() {
        let problem = problem!(
            NoMachines,
            "no comment says how many processors there are: add a line such as \
            `; MaxProcs: 128` at the top, or {--cluster=16:cpu=8}"
        );
        return Err(TraceError::Unreadable { file: label(), problem: problem.to_owned() });
    }
    let partitions =
        (1_u64..).zip(&size.partitions).flat_map(|(name, &count)| (0..count).map(move |_| name));
    let mut partitions = partitions.filter(|_| asked.partition.is_some());
    let machine = |(node, processor_count): (u64, u64)| {
        let capacity = Capacity { cpu: MilliCpu(processor_count * 1000), ..Capacity::default() };
        let mut machine = Machine { name: format!("node-{node}"), capacity, ..Machine::default() };
        partitions
            .next()
            .into_iter()
            .for_each(|name| machines::join_partition(&mut machine, &name.to_string()));
        machine
    };
    Ok((0..).zip(size.nodes()).map(machine).collect())
}

/// Reads the jobs. One that has parts and no line for the whole is the sum of its parts.
fn read_lines(
    file: &InputFile,
    text: Text<'_>,
    asked: &Asked,
    examiner: &mut Examiner,
) -> Result<Vec<Line>, TraceError> {
    let (table, too_long) = as_table(&text.bytes, asked);
    let text = Text { bytes: Cow::Owned(table), broken_off: text.broken_off };
    let mut table = Table::of_text(file, text, Header::None, COLUMNS, COLUMNS.len())?;
    examiner.open(&file.label);
    let (mut lines, mut parts, mut numbers, mut last_us) =
        (Vec::new(), Vec::new(), BTreeSet::new(), 0);
    while let Some(row) = table.next_row() {
        let line = row.and_then(|row| read_line(&row, &numbers));
        let Some(line) = examiner.admit(line)? else { continue };
        if let Status::Part(_) = line.status {
            parts.push(line);
            continue;
        }
        if line.submitted_us < last_us {
            examiner.note(FindingKind::TimeReversal, &line.place, || {
                format!("job {} was submitted before the one above", line.number)
            });
        }
        if line.status == Status::ExitCode {
            let jobs = "jobs whose status is outside of the standard, replayed as failed";
            examiner.remark(FindingKind::ClippedValue, jobs, &line.place, || {
                format!("job {}", line.number)
            });
        }
        last_us = line.submitted_us;
        numbers.insert(line.number);
        lines.push(line);
    }
    let mut sums: BTreeMap<u32, Line> = BTreeMap::new();
    for part in parts {
        if numbers.contains(&part.number) {
            examiner.note(FindingKind::PartOfRun, &part.place, || {
                format!("job {} was suspended", part.number)
            });
        } else if let Some(sum) = sums.get_mut(&part.number) {
            sum.ran_us =
                [sum.ran_us, part.ran_us].into_iter().flatten().reduce(|a, b| (a + b).min(1 << 53));
            (sum.processor_count, sum.status) =
                (sum.processor_count.max(part.processor_count), part.status);
        } else {
            let jobs = "jobs that have parts and no line for the whole, replayed as the sum of their parts";
            examiner.remark(FindingKind::PartOfRun, jobs, &part.place, || {
                format!("job {}", part.number)
            });
            sums.insert(part.number, part);
        }
    }
    lines.extend(sums.into_values());
    lines.sort_by_key(|line| line.place.line);
    table.report(examiner);
    for line in too_long {
        let place = Place { file: file.label.clone(), line };
        examiner.note(FindingKind::ExtraField, &place, || {
            format!("more than {} fields", COLUMNS.len())
        });
    }
    Ok(lines)
}

fn read_line(row: &Row<'_>, numbers: &BTreeSet<u32>) -> Result<Line, TraceError> {
    let number = row.integer(NUMBER)?;
    let status = match known::<u32>(row, STATUS)? {
        None | Some(1) => Status::Ended(ActEnd::Finish),
        Some(0) => Status::Ended(ActEnd::Fail),
        Some(3) => Status::Part(ActEnd::Finish),
        Some(2 | 4) => Status::Part(ActEnd::Fail),
        Some(5) => Status::Cancelled,
        Some(_) => Status::ExitCode,
    };
    // The parts of a job have neither a number nor a time of their own.
    let is_part = matches!(status, Status::Part(_));
    if !is_part && numbers.contains(&number) {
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
        // Logs with a wrong one of these three are still read.
        requested_us: known_time(row, REQUESTED_TIME).ok().flatten(),
        memory: row
            .number(MEMORY)
            .ok()
            .flatten()
            .and_then(|it| it.parse().ok())
            .filter(|it| (1e-9..1e18).contains(it)),
        partition: row
            .optional(PARTITION)
            .ok()
            .flatten()
            .filter(|it| !it.starts_with('-'))
            .map(|it| it.trim_end_matches(".0").to_owned()),
        processor_count,
        status,
        user: known::<u32>(row, USER)?.map_or("unknown".to_owned(), |user| user.to_string()),
        follows: preceding.map(|job| (job, thought_us)),
    })
}

/// The jobs so far. The maps are only used for lookups, never iterated.
struct Log {
    submissions: Submissions,
    pools: bool,
    follows_parents: bool,
    requested_us: BTreeMap<u64, u64>,
    starts: Vec<Start>,
    ran_count: usize,
    processor_count: u64,
    users: HashMap<String, UserId>,
    /// The first task of each job, and how long it runs, if that is known.
    jobs: HashMap<u32, Option<(TaskNumber, u64)>>,
}

impl Log {
    fn add(&mut self, line: Line, (room, asked): (&Room, &Asked), examiner: &mut Examiner) {
        let Line { number, submitted_us, .. } = line;
        self.jobs.insert(number, None);
        if !self.submissions.is_in_time(submitted_us) {
            return;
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
                "it needs more processors than there are, and can never run",
            );
        }
        let run = line.run(&mut note);
        let arrival = self.arrival(&line).unwrap_or_else(|| {
            note(FindingKind::RecordedArrival, "it followed another job after a think time");
            Arrival::FromOutside
        });
        let waited_us = line.waited_us.unwrap_or_default();
        let ran_us = line.ran_us.unwrap_or_default();
        self.requested_us.extend(line.requested_us.map(|us| (number.into(), us)));
        if run == Run::Never {
            examiner.remark(FindingKind::MissingValue, NEVER_STARTED, &line.place, || {
                format!("job {number}")
            });
        } else {
            let start = Start::new(number.into(), submitted_us + waited_us, waited_us);
            self.starts.extend(line.waited_us.map(|_| start));
            self.ran_count += 1;
        }
        let user = self.user(line.user);
        let ram = asked.ram_of_a_task(line.memory, task_count);
        let unstated = Unstated { cpu: false, ram: ram.is_none() };
        let (task_count, cores) = if self.pools { (1, task_count) } else { (task_count, 1) };
        let limit = Resources {
            cpu: MilliCpu(u64::from(cores) * 1000),
            ram: ram.unwrap_or_default(),
            unstated,
            ..Resources::default()
        };
        let first = self.submissions.add_folded(
            Job {
                constraints: room.constraints.clone(),
                ..job_of_alike(number.to_string(), user, priority(), 1, limit)
            },
            task_count,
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
            Status::Cancelled | Status::ExitCode => ActEnd::Fail,
            Status::Ended(end) | Status::Part(end) => end,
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
fn as_table(log: &[u8], asked: &Asked) -> (Vec<u8>, Vec<u64>) {
    let line_end = if log.contains(&b'\n') || !log.contains(&b'\r') { b'\n' } else { b'\r' };
    let (mut table, mut too_long) = (Vec::with_capacity(log.len()), Vec::new());
    for (number, line) in (1..).zip(log.split(|byte| *byte == line_end)) {
        if number > 1 {
            table.push(line_end);
        }
        if comment(line).is_some() {
            continue;
        }
        let separator = separator(line);
        if separator.is_some() && !asked.moves_fields() {
            table.extend(line);
            continue;
        }
        let mut fields: Vec<&[u8]> = match separator {
            Some(separator) => line.split(|byte| *byte == separator).collect(),
            None => line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty()).collect(),
        };
        asked.move_fields(&mut fields);
        if fields.len() > COLUMNS.len() {
            too_long.push(number);
        }
        table.extend(fields[..fields.len().min(COLUMNS.len())].join(&b'\t'));
    }
    (table, too_long)
}

/// Returns the separator of a line's fields, as after a spreadsheet saved it; `None` if blanks divide them, and so
/// none is empty. A field after the format's own may be a list.
fn separator(line: &[u8]) -> Option<u8> {
    let words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let is_plain = |word: &&[u8]| !word.contains(&b',') && !word.contains(&b';');
    let is_by_blanks = words.take(COLUMNS.len()).filter(is_plain).count() == COLUMNS.len();
    let field_count = |separator: u8| 1 + line.iter().filter(|byte| **byte == separator).count();
    let sign = b",;".iter().copied().find(|&it| field_count(it) >= COLUMNS.len() && !is_by_blanks);
    sign.or((field_count(b'\t') == COLUMNS.len()).then_some(b'\t'))
}
