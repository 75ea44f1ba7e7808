//! Computes lost work, cascades and delay again from the table of attempts, for all tasks and for each band.

use std::collections::{BTreeMap, BTreeSet};

use cell::Band;
use replay::Report;
use replay::records::{AttemptRecord, TaskRecord};

use super::tables::check_near;

const PREEMPTIONS: [&str; 2] = ["preempted", "evicted"];
const OTHER_EVICTIONS: [&str; 5] =
    ["machine-failed", "drained", "interrupted", "out-of-room", "out-of-memory"];

#[derive(Default)]
struct Totals {
    lost_core_s: f64,
    lost_gpu_s: f64,
    waited_core_s: f64,
    waited_gpu_s: f64,
    cascade_count: u32,
    eviction_count_max: u32,
}

fn totals(attempts: &[AttemptRecord], tasks: &[TaskRecord], band: Option<Band>) -> Totals {
    let counts = |own: Band| band.is_none_or(|band| band == own);
    let mut totals = Totals::default();
    let mut victims = BTreeSet::new();
    let mut eviction_counts = BTreeMap::<_, u32>::new();
    let mut waits_s = BTreeMap::<_, f64>::new();

    for attempt in attempts {
        let task = (&attempt.job_id, attempt.task_index);
        let preemptor = attempt.preemptor_job_id.as_ref().zip(attempt.preemptor_task_index);
        let is_cascade = preemptor.is_some_and(|preemptor| victims.contains(&preemptor));
        let is_preempted = PREEMPTIONS.contains(&attempt.cause);
        let eviction_count = eviction_counts.entry(task).or_default();
        *eviction_count += u32::from(is_preempted || OTHER_EVICTIONS.contains(&attempt.cause));
        *waits_s.entry(task).or_default() += attempt.start - attempt.queued;
        if is_preempted {
            victims.insert(task);
        } else {
            victims.remove(&task);
        }

        if counts(attempt.band) {
            totals.lost_core_s += attempt.lost_work * attempt.requested_cpu;
            totals.lost_gpu_s += attempt.lost_work * attempt.requested_gpus;
            totals.waited_core_s += (attempt.start - attempt.queued) * attempt.requested_cpu;
            totals.waited_gpu_s += (attempt.start - attempt.queued) * attempt.requested_gpus;
            totals.cascade_count += u32::from(is_cascade);
            totals.eviction_count_max = totals.eviction_count_max.max(*eviction_count);
        }
    }

    // A wait that no start has ended is only in the table of tasks.
    for task in tasks.iter().filter(|task| counts(task.band)) {
        let before_attempts_s = waits_s.remove(&(&task.job_id, task.task_index)).unwrap_or(0.0);
        totals.waited_core_s += (task.queued_time - before_attempts_s) * task.requested_cpu;
        totals.waited_gpu_s += (task.queued_time - before_attempts_s) * task.requested_gpus;
    }
    totals
}

pub(super) fn check(
    attempts: &[AttemptRecord],
    tasks: &[TaskRecord],
    report: &Report,
) -> anyhow::Result<()> {
    let rows = report.metrics.rows();
    for band in [None].into_iter().chain(Band::ALL.map(Some)) {
        let totals = totals(attempts, tasks, band);
        let check = |key: &str, computed: f64| {
            let group = band.map_or("all", Band::name);
            let row = rows.iter().find(|row| row.metric.key == key && row.group == group);
            check_near(&format!("{key}.{group}"), row.map_or(0.0, |row| row.value), computed)
        };
        check("lost_work_core_hours", totals.lost_core_s / 3600.0)?;
        check("lost_work_gpu_hours", totals.lost_gpu_s / 3600.0)?;
        check("delay_core_hours", (totals.lost_core_s + totals.waited_core_s) / 3600.0)?;
        check("delay_gpu_hours", (totals.lost_gpu_s + totals.waited_gpu_s) / 3600.0)?;
        check("cascades", totals.cascade_count.into())?;
        check("most_evictions", totals.eviction_count_max.into())?;
    }
    Ok(())
}
