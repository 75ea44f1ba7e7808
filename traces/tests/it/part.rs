//! Parts of the bundled traces.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, Host, TaskState};
use traces::load;
use traces_model::doctor::ReadOptions;
use traces_model::history::{Arrival, History, HistoryOptions, Life, What};

fn part(source: &str) -> Cell {
    load(source, ReadOptions::default()).unwrap().cell
}

#[test]
fn a_part_has_its_machines_and_what_runs_there() {
    let whole = part("google-2011-t0");
    let cell = part("part:500:google-2011-t0");
    assert_eq!(cell.machines.len(), 500);
    let running = |cell: &Cell, machine: &str| -> Vec<String> {
        let is_there = |state| match state {
            TaskState::Running { on: Some(Host::Machine(id)) } => cell.machine(id).name == machine,
            TaskState::Pending | TaskState::Running { .. } => false,
        };
        let tasks = cell.tasks().filter(|(_, _, task)| is_there(task.state));
        tasks.map(|(id, ..)| cell.task_name(id)).collect()
    };
    for machine in cell.machines.iter().step_by(100) {
        assert_eq!(running(&cell, &machine.name), running(&whole, &machine.name));
    }
    // 4 % of the machines, so about 4 % of the tasks.
    let share = cell.tasks().count() as f64 / whole.tasks().count() as f64;
    assert!((0.035..0.045).contains(&share), "{share}");
    assert_eq!(part("part:500,seed=0:google-2011-t0"), cell);
    assert_ne!(part("part:500,seed=1:google-2011-t0"), cell);
    assert_eq!(part("part:12477:google-2011-t0"), whole);
}

#[test]
fn a_part_over_time_has_its_share_of_the_work() {
    let until_us = 3_600_000_000;
    let read = |source: &str| {
        let of = HistoryOptions { until_us, ..HistoryOptions::default() };
        traces::history(source, ReadOptions::default(), of).unwrap()
    };
    let whole = read("google-2011-4h");
    let part = read("part:1200:google-2011-4h");
    assert!(part.lives.len() == part.cell.tasks().count() && part.cell.machines.len() >= 1200);
    // A machine whose capacity changes has several records.
    let machines: BTreeSet<_> = part.cell.machines.iter().map(|machine| &machine.name).collect();
    assert_eq!(machines.len(), 1200);
    let names = |history: &History| -> BTreeMap<String, Life> {
        history
            .ids()
            .iter()
            .map(|&id| history.cell.task_name(id))
            .zip(history.lives.clone())
            .collect()
    };
    let submitted = |history: &History| {
        history.outside.iter().filter(|it| matches!(it.what, What::Submit(_))).count() as f64
    };
    let share = submitted(&part) / submitted(&whole);
    assert!((0.08..0.12).contains(&share), "{share}");
    // Everyone keeps their own acts.
    let all = names(&whole);
    for (name, life) in names(&part) {
        assert_eq!(life.acts, all[&name].acts, "{name}");
        assert!(!matches!(life.arrival, Arrival::FromParent { .. }), "{name}");
    }
    for outside in &part.outside {
        if let What::Submit(task) = outside.what {
            assert_eq!(part.lives[task as usize].arrival, Arrival::FromOutside);
        }
    }
}

#[test]
fn wrong_parts_are_refused() {
    let check = |source: &str, part: &str| {
        let error = load(source, ReadOptions::default()).unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
    };
    check("part:google-2011-t0", "part:N:TRACE");
    check("part:0:google-2011-t0", "1..=12477");
    check("part:12478:google-2011-t0", "1..=12477");
    check("part:9,seed=x:google-2011-t0", "seed=S");
    check("part:9:nowhere", "nowhere");
}
