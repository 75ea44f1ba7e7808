//! Batch tasks that come back with a machine after their silence limit.

use std::collections::BTreeSet;

use borglet_agent::TaskEvent;
use cell::MachineId;
use cell::borglet::{ExitCause, Incarnation};
use cell::live::script::{ScriptRun, StepEndpoint};
use cell::live::view::{Filter, Paging, Question};
use cell::live::{ExtendedOp, JobEnd, Op, State};
use serde_json::{Value, json};

use crate::faults::{script, start};
use crate::local::Local;
use crate::long_work::{cut_off, incarnation, machine, new_cell, set_queue, wait_ms, wide};

fn is_alive(local: &Local, machine: MachineId, incarnation: Incarnation) -> bool {
    local.machines.all[machine.index()]
        .machine()
        .alive()
        .any(|task| task.incarnation == incarnation)
}

/// Returns a full cell under fair share, in which task 0 of `train` has been given up on its silent machine.
fn with_lost_task(run: Value) -> (Local, MachineId, Incarnation) {
    let mut local = Local::newest();
    set_queue(&mut local, "fair-share");
    start(&mut local, "train", wide(4, run));
    let (silent, first) = (machine(&local, "train"), incarnation(&local, "train").unwrap());
    cut_off(&mut local, silent, true);
    local.run_until(20_000, |local| local.count("train", "pending") == 1);
    (local, silent, first)
}

#[test]
fn a_copy_that_returns_before_its_replacement_starts_is_kept() {
    let (mut local, silent, first) = with_lost_task(json!({}));
    let read = State::from_bytes(&local.state().to_bytes()).unwrap();
    assert_eq!(read.hash(), local.state().hash());
    local.another_leads(2, 0);
    wait_ms(&mut local, 30_000);

    cut_off(&mut local, silent, false);
    wait_ms(&mut local, 10_000);
    assert_eq!(incarnation(&local, "train"), Some(first));
    assert!(is_alive(&local, silent, first));
    assert_eq!((local.count("train", "running"), local.job("train").disrupted()), (4, 0));

    // The owner pays once for the whole run, like for the three other tasks.
    let since = local.job("train").tasks[0].phase.place().unwrap().since;
    let core_ms = local.state().past_usage(local.now())["ann"].amounts()[0] / 1000.0;
    let expected = 16.0 * f64::from(u32::try_from(local.now().since_ms(since)).unwrap());
    assert!((core_ms / expected - 1.0).abs() < 0.001, "{core_ms} instead of {expected}");
}

#[test]
fn a_copy_that_has_ended_during_the_silence_counts() {
    let (mut local, silent, first) = with_lost_task(json!({}));
    let finish = borglet_agent::Input::Task(first, TaskEvent::Exited(ExitCause::Finished));
    let now_ms = local.now().0;
    local.machines.all[silent.index()].input(now_ms, finish, &|_| unreachable!("nothing starts"));
    cut_off(&mut local, silent, false);
    local.run_until(10_000, |local| local.count("train", "finished") == 1);
    assert_eq!(local.job("train").tasks[0].placed_count, 1);
}

#[test]
fn a_copy_is_stopped_if_it_was_replaced_restarted_updated_or_killed() {
    let first_task = || Some(BTreeSet::from([0]));
    let changes: [&dyn Fn(&mut Local); 4] = [
        &|local| {
            local.add_machine(0, "a");
            local.run_until(10_000, |local| local.count("train", "running") == 4);
        },
        &|local| {
            let restart =
                Op::Restart { job: "train".to_owned(), indexes: first_task(), leaves_data: false };
            local.ask(restart).unwrap();
        },
        &|local| _ = local.apply("train", wide(4, json!({ "command": ["other"] }))).unwrap(),
        &|local| {
            _ = local.ask(Op::Kill { job: "train".to_owned(), indexes: first_task() }).unwrap()
        },
    ];
    for (number, change) in changes.iter().enumerate() {
        let (mut local, silent, first) = with_lost_task(json!({}));
        change(&mut local);
        cut_off(&mut local, silent, false);
        local.run_until(10_000, |local| !is_alive(local, silent, first));
        assert_ne!(incarnation(&local, "train"), Some(first), "change {number}");
    }
}

/// Returns the placements of a job's tasks, after checking that their machines run them.
fn live_copies(local: &Local, job: &str) -> Vec<Incarnation> {
    let places = local.job(job).tasks.iter().filter_map(|task| task.phase.place());
    places
        .inspect(|place| assert!(is_alive(local, place.machine, place.incarnation), "{place:?}"))
        .map(|place| place.incarnation)
        .collect()
}

fn machine_of(local: &Local, job: &str, index: usize) -> MachineId {
    local.job(job).tasks[index].phase.place().unwrap().machine
}

/// Lets a machine be heard again, after checking that the state can be saved and read.
fn reconnect(local: &mut Local, silent: MachineId) {
    let read = State::from_bytes(&local.state().to_bytes()).unwrap();
    assert_eq!(read.hash(), local.state().hash());
    cut_off(local, silent, false);
    wait_ms(local, 20_000);
}

/// Returns a cell in which `train` has failed with its silent machine, because it must not run twice.
fn with_failed_job(prepare: impl FnOnce(&mut Local)) -> (Local, MachineId, Incarnation) {
    let mut local = Local::newest();
    start(&mut local, "train", wide(1, json!({ "at_most_once": true })));
    prepare(&mut local);
    let (silent, first) = (machine(&local, "train"), incarnation(&local, "train").unwrap());
    cut_off(&mut local, silent, true);
    assert_eq!(local.run_to_end("train", 20_000), JobEnd::Failed);
    (local, silent, first)
}

#[test]
fn a_job_that_runs_at_most_once_goes_on_when_its_machine_returns() {
    let (mut local, silent, first) = with_failed_job(|local| {
        local.apply("report", script(1, json!({ "start_after": ["train"] }))).unwrap();
    });
    wait_ms(&mut local, 120_000);
    reconnect(&mut local, silent);
    assert_eq!((live_copies(&local, "train"), local.job("train").ended), (vec![first], None));

    local.happens("train", 0..1, &TaskEvent::Exited(ExitCause::Finished));
    assert_eq!(local.run_to_end("train", 10_000), JobEnd::Finished);
    local.run_until(10_000, |local| local.count("report", "running") == 1);
}

#[test]
fn a_job_that_runs_at_most_once_does_not_start_again_if_its_machine_returns_empty() {
    let (mut local, silent, _) = with_failed_job(|_| {});
    let now_ms = local.now().0;
    local.machines.all[silent.index()].reboot(now_ms);
    reconnect(&mut local, silent);
    assert_eq!((local.count("train", "failed"), local.job("train").tasks[0].placed_count), (1, 1));
}

#[test]
fn a_machine_that_has_lost_its_records_does_not_start_a_task_a_second_time() {
    for silence_ms in [20_000, 400_000] {
        let mut local = new_cell();
        start(&mut local, "train", wide(1, json!({ "at_most_once": true })));
        let (silent, first) = (machine(&local, "train"), incarnation(&local, "train").unwrap());
        cut_off(&mut local, silent, true);
        wait_ms(&mut local, silence_ms);
        local.reinstall(silent);
        cut_off(&mut local, silent, false);
        for _ in 0..100 {
            local.tick(100);
            assert!(!is_alive(&local, silent, first));
        }
        assert_eq!(local.count("train", "failed"), 1);
        assert!(!local.state().machine_at(silent).is_down());
    }
}

#[test]
fn a_machine_that_was_removed_gets_no_old_task_when_it_joins_again() {
    let (mut local, silent, first) = with_failed_job(|_| {});
    let record = local.state().machine_at(silent);
    let machine = (cell::spec::MachineSpec::clone(&record.spec), record.address.clone());
    local.ask(Op::RemoveMachine { machine: machine.0.name.clone() }).unwrap();
    local.reinstall(silent);
    local.ask(Op::AddMachines { machines: vec![machine] }).unwrap();
    reconnect(&mut local, silent);
    assert!(!is_alive(&local, silent, first));
    assert_eq!(local.count("train", "failed"), 1);
}

#[test]
fn a_start_that_was_never_reported_is_not_repeated_for_a_job_that_runs_at_most_once() {
    let mut local = new_cell();
    local.machines.cut_off.fill(true);
    local.apply("train", wide(1, json!({ "at_most_once": true }))).unwrap();
    local.run_until(5_000, |local| incarnation(local, "train").is_some());
    wait_ms(&mut local, 20_000);
    local.reinstall(machine(&local, "train"));
    local.machines.cut_off.fill(false);
    assert_eq!(local.run_to_end("train", 10_000), JobEnd::Failed);
}

#[test]
fn a_failed_task_says_that_it_may_go_on_only_while_it_may() {
    let (mut local, _, _) = with_failed_job(|_| {});
    let says_so = |local: &Local| {
        local.state().task_status("train/0").unwrap().last_cause.unwrap().contains("may go on")
    };
    assert!(says_so(&local));
    start(&mut local, "retry", script(1, json!({})));
    assert!(!says_so(&local));
}

#[test]
fn a_failure_is_final_once_somebody_may_have_acted_on_it() {
    let stays_failed = |(mut local, silent, first): (Local, MachineId, Incarnation),
                        act: &dyn Fn(&mut Local)| {
        act(&mut local);
        reconnect(&mut local, silent);
        assert_eq!(local.run_to_end("train", 0), JobEnd::Failed);
        assert!(!is_alive(&local, silent, first));
    };
    stays_failed(with_failed_job(|_| {}), &|local| start(local, "retry", script(1, json!({}))));
    stays_failed(with_failed_job(|_| {}), &|local| {
        let kill = Op::Kill { job: "train".to_owned(), indexes: None };
        local.ask(kill.clone()).unwrap();
        assert!(local.ask(kill).is_err(), "now the job has ended for good");
    });
    let with_a_successor = with_failed_job(|local| {
        local.apply("clean", script(1, json!({ "start_after_end": ["train"] }))).unwrap();
    });
    stays_failed(with_a_successor, &|_| {});
}

#[test]
fn a_task_that_has_failed_with_its_machine_does_not_take_its_turn_or_quota_back() {
    let sweep = wide(2, json!({ "at_most_once": true, "max_running": 1, "wait_for_quota": true }));
    let mut paid = wide(5, json!({ "at_most_once": true, "wait_for_quota": true }));
    paid["priority"] = json!(100);
    for (job, running_count) in [(sweep, 1), (paid, 4)] {
        let mut local = Local::newest();
        local.add_machine(0, "a");
        local.apply("train", job).unwrap();
        local.run_until(10_000, |local| local.count("train", "running") == running_count);
        let silent = machine(&local, "train");
        cut_off(&mut local, silent, true);
        wait_ms(&mut local, 30_000);
        reconnect(&mut local, silent);
        assert_eq!(
            ["failed", "running"].map(|phase| local.count("train", phase)),
            [1, running_count]
        );
    }
}

#[test]
fn a_task_in_an_alloc_comes_back_with_the_alloc() {
    let mut local = Local::newest();
    set_queue(&mut local, "fair-share");
    let set = json!({ "name": "set", "user": "ann", "priority": 50, "count": 4, "limit": { "cpu": 4, "ram": 1024 } });
    let spec = serde_json::from_value(set).unwrap();
    local.ask(Op::Submit { spec, is_alloc_set: true }).unwrap();
    let inside = |mut job: Value| {
        job["alloc_set"] = json!("set");
        job["limit"] = json!({ "cpu": 1, "ram": 256 });
        job["different_machines"] = json!(true);
        job
    };
    start(&mut local, "train", inside(script(4, json!({}))));
    start(
        &mut local,
        "web",
        inside(json!({ "priority": 50, "count": 4, "run": { "restart": "always" } })),
    );
    let (silent, before) = (machine(&local, "train"), live_copies(&local, "train"));
    cut_off(&mut local, silent, true);
    local.run_until(20_000, |local| local.count("train", "pending") == 1);

    reconnect(&mut local, silent);
    assert_eq!(live_copies(&local, "train"), before);
    assert_eq!([local.count("set", "running"), live_copies(&local, "web").len()], [4, 4]);
}

/// Returns a cell in which a gang has all four machines, and the last of them is silent.
fn with_silent_gang(run: Value) -> (Local, MachineId, Vec<Incarnation>) {
    let mut local = Local::newest();
    let mut gang = wide(4, run);
    gang["run"]["gang"] = json!(true);
    start(&mut local, "train", gang);
    let (silent, before) = (machine_of(&local, "train", 3), live_copies(&local, "train"));
    cut_off(&mut local, silent, true);
    wait_ms(&mut local, 60_000);
    (local, silent, before)
}

#[test]
fn a_gang_that_could_not_start_again_waits_for_its_machine() {
    let (mut local, silent, before) = with_silent_gang(json!({}));
    let mut too_large = script(1, json!({}));
    too_large["limit"] = json!({ "cpu": 5, "ram": 256 });
    local.apply("too-large", too_large).unwrap();
    wait_ms(&mut local, 10_000);
    reconnect(&mut local, silent);
    assert_eq!(live_copies(&local, "train"), before);
}

#[test]
fn a_gang_stops_waiting_for_a_spare_machine_another_job_or_a_drain() {
    let changes: [fn(&mut Local, MachineId); 3] = [
        |local, _| local.add_machine(0, "a"),
        |local, _| _ = local.apply("other", wide(1, json!({}))).unwrap(),
        |local, silent| _ = local.ask(Op::Drain { machine: format!("m{}", silent.0) }).unwrap(),
    ];
    for change in changes {
        let (mut local, silent, before) = with_silent_gang(json!({}));
        change(&mut local, silent);
        local.run_until(10_000, |local| incarnation(local, "train") != Some(before[0]));
        reconnect(&mut local, silent);
        assert!(!is_alive(&local, silent, before[3]), "its peers are gone");
    }
}

#[test]
fn a_gang_preempts_lower_priorities_instead_of_waiting() {
    let mut local = Local::newest();
    start(&mut local, "train", wide(3, json!({ "gang": true })));
    let mut filler = wide(1, json!({}));
    filler["priority"] = json!(0);
    start(&mut local, "filler", filler);
    let (silent, spare) = (machine(&local, "train"), machine(&local, "filler"));
    cut_off(&mut local, silent, true);
    local.run_until(60_000, |local| {
        local.count("filler", "pending") == 1 && local.count("train", "running") == 3
    });
    assert!((0..3).any(|index| machine_of(&local, "train", index) == spare));
}

#[test]
fn an_elastic_gang_takes_its_task_back() {
    let (mut local, silent, before) = with_silent_gang(json!({ "gang_min": 2 }));
    assert_eq!(local.count("train", "pending"), 1);
    reconnect(&mut local, silent);
    assert_eq!(live_copies(&local, "train"), before);
}

#[test]
fn a_task_that_fails_because_its_peer_is_silent_does_not_fail_the_gang() {
    let (mut local, silent, _) = with_silent_gang(json!({}));
    local.happens("train", 0..1, &TaskEvent::Exited(ExitCause::Failed { code: 1 }));
    local.run_until(20_000, |local| local.count("train", "pending") == 4);
    assert_eq!(local.last_run("train/0").caused_by, "cell");

    reconnect(&mut local, silent);
    assert_eq!(live_copies(&local, "train").len(), 4);
    local.happens("train", 0..1, &TaskEvent::Exited(ExitCause::Failed { code: 1 }));
    assert_eq!(local.run_to_end("train", 20_000), JobEnd::Failed);
}

/// Lets a task fail on a machine that is cut off.
fn fail_unheard(local: &mut Local, silent: MachineId, incarnation: Incarnation) {
    let exit = TaskEvent::Exited(ExitCause::Failed { code: 1 });
    let now_ms = local.now().0;
    let input = borglet_agent::Input::Task(incarnation, exit);
    local.machines.all[silent.index()].input(now_ms, input, &|_| unreachable!("nothing starts"));
}

#[test]
fn a_task_that_fails_on_the_silent_side_does_not_fail_the_gang() {
    for run in [json!({}), json!({ "gang_min": 2 })] {
        let (mut local, silent, before) = with_silent_gang(run);
        fail_unheard(&mut local, silent, before[3]);
        reconnect(&mut local, silent);
        assert_eq!(live_copies(&local, "train").len(), 4);
    }
}

#[test]
fn a_failure_counts_in_a_gang_that_is_wholly_on_the_silent_machine() {
    let mut local = Local::newest();
    for other in 1..4 {
        local.ask(Op::Drain { machine: format!("m{other}") }).unwrap();
    }
    start(&mut local, "train", script(2, json!({ "gang": true })));
    let (silent, first) = (machine(&local, "train"), incarnation(&local, "train").unwrap());
    cut_off(&mut local, silent, true);
    local.run_until(20_000, |local| local.count("train", "pending") == 2);
    fail_unheard(&mut local, silent, first);
    reconnect(&mut local, silent);
    assert_eq!(local.run_to_end("train", 20_000), JobEnd::Failed);
}

#[test]
fn a_gang_that_passed_its_limit_during_a_cut_fails_although_its_machines_return_one_by_one() {
    let mut local = new_cell();
    start(&mut local, "train", wide(2, json!({ "gang": true, "time_limit_seconds": 30 })));
    let [first, second] = [0, 1].map(|index| machine_of(&local, "train", index));
    cut_off(&mut local, first, true);
    cut_off(&mut local, second, true);
    wait_ms(&mut local, 60_000);
    cut_off(&mut local, first, false);
    wait_ms(&mut local, 6_000);
    cut_off(&mut local, second, false);
    assert_eq!(local.run_to_end("train", 20_000), JobEnd::Failed);
    assert_eq!(local.job("train").tasks[0].placed_count, 1);
}

#[test]
fn a_gang_that_waits_until_its_time_limit_starts_again() {
    let (mut local, silent, _) = with_silent_gang(json!({ "time_limit_seconds": 90 }));
    wait_ms(&mut local, 60_000);
    assert_eq!(local.count("train", "pending"), 4);
    reconnect(&mut local, silent);
    assert_eq!(live_copies(&local, "train").len(), 4);
    assert_eq!(local.run_to_end("train", 100_000), JobEnd::Failed);
}

#[test]
fn a_failure_counts_in_a_gang_that_can_do_without_its_silent_task() {
    let mut local = new_cell();
    start(&mut local, "train", wide(4, json!({ "gang": true, "gang_min": 2 })));
    let silent = machine_of(&local, "train", 3);
    cut_off(&mut local, silent, true);
    wait_ms(&mut local, 20_000);
    local.happens("train", 2..3, &TaskEvent::Exited(ExitCause::Failed { code: 3 }));
    wait_ms(&mut local, 10_000);
    assert_eq!(["failed", "running"].map(|phase| local.count("train", phase)), [1, 3]);
}

#[test]
fn a_script_on_two_silent_machines_goes_on_when_they_return_one_after_the_other() {
    for at_most_once in [false, true] {
        let mut local = Local::newest();
        (0..4).for_each(|_| local.add_machine(0, "a"));
        let spec = json!({ "runs_on": "first", "process_count": 2, "output": "%j" });
        let run = json!({ "gang": true, "at_most_once": at_most_once, "working_directory": "/work", "script": spec });
        start(&mut local, "train", wide(2, run));
        local.apply("others", wide(9, json!({}))).unwrap();
        let before = live_copies(&local, "train");
        let task = local.state().key(local.state().task_named("train/0").unwrap());
        let endpoint = StepEndpoint { port: 4000, key: "k".repeat(43) };
        let offer =
            ExtendedOp::OfferSteps(ScriptRun { task, incarnation: before[0] }, endpoint.clone());
        local.ask(offer.into()).unwrap();

        let [first, second] = [0, 1].map(|index| machine_of(&local, "train", index));
        cut_off(&mut local, first, true);
        cut_off(&mut local, second, true);
        wait_ms(&mut local, 60_000);
        assert_eq!(local.count("train", "running"), 0);
        cut_off(&mut local, second, false);
        wait_ms(&mut local, 5_000);
        reconnect(&mut local, first);
        assert_eq!(live_copies(&local, "train"), before, "at_most_once: {at_most_once}");
        let state = local.state();
        let question = Question::Tasks(Filter::default(), Paging { limit: 100, after: None });
        let tasks = state.extend_answer(&state.answer(&question).unwrap()).tasks;
        assert_eq!(tasks["train/0"].step_endpoint, Some(endpoint));
    }
}

#[test]
fn after_a_long_cut_of_many_machines_the_last_ones_keep_their_tasks_too() {
    let mut local = new_cell();
    start(&mut local, "train", wide(2, json!({})));
    let before = live_copies(&local, "train");
    let [first, second] = [0, 1].map(|index| machine_of(&local, "train", index));
    cut_off(&mut local, first, true);
    cut_off(&mut local, second, true);
    wait_ms(&mut local, 400_000);
    cut_off(&mut local, first, false);
    wait_ms(&mut local, 5_000);
    assert_eq!(live_copies(&local, "train"), before);

    // A machine that stays silent is not waited for much longer.
    local.run_until(15_000, |local| local.state().machine_at(second).tasks().is_empty());
}
