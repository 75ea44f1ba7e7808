//! Time limits count the time that a task has really run.

use cell::live::{JobEnd, Op};
use serde_json::json;

use crate::faults::{script, start, under_rules_4};
use crate::local::Local;

const HOUR_MS: i64 = 3_600_000;

/// Returns the whole seconds for which a task with a limit of a minute runs, if something happens after twenty seconds.
fn seconds_until_stop(mut local: Local, happening: impl FnOnce(&mut Local)) -> u64 {
    let began = local.now();
    start(&mut local, "limited", script(1, json!({ "time_limit_seconds": 60 })));
    local.run_ms(20_000 - local.now().since_ms(began));
    happening(&mut local);
    local.run_until(100_000, |local| local.count("limited", "running") == 0);
    local.now().since_ms(began) / 1000
}

#[test]
fn neither_clocks_nor_failovers_nor_restarts_move_a_limit() {
    assert_eq!(seconds_until_stop(Local::newest(), |_| {}), 60);
    assert_eq!(seconds_until_stop(Local::newest(), |local| local.set_ahead_ms(2 * HOUR_MS)), 60);
    assert_eq!(seconds_until_stop(Local::newest(), |local| local.another_leads(2, HOUR_MS)), 60);
    let ahead_and_back = |local: &mut Local| {
        local.set_ahead_ms(2 * HOUR_MS);
        local.run_ms(5_000);
        local.another_leads(2, 0);
    };
    assert_eq!(seconds_until_stop(Local::newest(), ahead_and_back), 60);
    let restart_borglets = |local: &mut Local| {
        let now_ms = local.now().0;
        local.machines.all.iter_mut().for_each(|borglet| borglet.restart(now_ms));
    };
    assert_eq!(seconds_until_stop(Local::newest(), restart_borglets), 60);
    assert_eq!(seconds_until_stop(under_rules_4(), |local| local.own(Op::Adopt { rules: 5 })), 60);

    // Released rules keep their decisions.
    assert_eq!(seconds_until_stop(under_rules_4(), |local| local.set_ahead_ms(2 * HOUR_MS)), 20);
}

#[test]
fn a_task_that_finished_in_time_while_no_master_ran_has_succeeded() {
    let mut local = Local::newest();
    start(&mut local, "short", script(1, json!({ "command": ["long"], "time_limit_seconds": 60 })));
    start(&mut local, "endless", script(1, json!({ "time_limit_seconds": 60 })));
    local.machines.cut_off.fill(true);
    local.tick(600_000);
    local.machines.cut_off.fill(false);
    local.another_leads(2, 0);
    assert_eq!(local.run_to_end("short", 10_000), JobEnd::Finished);
    assert_eq!(local.run_to_end("endless", 10_000), JobEnd::Failed);
    assert_eq!(local.last_run("endless/0").cause, "time-limit");
}

#[test]
fn a_task_that_is_stopping_at_its_limit_during_the_upgrade_still_fails() {
    let mut local = under_rules_4();
    start(
        &mut local,
        "stubborn",
        script(1, json!({ "time_limit_seconds": 10, "grace_seconds": 20 })),
    );
    local.run_until(20_000, |local| local.count("stubborn", "stopping") == 1);
    local.own(Op::Adopt { rules: 5 });
    assert_eq!(local.run_to_end("stubborn", 30_000), JobEnd::Failed);
    assert_eq!(local.last_run("stubborn/0").cause, "time-limit");
}
