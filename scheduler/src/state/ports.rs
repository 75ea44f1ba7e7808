//! Fixed ports that tasks hold on their machines.
//!
//! Few tasks have any, so they are kept apart from the hosts. A task keeps the ports with which it was
//! placed, whatever its job asks for by now.

use std::collections::BTreeMap;

use cell::{Cell, TaskId};

use crate::state::snapshot::Slot;

/// Ports in use.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ports {
    /// Number of tasks that hold each port of a computer. Recorded states may have several.
    taken: BTreeMap<(Slot, u16), u32>,
    /// Computer and ports of each task that has any.
    of_task: BTreeMap<TaskId, (Slot, Vec<u16>)>,
}

/// Returns the computer to which the ports of a machine belong.
fn computer(cell: &Cell, slot: Slot) -> Slot {
    Slot { machine: cell.port_host(slot.machine), ..slot }
}

impl Ports {
    pub(crate) fn take(&mut self, cell: &Cell, task: TaskId, slot: Slot) {
        let ports = &cell.job(task.job).ports;
        if ports.is_empty() {
            return;
        }
        let computer = computer(cell, slot);
        for &port in ports {
            *self.taken.entry((computer, port)).or_default() += 1;
        }
        self.of_task.insert(task, (computer, ports.clone()));
    }

    pub(crate) fn give_back(&mut self, task: TaskId) {
        let Some((computer, ports)) = self.of_task.remove(&task) else { return };
        for port in ports {
            let key = (computer, port);
            match self.taken.get_mut(&key) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.taken.remove(&key)),
            }
        }
    }

    pub(crate) fn is_taken(&self, cell: &Cell, slot: Slot, port: u16) -> bool {
        self.taken.contains_key(&(computer(cell, slot), port))
    }
}

#[cfg(test)]
mod tests {
    use cell::TaskId;
    use cell::spec::CellBuilder;

    use crate::state::feasible::Infeasible;
    use crate::why::{Remedy, explain};
    use crate::{Accounting, PassOptions, Policy, QueueOrder, Slot, Snapshot, Speed, pass};

    #[test]
    fn a_port_is_given_to_one_task_of_each_machine() {
        let mut builder = CellBuilder::default();
        let machine = r#"{"name": "m", "count": 3, "cpu": 8, "ram": 8}"#;
        builder.add_machine(&serde_json::from_str(machine).unwrap()).unwrap();
        for (name, count) in [("web", 2), ("other", 2)] {
            let job = format!(
                r#"{{"name": "{name}", "user": "u", "priority": 100, "count": {count},
                    "limit": {{"cpu": 1, "ram": 1}}, "container": {{"ports": {{"http": 8080}}}}}}"#
            );
            builder.add_job(&serde_json::from_str(&job).unwrap()).unwrap();
        }
        let cell = builder.finish();
        let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
        for policy in ["borg-hybrid", "best-fit", "e-pvm", "kube-default", "nomad-binpack"] {
            let options = PassOptions {
                queue: QueueOrder::Fifo,
                policy: Policy::by_name(policy).unwrap(),
                seed: 1,
                speed: Speed::default(),
                pending_limit: None,
            };
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
            let plan = pass(&empty, &tasks, &options);
            assert_eq!((plan.assignments.len(), plan.pending.len()), (3, 1), "{policy}");
            let why = explain(&plan.end, plan.pending[0]);
            assert_eq!(why.ruled_out, [(Infeasible::Port(8080), 3)]);
            assert_eq!(why.changes[0].what, Remedy::OtherPort(8080));
            // The port is free again once its task has gone.
            let mut end = plan.end;
            end.remove(plan.assignments[0].task);
            assert_eq!(explain(&end, plan.pending[0]).feasible_count, 1);
        }
    }
}
