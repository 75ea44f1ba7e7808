//! Lists the batch queue: the order, why each job waits, and its expected start.

use std::collections::BTreeSet;

use cell::live::view::{Queue, QueuedJob};
use cell::live::{QuotaWait, State, Timestamp};
use cell::queue::partition_of;
use cell::{JobId, TaskId};
use scheduler::Policy;
use scheduler::queue::Reason;

use super::{count, pass_options};
use crate::job_queue::QueuePass;
use crate::occupancy::present_occupancy;
use crate::stakes::with_stakes;

/// Most rows of an answer, and most machines in a row, so that it fits into a message.
const ROW_COUNT_MAX: usize = 1000;
const RESERVED_COUNT_MAX: usize = 8;

/// Lists the batch queue at a time.
#[must_use]
pub fn queue(state: &State, now: Timestamp, policy: &Policy, seed: u64) -> Queue {
    let mut jobs: Vec<QueuedJob> = Vec::new();
    for (_, row) in rows(state, now, policy, seed) {
        match jobs.last_mut().filter(|it| (&it.job, &it.reason) == (&row.job, &row.reason)) {
            Some(last) => last.task_count += row.task_count,
            None => jobs.push(row),
        }
    }
    let row_count = count(jobs.len());
    jobs.truncate(ROW_COUNT_MAX);
    Queue { settings: state.queue_settings().clone(), jobs, row_count, index: state.index() }
}

/// Returns a row for each gang and each single task, and then one for each job that is held, all with their tasks.
pub(super) fn rows(
    state: &State,
    now: Timestamp,
    policy: &Policy,
    seed: u64,
) -> Vec<(Vec<TaskId>, QueuedJob)> {
    let (cell, now) = (state.cell(), now.max(state.now()));
    let row = |slot: JobId, task_count: usize, reason: &str| {
        let job = cell.job(slot);
        QueuedJob {
            job: job.name.clone(),
            user: cell.user(job.user).to_owned(),
            priority: job.priority.get().into(),
            partition: partition_of(job).map(|it| it.0.to_owned()),
            task_count: count(task_count),
            reason: reason.to_owned(),
            ..QueuedJob::default()
        }
    };
    let (pass, occupancy) =
        (QueuePass::new(state, now), with_stakes(present_occupancy(state), state, now, policy));
    let machines: Vec<_> =
        (0..occupancy.machine_count()).map(|row| occupancy.slot(row).machine).collect();
    let offered: BTreeSet<TaskId> = pass.waiting().collect();
    let mut all = Vec::new();
    for mut forecast in pass.forecast(cell, occupancy, &pass_options(policy, seed)) {
        // The others are victims of the pass that was tried.
        forecast.tasks.retain(|it| offered.contains(it));
        let Some(first) = forecast.tasks.first() else { continue };
        let reason = match forecast.reason {
            Reason::Starts => "starts",
            Reason::Reservation => "reservation",
            Reason::Order => "order",
            Reason::TooLarge => "too-large",
            Reason::Resources | _ => "resources",
        };
        let reserved = forecast.reserved.iter().take(RESERVED_COUNT_MAX);
        let row = QueuedJob {
            expected_start: forecast.start_ms.map(Timestamp),
            reserved: reserved.map(|&row| cell.machine(machines[row]).name.clone()).collect(),
            ..row(first.job, forecast.tasks.len(), reason)
        };
        all.push((forecast.tasks, row));
    }
    let held =
        state.waiting().filter_map(|key| state.task_id(key)).filter(|id| !offered.contains(id));
    let kind = |id: &TaskId| (id.job, state.record(*id).is_unadmitted());
    for tasks in held.collect::<Vec<_>>().chunk_by(|a, b| kind(a) == kind(b)) {
        let (slot, job) = (tasks[0].job, state.job_at(tasks[0].job));
        let wait = state.quota_wait(tasks[0]);
        let reason = match () {
            () if matches!(wait, Some(QuotaWait::MaxRunning(_))) => "max-running",
            () if wait == Some(QuotaWait::Predecessors) => "dependency",
            () if wait.is_some() => "quota",
            () if !state.is_queued(slot) || job.spec.run.schedule.is_some() => continue,
            () if !job.waits_for.is_empty() => "dependency",
            () if !job.spec.run.gang && state.is_eligible(state.key(tasks[0]), now) => "order",
            () => "back-off",
        };
        all.push((tasks.to_vec(), row(slot, tasks.len(), reason)));
    }
    all
}
