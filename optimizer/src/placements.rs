//! Results as CSV, for checks from outside: the place of each task, and the moves of a plan.

use std::collections::BTreeSet;

use cell::{Cell, TaskId};
use fauxmaster::kube::pod_name;
use fauxmaster::records::CsvFile;
use scheduler::{Slot, Snapshot};
use terminal::table::defuse;

use crate::report::MoveReport;

/// The tasks of a result with their places, in the cell's order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placements(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    task: TaskId,
    machine: Option<Slot>,
    alloc: Option<TaskId>,
    gpu_devices: u16,
    before: Option<Slot>,
}

impl Placements {
    /// Notes the places of a packing from scratch, in which some of `wanted` may have none.
    pub(crate) fn of(end: &Snapshot<'_>, wanted: &[TaskId]) -> Self {
        Self::new(None, end, wanted)
    }

    /// Does the same for a running cell, with the places before.
    pub(crate) fn after(start: &Snapshot<'_>, end: &Snapshot<'_>, wanted: &[TaskId]) -> Self {
        Self::new(Some(start), end, wanted)
    }

    pub(crate) fn new(start: Option<&Snapshot<'_>>, end: &Snapshot<'_>, wanted: &[TaskId]) -> Self {
        let wanted: BTreeSet<TaskId> = wanted.iter().copied().collect();
        let entry = |task: TaskId| {
            let at = end.placement(task);
            Entry {
                task,
                machine: at.map(|at| end.slot(at.row)),
                alloc: at.and_then(|at| end.alloc(at.row)),
                gpu_devices: at.map_or(0, |at| at.gpu_devices),
                before: start.and_then(|start| Some(start.slot(start.placement(task)?.row))),
            }
        };
        let all = end.cell().tasks().map(|it| entry(it.0));
        Self(
            all.filter(|it| it.machine.or(it.before).is_some() || wanted.contains(&it.task))
                .collect(),
        )
    }
}

fn text(name: Option<String>) -> String {
    let mut name = name.unwrap_or_default();
    defuse(&mut name);
    name
}

/// Writes the results of some trials or batches.
///
/// # Errors
/// If the file cannot be written.
pub fn write_placements(
    mut file: CsvFile,
    cell: &Cell,
    trials: &[Placements],
) -> anyhow::Result<()> {
    let machine = |slot: Slot| match (&cell.machine(slot.machine).name, slot.clone) {
        (name, 0) => name.clone(),
        (name, clone) => format!("{name}#{clone}"),
    };
    file.write(["trial", "task", "pod", "machine", "alloc", "gpus", "machine_before"])?;
    for (trial, Placements(entries)) in trials.iter().enumerate() {
        for it in entries {
            let gpus: Vec<String> = (0..u16::BITS)
                .filter(|bit| it.gpu_devices >> bit & 1 == 1)
                .map(|bit| bit.to_string())
                .collect();
            let names = [
                Some(cell.task_name(it.task)),
                pod_name(cell, it.task),
                it.machine.map(machine),
                it.alloc.map(|alloc| cell.task_name(alloc)),
                Some(gpus.join(" ")),
                it.before.map(machine),
            ];
            file.write((trial, names.map(text)))?;
        }
    }
    file.finish()
}

/// Writes the moves of a plan, in their order. For a Kubernetes cluster, a last column has the pod of each move.
///
/// # Errors
/// If the file cannot be written.
pub fn write_moves(
    mut file: CsvFile,
    moves: &[MoveReport],
    pods: Option<&[Option<String>]>,
) -> anyhow::Result<()> {
    file.write(Vec::from_iter(
        ["task", "from", "to", "cost", "gain"].into_iter().chain(pods.map(|_| "pod")),
    ))?;
    for (position, it) in moves.iter().enumerate() {
        file.write((
            [&it.task, &it.from, &it.to].map(|name| text(Some(name.clone()))),
            it.cost,
            it.gain,
            Vec::from_iter(pods.map(|pods| text(pods[position].clone()))),
        ))?;
    }
    file.finish()
}
