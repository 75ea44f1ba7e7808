//! Directories that stay on the machine when their task ends.

use serde_json::{Value, json};

use crate::address::free_address;
use crate::cell::{Cell, SHORT_SILENCE, can_run, once, until};

/// Returns a job that adds a line with its user id to the log in its directory, and tells the whole
/// log. `then` ends the script.
fn notes(name: &str, then: &str) -> Value {
    let script = format!("id -u >>$KEPT_DB/log; cat $KEPT_DB/log; {then}");
    let mut job = once(name, &["sh", "-c", &script]);
    job["container"] = json!({ "kept": { "db": "1MiB" } });
    job
}

/// Waits until the task tells a log of this length, and returns its lines.
fn told(cell: &Cell, task: &str, count: usize) -> Vec<String> {
    until(&format!("{task} tells {count} lines"), || {
        let out = cell.borgcfg(&["logs", task]).out;
        (out.lines().count() == count).then(|| out.lines().map(str::to_owned).collect())
    })
}

#[test]
fn a_task_finds_its_directory_again_and_others_do_not() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::new(1);
    cell.submit(&notes("db", "exit 3"));
    let first = told(&cell, "db/0", 1).remove(0);
    cell.wait("db", "failed");
    // All tasks of one owner have the same user.
    cell.submit(&notes("other", "sleep infinity"));
    assert_eq!(told(&cell, "other/0", 1), [&*first]);
    cell.submit(&notes("db", "exit 3"));
    let second = told(&cell, "db/0", 2).remove(1);
    assert_eq!(first, second);
    cell.wait("db", "failed");

    cell.machines[0].kill();
    cell.machines[0].start();
    cell.submit(&notes("db", "exit 3"));
    assert_eq!(told(&cell, "db/0", 3), [&*first, &*second, &*second]);
    cell.wait("db", "failed");

    // A job of the same name has the data if it belongs to the same user.
    for (user, count) in [("ann", 1), ("admin", 4)] {
        let mut job = notes("db", "exit 3");
        job["user"] = json!(user);
        cell.submit(&job);
        told(&cell, "db/0", count);
        cell.wait("db", "failed");
    }
}

#[test]
fn a_directory_is_free_before_the_next_job_of_that_name_has_it() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::of(vec![[free_address(), free_address()]], Vec::new());
    cell.add_machine(&free_address(), &[], Vec::new());
    cell.wait_for_machines();
    let ends = "trap 'until test -e $KEPT_DB/go; do :; done; echo end >>$KEPT_DB/log; exit' TERM; \
                echo ready; while :; do sleep 0.05; done";
    cell.submit(&notes("db", ends));
    told(&cell, "db/0", 2);
    // The master takes the task for lost with its machine, so the job's name is free.
    cell.machines[0].kill();
    cell.borgcfg(&["kill", "db"]).out();
    cell.start_machine_timeout(SHORT_SILENCE);
    cell.wait("db", "killed");
    let mut job = notes("db", "");
    job["run"]["command"] = json!(["cat", "$KEPT_DB/log"]);
    cell.submit(&job);
    cell.machines[0].start();
    cell.end_machine_timeout();
    until("it has a place", || cell.tasks("db")[0]["machine"].is_string().then_some(()));
    std::fs::write(cell.machines[0].data.join("kept/admin.user/db.0/db/go"), "").unwrap();
    assert_eq!(told(&cell, "db/0", 2)[1], "end");
}
