//! `/job/NAME`: is my job running?

use cell::live::Phase;
use cell::live::view::{Filter, JobStatus, Paging, PhaseKind};
use cell::{Band, JobKind, TaskId};
use client::show::{self, grouped};
use maud::{Html, ToHtml as _, html};

use super::{Page, View, events, tasks};
use crate::parts::{badge, command, commands, facts, job_link, phase_names, task_link, time};
use crate::query::{Problem, address};

/// Largest spec that is shown, in bytes. A job file may hold whole files.
const SPEC_BYTES_MAX: usize = 16 << 10;

pub(super) fn page(view: &View<'_>, name: &str) -> Result<Page, Problem> {
    let (query, state) = (&view.query, &view.snapshot.state);
    query.allow(&["phase", "sort", "page"])?;
    let found = state.job_status(name).zip(state.slot_named(name).ok());
    let (job, slot) = found.ok_or_else(|| Problem::not_found("job", name))?;
    let phase = query.choice("phase", &phase_names())?.map(|at| PhaseKind::ALL[at]);
    let present = state.job_at(slot).present_tasks();
    let present =
        present.filter(|(_, task)| phase.is_none_or(|it| it == PhaseKind::of(&task.phase)));
    let ids = present.map(|(position, _)| TaskId { job: slot, position });
    let list = tasks::list(view, ids.filter(|&id| !state.is_vacant(id)))?;
    let pending =
        state.job_at(slot).tasks.iter().position(|it| matches!(it.phase, Phase::Waiting { .. }));
    let kind = if job.kind == JobKind::AllocSet { "Alloc set" } else { "Job" };
    let phases =
        PhaseKind::ALL.into_iter().filter(|&it| job.counts.get(it) > 0 || phase == Some(it));
    let tab = |value: &str, is_current: bool, number: u32, text: &str| {
        html! {
            a href=(query.with(&[("phase", value), ("page", "")])) aria-current=[is_current.then_some("true")] {
                (grouped(number)) " " (text)
            }
        }
    };
    let body = html! {
        div.heading { h1 { (kind) " " bdi { (name) } } (badge(&show::job_label(&job))) }
        @if let Some(index) = pending.and_then(|it| u32::try_from(it).ok()) {
            ul.findings { li { "The page of a pending task, such as " (task_link(name, index)) ", says why it waits." } }
        }
        (about(view, &job))
        div.heading {
            h2 { "Tasks" }
            nav.spans aria-label="Phases" {
                (tab("", phase.is_none(), job.counts.total(), "in all"))
                @for it in phases { (tab(it.name(), phase == Some(it), job.counts.get(it), it.name())) }
            }
        }
        (list)
        h2 { "Latest events" }
        (events::latest(view, &[("job", name)], |event| events::job_of(event) == Some(name)))
        h2 { "Spec" }
        (spec(view, name, &job.user))
        (changes(&job))
    };
    Ok(Page { title: format!("{kind} {name}"), section: "/jobs", body })
}

fn about(view: &View<'_>, job: &JobStatus) -> Html {
    let ago = |at| html! { (time(at)) " UTC, " (show::since(at, view.now)) " ago" };
    facts([
        ("User", html! { a href=(address("/jobs", [("user", &*job.user)])) { (job.user) } }),
        ("Priority", html! { (job.priority.get()) ", " (job.band().name()) " band" }),
        ("Version", job.version.to_html()),
        ("Submitted", ago(job.submitted_at)),
        ("Ended", job.ended.map(|(at, _)| ago(at)).unwrap_or_default()),
        ("Waits for", html! { @for other in &job.waits_for { (job_link(other)) " " } }),
        ("Autoscaled", job.autoscaled.join(", ").to_html()),
        ("User's quota", quota(view, job)),
    ])
}

fn quota(view: &View<'_>, job: &JobStatus) -> Html {
    let filter = Filter { user: Some(job.user.clone()), ..Filter::default() };
    let quotas = view.snapshot.state.list_quotas(&filter, &Paging { limit: u32::MAX, after: None });
    let quota = quotas.items.into_iter().find(|it| it.band == job.band() && it.band != Band::Free);
    html! {
        @if let Some(quota) = quota {
            "used: " (show::amounts(&quota.used)) "; granted: " (show::amounts(&quota.granted.unwrap_or_default()))
        }
    }
}

fn spec(view: &View<'_>, name: &str, owner: &str) -> Html {
    let job = view.snapshot.state.job(name).filter(|_| view.snapshot.may_read(view.user, owner));
    let Some(job) = job else {
        return html! { p.no { "The spec is visible only to " bdi { (owner) } " and to users with the permission read-all or any-job." } };
    };
    let text =
        serde_json::to_string_pretty(&*job.spec).ok().filter(|it| it.len() <= SPEC_BYTES_MAX);
    html! {
        @match text {
            Some(text) => details { summary { "Show the spec, with its environment" } pre { (text) } },
            None => p.no { "The spec is too long for this page: " (command("status --spec", &[name])) " prints it." },
        }
    }
}

fn changes(job: &JobStatus) -> Html {
    let name = &*job.name;
    let if_active = |is_useful: bool, words, names: &[&str]| {
        if is_useful && job.ended.is_none() {
            command(words, names)
        } else {
            html! {}
        }
    };
    commands([
        ("Print the spec", command("status --spec", &[name])),
        ("Update", if_active(true, "update", &["FILE"])),
        (
            "Promote",
            if_active(job.rollout.is_some_and(|it| it.needs_promotion), "promote", &[name]),
        ),
        ("Roll back", if_active(job.version > 1, "update --rollback", &[name])),
        ("Scale", if_active(true, "scale", &[name, "COUNT"])),
        (
            "Restart",
            html! { @if job.counts.get(PhaseKind::Finished) < job.counts.total() { (command("restart", &[name])) } },
        ),
        ("Kill", if_active(true, "kill", &[name])),
    ])
}
