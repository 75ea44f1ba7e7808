//! Plans moves on the state of a live cell.

use std::collections::BTreeSet;
use std::time::Duration;

use cell::borglet::{Incarnation, TaskKey};
use cell::live::{Destination, Op, State};
use cell::{Cell, Host, MachineId};
use optimizer_search::budget::Budget;
use optimizer_search::repack::{self, Goal, Limit, Scope};
use scheduler::{Accounting, Slot, Snapshot};
use serde::Serialize;

/// Work of the search. It is no time, so that the same cell gives `--apply` the moves that `--plan` showed.
const BUDGET: Budget = Budget::Steps(20);

/// Moves that gain something together.
#[derive(Debug, Serialize)]
pub(super) struct Stage {
    /// Machine that they empty.
    pub frees: Option<String>,
    /// Machine that is no longer overloaded after them.
    pub relieves: Option<String>,
    /// Gain in machines.
    pub gain: f64,
    pub is_done: bool,
    pub moves: Vec<Move>,
}

#[derive(Debug, Serialize)]
pub(super) struct Move {
    pub task: String,
    pub from: String,
    pub to: String,
    pub is_done: bool,
    /// Reason why `--apply` did not complete the move.
    pub problem: Option<String>,
    #[serde(skip)]
    pub job: String,
    #[serde(skip)]
    key: TaskKey,
    #[serde(skip)]
    destination: Destination,
    /// The run of the task that the move stops.
    #[serde(skip)]
    pub incarnation: Incarnation,
    /// Longest time that the task takes to stop.
    #[serde(skip)]
    pub stops_in: Duration,
    /// Time for which it has to run well before the next task moves.
    #[serde(skip)]
    pub settles_in: Duration,
}

impl Move {
    /// Returns the operation that asks the master for the move.
    pub(super) const fn op(&self) -> Op {
        Op::Move { task: self.key, incarnation: self.incarnation, to: self.destination }
    }
}

/// Plans by limits, because a moved task begins with its limit again. The error says why no move gains anything.
pub(super) fn plan(
    state: &State,
    goal: Goal,
    scope: Scope,
    max_moves: usize,
) -> Result<Vec<Stage>, String> {
    let cell = movable(state);
    let mut start = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
    for (machine, record) in state.machines() {
        if !state.takes_tasks(machine) {
            start.close(machine.index());
        }
        for &(_, id) in
            record.tasks().iter().filter(|(_, id)| !state.job_at(id.job).is_on_every_machine())
        {
            if let Some(place) = state.task_place(id).filter(|it| it.on == Host::Machine(machine)) {
                start.place_recorded(id, machine.index(), Some(place.gpu_devices));
            }
        }
    }
    let name = |row: usize| cell.machines[row].name.clone();
    let describe = |it: repack::Move| {
        let job = state.job_at(it.task.job);
        let run = &job.spec.run;
        let to = Destination {
            machine: MachineId::from_index(it.to.row),
            gpu_devices: it.to.gpu_devices,
        };
        Some(Move {
            task: state.task_name(it.task),
            from: name(it.from),
            to: name(it.to.row),
            is_done: false,
            problem: None,
            job: job.name().to_owned(),
            key: state.key(it.task),
            destination: to,
            incarnation: state.task_place(it.task)?.incarnation,
            stops_in: Duration::from_secs(
                (run.grace_seconds + run.drain_seconds.unwrap_or(0)).into(),
            ),
            settles_in: Duration::from_secs(run.healthy_seconds.into()),
        })
    };
    let stages = repack::plan(start, goal, Limit::Moves(max_moves), scope, &mut BUDGET.start())?;
    let stage = |it: repack::Stage| Stage {
        frees: it.machine.map(name).filter(|_| goal == Goal::Machines),
        relieves: it.machine.map(name).filter(|_| goal == Goal::Overload),
        gain: it.gain,
        is_done: false,
        moves: it.moves.into_iter().filter_map(describe).collect(),
    };
    Ok(stages.into_iter().map(stage).collect())
}

/// Returns the cell as the search has to see it.
fn movable(state: &State) -> Cell {
    let mut cell = state.cell().clone();
    let mut machines = cell.machines.iter().cloned().collect::<Vec<_>>();
    let ailing: BTreeSet<_> =
        state.jobs().map(|(slot, _)| slot).filter(|&slot| !state.can_spare_a_task(slot)).collect();
    for (machine, record) in state.machines() {
        for &(_, id) in record.tasks() {
            let job = &mut cell.jobs[id.job.index()];
            // Tasks move one after the other, so a limit of one disruption allows any number of moves.
            job.max_disrupted.take_if(|left| *left > 0);
            let task = &mut job.tasks[id.position as usize];
            if state.job_at(id.job).is_on_every_machine() {
                // A task that every machine has counts as lost capacity, so that its machine can still be freed.
                let has = &mut machines[machine.index()].capacity;
                has.cpu.0 = has.cpu.0.saturating_sub(task.limit.cpu.0);
                has.ram.0 = has.ram.0.saturating_sub(task.limit.ram.0);
                if let Some(disk) = &mut has.disk {
                    disk.0 = disk.0.saturating_sub(task.limit.disk.0);
                }
            } else if state.stays(id).is_some()
                || ailing.contains(&id.job)
                || !state.takes_tasks(machine)
            {
                task.only_on = Some(machine);
            }
        }
    }
    Cell { machines: machines.into(), ..cell }
}
