//! The optimiser in a live cell, and `repack`.

use std::process::Command;

use serde_json::json;

use crate::cell::{Cell, program};
use crate::process::{Process, said, until};

fn submit(cell: &Cell, name: &str, count: u32, cpu: u32) {
    let job = json!({
        "name": name, "priority": 50, "count": count, "limit": { "cpu": cpu, "ram": "1GiB" },
        "max_disrupted": u32::from(name != "fixed"), "run": { "command": ["serve"], "healthy_seconds": 0 },
    });
    cell.borgcfg(&["submit", &cell.file("job.yaml", &job.to_string())]).out();
}

fn until_it_says(cell: &Cell, words: &[&str], text: &str) {
    until(text, || cell.borgcfg(words).out.contains(text).then_some(()));
}

fn serve(cell: &Cell, user: &str, patience: &str) -> Command {
    let mut command = Command::new(program("optimizer"));
    command.args([
        "serve",
        "--cell",
        &cell.at,
        "--user",
        user,
        "--budget",
        "50steps",
        "--patience",
        patience,
    ]);
    command
}

/// Waits until the leader, whichever replica that is, leaves tasks to the optimiser.
fn until_optimised(addresses: &[String]) {
    let is_there =
        |at: &String| crate::cell::borgcfg(at, &["status"]).out.contains("the optimiser places");
    until("the optimiser is at work", || addresses.iter().any(is_there).then_some(()));
}

#[test]
fn the_optimiser_fills_a_machine_better_and_outlives_its_replica() {
    let mut cell = Cell::three().with_machines(1);
    let _optimizer = Process::start(&mut serve(&cell, "admin", "60s"));
    until_optimised(&cell.addresses);
    assert!(said(&mut serve(&cell, "bob", "60s")).err.contains("capability"));
    cell.borgcfg(&["machines", "drain", "m-0"]).out();
    submit(&cell, "half", 1, 17);
    submit(&cell, "whole", 1, 32);
    cell.masters[0].kill();
    until_optimised(&cell.addresses[1..]);
    cell.borgcfg(&["machines", "open", "m-0"]).out();
    until_it_says(
        &cell,
        &["why", "whole/0"],
        "the optimiser placed it there: the policy alone would have left",
    );
    until_it_says(&cell, &["events"], "whole/0 scheduled on m-0 by the optimiser");
}

#[test]
fn the_master_takes_over_from_a_killed_optimiser() {
    let cell = Cell::alone().with_machines(1);
    let mut optimizer = Process::start(&mut serve(&cell, "ann", "2s"));
    until_optimised(&cell.addresses);
    optimizer.kill();
    submit(&cell, "web", 1, 1);
    until_it_says(&cell, &["why", "web/0"], "the master's scheduler placed it");
    until_it_says(&cell, &["status"], "the optimiser is away");
}

#[test]
fn repack_frees_machines_one_task_at_a_time() {
    let cell = Cell::alone().with_machines(3);
    assert_eq!(cell.borgcfg(&["repack"]).code, Some(2));
    // Each machine gets one task beside a large one that ends.
    for (name, count, cpu) in [("large", 3, 22), ("fixed", 1, 10), ("web", 2, 10)] {
        submit(&cell, name, count, cpu);
        cell.borgcfg(&["wait", name, "--for", "running"]).out();
    }
    assert!(cell.borgcfg(&["repack", "--plan"]).out().starts_with("no machine can be freed"));
    cell.borgcfg(&["kill", "large"]).out();
    until_it_says(&cell, &["repack", "--plan"], "2 moves would free 2 machines");
    assert!(
        cell.borgcfg(&["repack", "--plan", "--max-moves", "1"])
            .out()
            .contains("1 move would free 1 machine")
    );
    until("the cell has the newest rules", || {
        (cell.borgcfg(&["scale", "web", "2"]).code == Some(0)).then_some(())
    });
    let done = cell.borgcfg(&["repack", "--apply"]).out();
    assert!(done.contains("made 2 of 2 moves, which freed 2 machines"), "{done}");
    let [fixed, moved] =
        ["fixed/0", "web/1"].map(|task| cell.borgcfg(&["why", task, "--json"]).json());
    assert_eq!((&moved["machine"], &moved["phase"]), (&fixed["machine"], &json!("running")));
    assert!(moved["text"].as_str().unwrap().contains("`borgcfg repack` placed it"));
}
