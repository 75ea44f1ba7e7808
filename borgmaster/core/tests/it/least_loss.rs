//! `least-loss` in a live cell, and what else version 6 of the rules changes.

use borgmaster_core::Mirror;
use borgmaster_core::ask::{LeaderKnowledge, why_of_leader};
use cell::live::{Done, ExtendedOp, Op, Proposal, Settings};
use optimizer_search::budget::Budget;
use optimizer_search::online;
use serde_json::{Value, json};

use crate::local::Local;

/// Returns a cell whose machines have four cores each.
fn cell(machine_count: u32, policy: &str, rules: u32) -> Local {
    let settings =
        Settings { admins: vec!["ann".to_owned()], needs_quota: false, ..Settings::default() };
    let mut local = Local::new(machine_count, settings.clone());
    local.own(Op::Adopt { rules });
    local.ask(Op::Configure(Settings { policy: policy.to_owned(), ..settings })).unwrap();
    local
}

/// Submits a job whose tasks each fill a machine, and lets some seconds pass.
fn submit(local: &mut Local, name: &str, priority: u16, mut fields: Value, seconds: u64) {
    fields["priority"] = priority.into();
    fields["run"]["grace_seconds"] = 0.into();
    if fields["limit"].is_null() {
        fields["limit"] = json!({ "cpu": 4, "ram": 1 });
    }
    local.apply(name, fields).unwrap();
    local.run_ms(seconds * 1000);
}

fn why(local: &Local, task: &str) -> String {
    let core = &local.master.core;
    let knowledge =
        LeaderKnowledge { usage: core.usage_history(), preemption: core.preemption_of(task) };
    why_of_leader(core.state(), local.now(), task, &core.policy(), 1, knowledge).unwrap().text
}

/// Returns the number that ends the line of an explanation which begins with some words.
fn loss(explanation: &str, words: &str) -> f64 {
    let line = explanation.lines().find(|line| line.trim_start().starts_with(words));
    let after = line.unwrap_or_else(|| panic!("{explanation}")).split(": ").nth(1).unwrap();
    after.split([' ', ',']).next().unwrap().parse().unwrap()
}

#[test]
fn the_policy_and_the_checkpoint_interval_need_rules_6() {
    let mut local = cell(1, "best-fit", 5);
    let change = Op::Configure(Settings {
        policy: "least-loss".to_owned(),
        ..local.state().settings().clone()
    });
    let job = |seconds: u32| json!({ "run": { "checkpoint_seconds": seconds } });
    for refusal in [local.ask(change.clone()), local.apply("job", job(60))] {
        assert!(refusal.unwrap_err().to_string().contains("some replicas"));
    }

    local.own(Op::Adopt { rules: 6 });
    local.ask(change).unwrap();
    assert!(
        local
            .apply("job", job(0))
            .unwrap_err()
            .to_string()
            .contains("`run.checkpoint_seconds`: 0 is not in")
    );
    local.apply("job", job(60)).unwrap();
    local.run_ms(1000);
    let place = local.job("job").tasks[0].phase.place().copied();
    local.apply("job", job(120)).unwrap();
    local.run_ms(15_000);
    assert_eq!(
        local.job("job").tasks[0].phase.place().copied(),
        place,
        "a new interval restarts nothing"
    );
}

#[test]
fn a_new_leader_evicts_the_task_that_started_last() {
    let spares_old_tasks = |policy: &str, rules: u32| {
        let mut local = cell(6, policy, rules);
        submit(&mut local, "old", 50, json!({ "count": 5 }), 10);
        (0..3).all(|round| {
            let (young, urgent) = (format!("young-{round}"), format!("urgent-{round}"));
            submit(&mut local, &young, 50, json!({}), 6);
            local.another_leads(2 + round, 0);
            submit(&mut local, &urgent, 90, json!({}), 8);
            assert_eq!(local.count(&urgent, "running"), 1, "{policy}");
            let is_spared = local.count("old", "running") == 5;
            for job in [young, urgent] {
                local.ask(Op::Kill { job, indexes: None }).unwrap();
            }
            local.run_ms(6000);
            is_spared
        })
    };
    for policy in ["least-loss", "borg-hybrid", "shape-fit-2"] {
        assert!(spares_old_tasks(policy, 6), "{policy}");
    }
    assert!(!spares_old_tasks("borg-hybrid", 5));
}

#[test]
fn a_job_that_saves_checkpoints_is_evicted_first() {
    let mut local = cell(2, "least-loss", 6);
    submit(&mut local, "saves", 0, json!({ "run": { "checkpoint_seconds": 10 } }), 40);
    submit(&mut local, "restarts", 0, json!({}), 20);
    submit(&mut local, "web", 200, json!({}), 8);
    assert_eq!(["saves", "restarts", "web"].map(|job| local.count(job, "running")), [0, 1, 1]);

    let said = why(&local, "saves/0");
    assert!(said.contains("it was preempted for web/0") && said.contains("(chosen)"), "{said}");
    assert!(said.contains("production never waits"), "{said}");
    // Each loses one minute, and its unsaved work of at most 10 s or of 20 s.
    assert!((1.0..1.17).contains(&loss(&said, "evict saves/0")), "{said}");
    assert!((1.29..1.35).contains(&loss(&said, "evict restarts/0")), "{said}");
    assert!(!why(&local, "restarts/0").contains("preempted"));
}

#[test]
fn a_task_or_a_gang_waits_across_a_failover_until_that_has_cost_as_much_as_an_eviction() {
    for is_gang in [false, true] {
        let mut local = cell(2, "least-loss", 6);
        submit(&mut local, "old", 0, json!({ "count": 2 }), 100);
        // 1.99 × (wait + 60) reaches 100 + wait + 60 after 41 s.
        submit(&mut local, "new", 99, json!({ "count": 2, "run": { "gang": is_gang } }), 20);
        local.another_leads(2, 0);
        local.run_ms(15_000);
        assert_eq!(local.count("old", "running"), 2, "{is_gang}");

        let said = why(&local, "new/0");
        // The master hears of a start with the next poll, which is up to 2 s later.
        let task_count = if is_gang { 2.0 } else { 1.0 };
        assert!((loss(&said, "wait") / task_count - 1.99 * 95.0 / 60.0).abs() < 0.02, "{said}");
        assert!((loss(&said, "evict old/") / task_count - 195.0 / 60.0).abs() < 0.04, "{said}");
        assert!(said.contains("`migration_moves_per_hour` is 0"), "{said}");

        local.run_ms(15_000);
        assert_eq!(local.count("new", "running"), 2, "{is_gang}");
        assert!(why(&local, "old/1").contains("it was preempted for new/"));
    }
}

#[test]
fn a_disruption_budget_does_not_yield_to_a_task_that_has_chosen_to_wait() {
    for is_gang in [false, true] {
        let mut local = cell(2, "least-loss", 6);
        submit(&mut local, "old", 99, json!({}), 300);
        submit(&mut local, "guarded", 0, json!({ "max_disrupted": 0 }), 2);
        submit(&mut local, "new", 100, json!({ "run": { "gang": is_gang } }), 5);
        assert_eq!(["old", "guarded"].map(|job| local.count(job, "running")), [1, 1], "{is_gang}");
        local.run_ms(15_000);
        assert_eq!(["guarded", "new"].map(|job| local.count(job, "running")), [1, 1], "{is_gang}");

        // No other victim is left now.
        submit(&mut local, "next", 100, json!({ "run": { "gang": is_gang } }), 5);
        assert_eq!(local.count("next", "running"), 1, "{is_gang}");
    }
}

#[test]
fn the_master_moves_a_task_only_when_waiting_has_cost_as_much() {
    let mut local = cell(2, "e-pvm", 6);
    let small = json!({ "count": 2, "limit": { "cpu": 2, "ram": 1 } });
    submit(&mut local, "small", 0, small, 160);
    let settings = Settings { policy: "least-loss".to_owned(), ..local.state().settings().clone() };
    local.ask(Op::Configure(settings)).unwrap();
    let changes = serde_json::from_value(json!({ "migration_moves_per_hour": 5 })).unwrap();
    local.ask(ExtendedOp::Set(changes).into()).unwrap();

    // wait + 60 reaches (160 + wait) / 2 after 40 s.
    submit(&mut local, "large", 0, json!({}), 30);
    assert_eq!(local.count("large", "running"), 0);
    let said = why(&local, "large/0");
    assert!(loss(&said, "wait") < loss(&said, "move small/"), "{said}");
    local.run_ms(25_000);
    assert_eq!(["large", "small"].map(|job| local.count(job, "running")), [1, 2]);
}

#[test]
fn the_optimizer_evicts_a_gang_for_tasks_that_are_worth_it_only_together() {
    let mut local = cell(2, "least-loss", 6);
    submit(
        &mut local,
        "old",
        0,
        json!({ "count": 2, "limit": { "cpu": 3.5, "ram": 1 }, "run": { "gang": true } }),
        100,
    );
    submit(&mut local, "new", 99, json!({ "count": 8, "limit": { "cpu": 1, "ram": 1 } }), 1);
    let mut mirror = Mirror::new(local.state().clone());
    let mut proposals = |local: &Local, budget| {
        let batch = mirror.batch(local.now()).expect("the losses have changed");
        let plan = batch
            .plan(|start, tasks, options| online::plan(start, tasks, &[], options, budget, None));
        mirror.propose(local.now(), plan, 2000)
    };

    // 2 × 1.99 × (wait + 60) reaches 1.75 × (100 + wait + 60) after 18 s. One task alone would wait for two hours.
    assert_eq!(proposals(&local, Budget::Steps(100)), []);
    local.run_ms(20_000);
    assert_eq!(proposals(&local, Budget::ZERO), []);
    local.run_ms(1000);
    let proposal = proposals(&local, Budget::Steps(100)).remove(0);
    assert_eq!(local.ask(Op::Propose(proposal)), Ok(Done::Some { done: 8, rejected: 0 }));
    local.run_ms(5000);
    assert_eq!([local.count("new", "running"), local.count("old", "running")], [8, 0]);

    // The gang ties both machines together, so all eight waits of 22 s count.
    let said = why(&local, "old/0");
    assert!(said.contains("it was preempted for new/"), "{said}");
    assert!((loss(&said, "wait") - 2.0 * 1.99 * 82.0 / 60.0).abs() < 0.04, "{said}");
    assert!((loss(&said, "evict old/") - 1.75 * 182.0 / 60.0).abs() < 0.07, "{said}");
}

/// Returns what `optimizer serve` would propose now.
fn optimized(local: &Local) -> Vec<Proposal> {
    let mut mirror = Mirror::new(local.state().clone());
    let Some(batch) = mirror.batch(local.now()) else { return Vec::new() };
    let gangs = batch.gangs();
    let plan = batch.plan(|start, tasks, options| {
        online::plan(start, tasks, &gangs, options, Budget::Steps(100), None)
    });
    mirror.propose(local.now(), plan, 2000)
}

/// Returns a cell in which two gangs and two single tasks have waited for 21 s for the room of the gang `old`.
fn cell_with_waiting_gangs(policy: &str, run: &Value) -> Local {
    let mut local = cell(2, policy, 6);
    let old = json!({ "count": 2, "limit": { "cpu": 3.5, "ram": 1 }, "run": { "gang": true } });
    submit(&mut local, "old", if policy == "least-loss" { 0 } else { 99 }, old, 100);
    let limit = json!({ "cpu": 1, "ram": 1 });
    for name in ["first", "second"] {
        submit(&mut local, name, 99, json!({ "count": 3, "limit": limit, "run": run }), 0);
    }
    submit(&mut local, "single", 99, json!({ "count": 2, "limit": limit }), 21);
    assert_eq!(local.count("old", "running"), 2);
    local
}

#[test]
fn the_optimizer_starts_gangs_and_tasks_that_are_worth_an_eviction_only_together() {
    let mut local = cell_with_waiting_gangs("least-loss", &json!({ "gang": true }));
    let proposal = optimized(&local).pop().expect("eight tasks outweigh `old` after 18 s");

    // A gang starts as a whole or not at all.
    let first = local.job("first").uid;
    let mut part = proposal.clone();
    part.assignments.retain(|(assignment, _)| assignment.task.job == first);
    part.assignments.pop();
    assert_eq!(local.ask(Op::Propose(part)), Ok(Done::Some { done: 0, rejected: 2 }));
    assert_eq!(local.count("old", "running"), 2);

    assert_eq!(local.ask(Op::Propose(proposal)), Ok(Done::Some { done: 8, rejected: 0 }));
    local.run_ms(5000);
    let running = ["first", "second", "single", "old"].map(|job| local.count(job, "running"));
    assert_eq!(running, [3, 3, 2, 0]);
    let said = why(&local, "old/0");
    assert!(loss(&said, "evict old/") < loss(&said, "wait"), "{said}");
}

#[test]
fn two_jobs_that_want_one_port_do_not_stop_the_search_for_others() {
    let mut local = cell(1, "least-loss", 6);
    submit(&mut local, "old", 0, json!({}), 10);
    let limit = json!({ "cpu": 1, "ram": 1 });
    for name in ["web-1", "web-2"] {
        let container = json!({ "ports": { "web": 23990 } });
        submit(&mut local, name, 99, json!({ "limit": limit, "container": container }), 1);
    }
    submit(&mut local, "single", 99, json!({ "count": 2, "limit": limit }), 1);
    assert_eq!(local.count("old", "running"), 1);

    let proposal = optimized(&local).pop().expect("three tasks outweigh `old`");
    assert_eq!(local.ask(Op::Propose(proposal)), Ok(Done::Some { done: 3, rejected: 0 }));
}

#[test]
fn a_long_plan_is_divided_between_gangs() {
    let mut local = cell(1, "least-loss", 6);
    submit(&mut local, "old", 0, json!({}), 20);
    let gang =
        json!({ "count": 300, "limit": { "cpu": 0.005, "ram": 1 }, "run": { "gang": true } });
    for name in ["first", "second"] {
        submit(&mut local, name, 99, gang.clone(), 0);
    }
    local.run_ms(3000);

    let sizes: Vec<usize> =
        optimized(&local).iter().map(|proposal| proposal.assignments.len()).collect();
    assert_eq!(sizes, [300, 300]);
}

#[test]
fn the_optimizer_leaves_other_gangs_to_the_master() {
    let gang_count = |local: &Local| {
        Mirror::new(local.state().clone()).batch(local.now()).unwrap().gangs().len()
    };
    let plain = json!({ "gang": true });
    assert_eq!(gang_count(&cell_with_waiting_gangs("shape-fit-2", &plain)), 0);
    let elastic = json!({ "gang": true, "gang_min": 2 });
    assert_eq!(gang_count(&cell_with_waiting_gangs("least-loss", &elastic)), 0);

    let mut local = cell_with_waiting_gangs("least-loss", &plain);
    let proposal = optimized(&local).remove(0);
    submit(&mut local, "new", 99, json!({ "count": 2, "run": plain }), 0);
    assert_eq!(gang_count(&local), 2, "the master's queue tries a new gang first");

    let mut queue = local.state().queue_settings().clone();
    queue.discipline = Some("easy".to_owned());
    local.ask(Op::ConfigureQueue(queue)).unwrap();
    assert_eq!(optimized(&local), []);
    assert_eq!(local.ask(Op::Propose(proposal)), Ok(Done::Some { done: 0, rejected: 8 }));
}

#[test]
fn the_optimizer_proposes_no_eviction_that_the_settings_forbid() {
    for policy in ["least-loss", "shape-fit-2"] {
        let mut local = cell(1, policy, 6);
        let settings = json!({ "preemption_within_band": false });
        local.ask(ExtendedOp::Set(serde_json::from_value(settings).unwrap()).into()).unwrap();
        submit(&mut local, "old", 0, json!({}), 5);
        submit(&mut local, "new", 99, json!({}), 5);

        let batch = Mirror::new(local.state().clone()).batch(local.now()).unwrap();
        let plan = batch.plan(|start, tasks, options| {
            online::plan(start, tasks, &[], options, Budget::Steps(100), None)
        });
        assert_eq!(plan.placed_count(), 0, "{policy}");
    }
}
