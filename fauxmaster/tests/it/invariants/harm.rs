//! Adds up CPU usage again from the table of attempts, in the plainest way.

use std::collections::{BTreeMap, BTreeSet};

use replay::records::AttemptRecord;
use replay::what_if::job_id;
use traces::events::TaskKey;
use traces::events::{UsageStep, original_job};
use traces::history::History;

const WINDOW_US: u64 = 300_000_000;

pub(super) struct CpuHarm {
    pub unserved_share: f64,
    pub shortage_count: usize,
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small amounts")]
fn whole(amount: f64) -> u64 {
    amount.round() as u64
}

/// Returns for each attempt how much later than recorded it does its work; 0 for a task on the trace's clock.
///
/// Returns `None` if the table cannot tell, because of speeds, pauses, elastic jobs or tasks with several segments.
pub(super) fn delays_us(
    attempts: &[AttemptRecord],
    history: &History,
    end_s: f64,
) -> Option<Vec<i64>> {
    let usage = history.usage.as_ref().unwrap();
    history.log.profiles.values().all(|profile| profile.task_counts.is_none()).then_some(())?;
    let mut readings_us = BTreeMap::new();
    for (task, life) in (0..).zip(&history.lives) {
        let key = TaskKey { job: original_job(life.key.job), ..life.key };
        if let Some(start_us) = usage.recorded_start_us(key)
            && life.duration_us(&history.acts).is_some()
        {
            (life.acts.len() == 1).then_some(())?;
            readings_us.insert((job_id(history, task), life.key.index), start_us);
        }
    }

    let delay_us = |attempt: &AttemptRecord| {
        let Some(reading_us) = readings_us.get_mut(&(attempt.job_id.clone(), attempt.task_index))
        else {
            return Some(0);
        };
        let [start_us, end_us, done_us, lost_us] =
            [attempt.start, attempt.end.unwrap_or(end_s), attempt.work_done, attempt.lost_work]
                .map(|seconds| whole(seconds * 1e6));
        let delay_us = start_us.cast_signed() - reading_us.cast_signed();
        *reading_us = (*reading_us + done_us).saturating_sub(lost_us);
        (done_us == end_us - start_us).then_some(delay_us)
    };
    attempts.iter().map(delay_us).collect()
}

/// `delays_us` shift the usage of each attempt.
pub(super) fn of_attempts(
    attempts: &[AttemptRecord],
    delays_us: &[i64],
    history: &History,
    end_s: f64,
) -> CpuHarm {
    let usage = history.usage.as_ref().unwrap();
    let curve_of =
        |key: TaskKey| usage.curve(TaskKey { job: original_job(key.job), ..key }).steps();
    let curves: BTreeMap<(String, u32), _> = (0..)
        .zip(&history.lives)
        .map(|(task, life)| ((job_id(history, task), life.key.index), curve_of(life.key)))
        .collect();

    let mut demanded = 0.0;
    let mut unserved = 0.0;
    let mut shortages = BTreeSet::new();
    for machine in history.cell.machines.iter() {
        let mut changes: BTreeMap<u64, i128> = BTreeMap::new();
        for (attempt, &delay_us) in attempts.iter().zip(delays_us) {
            if attempt.machine.as_ref() != Some(&machine.name) {
                continue;
            }
            let start_us = whole(attempt.start * 1e6);
            let end_us = whole(attempt.end.unwrap_or(end_s) * 1e6);
            let request =
                UsageStep { milli_cpu: whole(attempt.requested_cpu * 1e3), ..UsageStep::default() };
            let end = UsageStep { time_us: end_us, ..UsageStep::default() };
            let mut before = 0;
            let curve = curves[&(attempt.job_id.clone(), attempt.task_index)].iter().map(|&step| {
                UsageStep { time_us: step.time_us.saturating_add_signed(delay_us), ..step }
            });
            for step in [request].into_iter().chain(curve).chain([end]) {
                *changes.entry(step.time_us.clamp(start_us, end_us)).or_default() +=
                    i128::from(step.milli_cpu) - before;
                before = step.milli_cpu.into();
            }
        }

        let mut used = 0;
        for ((&from_us, change), &until_us) in changes.iter().zip(changes.keys().skip(1)) {
            used += change;
            let excess = (used - i128::from(machine.capacity.cpu.0)).max(0);
            demanded += used as f64 * (until_us - from_us) as f64;
            unserved += excess as f64 * (until_us - from_us) as f64;
            if excess > 0 {
                shortages.extend(
                    (from_us / WINDOW_US..until_us.div_ceil(WINDOW_US))
                        .map(|window| (&machine.name, window)),
                );
            }
        }
    }
    CpuHarm { unserved_share: unserved / f64::max(demanded, 1.0), shortage_count: shortages.len() }
}
