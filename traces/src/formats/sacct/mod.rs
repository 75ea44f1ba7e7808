//! Slurm's accounting, as `sacct` writes it, and its nodes as `sinfo` does.
//!
//! Source: sacct(1), sinfo(1). Slurm's K, M, G and T are powers of 1024.

mod columns;
mod dump;
mod json;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::submissions::Run;
use traces_tables::mapped::units::Kind;
use traces_tables::rows::rounded;
use warnings::{GpuColumn, Note};

use crate::format::{Format, Probe};
use crate::job_fields::ID;
use crate::jobs::{self, Extra, JobRow, Jobs, Preset, components};
use crate::machines::gres;

pub(super) const FORMAT: Format = Format::of_jobs(
    ["sacct", "sacct:[NODES,]JOBS", "the history of a Slurm cluster, from `sacct` and `sinfo`"],
    recognises,
    |reader| jobs::history(reader, &PRESET),
);

/// Users choose the columns, so any name that only Slurm has decides.
fn recognises(probe: &Probe) -> bool {
    let has_any = |names: &[&str]| names.iter().any(|name| probe.has_columns(&[name]));
    let has_bars = probe.start.lines().take(20).any(|it| columns::is_header(it.split('|')));
    has_any(&["AllocTRES", "ReqTRES", "JobIDRaw", "AllocGRES", "ReqGRES", "TimelimitRaw"])
        || probe.has_columns(&["JobID", "Submit"]) && has_any(&["NCPUS", "AllocCPUS"])
        || has_bars && probe.columns.iter().any(|it| it == "JobID")
        || dump::is_aligned_or_bare(&probe.start)
        || json::is_one(&probe.start)
}

/// How the table of jobs is read.
pub const PRESET: Preset = Preset {
    // Slurm's priority is a place in its queue, which was its scheduler's decision.
    columns: &[
        "id=JobID",
        "id=JobIDRaw",
        "id=-",
        "ram=-",
        "priority=-",
        "after=-",
        "nodes=NNodes",
        "nodes=AllocNodes",
        "nodes=ReqNodes",
        "requested=TimelimitRaw:min",
        "machine.ram=MEMORY:MiB",
    ],
    extra: &[
        "AllocTRES",
        "ReqTRES",
        "ReqMem",
        "NodeList",
        "ReqCPUS",
        "State",
        "AllocGRES",
        "ReqGRES",
    ],
    adjust,
    rows: dump::open,
    finish,
    time_advice: Some(
        "; run sacct with --parsable2 and a --format that has Submit, Start, End and Elapsed",
    ),
    gpus_in: GpuColumn::AllocTres,
    ..Preset::PLAIN
};
const ALLOCATED: usize = 0;
const REQUESTED: usize = 1;
const MEMORY: usize = 2;
const NODE_LIST: usize = 3;
const CPUS: usize = 4;
const STATE: usize = 5;
const ALLOCATED_GRES: usize = 6;
const REQUESTED_GRES: usize = 7;

/// Marks a number of megabytes as one for each CPU. Old versions print it as a part of the number.
const PER_CPU_FLAG: u64 = 1 << 31;

const HOUR_US: u64 = 3_600_000_000;

fn adjust(job: &mut JobRow, extra: &mut Extra<'_>) -> Result<bool, TraceError> {
    if job.name.contains('.') {
        extra.remark(FindingKind::PartOfRun, "steps, left out: their jobs have the whole", job);
        return Ok(false);
    }
    adjust_times(job, extra);
    let column = if extra.text(ALLOCATED).is_some() { ALLOCATED } else { REQUESTED };
    let resources = extra.text(column).unwrap_or_default();
    let wrong = |at| extra.error(at, "is not as Slurm writes it");
    let (mut typed_gpus, mut has_others) = (0, false);
    for (name, value) in resources.split(',').filter_map(|it| it.split_once('=')) {
        let converted = || dump::converted_count(value)?.try_into().ok();
        let count = || value.parse::<u32>().ok().or_else(converted).ok_or_else(|| wrong(column));
        match name {
            "cpu" if job.milli_cpu.unwrap_or(0) == 0 => {
                job.milli_cpu = Some(u64::from(count()?) * 1000)
            }
            "node" if job.nodes == 1 => (job.nodes, job.states_nodes) = (count()?.max(1), true),
            "mem" if job.ram.is_none() => {
                job.ram = Some(bytes(value).ok_or_else(|| wrong(column))?)
            }
            "gres/gpu" => job.milli_gpu = u64::from(count()?) * 1000,
            _ if name.starts_with("gres/gpu:") => typed_gpus += u64::from(count()?) * 1000,
            _ => has_others |= name.starts_with("gres/") || name.starts_with("license/"),
        }
    }
    // The name of a MIG profile ends in its memory, as `1g.5gb` does.
    let has_slices = resources.contains("g.") && resources.contains("gb=");
    job.milli_gpu = job.milli_gpu.max(typed_gpus);
    // Before 20.11, what was allocated is for the whole job, and what was requested for each node.
    for (at, node_count) in [(ALLOCATED_GRES, 1), (REQUESTED_GRES, job.nodes)] {
        if let Some(text) = extra.text(at).filter(|_| job.milli_gpu == 0) {
            job.milli_gpu = gpus_in(&text, node_count).ok_or_else(|| wrong(at))?;
        }
    }
    job.gpu_type = requested_gpu_types(extra);
    if job.milli_cpu.unwrap_or(0) == 0 {
        job.milli_cpu =
            extra.number(CPUS)?.map(|cpus| rounded(cpus.clamp(0.0, 1e9) * 1e3).unsigned_abs());
    }
    // Slurm writes `0?` for a job that it does not know the memory of.
    let asked = extra.text(MEMORY).filter(|it| job.ram.is_none() && !it.ends_with('?'));
    // Where Slurm allocates no memory, a job without `--mem` shows that of its whole node.
    let is_unallocated = asked.is_some() && column == ALLOCATED;
    if let Some(text) = asked.filter(|_| !is_unallocated) {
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
    for (is_so, rows) in [
        (is_unallocated, "jobs without memory in AllocTRES, whose ReqMem constrains nothing"),
        (
            has_others,
            "jobs with licences or generic resources other than GPUs, which constrain nothing",
        ),
        (
            job.gpu_type.as_ref().is_some_and(|types| types.contains('|')),
            "jobs that ask for several GPU types at once, and may get any mix of them",
        ),
        (has_slices, "jobs with MIG instances, each of which counts as a GPU"),
    ] {
        if is_so {
            extra.remark(FindingKind::MissingValue, rows, job);
        }
    }
    Ok(true)
}

/// Returns the GPU types in `ReqTRES` or `ReqGRES`. A type in `AllocTRES` alone is what Slurm chose, and no request.
fn requested_gpu_types(extra: &Extra<'_>) -> Option<Box<str>> {
    let lists = [REQUESTED, REQUESTED_GRES].map(|column| extra.text(column).unwrap_or_default());
    let items = lists.iter().filter(|list| list.contains(':')).flat_map(|list| gres::gpus(list));
    let types: BTreeSet<&str> = items.filter_map(|item| item.gpu_type).collect();
    (!types.is_empty()).then(|| Vec::from_iter(types).join("|").into())
}

/// `Elapsed` is the run time: it leaves out suspensions, and does not change with the clocks as `Start` and `End` do.
fn adjust_times(job: &mut JobRow, extra: &mut Extra<'_>) {
    let has_no_nodes = extra.text(NODE_LIST).is_some_and(|it| it.starts_with("None"));
    let has_nothing =
        extra.has(ALLOCATED) && extra.text(ALLOCATED).is_none() && job.start == job.end;
    let state = extra.text(STATE).unwrap_or_default();
    if has_no_nodes || has_nothing || job.otherwise == Run::Never || state.starts_with("PENDING") {
        (job.start, job.duration, job.otherwise) = (None, None, Run::Never);
    } else if ["RUNNING", "SUSPENDED"].iter().any(|it| state.starts_with(it)) {
        (job.end, job.otherwise) = (None, Run::Endless);
        extra.remark(
            FindingKind::MissingValue,
            "jobs that still ran when the dump was made, and are cut off at that time",
            job,
        );
    } else if let (None, Some(start), Some(end)) = (job.duration, job.start, job.end)
        && end < start
    {
        job.duration = (end + HOUR_US).checked_sub(start);
        extra.remark(
            FindingKind::TimeReversal,
            "jobs that end before their start, taken to have run into winter time",
            job,
        );
    }
}

/// Returns the milli-GPU in generic resources such as `gpu:v100:2,PER_JOB:gpu:4,mps:1`.
fn gpus_in(list: &str, node_count: u32) -> Option<u64> {
    let milli = |item: gres::Gpus<'_>| {
        let repeats = if item.is_per_job { 1 } else { node_count };
        u64::from(item.count()).checked_mul(u64::from(repeats) * 1000)
    };
    gres::gpus(list)
        .try_fold(0_u64, |sum, item| sum.checked_add(milli(item)?))
        .filter(|&it| it < 1 << 53)
}

fn finish(jobs: &mut Jobs, examiner: &mut Examiner) {
    if !jobs.has_ids && !jobs.ignores(ID) {
        examiner.tell(&jobs.file, Note::StepsAsJobs);
    }
    drop_repeated(jobs, examiner);
    censor_running(jobs);
    join_components(jobs, examiner);
}

/// Kills the jobs that still ran at the last time that the dump tells of. Nobody knows how long they went on, and up to their
/// time limits they would keep others waiting for days after the last arrival.
fn censor_running(jobs: &mut Jobs) {
    let last = |job: &JobRow| {
        job.end.or(job.start.map(|it| it + job.duration.unwrap_or(0))).max(job.submit)
    };
    let rows = jobs.rows.hold();
    let dumped_us = rows.iter().filter_map(last).max();
    for job in rows.iter_mut().filter(|it| it.otherwise == Run::Endless) {
        (job.end, job.duration) = (dumped_us, None);
    }
}

/// Keeps one row of each run. `sacct` lists all jobs that lived in its period, so joined dumps overlap; the row that has
/// an end knows more. A job that was requeued has several starts.
fn drop_repeated(jobs: &mut Jobs, examiner: &mut Examiner) {
    let mut all = std::mem::take(jobs.rows.hold());
    let mut order: Vec<usize> = (0..all.len()).collect();
    let key = |at: usize| (&all[at].name, all[at].start.is_none(), all[at].start);
    order.sort_by_key(|&at| (key(at), all[at].end.is_none()));
    let mut is_kept = vec![true; order.len()];
    for pair in order.windows(2) {
        let (first, second) = (&all[pair[0]], &all[pair[1]]);
        // In the earlier dump it may still have waited.
        let has_waited =
            second.start.is_none() && second.end.is_none() && first.start >= second.submit;
        let is_same = has_waited || (first.start, first.submit) == (second.start, second.submit);
        // An id that was cut off may be that of several jobs.
        if first.name == second.name && is_same && !first.name.ends_with('+') {
            is_kept[pair[1]] = false;
            jobs.remark(
                examiner,
                FindingKind::RepeatedObject,
                "rows that occur twice, as in joined dumps, read once",
                second,
            );
        }
    }
    let mut is_kept = is_kept.into_iter();
    all.retain(|_| is_kept.next().unwrap_or(true));
    *jobs.rows.hold() = all;
}

/// Makes one gang of the components `7+0` and `7+1` of a heterogeneous job, which Slurm starts together.
fn join_components(jobs: &mut Jobs, examiner: &mut Examiner) {
    let mut all = std::mem::take(jobs.rows.hold());
    let mut runs: BTreeMap<(String, Option<u64>), Vec<usize>> = BTreeMap::new();
    for (at, job) in all.iter().enumerate() {
        if let Some((id, _)) = job.name.split_once('+').filter(|it| !it.1.is_empty()) {
            runs.entry((id.to_owned(), job.start)).or_default().push(at);
        }
    }
    for ((id, _), rows) in runs.into_iter().filter(|it| it.1.len() > 1) {
        let first = all[rows[0]].clone();
        let is_apart = rows.iter().any(|&at| all[at].partition != first.partition);
        let has_one_wish = rows.iter().all(|&at| all[at].features == first.features);
        let gang: Vec<&JobRow> = rows.iter().map(|&at| &all[at]).collect();
        let gpu_type = components::shared_gpu_type(&gang);
        if gpu_type.is_none() && gang.iter().any(|job| job.gpu_type.is_some()) {
            jobs.remark(examiner, FindingKind::OrphanConstraint, components::WITHOUT_TYPE, &first);
        }
        let note = match is_apart {
            true => {
                "heterogeneous jobs in several partitions, read as gangs that may use all machines"
            }
            false if !has_one_wish => {
                "heterogeneous jobs with several sets of features, read as gangs without any"
            }
            false => "heterogeneous jobs, whose components are read as one gang",
        };
        jobs.remark(examiner, FindingKind::SplitJob, note, &first);
        let submit = rows.iter().map(|&at| all[at].submit).max().flatten();
        let service = u32::try_from(jobs.services.all.len()).expect("a table has fewer rows");
        jobs.services.all.push(id);
        for at in rows {
            let job = &mut all[at];
            (job.service, job.is_component, job.submit) = (service, true, submit);
            job.partition = if is_apart { 0 } else { job.partition };
            // One gang has one set of rules.
            job.features = if has_one_wish { job.features } else { 0 };
            job.gpu_type.clone_from(&gpu_type);
        }
    }
    *jobs.rows.hold() = all;
}

/// Parses memory, which is in megabytes if it has no unit.
fn bytes(text: &str) -> Option<u64> {
    let number = text.trim_end_matches(['K', 'M', 'G', 'T']);
    let unit = Some(&text[number.len()..]).filter(|it| !it.is_empty()).unwrap_or("M");
    let number = number.parse::<f64>().ok().filter(|it| it.is_finite())?;
    u64::try_from(rounded(number * Kind::Bytes.unit(&format!("{unit}i"))?.1)).ok()
}
