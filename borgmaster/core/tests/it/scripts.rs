//! Batch scripts in the cell's state: their nodes, their numbers, requeueing, and the jobs that follow them.

use borglet_agent::TaskEvent;
use cell::borglet::ExitCause;
use cell::live::script::ScriptRun;
use cell::live::{ExtendedOp, JobEnd, Op, Outcome, RULES_NEWEST, Settings};
use serde_json::{Value, json};

use crate::local::Local;

/// Returns a cell in which the script `job` runs with two tasks. `run` has further fields of the job.
fn running_script(array_size: Option<u32>, mut run: Value) -> Local {
    let mut local = Local::newest();
    local.add_machine(0, "a");
    local.add_machine(0, "a");
    run["restart"] = json!("never");
    run["working_directory"] = json!("/work");
    run["gang"] = json!(array_size.is_none());
    run["script"] =
        json!({ "runs_on": "first", "process_count": 2, "array_size": array_size, "output": "%j" });
    local.apply("job", json!({ "count": 2, "different_machines": true, "run": run })).unwrap();
    local.run_until(20_000, |local| local.count("job", "running") == 2);
    local
}

fn variable(local: &Local, task: &str, name: &str) -> Option<String> {
    let script = local.job("job").spec.run.extended().script.unwrap();
    let variables =
        local.state().script_variables(local.state().task_named(task).unwrap(), &script);
    variables.into_iter().find(|(known, _)| *known == name).map(|(_, value)| value)
}

fn first_run(local: &Local) -> ScriptRun {
    let id = local.state().task_named("job/0").unwrap();
    ScriptRun {
        task: local.state().key(id),
        incarnation: local.state().record(id).phase.place().unwrap().incarnation,
    }
}

fn reach_time_limit(local: &mut Local) {
    while local.count("job", "stopping") == 0 {
        assert!(local.job("job").ended.is_none());
        local.tick(20);
    }
}

fn requeue(local: &mut Local) -> Outcome {
    local.ask(ExtendedOp::Requeue(first_run(local)).into())
}

#[test]
fn the_other_nodes_end_as_the_script_does() {
    for (exit, end, phase) in [
        (ExitCause::Finished, JobEnd::Finished, "finished"),
        (ExitCause::Failed { code: 3 }, JobEnd::Failed, "killed"),
    ] {
        let mut local = running_script(None, json!({}));
        local.happens("job", 0..1, &TaskEvent::Exited(exit));
        assert_eq!(local.run_to_end("job", 30_000), end);
        assert_eq!(local.job("job").tasks[1].phase.name(), phase);
    }
}

#[test]
fn the_tasks_of_an_array_have_numbers_that_no_other_job_gets() {
    let mut local = running_script(Some(2), json!({}));
    local.apply("next", json!({})).unwrap();
    local.ask(Op::Scale { job: "job".to_owned(), count: 3, why: String::new() }).unwrap();
    let number = |task| variable(&local, task, "SLURM_JOB_ID").unwrap().parse::<u64>().unwrap();
    let numbers = [
        local.job("job").uid,
        number("job/0"),
        number("job/1"),
        local.job("next").uid,
        number("job/2"),
    ];
    assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
}

#[test]
fn a_script_requeues_all_of_its_nodes_once_even_at_its_time_limit() {
    for is_at_limit in [false, true] {
        let mut local = running_script(None, json!({ "time_limit_seconds": 30 }));
        assert_eq!(variable(&local, "job/0", "SLURM_RESTART_COUNT"), None);
        if is_at_limit {
            reach_time_limit(&mut local);
        }
        let earlier = first_run(&local);
        requeue(&mut local).unwrap();
        local.run_until(30_000, |local| local.count("job", "running") == 2);
        assert_eq!(variable(&local, "job/1", "SLURM_RESTART_COUNT").as_deref(), Some("1"));
        assert!(local.job("job").tasks.iter().all(|task| task.placed_count == 2));
        assert_eq!(local.state().script_task(earlier), None);
        local.ask(ExtendedOp::Requeue(earlier).into()).unwrap_err();
    }
}

#[test]
fn requeueing_undoes_neither_a_kill_nor_at_most_once() {
    for indexes in [None, Some([0].into()), Some([1].into())] {
        let mut local = running_script(None, json!({}));
        local.ask(Op::Kill { job: "job".to_owned(), indexes }).unwrap();
        assert!(requeue(&mut local).unwrap_err().to_string().contains("was killed"));
        assert_eq!(local.run_to_end("job", 30_000), JobEnd::Killed);
    }
    for index in [0, 1] {
        let mut local = running_script(None, json!({ "time_limit_seconds": 30 }));
        reach_time_limit(&mut local);
        local.ask(Op::Kill { job: "job".to_owned(), indexes: Some([index].into()) }).unwrap();
        assert!(requeue(&mut local).unwrap_err().to_string().contains("was killed"));
    }
    let mut local = running_script(None, json!({ "at_most_once": true }));
    assert!(requeue(&mut local).unwrap_err().to_string().contains("--no-requeue"));
}

#[test]
fn a_killed_task_holds_the_next_job_back_but_a_task_that_was_scaled_away_does_not() {
    let kill = || Op::Kill { job: "parts".to_owned(), indexes: Some([1].into()) };
    let shrink = Op::Scale { job: "parts".to_owned(), count: 1, why: String::new() };
    for (rules, op, end) in [
        (4, kill(), JobEnd::Finished),
        (RULES_NEWEST, kill(), JobEnd::Killed),
        (RULES_NEWEST, shrink, JobEnd::Finished),
    ] {
        let mut local =
            Local::new(4, Settings { admins: vec!["ann".to_owned()], ..Settings::default() });
        local.own(Op::Adopt { rules });
        local.apply("parts", json!({ "count": 2 })).unwrap();
        local.apply("merge", json!({ "run": { "start_after": ["parts"] } })).unwrap();
        local.run_until(10_000, |local| local.count("parts", "running") == 2);
        local.ask(op).unwrap();
        local.happens("parts", 0..1, &TaskEvent::Exited(ExitCause::Finished));
        assert_eq!(local.run_to_end("parts", 30_000), end);
        assert_eq!(local.job("merge").waits_for.is_empty(), end == JobEnd::Finished);
    }
}
