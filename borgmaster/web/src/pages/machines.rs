//! `/machines`: a map of all machines, and the same as a table.

use std::fmt::Write as _;

use cell::MachineId;
use cell::live::{Amounts, Health, MachineRecord};
use client::show::{self, count, grouped};
use maud::{Html, html};

use super::machine::state_badge;
use super::{Page, View};
use crate::parts::{CPU, GPU, RAM, Resource, filters, input, machine_link, meter, select};
use crate::query::Problem;
use crate::snapshot::Snapshot;
use crate::summary::Load;
use crate::table::{self, Column, row};

const STATES: [&str; 5] = ["up", "down", "not heard yet", "drained", "closed"];
const ORDERS: [&str; 2] = ["as added", "by value"];

/// A share of a machine's capacity.
struct Measure {
    name: &'static str,
    resource: Resource,
    part: fn(&Load) -> &Amounts,
}

const MEASURES: [Measure; 7] = [
    Measure { name: "reserved CPU", resource: CPU, part: |it| &it.reservation },
    Measure { name: "reserved memory", resource: RAM, part: |it| &it.reservation },
    Measure { name: "CPU usage", resource: CPU, part: |it| &it.usage },
    Measure { name: "memory usage", resource: RAM, part: |it| &it.usage },
    Measure { name: "reserved GPU", resource: GPU, part: |it| &it.reservation },
    Measure { name: "CPU limits", resource: CPU, part: |it| &it.limit },
    Measure { name: "memory limits", resource: RAM, part: |it| &it.limit },
];

impl Measure {
    fn percent(&self, snapshot: &Snapshot, id: MachineId) -> u64 {
        let capacity = Amounts::of_capacity(&snapshot.state.cell().machine(id).capacity);
        self.resource.percent((self.part)(&snapshot.summary.machines[id.index()]), &capacity)
    }

    fn is_known(&self, snapshot: &Snapshot, id: MachineId) -> bool {
        let is_heard = snapshot.has_usage() && snapshot.state.machine_at(id).health == Health::Up;
        is_heard || !self.name.ends_with("usage")
    }
}

pub(super) fn page(view: &View<'_>) -> Result<Page, Problem> {
    let View { query, snapshot, .. } = view;
    query.allow(&["name", "state", "colour", "order", "chosen", "sort", "page"])?;
    let state = &snapshot.state;
    let names = MEASURES.each_ref().map(|it| it.name);
    let measure = &MEASURES[query.choice("colour", &names)?.unwrap_or(0)];
    let (wanted, name) = (query.choice("state", &STATES)?, query.text("name"));
    let is_wanted = |id: MachineId, it: &MachineRecord| {
        let states = [
            it.health == Health::Up,
            it.is_down(),
            it.health == Health::Unknown,
            it.is_drained,
            state.closure(id).is_some(),
        ];
        !it.is_removed
            && wanted.is_none_or(|at| states[at])
            && name.is_none_or(|name| it.spec.name.contains(name))
    };
    let ids: Vec<MachineId> =
        state.machines().filter(|(id, it)| is_wanted(*id, it)).map(|it| it.0).collect();
    let body = html! {
        h1 { "Machines" }
        (filters(&[
            input(query, "Name contains", "name"),
            select(query, "State", "state", "any", &STATES),
            select(query, "Colour", "colour", names[0], &names),
            select(query, "Order", "order", ORDERS[0], &ORDERS),
        ]))
        (map(view, measure, &ids)?)
        (list(view, &ids)?)
    };
    Ok(Page { title: "Machines".to_owned(), section: "/machines", body })
}

/// Renders the map. Its data has an item for each `MachineId`, which is all that the script knows of a machine: a
/// percentage, with `d` if it is drained, `x` if it is not up, nothing if it is left out.
fn map(view: &View<'_>, measure: &Measure, ids: &[MachineId]) -> Result<Html, Problem> {
    let View { query, snapshot, .. } = view;
    let is_by_value = query.choice("order", &ORDERS)? == Some(1);
    let chosen = query.number("chosen")?.and_then(|at| ids.iter().find(|id| u64::from(id.0) == at));
    let Some(&first) = ids.iter().find(|&&id| measure.is_known(snapshot, id)).or(ids.first())
    else {
        return Ok(html! {});
    };
    let (mut shares, mut next) = (String::new(), 0);
    for &id in ids {
        shares.extend((next..id.index()).map(|_| ','));
        next = id.index();
        let record = snapshot.state.machine_at(id);
        let mark = if record.is_drained || snapshot.state.closure(id).is_some() { "d" } else { "" };
        let _ = match record.health {
            Health::Up => write!(shares, "{}{mark}", measure.percent(snapshot, id).min(999)),
            Health::Down { .. } | Health::Unknown => write!(shares, "x"),
        };
    }
    let status = chosen
        .and_then(|&id| snapshot.state.machine_status(&snapshot.state.cell().machine(id).name));
    Ok(html! {
        p.note.no {
            (measure.name) ": 0\u{a0}%" canvas.legend width="100" height="12" aria-hidden="true" {}
            "100\u{a0}% of a machine; × is down, / is drained or closed"
            @if !measure.is_known(snapshot, first) { ". Usage is unknown at the moment." }
        }
        canvas.map tabindex="0" role="application" aria-label="Map of machines: arrow keys choose one, Enter opens it"
            data-shares=(shares) data-chosen=[chosen.map(|it| it.0)] data-by-value[is_by_value] {}
        p.machine {
            span role="status" {
                @match &status {
                    Some(it) => (machine_link(&it.name)),
                    None => span.no.note { "Choose a machine with the mouse or the arrow keys." },
                }
            }
            @if let Some((it, &id)) = status.as_ref().zip(chosen) {
                " " (state_badge(view, id, it)) ", " (count(it.task_count, "task")) " on "
                (show::room(&it.capacity))
                @if measure.is_known(snapshot, id) { "; " (measure.name) " " (measure.percent(snapshot, id)) "\u{a0}%" }
            }
        }
    })
}

fn list(view: &View<'_>, ids: &[MachineId]) -> Result<Html, Problem> {
    let (snapshot, state) = (&**view.snapshot, &view.snapshot.state);
    let name = |id: &MachineId| &*state.cell().machine(*id).name;
    let trouble = |id: &MachineId| match state.machine_at(*id) {
        it if it.health != Health::Up => 0,
        it => 2 - u64::from(it.is_drained || state.closure(*id).is_some()),
    };
    let measures = &MEASURES[..if snapshot.summary.capacity.gpu_milli > 0 { 5 } else { 4 }];
    let mut columns = vec![
        Column::text("machine").by_text(name),
        Column::prose("state").by_number(trouble),
        Column::number("tasks").by_number(|id| state.machine_at(*id).tasks().len() as u64),
        Column::text("has").minor(),
    ];
    columns.extend(measures.iter().map(|measure| {
        Column::number(measure.name).minor().by_number(move |id| measure.percent(snapshot, *id))
    }));
    table::paged(&view.query, "Machines", &columns, "machine", ids, |id| {
        let Some(it) = state.machine_status(name(id)) else { return Vec::new() };
        let mut cells = row![
            machine_link(&it.name),
            state_badge(view, *id, &it),
            grouped(it.task_count),
            show::room(&it.capacity),
        ];
        cells.extend(measures.iter().map(|measure| {
            html! { @if measure.is_known(snapshot, *id) { (meter(measure.percent(snapshot, *id))) } @else { "–" } }
        }));
        cells
    })
}
