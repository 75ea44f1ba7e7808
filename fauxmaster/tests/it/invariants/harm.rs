//! Adds up CPU usage again from the table of attempts, in the plainest way.

use std::collections::{BTreeMap, BTreeSet};

use replay::records::AttemptRecord;
use replay::what_if::job_id;
use traces::events::TaskKey;
use traces::history::History;
use traces::internal::{UsageStep, original_job};

const WINDOW_US: u64 = 300_000_000;

pub(super) struct CpuHarm {
    pub unserved_share: f64,
    pub shortage_count: usize,
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small amounts")]
fn whole(amount: f64) -> u64 {
    amount.round() as u64
}

pub(super) fn of_attempts(attempts: &[AttemptRecord], history: &History, end_s: f64) -> CpuHarm {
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
        for attempt in
            attempts.iter().filter(|attempt| attempt.machine.as_ref() == Some(&machine.name))
        {
            let start_us = whole(attempt.start * 1e6);
            let end_us = whole(attempt.end.unwrap_or(end_s) * 1e6);
            let request =
                UsageStep { milli_cpu: whole(attempt.requested_cpu * 1e3), ..UsageStep::default() };
            let end = UsageStep { time_us: end_us, ..UsageStep::default() };
            let mut before = 0;
            let curve = &*curves[&(attempt.job_id.clone(), attempt.task_index)];
            for step in [&[request], curve, &[end]].concat() {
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
