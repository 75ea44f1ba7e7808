//! `/events`: what happened, newest first; and the short lists of events on other pages.

use cell::MachineId;
use cell::borglet::ExitCause;
use cell::live::view::describe::ExtendedEvent;
use cell::live::{DeathCause, Event, State, TaskStep, What};
use maud::{Html, html};

use super::{Page, View};
use crate::parts::{filters, input, job_link, machine_link, select, task_link, time};
use crate::query::{Problem, address};
use crate::table::{self, Column, ROW_COUNT, row};

/// Number of events on the page of something else.
const LATEST_COUNT: usize = 8;

/// Kind of events to filter by.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Failures,
    Evictions,
    Jobs,
    Tasks,
    Machines,
}

impl Kind {
    const ALL: [Self; 5] =
        [Self::Failures, Self::Evictions, Self::Jobs, Self::Tasks, Self::Machines];

    pub(super) const fn name(self) -> &'static str {
        ["failures", "evictions", "jobs", "tasks", "machines"][self as usize]
    }

    pub(super) fn has(self, event: &ExtendedEvent) -> bool {
        let step = if let What::Task { step, .. } = &event.what { Some(step) } else { None };
        match self {
            Self::Failures => {
                matches!(step, Some(TaskStep::Exited(cause) | TaskStep::Died(DeathCause::Failed(cause)))
                    if *cause != ExitCause::Finished && event.fault.is_none())
            }
            Self::Evictions => event.fault.is_some() || matches!(step, Some(TaskStep::Evicted(_))),
            Self::Jobs => step.is_none() && job_of(event).is_some(),
            Self::Tasks => step.is_some(),
            Self::Machines => matches!(event.what, What::Machine { .. }),
        }
    }
}

pub(super) fn page(view: &View<'_>) -> Result<Page, Problem> {
    let View { query, snapshot, .. } = view;
    query.allow(&["job", "task", "machine", "kind", "until", "page"])?;
    let kinds = Kind::ALL.map(Kind::name);
    let kind = query.choice("kind", &kinds)?.map(|at| Kind::ALL[at]);
    let (job, task) = (query.text("job"), query.number("task")?);
    // Removed machines have events too.
    let named =
        |name| snapshot.state.machines().find(|(_, it)| it.spec.name == name).map(|it| it.0);
    let machine = query.text("machine").map(named);
    // Later pages count from a fixed log index, so that new events do not shift them.
    let until = query.number("until")?.unwrap_or(snapshot.state.index());
    let is_wanted = |event: &&ExtendedEvent| {
        event.index <= until
            && kind.is_none_or(|kind| kind.has(event))
            && job.is_none_or(|job| job_of(event) == Some(job))
            && machine.is_none_or(|machine| machine.is_some() && machine_of(event) == machine)
            && task.is_none_or(|index| matches!(event.what, What::Task { task, .. } if u64::from(task.index) == index))
    };
    let page = table::page_number(query)?;
    let mut events =
        snapshot.events.newest_first().filter(is_wanted).skip((page - 1).saturating_mul(ROW_COUNT));
    let shown: Vec<&ExtendedEvent> = events.by_ref().take(ROW_COUNT).collect();
    let link = |page: usize| match page {
        1 => query.with(&[("page", ""), ("until", "")]),
        _ => query.with(&[("page", &page.to_string()), ("until", &until.to_string())]),
    };
    let body = html! {
        h1 { "Events" }
        (filters(&[
            input(query, "Job", "job"),
            input(query, "Task index", "task"),
            input(query, "Machine", "machine"),
            select(query, "Kind", "kind", "any", &kinds),
        ]))
        (list(&snapshot.state, &shown))
        (table::pager((page > 1).then(|| link(page - 1)), events.next().map(|_| link(page + 1))))
        (kept(view))
    };
    Ok(Page { title: "Events".to_owned(), section: "/events", body })
}

/// Renders the newest wanted events, with a link to all that pass `filter`.
pub(super) fn latest(
    view: &View<'_>,
    filter: &[(&str, &str)],
    is_wanted: impl Fn(&Event) -> bool,
) -> Html {
    let mut events = view.snapshot.events.newest_first().filter(|it| is_wanted(it));
    let shown: Vec<&ExtendedEvent> = events.by_ref().take(LATEST_COUNT).collect();
    html! {
        (list(&view.snapshot.state, &shown))
        @if events.next().is_some() {
            p { a href=(address("/events", filter.iter().copied())) { "Earlier events" } }
        } @else { (kept(view)) }
    }
}

fn kept(view: &View<'_>) -> Html {
    html! {
        @if let Some(oldest) = view.snapshot.events.oldest() {
            p.no.note { "This replica's event history begins at " (time(oldest.at)) " UTC." }
        }
    }
}

fn list(state: &State, events: &[&ExtendedEvent]) -> Html {
    let columns =
        [Column::text("time (UTC)"), Column::prose("event"), Column::text("machine").minor()];
    let of_event = |event: &&ExtendedEvent| {
        let machine = machine_of(event).map(|id| machine_link(&state.cell().machine(id).name));
        row![time(event.at), linked(state, event), machine.unwrap_or_default()]
    };
    let caption = if events.is_empty() { "No events." } else { "Events, newest first" };
    html! { div.events { (table::plain(caption, &columns, events.iter().map(of_event))) } }
}

/// Renders the description of an event, with the name at its head as a link.
pub(super) fn linked(state: &State, event: &ExtendedEvent) -> Html {
    let subject = match (&event.what, job_of(event), machine_of(event)) {
        (What::Task { job, task, .. }, ..) => task_link(job, task.index),
        (_, Some(job), _) => job_link(job),
        (_, None, Some(id)) => html! { "machine " (machine_link(&state.cell().machine(id).name)) },
        (_, None, None) => return html! { (event.describe(state)) },
    };
    html! { (subject) " " (event.predicate(state)) }
}

pub(super) fn job_of(event: &Event) -> Option<&str> {
    match &event.what {
        What::Submitted { job, .. }
        | What::Updated { job, .. }
        | What::Scaled { job, .. }
        | What::Ended { job, .. }
        | What::Task { job, .. } => Some(job),
        What::Machine { .. } | What::Restored { .. } => None,
    }
}

pub(super) const fn machine_of(event: &Event) -> Option<MachineId> {
    match event.what {
        What::Task { machine, .. } => machine,
        What::Machine { machine, .. } => Some(machine),
        What::Submitted { .. }
        | What::Updated { .. }
        | What::Scaled { .. }
        | What::Ended { .. }
        | What::Restored { .. } => None,
    }
}
