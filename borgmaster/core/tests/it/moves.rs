//! Moves of running tasks.

use borglet_agent::TaskEvent;
use cell::MachineId;
use cell::borglet::TaskKey;
use cell::live::{Destination, Op, Outcome, State};
use serde_json::json;

use crate::local::Local;

/// Returns a cell in which three tasks that are slow to stop have a machine each, and the fourth machine.
fn running() -> (Local, MachineId) {
    running_of(3, Some(1))
}

fn running_of(count: u32, max_disrupted: Option<u32>) -> (Local, MachineId) {
    let mut local = Local::newest();
    local
        .apply(
            "stubborn",
            json!({ "count": count, "max_disrupted": max_disrupted, "limit": { "cpu": 3, "ram": 1 } }),
        )
        .expect("admitted");
    local.run_ms(3_000);
    let empty = local
        .master
        .core
        .state()
        .machines()
        .find(|(_, it)| it.tasks().is_empty())
        .expect("one is empty")
        .0;
    (local, empty)
}

fn go(local: &mut Local, index: u32, machine: MachineId) -> Outcome {
    let job = local.job("stubborn");
    let incarnation = job.tasks[index as usize].phase.place().expect("it runs").incarnation;
    local.ask(Op::Move {
        task: TaskKey { job: job.uid, index },
        incarnation,
        to: Destination { machine, gpu_devices: 0 },
    })
}

#[test]
fn the_room_of_a_moving_task_is_kept_and_limits_hold() {
    let (mut local, empty) = running();
    let job = local.job("stubborn").uid;
    let old = local.machine_of(job, 0).unwrap();
    let refusal = |outcome: Outcome| outcome.unwrap_err().to_string();
    assert!(refusal(go(&mut local, 1, old)).contains("no room"));
    assert!(refusal(go(&mut local, 1, MachineId(99))).contains("takes no tasks"));
    go(&mut local, 0, empty).unwrap();
    assert!(refusal(go(&mut local, 1, old)).contains("max_disrupted"));
    assert!(!State::from_bytes(&local.master.core.state().to_bytes()).unwrap().takes_tasks(empty));
    local.apply("rival", json!({ "count": 2, "limit": { "cpu": 3, "ram": 1 } })).unwrap();
    local.run_ms(15_000);
    assert_eq!((local.machine_of(job, 0), local.count("stubborn", "running")), (Some(empty), 3));
    local
        .apply("small", json!({ "priority": 0, "count": 4, "limit": { "cpu": 1, "ram": 1 } }))
        .unwrap();
    local.run_ms(3_000);
    assert_eq!(local.count("small", "running"), 4, "the machine takes tasks again");
}

#[test]
fn a_task_whose_destination_closes_is_placed_like_any_other() {
    let (mut local, empty) = running();
    go(&mut local, 0, empty).unwrap();
    local.ask(Op::Drain { machine: format!("m{}", empty.0) }).unwrap();
    local.run_ms(15_000);
    assert_eq!(local.count("stubborn", "running"), 3);
    assert!(local.master.core.state().machine_at(empty).tasks().is_empty());
}

#[test]
fn no_task_moves_while_its_job_has_none_to_spare() {
    // Task 0 turns unhealthy in each case, and `may_move` says whether the master then moves task 1.
    for (count, max_disrupted, may_move) in
        [(3, Some(1), false), (3, Some(2), true), (3, None, true), (2, None, false)]
    {
        let (mut local, empty) = running_of(count, max_disrupted);
        local.happens("stubborn", 0..1, &TaskEvent::Health { healthy: false });
        local.run_ms(3_000);
        let outcome = go(&mut local, 1, empty);
        assert_eq!(outcome.is_ok(), may_move, "{count} under {max_disrupted:?}: {outcome:?}");
        if let Err(refusal) = outcome {
            assert!(refusal.to_string().contains("down or unhealthy"), "{refusal}");
            local.happens("stubborn", 0..1, &TaskEvent::Health { healthy: true });
            local.run_ms(3_000);
            go(&mut local, 1, empty).unwrap();
        }
    }
}
