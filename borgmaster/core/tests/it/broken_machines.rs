//! Machines that do not work are closed and opened again, and a user's own mistake closes none.

use cell::MachineId;
use cell::live::{JobEnd, Op};
use serde_json::{Value, json};

use crate::faults::{script, start};
use crate::local::Local;

const BROKEN: MachineId = MachineId(0);

fn state_of_broken(local: &Local) -> String {
    local.state().closure(BROKEN).map_or_else(|| "open".to_owned(), |closure| closure.text())
}

fn whole_machines(count: u32, run: Value) -> Value {
    let mut job = script(count, run);
    job["limit"] = json!({ "cpu": 4, "ram": 256 });
    job
}

/// Runs forty short tasks, which are more than the cell has room for. Returns how many of them ended on the broken machine.
#[track_caller]
fn run_sweep(local: &mut Local, name: &str, user: &str, run: Value) -> usize {
    let mut job = script(40, run);
    job["user"] = json!(user);
    local.apply(name, job).unwrap();
    assert_eq!(local.run_to_end(name, 120_000), JobEnd::Finished);
    let tasks = &local.job(name).tasks;
    assert!(tasks.iter().all(|task| task.failures == 0));
    tasks.iter().filter(|task| task.last_run().unwrap().machine == BROKEN).count()
}

#[test]
fn a_machine_that_fails_starts_costs_no_task_and_returns_after_its_repair() {
    for discipline in [None, Some("fcfs"), Some("easy"), Some("fair-share"), Some("slurm")] {
        let mut local = discipline.map_or_else(Local::newest, crate::queue::under);
        local.machines.all[0].set_fails_starts(true);
        run_sweep(&mut local, "short-1", "ann", json!({}));
        assert_eq!(
            state_of_broken(&local),
            "closed to ann: tasks failed to start (No such file or directory)"
        );
        run_sweep(&mut local, "short-2", "ann", json!({}));
        assert!(
            local.job("short-2").tasks.iter().all(|task| task.placed_count == 1),
            "{discipline:?}"
        );
        run_sweep(&mut local, "short-3", "ben", json!({ "at_most_once": true }));
        assert!(state_of_broken(&local).starts_with("closed: "), "{discipline:?}");

        local.another_leads(2, 0);
        let is_on_trial = |local: &Local| state_of_broken(local).starts_with("on trial");
        local.run_until(60_000, is_on_trial);
        run_sweep(&mut local, "short-4", "ann", json!({}));
        assert!(state_of_broken(&local).starts_with("closed: "), "{discipline:?}");

        local.machines.all[0].set_fails_starts(false);
        local.run_until(301_000, is_on_trial);
        assert!(run_sweep(&mut local, "short-5", "ann", json!({})) > 0);
        assert_eq!(state_of_broken(&local), "open");
    }
}

#[test]
fn an_operator_can_open_a_repaired_machine_at_once() {
    let mut local = Local::newest();
    local.machines.all[0].set_fails_starts(true);
    run_sweep(&mut local, "short", "ann", json!({}));
    assert_ne!(state_of_broken(&local), "open");
    local.ask(Op::Repair { machine: "m0".to_owned() }).unwrap();
    assert_eq!(state_of_broken(&local), "open");
}

#[test]
fn a_gang_and_a_task_that_has_to_wait_for_another_machine_get_past_a_broken_one() {
    let mut local = Local::newest();
    local.machines.all[0].set_fails_starts(true);
    local.apply("gang", whole_machines(3, json!({ "gang": true }))).unwrap();
    local.run_until(60_000, |local| local.count("gang", "running") == 3);
    local.apply("short", whole_machines(1, json!({}))).unwrap();
    local.run_ms(120_000);
    assert_eq!(local.last_run("short/0").cause, "start-failed");
    crate::queue::kill(&mut local, "gang");
    assert_eq!(local.run_to_end("short", 60_000), JobEnd::Finished);
}

#[test]
fn a_wrong_path_closes_nothing_and_fails_after_a_bounded_number_of_machines() {
    for (added_count, busy_count, tried_count) in [(0, 1, 4), (16, 20, 8), (66, 1, 64)] {
        let mut local = Local::newest();
        (0..added_count).for_each(|_| local.add_machine(0, "r"));
        let mut neighbour = script(busy_count, json!({}));
        neighbour["different_machines"] = json!(true);
        start(&mut local, "neighbour", neighbour);
        local.apply("typo", script(10, json!({}))).unwrap();
        // Only the first task of this job has a wrong path, as if its output folder were missing.
        local.apply("short", script(10, json!({ "command": ["typo0"] }))).unwrap();
        local.run_until(1_500_000, |local| {
            assert_eq!(local.state().closures().count(), 0);
            local.job("typo").ended.is_some() && local.job("short").ended.is_some()
        });
        let run = local.last_run("typo/0");
        assert_eq!([run.cause, run.caused_by], ["cannot-start", "task"]);
        for task in &local.job("typo").tasks {
            assert_eq!((task.placed_count, task.failures), (tried_count, 1));
        }
        assert_eq!(local.last_run("short/1").cause, "finished");
    }
}

#[test]
fn a_full_disk_closes_a_machine_for_as_long_as_it_lasts() {
    let mut local = Local::newest();
    local.machines.all[0].set_no_room(true);
    assert_eq!(run_sweep(&mut local, "short-1", "ann", json!({})), 0);
    assert_eq!(state_of_broken(&local), "closed: its disk is full");
    local.machines.all[0].set_no_room(false);
    local.run_until(10_000, |local| state_of_broken(local) == "open");
    assert!(run_sweep(&mut local, "short-2", "ann", json!({})) > 0);
}

#[test]
fn a_broken_rack_beside_busy_machines_fails_neither_a_sweep_nor_a_new_job() {
    let mut local = Local::newest();
    local.apply("short-sweep", whole_machines(12, json!({ "command": ["long"] }))).unwrap();
    local.run_ms(3_000);
    for machine in 4..14 {
        local.add_machine(0, "rebooted");
        local.machines.all[machine].set_fails_starts(true);
    }
    local.apply("short", whole_machines(1, json!({}))).unwrap();
    assert_eq!(local.run_to_end("short-sweep", 300_000), JobEnd::Finished);
    assert_eq!(local.run_to_end("short", 300_000), JobEnd::Finished);
}

fn drain(machine: usize) -> Op {
    Op::Drain { machine: format!("m{machine}") }
}

fn open(machine: usize) -> Op {
    Op::Repair { machine: format!("m{machine}") }
}

fn run_minutes(local: &mut Local, minutes: u64) {
    let end = local.now().plus_ms(minutes * 60_000);
    local.run_until((minutes + 1) * 60_000, |local| local.now() >= end);
}

#[test]
fn a_new_job_waits_for_a_drained_machine_and_starts_as_soon_as_that_returns() {
    for is_gang in [false, true] {
        let mut local = Local::newest();
        local.ask(drain(0)).unwrap();
        local.machines.all[1..].iter_mut().for_each(|borglet| borglet.set_fails_starts(true));
        local.apply("short", script(2, json!({ "gang": is_gang }))).unwrap();
        run_minutes(&mut local, 9);
        local.ask(open(0)).unwrap();
        assert_eq!(local.run_to_end("short", 30_000), JobEnd::Finished);
    }
}

#[test]
fn a_wrong_path_waits_for_a_drained_machine_only_if_the_drain_is_recent() {
    let mut local = Local::newest();
    local.ask(drain(0)).unwrap();
    local.apply("typo", script(1, json!({}))).unwrap();
    run_minutes(&mut local, 10);
    assert!(local.job("typo").ended.is_none());
    assert_eq!(local.run_to_end("typo", 480_000), JobEnd::Failed);
    local.apply("typo-later", script(1, json!({}))).unwrap();
    assert_eq!(local.run_to_end("typo-later", 20_000), JobEnd::Failed);
}

#[test]
fn a_new_job_that_waits_for_busy_machines_outlasts_their_maintenance() {
    let mut local = Local::newest();
    local.ask(drain(0)).unwrap();
    start(&mut local, "neighbour", whole_machines(3, json!({})));
    local.machines.all[0].set_fails_starts(true);
    local.ask(open(0)).unwrap();
    local.apply("short", script(1, json!({}))).unwrap();
    run_minutes(&mut local, 20);
    assert_eq!(local.last_run("short/0").cause, "start-failed");
    (1..4).for_each(|machine| _ = local.ask(drain(machine)).unwrap());
    crate::queue::kill(&mut local, "neighbour");
    run_minutes(&mut local, 45);
    local.ask(open(1)).unwrap();
    assert_eq!(local.run_to_end("short", 30_000), JobEnd::Finished);
}

#[test]
fn a_failed_start_ends_a_trial_only_once_its_job_starts_elsewhere() {
    let mut local = Local::newest();
    local.machines.all[0].set_fails_starts(true);
    run_sweep(&mut local, "short", "ann", json!({}));
    start(&mut local, "old", script(1, json!({})));
    let is_on_trial = |local: &Local| state_of_broken(local).starts_with("on trial");
    local.run_until(60_000, is_on_trial);

    // The job has started before, but now its program is missing on all machines.
    let now_ms = local.now().0;
    for borglet in &mut local.machines.all[1..] {
        borglet.reboot(now_ms);
        borglet.set_fails_starts(true);
    }
    local.run_until(60_000, |local| local.job("old").tasks[0].failed_start_machines().len() == 4);
    local.run_ms(5_000);
    assert!(is_on_trial(&local));

    local.add_machine(0, "r");
    local.run_until(30_000, |local| state_of_broken(local).starts_with("closed to ann"));
}

#[test]
fn a_wrong_path_does_not_use_up_the_trial_of_a_repaired_machine() {
    let mut local = Local::newest();
    local.machines.all[0].set_fails_starts(true);
    run_sweep(&mut local, "short-1", "ann", json!({}));
    local.machines.all[0].set_fails_starts(false);
    let is_on_trial = |local: &Local| state_of_broken(local).starts_with("on trial");
    local.run_until(60_000, is_on_trial);
    local.apply("typo", script(10, json!({}))).unwrap();
    local.run_until(60_000, |local| {
        assert!(is_on_trial(local));
        local.job("typo").ended.is_some()
    });
    assert!(run_sweep(&mut local, "short-2", "ann", json!({})) > 0);
    assert_eq!(state_of_broken(&local), "open");
}

#[test]
fn a_job_that_has_run_outlasts_a_drain_of_its_only_working_machine() {
    let mut local = Local::newest();
    (1..4).for_each(|machine| _ = local.ask(drain(machine)).unwrap());
    start(&mut local, "short", script(4, json!({ "command": ["long"] })));
    for machine in 1..4 {
        local.machines.all[machine].set_fails_starts(true);
        local.ask(open(machine)).unwrap();
    }
    local.ask(drain(0)).unwrap();
    run_minutes(&mut local, 60);
    local.ask(open(0)).unwrap();
    assert_eq!(local.run_to_end("short", 700_000), JobEnd::Finished);
}

#[test]
fn a_job_waits_for_a_file_server_that_boots_after_all_machines() {
    let mut local = Local::newest();
    start(&mut local, "short", script(4, json!({ "command": ["long"] })));
    let now_ms = local.now().0;
    for borglet in &mut local.machines.all {
        borglet.reboot(now_ms);
        borglet.set_fails_starts(true);
    }
    local.run_until(400_000, |local| local.now().0 >= now_ms + 300_000);
    local.machines.all.iter_mut().for_each(|borglet| borglet.set_fails_starts(false));
    assert_eq!(local.run_to_end("short", 700_000), JobEnd::Finished);
}
