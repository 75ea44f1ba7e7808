//! No field of a job gets around priority or quota.

use borgmaster_core::ask::why;
use cell::live::{Op, Rejected, Settings};
use serde_json::{Value, json};

use crate::local::Local;

fn under_rules_2() -> Local {
    let mut local =
        Local::new(4, Settings { admins: vec!["ann".to_owned()], ..Settings::default() });
    local.own(Op::Adopt { rules: 2 });
    local
}

fn hog(priority: u16, count: u32, more: Value) -> Value {
    let mut job =
        json!({ "priority": priority, "count": count, "limit": { "cpu": 4, "ram": 256 } });
    job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    job
}

fn start(local: &mut Local, name: &str, fields: Value) {
    local.apply(name, fields).unwrap();
    local.run_ms(3_000);
}

fn explain(local: &Local, task: &str) -> String {
    why(local.master.core.state(), task, &local.master.core.policy(), 1).unwrap().text
}

#[test]
fn a_budget_of_a_lower_band_blocks_production_only_until_rules_3() {
    let mut local = under_rules_2();
    start(&mut local, "hog", hog(0, 4, json!({ "max_disrupted": 0 })));
    start(&mut local, "prod", json!({}));
    assert_eq!((local.count("prod", "pending"), local.count("hog", "running")), (1, 4));
    assert!(explain(&local, "prod/0").contains("`max_disrupted` of hog"));
    local.own(Op::Adopt { rules: 3 });
    assert!(explain(&local, "prod/0").contains("preempt hog/"));
    local.run_ms(10_000);
    assert_eq!((local.count("prod", "running"), local.count("hog", "running")), (1, 3));
    let starts: u32 = local.job("hog").tasks.iter().map(|task| task.placed_count).sum();
    assert_eq!(starts, 4, "the other tasks have survived the upgrade");
}

#[test]
fn a_budget_steers_the_choice_of_victims_and_holds_within_its_band() {
    let mut local = Local::newest();
    start(&mut local, "careful", hog(0, 3, json!({ "max_disrupted": 0 })));
    start(&mut local, "other", hog(50, 1, json!({})));
    start(&mut local, "prod", hog(200, 1, json!({})));
    start(&mut local, "peer", hog(99, 1, json!({})));
    let running = ["careful", "other", "prod", "peer"].map(|it| local.count(it, "running"));
    assert_eq!(running, [3, 0, 1, 0]);
    assert!(explain(&local, "peer/0").contains("`max_disrupted` of careful"));
}

#[test]
fn a_long_grace_period_holds_a_higher_band_up_for_a_minute() {
    for is_stopping_already in [false, true] {
        let mut local = Local::newest();
        start(&mut local, "stubborn", hog(0, 4, json!({ "run": { "grace_seconds": 3600 } })));
        if is_stopping_already {
            local.ask(Op::Kill { job: "stubborn".to_owned(), indexes: None }).unwrap();
        }
        start(&mut local, "prod", json!({}));
        local.run_ms(50_000);
        assert_eq!(local.count("prod", "assigned"), 1);
        local.run_ms(15_000);
        assert_eq!(local.count("prod", "running"), 1);
        assert_eq!(local.count("stubborn", "stopping"), if is_stopping_already { 3 } else { 0 });
    }
}

#[test]
fn a_fixed_port_goes_to_the_work_that_quota_pays_for() {
    let port = json!({ "ports": { "web": 8080 } });
    let free = json!({ "priority": 0, "count": 4, "max_disrupted": 0, "container": port });
    let unpaid = json!({ "priority": 359, "count": 4, "limit": {}, "container": port });
    for holder in [free, unpaid.clone()] {
        let mut local = Local::newest();
        start(&mut local, "holder", holder);
        assert!(local.apply("unpaid", unpaid.clone()).is_err());
        start(&mut local, "batch", json!({ "priority": 100, "count": 2, "container": port }));
        assert_eq!((local.count("batch", "running"), local.count("holder", "running")), (2, 2));
    }
}

#[test]
fn a_job_for_every_machine_takes_its_fixed_port_on_each() {
    let port = json!({ "ports": { "web": 8080 } });
    let mut local = Local::newest();
    start(&mut local, "holder", json!({ "priority": 0, "count": 4, "container": port }));
    let run = json!({ "every_machine": true, "restart": "always" });
    start(&mut local, "agent", json!({ "run": run, "container": port }));
    local.run_ms(3_000);
    assert_eq!((local.count("agent", "running"), local.count("holder", "running")), (4, 0));
}

#[test]
fn a_public_port_of_a_higher_band_ends_the_job_that_has_it_as_a_fixed_port() {
    let fixed = |priority| json!({ "priority": priority, "container": { "ports": { "a": 8080 } } });
    let public = |priority| json!({ "priority": priority, "container": { "ports": { "a": 0 } }, "service": { "public": { "a": 8080 } } });
    let mut local = under_rules_2();
    start(&mut local, "holder", fixed(0));
    assert!(local.apply("web", public(200)).is_err());
    local.own(Op::Adopt { rules: 3 });
    assert!(local.apply("web", public(99)).is_err());
    start(&mut local, "web", public(200));
    assert_eq!((local.count("web", "running"), local.job("holder").is_killed), (1, true));
    let again = Op::Restart { job: "holder".to_owned(), indexes: None, leaves_data: false };
    assert!(local.ask(again).unwrap_err().to_string().contains("has port 8080"));
}

#[test]
fn an_alloc_is_for_its_owner() {
    let mut local = Local::newest();
    let spec = |fields: Value| serde_json::from_value(fields).unwrap();
    let set = json!({ "name": "set", "user": "bob", "priority": 0, "limit": { "cpu": 1 } });
    local.ask(Op::Submit { spec: spec(set), is_alloc_set: true }).unwrap();
    let mut state = cell::live::TryOut::new(local.master.core.state().clone());
    let mut submit = |user: &str| {
        let job =
            json!({ "name": user, "user": user, "priority": 0, "limit": {}, "alloc_set": "set" });
        state.operate(user, &Op::Submit { spec: spec(job), is_alloc_set: false })
    };
    assert!(matches!(submit("eve"), Err(Rejected::Forbidden { .. })));
    submit("bob").unwrap();
}

#[test]
fn new_fields_wait_for_rules_3() {
    let mut local = under_rules_2();
    let refusal = local.apply("a", json!({ "run": { "time_limit_seconds": 5 } })).unwrap_err();
    assert!(refusal.to_string().contains("`run.time_limit_seconds`: some replicas"), "{refusal}");
}

#[test]
fn a_limit_that_no_task_has_pays_for_no_band() {
    let mut local = Local::newest();
    let tasks = json!([{ "index": 0, "limit": {} }]);
    start(&mut local, "cheat", hog(359, 1, json!({ "tasks": tasks })));
    start(&mut local, "honest", hog(359, 1, json!({})));
    let state = local.master.core.state();
    let bands: Vec<bool> = state.jobs().map(|(slot, _)| state.paid_band(slot).is_prod()).collect();
    assert_eq!(bands, [false, true]);
}
