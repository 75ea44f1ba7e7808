//! A score that builds on the score of its base policy.

use cell::spec::CellBuilder;
use cell::{Cell, TaskId};
use scheduler::own::Hooks;
use scheduler::{Accounting, PassOptions, Policy, QueueOrder, Slot, Snapshot, Speed, pass};
use serde_json::{from_value, json};

fn cell() -> Cell {
    let mut builder = CellBuilder::default();
    for (number, cpu) in [9, 14, 23, 37].into_iter().enumerate() {
        let machine = json!({ "name": format!("m{number}"), "cpu": cpu, "ram": format!("{}GiB", 3 * cpu + 5) });
        builder.add_machine(&from_value(machine).unwrap()).unwrap();
    }
    for number in 0..5 {
        let limit = json!({ "cpu": 1 + number, "ram": format!("{}GiB", 11 - 2 * number) });
        let job = json!({ "name": format!("j{number}"), "user": "ann", "priority": 200, "count": 2, "limit": limit });
        builder.add_job(&from_value(job).unwrap()).unwrap();
    }
    builder.finish()
}

fn rows(policy: Policy) -> Vec<usize> {
    let cell = cell();
    let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
    let options = PassOptions {
        policy,
        queue: QueueOrder::Fifo,
        seed: 1,
        speed: Speed::default(),
        pending_limit: None,
    };
    let plan =
        pass(&Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits), &tasks, &options);
    plan.assignments.iter().map(|assignment| assignment.row).collect()
}

#[test]
fn the_base_score_alone_decides_as_the_base_and_a_term_changes_that() {
    for name in
        ["shape-fit-2", "shape-fit", "load-aware", "borg-hybrid", "best-fit", "kube-most-allocated"]
    {
        let base = || Policy::by_name(name).unwrap();
        let unchanged = Hooks::default().rescore(|_, _, _, base| base.to_vec());
        assert_eq!(rows(base().with_hooks("same", unchanged).unwrap()), rows(base()), "{name}");

        let last_first = Hooks::with_state(|| 1e4).rescore(|weight, _, _, rows, base| {
            rows.iter().zip(base).map(|(&row, score)| score + *weight * row as f64).collect()
        });
        assert_eq!(rows(base().with_hooks("last", last_first.into()).unwrap()), [3; 10], "{name}");
    }
}
