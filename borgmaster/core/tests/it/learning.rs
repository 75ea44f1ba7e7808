//! A policy that learns, in a live cell.

use borgmaster_core::ask::why;
use cell::live::{Op, Settings};
use scheduler::Policy;
use serde_json::json;

use crate::local::Local;

/// Returns a cell whose two machines have 1 core with 3,500 bytes and 2 cores with 1,000 bytes free.
fn uneven(policy: &str) -> Local {
    let mut local = Local::new(
        2,
        Settings {
            admins: vec!["ann".to_owned()],
            policy: policy.to_owned(),
            ..Settings::default()
        },
    );
    for (name, cpu, ram) in [("left", 3, 596), ("right", 2, 3096)] {
        local.apply(name, json!({ "count": 1, "limit": { "cpu": cpu, "ram": ram } })).unwrap();
        local.run_ms(1_000);
    }
    local
}

fn place(local: &mut Local, name: &str, cpu: &str, ram: u32) -> Option<cell::MachineId> {
    local.apply(name, json!({ "count": 1, "limit": { "cpu": cpu, "ram": ram } })).unwrap();
    local.run_ms(1_000);
    local.machine_of(local.job(name).uid, 0)
}

#[test]
fn the_master_keeps_room_for_shapes_that_have_ended_and_a_failover_loses_no_task() {
    let is_room_kept = |policy: &str, has_seen: bool| {
        let mut local = uneven(policy);
        if has_seen {
            place(&mut local, "past", "2", 1000).unwrap();
            local.ask(Op::Kill { job: "past".to_owned(), indexes: None }).unwrap();
            local.run_ms(15_000);
        }
        place(&mut local, "small", "1", 100).unwrap();
        local.another_leads(2, 0);
        let is_kept = place(&mut local, "next", "2", 1000).is_some();
        assert!(["left", "right", "small"].iter().all(|it| local.count(it, "running") == 1));
        is_kept
    };
    assert!(is_room_kept("shape-fit", true));
    assert!(!is_room_kept("shape-fit", false) && !is_room_kept("best-fit", true));
}

#[test]
fn the_master_learns_shapes_that_were_never_placed() {
    let mut local = uneven("shape-fit");
    let nowhere = json!([{ "attribute": "zone", "op": "=", "value": "none" }]);
    local
        .apply("past", json!({ "limit": { "cpu": 2, "ram": 1000 }, "constraints": nowhere }))
        .unwrap();
    local.run_ms(1_000);
    local.ask(Op::Kill { job: "past".to_owned(), indexes: None }).unwrap();
    place(&mut local, "small", "1", 100).unwrap();
    assert!(place(&mut local, "next", "2", 1000).is_some());
}

#[test]
fn why_gives_the_prices_of_a_running_task() {
    let mut local = uneven("shape-fit");
    place(&mut local, "small", "1", 100).unwrap();
    let text = |policy| {
        why(local.master.core.state(), "small/0", &Policy::by_name(policy).unwrap(), 1)
            .unwrap()
            .text
    };
    assert!(
        text("shape-fit")
            .contains("placed now, among the tasks that run: shape-fit prices the room"),
        "{}",
        text("shape-fit")
    );
    assert!(!text("best-fit").contains("placed now"));
}

#[test]
fn a_policy_that_older_replicas_lack_needs_rules_4() {
    let mut local = uneven("best-fit");
    let policy = "shape-fit".to_owned();
    let change = Op::Configure(Settings { policy, ..local.master.core.state().settings().clone() });
    local.own(Op::Adopt { rules: 3 });
    assert!(local.ask(change.clone()).unwrap_err().to_string().contains("some replicas"));
    local.own(Op::Adopt { rules: 4 });
    local.ask(change).unwrap();
}

#[test]
fn so_does_such_a_discipline() {
    let (mut local, mut settings) = (uneven("best-fit"), cell::queue::QueueSettings::default());
    settings.discipline = Some("slurm".to_owned());
    let change = Op::ConfigureQueue(settings);
    local.own(Op::Adopt { rules: 3 });
    assert!(local.ask(change.clone()).unwrap_err().to_string().contains("some replicas"));
    local.own(Op::Adopt { rules: 4 });
    local.ask(change).unwrap();
    assert!(place(&mut local, "small", "1", 100).is_some());
}
