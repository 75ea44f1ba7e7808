//! The victims for a gang: each of its tasks in turn gets the machine on which the further loss is smallest.
//!
//! A victim's gang frees room on all its machines, which later tasks then get for nothing. The batch queue checks the answer
//! against all hard rules.

use std::collections::BTreeMap;

use cell::TaskId;

use super::Loss;
use super::cover::{self, Candidate, Cover};
use super::space::Space;
use crate::state::rule_summary::machine_limit;
use crate::state::snapshot::{Demand, Snapshot};

/// A running task or gang that may be evicted as a whole.
#[derive(Clone, Debug)]
pub(crate) struct Victim {
    pub tasks: Vec<TaskId>,
    pub loss: Loss,
}

/// A machine that the gang may use.
struct Machine {
    room: Space,
    /// The room of each victim that is still there, by the victim's position.
    held: BTreeMap<usize, Space>,
    /// The number of the gang's tasks that it can still take.
    slots_left: u32,
    /// The cheapest way to take one more task, by the victims' positions; `None` until that is computed.
    offer: Option<Option<Cover>>,
}

impl Machine {
    fn offer(&mut self, demand: &Demand, victims: &[Victim]) -> Option<&Cover> {
        let compute = || {
            let candidates: Vec<Candidate> = self
                .held
                .iter()
                .map(|(&victim, &frees)| Candidate { loss: victims[victim].loss, frees })
                .collect();
            let cover = cover::cheapest(self.room, demand, &candidates, Loss::INFINITY, &|_| true)?;
            let positions: Vec<usize> = self.held.keys().copied().collect();
            Some(Cover {
                chosen: cover.chosen.iter().map(|&index| positions[index]).collect(),
                ..cover
            })
        };
        self.offer.get_or_insert_with(compute).as_ref().filter(|_| self.slots_left > 0)
    }
}

/// Returns the positions of the victims that make room for a gang on some rows; `None` if these rows are too few.
///
/// The gang's largest tasks come first.
pub(crate) fn victims_by_machine(
    snapshot: &Snapshot<'_>,
    gang: &[TaskId],
    rows: &[usize],
    victims: &[Victim],
) -> Option<Vec<usize>> {
    let slots_left = machine_limit(snapshot.cell, gang.first()?.job).unwrap_or(u32::MAX);
    let new = |row| Machine {
        room: Space::free_on(snapshot, row),
        held: BTreeMap::new(),
        slots_left,
        offer: None,
    };
    let mut machines: BTreeMap<usize, Machine> = rows.iter().map(|&row| (row, new(row))).collect();
    let row_of = |task: TaskId| Some(snapshot.placement(task)?.row);
    for (position, victim) in victims.iter().enumerate() {
        for &task in &victim.tasks {
            if let Some(machine) = row_of(task).and_then(|row| machines.get_mut(&row)) {
                let held = machine.held.entry(position).or_default();
                *held = held.plus(&Space::held_by(snapshot, task));
            }
        }
    }

    let mut chosen = Vec::new();
    let mut last_demand = None;
    for &task in gang {
        let demand = snapshot.demand(task);
        if last_demand.replace(demand) != Some(demand) {
            machines.values_mut().for_each(|machine| machine.offer = None);
        }

        let offers = machines
            .iter_mut()
            .filter_map(|(&row, machine)| Some((machine.offer(&demand, victims)?, row)));
        let (cover, row) = offers.min_by_key(|&(cover, row)| (cover.loss.to_bits(), row))?;
        for position in cover.chosen.clone() {
            chosen.push(position);
            for victim_row in victims[position].tasks.iter().copied().filter_map(row_of) {
                if let Some(machine) = machines.get_mut(&victim_row)
                    && let Some(freed) = machine.held.remove(&position)
                {
                    machine.room = machine.room.plus(&freed);
                    machine.offer = None;
                }
            }
        }

        let machine = machines.get_mut(&row)?;
        machine.room.take(&demand);
        machine.slots_left -= 1;
        machine.offer = None;
    }
    Some(chosen)
}
