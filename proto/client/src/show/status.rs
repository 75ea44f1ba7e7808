//! States of jobs, tasks and machines in words.

use cell::live::closure::Closure;
use cell::live::cordon::CordonStatus;
use cell::live::view::{JobStatus, MachineStatus, PhaseCounts, PhaseKind, Room, TaskStatus, Why};
use cell::live::{Health, JobEnd, Timestamp};

use crate::show;

/// A state in a few words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Label {
    /// The words.
    pub text: String,
    /// The kind of state, which chooses the label's colour.
    pub tone: Tone,
}

/// What a state means for the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// The job, task or machine works.
    Good,
    /// Something has gone wrong.
    Bad,
    /// There is nothing left to do, or nothing for now.
    Over,
    /// A change is under way or is awaited.
    Waits,
}

impl Tone {
    /// Returns a label of this tone.
    pub fn label(self, text: impl Into<String>) -> Label {
        Label { text: text.into(), tone: self }
    }
}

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
    job_label(job).text
}

/// Returns the state of a job as a label.
pub fn job_label(job: &JobStatus) -> Label {
    match (job.ended, job.rollout) {
        (Some((_, JobEnd::Finished)), _) => Tone::Over.label("finished"),
        (Some((_, JobEnd::Failed)), _) => Tone::Bad.label("failed"),
        (Some((_, JobEnd::Killed)), _) => Tone::Over.label("killed"),
        (None, Some(_)) if !job.waits_for.is_empty() => {
            Tone::Waits.label(format!("updates after {}", job.waits_for.join(", ")))
        }
        (None, None) if !job.waits_for.is_empty() => {
            Tone::Waits.label(format!("after {}", job.waits_for.join(", ")))
        }
        (None, Some(rollout)) => {
            let progress = format!("updating {}/{}", rollout.done, rollout.total);
            Tone::Waits.label(match rollout.failed_task {
                Some(index) => format!("{progress}, stopped: {}/{index} fails", job.name),
                None if rollout.needs_promotion => {
                    format!("{progress}, waits for `borgcfg promote`")
                }
                None if rollout.is_held => format!("{progress}, held by max_disrupted"),
                None => progress,
            })
        }
        (None, None) if job.counts.total() == 0 => Tone::Over.label("without tasks"),
        (None, None) if is_asleep(job) => match job.next_run {
            Some(at) => Tone::Over.label(format!("next run {}", show::minute(at))),
            None => Tone::Waits.label("waits for its next time"),
        },
        (None, None) if job.counts.get(PhaseKind::Pending) == 0 => Tone::Good.label("running"),
        (None, None) if job.backing_off_count == job.counts.get(PhaseKind::Pending) => {
            Tone::Bad.label("backing off")
        }
        (None, None) if placed(&job.counts) > 0 => Tone::Waits.label("partly running"),
        (None, None) => Tone::Waits.label("pending"),
    }
}

/// Returns the phase of a task as a label.
pub fn phase_label(phase: PhaseKind) -> Label {
    let tone = match phase {
        PhaseKind::Running => Tone::Good,
        PhaseKind::Failed => Tone::Bad,
        PhaseKind::Finished | PhaseKind::Killed => Tone::Over,
        PhaseKind::Pending | PhaseKind::Assigned | PhaseKind::Starting | PhaseKind::Stopping => {
            Tone::Waits
        }
    };
    tone.label(phase.name())
}

/// Says what else there is to know about a task, such as why it last ended.
pub fn remarks(task: &TaskStatus, job: &JobStatus, now: Timestamp) -> String {
    let (version, is_scheduled) = (job.version, job.next_run.is_some());
    let mut remarks = Vec::new();
    if !task.is_healthy {
        remarks.push("not healthy".to_owned());
    }
    // The cause of a finished or killed task only repeats the phase.
    if !matches!(task.phase, PhaseKind::Finished | PhaseKind::Killed) {
        remarks.extend(task.last_cause.clone());
    }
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

/// Describes the state of a machine in a few words, with the reason for a closure and the end of a cordon.
pub fn machine_state(
    machine: &MachineStatus,
    closure: Option<&Closure>,
    cordon: Option<&CordonStatus>,
    now: Timestamp,
) -> String {
    let label = machine_label(machine, closure, cordon, now).text;
    match (closure, cordon) {
        (_, Some(_)) if machine.health != Health::Up => format!("{label}, cordoned"),
        _ if machine.health != Health::Up => label,
        (_, Some(cordon)) if machine.task_count > 0 => {
            format!("{label}, {}", emptying(cordon, now))
        }
        (Some(closure), _) if !machine.is_drained => closure.text(),
        _ => label,
    }
}

/// Says when a cordoned machine will be empty: `empty in 20 min at the latest`.
pub fn emptying(cordon: &CordonStatus, now: Timestamp) -> String {
    match cordon.empty_at {
        Some(at) if at > now => {
            format!("empty in {} at the latest", show::time_left(Some(at), now))
        }
        Some(_) => "almost empty".to_owned(),
        None => "waiting for a task without a time limit".to_owned(),
    }
}

/// Returns the state of a machine as a label, without the reason for a closure.
pub fn machine_label(
    machine: &MachineStatus,
    closure: Option<&Closure>,
    cordon: Option<&CordonStatus>,
    now: Timestamp,
) -> Label {
    match (machine.health, machine.is_drained) {
        (Health::Down { since }, _) => {
            Tone::Bad.label(format!("down for {}", show::since(since, now)))
        }
        (Health::Unknown, _) => Tone::Waits.label("not heard yet"),
        (Health::Up, true) if cordon.is_some_and(|cordon| cordon.deadline.is_none()) => {
            if machine.task_count > 0 { Tone::Waits } else { Tone::Over }.label("cordoned")
        }
        (Health::Up, true) if !machine.held_by.is_empty() => {
            let jobs = machine.held_by.join(", ");
            Tone::Waits.label(format!("draining, held by max_disrupted of {jobs}"))
        }
        (Health::Up, true) if machine.task_count > 0 => Tone::Waits.label("draining"),
        (Health::Up, true) => Tone::Over.label("drained"),
        (Health::Up, false) => match closure {
            Some(closure) if closure.is_on_trial => Tone::Waits.label(closure.state_text()),
            Some(closure) => Tone::Bad.label(closure.state_text()),
            None => Tone::Good.label("up"),
        },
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
