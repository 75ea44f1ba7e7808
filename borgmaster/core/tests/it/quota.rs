//! Quota counts what tasks hold, and sweeps run as far as it allows.

use borglet_agent::TaskEvent;
use cell::borglet::ExitCause;
use cell::live::{Amounts, JobEnd, Op, Quota, Rejected, Settings, State};
use cell::{Band, MilliCpu};
use serde_json::{Value, json};

use crate::life::restore;
use crate::local::Local;
use crate::queue::{explain, kill, listed, running, start_with};

fn grant(local: &mut Local, cores: u64) {
    grant_amounts(
        local,
        Amounts { cpu_milli: cores * 1000, ram_bytes: 4096, ..Amounts::default() },
    );
}

fn grant_amounts(local: &mut Local, amounts: Amounts) {
    local
        .ask(Op::SetQuota(Quota {
            user: "ann".to_owned(),
            band: Band::Batch,
            amounts,
            until: None,
        }))
        .unwrap();
}

fn with_quota(cores: u64) -> Local {
    let mut local = Local::newest();
    grant(&mut local, cores);
    local
}

fn used_milli(local: &Local) -> u64 {
    local.state().quota_used("ann", Band::Batch).cpu_milli
}

fn batch(count: u32, cpu: &str, run: Value) -> Value {
    json!({ "priority": 100, "count": count, "limit": { "cpu": cpu, "ram": 1 }, "run": run })
}

fn end(local: &mut Local, name: &str, indexes: std::ops::Range<usize>, cause: ExitCause) {
    local.happens(name, indexes, &TaskEvent::Exited(cause));
    local.run_ms(6_000);
}

#[test]
fn an_old_version_and_a_stopping_task_use_quota_until_they_have_gone() {
    let mut local = with_quota(2);
    let job = |cpu, budget: Option<u32>| {
        let mut job = batch(1, cpu, json!({ "grace_seconds": 30 }));
        job["max_disrupted"] = json!(budget);
        job
    };
    start_with(&mut local, "stubborn", job("1800m", Some(0)));
    start_with(&mut local, "stubborn", job("10m", Some(0)));
    assert_eq!(used_milli(&local), 1800);
    assert!(matches!(
        local.apply("second", job("1800m", None)),
        Err(Rejected::Quota { used: 1800, .. })
    ));
    start_with(&mut local, "held", batch(1, "1", json!({ "wait_for_quota": true })));
    local.ask(Op::Scale { job: "stubborn".to_owned(), count: 0, why: String::new() }).unwrap();
    local.run_ms(20_000);
    assert_eq!((used_milli(&local), running(&local, ["held"])), (1800, [0]));
    local.run_ms(20_000);
    assert_eq!((used_milli(&local), running(&local, ["held"])), (1000, [1]));
}

#[test]
fn other_limits_leave_quota_for_the_waiting_extra_task_of_an_update() {
    let mut local = with_quota(2);
    let mut job = batch(1, "1", json!({ "restart": "always", "max_surge": 1 }));
    job["auto"] = json!("cpu");
    start_with(&mut local, "web", job.clone());
    let nowhere = json!([{ "attribute": "zone", "op": "=", "value": "none" }]);
    job["constraints"] = json!(nowhere);
    start_with(&mut local, "web", job);
    assert_eq!((local.count("web", "pending"), used_milli(&local)), (1, 2000));
    for (cpu_milli, expected) in [(1500, 1000), (900, 900)] {
        let (job, why) = ("web".to_owned(), String::new());
        local.own(Op::SetLimits { job, cpu_milli: Some(cpu_milli), ram_bytes: None, why });
        assert_eq!(local.job("web").spec.limit.cpu, Some(MilliCpu(expected)));
        assert!(used_milli(&local) <= 2000);
    }
}

#[test]
fn an_update_needs_quota_for_its_extra_task_although_the_last_one_still_waits() {
    let mut local = with_quota(2);
    let job = |cpu| batch(1, cpu, json!({ "restart": "always", "max_surge": 1 }));
    start_with(&mut local, "web", job("1"));
    let mut stuck = job("1");
    stuck["constraints"] = json!([{ "attribute": "zone", "op": "=", "value": "none" }]);
    start_with(&mut local, "web", stuck);
    assert!(matches!(local.apply("web", job("1500m")), Err(Rejected::Quota { asked: 1000, .. })));
    local.apply("web", job("900m")).unwrap();
}

#[test]
fn no_job_of_a_chain_holds_quota_before_its_turn() {
    let mut local = with_quota(2);
    let after = |cpu, names: &[&str]| {
        batch(1, cpu, json!({ "wait_for_quota": true, "restart": "never", "start_after": names }))
    };
    start_with(&mut local, "prepare", after("1", &[]));
    start_with(&mut local, "train", after("2", &["prepare"]));
    start_with(&mut local, "report", after("1", &["train"]));
    end(&mut local, "prepare", 0..1, ExitCause::Finished);
    assert_eq!(running(&local, ["train", "report"]), [1, 0]);
    end(&mut local, "train", 0..1, ExitCause::Failed { code: 1 });
    assert_eq!(used_milli(&local), 0);
    // A job that does not wait may follow, if it leaves enough for those that do.
    let last = |cpu| batch(1, cpu, json!({ "start_after": ["report"] }));
    assert!(local.apply("last", last("2")).unwrap_err().to_string().contains("this one has to"));
    local.apply("last", last("1")).unwrap();
}

#[test]
fn the_task_of_a_new_machine_waits_for_quota() {
    let mut local = with_quota(4);
    start_with(&mut local, "agent", batch(1, "1", json!({ "every_machine": true })));
    local.add_machine(0, "a");
    local.run_ms(10_000);
    assert_eq!((running(&local, ["agent"]), used_milli(&local)), ([4], 4000));
    assert!(explain(&local, "agent/4").contains("leave enough quota"));
    grant(&mut local, 5);
    local.run_ms(5_000);
    assert_eq!(running(&local, ["agent"]), [5]);
}

#[test]
fn a_sweep_runs_as_far_as_quota_allows_and_before_later_jobs() {
    let mut local = with_quota(2);
    let waits = || json!({ "wait_for_quota": true, "restart": "never" });
    assert!(matches!(local.apply("plain", batch(5, "1", json!({}))), Err(Rejected::Quota { .. })));
    assert!(matches!(
        local.apply("huge", batch(5, "3", waits())),
        Err(Rejected::Quota { asked: 3000, .. })
    ));
    local
        .apply("gang", batch(5, "1", json!({ "wait_for_quota": true, "gang": true })))
        .unwrap_err();
    start_with(&mut local, "sweep", batch(5, "1", waits()));
    start_with(&mut local, "later", batch(1, "1", waits()));
    assert_eq!((running(&local, ["sweep", "later"]), used_milli(&local)), ([2, 0], 2000));
    assert_eq!(listed(&local), ["sweep quota", "later quota"]);
    let read = State::from_bytes(&local.state().to_bytes()).unwrap();
    assert_eq!((read.hash(), read.faults()), (local.state().hash(), Vec::new()));
    for first in [0, 2] {
        end(&mut local, "sweep", first..first + 2, ExitCause::Failed { code: 1 });
    }
    assert_eq!(running(&local, ["sweep", "later"]), [1, 1]);
    local.ask(Op::Restart { job: "sweep".to_owned(), indexes: None, leaves_data: false }).unwrap();
    kill(&mut local, "later");
    assert_eq!((running(&local, ["sweep"]), local.count("sweep", "pending")), ([2], 3));
}

#[test]
fn a_job_that_fits_the_whole_quota_is_admitted_whole_until_that_shrinks() {
    let mut local = with_quota(3);
    start_with(&mut local, "first", batch(1, "1", json!({})));
    start_with(&mut local, "three", batch(3, "1", json!({ "wait_for_quota": true })));
    start_with(&mut local, "large", batch(1, "3", json!({ "wait_for_quota": true })));
    assert_eq!(running(&local, ["three"]), [0]);
    grant(&mut local, 2);
    local.run_ms(5_000);
    assert_eq!(running(&local, ["first", "three", "large"]), [1, 1, 0]);
    let said = explain(&local, "large/0");
    assert!(
        said.contains("more cpu than the whole quota of ann") && !said.contains("other jobs"),
        "{said}"
    );
}

#[test]
fn a_job_is_admitted_at_once_behind_one_that_cannot_use_the_quota() {
    for is_too_large in [false, true] {
        let mut local = with_quota(3);
        start_with(&mut local, "first", batch(1, "1", json!({})));
        let after = if is_too_large { json!([]) } else { json!(["first"]) };
        let run = json!({ "wait_for_quota": true, "start_after": after });
        start_with(&mut local, "ahead", batch(1, "3", run));
        grant(&mut local, if is_too_large { 2 } else { 3 });
        local.apply("next", batch(1, "1", json!({ "wait_for_quota": true }))).unwrap();
        assert_eq!(used_milli(&local), 2000, "too large: {is_too_large}");
        local.run_ms(5_000);
        assert_eq!(running(&local, ["ahead", "next"]), [0, 1], "too large: {is_too_large}");
    }
}

#[test]
fn max_running_holds_in_any_band_and_follows_an_update() {
    let mut local = with_quota(3);
    let limited = |most: u32| json!({ "max_running": most });
    start_with(&mut local, "free", json!({ "count": 9, "limit": { "cpu": 1 }, "run": limited(2) }));
    start_with(&mut local, "paid", batch(9, "1", limited(2)));
    start_with(&mut local, "beside", batch(1, "1", json!({ "wait_for_quota": true })));
    assert_eq!(
        (running(&local, ["free", "paid", "beside"]), used_milli(&local)),
        ([2, 2, 1], 3000)
    );
    assert!(explain(&local, "free/8").contains("lets 2 of its job's tasks run at once"));
    assert_eq!(listed(&local), ["paid max-running", "free max-running"]);
    assert!(matches!(local.apply("more", batch(9, "1", limited(1))), Err(Rejected::Quota { .. })));
    start_with(&mut local, "paid", batch(9, "1", limited(1)));
    end(&mut local, "paid", 0..1, ExitCause::Failed { code: 1 });
    assert_eq!(running(&local, ["paid"]), [1]);
    kill(&mut local, "beside");
    start_with(&mut local, "paid", batch(9, "1", limited(4)));
    assert_eq!(running(&local, ["paid"]), [3]);
}

#[test]
fn a_task_that_runs_at_most_once_fails_when_it_loses_its_machine_or_is_preempted() {
    let mut local = Local::newest();
    let run = |once: bool| json!({ "restart": "never", "at_most_once": once });
    start_with(&mut local, "once", json!({ "count": 3, "run": run(true) }));
    start_with(&mut local, "again", json!({ "run": run(false) }));
    let lost = local.machine_of(local.job("once").uid, 0).unwrap();
    local.machines.cut_off[lost.index()] = true;
    local.run_ms(20_000);
    let cause = local.state().task_status("once/0").unwrap().last_cause.unwrap();
    assert!(
        cause.contains("it runs at most once, and was evicted: machine lost; it may go on"),
        "{cause}"
    );
    start_with(&mut local, "web", json!({ "priority": 200, "count": 3 }));
    kill(&mut local, "web");
    assert_eq!((local.count("once", "failed"), running(&local, ["again"])), (3, [1]));
    assert!(local.job("once").tasks.iter().all(|it| it.placed_count == 1));
}

#[test]
fn a_restore_keeps_a_task_that_runs_at_most_once_or_fails_it() {
    let mut local = Local::newest();
    for (name, once) in [("stays", true), ("gone", true), ("again", false)] {
        start_with(
            &mut local,
            name,
            json!({ "run": { "restart": "never", "at_most_once": once } }),
        );
    }
    let saved = local.state().to_bytes();
    kill(&mut local, "gone");
    kill(&mut local, "again");
    restore(&mut local, &saved);
    local.run_ms(20_000);
    assert_eq!(running(&local, ["stays", "gone", "again"]), [1, 0, 1]);
    assert_eq!(local.job("gone").ended.unwrap().1, JobEnd::Failed);
    assert!(explain(&local, "gone/0").contains("the cell was restored"));
}

#[test]
fn a_job_can_start_after_any_end_of_another() {
    let mut local = Local::newest();
    let small = |run: Value| json!({ "limit": {}, "run": run });
    for name in ["fails", "killed"] {
        start_with(&mut local, name, small(json!({ "restart": "never" })));
    }
    start_with(&mut local, "any", small(json!({ "start_after_end": ["fails", "killed"] })));
    start_with(
        &mut local,
        "both",
        small(json!({ "start_after": ["fails"], "start_after_end": ["killed"] })),
    );
    end(&mut local, "fails", 0..1, ExitCause::Failed { code: 1 });
    assert!(explain(&local, "any/0").contains("waits until these jobs have ended: killed"));
    kill(&mut local, "killed");
    assert_eq!(local.job("fails").ended.unwrap().1, JobEnd::Failed);
    start_with(&mut local, "late", small(json!({ "start_after_end": ["fails"] })));
    assert_eq!(running(&local, ["any", "both", "late"]), [1, 0, 1]);
}

#[test]
fn newer_fields_are_checked_and_need_the_newest_rules() {
    let (mut local, mut older) = (Local::newest(), Local::new(1, Settings::default()));
    older.own(Op::Adopt { rules: 3 });
    let refusal =
        older.apply("job", json!({ "run": { "max_running": 1 } })).unwrap_err().to_string();
    assert!(refusal.contains("`run.max_running`: some replicas"), "{refusal}");
    let variables: serde_json::Map<_, _> =
        (0..252).map(|it| (format!("V{it}"), json!(""))).collect();
    for (fields, said) in [
        (json!({ "run": { "command": vec!["a"; 1025] } }), "has 1025 words, and may have 1024"),
        (
            json!({ "run": { "command": ["a", "b".repeat(131_073)] } }),
            "`run.command[1]`: has 131073 bytes",
        ),
        (json!({ "run": { "max_running": 0 } }), "0 is not in 1..="),
        (json!({ "run": { "max_running": 1, "gang": true } }), "does not go with `run.gang`"),
        (json!({ "run": { "at_most_once": true } }), "needs `restart: never`"),
        (
            json!({ "run": { "start_after_end": ["none"] } }),
            "`run.start_after_end[0]`: no job is called",
        ),
        (json!({ "run": { "working_directory": "here" } }), "must be an absolute path"),
        (json!({ "run": { "output": "out" } }), "needs `run.working_directory`"),
        (
            json!({ "run": { "output": "/out" }, "container": { "image": "a" } }),
            "does not see the machine's files",
        ),
        (
            json!({ "run": { "gang": true }, "container": { "env": variables } }),
            "252 is not in 0..=251",
        ),
    ] {
        let refusal = local.apply("job", fields).unwrap_err().to_string();
        assert!(refusal.contains(said), "{refusal}");
    }
    start_with(&mut local, "job", json!({ "run": { "output": "/out" } }));
    assert_eq!(running(&local, ["job"]), [0], "older borglets would ignore the file");
    local.add_machine(0, "a");
    local.run_ms(5_000);
    assert_eq!(running(&local, ["job"]), [1]);
}

#[test]
fn a_job_that_waits_for_gpu_quota_holds_up_only_jobs_with_gpus() {
    let mut local = Local::newest();
    local.add_machine(4, "r");
    let amounts = Amounts { cpu_milli: 4000, ram_bytes: 4096, disk_bytes: 0, gpu_milli: 2000 };
    grant_amounts(&mut local, amounts);
    local.run_ms(3_000);
    let job = |cpu, gpu_count: u32| {
        let mut job = batch(1, cpu, json!({ "wait_for_quota": true }));
        job["limit"]["gpu"] = json!((gpu_count > 0).then(|| json!({ "count": gpu_count })));
        job
    };
    let names = ["first", "two-gpus", "one-gpu", "plot", "next-plot"];
    for (name, job) in
        names.into_iter().zip([job("1", 1), job("2", 2), job("1", 1), job("3", 0), job("1", 0)])
    {
        start_with(&mut local, name, job);
    }
    let running_counts = |local: &mut Local| {
        local.run_ms(6_000);
        names.map(|name| local.count(name, "running"))
    };
    assert_eq!(running_counts(&mut local), [1, 0, 0, 1, 0]);
    // Now the GPU job lacks only CPU quota, so no further CPU job may pass it.
    kill(&mut local, "first");
    assert_eq!(running_counts(&mut local), [0, 0, 0, 1, 0]);
    kill(&mut local, "plot");
    assert_eq!(running_counts(&mut local), [0, 1, 0, 0, 1]);
}
