//! The table of tasks, on the pages of a job and of a machine.

use cell::TaskId;
use cell::live::Phase;
use cell::live::view::script::ArrayIds;
use cell::live::view::{JobStatus, PhaseKind};
use client::show::{self, grouped};
use maud::{Html, html};

use super::View;
use crate::parts::{badge, machine_link, task_link};
use crate::query::Problem;
use crate::table::{self, Column, row};

/// Renders tasks, which are in the order that their first column sorts by.
pub(super) fn list(view: &View<'_>, tasks: impl Iterator<Item = TaskId>) -> Result<Html, Problem> {
    let View { snapshot, now, .. } = view;
    let state = &snapshot.state;
    type Row = (u64, TaskId);
    let tasks: Vec<Row> = (0..).zip(tasks).collect();
    let record = |it: &Row| state.record(it.1);
    let usage = |it: &Row| snapshot.usage_of(it.1).unwrap_or_default();
    let final_run = |row: &Row| {
        record(row).last_run().filter(|_| matches!(record(row).phase, Phase::Dead { .. }))
    };
    let machine = |it: &Row| {
        let machine = record(it)
            .phase
            .place()
            .map(|place| place.machine)
            .or(final_run(it).map(|run| run.machine));
        machine.map(|id| &*state.cell().machine(id).name)
    };
    let since = |it: &Row| match record(it).phase {
        Phase::Waiting { since, .. } | Phase::Dead { at: since, .. } => since,
        Phase::Running { place, started_at, .. } => started_at.unwrap_or(place.since),
        Phase::Assigned(place) | Phase::Stopping { place, .. } => place.since,
    };
    let columns = [
        Column::text("task").by_number(|it: &Row| it.0),
        Column::text("phase").by_number(|it| PhaseKind::of(&record(it).phase) as u64),
        Column::number("for").minor().by_number(|it| now.since_ms(since(it))),
        Column::text("machine").minor().by_text(|it| machine(it).unwrap_or_default()),
        Column::number("CPU usage").minor().by_number(|it| usage(it).cpu_milli),
        Column::number("memory usage").minor().by_number(|it| usage(it).ram_bytes),
        Column::number("failures").minor().by_number(|it| record(it).failures.into()),
        Column::prose("remarks"),
    ];
    // A job's status walks all its tasks, so neighbouring rows share it.
    let last_job = std::cell::RefCell::new(None::<JobStatus>);
    table::paged(&view.query, "Tasks", &columns, "task", &tasks, |entry| {
        let id = entry.1;
        let (name, mut job) = (state.job_at(id.job).name(), last_job.borrow_mut());
        if job.as_ref().is_none_or(|job| job.name != name) {
            *job = state.job_status(name);
        }
        let (Some(job), Some(task)) = (&*job, state.task_status(&state.task_name(id))) else {
            return Vec::new();
        };
        let used = snapshot.usage_of(id);
        let of = |resource, used: Option<u64>, limit| {
            let used = used.map_or_else(|| "–".to_owned(), |it| show::amount(resource, it));
            html! { (used) span.no { @if limit == 0 { ", no limit" } @else { " of " (show::amount(resource, limit)) } } }
        };
        let mut remarks = vec![show::remarks(&task, job, *now)];
        remarks.retain(|remark| !remark.is_empty());
        remarks.extend(
            ArrayIds::of(&state.job_at(id.job).spec)
                .get(id.position)
                .map(|id| format!("array id {id}")),
        );
        if let Some(run) = final_run(entry) {
            remarks.extend(run.ran_ms.map(|ms| format!("ran for {}", show::run_time(ms))));
            remarks.extend(
                run.peak_ram_bytes.map(|bytes| format!("peak memory {}", show::bytes(bytes))),
            );
        }
        row![
            task_link(name, id.position),
            badge(&show::phase_label(task.phase)),
            show::since(task.since, *now),
            machine(entry).map(machine_link).unwrap_or_default(),
            of("cpu", used.map(|it| it.cpu_milli), task.limit.cpu.0),
            of("ram", used.map(|it| it.ram_bytes), task.limit.ram.0),
            grouped(task.failures),
            remarks.join("; "),
        ]
    })
}
