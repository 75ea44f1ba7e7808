//! The optimiser in a live cell, and `repack`.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::cell::{Cell, program};
use crate::process::{Process, said, until};

fn submit(cell: &Cell, name: &str, count: u32, cpu: u32) {
    submit_job(cell, &job(name, count, cpu));
}

fn job(name: &str, count: u32, cpu: u32) -> Value {
    json!({
        "name": name, "priority": 50, "count": count, "limit": { "cpu": cpu, "ram": "1GiB" },
        "max_disrupted": u32::from(name != "fixed"), "run": { "command": ["serve"], "healthy_seconds": 0 },
    })
}

fn submit_job(cell: &Cell, job: &Value) {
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

/// Waits until the leader, whichever replica that is, leaves tasks to the optimizer.
fn until_optimised(addresses: &[String]) {
    let is_there =
        |at: &String| crate::cell::borgcfg(at, &["status"]).out.contains("the optimizer places");
    until("the optimizer is at work", || addresses.iter().any(is_there).then_some(()));
}

#[test]
fn the_optimiser_fills_a_machine_better() {
    // The cell has one replica, because a new leader places tasks itself until it hears of the optimizer.
    let cell = Cell::alone().with_machines(1);
    let _optimizer = Process::start(&mut serve(&cell, "ann", "60s"));
    until_optimised(&cell.addresses);
    assert!(said(&mut serve(&cell, "bob", "60s")).err.contains("capability"));
    cell.borgcfg(&["machines", "drain", "m-0"]).out();
    submit(&cell, "half", 1, 17);
    submit(&cell, "whole", 1, 32);
    cell.borgcfg(&["machines", "open", "m-0"]).out();
    until_it_says(
        &cell,
        &["why", "whole/0"],
        "the optimizer placed it there: the policy alone would have left",
    );
    until_it_says(&cell, &["events"], "whole/0 scheduled on m-0 by the optimizer");
}

#[test]
fn the_optimiser_outlives_its_replica() {
    let mut cell = Cell::three().with_machines(1);
    let _optimizer = Process::start(&mut serve(&cell, "admin", "2s"));
    until_optimised(&cell.addresses);
    cell.masters[0].kill();
    // The master places tasks until the optimizer follows another replica.
    let mut names = (0..).map(|number| format!("web-{number}"));
    until("the optimizer places a task again", || {
        let name = names.next()?;
        submit(&cell, &name, 1, 1);
        cell.borgcfg(&["wait", &name, "--for", "running"]).out();
        let why = cell.borgcfg(&["why", &format!("{name}/0")]).out();
        cell.borgcfg(&["kill", &name]).out();
        why.contains("the optimizer placed it").then_some(())
    });
}

#[test]
fn the_master_takes_over_from_a_killed_optimiser() {
    let cell = Cell::alone().with_machines(1);
    let mut optimizer = Process::start(&mut serve(&cell, "ann", "2s"));
    until_optimised(&cell.addresses);
    optimizer.kill();
    submit(&cell, "web", 1, 1);
    until_it_says(&cell, &["why", "web/0"], "the master's scheduler placed it");
    until_it_says(&cell, &["status"], "the optimizer is away");
}

#[test]
fn repack_prints_its_plan_as_csv_in_which_names_stay_text() {
    let cell = Cell::alone().with_machines(2);
    for (name, count, cpu) in [("large", 2, 22), ("fixed", 1, 10), ("=a,b", 1, 10)] {
        submit(&cell, name, count, cpu);
        cell.borgcfg(&["wait", name, "--for", "running"]).out();
    }
    let plan = ["repack", "--plan", "--csv"];
    let none = cell.borgcfg(&plan);
    assert_eq!((none.code, &*none.out), (Some(0), "task,from,to\n"));
    assert!(none.err.contains("no machine can be freed"), "{}", none.err);
    cell.borgcfg(&["kill", "large"]).out();
    let [from, to] = ["=a,b/0", "fixed/0"].map(|task| {
        cell.borgcfg(&["why", task, "--json"]).json()["machine"].as_str().unwrap().to_owned()
    });
    until_it_says(&cell, &plan, &format!("task,from,to\n\"'=a,b/0\",{from},{to}\n"));
    for words in [&["repack", "--apply", "--csv"][..], &["repack", "--plan", "--csv", "--json"]] {
        assert_eq!(cell.borgcfg(words).code, Some(2));
    }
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
    let machine = |task| {
        cell.borgcfg(&["why", task, "--json"]).json()["machine"].as_str().unwrap().to_owned()
    };
    let empty = |name: &str| cell.borgcfg(&["repack", "--plan", "--empty", name]);
    let of_one = empty(&machine("web/1")).out();
    assert!(of_one.contains("web/1 from") && of_one.contains("1 move would free"), "{of_one}");
    assert!(empty(&machine("fixed/0")).failure(1).contains("disruption limits"));
    assert!(empty("none").failure(2).contains("no machine is called"));
    let done = cell.borgcfg(&["repack", "--apply"]).out();
    assert!(done.contains("made 2 of 2 moves, which freed 2 machines"), "{done}");
    let [fixed, moved] =
        ["fixed/0", "web/1"].map(|task| cell.borgcfg(&["why", task, "--json"]).json());
    assert_eq!((&moved["machine"], &moved["phase"]), (&fixed["machine"], &json!("running")));
    assert!(moved["text"].as_str().unwrap().contains("`borgcfg repack` placed it"));
    // 30 of 32 cores are above the load, and 20 are not.
    let relieve = ["repack", "--plan", "--free", "overload", "--max-load", "0.7"];
    until_it_says(&cell, &relieve, "1 move would free 1 machine from overload");
}

#[test]
fn migration_makes_room_once_an_operator_turns_it_on() {
    let cell = Cell::alone().with_machines(2);
    // Each machine gets one task beside a large one that ends.
    for (name, cpu) in [("large", 22), ("web", 10)] {
        submit(&cell, name, 2, cpu);
        cell.borgcfg(&["wait", name, "--for", "running"]).out();
    }
    cell.borgcfg(&["kill", "large"]).out();
    submit(&cell, "whole", 1, 30);
    cell.borgcfg(&["settings", "migration_moves_per_hour=5"]).out();
    let said = cell.borgcfg(&["settings", "migration_moves_per_hour=many"]).failure(2);
    assert!(said.contains("migration_moves_per_hour"), "{said}");
    assert_eq!(cell.borgcfg(&["settings", "--json"]).json()["migration_moves_per_hour"], 5);
    until_it_says(&cell, &["status"], "migration has moved 1 task so that 1 could start");
    cell.borgcfg(&["wait", "whole", "--for", "running"]).out();
    assert!(cell.borgcfg(&["status", "--json"]).json()["migration"]["lost_ms"].as_u64() > Some(0));
}

#[test]
fn repack_mixes_tasks_that_strand_each_other_s_resources() {
    let cell = Cell::alone().with_machines(2);
    // Job `cpu` uses up the CPU of m-0, and job `ram` most of the RAM of m-1.
    cell.borgcfg(&["machines", "drain", "m-1"]).out();
    submit(&cell, "cpu", 2, 16);
    cell.borgcfg(&["wait", "cpu", "--for", "running"]).out();
    cell.borgcfg(&["machines", "open", "m-1"]).out();
    let mut ram = job("ram", 2, 1);
    ram["limit"]["ram"] = json!("60GiB");
    submit_job(&cell, &ram);
    cell.borgcfg(&["wait", "ram", "--for", "running"]).out();
    // Stranded before: 126/128 and 30/32 - 8/128. After: twice 67/128 - 15/32.
    let done = cell.borgcfg(&["repack", "--apply", "--free", "stranded"]).out();
    let expected = "made 2 of 2 moves, which freed stranded resources worth 1.75 machines";
    assert!(done.contains(expected), "{done}");
    let machine = |task: &str| cell.borgcfg(&["why", task, "--json"]).json()["machine"].clone();
    assert_ne!(machine("cpu/0"), machine("cpu/1"));
    assert_ne!(machine("ram/0"), machine("ram/1"));
}

#[test]
fn repack_fails_if_the_master_refuses_a_move() {
    let cell = Cell::alone().with_machines(3);
    // The first moved task would take an hour to count as well, so `repack` waits until the test kills it.
    for (name, count, cpu) in [("large", 3, 22), ("fixed", 1, 10), ("a", 1, 10), ("b", 1, 10)] {
        let mut job = job(name, count, cpu);
        job["run"]["healthy_seconds"] = json!(3_600);
        submit_job(&cell, &job);
        cell.borgcfg(&["wait", name, "--for", "running"]).out();
    }
    cell.borgcfg(&["kill", "large"]).out();
    until_it_says(&cell, &["repack", "--plan"], "2 moves would free 2 machines");
    let mut command = crate::cell::command(&cell.at, &["repack", "--apply"]);
    let mut repack = Process::start(command.stdout(Stdio::piped()));
    let mut lines = BufReader::new(repack.child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let first = lines.next().unwrap();
    let (moved, to) = (first.split_once('/').unwrap().0, first.rsplit_once(" to ").unwrap().1);
    cell.borgcfg(&["machines", "drain", to]).out();
    cell.borgcfg(&["kill", moved]).out();
    let rest = lines.collect::<Vec<_>>().join("\n");
    assert!(rest.contains("does not move") && rest.contains("of 2 moves"), "{rest}");
    assert_eq!(repack.child.wait().unwrap().code(), Some(1));
}
