//! A workload of OpenDC: `tasks.parquet`, CPU usage in `fragments.parquet`, and hosts in a topology.
//!
//! The tasks are in the batch band, so that reclamation has an effect on them.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use cell::{Band, Bytes, Capacity, Machine, MilliCpu};
use serde::Deserialize;
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_model::keys::TaskKey;
use traces_model::usage::{Usage, WINDOW_US as USAGE_WINDOW_US};
use traces_tables::input::{InputFile, find_table};
use traces_tables::records::{Records, parse_json};
use traces_tables::rows::{Layout, rounded};
use warnings::{Note, Problem, problem};

use crate::format::{Format, Reader};
use crate::jobs::{self, Jobs, Preset};
use crate::machines;

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "opendc",
        "opendc:[TOPOLOGY,]DIR",
        "an OpenDC workload with CPU usage over time: tasks.parquet, and optionally fragments.parquet",
    ],
    |it| it.has_entry("tasks.parquet"),
    history,
);

/// How the table of tasks is read. The unit of memory is that of OpenDC's documentation.
pub const PRESET: Preset = Preset {
    columns: &["submit=submission_time:ms", "duration=duration:ms", "ram=mem_capacity:MiB"],
    // It is read with the usage.
    extra: &["cpu_capacity"],
    spans: false,
    band: Band::Batch,
    ..Preset::PLAIN
};

/// Most windows of usage. Our own limit, the memory of a few gigabytes.
const WINDOW_COUNT_MAX: usize = 50_000_000;

/// A bare size of memory from this on is in bytes: in MiB it would be a petabyte.
const MIB_COUNT_MAX: f64 = 1e9;

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let source = reader.source;
    let (topology, folder) = source.machines_and_jobs()?;
    let missing = || source.error("the folder has no tasks.parquet");
    let tasks = reader.read(&find_table(&folder, "tasks")?.ok_or_else(missing)?)?;
    let jobs = Jobs::of(reader, &tasks, &PRESET)?;
    let machines = match topology {
        Some(path) if !source.reading.states_machines() => hosts(reader, &path)?,
        topology => jobs::machines_of(reader, topology.as_deref(), &jobs, &PRESET)?,
    };
    let most = machines.iter().map(|it| it.capacity.ram.0).max().filter(|&it| it > 0);
    if let Some(job) = jobs.rows.iter().find(|job| most.is_some() && job.ram > most)
        && !source.reading.columns.iter().any(|it| it.contains("ram="))
    {
        let problem = problem!(
            UnclearUnit,
            "in MiB it is more than any machine has; state the unit, as in {--columns=ram=mem_capacity:KiB}"
        );
        return Err(jobs.place(&job).field("mem_capacity", problem));
    }
    let has_power = machines.iter().any(|it| it.terms().power.is_some());
    let usage = match find_table(&folder, "fragments")?.filter(|_| reader.options.reads_usage) {
        Some(path) => Some(usage(reader, &tasks, &path, &jobs, has_power)?.into()),
        None => None,
    };
    let mut history = jobs::build(reader, machines, jobs)?;
    history.usage = usage;
    Ok(history)
}

/// Calls `each` with the id and two numbers of each row.
fn rows(
    reader: &mut Reader<'_>,
    file: &InputFile,
    names: [&str; 2],
    mut each: impl FnMut(&str, [f64; 2]) -> Result<(), &'static str>,
) -> Result<(), TraceError> {
    let is_known = |name: &str| name == "id" || names.contains(&name);
    let mut records = Records::open(file, &Layout { is_known: &is_known, without_header: &[] })?;
    let mut column =
        |name| records.column(name)?.ok_or_else(|| records.lacks(name, Problem::default()));
    let [id, first, second] = [column("id")?, column(names[0])?, column(names[1])?];
    records.for_each(&mut reader.examiner, |row, _| {
        let number = |column| {
            let number = row.number(Some(column))?.filter(|it| (0.0..1e12).contains(it));
            number.ok_or_else(|| row.error(column, "is empty or out of range"))
        };
        let name = row.value(Some(id)).text().unwrap_or_default();
        each(&name, [number(first)?, number(second)?]).map_err(|problem| row.error(id, problem))
    })
}

/// Averages the fragments over windows. Those of a task follow one another from its submission on. It uses all its
/// memory, of which the fragments say nothing.
fn usage(
    reader: &mut Reader<'_>,
    tasks: &InputFile,
    path: &Path,
    jobs: &Jobs,
    keeps_fragments: bool,
) -> Result<Usage, TraceError> {
    let origin_us = jobs::origin_us(jobs);
    // Never iterated: each task's position, the end of its fragments so far, and its milli-CPU for one MHz.
    let mut known: HashMap<String, (usize, u64, f64)> = HashMap::new();
    for (at, job) in jobs.rows.iter().enumerate() {
        known.insert(job.name.clone(), (at, job.submit.unwrap_or_default() - origin_us, 0.0));
    }
    rows(reader, tasks, ["cpu_count", "cpu_capacity"], |id, [cores, mhz]| {
        known.get_mut(id).into_iter().for_each(|task| task.2 = cores * 1000.0 / mhz.max(1.0));
        Ok(())
    })?;
    // Milli-CPU times microseconds, and microseconds.
    let mut sums: BTreeMap<(usize, u64), (f64, f64)> = BTreeMap::new();
    let (fragments, until_us) = (reader.read(path)?, reader.options.until_us);
    let mut kept: Vec<Vec<(u64, u64)>> = vec![Vec::new(); jobs.rows.len()];
    rows(reader, &fragments, ["duration", "cpu_usage"], |id, [ms, mhz]| {
        let (at, now_us, milli_each) = known.get_mut(id).ok_or("is not among the tasks")?;
        let end_us = now_us.saturating_add(rounded(ms * 1e3).unsigned_abs());
        if keeps_fragments && *now_us < until_us {
            let (own, used) = (&mut kept[*at], rounded(mhz * *milli_each * 1e3).unsigned_abs());
            own.pop();
            own.extend(own.last().is_none_or(|it| it.1 != used).then_some((*now_us, used)));
            own.push((end_us, 0));
        }
        while *now_us < end_us.min(until_us) {
            let window = *now_us / USAGE_WINDOW_US;
            let next_us = end_us.min((window + 1) * USAGE_WINDOW_US);
            let (sum, us) = (sums.entry((*at, window)).or_default(), (next_us - *now_us) as f64);
            *sum = (sum.0 + mhz * *milli_each * us, sum.1 + us);
            *now_us = next_us;
            if sums.len() > WINDOW_COUNT_MAX {
                return Err("makes too much usage: end the replay earlier");
            }
        }
        Ok(())
    })?;
    let kept = (1..).zip(kept).filter(|it| !it.1.is_empty());
    Ok(Usage::of_windows(sums.into_iter().map(|((at, window), (sum, us))| {
        let used = [rounded(sum / us).unsigned_abs(), jobs.rows.get(at).ram.unwrap_or(0)];
        (window, TaskKey { job: at as u64 + 1, index: 0 }, used)
    }))
    .with_fragments(kept.collect()))
}

#[derive(Deserialize)]
struct Topology {
    clusters: Vec<Cluster>,
}

#[derive(Deserialize)]
struct Cluster {
    count: Option<u32>,
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Host {
    name: Option<String>,
    count: Option<u32>,
    cpu: Cpu,
    memory: Memory,
    gpu: Option<Gpu>,
}

#[derive(Deserialize)]
struct Gpu {
    count: Option<u16>,
}

#[derive(Deserialize)]
struct Cpu {
    #[serde(rename = "coreCount")]
    core_count: u16,
    count: Option<u16>,
}

#[derive(Deserialize)]
struct Memory {
    #[serde(alias = "memorySize")]
    size: serde_json::Value,
}

fn hosts(reader: &mut Reader<'_>, path: &Path) -> Result<Vec<Machine>, TraceError> {
    let file = reader.read(path)?;
    let wrong = |problem: String| TraceError::Unreadable {
        file: file.label.to_string(),
        problem: problem.into(),
    };
    let mut all = Vec::new();
    for cluster in parse_json::<Topology>(&file)?.clusters {
        for Host { name, count, cpu, memory, gpu } in cluster.hosts {
            let size = match (memory.size.as_str(), memory.size.as_f64()) {
                (Some(text), _) => text.replace(' ', "").replace("Bytes", "").replace("bytes", ""),
                (None, Some(number)) if number >= MIB_COUNT_MAX => {
                    reader.examiner.tell_once(&file.label, Note::MemoryInBytes { memory: number });
                    format!("{number:.0}")
                }
                (None, _) => format!("{}Mi", memory.size),
            };
            let capacity = Capacity {
                cpu: MilliCpu(u64::from(cpu.core_count) * u64::from(cpu.count.unwrap_or(1)) * 1000),
                ram: Bytes::parse(&size)
                    .map_err(|error| wrong(format!("`memory.size`: {error}")))?,
                gpu_count: gpu.map_or(0, |it| it.count.unwrap_or(1).into()),
                ..Capacity::default()
            };
            if capacity.gpu_count as usize > cell::GPU_DEVICE_COUNT_MAX {
                return Err(wrong(format!(
                    "`gpu.count` is more than {}",
                    cell::GPU_DEVICE_COUNT_MAX
                )));
            }
            let count = u64::from(count.unwrap_or(1)) * u64::from(cluster.count.unwrap_or(1));
            let model = Machine { name: name.unwrap_or_default(), capacity, ..Machine::default() };
            machines::add_alike(&mut all, count, &model)
                .map_err(|it| wrong(format!("`count` {it}")))?;
        }
    }
    Ok(all)
}
