//! The outcome of a packing task by task, for `pack --placements`.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Host, TaskId, TaskState};
use serde::Serialize;
use terminal::table::defuse;

use crate::kube::pod_name;
use crate::pack::{Packing, Start};

/// A row of the CSV file; `docs/reference/packing.md` explains the columns.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    task: String,
    pod: Option<String>,
    outcome: &'static str,
    machine: Option<String>,
    evicted_from: Option<String>,
    evicted_by: Option<String>,
}

/// Returns a row for each task that the packing placed, kept, evicted or left pending, in the cell's order.
pub(crate) fn rows<'p>(packing: &'p Packing<'_>, start: Start) -> impl Iterator<Item = Row> + 'p {
    let (end, cell) = (&packing.plan.end, packing.plan.end.cell());
    let machine =
        move |row: usize| match (&cell.machine(end.slot(row).machine).name, end.slot(row).clone) {
            (name, 0) => name.clone(),
            (name, clone) => format!("{name}#{clone}"),
        };
    let recorded = move |mut task: TaskId| loop {
        match cell.task(task).state {
            TaskState::Running { on: Some(Host::Alloc(alloc)) } => task = alloc,
            TaskState::Running { on: Some(Host::Machine(on)) } if start == Start::Recorded => {
                return Some(cell.machine(on).name.clone());
            }
            TaskState::Running { .. } | TaskState::Pending => return None,
        }
    };
    let (mut placed, mut evictions) = (BTreeMap::new(), BTreeMap::new());
    for assignment in &packing.plan.assignments {
        for &victim in &assignment.victims {
            let from = recorded(victim).or_else(|| placed.get(&victim).copied().map(machine));
            evictions.entry(victim).or_insert((from, cell.task_name(assignment.task)));
        }
        placed.entry(assignment.task).or_insert(assignment.row);
    }
    let wanted: BTreeSet<TaskId> = packing.tasks.iter().copied().collect();
    cell.tasks().filter_map(move |(task, _, _)| {
        let (now, before) = (end.placement(task).map(|it| machine(it.row)), recorded(task));
        let (from, by) = evictions.remove(&task).unzip();
        // The tasks in an alloc lose their places with it, without being victims themselves.
        let has_left = now.is_none() || placed.contains_key(&task);
        let evicted_from = from.flatten().or(before.filter(|_| has_left));
        let outcome = match (now.is_some(), evicted_from.is_some(), wanted.contains(&task)) {
            (true, true, _) => "moved",
            (false, true, _) => "evicted",
            (true, false, true) => "placed",
            (true, false, false) => "running",
            (false, false, true) => "pending",
            (false, false, false) => return None,
        };
        let mut row = Row {
            task: cell.task_name(task),
            pod: pod_name(cell, task),
            outcome,
            machine: now,
            evicted_from,
            evicted_by: by,
        };
        let names = [&mut row.pod, &mut row.machine, &mut row.evicted_from, &mut row.evicted_by];
        names.into_iter().flatten().chain([&mut row.task]).for_each(defuse);
        Some(row)
    })
}
