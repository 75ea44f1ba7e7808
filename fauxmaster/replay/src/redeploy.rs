//! Deploys services again at random times, so that the policy places their tasks more than once.
//!
//! A deployment kills the tasks of a service and submits copies, which have the same usage and the rest of the service's
//! lifetime. A service does not make up for the time that it has waited. Other jobs do, so they are left alone.

use std::ops::Range;

use cell::{Job, JobId, Task, TaskId, TaskState};
use scheduler::mix;
use traces_model::history::{Act, Arrival, History, Life, Outside, TaskNumber, What};
use traces_model::keys::TaskKey;

use crate::draw::Draw;
use crate::groups::small;
use crate::usage::WINDOW_US;
use crate::what_if::JOB_IDS;

const STREAM: u64 = 43;

/// The maximum number of tasks that deployments may add.
const COPIES_MAX: u64 = 10_000_000;

/// Deploys each service of a job table again after exponential times with this mean.
///
/// # Errors
/// If that would make too many tasks.
pub fn redeploy(history: &mut History, mean_us: u64, seed: u64) -> Result<(), String> {
    let too_many = || {
        format!(
            "that makes more than {COPIES_MAX} tasks or {} copies of a job: choose a longer time",
            u16::MAX
        )
    };
    let lifetimes_us: Vec<Range<u64>> = history
        .unhindered_us()
        .into_iter()
        .map(|(arrival_us, end_us)| arrival_us..end_us)
        .collect();
    let running_us = lifetimes_us
        .iter()
        .map(|lifetime| lifetime.end.min(history.end_us).saturating_sub(lifetime.start));
    if running_us.fold(0, u64::saturating_add) / mean_us > COPIES_MAX {
        return Err(too_many());
    }

    // Jobs that `--load` has copied have used up some ids.
    let stride = history.lives.iter().map(|life| life.key.job / JOB_IDS + 1).max().unwrap_or(1);
    for job in (0..history.cell.jobs.len()).map(JobId::from_index) {
        if !history.is_service(job) {
            continue;
        }
        let first = history.number(TaskId { job, position: 0 }) as usize;
        let numbers = first..first + history.cell.job(job).tasks.len();
        let mut replicas: Vec<Replica> = numbers
            .filter(|&number| history.lives[number].has_run)
            .map(|number| Replica {
                position: number - first,
                current: small(number),
                lifetime_us: lifetimes_us[number].clone(),
            })
            .collect();
        let Some(begin_us) = replicas.iter().map(|replica| replica.lifetime_us.start).min() else {
            continue;
        };
        let end_us = replicas
            .iter()
            .map(|replica| replica.lifetime_us.end)
            .fold(0, u64::max)
            .min(history.end_us);

        let id = history.lives[first].key.job;
        let times_us = deployment_times_us(Draw::new(mix(seed) ^ id, STREAM), begin_us, mean_us);
        for (count, time_us) in (1..).zip(times_us.take_while(|&time_us| time_us < end_us)) {
            let new_id = JOB_IDS
                .checked_mul(count * stride)
                .and_then(|offset| offset.checked_add(id))
                .ok_or_else(too_many)?;
            deploy(history, job, &mut replicas, time_us, new_id);
        }
    }
    history.log.starts = Default::default();
    history.outside.sort_unstable();
    history.renumber();
    Ok(())
}

/// A task of the trace, with the copy that stands for it at present.
struct Replica {
    position: usize,
    current: TaskNumber,
    lifetime_us: Range<u64>,
}

/// Draws the times of a job's deployments, each at the beginning of a five-minute window.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive time")]
fn deployment_times_us(draw: Draw, begin_us: u64, mean_us: u64) -> impl Iterator<Item = u64> {
    (0..).scan(begin_us, move |time_us, count| {
        let gap_us = (draw.exponential(count) * mean_us as f64) as u64;
        *time_us = time_us.checked_add(gap_us.max(1))?.checked_next_multiple_of(WINDOW_US)?;
        Some(*time_us)
    })
}

/// Replaces the replicas that run at a time by the tasks of a new job.
fn deploy(history: &mut History, job: JobId, replicas: &mut [Replica], time_us: u64, new_id: u64) {
    let mut tasks = Vec::new();
    for replica in replicas
        .iter_mut()
        .filter(|replica| replica.lifetime_us.start < time_us && time_us < replica.lifetime_us.end)
    {
        let old = history.lives[replica.current as usize].clone();
        let new = small(history.lives.len());
        history.outside.push(Outside { time_us, what: What::Kill(replica.current) });
        history.outside.push(Outside { time_us, what: What::Submit(new) });
        replica.current = new;

        let first_act = small(history.acts.len());
        if let Some(act) = old.act(0) {
            history.acts.push(Act {
                work_us: replica.lifetime_us.end - time_us,
                ..history.acts[act as usize]
            });
        } else if replica.lifetime_us.end <= history.end_us {
            history
                .outside
                .push(Outside { time_us: replica.lifetime_us.end, what: What::Kill(new) });
        }
        history.lives.push(Life {
            key: TaskKey { job: new_id, ..old.key },
            arrival: Arrival::FromOutside,
            acts: first_act..small(history.acts.len()),
            ..old
        });
        tasks.push(Task {
            state: TaskState::Pending,
            ..history.cell.job(job).tasks[replica.position].clone()
        });
    }

    if !tasks.is_empty() {
        let old = history.cell.job(job).clone();
        history.cell.jobs.push(Job {
            name: format!("{}+{}", old.name, new_id / JOB_IDS),
            tasks: tasks.into(),
            ..old
        });
    }
}
