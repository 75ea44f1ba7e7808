//! Jobs that run again, wait for others, or have a time limit.

use borglet_agent::TaskEvent;
use cell::borglet::ExitCause;
use cell::live::{JobEnd, Op, Outcome, Rejected, ReleaseStep, TryOut};
use serde_json::{Value, json};

use crate::local::Local;

const FAILURE: ExitCause = ExitCause::Failed { code: 1 };

fn submission(name: &str, user: &str, run: Value) -> Op {
    let job = json!({ "name": name, "user": user, "priority": 50, "limit": {}, "run": run });
    Op::Submit { spec: serde_json::from_value(job).unwrap(), is_alloc_set: false }
}

fn exit(local: &mut Local, name: &str, index: usize, cause: ExitCause) {
    local.happens(name, index..index + 1, &TaskEvent::Exited(cause));
    local.run_ms(5_000);
}

fn end(local: &Local, name: &str) -> Option<JobEnd> {
    local.job(name).ended.map(|(_, end)| end)
}

fn restart(local: &mut Local, name: &str, indexes: Option<u32>) -> Outcome {
    let indexes = indexes.map(|it| [it].into());
    let outcome = local.ask(Op::Restart { job: name.to_owned(), indexes, leaves_data: false });
    local.run_ms(3_000);
    outcome
}

/// Returns a cell in which task 1 of `first` has failed, its other two have finished, and `second` waits.
fn broken_chain() -> Local {
    let mut local = Local::newest();
    local.apply("first", json!({ "count": 3, "run": { "restart": "never" } })).unwrap();
    local.apply("second", json!({ "run": { "start_after": ["first"] } })).unwrap();
    local.run_ms(3_000);
    for (index, cause) in
        [ExitCause::Finished, FAILURE, ExitCause::Finished].into_iter().enumerate()
    {
        exit(&mut local, "first", index, cause);
    }
    assert_eq!((end(&local, "first"), local.count("second", "pending")), (Some(JobEnd::Failed), 1));
    local
}

#[test]
fn a_failed_task_runs_again_alone_and_its_dependents_follow() {
    for index in [Some(1), None] {
        let mut local = broken_chain();
        restart(&mut local, "first", index).unwrap();
        assert_eq!([local.count("first", "running"), local.count("first", "finished")], [1, 2]);
        exit(&mut local, "first", 1, ExitCause::Finished);
        assert_eq!(end(&local, "first"), Some(JobEnd::Finished));
        assert_eq!(local.count("second", "running"), 1);
    }
}

#[test]
fn a_rerun_needs_quota_and_a_killed_job_runs_again_as_a_whole() {
    let mut local = Local::newest();
    let all = json!({ "count": 4, "limit": { "cpu": 4 } });
    local.apply("old", all.clone()).unwrap();
    local.ask(Op::Kill { job: "old".to_owned(), indexes: None }).unwrap();
    local.run_ms(3_000);
    local.apply("new", all).unwrap();
    assert!(matches!(restart(&mut local, "old", None), Err(Rejected::Quota { .. })));
    assert_eq!(end(&local, "old"), Some(JobEnd::Killed));
    local.ask(Op::Kill { job: "new".to_owned(), indexes: None }).unwrap();
    local.run_ms(5_000);
    restart(&mut local, "old", Some(0)).unwrap_err();
    restart(&mut local, "old", None).unwrap();
    assert_eq!(local.count("old", "running"), 4);
}

#[test]
fn only_the_owners_dependents_hold_a_name_and_all_follow_the_new_job() {
    let mut local = broken_chain();
    local.ask(submission("bobs", "bob", json!({ "start_after": ["first"] }))).unwrap();
    let eve_may = |local: &Local| {
        let mut copy = TryOut::new(local.master.core.state().clone());
        copy.operate("eve", &submission("first", "eve", json!({}))).is_ok()
    };
    assert!(!eve_may(&local));
    local.ask(Op::Kill { job: "second".to_owned(), indexes: None }).unwrap();
    assert!(eve_may(&local));
    let cycle = local.ask(submission("first", "ann", json!({ "start_after": ["bobs"] })));
    assert!(cycle.unwrap_err().to_string().contains("waits for this job"));
    local.ask(submission("first", "ann", json!({}))).unwrap();
    local.run_ms(3_000);
    assert_eq!(local.count("bobs", "pending"), 1);
    exit(&mut local, "first", 0, ExitCause::Finished);
    assert_eq!(local.count("bobs", "running"), 1);
}

#[test]
fn no_job_starts_after_a_cron_job() {
    let mut local = Local::newest();
    local.ask(submission("cron", "ann", json!({ "schedule": { "cron": "@daily" } }))).unwrap();
    let refusal = local.ask(submission("b", "ann", json!({ "start_after": ["cron"] })));
    assert!(refusal.unwrap_err().to_string().contains("never finishes"));
}

/// Returns a cell in which an update of `api` waits for a migration that has failed.
fn failed_migration() -> Local {
    let mut local = Local::newest();
    for (command, cause) in [("one", ExitCause::Finished), ("two", FAILURE)] {
        local.ask(submission("migrate", "ann", json!({ "restart": "never" }))).unwrap();
        let run = json!({ "command": [command], "restart": "always", "start_after": ["migrate"] });
        local.apply("api", json!({ "count": 2, "run": run })).unwrap();
        local.run_ms(10_000);
        exit(&mut local, "migrate", 0, cause);
    }
    local
}

fn commands(local: &Local) -> Vec<String> {
    let tasks = local.machines.all.iter().flat_map(|it| it.machine().alive());
    tasks.filter(|it| it.name.starts_with("api/")).map(|it| it.command.join(" ")).collect()
}

#[test]
fn an_update_waits_for_start_after_and_old_tasks_stay_also_if_they_crash() {
    let mut local = failed_migration();
    exit(&mut local, "api", 0, FAILURE);
    assert_eq!(commands(&local), ["one", "one"]);
    let promote = Op::Release { job: "api".to_owned(), step: ReleaseStep::Promote };
    local.ask(promote).unwrap_err();
    restart(&mut local, "migrate", None).unwrap();
    exit(&mut local, "migrate", 0, ExitCause::Finished);
    local.run_ms(30_000);
    assert_eq!(commands(&local), ["two", "two"]);
    assert_eq!(local.master.core.state().trials().count(), 0);
}

#[test]
fn a_rollback_ends_the_wait_of_an_update() {
    let mut local = failed_migration();
    local.ask(Op::Undo { job: "api".to_owned() }).unwrap();
    assert!(local.job("api").waits_for.is_empty());
    exit(&mut local, "api", 0, FAILURE);
    assert_eq!(commands(&local), ["one", "one"]);
    assert_eq!(local.job("api").tasks[1].placed_count, 1);
}

#[test]
fn a_task_fails_at_its_time_limit_and_a_cron_job_goes_on() {
    let mut local = Local::newest();
    local.ask(submission("long", "ann", json!({ "time_limit_seconds": 10 }))).unwrap();
    let run = json!({ "time_limit_seconds": 10, "schedule": { "cron": "* * * * *" } });
    local.ask(submission("cron", "ann", run)).unwrap();
    local.run_ms(9_000);
    assert_eq!(local.count("long", "running"), 1);
    local.run_ms(6_000);
    assert_eq!(end(&local, "long"), Some(JobEnd::Failed));
    let cause = local.master.core.state().task_status("long/0").unwrap().last_cause;
    assert_eq!(cause.unwrap(), "failed: stopped at its time limit");
    local.run_ms(130_000);
    assert_eq!((local.count("cron", "pending"), local.job("cron").tasks[0].placed_count), (1, 2));
}

#[test]
fn an_update_with_canaries_does_not_start_a_job_that_still_waits() {
    let mut local = broken_chain();
    let run =
        json!({ "start_after": ["first"], "command": ["new"], "canary": 1, "give_up_seconds": 10 });
    local.apply("second", json!({ "count": 2, "run": run })).unwrap();
    local.run_ms(20_000);
    assert_eq!(local.count("second", "pending"), 2);
}
