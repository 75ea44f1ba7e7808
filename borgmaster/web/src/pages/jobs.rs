//! `/jobs`: the list of jobs and alloc sets.

use cell::live::view::PhaseKind;
use cell::{Band, JobKind};
use client::show::{self, grouped};
use maud::html;

use super::{Page, View};
use crate::parts::{badge, command, filters, input, job_link, phase_names, select};
use crate::query::{Problem, address};
use crate::summary::JobSummary;
use crate::table::{self, Column, row};

const SHOWN: [&str; 2] = ["active", "ended"];

pub(super) fn page(view: &View<'_>) -> Result<Page, Problem> {
    let View { query, snapshot, now, .. } = view;
    query.allow(&["name", "user", "band", "phase", "show", "sort", "page"])?;
    let (state, bands) = (&snapshot.state, Band::ALL.map(Band::name));
    let band = query.choice("band", &bands)?.map(|at| Band::ALL[at]);
    let phase = query.choice("phase", &phase_names())?.map(|at| PhaseKind::ALL[at]);
    let has_ended = query.choice("show", &SHOWN)?.map(|at| at == 1);
    let (name, user) = (query.text("name"), query.text("user"));
    let job = |it: &&JobSummary| state.job_at(it.slot);
    let priority = |it: &&JobSummary| state.cell().job(it.slot).priority;
    let is_wanted = |it: &&JobSummary| {
        phase.is_none_or(|phase| it.tasks.get(phase) > 0)
            && band.is_none_or(|band| priority(it).band() == band)
            && has_ended.is_none_or(|has_ended| job(it).ended.is_some() == has_ended)
            && user.is_none_or(|user| job(it).spec.user == user)
            && name.is_none_or(|name| job(it).name().contains(name))
    };
    let jobs: Vec<&JobSummary> = snapshot.summary.jobs.iter().filter(is_wanted).collect();
    let counted = |title, phase| {
        Column::number(title).by_number(move |it: &&JobSummary| it.tasks.get(phase).into())
    };
    let columns = [
        Column::prose("job").by_text(|it| job(it).name()),
        Column::text("user").minor().by_text(|it| &job(it).spec.user),
        Column::text("priority").minor().by_number(|it| priority(it).get().into()),
        Column::prose("state"),
        Column::number("tasks").minor().by_number(|it: &&JobSummary| it.tasks.total().into()),
        counted("running", PhaseKind::Running),
        counted("pending", PhaseKind::Pending),
        counted("failed", PhaseKind::Failed).minor(),
        Column::number("longest wait")
            .minor()
            .by_number(|it: &&JobSummary| it.waiting_since.map_or(0, |since| now.since_ms(since))),
        Column::number("age").minor().by_number(|it| now.since_ms(job(it).submitted_at)),
        Column::number("time left").minor(),
        Column::number("number").minor().by_number(|it| job(it).uid),
    ];
    let list = table::paged(query, "Jobs", &columns, "age", &jobs, |it| {
        let Some(job) = state.job_status(job(it).name()) else { return Vec::new() };
        let tasks = |phase| grouped(job.counts.get(phase));
        row![
            html! { (job_link(&job.name)) @if job.kind == JobKind::AllocSet { " (alloc set)" } },
            job.user,
            format!("{} {}", job.priority.get(), job.band()),
            badge(&show::job_label(&job)),
            grouped(job.counts.total()),
            tasks(PhaseKind::Running),
            tasks(PhaseKind::Pending),
            tasks(PhaseKind::Failed),
            job.waiting_since.map(|since| show::since(since, *now)).unwrap_or_default(),
            show::since(job.submitted_at, *now),
            show::time_left(state.next_time_limit_at(it.slot), *now),
            job.uid.to_string(),
        ]
    })?;
    let body = html! {
        div.heading { h1 { "Jobs" } a href=(address("/jobs", [("user", view.user)])) { "My jobs" } }
        (filters(&[
            input(query, "Name contains", "name"),
            input(query, "User", "user"),
            select(query, "Band", "band", "any", &bands),
            select(query, "With tasks", "phase", "any", &phase_names()),
            select(query, "Show", "show", "all", &SHOWN),
        ]))
        (list)
        @if snapshot.summary.jobs.is_empty() { p { (command("submit", &["FILE"])) " starts one." } }
    };
    Ok(Page { title: "Jobs".to_owned(), section: "/jobs", body })
}
