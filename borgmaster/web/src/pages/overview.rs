//! `/`: is the cell well, and is there room?

use cell::live::view::PhaseKind;
use cell::{Band, TaskId};
use client::show::{self, count, grouped};
use maud::{Html, html};

use super::events::{self, Kind};
use super::{Page, View};
use crate::chart::chart;
use crate::history::{Point, SPANS};
use crate::parts::{CPU, RAM, Resource, command, task_link};
use crate::query::{Problem, address};
use crate::summary::BandSummary;
use crate::table::{self, Column, row};

pub(super) fn page(view: &View<'_>) -> Result<Page, Problem> {
    view.query.allow(&["span"])?;
    let span = view.query.choice("span", &SPANS.map(|it| it.0))?.unwrap_or(0);
    let summary = &view.snapshot.summary;
    let cell = &summary.cell;
    let mut points = view.site.history().points(span);
    points.retain(|it| it.at < view.snapshot.at);
    points.push(Point::of(view.snapshot));
    let tiles = [
        (cell.tasks.get(PhaseKind::Running), "running tasks".to_owned(), "/jobs?phase=running"),
        (cell.tasks.get(PhaseKind::Pending), "pending tasks".to_owned(), "/jobs?phase=pending"),
        (cell.job_count, "active jobs".to_owned(), "/jobs?show=active"),
        (summary.up_count, format!("of {} up", count(cell.machine_count, "machine")), "/machines"),
    ];
    let findings = findings(view);
    let body = html! {
        h1 { "Overview" }
        @if findings.is_empty() {
            p.no { "No machine is down, no task waits for the scheduler, and none has failed " (view.snapshot.events.recent_span(view.now)) "." }
        } @else {
            ul.findings aria-label="Needs attention" { @for it in findings { li { (it) } } }
        }
        div.tiles { @for (number, what, href) in tiles { a href=(href) { b { (grouped(number)) } " " (what) } } }
        div.heading {
            h2 { "Allocation and usage" }
            nav.spans aria-label="Time span" {
                @for (at, (name, _)) in SPANS.iter().enumerate() {
                    a href={ "?span=" (name) } aria-current=[(at == span).then_some("true")] { (name) }
                }
            }
        }
        div.charts { @for resource in Resource::all_of(&summary.capacity) { (chart(&resource, &points)) } }
        (bands(view))
        h2 { "Latest events" }
        (events::latest(view, &[], |_| true))
    };
    Ok(Page { title: "Overview".to_owned(), section: "/", body })
}

/// Lists what needs attention, the gravest first.
fn findings(view: &View<'_>) -> Vec<Html> {
    let (state, summary) = (&view.snapshot.state, &view.snapshot.summary);
    let cell = &summary.cell;
    let link = |id: TaskId| task_link(state.job_at(id.job).name(), id.position);
    let mut all = Vec::new();
    if cell.machine_count == 0 {
        all.push(html! { "The cell has no machine yet: " (command("machines invite", &[])) " lets one join." });
    }
    if cell.is_mass_loss {
        all.push(html! { "So many machines are down that the network is the likely cause. Their tasks are not moved." });
    }
    let unheard = cell.machine_count - cell.machine_down_count - summary.up_count;
    for (number, what) in [
        (cell.machine_down_count, "down"),
        (unheard, "not heard yet"),
        (cell.machine_drained_count, "drained"),
        (state.closures().map(|_| 1).sum(), "closed"),
    ] {
        if number > 0 {
            all.push(html! { a href=(address("/machines", [("state", what)])) { (count(number, "machine")) " " (what) } "." });
        }
    }
    for (band, it) in summary.bands() {
        if let Some((since, id)) = it.oldest_pending {
            let wait = show::since(since, view.now);
            all.push(html! { (link(id)) " has been pending for " (wait) ", the longest in the " (band.name()) " band." });
        }
    }
    if let Some(&first) = summary.unhealthy.first() {
        all.push(html! { "Not healthy: " (count(summary.unhealthy.len(), "task")) ", such as " (link(first)) "." });
    }
    let recent = view.snapshot.events.recent(view.now);
    let mut failures = recent.filter(|it| Kind::Failures.has(it));
    if let Some(last) = failures.next() {
        all.push(html! {
            a href="/events?kind=failures" { (count(1 + failures.count(), "failure")) } " " (view.snapshot.events.recent_span(view.now)) ". The latest: "
            (events::linked(state, last)) "."
        });
    }
    all
}

fn bands(view: &View<'_>) -> Html {
    let columns = [
        Column::text("band"),
        Column::number("running"),
        Column::number("pending"),
        Column::number("failed"),
        Column::number("CPU limits").minor(),
        Column::number("CPU usage").minor(),
        Column::number("memory limits").minor(),
        Column::number("memory usage").minor(),
    ];
    let of_band = |(band, it): (Band, &BandSummary)| {
        let tasks = |phase: PhaseKind| match it.tasks.get(phase) {
            0 => html! { span.no { "0" } },
            number => {
                let href = address("/jobs", [("band", band.name()), ("phase", phase.name())]);
                let label = format!("{number} {} in {band}", phase.name());
                html! { a href=(href) aria-label=(label) { (grouped(number)) } }
            }
        };
        let used = |resource: Resource| match view.snapshot.has_usage() {
            true => resource.text(&it.load.usage),
            false => "unknown".to_owned(),
        };
        row![
            band.name(),
            tasks(PhaseKind::Running),
            tasks(PhaseKind::Pending),
            tasks(PhaseKind::Failed),
            CPU.text(&it.load.limit),
            used(CPU),
            RAM.text(&it.load.limit),
            used(RAM),
        ]
    };
    let bands = view.snapshot.summary.bands().filter(|(_, it)| it.tasks.total() > 0);
    html! {
        @if view.snapshot.summary.cell.tasks.total() == 0 {
            p.no { "There is no task: " (command("submit", &["FILE"])) " starts a job." }
        } @else {
            (table::plain("Tasks by priority band", &columns, bands.map(of_band)))
        }
    }
}
