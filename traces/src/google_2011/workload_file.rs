//! The file beside the tables of a replay's events, which holds what they cannot.
//!
//! The tables of 2011 have no GPUs, gangs, dependencies, constraints or names, and say nothing of work that was not done.
//! So this file has the replay's whole workload. It is gzipped JSON Lines: a [`Header`], and a [`Stored`] history.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;

use cell::{
    Bytes, Capacity, Cell, Host, Job, Machine, MachineId, MilliCpu, Priority, Resources, Task,
    TaskState, UserId,
};
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::history::{
    Act, ActEnd, Arrival, BatchLog, Family, History, Life, Outside, TaskNumber, What,
};
use traces_model::keys::TaskKey;
use traces_model::kinship::Kinship;
use traces_model::scale::Scale;
use traces_model::submissions::{TASK_COUNT_MAX, job_of_alike};
use traces_model::usage::curves::Curves;
use traces_model::usage::{RecordedStart, Usage};
use traces_tables::input::watch::{self, Aspect};
use traces_tables::input::{self, InputFile};
use warnings::Note;

use crate::format::Reader;
use crate::google_2011::tables::tables_hash;
use crate::rules::Rules;
use crate::source::Source;

const NAME: &str = "workload.jsonl.gz";
const VERSION: u32 = 1;

/// Longest header. It has the name of a trace.
const HEADER_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) workload_file: u32,
    /// What 1 stands for in the tables.
    pub(crate) scale: Scale,
    pub(crate) gangs: bool,
    /// Whether some jobs of several tasks are no gangs, which the tables cannot tell.
    pub(crate) is_mixed: bool,
    /// The defaults of the first replay's trace.
    pub(crate) is_google_2011: bool,
    pub(crate) is_job_table: bool,
    /// The name of the synthetic trace that was drawn from the stored history.
    pub(crate) generator: Option<String>,
    /// Whether the first replay held back the tasks that never ran.
    pub(crate) holds_never_ran: bool,
    pub(crate) tables_sha256: String,
}

impl Header {
    pub(crate) fn new(scale: Scale, history: &History) -> Self {
        Self {
            workload_file: VERSION,
            scale,
            gangs: history.gangs,
            is_mixed: history.gangs
                && (history.log.terms.values().any(|it| !it.is_gang)
                    || history.first_numbers().iter().any(|&it| {
                        history.lives.get(it as usize).is_some_and(|it| it.key.index > 0)
                    })),
            is_google_2011: false,
            is_job_table: false,
            generator: None,
            holds_never_ran: false,
            tables_sha256: String::new(),
        }
    }

    /// Reads the header in a folder; `None` if that has no such file.
    pub(crate) fn of(folder: &Path) -> Result<Option<Self>, TraceError> {
        let path = folder.join(NAME);
        if !path.exists() {
            return Ok(None);
        }
        watch::note(&path, Aspect::Content);
        let read = || {
            let mut line = String::new();
            BufReader::new(GzDecoder::new(File::open(&path)?).take(HEADER_BYTES_MAX))
                .read_line(&mut line)?;
            let header: Self = serde_json::from_str(&line)?;
            match header.workload_file {
                VERSION if header.scale.is_valid() => Ok(header),
                _ => Err(io::Error::other("a later version wrote it")),
            }
        };
        read().map(Some).map_err(|error| input::unreadable(&path, &error))
    }

    /// Returns the header of a source that is read with its workload.
    pub(crate) fn of_source(source: &Source) -> Result<Option<Self>, TraceError> {
        match source.format == "google-2011" && !source.reading.tables {
            true => Self::of(&source.folder()?),
            false => Ok(None),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Stored {
    begin_us: u64,
    end_us: u64,
    users: Vec<String>,
    machines: Vec<StoredMachine>,
    absent: Vec<u32>,
    jobs: Vec<StoredJob>,
    lives: Vec<StoredLife>,
    /// Work, position in [`ENDS`], time until the next.
    acts: Vec<(u64, usize, Option<u64>)>,
    /// Time, kind in the order of [`What`], and its one or two numbers.
    outside: Vec<(u64, u8, u32, u32)>,
    families: Vec<Vec<(u64, TaskNumber)>>,
    /// Job, name, parent.
    kinship: Vec<(u64, Option<usize>, Option<u64>)>,
    dependencies: BTreeMap<u64, Vec<u64>>,
    requested_us: BTreeMap<u64, u64>,
    usage: Option<Vec<StoredUsage>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    fragments: BTreeMap<u64, Vec<(u64, u64)>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    log: Option<BatchLog>,
    #[serde(default, skip_serializing_if = "Curves::is_empty")]
    curves: Curves,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    usage_starts: Vec<RecordedStart>,
}

/// Job id, index, arrival, range of acts, repeated acts, whether the task ran, family.
type StoredLife = (u64, u32, StoredArrival, [u32; 2], u32, bool, Option<u32>);

/// Window, job id, index, shares of CPU and memory.
type StoredUsage = (u64, u64, u32, [u32; 2]);

const ENDS: [ActEnd; 4] = [ActEnd::Finish, ActEnd::Fail, ActEnd::Restart, ActEnd::Lost];

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum StoredArrival {
    Beginning,
    Outside,
    Update,
    Parent(TaskNumber, u64),
}

#[derive(Serialize, Deserialize)]
struct StoredMachine {
    name: String,
    /// Milli-CPU, RAM, disk, GPUs.
    capacity: (u64, u64, Option<u64>, u32),
    attributes: BTreeMap<String, String>,
    rack: Option<String>,
    power: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct StoredJob {
    name: String,
    user: u32,
    priority: u16,
    rules: Rules,
    is_pinned: bool,
    tasks: Vec<Alike>,
}

/// Tasks with consecutive indexes that are the same in all else.
#[derive(Serialize, Deserialize)]
struct Alike {
    index: u32,
    count: u32,
    limit: Resources,
    reservation: Option<Resources>,
    runs: bool,
    on: Option<u32>,
}

fn alike(tasks: &[Task]) -> Vec<Alike> {
    let goes_on = |a: &Task, b: &Task| {
        (a.index.checked_add(1), a.limit, a.state, a.reservation)
            == (Some(b.index), b.limit, b.state, b.reservation)
    };
    let of = |tasks: &[Task]| {
        let Task { index, limit, state, reservation, .. } = tasks[0];
        let on = if let TaskState::Running { on: Some(Host::Machine(on)) } = state {
            Some(on.0)
        } else {
            None
        };
        Alike {
            index,
            count: traces_model::keys::small(tasks.len()),
            limit,
            reservation,
            runs: tasks[0].is_running(),
            on,
        }
    };
    tasks.chunk_by(goes_on).map(of).collect()
}

impl Stored {
    fn of(history: &History) -> Self {
        let machine = |it: &Machine| StoredMachine {
            name: it.name.clone(),
            capacity: (
                it.capacity.cpu.0,
                it.capacity.ram.0,
                it.capacity.disk.map(|it| it.0),
                it.capacity.gpu_count,
            ),
            attributes: it.attributes.clone(),
            rack: it.rack.clone(),
            power: it.power.clone(),
        };
        let job = |it: &Job| StoredJob {
            name: it.name.clone(),
            user: it.user.0,
            priority: it.priority.get(),
            rules: Rules::of(it),
            is_pinned: it.tied_to_machines,
            tasks: alike(&it.tasks),
        };
        let life = |it: &Life| {
            let arrival = match it.arrival {
                Arrival::AtBeginning => StoredArrival::Beginning,
                Arrival::FromOutside => StoredArrival::Outside,
                Arrival::ByUpdate => StoredArrival::Update,
                Arrival::FromParent { parent, after_us } => StoredArrival::Parent(parent, after_us),
            };
            (
                it.key.job,
                it.key.index,
                arrival,
                [it.acts.start, it.acts.end],
                it.repeated_count,
                it.has_run,
                it.parent_in,
            )
        };
        let outside = |&Outside { time_us, what }: &Outside| match what {
            What::Kill(task) => (time_us, 0, task, 0),
            What::Leave(machine) => (time_us, 1, machine.0, 0),
            What::Resize(from, to) => (time_us, 2, from.0, to.0),
            What::Join(machine) => (time_us, 3, machine.0, 0),
            What::Update(from, to) => (time_us, 4, from, to),
            What::Submit(task) => (time_us, 5, task, 0),
        };
        let ids: BTreeSet<u64> = history.lives.iter().map(|it| it.key.job).collect();
        let kinship = ids
            .into_iter()
            .map(|id| (id, history.kinship.name_of(id), history.kinship.parent_of(id)));
        Self {
            begin_us: history.begin_us,
            end_us: history.end_us,
            users: history.cell.users.to_vec(),
            machines: history.cell.machines.iter().map(machine).collect(),
            absent: history.absent.iter().map(|it| it.0).collect(),
            jobs: history.cell.jobs.iter().map(job).collect(),
            lives: history.lives.iter().map(life).collect(),
            acts: history
                .acts
                .iter()
                .map(|it| (it.work_us, it.end as usize, it.back_after_us))
                .collect(),
            outside: history.outside.iter().map(outside).collect(),
            families: history.families.iter().map(|it| it.kills.clone()).collect(),
            kinship: kinship.filter(|it| it.1.is_some() || it.2.is_some()).collect(),
            dependencies: history.dependencies.clone(),
            requested_us: (*history.requested_us).clone(),
            log: Some(history.log.clone()).filter(|it| *it != BatchLog::default()),
            curves: history.usage.as_ref().map(|usage| usage.curves.clone()).unwrap_or_default(),
            usage_starts: history
                .usage
                .as_ref()
                .map(|usage| usage.starts.clone())
                .unwrap_or_default(),
            fragments: history.usage.as_ref().map(|it| it.fragments.clone()).unwrap_or_default(),
            usage: history.usage.as_ref().map(|it| {
                it.parts().map(|(at, key, used)| (at, key.job, key.index, used)).collect()
            }),
        }
    }

    /// Returns the history; `None` if a number is out of range.
    fn history(self, source: &str) -> Option<History> {
        let within = |number: u32, count: usize| Some(number).filter(|&it| (it as usize) < count);
        let counts = [
            self.machines.len(),
            self.lives.len(),
            self.families.len(),
            self.users.len(),
            self.acts.len(),
        ];
        let (machine, task) =
            (|id| within(id, counts[0]).map(MachineId), |number| within(number, counts[1]));
        let time = |us: u64| Some(us).filter(|&us| us < 1 << 56);
        let task_count: u64 =
            self.jobs.iter().flat_map(|job| &job.tasks).map(|it| u64::from(it.count)).sum();
        (task_count == counts[1] as u64
            && task_count <= TASK_COUNT_MAX
            && self.begin_us <= self.end_us)
            .then_some(())?;
        let machines = self.machines.into_iter().map(|it| {
            let (cpu, ram, disk, gpu_count) = it.capacity;
            (cpu.max(ram) < 1 << 53 && gpu_count as usize <= cell::GPU_DEVICE_COUNT_MAX)
                .then_some(())?;
            let capacity =
                Capacity { cpu: MilliCpu(cpu), ram: Bytes(ram), disk: disk.map(Bytes), gpu_count };
            let StoredMachine { name, attributes, rack, power, .. } = it;
            Some(Machine { name, capacity, attributes, rack, power, packages: BTreeSet::new() })
        });
        let jobs = self.jobs.into_iter().map(|it| {
            let mut tasks = Vec::new();
            for Alike { index, count, limit, reservation, runs, on } in it.tasks {
                let on =
                    on.map_or(Some(None), |on| machine(on).map(|on| Some(Host::Machine(on))))?;
                let state = if runs { TaskState::Running { on } } else { TaskState::Pending };
                let indexes = index..index.checked_add(count)?;
                tasks.extend(indexes.map(|index| Task {
                    state,
                    reservation,
                    ..Task::new(index, limit)
                }));
            }
            let user = UserId(within(it.user, counts[3])?);
            let mut job =
                job_of_alike(it.name, user, Priority::new(it.priority)?, 0, Resources::default());
            it.rules.apply(&mut job);
            Some(Job { tasks: tasks.into(), tied_to_machines: it.is_pinned, ..job })
        });
        let lives = self.lives.into_iter().map(
            |(job, index, arrival, [from, to], repeated_count, has_run, family)| {
                let arrival = match arrival {
                    StoredArrival::Beginning => Arrival::AtBeginning,
                    StoredArrival::Outside => Arrival::FromOutside,
                    StoredArrival::Update => Arrival::ByUpdate,
                    StoredArrival::Parent(parent, us) => {
                        Arrival::FromParent { parent: task(parent)?, after_us: time(us)? }
                    }
                };
                (to as usize <= counts[4] && repeated_count <= to.checked_sub(from)?)
                    .then_some(())?;
                let parent_in = family.map_or(Some(None), |it| within(it, counts[2]).map(Some))?;
                Some(Life {
                    key: TaskKey { job, index },
                    arrival,
                    acts: from..to,
                    repeated_count,
                    has_run,
                    parent_in,
                })
            },
        );
        let acts = self.acts.into_iter().map(|(work_us, end, back_after_us)| {
            time(work_us.max(back_after_us.unwrap_or(0)))?;
            Some(Act { work_us, end: *ENDS.get(end)?, back_after_us })
        });
        let outside = self.outside.into_iter().map(|(time_us, kind, a, b)| {
            let what = match kind {
                0 => What::Kill(task(a)?),
                1 => What::Leave(machine(a)?),
                2 => What::Resize(machine(a)?, machine(b)?),
                3 => What::Join(machine(a)?),
                4 => What::Update(task(a)?, task(b)?),
                _ => What::Submit(task(a)?),
            };
            (time_us >= self.begin_us).then_some(Outside { time_us, what })
        });
        let families = self.families.into_iter().map(|kills| {
            kills.iter().all(|it| time(it.0).and(task(it.1)).is_some()).then_some(Family { kills })
        });
        let mut kinship = Kinship::default();
        self.kinship.into_iter().for_each(|(job, name, parent)| kinship.add(job, name, parent));
        let cell = Cell {
            machines: machines.collect::<Option<_>>()?,
            users: self.users.into(),
            jobs: jobs.collect::<Option<_>>()?,
            ..Cell::default()
        };
        let usage = self.usage.map(|it| {
            it.into_iter().map(|(at, job, index, used)| (at, TaskKey { job, index }, used))
        });
        let mut history = History::new(source, cell);
        history.log = Some(self.log.unwrap_or_default()).filter(BatchLog::is_sound)?;
        history.begin_us = self.begin_us;
        history.end_us = time(self.end_us)?;
        history.lives = lives.collect::<Option<_>>()?;
        history.acts = acts.collect::<Option<_>>()?;
        history.outside = outside.collect::<Option<Vec<_>>>().filter(|it| it.is_sorted())?;
        history.families = families.collect::<Option<_>>()?;
        history.absent = self.absent.into_iter().map(machine).collect::<Option<_>>()?;
        history.kinship = kinship;
        history.usage = if self.curves.is_empty() {
            usage.map(|it| Usage::of_parts(it).with_fragments(self.fragments).into())
        } else {
            let curves = Some(self.curves).filter(Curves::is_sound)?;
            self.usage_starts.iter().all(|start| start.at_us < 1 << 56).then_some(())?;
            Some(Usage::of_curves(curves).with_starts(self.usage_starts).into())
        };
        history.requested_us = self.requested_us.into();
        history.dependencies = self.dependencies;
        Some(history)
    }
}

/// Writes the file under another name, and renames it.
pub(crate) fn write(folder: &Path, header: &Header, history: Option<&History>) -> io::Result<()> {
    let output = user_files::OutputFile::create(&folder.join(NAME))?;
    let mut file = BufWriter::new(GzEncoder::new(output, flate2::Compression::fast()));
    serde_json::to_writer(&mut file, header)?;
    writeln!(file)?;
    serde_json::to_writer(&mut file, &history.map(Stored::of))?;
    writeln!(file)?;
    let output = file.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?;
    output.as_file().sync_all()?;
    output.finish()
}

/// Reads the workload of a source; `None` if its tables have to be read instead.
pub(crate) fn history(reader: &mut Reader<'_>) -> Result<Option<History>, TraceError> {
    let Some(header) = Header::of_source(reader.source)? else { return Ok(None) };
    let folder = reader.source.folder()?;
    let file = InputFile::read(&folder.join(NAME))?;
    if tables_hash(&folder).ok() != Some(header.tables_sha256) {
        reader.examiner.tell(&file.label, Note::ChangedTables);
        return Ok(None);
    }
    reader.hash.add(NAME, &file);
    let text = file.whole_text()?;
    let wrong = |problem: String| TraceError::Row {
        file: file.label.to_string(),
        line: 2,
        problem: problem.into(),
    };
    let stored =
        serde_json::from_str::<Option<Stored>>(text.split_once('\n').unwrap_or_default().1);
    let Some(stored) = stored.map_err(|error| wrong(error.to_string()))? else { return Ok(None) };
    let mut history = stored
        .history(&reader.source.given)
        .ok_or_else(|| wrong("a number is out of range".into()))?;
    (history.gangs, history.holds_never_ran) = (header.gangs, header.holds_never_ran);
    history.generator = header.generator;
    if !reader.options.follows_parents {
        history.open_loop();
    }
    if history.generator.is_none() && reader.options.until_us < history.end_us {
        history.end_at(reader.options.until_us.max(history.begin_us));
    }
    Ok(Some(history))
}
