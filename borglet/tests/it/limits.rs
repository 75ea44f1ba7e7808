//! Limits are enforced, and a task that exceeds one harms no other.

use serde_json::json;

use crate::cell::{Cell, can_run, has_version_2, is_alive, once, service, until};

#[test]
fn a_memory_hog_dies_of_it_and_its_neighbour_lives() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    cell.submit(&service("neighbour", 1));
    cell.wait("neighbour", "running");
    let pid = cell.pid("neighbour/0");
    cell.submit(&once("hog", &["python3", "-c", "x = bytearray(1 << 30); print('unreachable')"]));
    assert!(cell.cause("hog").contains("out of memory"), "{}", cell.cause("hog"));
    assert_eq!(cell.borgcfg(&["logs", "hog/0"]).out(), "");
    let hog = &cell.tasks("hog")[0];
    assert!(hog["last_run"]["caused_by"] == "task" && hog["placed_count"] == 1, "{hog}");
    assert!(
        (40 << 20..=65 << 20).contains(&hog["last_run"]["peak_ram_bytes"].as_u64().unwrap()),
        "{hog}"
    );
    // If a child process runs out of memory, the whole task is killed.
    let parent = "python3 -c 'x = bytearray(1 << 30)'; echo went on; sleep infinity";
    cell.submit(&once("parent", &["sh", "-c", parent]));
    assert!(cell.cause("parent").contains("out of memory"), "{}", cell.cause("parent"));
    assert!(is_alive(pid));
    cell.wait("neighbour", "running");
}

#[test]
fn a_machine_that_runs_out_of_memory_gives_up_the_lowest_priority() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::new(0);
    cell.add_machine(&crate::address::free_address(), &["--ram", "256MiB"], Vec::new());
    cell.wait_for_machines();
    // Together the tasks need more memory than the machine has, though each stays within its limit:
    // the master placed them by reservations.
    let eat = |mib: u32| {
        let text = format!(
            "x = bytearray({mib} << 20); print('ate', flush=True); import time; time.sleep(1000)"
        );
        json!(["python3", "-c", text])
    };
    let mut low = service("low", 1);
    low["priority"] = json!(10);
    low["run"]["command"] = eat(100);
    low["run"]["restart"] = json!("never");
    low["limit"] = json!({ "cpu": "100m" });
    let mut high = low.clone();
    high["name"] = json!("high");
    high["priority"] = json!(200);
    high["run"]["command"] = eat(170);
    cell.submit(&low);
    cell.wait_until_it_says("low", "ate");
    cell.submit(&high);
    let task = until("the task has been evicted", || {
        cell.tasks("low").pop().filter(|task| task["last_run"].is_object())
    });
    assert_eq!(task["last_run"]["cause"], "memory-reclaimed", "{task}");
    assert!(task["failures"] == 0 && task["phase"] != "failed", "{task}");
    cell.borgcfg(&["kill", "low"]).out();
    cell.wait_until_it_says("high", "ate");
    cell.wait("high", "running");
}

#[test]
fn ram_of_tasks_is_protected_by_the_groups_around_them_too() {
    if !can_run() {
        return;
    }
    if !has_version_2() {
        return test_support::skip(
            "cgroup v1 has no memory.low; the cgroup v2 guest runs this test",
        );
    }
    let cell = Cell::new(1);
    let group = format!("/sys/fs/cgroup/cell-manager/{}/memory.low", cell.machines[0].name);
    let is_protected = |bytes: &str| {
        let found = std::fs::read_to_string(&group).unwrap();
        (found.trim() == bytes).then_some(())
    };
    let mut job = service("kept", 2);
    // Only what quota pays for is protected.
    job["priority"] = json!(100);
    job["container"] = json!({ "ram_low": "16MiB" });
    cell.submit(&job);
    until("both are protected", || is_protected("33554432"));
    cell.borgcfg(&["kill", "kept"]).out();
    until("nothing is protected", || is_protected("0"));
}

#[test]
fn a_cpu_hog_is_held_back() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let mut job = service("spin", 1);
    job["run"]["command"] = json!(["sh", "-c", "while true; do :; done"]);
    cell.submit(&job);
    cell.wait("spin", "running");
    // The limit is a tenth of a core. Allow for much more: on a busy machine a single sample may be
    // late and too high. Benchmarks show how exact the limit is.
    until("it is held back", || {
        let usage = cell.usage("spin/0")?;
        let is_held = usage["throttled_ms"].as_u64()? > 500 && usage["cpu_milli"].as_u64()? < 300;
        is_held.then_some(())
    });
}

#[test]
fn a_fork_bomb_is_held_by_its_processes() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let mut job = service("bomb", 1);
    // A shell ends when it cannot fork. So the one that forks is a child, and the task's own shell
    // stays, with all that was started.
    let bomb = "(while true; do sleep infinity & done) 2>/dev/null; exec sleep infinity";
    job["run"]["command"] = json!(["sh", "-c", bomb]);
    job["container"] = json!({ "processes_max": 20 });
    cell.submit(&job);
    until("it has what it may have", || {
        let count = cell.usage("bomb/0")?["process_count"].as_u64()?;
        assert!(count <= 20, "{count}");
        (count >= 19).then_some(())
    });
    cell.submit(&service("fine", 1));
    cell.wait("fine", "running");
    cell.borgcfg(&["kill", "bomb"]).out();
    cell.wait("bomb", "killed");
}
