//! Canaries, updates that are given up, and the history of a job.

use cell::live::{Op, ReleaseStep, State};
use serde_json::{Value, json};

use crate::local::Local;

fn web(command: &str) -> Value {
    json!({ "count": 5, "run": { "command": [command], "canary": 1, "give_up_seconds": 30, "healthy_seconds": 1 } })
}

fn running() -> Local {
    let mut local = Local::newest();
    local.apply("web", web("one")).expect("admitted");
    local.run_ms(5_000);
    local
}

fn starts(local: &Local) -> Vec<u32> {
    local.job("web").tasks.iter().map(|task| task.placed_count).collect()
}

fn step(step: ReleaseStep) -> Op {
    Op::Release { job: "web".to_owned(), step }
}

#[test]
fn a_good_canary_waits_for_its_promotion_however_long() {
    let mut local = running();
    assert!(local.ask(step(ReleaseStep::Promote)).is_err());
    local.apply("web", web("two")).unwrap();
    local.run_ms(60_000);
    // One failed check is no reason to give up, although the update began long ago.
    for healthy in [false, true] {
        local.happens("web", 0..1, &borglet_agent::TaskEvent::Health { healthy });
        local.run_ms(5_000);
    }
    assert_eq!(starts(&local), [2, 1, 1, 1, 1]);
    local.ask(step(ReleaseStep::Promote)).unwrap();
    local.run_ms(60_000);
    assert_eq!((starts(&local), local.job("web").version), (vec![2; 5], 2));
    assert_eq!(local.master.core.state().trials().count(), 0);
}

#[test]
fn a_bad_canary_is_taken_back_and_the_other_tasks_never_notice() {
    let mut local = running();
    local.apply("web", web("sick")).unwrap();
    local.run_ms(60_000);
    assert_eq!(local.job("web").spec.run.command, ["one"]);
    assert_eq!((starts(&local), local.count("web", "running")), (vec![3, 1, 1, 1, 1], 5));
}

#[test]
fn giving_up_passes_over_versions_that_were_only_tried() {
    let mut local = running();
    for command in ["two", "sick"] {
        local.apply("web", web(command)).unwrap();
        local.run_ms(10_000);
    }
    local.run_ms(80_000);
    assert_eq!(local.job("web").spec.run.command, ["one"]);
    assert_eq!(local.count("web", "running"), 5);
}

#[test]
fn the_files_from_before_take_a_canary_back_without_a_promotion() {
    let mut local = running();
    for command in ["two", "one"] {
        local.apply("web", web(command)).unwrap();
        local.run_ms(10_000);
    }
    assert_eq!(starts(&local), [3, 1, 1, 1, 1]);
}

#[test]
fn an_undo_takes_back_a_release_and_no_scaling() {
    let mut local = running();
    local.apply("web", web("two")).unwrap();
    local.apply("web", web("three")).unwrap();
    let scale = |count| Op::Scale { job: "web".to_owned(), count, why: String::new() };
    let steps = [
        (scale(7), (3, "three", 7)),
        (step(ReleaseStep::BackTo(1)), (4, "one", 7)),
        (scale(2), (4, "one", 2)),
        (Op::Undo { job: "web".to_owned() }, (5, "three", 2)),
    ];
    for (op, expected) in steps {
        local.ask(op).unwrap();
        let job = local.job("web");
        assert_eq!((job.version, &*job.spec.run.command[0], job.spec.count), expected);
    }
}

#[test]
fn a_history_has_ten_specs_and_is_saved() {
    let mut local = Local::newest();
    for number in 1..=12 {
        local.apply("web", json!({ "run": { "command": [number.to_string()] } })).unwrap();
    }
    assert!(local.ask(step(ReleaseStep::BackTo(2))).is_err());
    let saved = State::from_bytes(&local.master.core.state().to_bytes()).unwrap();
    let versions = saved.versions(saved.slot_named("web").unwrap()).versions;
    assert!(versions.iter().map(|it| it.version).eq(3..=12));
}

#[test]
fn tasks_that_crash_or_are_added_keep_the_good_version_until_the_promotion() {
    let mut local = running();
    let programs = |local: &Local| {
        let tasks = local.machines.all.iter().flat_map(|borglet| borglet.machine().alive());
        let commands: Vec<String> = tasks.map(|task| task.command.concat()).collect();
        ["one", "two"].map(|program| commands.iter().filter(|it| *it == program).count())
    };
    local.apply("web", web("two")).unwrap();
    local.run_ms(10_000);
    local.ask(Op::Scale { job: "web".to_owned(), count: 7, why: String::new() }).unwrap();
    local
        .ask(Op::Restart {
            job: "web".to_owned(),
            indexes: Some([0, 1].into()),
            leaves_data: false,
        })
        .unwrap();
    local.run_ms(10_000);
    assert_eq!(programs(&local), [6, 1]);
    let crash = borglet_agent::TaskEvent::Exited(cell::borglet::ExitCause::Failed { code: 1 });
    local.happens("web", 2..4, &crash);
    local.run_ms(10_000);
    let crashed = &local.job("web").tasks[3];
    assert_eq!((crashed.version, crashed.placed_count, crashed.failures), (1, 2, 1));
    assert_eq!(programs(&local)[1], 1);
    local.ask(step(ReleaseStep::Promote)).unwrap();
    local.run_ms(60_000);
    assert_eq!(programs(&local)[1], 7);
}

fn surging(command: &str, count: u32) -> Value {
    let run =
        json!({ "command": [command], "restart": "always", "max_surge": 1, "healthy_seconds": 1 });
    json!({ "count": count, "limit": { "cpu": 2 }, "run": run })
}

#[test]
fn a_surge_update_never_has_fewer_tasks_running_than_the_job() {
    for count in [1, 3] {
        let mut local = Local::newest();
        local.apply("web", surging("one", count)).unwrap();
        local.run_ms(5_000);
        local.apply("web", surging("two", count)).unwrap();
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..400 {
            local.run_ms(100);
            seen.insert(u32::try_from(local.count("web", "running")).unwrap());
        }
        assert_eq!(Vec::from_iter(seen), [count, count + 1]);
        let job = local.job("web");
        assert!(job.present_tasks().map(|(_, task)| task.version).eq(vec![2; count as usize]));
    }
}

#[test]
fn a_bad_extra_task_stops_no_old_one_and_needs_quota() {
    let mut local = Local::newest();
    local.apply("web", surging("one", 1)).unwrap();
    local.apply("rest", surging("one", 7)).unwrap();
    local.run_ms(5_000);
    assert!(local.apply("web", surging("sick", 1)).unwrap_err().to_string().contains("quota"));
    local.apply("rest", surging("one", 6)).unwrap();
    local.run_ms(5_000);
    local.apply("web", surging("sick", 1)).unwrap();
    local.run_ms(30_000);
    assert_eq!(starts(&local), [1, 1]);
    assert!(local.apply("rest", surging("one", 7)).unwrap_err().to_string().contains("quota"));
    local.ask(Op::Undo { job: "web".to_owned() }).unwrap();
    local.run_ms(10_000);
    assert_eq!((starts(&local)[0], local.job("web").alive()), (1, 1));
}

#[test]
fn a_job_with_surge_updates_can_be_restarted_before_any_update() {
    let mut local = Local::newest();
    local.apply("web", surging("one", 1)).unwrap();
    local.run_ms(5_000);
    local.ask(Op::Restart { job: "web".to_owned(), indexes: None, leaves_data: false }).unwrap();
    local.run_ms(40_000);
    assert_eq!((local.job("web").tasks[0].version, local.count("web", "running")), (2, 1));
}
