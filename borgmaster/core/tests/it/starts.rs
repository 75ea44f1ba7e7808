//! When and where tasks start: behind stopping ones, behind unpaid work, and as a gang.

use borglet_agent::TaskEvent;
use cell::borglet::ExitCause;
use cell::live::Op;
use serde_json::{Value, json};

use crate::local::Local;
use crate::queue::{explain, kill, listed, running, start, start_with, under};

/// Leaves tasks of production on some machines that take an hour to stop.
fn stop_slowly(local: &mut Local, count: u32) {
    start_with(
        local,
        "stubborn",
        json!({ "priority": 200, "count": count, "run": { "grace_seconds": 3600 } }),
    );
    kill(local, "stubborn");
}

fn sizes(local: &Local) -> Vec<String> {
    let tasks = local.machines.all.iter().flat_map(|it| it.machine().alive());
    tasks.map(|it| it.container.as_ref().unwrap().env["WORLD_SIZE"].clone()).collect()
}

#[test]
fn a_task_waits_for_a_stopping_one_only_while_no_other_machine_has_room() {
    for (mut local, run) in
        [(Local::newest(), json!({ "restart": "always" })), (under("easy"), json!({}))]
    {
        stop_slowly(&mut local, 2);
        for name in ["a", "b", "c"] {
            start_with(&mut local, name, json!({ "priority": 100, "run": run }));
        }
        assert_eq!(
            (running(&local, ["a", "b", "c"]), local.count("c", "assigned")),
            ([1, 1, 0], 1)
        );
        assert!(explain(&local, "c/0").contains("in its way have stopped: stubborn/"));
        kill(&mut local, "a");
        assert_eq!((running(&local, ["c"]), local.job("c").tasks[0].placed_count), ([1], 1));
    }
}

#[test]
fn after_a_minute_behind_a_stopping_task_free_work_gives_way() {
    let mut local = Local::newest();
    stop_slowly(&mut local, 3);
    start(&mut local, "free", 1, json!({}));
    start_with(&mut local, "paid", json!({ "priority": 100 }));
    assert_eq!(running(&local, ["free", "paid"]), [1, 0]);
    local.run_ms(62_000);
    assert_eq!(running(&local, ["free", "paid"]), [0, 1]);
}

#[test]
fn a_job_without_limits_queues_in_the_free_band() {
    let mut local = under("fcfs");
    let spread = json!({ "user": "eve", "priority": 359, "count": 5, "different_machines": true, "limit": {} });
    start_with(&mut local, "spread", spread);
    start_with(&mut local, "report", json!({ "priority": 200 }));
    assert_eq!(running(&local, ["spread", "report"]), [4, 1]);
    assert!(explain(&local, "spread/4").contains("queues in the free band"));
}

#[test]
fn a_free_alloc_gives_way_to_a_gang_and_is_not_lifted_by_a_task_in_it() {
    for (mut local, run) in [
        (Local::newest(), json!({ "gang": true })),
        (Local::newest(), json!({})),
        (under("srtf"), json!({})),
    ] {
        let set = json!({ "name": "set", "user": "ann", "priority": 0, "count": 4, "limit": { "cpu": 4, "ram": 9 } });
        local
            .ask(Op::Submit { spec: serde_json::from_value(set).unwrap(), is_alloc_set: true })
            .unwrap();
        let tiny = json!({ "cpu": "10m", "ram": 1 });
        let inner = json!({ "priority": 115, "count": 4, "different_machines": true, "alloc_set": "set", "limit": tiny });
        start_with(&mut local, "inner", inner);
        start_with(&mut local, "paid", json!({ "priority": 100, "count": 3, "run": run }));
        local.run_ms(5_000);
        assert_eq!(running(&local, ["paid", "set", "inner"]), [3, 1, 1]);
    }
}

#[test]
fn no_task_of_a_gang_starts_before_all_have_their_room() {
    let mut local = Local::newest();
    start_with(&mut local, "stubborn", json!({ "priority": 200, "run": { "grace_seconds": 30 } }));
    kill(&mut local, "stubborn");
    start(&mut local, "gang", 4, json!({ "gang": true }));
    assert_eq!(local.count("gang", "assigned"), 4);
    assert!((0..4).any(|it| explain(&local, &format!("gang/{it}")).contains("of its gang, once")));
    local.run_ms(30_000);
    assert_eq!(running(&local, ["gang"]), [4]);
}

#[test]
fn a_gang_starts_again_with_its_finished_tasks_and_whenever_its_size_changes() {
    let mut local = Local::newest();
    start(&mut local, "gang", 3, json!({ "gang": true, "failures_max": 2 }));
    let fail_late = |local: &mut Local| {
        for (indexes, cause) in [(1..3, ExitCause::Finished), (0..1, ExitCause::Failed { code: 1 })]
        {
            local.happens("gang", indexes, &TaskEvent::Exited(cause));
            local.run_ms(8_000);
        }
    };
    fail_late(&mut local);
    assert_eq!(running(&local, ["gang"]), [3]);
    fail_late(&mut local);
    assert!(local.job("gang").ended.is_some());
    local.ask(Op::Restart { job: "gang".to_owned(), indexes: None, leaves_data: false }).unwrap();
    local.run_ms(5_000);
    assert_eq!(sizes(&local), ["3", "3", "3"]);
    local.ask(Op::Scale { job: "gang".to_owned(), count: 2, why: String::new() }).unwrap();
    local.run_ms(8_000);
    assert_eq!(sizes(&local), ["2", "2"]);
    assert!(local.job("gang").tasks.iter().take(2).all(|it| it.placed_count == 2));
}

#[test]
fn why_names_the_task_whose_failure_ended_its_gang() {
    let mut local = Local::newest();
    start(&mut local, "ranks", 2, json!({ "gang": true, "restart": "never" }));
    local.happens("ranks", 1..2, &TaskEvent::Exited(ExitCause::Failed { code: 5 }));
    local.run_ms(8_000);
    assert!(
        explain(&local, "ranks/0")
            .ends_with("its gang ends as a whole: ranks/1 failed: exit code 5")
    );
    local.apply("gpu", json!({ "priority": 0, "limit": { "gpu": { "count": 1 } } })).unwrap();
    assert!(explain(&local, "gpu/0").contains("4 machines: no machine of the cell has a GPU"));
}

#[test]
fn tasks_without_a_time_limit_do_not_starve_a_gang() {
    for discipline in ["easy", "easy-sjbf", "fair-share", "conservative"] {
        let mut local = under(discipline);
        let jobs: [(&str, u32, Value); 4] = [
            ("first", 1, json!({})),
            ("gang", 4, json!({ "gang": true })),
            ("sweep", 6, json!({})),
            ("short", 1, json!({ "time_limit_seconds": 60 })),
        ];
        jobs.into_iter().for_each(|(name, count, run)| start(&mut local, name, count, run));
        assert_eq!(
            (running(&local, ["sweep"]), local.count("short", "finished")),
            ([0], 1),
            "{discipline}"
        );
        assert_eq!(listed(&local), ["gang resources", "sweep reservation"], "{discipline}");
        assert!(
            explain(&local, "gang/0").contains("starts once tasks without a time limit have ended")
        );
        kill(&mut local, "first");
        assert_eq!(running(&local, ["gang", "sweep"]), [4, 0], "{discipline}");
    }
}
