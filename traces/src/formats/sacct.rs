//! Slurm's accounting, as `sacct --parsable2` writes it, and its nodes as `sinfo` does.
//!
//! Source: sacct(1), sinfo(1). Slurm's K, M, G and T are powers of 1024.

use crate::error::TraceError;
use crate::format::Format;
use crate::jobs::units::Kind;
use crate::jobs::{self, Extra, JobRow, Preset};
use crate::records::rounded;
use crate::submissions::Run;

pub(super) const FORMAT: Format = Format::of_jobs(
    ["sacct", "sacct:[NODES,]JOBS", "the history of a Slurm cluster, from `sacct` and `sinfo`"],
    |it| {
        it.has_columns(&["JobID", "Submit"])
            && ["AllocTRES", "NCPUS", "AllocCPUS"].iter().any(|name| it.has_columns(&[name]))
    },
    |reader| jobs::history(reader, &PRESET),
);

pub(crate) const PRESET: Preset = Preset {
    // Slurm's priority is a place in its queue, which was its scheduler's decision.
    columns: &[
        "id=JobID",
        "id=JobIDRaw",
        "ram=-",
        "priority=-",
        "after=-",
        "requested=TimelimitRaw:min",
        "machine.ram=MEMORY:MiB",
    ],
    extra: &["AllocTRES", "ReqTRES", "ReqMem", "NodeList", "ReqCPUS"],
    adjust,
    ..Preset::PLAIN
};
const ALLOCATED: usize = 0;
const REQUESTED: usize = 1;
const MEMORY: usize = 2;
const NODE_LIST: usize = 3;
const CPUS: usize = 4;

/// Marks a number of megabytes as one for each CPU. Old versions print it as a part of the number.
const PER_CPU_FLAG: u64 = 1 << 31;

fn adjust(job: &mut JobRow, extra: &mut Extra<'_>) -> Result<bool, TraceError> {
    if job.name.contains('.') {
        return Ok(false); // a step
    }
    let has_no_nodes = extra.text(NODE_LIST).is_some_and(|it| it.starts_with("None"));
    let has_nothing =
        extra.has(ALLOCATED) && extra.text(ALLOCATED).is_none() && job.start == job.end;
    if has_no_nodes || has_nothing || job.otherwise == Run::Never {
        (job.start, job.duration, job.otherwise) = (None, None, Run::Never);
    } else if job.start.zip(job.end).is_some_and(|(start, end)| start <= end) {
        // `Elapsed` leaves out the time of a suspension, but knows of a change to winter time.
        job.duration = None;
    }
    let column = if extra.text(ALLOCATED).is_some() { ALLOCATED } else { REQUESTED };
    let resources = extra.text(column).unwrap_or_default();
    let wrong = |at| extra.error(at, "is not as Slurm writes it");
    let mut typed_gpus = 0;
    for (name, value) in resources.split(',').filter_map(|it| it.split_once('=')) {
        let count = || value.parse::<u32>().map_err(|_| wrong(column));
        match name {
            "cpu" if job.milli_cpu.unwrap_or(0) == 0 => {
                job.milli_cpu = Some(u64::from(count()?) * 1000)
            }
            "node" if job.nodes == 1 => job.nodes = count()?.max(1),
            "mem" if job.ram.is_none() => {
                job.ram = Some(bytes(value).ok_or_else(|| wrong(column))?)
            }
            "gres/gpu" => job.milli_gpu = u64::from(count()?) * 1000,
            _ if name.starts_with("gres/gpu:") => typed_gpus += u64::from(count()?) * 1000,
            _ => {}
        }
    }
    job.milli_gpu = job.milli_gpu.max(typed_gpus);
    if job.milli_cpu.unwrap_or(0) == 0 {
        job.milli_cpu =
            extra.number(CPUS)?.map(|cpus| rounded(cpus.clamp(0.0, 1e9) * 1e3).unsigned_abs());
    }
    // Slurm writes `0?` for a job that it does not know the memory of.
    if let Some(text) = extra.text(MEMORY).filter(|it| job.ram.is_none() && !it.ends_with('?')) {
        let amount = bytes(text.trim_end_matches(['n', 'c'])).ok_or_else(|| wrong(MEMORY))?;
        let cores = job.milli_cpu.unwrap_or(1000) / 1000;
        job.ram = Some(match (amount.checked_sub(PER_CPU_FLAG << 20), text.chars().last()) {
            (Some(each), _) => each.saturating_mul(cores),
            (None, Some('c')) => amount.saturating_mul(cores),
            (None, Some('n')) => amount.saturating_mul(job.nodes.into()),
            (None, _) => amount,
        });
    }
    if job.ram.is_some_and(|bytes| bytes >= 1 << 53) {
        return Err(wrong(if extra.has(MEMORY) { MEMORY } else { column }));
    }
    Ok(true)
}

/// Parses memory, which is in megabytes if it has no unit.
fn bytes(text: &str) -> Option<u64> {
    let number = text.trim_end_matches(['K', 'M', 'G', 'T']);
    let unit = Some(&text[number.len()..]).filter(|it| !it.is_empty()).unwrap_or("M");
    let number = number.parse::<f64>().ok().filter(|it| it.is_finite())?;
    u64::try_from(rounded(number * Kind::Bytes.unit(&format!("{unit}i"))?.1)).ok()
}
