//! Two extracts of public traces that have usage over many days.
//!
//! A folder has either their published files, which `usage_sources` reads, or the tables of `scripts/extract-usage.py`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::PathBuf;

use cell::{Bytes, Capacity, MilliCpu, Resources};
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_tables::input::{self, InputFile, find_table};
use traces_tables::records::Records;
use traces_tables::rows::{Layout, rounded};
use warnings::{Note, Problem};

use super::usage_sources;
use crate::format::{Format, Reader};
use crate::services::{self, Service, WINDOWS_PER_DAY, WindowUsage};
use crate::source::Source;

pub(super) const GOOGLE_SERVICES: Format = Format {
    history: Some(google_services),
    takes_cluster: true,
    is_job_table: true,
    ..Format::new(
        "google-2011-services",
        "google-2011-services:DIR[,seed=S]",
        "an extract of Google's long-running jobs with ten days of usage: the unpacked GCD_VMs.tar.gz, or the tables jobs and usage",
    )
};

pub(super) const BITBRAINS: Format = Format {
    history: Some(bitbrains),
    takes_cluster: true,
    is_job_table: true,
    ..Format::new(
        "bitbrains",
        "bitbrains:DIR[,seed=S]",
        "an extract of Bitbrains' VMs with two weeks of CPU usage: the published folder rnd/2013-8, or the tables tasks and fragments",
    )
};

/// The size that this project assumes for Google's largest machine, which is the unit of the trace.
pub(super) const GOOGLE_MILLI_CPU: f64 = 32_000.0;
pub(super) const GOOGLE_BYTES: f64 = (128_u64 << 30) as f64;

/// The maximum number of replicas that are kept of one of Google's jobs, so that no job dominates a small cell.
const REPLICAS_MAX: u32 = 50;

const fn machine_with(gibibytes: u64) -> Capacity {
    Capacity { cpu: MilliCpu(16_000), ram: Bytes(gibibytes << 30), disk: None, gpu_count: 0 }
}

pub(super) fn whole(amount: f64) -> u64 {
    rounded(amount).unsigned_abs()
}

pub(super) fn request(milli_cpu: f64, bytes: f64) -> Resources {
    Resources { cpu: MilliCpu(whole(milli_cpu)), ram: Bytes(whole(bytes)), ..Resources::default() }
}

/// The parts of an extract's name.
struct Name {
    folder: PathBuf,
    /// The seed of the order in which the services start.
    seed: u64,
}

impl Name {
    fn of(source: &Source) -> Result<Self, TraceError> {
        let Some((folder, seed)) =
            source.path.as_deref().and_then(|path| path.rsplit_once(",seed="))
        else {
            return Ok(Self { folder: source.folder()?, seed: 1 });
        };
        let seed = seed
            .parse()
            .map_err(|_| source.error(format!("seed={seed}: expected a whole number")))?;
        Ok(Self { folder: input::path(folder), seed })
    }
}

/// A row, whose fields are numbered as in the list of wanted columns.
pub(super) struct Row<'r, 'f> {
    records: &'r Records<'f>,
    columns: &'r [usize],
}

impl Row<'_, '_> {
    fn error(&self, field: usize, problem: &str) -> TraceError {
        self.records.error(self.columns[field], problem)
    }

    pub(super) fn text(&self, field: usize) -> Option<Cow<'_, str>> {
        self.records.value(Some(self.columns[field])).text()
    }

    pub(super) fn number(&self, field: usize) -> Result<f64, TraceError> {
        let number = self.records.number(Some(self.columns[field]))?;
        number
            .filter(|number| (0.0..1e12).contains(number))
            .ok_or_else(|| self.error(field, "is empty or out of range"))
    }
}

fn for_each_row(
    reader: &mut Reader<'_>,
    table: &str,
    names: &[&str],
    each: impl FnMut(Row<'_, '_>) -> Result<(), TraceError>,
) -> Result<(), TraceError> {
    let problem = format!(
        "the folder has no table `{table}`, and no published file either: 1.csv of Bitbrains' rnd/2013-8, or vm_* of the \
         unpacked GCD_VMs.tar.gz"
    );
    let path = find_table(&Name::of(reader.source)?.folder, table)?;
    let file = reader.read(&path.ok_or_else(|| reader.source.error(problem))?)?;
    for_each_row_of(reader, &file, names, &[], each)
}

/// Visits the rows of a file. `without_header` names the columns of a file that has no header.
pub(super) fn for_each_row_of(
    reader: &mut Reader<'_>,
    file: &InputFile,
    names: &[&str],
    without_header: &[&str],
    mut each: impl FnMut(Row<'_, '_>) -> Result<(), TraceError>,
) -> Result<(), TraceError> {
    let layout = Layout { is_known: &|name| names.contains(&name), without_header };
    let mut records = Records::open(file, &layout)?;
    let columns = names
        .iter()
        .map(|name| records.column(name)?.ok_or_else(|| records.lacks(name, Problem::default())));
    let columns: Vec<usize> = columns.collect::<Result<_, _>>()?;
    records.for_each(&mut reader.examiner, |records, _| each(Row { records, columns: &columns }))
}

/// The windows of each day: the sum over a job's tasks, in ten-thousandths of the largest machine.
pub(super) type Days = BTreeMap<u64, Vec<f64>>;

pub(super) struct GoogleJob {
    pub task_count: u32,
    pub request: Resources,
    pub cpu: Days,
    pub memory: Days,
}

impl GoogleJob {
    /// Returns the usage of one task. The source counts a restarted task twice, so each window is the median of three.
    fn usage_of_a_task(&self, days: &Days, unit: f64) -> Vec<u64> {
        let sums: Vec<f64> = days.values().flatten().copied().collect();
        let median = |window: usize| {
            let mut three = [window.saturating_sub(1), window, (window + 1).min(sums.len() - 1)]
                .map(|neighbour| sums[neighbour]);
            three.sort_by(f64::total_cmp);
            whole(three[1] / 1e4 * unit / f64::from(self.task_count))
        };
        (0..sums.len()).map(median).collect()
    }
}

fn google_jobs(reader: &mut Reader<'_>) -> Result<BTreeMap<u64, GoogleJob>, TraceError> {
    let folder = Name::of(reader.source)?.folder;
    if find_table(&folder, "jobs")?.is_none()
        && let Some(jobs) = usage_sources::google_jobs(reader, &folder)?
    {
        return Ok(jobs);
    }

    let mut jobs = BTreeMap::new();
    for_each_row(reader, "jobs", &["job_id", "tasks", "cpu_request", "memory_request"], |row| {
        let task_count = u32::try_from(whole(row.number(1)?)).ok().filter(|&count| count > 0);
        let job = GoogleJob {
            task_count: task_count.ok_or_else(|| row.error(1, "is no number of tasks"))?,
            request: request(row.number(2)? * GOOGLE_MILLI_CPU, row.number(3)? * GOOGLE_BYTES),
            cpu: Days::new(),
            memory: Days::new(),
        };
        jobs.insert(whole(row.number(0)?), job)
            .map_or(Ok(()), |_| Err(row.error(0, "occurs twice")))
    })?;

    let windows: Vec<String> = (0..WINDOWS_PER_DAY).map(|window| format!("w{window}")).collect();
    let mut names = vec!["job_id", "day", "resource"];
    names.extend(windows.iter().map(String::as_str));
    for_each_row(reader, "usage", &names, |row| {
        let job = jobs
            .get_mut(&whole(row.number(0)?))
            .ok_or_else(|| row.error(0, "is not among the jobs"))?;
        let days = match row.text(2).as_deref() {
            Some("cpu") => &mut job.cpu,
            Some("memory") => &mut job.memory,
            _ => return Err(row.error(2, "is neither `cpu` nor `memory`")),
        };
        let sums = (3..names.len()).map(|field| row.number(field)).collect::<Result<_, _>>()?;
        days.insert(whole(row.number(1)?), sums)
            .map_or(Ok(()), |_| Err(row.error(1, "occurs twice")))
    })?;
    Ok(jobs)
}

fn google_services(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let mut jobs = google_jobs(reader)?;
    let all_count = jobs.len();
    let day_count = jobs.values().map(|job| job.cpu.len()).max().unwrap_or(0);
    jobs.retain(|_, job| job.cpu.len() == day_count && job.memory.keys().eq(job.cpu.keys()));
    let note = Note::IncompleteServices {
        kept_count: jobs.len(),
        job_count: all_count,
        day_count,
        cut_count: jobs.values().filter(|job| job.task_count > REPLICAS_MAX).count(),
        replicas_max: REPLICAS_MAX,
    };
    reader.examiner.tell(&reader.source.format, note);

    let service = |(id, job): (u64, GoogleJob)| {
        let cpu = job.usage_of_a_task(&job.cpu, GOOGLE_MILLI_CPU);
        let memory = job.usage_of_a_task(&job.memory, GOOGLE_BYTES);
        Service {
            name: id.to_string(),
            replica_count: job.task_count.min(REPLICAS_MAX),
            request: job.request,
            windows: cpu
                .into_iter()
                .zip(memory)
                .map(|(milli_cpu, bytes)| WindowUsage { milli_cpu, bytes })
                .collect(),
        }
    };
    services::history(
        reader,
        machine_with(64),
        Name::of(reader.source)?.seed,
        jobs.into_iter().map(service).collect(),
    )
}

/// Reads the VMs. Each uses all its memory, because the trace measures active memory and not resident memory.
fn bitbrains_vms(reader: &mut Reader<'_>) -> Result<Vec<Service>, TraceError> {
    let folder = Name::of(reader.source)?.folder;
    if find_table(&folder, "tasks")?.is_none()
        && let Some(vms) = usage_sources::bitbrains_vms(reader, &folder)?
    {
        return Ok(vms);
    }

    let mut vms = BTreeMap::new();
    for_each_row(reader, "tasks", &["id", "cpu_count", "mem_capacity", "cpu_capacity"], |row| {
        let id = whole(row.number(0)?);
        let request = request(row.number(1)? * 1e3, row.number(2)? * f64::from(1 << 20));
        if whole(row.number(3)?) != request.cpu.0 {
            return Err(row.error(3, "is not 1000 per core as in the extract: use `opendc:DIR`"));
        }
        let vm = Service { name: id.to_string(), replica_count: 1, request, windows: Vec::new() };
        vms.insert(id, vm).map_or(Ok(()), |_| Err(row.error(0, "occurs twice")))
    })?;

    for_each_row(reader, "fragments", &["id", "duration", "cpu_usage"], |row| {
        let vm = vms
            .get_mut(&whole(row.number(0)?))
            .ok_or_else(|| row.error(0, "is not among the tasks"))?;
        if whole(row.number(1)?) != 300_000 {
            return Err(row.error(1, "is not five minutes as in the extract: use `opendc:DIR`"));
        }
        vm.windows.push(WindowUsage { milli_cpu: whole(row.number(2)?), bytes: vm.request.ram.0 });
        Ok(())
    })?;
    Ok(vms.into_values().collect())
}

fn bitbrains(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let vms = bitbrains_vms(reader)?;
    services::history(reader, machine_with(256), Name::of(reader.source)?.seed, vms)
}
