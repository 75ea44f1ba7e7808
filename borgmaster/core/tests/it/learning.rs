//! A policy that learns, in a live cell.

use borgmaster_core::ask::{LeaderKnowledge, why, why_of_leader};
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

fn cell_with(policy: &str) -> Local {
    let mut local = Local::newest();
    let settings = Settings { policy: policy.to_owned(), ..local.state().settings().clone() };
    local.ask(Op::Configure(settings)).unwrap();
    local
}

#[test]
fn the_policies_that_read_usage_need_rules_5_and_ablations_are_refused() {
    let mut local = uneven("best-fit");
    let settings = local.state().settings().clone();
    let change =
        |policy: &str| Op::Configure(Settings { policy: policy.to_owned(), ..settings.clone() });
    local.own(Op::Adopt { rules: 4 });
    for policy in ["shape-fit-2", "load-aware"] {
        assert!(local.ask(change(policy)).unwrap_err().to_string().contains("some replicas"));
    }

    let stored = cell::live::State::from_bytes(&local.state().to_bytes()).unwrap();
    assert_eq!((stored.rules(), stored.hash()), (4, local.state().hash()));

    local.own(Op::Adopt { rules: 5 });
    local.ask(change("shape-fit-2")).unwrap();
    assert!(
        local.ask(change("shape-fit-2-no-peaks")).unwrap_err().to_string().contains("is no policy")
    );
    assert_eq!(local.count("left", "running"), 1);
}

#[test]
fn shape_fit_2_spreads_services_and_packs_gangs_and_batch_jobs() {
    let machine_count = |fields| {
        let mut local = cell_with("shape-fit-2");
        local.apply("job", fields).unwrap();
        local.run_ms(2_000);
        let machines = (0..4).map(|index| local.machine_of(local.job("job").uid, index).unwrap());
        machines.collect::<std::collections::BTreeSet<_>>().len()
    };
    assert_eq!(machine_count(json!({ "count": 4 })), 4);
    assert_eq!(machine_count(json!({ "count": 4, "priority": 100 })), 1);
    assert_eq!(machine_count(json!({ "count": 4, "run": { "gang": true } })), 1);
}

/// Starts two jobs without a CPU limit, which together use 3.8 of a machine's 4 cores, and then ends the second.
fn after_two_hungry_jobs() -> Local {
    let mut local = cell_with("shape-fit-2");
    let first = start_hungry(&mut local, "hungry-1");
    assert_eq!(start_hungry(&mut local, "hungry-2"), first, "nothing is known of it yet");
    local.run_ms(40_000);
    local.ask(Op::Kill { job: "hungry-2".to_owned(), indexes: None }).unwrap();
    local.run_ms(3_000);
    local
}

fn start_hungry(local: &mut Local, name: &str) -> cell::MachineId {
    let job = json!({ "name": name, "user": "ann", "priority": 200, "limit": { "ram": 256 } });
    let uid = local.submit(&job.to_string());
    local.run_ms(1_000);
    local.machine_of(uid, 0).unwrap()
}

#[test]
fn the_leader_learns_usage_from_reports_and_explains_it() {
    let mut local = after_two_hungry_jobs();
    let second = start_hungry(&mut local, "hungry-2");
    assert_ne!(Some(second), local.machine_of(local.job("hungry-1").uid, 0));

    let core = &local.master.core;
    let text = |usage| {
        why_of_leader(
            core.state(),
            local.now(),
            "hungry-2/0",
            &core.policy(),
            1,
            LeaderKnowledge { usage, preemption: None },
        )
        .unwrap()
        .text
    };
    let of_leader = text(core.usage_history());
    let worst = of_leader.lines().find(|line| line.contains("the worst")).unwrap();
    assert!(worst.contains("expected peak: 4.") && !worst.contains("peaks 0.000"), "{of_leader}");
    assert!(text(None).contains("leave out past usage"));
}

#[test]
fn a_failover_loses_the_usage_and_no_task() {
    let mut local = after_two_hungry_jobs();
    let before = local.job("hungry-1").tasks[0].phase.place().copied().unwrap();
    local.another_leads(2, 0);
    assert_eq!(start_hungry(&mut local, "hungry-2"), before.machine);
    assert_eq!(local.job("hungry-1").tasks[0].phase.place(), Some(&before));
}
