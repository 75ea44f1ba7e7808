//! The batch queue of a live cell: gangs, disciplines, and jobs that wait for quota.

use borglet_agent::TaskEvent;
use borgmaster_core::ask::{queue, why};
use cell::borglet::ExitCause;
use cell::live::{Amounts, JobEnd, Op, Quota, State};
use cell::queue::QueueSettings;
use serde_json::{Value, json};

use crate::local::Local;

/// Submits a batch job whose tasks each fill a machine, and lets the cell place it.
pub(crate) fn start(local: &mut Local, name: &str, count: u32, run: Value) {
    start_with(local, name, json!({ "count": count, "run": run }));
}

pub(crate) fn start_with(local: &mut Local, name: &str, fields: Value) {
    let mut job = json!({ "priority": 0, "limit": { "cpu": 4, "ram": 256 } });
    job.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    local.apply(name, job).unwrap();
    local.run_ms(5_000);
}

pub(crate) fn under(discipline: &str) -> Local {
    let (mut local, mut settings) = (Local::newest(), QueueSettings::default());
    settings.discipline = Some(discipline.to_owned());
    local.ask(Op::ConfigureQueue(settings)).unwrap();
    local
}

pub(crate) fn kill(local: &mut Local, name: &str) {
    local.ask(Op::Kill { job: name.to_owned(), indexes: None }).unwrap();
    local.run_ms(5_000);
}

pub(crate) fn running<const N: usize>(local: &Local, names: [&str; N]) -> [usize; N] {
    names.map(|name| local.count(name, "running"))
}

pub(crate) fn listed(local: &Local) -> Vec<String> {
    let (state, policy) = (local.master.core.state(), local.master.core.policy());
    queue(state, state.now(), &policy, 1)
        .jobs
        .iter()
        .map(|it| format!("{} {}", it.job, it.reason))
        .collect()
}

pub(crate) fn explain(local: &Local, task: &str) -> String {
    why(local.master.core.state(), task, &local.master.core.policy(), 1).unwrap().text
}

#[test]
fn two_gangs_run_one_after_the_other_and_know_their_first_task() {
    let mut local = Local::newest();
    start(&mut local, "a", 3, json!({ "gang": true }));
    start(&mut local, "b", 3, json!({ "gang": true }));
    assert_eq!(
        (running(&local, ["a", "b"]), listed(&local)),
        ([3, 0], vec!["b resources".to_owned()])
    );
    let said = explain(&local, "b/1");
    assert!(
        said.contains("room for 3 tasks at once") && said.contains("would not place it"),
        "{said}"
    );
    kill(&mut local, "a");
    let first = local.machine_of(local.job("b").uid, 0).unwrap();
    let wanted = local.machines.all.iter().flat_map(|it| it.machine().alive());
    let mut told: Vec<_> = wanted
        .map(|it| {
            ["RANK", "WORLD_SIZE", "MASTER_ADDR"]
                .map(|name| it.container.as_ref().unwrap().env[name].clone())
        })
        .collect();
    told.sort();
    assert_eq!(
        told,
        ["0", "1", "2"].map(|rank| [rank.to_owned(), "3".to_owned(), format!("m{}", first.0)])
    );
}

#[test]
fn a_gang_is_evicted_restarted_and_failed_as_a_whole() {
    let mut local = Local::newest();
    start(&mut local, "gang", 4, json!({ "gang": true, "failures_max": 2 }));
    start_with(&mut local, "web", json!({ "priority": 200 }));
    assert_eq!(running(&local, ["gang", "web"]), [0, 1]);
    kill(&mut local, "web");
    let crash = |local: &mut Local| {
        local.happens("gang", 2..3, &TaskEvent::Exited(ExitCause::Failed { code: 1 }));
        local.run_ms(10_000);
    };
    crash(&mut local);
    assert!(local.job("gang").tasks.iter().all(|task| task.placed_count == 3));
    crash(&mut local);
    assert_eq!(local.job("gang").ended.map(|it| it.1), Some(JobEnd::Failed));
    let indexes = Some([2].into());
    local.ask(Op::Restart { job: "gang".to_owned(), indexes, leaves_data: false }).unwrap();
    local.run_ms(10_000);
    assert_eq!(running(&local, ["gang"]), [4]);
}

#[test]
fn a_gang_evicts_only_if_all_of_it_fits() {
    let mut local = Local::newest();
    start_with(&mut local, "web", json!({ "priority": 200 }));
    start_with(&mut local, "filler", json!({ "count": 3, "max_disrupted": 0 }));
    start_with(&mut local, "wide", json!({ "priority": 100, "count": 4, "run": { "gang": true } }));
    assert_eq!(running(&local, ["filler", "wide"]), [3, 0]);
    kill(&mut local, "wide");
    start_with(
        &mut local,
        "elastic",
        json!({ "priority": 100, "count": 4, "run": { "gang": true, "gang_min": 2 } }),
    );
    local.run_ms(5_000);
    assert_eq!(running(&local, ["web", "filler", "elastic"]), [1, 0, 3]);
}

#[test]
fn easy_backfills_within_time_limits_and_says_why_others_wait() {
    let mut local = under("easy");
    start(&mut local, "first", 3, json!({ "time_limit_seconds": 100 }));
    start(&mut local, "wide", 4, json!({ "gang": true }));
    start(&mut local, "long", 1, json!({ "time_limit_seconds": 200 }));
    assert_eq!(listed(&local), ["wide resources", "long reservation"]);
    assert!(
        explain(&local, "long/0").contains("would delay a reservation: wide has m0, m1, m2, m3 in")
    );
    assert!(
        explain(&local, "wide/0").contains("number 1 in the batch queue, and expected to start in")
    );
    start(&mut local, "brief", 1, json!({ "time_limit_seconds": 50 }));
    assert_eq!(running(&local, ["long", "brief"]), [0, 1]);
    local.another_leads(2, 0);
    local.run_ms(95_000);
    assert_eq!(running(&local, ["wide", "long"]), [4, 0]);
}

#[test]
fn srtf_preempts_all_but_production() {
    for (priority, expected) in [(0, [0, 1]), (200, [4, 0])] {
        let mut local = under("srtf");
        local.own(Op::Configure(cell::live::Settings {
            needs_quota: false,
            ..local.master.core.state().settings().clone()
        }));
        start_with(
            &mut local,
            "long",
            json!({ "priority": priority, "count": 4, "run": { "gang": true, "time_limit_seconds": 900 } }),
        );
        start_with(
            &mut local,
            "brief",
            json!({ "priority": priority, "run": { "time_limit_seconds": 60 } }),
        );
        local.run_ms(3_000);
        assert_eq!(running(&local, ["long", "brief"]), expected);
    }
}

#[test]
fn past_usage_survives_a_failover_and_a_snapshot() {
    let mut local = under("fair-share");
    start(&mut local, "used", 4, json!({}));
    kill(&mut local, "used");
    start_with(&mut local, "busy", json!({ "user": "eve", "count": 4 }));
    start(&mut local, "anns", 4, json!({ "gang": true }));
    start_with(&mut local, "bobs", json!({ "user": "bob", "count": 4, "run": { "gang": true } }));
    let state = local.master.core.state();
    let read = State::from_bytes(&state.to_bytes()).unwrap();
    assert_eq!(
        (read.hash(), read.past_usage(read.now())),
        (state.hash(), state.past_usage(state.now()))
    );
    local.another_leads(2, 0);
    assert_eq!(listed(&local), ["bobs resources", "anns resources"]);
    kill(&mut local, "busy");
    assert_eq!(running(&local, ["anns", "bobs"]), [0, 4]);
}

#[test]
fn jobs_wait_for_quota_in_their_order() {
    let mut local = Local::newest();
    let amounts = Amounts { cpu_milli: 8000, ram_bytes: 4096, ..Amounts::default() };
    local
        .ask(Op::SetQuota(Quota {
            user: "ann".to_owned(),
            band: cell::Band::Batch,
            amounts,
            until: None,
        }))
        .unwrap();
    let job = |count, waits| json!({ "priority": 100, "count": count, "limit": { "cpu": 4, "ram": 256 }, "run": { "wait_for_quota": waits } });
    for (name, count) in [("a", 1), ("b", 2), ("c", 1), ("d", 1)] {
        start_with(&mut local, name, job(count, true));
    }
    local.apply("refused", job(2, false)).unwrap_err();
    assert_eq!(listed(&local), ["b quota", "c quota", "d quota"]);
    assert!(explain(&local, "b/0").contains("leave enough quota"));
    assert!(local.apply("b", job(1, true)).unwrap_err().to_string().contains("waits for quota"));
    let state = local.master.core.state();
    assert_eq!(
        State::from_bytes(&state.to_bytes())
            .unwrap()
            .quota_used("ann", cell::Band::Batch)
            .cpu_milli,
        4000
    );
    kill(&mut local, "c");
    kill(&mut local, "a");
    assert_eq!(running(&local, ["b", "d"]), [2, 0]);
    kill(&mut local, "b");
    assert_eq!(running(&local, ["d"]), [1]);
}

#[test]
fn what_does_not_go_together_is_refused() {
    let mut local = Local::newest();
    for (fields, said) in [
        (json!({ "run": { "gang_min": 1 } }), "needs `gang: true`"),
        (json!({ "run": { "gang": true, "gang_min": 2 } }), "2 is not in 1..=1"),
        (
            json!({ "run": { "gang": true }, "max_disrupted": 1 }),
            "does not go with `max_disrupted`",
        ),
        (json!({ "run": { "wait_for_quota": true, "restart": "always" } }), "`restart: always`"),
    ] {
        let refusal = local.apply("job", fields).unwrap_err().to_string();
        assert!(refusal.contains(said), "{refusal}");
    }
    let mut settings = QueueSettings::default();
    settings.discipline = Some("lifo".to_owned());
    assert!(
        local
            .ask(Op::ConfigureQueue(settings))
            .unwrap_err()
            .to_string()
            .contains("choose one of fifo, fcfs")
    );
}

#[test]
fn no_field_and_no_update_is_a_way_past_the_queue() {
    let mut local = under("fcfs");
    start(&mut local, "first", 3, json!({ "time_limit_seconds": 100 }));
    start(&mut local, "wide", 4, json!({ "gang": true }));
    let made_up = json!([{ "attribute": "partition", "op": "!=", "value": "x" }]);
    start_with(&mut local, "sly", json!({ "constraints": made_up }));
    assert_eq!(listed(&local), ["wide resources", "sly order"]);
    let longer = json!({ "priority": 0, "count": 3, "limit": { "cpu": 4, "ram": 256 }, "run": { "time_limit_seconds": 101 } });
    let without_admins =
        cell::live::Settings { admins: Vec::new(), ..local.state().settings().clone() };
    local.ask(Op::Configure(without_admins)).unwrap();
    assert!(
        local.apply("first", longer).unwrap_err().to_string().contains("only an administrator")
    );
}

#[test]
fn a_gang_that_can_never_run_blocks_nobody_and_one_that_lost_a_task_ends() {
    let mut local = under("fcfs");
    let ports = json!({ "ports": { "web": 8080 } });
    start_with(
        &mut local,
        "huge",
        json!({ "count": 5, "limit": { "cpu": 1, "ram": 1 }, "container": ports, "run": { "gang": true } }),
    );
    start(&mut local, "gang", 3, json!({ "gang": true }));
    assert_eq!(
        (listed(&local), running(&local, ["gang"])),
        (vec!["huge too-large".to_owned()], [3])
    );
    local.ask(Op::Kill { job: "gang".to_owned(), indexes: Some([1].into()) }).unwrap();
    local.run_ms(3_000);
    assert_eq!(local.count("gang", "killed"), 3);
}

#[test]
fn conservative_backfilling_uses_the_room_that_a_service_leaves() {
    let mut local = under("conservative");
    start_with(&mut local, "web", json!({ "count": 2, "run": { "restart": "always" } }));
    start(&mut local, "first", 2, json!({ "time_limit_seconds": 900 }));
    start(&mut local, "second", 2, json!({ "gang": true, "time_limit_seconds": 900 }));
    kill(&mut local, "web");
    assert_eq!(running(&local, ["first", "second"]), [2, 2]);
}
