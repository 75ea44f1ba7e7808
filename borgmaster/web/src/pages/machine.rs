//! `/machine/NAME`: what is wrong with this machine?

use cell::live::view::MachineStatus;
use cell::live::{Amounts, Health};
use cell::{MachineId, TaskId};
use client::show::{self, count};
use maud::{Html, ToHtml as _, html};

use super::events::{self, Kind};
use super::{Page, View, tasks};
use crate::parts::{Resource, badge, command, commands, facts, job_link, meter, task_link};
use crate::query::{Problem, address};
use crate::table::{self, Column, row};

/// Usage from which on a resource counts as short, in percent of capacity. Our choice.
const SHORT_PERCENT: u64 = 90;

pub(super) fn page(view: &View<'_>, name: &str) -> Result<Page, Problem> {
    view.query.allow(&["sort", "page"])?;
    let state = &view.snapshot.state;
    let found = state.machine(name).zip(state.machine_status(name));
    let Some((id, machine)) = found else { return removed(view, name) };
    let record = state.machine_at(id);
    let mut ids: Vec<TaskId> = record.tasks().iter().map(|&(_, id)| id).collect();
    ids.sort_by_key(|id| (state.job_at(id.job).name(), id.position));
    let attributes =
        record.spec.attributes.iter().map(|(name, value)| format!("{name}={}", value.0));
    let (limits, reservations) = (&machine.free_by_limits, &machine.free_by_reservations);
    let findings = findings(view, id, &machine);
    let when = |is_useful, words| {
        if is_useful {
            command(words, &[name])
        } else {
            html! {}
        }
    };
    let body = html! {
        div.heading { h1 { "Machine " bdi { (name) } } (state_badge(view, id, &machine)) }
        @if findings.is_empty() {
            p.no { "The machine reports to the master and accepts tasks. No task has failed here " (view.snapshot.events.recent_span(view.now)) "." }
        } @else {
            ul.findings aria-label="Needs attention" { @for it in findings { li { (it) } } }
        }
        (resources(view, id))
        (facts([
            ("Free for production", show::room(&show::least(limits, reservations)).to_html()),
            ("Free for others", show::room(reservations).to_html()),
            ("Borglet", machine.address.to_html()),
            ("Rack", record.spec.rack.clone().unwrap_or_default().to_html()),
            ("Power domain", record.spec.power.clone().unwrap_or_default().to_html()),
            ("Attributes", attributes.collect::<Vec<_>>().join(", ").to_html()),
        ]))
        h2 { "Tasks" }
        (tasks::list(view, ids.into_iter())?)
        h2 { "Latest events" }
        (events::latest(view, &[("machine", name)], |event| events::machine_of(event) == Some(id)))
        (commands([
            ("Let tasks finish", when(!machine.is_drained, "machines cordon")),
            ("Drain", when(!machine.is_drained || state.cordon_status(id).is_some(), "machines drain")),
            ("Put into service", when(machine.is_drained || state.closure(id).is_some_and(|closure| closure.trial_at.is_some()), "machines open")),
            ("Remove", when(machine.task_count == 0, "machines remove")),
        ]))
    };
    Ok(Page { title: format!("Machine {name}"), section: "/machines", body })
}

/// Renders a machine's state, without the reason for a closure.
pub(super) fn state_badge(view: &View<'_>, id: MachineId, machine: &MachineStatus) -> Html {
    let state = &view.snapshot.state;
    badge(&show::machine_label(
        machine,
        state.closure(id),
        state.cordon_status(id).as_ref(),
        view.now,
    ))
}

/// Renders the page of a machine that only events still name.
fn removed(view: &View<'_>, name: &str) -> Result<Page, Problem> {
    let found = view.snapshot.state.machines().find(|(_, it)| it.spec.name == name);
    let (id, _) = found.ok_or_else(|| Problem::not_found("machine", name))?;
    let body = html! {
        div.heading { h1 { "Machine " bdi { (name) } } (badge(&show::Tone::Over.label("removed"))) }
        (events::latest(view, &[("machine", name)], |event| events::machine_of(event) == Some(id)))
    };
    Ok(Page { title: format!("Machine {name}"), section: "/machines", body })
}

fn findings(view: &View<'_>, id: MachineId, machine: &MachineStatus) -> Vec<Html> {
    let (state, summary) = (&view.snapshot.state, &view.snapshot.summary);
    let mut all = Vec::new();
    match machine.health {
        Health::Up => {}
        Health::Unknown => all.push(html! { "No borglet has answered at " (machine.address) " since the machine was added." }),
        Health::Down { since } => all.push(html! {
            "Its borglet at " (machine.address) " stopped responding, and was declared down " (show::since(since, view.now))
            " ago: the machine, the borglet or the network is down. "
            @if summary.cell.is_mass_loss { "So many machines are down that no task is moved." }
            @else { "Its services are moved to other machines where possible, and its batch tasks once the silence has lasted for batch_silent_after_ms." }
        }),
    }
    if let Some(closure) = state.closure(id) {
        all.push(html! {
            "It is " (closure.text()) ". "
            @match closure.trial_at {
                Some(_) if closure.is_on_trial => "The next start shows whether it works again.",
                Some(at) => { "It gets tasks on trial " (show::until(at, view.now)) "." },
                None => "It opens by itself once that is over.",
            }
        });
    }
    if machine.is_drained {
        all.push(html! {
            @if let Some(cordon) = state.cordon_status(id) {
                "It takes no new tasks, and lets running ones finish"
                @if machine.task_count > 0 { ": " (show::emptying(&cordon, view.now)) }
                ". "
            } @else { "It is drained, and takes no tasks. " }
            @for job in &machine.held_by { (job_link(job)) " still has tasks here, because moving them would exceed its max_disrupted. " }
        });
    }
    let (load, capacity) =
        (summary.machines[id.index()], Amounts::of_capacity(&state.cell().machine(id).capacity));
    for resource in Resource::all_of(&capacity) {
        let [used, reserved] =
            [load.usage, load.reservation].map(|it| resource.percent(&it, &capacity));
        if used >= SHORT_PERCENT {
            all.push(html! { (resource.title) " is short: tasks use " (used) "\u{a0}% of it." });
        } else if reserved > 100 {
            all.push(html! { (resource.title) " is overcommitted: reservations are " (reserved) "\u{a0}% of it." });
        }
    }
    let is_here =
        |task: &&TaskId| state.task_place(**task).is_some_and(|place| place.machine == id);
    let mut unhealthy = summary.unhealthy.iter().filter(is_here);
    if let Some(first) = unhealthy.next() {
        let link = task_link(state.job_at(first.job).name(), first.position);
        all.push(html! { "Not healthy: " (count(1 + unhealthy.count(), "task")) ", such as " (link) "." });
    }
    for (kind, noun) in [(Kind::Failures, "failure"), (Kind::Evictions, "eviction")] {
        let recent = view.snapshot.events.recent(view.now);
        let mut found = recent.filter(|it| events::machine_of(it) == Some(id) && kind.has(it));
        if let Some(last) = found.next() {
            let href = address("/events", [("machine", &*machine.name), ("kind", kind.name())]);
            all.push(html! {
                a href=(href) { (count(1 + found.count(), noun)) } " here " (view.snapshot.events.recent_span(view.now)) ". The latest: "
                (events::linked(state, last)) "."
            });
        }
    }
    all
}

fn resources(view: &View<'_>, id: MachineId) -> Html {
    let snapshot = view.snapshot;
    let capacity = Amounts::of_capacity(&snapshot.state.cell().machine(id).capacity);
    let load = snapshot.summary.machines[id.index()];
    let is_heard = snapshot.has_usage() && snapshot.state.machine_at(id).health == Health::Up;
    let columns = [
        Column::text("resource"),
        Column::number("capacity"),
        Column::number("limits").minor(),
        Column::number("reservations"),
        Column::number("usage"),
    ];
    let of_resource = |it: Resource| {
        let share = |part| html! { (it.text(&part)) span.minor { " " (meter(it.percent(&part, &capacity))) } };
        let usage = if is_heard && it.is_measured { share(load.usage) } else { "–".to_html() };
        row![it.title, it.text(&capacity), share(load.limit), share(load.reservation), usage]
    };
    table::plain("Resources", &columns, Resource::all_of(&capacity).map(of_resource))
}
