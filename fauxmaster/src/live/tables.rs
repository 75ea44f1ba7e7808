//! Formats answers about a live cell as tables for people.

use cell::JobKind;
use cell::live::view::Fits;
use terminal::{grouped, percent, table};

use super::{FitsReport, ForkReport, SideReport, StatusReport};
use crate::report::ByResource;

/// Maximum number of lines of a list that are shown; the JSON has them all.
const LINES_SHOWN: usize = 30;

fn more(all: usize, what: &str) -> String {
    match all.saturating_sub(LINES_SHOWN) {
        0 => String::new(),
        rest => format!("\nand {} more {what} (--json lists all)", grouped(rest)),
    }
}

fn shares(by_resource: &ByResource) -> String {
    let parts = by_resource.iter().map(|(name, share)| format!("{name} {}", percent(*share)));
    parts.collect::<Vec<_>>().join(", ")
}

/// Formats the status of a cell. Jobs with pending tasks come first.
#[must_use]
pub fn of_status(report: &StatusReport) -> String {
    let mut jobs = table([
        "job",
        "user",
        "priority",
        "state",
        "running",
        "pending",
        "backing off",
        "ended",
        "longest wait",
    ]);
    let mut order: Vec<_> = report.jobs.iter().collect();
    order.sort_by_key(|job| job.pending == 0);
    for job in order.iter().take(LINES_SHOWN) {
        let wait = if job.pending == 0 {
            String::new()
        } else {
            format!("{:.1} s", job.longest_wait_seconds)
        };
        let kind = if job.job.kind == JobKind::Job { "" } else { " (alloc set)" };
        jobs.add_row([
            format!("{}{kind}", job.job.name),
            job.job.user.clone(),
            job.job.priority.get().to_string(),
            job.state.to_owned(),
            grouped(job.running + job.assigned + job.stopping),
            grouped(job.pending),
            grouped(job.backing_off),
            grouped(job.dead),
            wait,
        ]);
    }
    let mut machines = table(["machine", "state", "tasks", "cpu", "ram"]);
    for machine in report.machines.iter().take(LINES_SHOWN) {
        machines.add_row([
            machine.machine.name.clone(),
            machine.state.to_owned(),
            grouped(machine.tasks),
            percent(machine.cpu),
            percent(machine.ram),
        ]);
    }
    format!(
        "cell {} at index {}: {} tasks running, {} pending\n{jobs}{}\n{machines}{}\nallocated: \
         {}\nstranded: {}",
        report.cell,
        report.index,
        grouped(usize::try_from(report.running_count).unwrap_or(usize::MAX)),
        grouped(report.pending_count),
        more(report.jobs.len(), "jobs"),
        more(report.machines.len(), "machines"),
        shares(&report.allocation),
        shares(&report.stranding),
    )
}

/// Formats how many more tasks would fit.
#[must_use]
pub fn of_fits(report: &FitsReport) -> String {
    let Fits { present_count, count, free_count, victim_count, is_at_least, .. } = report.fits;
    let grouped = |count: u64| grouped(usize::try_from(count).unwrap_or(usize::MAX));
    let mut counts = table(["how many more tasks would fit", "count"]);
    let at_least = if is_at_least { "at least " } else { "" };
    counts.add_row(["in free room alone".to_owned(), grouped(free_count)]);
    counts.add_row([
        "with preemption of lower priorities".to_owned(),
        format!("{at_least}{}", grouped(count)),
    ]);
    counts.add_row(["tasks preempted for that".to_owned(), grouped(victim_count)]);
    let mut text = format!(
        "job {} at index {}, under {}; the cell has {} tasks of it\n{counts}",
        report.job,
        report.fits.index,
        report.policy,
        grouped(present_count.into()),
    );
    if !report.fits.stopped_by.is_empty() {
        let mut reasons = table(["what stops the next task", "hosts"]);
        for reason in &report.fits.stopped_by {
            reasons.add_row([reason.text.clone(), grouped(reason.host_count.into())]);
        }
        text.push_str(&format!("\n{reasons}"));
    }
    text
}

/// Formats the comparison of a fork with the recording.
#[must_use]
pub fn of_fork(report: &ForkReport) -> String {
    let sides = [&report.recorded, &report.fork];
    let mut figures = table(["", "recorded", "fork"]);
    let mut row = |name: String, value: &dyn Fn(&SideReport) -> String| {
        let [recorded, fork] = sides.map(value);
        figures.add_row([name, recorded, fork]);
    };
    row("placements".to_owned(), &|side| grouped(side.waits.count));
    row("waiting time, mean".to_owned(), &|side| format!("{:.2} s", side.waits.mean));
    row("waiting time, p50".to_owned(), &|side| format!("{:.2} s", side.waits.p50));
    row("waiting time, p90".to_owned(), &|side| format!("{:.2} s", side.waits.p90));
    row("still pending".to_owned(), &|side| grouped(side.still_waiting.count));
    row("  mean wait so far".to_owned(), &|side| format!("{:.2} s", side.still_waiting.mean));
    row("finished".to_owned(), &|side| grouped(side.finished));
    row("failed".to_owned(), &|side| grouped(side.failed));
    let mut causes: Vec<&str> =
        sides.iter().flat_map(|side| side.evictions.keys().copied()).collect();
    causes.sort_unstable();
    causes.dedup();
    for cause in causes {
        row(format!("evicted: {cause}"), &|side| {
            grouped(side.evictions.get(cause).copied().unwrap_or(0))
        });
    }
    row("machines used".to_owned(), &|side| grouped(side.machines_used));
    for resource in report.recorded.stranding.keys().copied() {
        row(format!("{resource} allocated"), &|side| {
            percent(side.allocation.get(resource).copied().unwrap_or(0.0))
        });
        row(format!("{resource} stranded"), &|side| {
            percent(side.stranding.get(resource).copied().unwrap_or(0.0))
        });
    }
    let mut times =
        table(["after", "placed, recorded", "placed, fork", "pending, recorded", "pending, fork"]);
    for (recorded, fork) in report.recorded.over_time.iter().zip(&report.fork.over_time) {
        times.add_row([
            format!("{:.1} s", recorded.seconds),
            grouped(recorded.placed),
            grouped(fork.placed),
            grouped(recorded.pending),
            grouped(fork.pending),
        ]);
    }
    let mut text = format!(
        "cell {}, entries {} to {}, {:.1} s: recorded under {}, forked under {} with seed {}\n{figures}\n{times}",
        report.cell,
        report.from_index + 1,
        report.until_index,
        report.seconds,
        report.recorded_policy,
        report.policy,
        report.seed,
    );
    if report.refused_operations > 0 {
        let count = grouped(report.refused_operations);
        text.push_str(&format!(
            "\n{count} operations of users succeeded in the recording, but were refused in the fork"
        ));
    }
    text
}
