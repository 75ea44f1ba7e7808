//! Numbers of tasks and limits that follow the load.

use borglet_agent::TaskEvent;
use cell::borglet::{ExitCause, Usage};
use serde_json::json;

use crate::local::Local;

/// Lets the tasks of `web` share a load for some seconds, each as far as its limit allows.
fn load(local: &mut Local, cpu_milli: u64, seconds: u32) {
    for _ in 0..seconds {
        let share = cpu_milli / local.count("web", "running").max(1) as u64;
        let cpu_milli = share.min(local.job("web").spec.limit.cpu.unwrap_or_default().0);
        local.happens("web", 0..99, &TaskEvent::Sampled(Usage { cpu_milli, ram_bytes: 100 }));
        local.run_ms(1_000);
    }
}

fn why(local: &Local) -> String {
    local.master.core.why_scale("web").expect("it is scaled").decisions.concat()
}

#[test]
fn tasks_come_with_the_load_and_go_five_minutes_after_a_new_leader() {
    let mut local = Local::newest();
    let file = json!({ "scale": { "min": 2, "max": 20, "cpu": "60%" } });
    local.apply("web", file.clone()).unwrap();
    assert_eq!(local.job("web").spec.count, 2);
    // 60 % of 500m are 300m a task.
    load(&mut local, 3_600, 120);
    assert_eq!((local.count("web", "running"), local.job("web").version), (12, 1));
    local.apply("web", file).unwrap();
    local.another_leads(9, 0);
    load(&mut local, 0, 290);
    assert_eq!(
        why(&local),
        "the count stays at 12: `scale.cpu` is 0% for a target of 60%, which asks for 0, \
         but more were asked for within the last 300 s"
    );
    load(&mut local, 0, 40);
    assert_eq!(local.count("web", "running"), 2);
}

#[test]
fn a_served_number_scales_as_far_as_the_quota_goes_unless_only_advice_is_wanted() {
    for (advise_only, count) in [(false, 32), (true, 20)] {
        let mut local = Local::newest();
        let container = json!({ "ports": { "http": 0 }, "metric": { "port": "http" } });
        let scale = json!({ "max": 99, "metric": 10, "advise_only": advise_only });
        local.apply("web", json!({ "count": 20, "container": container, "scale": scale })).unwrap();
        local.run_ms(20_000);
        assert!(why(&local).contains("no measurement"), "{}", why(&local));
        local.happens("web", 0..99, &TaskEvent::Metric(Some(50_000)));
        local.run_ms(15_000);
        assert_eq!(local.job("web").spec.count, count);
        assert!(
            why(&local).ends_with("asks for 100, but the user's quota allows no more"),
            "{}",
            why(&local)
        );
    }
}

#[test]
fn limits_fall_in_place_and_rise_when_memory_runs_out() {
    let mut local = Local::newest();
    let file = json!({ "count": 2, "auto": "limits", "auto_rules": { "every_seconds": 5, "max": { "ram": 1024 } } });
    local.apply("web", file.clone()).unwrap();
    load(&mut local, 200, 300);
    local.apply("web", file).unwrap();
    load(&mut local, 200, 10);
    for task in &local.job("web").tasks {
        // 100m and 15 %, and what is left of the first samples.
        assert!((115..140).contains(&task.limit.cpu.0) && task.placed_count == 1, "{task:?}");
    }
    local.happens("web", 0..1, &TaskEvent::Exited(ExitCause::OutOfMemory));
    local.run_ms(4_000);
    assert!(local.job("web").tasks.iter().all(|task| task.limit.ram.0 == 1024));
}

#[test]
fn tasks_that_outgrow_their_machines_move() {
    outgrow(&json!({}));
    outgrow(&json!({ "max_surge": 1, "restart": "always" }));
}

fn outgrow(run: &serde_json::Value) {
    let mut local = Local::newest();
    let rules = json!({ "every_seconds": 5, "min": { "cpu": 3 }, "max": { "cpu": 3 } });
    let other = |op: fn(String) -> cell::live::Op| (1..4).map(move |it| op(format!("m{it}")));
    other(|machine| cell::live::Op::Drain { machine }).for_each(|op| _ = local.ask(op));
    local
        .apply("web", json!({ "count": 3, "auto": "cpu", "auto_rules": rules, "run": run }))
        .unwrap();
    local.run_ms(3_000);
    other(|machine| cell::live::Op::Repair { machine }).for_each(|op| _ = local.ask(op));
    for _ in 0..60 {
        local.run_ms(1_000);
        assert!(local.count("web", "running") >= 2);
    }
    let tasks: Vec<_> =
        local.job("web").tasks.iter().take(3).map(|it| (it.limit.cpu.0, it.placed_count)).collect();
    assert_eq!(tasks, [(3_000, 1), (3_000, 2), (3_000, 2)]);
}
