//! The GPU jobs of Microsoft's Philly (ATC '19): the original `cluster_job_log`, or the table of Pollux and Sia.
//!
//! Source: the README of `msr-fiddle/philly-traces`.

use serde::Deserialize;
use traces_model::error::TraceError;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::submissions::Run;
use traces_tables::input::InputFile;
use traces_tables::mapped::units;
use traces_tables::records::parse_json;
use warnings::problem;

use crate::format::{Format, Reader};
use crate::jobs::{self, JobRow, Jobs, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "philly",
        "philly:[VCS,]JOBS",
        "the GPU jobs of Microsoft's Philly, and the nodes of each virtual cluster",
    ],
    |it| it.has_columns(&["timestamp", "num_gpus", "cluster"]) || is_original(&it.start),
    history,
);

/// How the table of jobs is read.
pub const PRESET: Preset =
    Preset { columns: &["partition=cluster", "machine.ram=-"], gpus_of_a_node: 8, ..Preset::PLAIN };

fn is_original(start: &str) -> bool {
    start.trim_start().starts_with('[') && start.contains("\"attempts\"")
}

#[derive(Deserialize)]
struct Job {
    jobid: String,
    user: Option<String>,
    vc: Option<String>,
    status: Option<String>,
    submitted_time: String,
    attempts: Vec<Attempt>,
}

#[derive(Deserialize)]
struct Attempt {
    start_time: Option<String>,
    end_time: Option<String>,
    detail: Vec<Server>,
}

#[derive(Deserialize)]
struct Server {
    gpus: Vec<String>,
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let (machines, path) = reader.source.machines_and_jobs()?;
    let file = reader.read_table(&path)?;
    let jobs = match file.text() {
        Ok(text)
            if is_original(&String::from_utf8_lossy(
                &text.bytes[..text.bytes.len().min(1 << 16)],
            )) =>
        {
            original(reader, &file)?
        }
        Ok(_) | Err(_) => Jobs::of(reader, &file, &PRESET)?,
    };
    let machines = jobs::machines_of(reader, machines.as_deref(), &jobs, &PRESET)?;
    jobs::build(reader, machines, jobs)
}

/// Reads the original. A job runs for as long as all its attempts, on the GPUs of its largest one.
fn original(reader: &mut Reader<'_>, file: &InputFile) -> Result<Jobs, TraceError> {
    if reader
        .source
        .reading
        .columns
        .iter()
        .flat_map(|it| it.split(','))
        .any(|it| !it.starts_with("machine."))
    {
        return Err(reader
            .source
            .error(problem!(UnfitTrace, "{--columns} does not apply to `cluster_job_log`")));
    }
    let mut jobs = Jobs::new(file.label.clone(), true);
    reader.examiner.open(&file.label);
    for (line, job) in (1..).zip(parse_json::<Vec<Job>>(file)?) {
        let time = |text: Option<&String>| u64::try_from(units::instant(text?, None).ok()?).ok();
        let length =
            |it: &Attempt| time(it.end_time.as_ref())?.checked_sub(time(it.start_time.as_ref())?);
        let gpus = |it: &Attempt| it.detail.iter().map(|server| server.gpus.len() as u64).sum();
        let still_runs = job.attempts.last().is_some_and(|it| {
            time(it.start_time.as_ref()).is_some() && time(it.end_time.as_ref()).is_none()
        });
        let row = JobRow {
            user: jobs.users.number(job.user.as_deref()),
            partition: jobs.partitions.number(job.vc.as_deref()),
            submit: time(Some(&job.submitted_time)),
            duration: job
                .attempts
                .iter()
                .filter_map(length)
                .reduce(u64::saturating_add)
                .map(|us| us.min(1 << 53))
                .filter(|_| !still_runs),
            otherwise: if still_runs { Run::Endless } else { Run::Unmeasured },
            has_failed: job.status.is_some_and(|it| it != "Pass"),
            milli_gpu: job.attempts.iter().map(gpus).max().unwrap_or(0_u64) * 1000,
            ..JobRow::new(line, job.jobid)
        };
        let place = jobs.place(&row);
        let wrong = || place.field("submitted_time", "is no date");
        if reader.examiner.admit(row.submit.ok_or_else(wrong))?.is_none() {
            continue;
        }
        if row.milli_gpu == 0 {
            let rows = "jobs without an attempt, whose GPUs are unknown, left out";
            reader.examiner.remark(FindingKind::MissingValue, rows, &place, || row.name);
            continue;
        }
        if still_runs {
            let rows = "jobs whose last attempt had not ended, taken to run on";
            jobs.remark(&mut reader.examiner, FindingKind::MissingValue, rows, &row);
        }
        jobs.rows.push(row);
    }
    Ok(jobs)
}
