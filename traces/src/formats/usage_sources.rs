//! Reads the two extracts with usage from their published files, with the same results as from their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use traces_model::error::TraceError;
use traces_tables::input::{self, listed, unpacked};
use warnings::{Note, problem};

use super::usage_extracts::{
    Days, GOOGLE_BYTES, GOOGLE_MILLI_CPU, GoogleJob, for_each_row_of, request, whole,
};
use crate::format::Reader;
use crate::google_2011::t0;
use crate::services::{Service, WINDOWS_PER_DAY, WindowUsage};

/// Bitbrains' extract has the 14 days from 9 August 2013, at midnight in Amsterdam.
const BITBRAINS_BEGIN_S: u64 = 1_375_999_200;
const BITBRAINS_WINDOW_COUNT: usize = 14 * WINDOWS_PER_DAY;
const WINDOW_S: u64 = 300;

/// A VM that ran for a smaller share of those days is left out.
const RUNNING_PERCENT_MIN: usize = 90;

/// The folder that Google's archive unpacks to.
const GOOGLE_FOLDER: &str = "GCD_VMs";

/// Returns the files of a folder whose names have a key, by their keys.
fn files_by<K: Ord>(
    folder: &Path,
    key_of: impl Fn(&str) -> Option<K>,
) -> Result<BTreeMap<K, PathBuf>, TraceError> {
    let files = listed(folder)?.into_iter();
    Ok(files.filter_map(|(name, path)| Some((key_of(unpacked(&name))?, path))).collect())
}

/// One row of a VM's file.
#[derive(Clone, Copy)]
struct Reading {
    cores: f64,
    used_cores: f64,
    mebibytes: f64,
}

/// Reads the VMs of a folder with files such as `1.csv`; `None` if it has no such file.
pub(super) fn bitbrains_vms(
    reader: &mut Reader<'_>,
    folder: &Path,
) -> Result<Option<Vec<Service>>, TraceError> {
    let files = files_by(folder, |name| name.strip_suffix(".csv")?.parse::<u64>().ok())?;
    if files.is_empty() {
        return Ok(None);
    }

    let mut vms = Vec::new();
    for (id, path) in &files {
        vms.extend(bitbrains_vm(*id, &bitbrains_windows(reader, path)?));
    }
    if vms.is_empty() {
        return Err(reader.source.error(problem!(
            UnfitTrace,
            "no VM ran in the 14 days from 9 August 2013, as those of rnd/2013-8 do; \
             {--usage} reads the files of other months"
        )));
    }
    let note = Note::PartlyRunningVms { kept_count: vms.len(), vm_count: files.len() };
    reader.examiner.tell(&reader.source.format, note);
    Ok(Some(vms))
}

/// Returns the last reading in each window in which a VM ran.
fn bitbrains_windows(
    reader: &mut Reader<'_>,
    path: &Path,
) -> Result<Vec<Option<Reading>>, TraceError> {
    // Whatever the header says, the times are seconds and the sizes are KiB.
    let names =
        ["Timestamp [ms]", "CPU cores", "CPU usage [%]", "Memory capacity provisioned [KB]"];
    let mut windows = vec![None; BITBRAINS_WINDOW_COUNT];
    let file = reader.read(path)?;
    for_each_row_of(reader, &file, &names, &[], |row| {
        let cores = row.number(1)?;
        let used_cores = row.number(2)? / 100.0 * cores;
        let reading = Reading { cores, used_cores, mebibytes: row.number(3)? / 1024.0 };
        let since_s = whole(row.number(0)?.floor()).checked_sub(BITBRAINS_BEGIN_S);
        let window = since_s.and_then(|since_s| usize::try_from(since_s / WINDOW_S).ok());
        if let Some(slot) = window.and_then(|window| windows.get_mut(window))
            && cores > 0.0
        {
            *slot = Some(reading);
        }
        Ok(())
    })?;
    Ok(windows)
}

/// Returns a VM with its largest size, unless it was off for too long. A gap repeats the last reading.
fn bitbrains_vm(id: u64, windows: &[Option<Reading>]) -> Option<Service> {
    let readings = || windows.iter().flatten();
    if readings().count() * 100 < windows.len() * RUNNING_PERCENT_MIN {
        return None;
    }
    let cores = readings().map(|reading| reading.cores).fold(0.0, f64::max).round_ties_even();
    let mebibytes = readings().map(|reading| reading.mebibytes).fold(0.0, f64::max).ceil();
    let request = request(cores * 1e3, mebibytes * f64::from(1 << 20));

    let mut last = *readings().next()?;
    let usage = |reading: &Option<Reading>| {
        last = reading.unwrap_or(last);
        let hundredths = (100.0 * last.used_cores.min(cores)).round_ties_even();
        WindowUsage { milli_cpu: 10 * whole(hundredths), bytes: request.ram.0 }
    };
    let windows = windows.iter().map(usage).collect();
    Some(Service { name: id.to_string(), replica_count: 1, request, windows })
}

/// What the name of a file such as `vm_3418309_1` says.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct JobDay {
    job: u64,
    day: u64,
}

impl JobDay {
    fn parse(name: &str) -> Option<Self> {
        let (job, day) = name.strip_prefix("vm_")?.split_once('_')?;
        Some(Self { job: job.parse().ok()?, day: day.parse().ok()? })
    }
}

/// Reads the jobs of the unpacked archive; `None` if the folder has none of its files.
///
/// The archive has no requests. They are known for the jobs that ran on the first day and are in the bundled trace.
pub(super) fn google_jobs(
    reader: &mut Reader<'_>,
    folder: &Path,
) -> Result<Option<BTreeMap<u64, GoogleJob>>, TraceError> {
    let inner = folder.join(GOOGLE_FOLDER);
    let files = files_by(if inner.is_dir() { &inner } else { folder }, JobDay::parse)?;
    if files.is_empty() {
        return Ok(None);
    }

    let mut jobs = bundled_jobs(reader)?;
    jobs.retain(|&job, _| files.contains_key(&JobDay { job, day: 1 }));
    let job_count = files.keys().map(|name| name.job).collect::<BTreeSet<_>>().len();
    let note = Note::JobsWithoutRequests { kept_count: jobs.len(), job_count };
    if jobs.is_empty() {
        return Err(reader.source.error(note));
    }
    reader.examiner.tell(&reader.source.format, note);

    for (JobDay { job, day }, path) in &files {
        let Some(job) = jobs.get_mut(job) else { continue };
        let (mut cpu, mut memory) = (Vec::new(), Vec::new());
        let (file, names) = (reader.read(path)?, ["cpu", "memory"]);
        for_each_row_of(reader, &file, &names, &names, |row| {
            cpu.push((100.0 * row.number(0)?).round_ties_even());
            memory.push((100.0 * row.number(1)?).round_ties_even());
            Ok(())
        })?;
        if cpu.len() != WINDOWS_PER_DAY {
            let problem = format!("expected {WINDOWS_PER_DAY} rows, found {}", cpu.len());
            return Err(TraceError::Unreadable {
                file: input::label(path),
                problem: problem.into(),
            });
        }
        job.cpu.insert(*day, cpu);
        job.memory.insert(*day, memory);
    }
    Ok(Some(jobs))
}

/// Returns the jobs that run in the bundled trace, each with the mean request of its tasks and without usage.
fn bundled_jobs(reader: &mut Reader<'_>) -> Result<BTreeMap<u64, GoogleJob>, TraceError> {
    #[derive(Default)]
    struct Sums {
        task_count: u32,
        cpu: f64,
        memory: f64,
    }

    let mut all: BTreeMap<u64, Sums> = BTreeMap::new();
    let names = ["job_id", "state", "cpu_request", "memory_request"];
    for_each_row_of(reader, &t0::bundled_tasks(), &names, &[], |row| {
        if row.text(1).as_deref() == Some("running") {
            let sums = all.entry(whole(row.number(0)?)).or_default();
            sums.task_count += 1;
            sums.cpu += row.number(2)?;
            sums.memory += row.number(3)?;
        }
        Ok(())
    })?;

    let job = |Sums { task_count, cpu, memory }| {
        // The tables of the extract have five digits.
        let mean = |sum: f64| {
            format!("{:.4e}", sum / f64::from(task_count)).parse::<f64>().expect("it is a number")
        };
        let request = request(mean(cpu) * GOOGLE_MILLI_CPU, mean(memory) * GOOGLE_BYTES);
        GoogleJob { task_count, request, cpu: Days::new(), memory: Days::new() }
    };
    Ok(all.into_iter().map(|(id, sums)| (id, job(sums))).collect())
}
