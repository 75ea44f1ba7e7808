//! Migration in a live cell.

use cell::live::{ExtendedOp, Migration, MigrationCounts, Op, RULES_NEWEST, Settings, State};
use cell::queue::QueueSettings;
use serde_json::{Value, json};

use crate::local::Local;

fn set(local: &mut Local, changes: Value) {
    local.ask(ExtendedOp::Set(serde_json::from_value(changes).unwrap()).into()).unwrap();
}

fn counts(local: &Local) -> MigrationCounts {
    local.master.core.state().extended_status().migration
}

/// Returns machines of 4 cores with `each` tasks of 1 core on every one, by default of a service.
fn spread(machine_count: u32, each: u32, name: &str, mut fields: Value) -> Local {
    let (admins, policy) = (vec!["ann".to_owned()], "e-pvm".to_owned());
    let settings = Settings { admins, policy, needs_quota: false, ..Settings::default() };
    let mut local = Local::new(machine_count, settings);
    local.own(Op::Adopt { rules: RULES_NEWEST });
    if fields["run"]["restart"].is_null() {
        fields["run"]["restart"] = json!("always");
    }
    for (field, value) in [("update_max_down", 2), ("healthy_seconds", 0)] {
        if fields["run"][field].is_null() {
            fields["run"][field] = json!(value);
        }
    }
    fields["count"] = json!(machine_count * each);
    fields["limit"] = json!({ "cpu": 1, "ram": 1 });
    local.apply(name, fields).unwrap();
    local.run_ms(3_000);
    let mut machines = local.master.core.state().machines();
    assert!(machines.all(|(_, it)| it.tasks().len() == each as usize));
    drop(machines);
    local
}

/// Turns migration on, submits a job whose tasks each need a whole machine, and returns how many of them start.
fn start_large(local: &mut Local, move_count: u32, mut fields: Value) -> usize {
    set(local, json!({ "migration_moves_per_hour": move_count }));
    fields["limit"] = json!({ "cpu": 4, "ram": 1 });
    local.apply("large", fields).unwrap();
    local.run_ms(45_000);
    local.count("large", "running")
}

#[test]
fn it_is_off_until_an_operator_turns_it_on() {
    let mut local = spread(2, 1, "small", json!({}));
    local.apply("large", json!({ "limit": { "cpu": 4, "ram": 1 } })).unwrap();
    local.run_ms(30_000);
    assert_eq!(local.count("large", "running"), 0);
    set(&mut local, json!({ "migration_moves_per_hour": 10 }));
    local.run_ms(5_000);
    assert_eq!((local.count("large", "running"), local.count("small", "running")), (1, 2));
    let MigrationCounts { move_count, start_count, lost_ms, .. } = counts(&local);
    assert_eq!((move_count, start_count, lost_ms), (1, 1, 0), "a service loses no work");
}

#[test]
fn it_works_under_every_policy() {
    for policy in scheduler::policies() {
        let mut local = spread(2, 1, "small", json!({}));
        let (policy, settings) = (policy.name().to_owned(), local.master.core.state().settings());
        local.ask(Op::Configure(Settings { policy: policy.clone(), ..settings.clone() })).unwrap();
        assert_eq!(start_large(&mut local, 9, json!({})), 1, "{policy}");
    }
}

#[test]
fn a_task_that_keeps_failing_gets_room_once() {
    let mut local = spread(2, 1, "small", json!({}));
    set(&mut local, json!({ "migration_moves_per_hour": 100 }));
    local.apply("crash", json!({ "limit": { "cpu": 4, "ram": 1 } })).unwrap();
    local.run_ms(30_000);
    // By now the moved task may move again.
    local.another_leads(2, 700_000);
    local.run_ms(60_000);
    assert_eq!(counts(&local).move_count, 1);
}

#[test]
fn a_task_may_move_within_a_rack_that_it_fills() {
    let mut local = spread(2, 0, "none", json!({}));
    let in_rack = |i| {
        let spec = json!({ "name": format!("m{i}"), "cpu": 4, "ram": 4096, "rack": "r" });
        (serde_json::from_value(spec).unwrap(), format!("m{i}:1"))
    };
    local.ask(Op::AddMachines { machines: (0..2).map(in_rack).collect() }).unwrap();
    for name in ["a", "b"] {
        let spread = json!([{ "domain": "rack", "max_per_domain": 1 }]);
        local.apply(name, json!({ "spread": spread })).unwrap();
        local.run_ms(1_000);
    }
    assert_eq!(start_large(&mut local, 9, json!({})), 1);
    assert_eq!(counts(&local).move_count, 1);
}

#[test]
fn two_tasks_go_to_one_machine_and_no_other_task_takes_either_room() {
    let mut local = spread(2, 2, "stubborn", json!({}));
    set(&mut local, json!({ "migration_moves_per_hour": 10 }));
    local.apply("large", json!({ "limit": { "cpu": 4, "ram": 1 } })).unwrap();
    let has_begun = (0..300).any(|_| {
        local.run_ms(100);
        local.count("stubborn", "stopping") == 2
    });
    assert!(has_begun && local.count("large", "assigned") == 1);
    let state = local.master.core.state();
    assert_eq!(State::from_bytes(&state.to_bytes()).unwrap().hash(), state.hash());
    local.another_leads(2, 0);
    local.apply("rival", json!({ "count": 4, "limit": { "cpu": 1, "ram": 1 } })).unwrap();
    local.run_ms(20_000);
    let running = ["large", "stubborn", "rival"].map(|job| local.count(job, "running"));
    assert_eq!(running, [1, 4, 0]);
}

#[test]
fn tasks_stay_for_their_budget_their_priority_and_a_long_grace_period() {
    for (fields, move_count, start_count) in [
        (json!({}), 2, 1),
        (json!({}), 1, 0),
        (json!({ "max_disrupted": 2 }), 9, 1),
        (json!({ "max_disrupted": 1 }), 9, 0),
        (json!({ "run": { "update_max_down": 1 } }), 9, 0),
        (json!({ "run": { "healthy_seconds": 300 } }), 9, 0),
        (json!({ "priority": 201 }), 9, 0),
        (json!({ "run": { "grace_seconds": 61 } }), 9, 0),
    ] {
        let mut local = spread(2, 2, "small", fields.clone());
        assert_eq!(start_large(&mut local, move_count, json!({})), start_count, "{fields}");
        assert_eq!(counts(&local).move_count, 2 * start_count as u64, "{fields}");
    }
}

#[test]
fn the_budget_of_an_hour_outlasts_the_leader() {
    let mut local = spread(4, 1, "small", json!({}));
    assert_eq!(start_large(&mut local, 1, json!({ "count": 2 })), 1);
    local.another_leads(2, 0);
    local.run_ms(30_000);
    assert_eq!(local.count("large", "running"), 1);
    let (state, policy) = (local.master.core.state(), local.master.core.policy());
    let why = borgmaster_core::ask::why(state, "large/1", &policy, 1).unwrap().text;
    assert!(why.contains("used up the moves of this hour"), "{why}");
    local.another_leads(3, 3_600_000);
    local.run_ms(30_000);
    assert_eq!((local.count("large", "running"), counts(&local).move_count), (2, 2));
}

#[test]
fn lost_work_is_counted_and_limited() {
    for (most_ms, start_count) in [(60_000, 1), (5_000, 0)] {
        let mut local = spread(2, 1, "small", json!({ "run": { "restart": "on-failure" } }));
        set(&mut local, json!({ "migration_lost_ms_max": most_ms }));
        assert_eq!(start_large(&mut local, 9, json!({})), start_count);
        // The task had run for up to 3 s when the large one came, which waits for one or two pauses of 10 s.
        let lost_ms = counts(&local).lost_ms;
        assert_eq!((10_000..=23_000).contains(&lost_ms), start_count == 1, "{lost_ms}");
    }
}

#[test]
fn a_gang_and_a_queued_job_get_room_too() {
    let mut local = spread(4, 1, "small", json!({}));
    let gang = json!({ "count": 2, "run": { "gang": true, "restart": "on-failure" } });
    assert_eq!(start_large(&mut local, 9, gang), 2);
    assert_eq!((local.count("small", "running"), counts(&local).start_count), (4, 2));

    for discipline in ["fcfs", "fair-share"] {
        let (mut local, mut settings) =
            (spread(2, 1, "small", json!({})), QueueSettings::default());
        settings.discipline = Some(discipline.to_owned());
        local.ask(Op::ConfigureQueue(settings)).unwrap();
        let batch = json!({ "run": { "restart": "on-failure" } });
        assert_eq!(start_large(&mut local, 9, batch), 1, "{discipline}");
    }
}

#[test]
fn only_the_master_migrates_and_an_outdated_plan_moves_nothing() {
    let mut local = spread(2, 1, "small", json!({}));
    set(&mut local, json!({ "migration_moves_per_hour": 10 }));
    local.apply("huge", json!({ "limit": { "cpu": 4, "ram": 4096 } })).unwrap();
    let (small, huge) = (local.job("small"), local.job("huge").uid);
    let place = *small.tasks[0].phase.place().unwrap();
    let other = cell::MachineId(1 - place.machine.0);
    let key = |job| cell::borglet::TaskKey { job, index: 0 };
    let mut migration = Migration::default();
    let to = cell::live::Destination { machine: other, gpu_devices: 0 };
    migration.moves.push((key(small.uid), place.incarnation, to));
    let start = |machine| cell::live::Assignment {
        task: key(huge),
        on: cell::live::Target::Machine(machine),
        gpu_devices: 0,
        victims: Vec::new(),
    };
    migration.starts = vec![start(other)];
    local.own(ExtendedOp::Migrate(migration.clone()).into());
    assert_eq!((local.count("small", "running"), counts(&local).move_count), (2, 0));
    migration.starts = vec![start(place.machine)];
    let op = Op::from(ExtendedOp::Migrate(migration));
    assert!(matches!(local.ask(op.clone()), Err(cell::live::Rejected::Forbidden { .. })));
    local.own(op);
    assert_eq!(counts(&local).move_count, 1);
}
