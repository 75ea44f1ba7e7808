//! The limits that an operator sets for a shared cell.

use borgmaster_core::ask::{Files, plan};
use cell::live::view::Action;
use cell::live::{ExtendedOp, Op, Outcome, Settings};
use serde_json::{Value, json};

use crate::local::Local;
use crate::queue::{explain, kill, listed, running, start, start_with, under};

fn set(local: &mut Local, settings: Value) -> Outcome {
    local.ask(ExtendedOp::Set(serde_json::from_value(settings).unwrap()).into())
}

#[test]
fn batch_jobs_get_the_default_time_limit_and_services_and_production_do_not() {
    let mut local = Local::newest();
    set(&mut local, json!({ "time_limit_default_seconds": 20, "time_limit_max_seconds": 100 }))
        .unwrap();
    start(&mut local, "batch", 1, json!({}));
    let file = json!({ "name": "batch", "priority": 0, "limit": { "cpu": 4, "ram": 256 } });
    let jobs = vec![(serde_json::from_value(file).unwrap(), false)];
    let files = Files { user: "ann".to_owned(), jobs, group: None, prunes: false };
    assert_eq!(plan(local.state().clone(), files, None).jobs[0].change, Action::None);
    start(&mut local, "longer", 1, json!({ "time_limit_seconds": 100 }));
    start(&mut local, "service", 1, json!({ "restart": "always" }));
    start_with(&mut local, "production", json!({ "priority": 200 }));
    local.run_ms(30_000);
    assert_eq!(running(&local, ["batch", "longer", "service", "production"]), [0, 1, 1, 1]);
    set(&mut local, json!({ "time_limit_default_seconds": 0 })).unwrap();
    start(&mut local, "longest", 1, json!({}));
    assert_eq!(local.job("longest").spec.run.time_limit_seconds, Some(100));
}

#[test]
fn a_job_beyond_a_limit_is_refused_by_its_field_and_one_that_runs_keeps_what_it_has() {
    let gpu =
        |milli: u32| json!({ "priority": 0, "limit": { "gpu": { "count": 1, "milli": milli } } });
    let run = |run: Value| json!({ "priority": 0, "run": run });
    for (settings, within, beyond, field) in [
        (
            json!({ "time_limit_max_seconds": 900 }),
            run(json!({ "time_limit_seconds": 900 })),
            run(json!({ "time_limit_seconds": 901 })),
            "run.time_limit_seconds",
        ),
        (
            json!({ "grace_max_seconds": 30 }),
            run(json!({ "grace_seconds": 30 })),
            run(json!({ "grace_seconds": 30, "drain_seconds": 1 })),
            "run.drain_seconds",
        ),
        (
            json!({ "priority_max": 100 }),
            json!({ "priority": 100 }),
            json!({ "priority": 101 }),
            "priority",
        ),
        (
            json!({ "priority_max": 0, "priority_max_users": ["bob:300", "ann:101"] }),
            json!({ "priority": 101 }),
            json!({ "priority": 102 }),
            "priority",
        ),
        (json!({ "gpu_shares": false }), gpu(1000), gpu(999), "limit.gpu.milli"),
    ] {
        let mut local = Local::newest();
        local.apply("old", beyond.clone()).unwrap();
        set(&mut local, settings).unwrap();
        local.apply("within", within).unwrap();
        local.apply("old", beyond.clone()).unwrap();
        kill(&mut local, "old");
        let again =
            local.ask(Op::Restart { job: "old".to_owned(), indexes: None, leaves_data: false });
        for refused in [local.apply("new", beyond.clone()), local.apply("within", beyond), again] {
            let said = refused.unwrap_err().to_string();
            assert!(said.starts_with(&format!("field `{field}`: this cell")), "{said}");
        }
    }
}

#[test]
fn wrong_settings_are_refused() {
    let mut local = Local::newest();
    for (name, value) in [
        ("grace_max_seconds", json!(9)),
        ("priority_max", json!(451)),
        ("priority_max_users", json!(["ann"])),
        ("priority_max_users", json!(["ann:451"])),
        ("gpu_shares", json!("no")),
        ("time_limit_max_seconds", json!(-1)),
    ] {
        assert!(set(&mut local, json!({ name: value })).unwrap_err().to_string().contains(name));
    }
}

#[test]
fn without_preemption_within_a_band_only_lower_bands_give_way() {
    for (discipline, run) in
        [(None, json!({})), (None, json!({ "gang": true })), (Some("srtf"), json!({}))]
    {
        let mut local = discipline.map_or_else(Local::newest, under);
        set(&mut local, json!({ "preemption_within_band": false })).unwrap();
        local.own(Op::Configure(Settings {
            needs_quota: false,
            ..local.state().settings().clone()
        }));
        start(&mut local, "free", 1, json!({}));
        start_with(&mut local, "first", json!({ "priority": 100, "count": 3 }));
        start_with(&mut local, "fits", json!({ "priority": 101, "run": run }));
        start_with(&mut local, "waits", json!({ "priority": 102, "run": run }));
        assert_eq!(
            running(&local, ["free", "first", "fits", "waits"]),
            [0, 3, 1, 0],
            "{discipline:?} {run}"
        );
        assert!(explain(&local, "waits/0").contains("no task for one of the same band"));
        start_with(&mut local, "mid", json!({ "priority": 116, "run": run }));
        assert_eq!(running(&local, ["first", "mid"]), [2, 1], "{discipline:?} {run}");
    }
}

#[test]
fn a_service_that_queues_takes_no_reserved_room() {
    let mut local = under("easy");
    set(&mut local, json!({ "services_queue": true })).unwrap();
    start(&mut local, "first", 3, json!({ "time_limit_seconds": 100 }));
    start(&mut local, "gang", 4, json!({ "gang": true }));
    start(&mut local, "service", 1, json!({ "restart": "always" }));
    start_with(&mut local, "tied", json!({ "tied_to_machines": true }));
    start_with(&mut local, "port", json!({ "container": { "ports": { "web": 80 } } }));
    assert_eq!(
        listed(&local),
        ["gang resources", "service reservation", "tied reservation", "port reservation"]
    );
    let set = json!({ "name": "set", "user": "ann", "priority": 0, "limit": { "cpu": 4 } });
    let refused =
        local.ask(Op::Submit { spec: serde_json::from_value(set).unwrap(), is_alloc_set: true });
    assert!(refused.unwrap_err().to_string().contains("services_queue"));
    start_with(
        &mut local,
        "production",
        json!({ "priority": 200, "run": { "restart": "always" } }),
    );
    assert_eq!(running(&local, ["production"]), [1]);
}
