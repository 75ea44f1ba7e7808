//! Decides which rows become jobs, and counts their tasks before any task is made.

use traces_model::doctor::Topic;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::keys::small;
use traces_model::submissions::{NEVER_STARTED, Run, Submissions};
use warnings::{Counted, problem};

use super::resources::Has;
use super::shapes::{Shapes, is_gang};
use crate::format::Reader;
use crate::jobs::division::{Adjustment, Division};
use crate::jobs::read::{JobRow, Jobs};
use crate::jobs::rooms::Rooms;
use crate::jobs::span::{CPU, Part};
use crate::machines::Room;

const SPREAD: &str =
    "jobs that are too large for one GPU type's share of a node, and span such shares";
const DIVIDED_EVENLY: &str = "jobs on parts of several nodes, whose cores are divided evenly although the recorded schedule may have differed";

/// The rows that become jobs.
pub(super) struct Selection {
    /// Their positions.
    pub(super) kept: Vec<u32>,
    pub(super) task_count: u64,
    /// The most tasks of one row.
    pub(super) largest_count: u64,
    pub(super) has_gangs: bool,
    pub(super) is_elastic: bool,
}

/// Selects the rows that have machines and arrive in time, and reports what is assumed about them.
pub(super) fn select(
    jobs: &Jobs,
    shapes: &Shapes,
    earliest_us: &[u64],
    submissions: &mut Submissions,
    reader: &mut Reader<'_>,
) -> Result<Selection, TraceError> {
    let examiner = &mut reader.examiner;
    let needs_gpu = !shapes.has.cpu && jobs.rows.iter().any(|job| job.milli_gpu > 0);
    let mut selection = Selection {
        kept: Vec::with_capacity(jobs.rows.len()),
        task_count: 0,
        largest_count: 0,
        has_gangs: false,
        is_elastic: false,
    };
    for (position, job) in jobs.rows.iter().enumerate() {
        let job = &*job;
        let Some(room) = shapes.rooms.get(job) else {
            report_without_room(jobs, job, examiner);
            continue;
        };
        if !submissions.is_in_time(earliest_us[position]) {
            continue;
        }
        // Such a job would take nothing, and count as a job that did not wait.
        if needs_gpu && job.milli_gpu == 0 {
            let rows = "jobs without GPUs, left out because the machines state no CPUs";
            jobs.remark(examiner, FindingKind::MissingCapacity, rows, job);
            continue;
        }

        let division = shapes.divide(job, room);
        let part_count = Part::count_all(&division.parts);
        report_assumptions(jobs, job, shapes.has, examiner);
        report_division(jobs, job, room, &division, examiner);
        if job.bounds.is_some() && (part_count > 1 || job.service > 0 || job.is_gang == Some(false))
        {
            let problem =
                "an elastic job is one row, and a gang of `tasks` that each fit a machine";
            return Err(jobs.place(job).field("max-tasks", problem));
        }

        let copy_count = job.bounds.map_or(job.tasks, |[_, most]| most);
        selection.has_gangs |= is_gang(job, part_count) || job.is_component;
        selection.is_elastic |= job.bounds.is_some();
        let own_count = part_count.saturating_mul(copy_count.into());
        selection.task_count = own_count.saturating_add(selection.task_count);
        selection.largest_count = selection.largest_count.max(own_count);
        let is_held = reader.holding.is_whole() || selection.is_elastic;
        submissions
            .check_room(if is_held { selection.task_count } else { own_count })
            .map_err(|problem| jobs.place(job).field("tasks", problem))?;
        submissions.foresee(job.priority, job.run());
        selection.kept.push(small(position));
    }

    if selection.kept.is_empty() {
        check_gpu_types(jobs, &shapes.rooms)?;
    }
    Ok(selection)
}

fn report_without_room(jobs: &Jobs, job: &JobRow, examiner: &mut Examiner) {
    let kind = FindingKind::OrphanConstraint;
    match &job.gpu_type {
        Some(name) => examiner.remark(kind, Counted::UnknownGpuTypes, &jobs.place(job), || {
            format!("job {} for {}", job.name, quoted(name))
        }),
        None => jobs.remark(examiner, kind, "jobs of partitions without machines, left out", job),
    }
}

/// Reports the values that a row lacks, or that are rounded.
fn report_assumptions(jobs: &Jobs, job: &JobRow, has: Has, examiner: &mut Examiner) {
    let mut remark = |kind, rows| jobs.remark(examiner, kind, rows, job);
    if !job.milli_gpu.is_multiple_of(1000) && (job.milli_gpu > 1000 || job.nodes > 1) {
        remark(
            FindingKind::ClippedValue,
            "jobs with a fraction beyond one GPU, rounded up to whole GPUs",
        );
    }
    if job.milli_cpu.is_none() && has.cpu {
        remark(
            FindingKind::ImputedValue,
            "jobs without CPUs, taken to need a core or one for each GPU",
        );
    }
    if job.run() == Run::Never {
        remark(FindingKind::MissingValue, NEVER_STARTED);
    }
    if job.run() == Run::Unmeasured {
        remark(
            FindingKind::ImputedValue,
            "jobs without a run time, taken to run as long as others",
        );
    }
}

/// Reports a job that is not divided among nodes as its row says.
fn report_division(
    jobs: &Jobs,
    job: &JobRow,
    room: &Room,
    division: &Division,
    examiner: &mut Examiner,
) {
    let mut remark = |kind, rows: Topic| jobs.remark(examiner, kind, rows, job);
    let Division { parts, adjustment } = division;
    let milli_cpu = parts[parts.len() - 1].each[CPU];
    let fills_nodes = || room.sizes.iter().any(|(size, _)| size.cpu.0 == milli_cpu);
    if job.nodes > 1 && job.hosts > 0 && job.milli_gpu == 0 && !fills_nodes() {
        remark(FindingKind::SplitJob, DIVIDED_EVENLY.into());
    }
    match adjustment {
        Some(Adjustment::Spread) => remark(FindingKind::SplitJob, SPREAD.into()),
        Some(Adjustment::Reduced) => {
            remark(FindingKind::ClippedValue, Counted::ReducedToGpuType.into())
        }
        None if Part::count_all(parts) > u64::from(job.nodes) => {
            remark(
                FindingKind::SplitJob,
                "jobs that are larger than a node, and span nodes".into(),
            );
        }
        None => {}
    }
}

/// Names a GPU type that no machine has, as the reason why no job is left.
fn check_gpu_types(jobs: &Jobs, rooms: &Rooms) -> Result<(), TraceError> {
    let mut without_room = jobs.rows.iter().filter(|job| rooms.get(job).is_none());
    let Some((job, name)) =
        without_room.find_map(|job| job.gpu_type.clone().map(|name| (job, name)))
    else {
        return Ok(());
    };
    let problem = problem!(
        "no machine has {name:?}, and no job is left; to ignore the types, add {--columns=gpu-type=-}",
        name
    );
    Err(jobs.place(&job).field("gpu-type", problem))
}
