//! A fault of the cell evicts a task, and the task's own end does not.

use borglet_agent::TaskEvent;
use cell::borglet::ExitCause;
use cell::ending::{CellFault, EndFacts};
use cell::live::{ExtendedOp, JobEnd, Op, Settings, State};
use serde_json::{Value, json};

use crate::life::restore;
use crate::local::Local;

/// Returns a job whose tasks are never restarted, like a batch script, with more fields of `run`.
pub(crate) fn script(count: u32, mut run: Value) -> Value {
    run["restart"] = json!("never");
    json!({ "priority": 50, "count": count, "run": run })
}

pub(crate) fn under_rules_4() -> Local {
    let mut local =
        Local::new(4, Settings { admins: vec!["ann".to_owned()], ..Settings::default() });
    local.own(Op::Adopt { rules: 4 });
    local
}

pub(crate) fn start(local: &mut Local, name: &str, job: Value) {
    local.apply(name, job).unwrap();
    local.run_until(10_000, |local| local.count(name, "running") == local.job(name).tasks.len());
}

fn cut_power(local: &mut Local) {
    let now_ms = local.now().0;
    local.machines.all.iter_mut().for_each(|borglet| borglet.reboot(now_ms));
}

#[test]
fn a_power_cut_fails_only_tasks_that_run_at_most_once() {
    let mut local = Local::newest();
    start(&mut local, "short", script(3, json!({ "command": ["long"] })));
    start(&mut local, "short-gang", script(3, json!({ "command": ["long"], "gang": true })));
    start(&mut local, "once", script(1, json!({ "at_most_once": true })));
    cut_power(&mut local);

    assert_eq!(local.run_to_end("once", 10_000), JobEnd::Failed);
    let run = local.last_run("once/0");
    assert_eq!([run.cause, run.caused_by], ["reboot", "cell"]);
    assert_eq!(local.job("once").tasks[0].placed_count, 1);
    for name in ["short", "short-gang"] {
        assert_eq!(local.run_to_end(name, 60_000), JobEnd::Finished);
        assert!(
            local.job(name).tasks.iter().all(|task| task.failures == 0 && task.placed_count == 2)
        );
    }
}

#[test]
fn rules_4_still_fail_a_rebooted_task_and_the_upgrade_disturbs_no_running_one() {
    let mut local = under_rules_4();
    start(&mut local, "before", script(1, json!({})));
    cut_power(&mut local);
    assert_eq!(local.run_to_end("before", 10_000), JobEnd::Failed);

    start(&mut local, "across", script(1, json!({ "time_limit_seconds": 3600 })));
    let phase = local.job("across").tasks[0].phase.clone();
    local.own(Op::Adopt { rules: 5 });
    local.run_ms(10_000);
    assert_eq!(local.job("across").tasks[0].phase, phase);
    cut_power(&mut local);
    local.run_until(20_000, |local| local.job("across").tasks[0].placed_count == 2);
}

#[test]
fn reclaimed_memory_evicts_a_task_ten_times_in_a_row_and_its_own_limit_fails_it_at_once() {
    let mut local = Local::newest();
    let run_out = |local: &mut Local, name: &str, fault| {
        local.happens(name, 0..1, &TaskEvent::Ending(EndFacts { fault, ..EndFacts::default() }));
        local.happens(name, 0..1, &TaskEvent::Exited(ExitCause::OutOfMemory));
        local.run_until(10_000, |local| local.count(name, "running") == 0);
    };
    start(&mut local, "hog", script(1, json!({})));
    run_out(&mut local, "hog", None);
    let run = local.last_run("hog/0");
    assert_eq!([run.cause, run.caused_by], ["out-of-memory", "task"]);
    assert_eq!(local.run_to_end("hog", 0), JobEnd::Failed);

    start(&mut local, "victim", script(1, json!({})));
    for _ in 0..10 {
        run_out(&mut local, "victim", Some(CellFault::MemoryReclaimed));
        assert_eq!(local.last_run("victim/0").cause, "memory-reclaimed");
        assert_eq!(local.job("victim").tasks[0].failures, 0);
        local.run_until(400_000, |local| local.count("victim", "running") == 1);
    }
    run_out(&mut local, "victim", Some(CellFault::MemoryReclaimed));
    assert_eq!(local.run_to_end("victim", 0), JobEnd::Failed);
}

#[test]
fn an_ended_run_keeps_its_facts_in_snapshots_and_through_a_restore() {
    let mut local = Local::newest();
    local.apply("short", script(1, json!({}))).unwrap();
    local.run_to_end("short", 10_000);
    let run = local.last_run("short/0");
    assert_eq!(
        (&*run.cause, run.run_time_ms, run.peak_ram_bytes),
        ("finished", Some(1_000), Some(256))
    );

    local.machines.all[0].set_no_room(true);
    local.run_until(10_000, |local| local.state().closures().count() == 1);
    let bytes = local.state().to_bytes();
    let read = State::from_bytes(&bytes).unwrap();
    assert_eq!(read.hash(), local.state().hash());
    assert_eq!(read.machines().filter(|(_, machine)| machine.is_open()).count(), 3);
    restore(&mut local, &bytes);
    assert_eq!(local.last_run("short/0"), run);
}

#[test]
fn a_restore_skips_job_numbers_only_if_the_state_is_another_cells() {
    let mut lost = Local::newest();
    let saved = lost.state().to_bytes();
    lost.apply("later", script(1, json!({}))).unwrap();
    let numbers = lost.state().next_numbers();
    restore(&mut lost, &saved);
    assert_eq!(lost.state().next_numbers(), numbers);

    let mut new = under_rules_4();
    new.run_ms(1_000);
    new.own(Op::Adopt { rules: cell::live::RULES_NEWEST });
    restore(&mut new, &saved);
    new.apply("next", script(1, json!({}))).unwrap();
    assert!(new.job("next").uid > 1_000_000);
}

#[test]
fn a_recovered_cell_starts_no_placement_that_a_machine_may_have_run_and_forgotten() {
    let mut local = Local::newest();
    start(&mut local, "stays", script(2, json!({})));
    // The machines do not know the next placements, just as if they had finished them under the lost leader.
    local.machines.cut_off.fill(true);
    local.apply("once", script(1, json!({ "at_most_once": true }))).unwrap();
    local.apply("short", script(1, json!({}))).unwrap();
    let mut waiting = script(1, json!({ "at_most_once": true }));
    waiting["limit"] = json!({ "cpu": 100 });
    local.apply("waiting", waiting).unwrap();
    local.run_ms(1_000);
    local.own(ExtendedOp::Recover { saved_at: local.now() }.into());
    local.another_leads(9, 0);
    local.machines.cut_off.fill(false);

    local.run_until(30_000, |local| {
        let mut alive = local.machines.all.iter().flat_map(|borglet| borglet.machine().alive());
        assert!(!alive.any(|task| task.name == "once/0"));
        local.job("short").ended.is_some() && local.state().closures().count() == 0
    });
    let ends = ["short", "once", "waiting"].map(|name| local.run_to_end(name, 0));
    assert_eq!(ends, [JobEnd::Finished, JobEnd::Failed, JobEnd::Failed]);
    assert_eq!(local.count("stays", "running"), 2);
    assert!(local.job("stays").tasks.iter().all(|task| task.placed_count == 1));
}

#[test]
fn a_stop_for_lack_of_a_master_is_an_eviction_but_an_ordered_stop_is_not() {
    let mut local = Local::newest();
    start(&mut local, "cautious", script(1, json!({ "stop_after_disconnect_seconds": 5 })));
    local.machines.cut_off.fill(true);
    local.run_ms(6_000);
    cut_power(&mut local);
    local.machines.cut_off.fill(false);
    local.run_until(20_000, |local| local.job("cautious").tasks[0].placed_count == 2);
    assert_eq!(local.last_run("cautious/0").cause, "disconnected");
    crate::queue::kill(&mut local, "cautious");
    assert_eq!(local.last_run("cautious/0").cause, "killed");
}
