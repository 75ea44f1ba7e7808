//! The volume bound: one resource at a time.

use crate::certificate::{Certificate, MachineValue, TaskPrice, capacity, constraints};
use crate::model::{Model, UNLIMITED};

/// Returns a certificate for each resource that some task asks for and every machine states.
#[must_use]
pub fn volume(model: &Model) -> Vec<Certificate> {
    let is_asked = |r: &usize| model.tasks.iter().any(|task| task.demand[*r] > 0);
    let is_stated = |r: &usize| model.machines.iter().all(|m| m.capacity[*r] != UNLIMITED);
    // Of the limits of jobs, the first proves most.
    (0..model.resources.len().min(model.physical_count + 1))
        .filter(is_asked)
        .filter(is_stated)
        .map(|r| of_resource(model, r))
        .collect()
}

fn of_resource(model: &Model, resource: usize) -> Certificate {
    let mut multipliers = vec![0; model.resources.len()];
    multipliers[resource] = 1;
    Certificate {
        method: format!("volume-{}", model.resources[resource].replace(' ', "-")),
        denominator_log2: 0,
        tasks: model
            .tasks
            .iter()
            .map(|task| TaskPrice {
                demand: task.demand.clone(),
                constraints: constraints(model, task.rules),
                price: task.demand[resource],
            })
            .collect(),
        machines: model
            .machines
            .iter()
            .map(|machine| MachineValue {
                capacity: capacity(&machine.capacity),
                value: machine.capacity[resource],
                multipliers: multipliers.clone(),
                enumeration: None,
                knapsack: None,
            })
            .collect(),
    }
}
