//! A workload of Batsim. Each of its machines is one core, and a job takes its machines at once.
//!
//! Source: "Workload" in Batsim's documentation.

use std::collections::BTreeMap;

use cell::{Capacity, Machine, MilliCpu};
use serde::Deserialize;
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_tables::records::parse_json;
use traces_tables::rows::rounded;

use crate::format::{Format, Reader};
use crate::jobs::{self, JobRow, Jobs};
use crate::machines;
use crate::machines::cluster::of_cluster;

pub(super) const FORMAT: Format = Format {
    takes_columns: false,
    ..Format::of_jobs(
        ["batsim", "batsim:FILE", "a Batsim workload that uses delay profiles"],
        |it| it.start.contains("\"subtime\"") && it.start.contains("\"profile\""),
        history,
    )
};

/// Deepest nesting of sequences, which also ends a cycle of them.
const DEPTH_MAX: usize = 16;

#[derive(Deserialize)]
struct Workload {
    nb_res: Option<u64>,
    jobs: Vec<Job>,
    profiles: BTreeMap<String, Profile>,
}

#[derive(Deserialize)]
struct Job {
    id: serde_json::Value,
    subtime: f64,
    res: u32,
    walltime: Option<f64>,
    profile: String,
}

#[derive(Deserialize)]
struct Profile {
    delay: Option<f64>,
    seq: Option<Vec<String>>,
    repeat: Option<f64>,
    ret: Option<i64>,
}

/// Returns the seconds of each profile that is a delay or a sequence of them, and whether it fails. A failure ends its
/// sequence.
fn delays(profiles: &BTreeMap<String, Profile>) -> BTreeMap<&str, (f64, bool)> {
    let mut known: BTreeMap<&str, (f64, bool)> = BTreeMap::new();
    for (name, profile) in (0..DEPTH_MAX).flat_map(|_| profiles) {
        let add = |(sum, has_failed): (f64, bool), name: &String| match has_failed {
            true => Some((sum, true)),
            false => known.get(&**name).map(|it| (sum + it.0, it.1)),
        };
        let once = profile.seq.as_ref().and_then(|names| names.iter().try_fold((0.0, false), add));
        let repeat = profile.repeat.unwrap_or(1.0);
        let sequence =
            once.map(|(seconds, fails)| (if fails { seconds } else { seconds * repeat }, fails));
        let own = profile.delay.map(|it| (it, false)).or(sequence);
        known
            .extend(own.map(|it| (&**name, (it.0, it.1 || profile.ret.is_some_and(|it| it != 0)))));
    }
    known
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let source = reader.source;
    let file = reader.read(&source.path("FILE")?)?;
    let workload: Workload = parse_json(&file)?;
    let delays = delays(&workload.profiles);
    let mut jobs = Jobs::new(file.label.clone(), true);
    reader.examiner.open(&file.label);
    for (line, job) in (1..).zip(&workload.jobs) {
        let name = job.id.as_str().map_or_else(|| job.id.to_string(), str::to_owned);
        let row = JobRow::new(line, name);
        let place = jobs.place(&row);
        let us = |seconds: f64| {
            (0.0..9e9).contains(&seconds).then(|| rounded(seconds * 1e6).unsigned_abs())
        };
        let read = || {
            let problem =
                format!("{:?} is no delay, so its run time depends on a platform", job.profile);
            let delay = delays.get(&*job.profile).and_then(|it| Some((us(it.0)?, it.1)));
            let (delay, fails) = delay.ok_or_else(|| place.field("profile", problem))?;
            let requested = job.walltime.and_then(us).filter(|&it| it > 0);
            Ok(JobRow {
                submit: Some(
                    us(job.subtime).ok_or_else(|| place.field("subtime", "is out of range"))?,
                ),
                // Batsim kills a job at its wall time.
                duration: Some(delay.min(requested.unwrap_or(u64::MAX))),
                has_failed: fails || requested.is_some_and(|it| it < delay),
                requested,
                milli_cpu: Some(1000),
                tasks: Some(job.res)
                    .filter(|&it| it > 0)
                    .ok_or_else(|| place.field("res", "is 0"))?,
                is_gang: Some(true),
                ..row
            })
        };
        jobs.rows.extend(reader.examiner.admit(read())?);
    }
    let mut machines = of_cluster(reader)?.unwrap_or_default();
    if machines.is_empty() {
        let capacity = Capacity { cpu: MilliCpu(1000), ..Capacity::default() };
        let count = workload.nb_res.ok_or_else(|| machines::missing(source))?;
        let added =
            machines::add_alike(&mut machines, count, &Machine { capacity, ..Machine::default() });
        added.map_err(|problem| source.error(format!("`nb_res` {problem}")))?;
    }
    jobs::build(reader, machines, jobs)
}
