//! States of jobs, tasks and machines in words.

use cell::internal::Closure;
use cell::live::view::{JobStatus, MachineStatus, PhaseCounts, PhaseKind, Room, TaskStatus, Why};
use cell::live::{Health, JobEnd, Timestamp};

use crate::show;

/// Counts the tasks that are on a machine.
pub fn placed(counts: &PhaseCounts) -> u32 {
    let phases =
        [PhaseKind::Assigned, PhaseKind::Starting, PhaseKind::Running, PhaseKind::Stopping];
    phases.into_iter().map(|phase| counts.get(phase)).sum()
}

/// Counts the tasks that have ended.
pub fn ended(job: &JobStatus) -> u32 {
    let phases = [PhaseKind::Finished, PhaseKind::Failed, PhaseKind::Killed];
    phases.into_iter().map(|phase| job.counts.get(phase)).sum()
}

/// Returns whether all tasks of a scheduled job wait for their next time.
pub fn is_asleep(job: &JobStatus) -> bool {
    job.next_run.is_some() && job.backing_off_count == job.counts.total() - ended(job)
}

/// Describes the state of a job in a word or two.
pub fn job_state(job: &JobStatus) -> String {
    match (job.ended, job.rollout) {
        (Some((_, JobEnd::Finished)), _) => "finished".to_owned(),
        (Some((_, JobEnd::Failed)), _) => "failed".to_owned(),
        (Some((_, JobEnd::Killed)), _) => "killed".to_owned(),
        (None, Some(_)) if !job.waits_for.is_empty() => {
            format!("updates after {}", job.waits_for.join(", "))
        }
        (None, None) if !job.waits_for.is_empty() => format!("after {}", job.waits_for.join(", ")),
        (None, Some(rollout)) => {
            let progress = format!("updating {}/{}", rollout.done, rollout.total);
            match rollout.failed_task {
                Some(index) => format!("{progress}, stopped: {}/{index} fails", job.name),
                None if rollout.needs_promotion => {
                    format!("{progress}, waits for `borgcfg promote`")
                }
                None if rollout.is_held => format!("{progress}, held by max_disrupted"),
                None => progress,
            }
        }
        (None, None) if job.counts.total() == 0 => "without tasks".to_owned(),
        (None, None) if is_asleep(job) => match job.next_run {
            Some(at) => format!("next run {}", show::minute(at)),
            None => "waits for its next time".to_owned(),
        },
        (None, None) if job.counts.get(PhaseKind::Pending) == 0 => "running".to_owned(),
        (None, None) if job.backing_off_count == job.counts.get(PhaseKind::Pending) => {
            "backing off".to_owned()
        }
        (None, None) => "pending".to_owned(),
    }
}

/// Says what else there is to know about a task, such as why it last ended.
pub fn remarks(task: &TaskStatus, job: &JobStatus, now: Timestamp) -> String {
    let (version, is_scheduled) = (job.version, job.next_run.is_some());
    let mut remarks = Vec::new();
    if !task.is_healthy {
        remarks.push("not healthy".to_owned());
    }
    remarks.extend(task.last_cause.clone().filter(|cause| cause != task.phase.name()));
    if let Some(until) = task.not_before.filter(|until| *until > now) {
        remarks.push(match is_scheduled && task.failures == 0 {
            true => format!("runs next at {}", show::minute(until)),
            false => format!("not tried again for {} s", until.since_ms(now).div_ceil(1000)),
        });
    }
    let has_ended =
        matches!(task.phase, PhaseKind::Finished | PhaseKind::Failed | PhaseKind::Killed);
    if task.version != version && !has_ended {
        remarks.push(format!("still on version {}", task.version));
    }
    remarks.join("; ")
}

/// Describes the state of a machine in a few words.
pub fn machine_state(machine: &MachineStatus, closure: Option<&Closure>, now: Timestamp) -> String {
    match (machine.health, machine.is_drained) {
        (Health::Down { since }, _) => format!("down for {}", show::since(since, now)),
        (Health::Unknown, _) => "not heard yet".to_owned(),
        (Health::Up, true) if !machine.held_by.is_empty() => {
            format!("draining, held by max_disrupted of {}", machine.held_by.join(", "))
        }
        (Health::Up, true) if machine.task_count > 0 => "draining".to_owned(),
        (Health::Up, true) => "drained".to_owned(),
        (Health::Up, false) => closure.map_or_else(|| "up".to_owned(), Closure::text),
    }
}

/// Takes the smaller amount of each resource. A production task has to fit beside the limits of
/// production and beside the reservations of all (Borg §5.5).
pub fn least(a: &Room, b: &Room) -> Room {
    Room {
        cpu_milli: a.cpu_milli.min(b.cpu_milli),
        ram_bytes: a.ram_bytes.min(b.ram_bytes),
        disk_bytes: a.disk_bytes.min(b.disk_bytes),
        gpu_milli: a.gpu_milli.min(b.gpu_milli),
    }
}

/// Formats room on a machine: `2 cores, 4 GiB`.
pub fn room(room: &Room) -> String {
    let mut parts = vec![show::amount("cpu", room.cpu_milli), show::bytes(room.ram_bytes)];
    parts.extend(room.disk_bytes.map(|disk| format!("{} disk", show::bytes(disk))));
    if room.gpu_milli > 0 {
        parts.push(show::amount("gpu", room.gpu_milli));
    }
    parts.join(", ")
}

/// Returns the explanation with every change that would place the task. Its own text lacks some if
/// it is very long, or comes from a master of an early version.
pub fn why(why: &Why) -> String {
    let missing = why.changes.iter().filter(|change| !why.text.contains(&change.text));
    let lines = missing
        .map(|it| format!("\nwould open {}: {}", show::count(it.host_count, "host"), it.text));
    why.text.clone() + &lines.collect::<String>()
}
