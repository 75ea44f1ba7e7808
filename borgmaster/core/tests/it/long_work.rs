//! Batch work outlasts silences, cordons and sick machines, and can be given more time.

use borglet_agent::TaskEvent;
use cell::MachineId;
use cell::borglet::{ExitCause, Incarnation};
use cell::live::{ExtendedOp, JobEnd, Op, Outcome, Settings, State};
use cell::queue::QueueSettings;
use serde_json::{Value, json};

use crate::faults::{script, start};
use crate::life::restore;
use crate::local::Local;

pub(crate) fn new_cell() -> Local {
    let mut local = Local::newest();
    local.own(ExtendedOp::UseNewDefaults.into());
    local
}

fn set(local: &mut Local, name: &str, value: Value) -> Outcome {
    local.ask(ExtendedOp::Set([(name.to_owned(), value)].into()).into())
}

fn set_silence(local: &mut Local, silent_after_ms: u64) {
    let settings = Settings { silent_after_ms, ..local.state().settings().clone() };
    local.ask(Op::Configure(settings)).unwrap();
}

pub(crate) fn set_queue(local: &mut Local, discipline: &str) {
    let mut settings = QueueSettings::default();
    settings.discipline = Some(discipline.to_owned());
    local.ask(Op::ConfigureQueue(settings)).unwrap();
}

fn batch_silence_ms(local: &Local) -> Value {
    local.state().extended_status().settings["batch_silent_after_ms"].clone()
}

/// Returns a job whose tasks each fill a machine.
pub(crate) fn wide(count: u32, run: Value) -> Value {
    let mut job = script(count, run);
    job["limit"] = json!({ "cpu": 4, "ram": 256 });
    job
}

pub(crate) fn machine(local: &Local, job: &str) -> MachineId {
    local.job(job).tasks[0].phase.place().unwrap().machine
}

pub(crate) fn incarnation(local: &Local, job: &str) -> Option<Incarnation> {
    local.job(job).tasks[0].phase.place().map(|place| place.incarnation)
}

pub(crate) fn cut_off(local: &mut Local, machine: MachineId, is_cut_off: bool) {
    local.machines.cut_off[machine.index()] = is_cut_off;
}

pub(crate) fn wait_ms(local: &mut Local, ms: u64) {
    (0..ms / 500).for_each(|_| local.tick(500));
    assert_eq!(local.state().faults(), []);
}

/// Returns the whole seconds of silence after which the task of a job leaves its machine.
fn seconds_until_lost(
    mut local: Local,
    job: Value,
    meanwhile: impl FnOnce(&mut Local, MachineId),
) -> u64 {
    start(&mut local, "job", job);
    let (first, silent, began) = (incarnation(&local, "job"), machine(&local, "job"), local.now());
    cut_off(&mut local, silent, true);
    wait_ms(&mut local, 5_000);
    meanwhile(&mut local, silent);
    local.run_until(400_000, |local| incarnation(local, "job") != first);
    local.now().since_ms(began) / 1000
}

#[test]
fn a_new_cell_waits_five_minutes_for_a_batch_task_and_seconds_for_a_service() {
    let lost_after = |local, job| seconds_until_lost(local, job, |_, _| {});
    let batch = || script(1, json!({}));
    let is_soon = |seconds: u64| (10..=13).contains(&seconds);
    assert!((300..=303).contains(&lost_after(new_cell(), batch())));
    assert!(is_soon(lost_after(new_cell(), json!({ "run": { "restart": "always" } }))));
    assert!(is_soon(lost_after(new_cell(), json!({ "container": { "ports": { "web": 0 } } }))));
    assert!(is_soon(lost_after(Local::newest(), batch())), "an upgraded cell keeps its behaviour");

    let stops_itself =
        script(1, json!({ "stop_after_disconnect_seconds": 30, "grace_seconds": 10 }));
    assert!((40..=43).contains(&lost_after(new_cell(), stops_itself)));
    let drain = |local: &mut Local, silent: MachineId| {
        local.ask(Op::Drain { machine: format!("m{}", silent.0) }).unwrap();
    };
    assert!(is_soon(seconds_until_lost(new_cell(), batch(), drain)));

    let jump_ahead = |local: &mut Local, _| {
        wait_ms(local, 15_000);
        local.another_leads(2, 3_600_000);
    };
    assert!(seconds_until_lost(new_cell(), batch(), jump_ahead) >= 300);
}

#[test]
fn the_general_silence_governs_batch_tasks_unless_their_own_is_set() {
    let mut local = new_cell();
    assert_eq!(batch_silence_ms(&local), 300_000);
    set_silence(&mut local, 20_000);
    assert_eq!(batch_silence_ms(&local), 20_000);
    set_silence(&mut local, 10_000);
    assert_eq!(batch_silence_ms(&local), 10_000);
    set(&mut local, "batch_silent_after_ms", json!(60_000)).unwrap();
    set_silence(&mut local, 20_000);
    assert_eq!(batch_silence_ms(&local), 60_000);
    assert!((60..=63).contains(&seconds_until_lost(local, script(1, json!({})), |_, _| {})));

    let mut older = crate::faults::under_rules_4();
    older.own(Op::Adopt { rules: 5 });
    assert!(set(&mut older, "batch_silent_after_ms", json!(60_000)).is_err());
}

fn cordon(local: &mut Local, machine: MachineId, deadline_in_ms: Option<u64>) {
    local
        .ask(ExtendedOp::Cordon { machine: format!("m{}", machine.0), deadline_in_ms }.into())
        .unwrap();
}

/// Returns a cell in which a batch task with a limit of ten minutes and a service run on the machine with the most room.
fn with_shared_machine() -> (Local, MachineId) {
    let mut local = new_cell();
    (1..4).for_each(|other| cordon(&mut local, MachineId(other), None));
    start(&mut local, "train", script(1, json!({ "time_limit_seconds": 600, "grace_seconds": 5 })));
    start(&mut local, "web", json!({ "run": { "restart": "always" } }));
    for other in 1..4 {
        local.ask(Op::Repair { machine: format!("m{other}") }).unwrap();
    }
    (local, MachineId(0))
}

fn empty_in_seconds(local: &Local, machine: MachineId) -> Option<u64> {
    let empty_at = local.state().cordon_status(machine).unwrap().empty_at?;
    Some(empty_at.since_ms(local.now()).div_ceil(1000))
}

#[test]
fn a_cordon_keeps_new_tasks_away_and_lets_all_others_run_also_after_a_restore() {
    let (mut local, shared) = with_shared_machine();
    let before = ["train", "web"].map(|job| incarnation(&local, job));
    cordon(&mut local, shared, None);
    assert_eq!(empty_in_seconds(&local, shared), None, "the service has no end");

    let saved = local.state().to_bytes();
    local.ask(Op::Repair { machine: "m0".to_owned() }).unwrap();
    restore(&mut local, &saved);
    local.apply("sweep", script(30, json!({}))).unwrap();
    wait_ms(&mut local, 60_000);
    assert_eq!(["train", "web"].map(|job| incarnation(&local, job)), before);
    assert_eq!(local.state().machine_at(shared).tasks().len(), 2);

    local.ask(Op::Kill { job: "web".to_owned(), indexes: None }).unwrap();
    local.run_to_end("web", 10_000);
    assert!((535..=545).contains(&empty_in_seconds(&local, shared).unwrap()));
    local.ask(Op::Drain { machine: "m0".to_owned() }).unwrap();
    local.run_until(10_000, |local| local.state().machine_at(shared).tasks().is_empty());
}

#[test]
fn a_drain_with_a_deadline_moves_services_at_once_and_batch_tasks_at_the_deadline() {
    let (mut local, shared) = with_shared_machine();
    let first = incarnation(&local, "train");
    cordon(&mut local, shared, Some(120_000));
    assert_eq!(empty_in_seconds(&local, shared), Some(125));
    wait_ms(&mut local, 119_000);
    assert_ne!(machine(&local, "web"), shared);
    assert_eq!(incarnation(&local, "train"), first);
    local.run_until(5_000, |local| local.state().machine_at(shared).tasks().is_empty());
}

fn set_time_limit(local: &mut Local, job: &str, seconds: u32) -> Outcome {
    local.ask(ExtendedOp::SetTimeLimit { job: job.to_owned(), seconds }.into())
}

fn expected_start_seconds(local: &Local, job: &str) -> u64 {
    let policy = scheduler::Policy::by_name(&local.state().settings().policy).unwrap();
    let queue = borgmaster_core::ask::queue(local.state(), local.now(), &policy, 0);
    let row = queue.jobs.iter().find(|row| row.job == job).unwrap();
    row.expected_start.unwrap().since_ms(local.now()) / 1000
}

#[test]
fn an_administrator_extends_a_time_limit_and_the_queue_plans_with_it() {
    let mut local = new_cell();
    set_queue(&mut local, "easy");
    set(&mut local, "time_limit_max_seconds", json!(300)).unwrap();
    start(&mut local, "train", wide(3, json!({ "time_limit_seconds": 60 })));
    local.apply("all", wide(4, json!({ "time_limit_seconds": 60, "gang": true }))).unwrap();
    local.apply("filler", wide(1, json!({ "time_limit_seconds": 200 }))).unwrap();
    wait_ms(&mut local, 5_000);
    assert_eq!(local.count("filler", "pending"), 1, "it would delay the reservation");
    assert!(expected_start_seconds(&local, "all") < 60);

    let first = incarnation(&local, "train");
    set_time_limit(&mut local, "train", 600).unwrap();
    local.run_until(5_000, |local| local.count("filler", "running") == 1);
    assert!(expected_start_seconds(&local, "all") > 580);
    wait_ms(&mut local, 580_000);
    assert_eq!((incarnation(&local, "train"), local.job("train").version), (first, 1));
    assert_eq!(local.run_to_end("train", 30_000), JobEnd::Failed);
}

#[test]
fn a_rollback_keeps_an_extended_limit() {
    let mut local = new_cell();
    start(&mut local, "train", script(1, json!({ "time_limit_seconds": 10 })));
    local
        .apply("train", script(1, json!({ "time_limit_seconds": 10, "grace_seconds": 5 })))
        .unwrap();
    set_time_limit(&mut local, "train", 3_600).unwrap();
    local.ask(Op::Undo { job: "train".to_owned() }).unwrap();
    wait_ms(&mut local, 30_000);
    assert_eq!(local.count("train", "running"), 1);
}

#[test]
fn an_owner_may_shorten_a_limit_in_the_queue_but_not_extend_it() {
    let mut local = new_cell();
    set_queue(&mut local, "easy");
    start(&mut local, "train", script(2, json!({ "time_limit_seconds": 60 })));
    local.happens("train", 1..2, &TaskEvent::Exited(ExitCause::Failed { code: 1 }));
    local.run_until(5_000, |local| local.count("train", "failed") == 1);
    let settings = Settings { admins: Vec::new(), ..local.state().settings().clone() };
    local.ask(Op::Configure(settings)).unwrap();

    let refusal = set_time_limit(&mut local, "train", 61).unwrap_err().to_string();
    assert!(refusal.contains("only an administrator"), "{refusal}");
    assert!(set_time_limit(&mut local, "train", 0).is_err());
    set_time_limit(&mut local, "train", 30).unwrap();
    assert_eq!(local.count("train", "failed"), 1, "no task comes back");
    assert_eq!(local.run_to_end("train", 35_000), JobEnd::Failed);
}

/// Runs a sweep of 100 tasks of 30 s, one on each machine at a time. A task fails at once if `fails` holds for its machine and
/// its index.
fn sweep(mut local: Local, fails: impl Fn(MachineId, usize) -> bool) -> Local {
    local.apply("short", wide(100, json!({ "command": ["long"] }))).unwrap();
    while local.job("short").ended.is_none() {
        local.tick(200);
        for index in 0..100 {
            let phase = &local.job("short").tasks[index].phase;
            if phase.name() == "running" && fails(phase.place().unwrap().machine, index) {
                local.happens(
                    "short",
                    index..index + 1,
                    &TaskEvent::Exited(ExitCause::Failed { code: 1 }),
                );
            }
        }
    }
    local
}

#[test]
fn a_machine_on_which_a_sweep_fails_quickly_gets_only_a_few_of_its_tasks() {
    let is_sick = |machine: MachineId, _| machine == MachineId(2);
    let failed_count = |local: Local| sweep(local, is_sick).count("short", "failed");
    let protected_count = failed_count(new_cell());
    assert!((3..=6).contains(&protected_count), "{protected_count}");

    let mut older = crate::faults::under_rules_4();
    older.own(Op::Adopt { rules: 5 });
    assert!(failed_count(older) > 70);
}

#[test]
fn wrong_parameters_hold_a_sweep_up_only_briefly() {
    let seconds = |fails: &dyn Fn(MachineId, usize) -> bool| {
        let began = new_cell().now();
        sweep(new_cell(), fails).now().since_ms(began) / 1000
    };
    let without_failures = seconds(&|_, _| false);
    assert!(seconds(&|_, _| true) < 120);
    assert!(seconds(&|_, index| index >= 10) < 200);
    let with_a_bad_range = seconds(&|_, index| (10..30).contains(&index));
    assert!(
        with_a_bad_range < without_failures,
        "{with_a_bad_range} s against {without_failures} s"
    );
}

#[test]
fn a_machine_is_avoided_only_briefly_while_the_others_are_too_busy_to_try_the_same_tasks() {
    let mut local = new_cell();
    local.apply("sweep", wide(9, json!({}))).unwrap();
    let mut end = |index: usize, exit: ExitCause| {
        local.run_until(60_000, |local| local.job("sweep").tasks[index].phase.name() == "running");
        wait_ms(&mut local, if exit == ExitCause::Finished { 120_000 } else { 0 });
        local.happens("sweep", index..index + 1, &TaskEvent::Exited(exit));
    };
    end(3, ExitCause::Finished);
    (4..7).for_each(|index| end(index, ExitCause::Failed { code: 1 }));
    let waited_ms =
        local.run_until(60_000, |local| local.job("sweep").tasks[7].phase.name() == "running");
    assert!(waited_ms >= 30_000, "{waited_ms}");
}

#[test]
fn a_machine_that_is_kept_for_gpus_takes_only_jobs_that_ask_for_it() {
    let mut local = new_cell();
    local.apply("sweep", wide(6, json!({}))).unwrap();
    local.add_machine(1, "a");
    let mut spec = cell::spec::MachineSpec::clone(&local.state().machine_at(MachineId(4)).spec);
    for (name, value) in [("gpu-jobs-only", "true"), ("partition", "gpu")] {
        spec.attributes.insert(name.to_owned(), cell::quantity::Scalar(value.to_owned()));
    }
    local.ask(Op::AddMachines { machines: vec![(spec, "m4:1".to_owned())] }).unwrap();
    local.apply("later", script(1, json!({}))).unwrap();
    wait_ms(&mut local, 10_000);
    assert_eq!([local.count("sweep", "running"), local.count("later", "running")], [4, 0]);
    let read = State::from_bytes(&local.state().to_bytes()).unwrap();
    assert_eq!(read.cell().jobs, local.state().cell().jobs);

    let in_partition = json!([{ "attribute": "partition", "op": "=", "value": "gpu" }]);
    start(&mut local, "prepare", json!({ "priority": 50, "constraints": in_partition }));
    start(
        &mut local,
        "train",
        json!({ "priority": 50, "limit": { "cpu": 1, "ram": 256, "gpu": { "count": 1 } } }),
    );
    assert_eq!([machine(&local, "prepare"), machine(&local, "train")], [MachineId(4); 2]);
}

#[test]
fn the_idle_cores_of_an_exclusive_script_are_not_lent() {
    for (exclusive, is_lent) in [(true, false), (false, true)] {
        let mut local = new_cell();
        local.add_machine(0, "a");
        let spec = json!({ "runs_on": "first", "process_count": 1, "output": "%j", "exclusive": exclusive });
        start(&mut local, "idle", wide(1, json!({ "working_directory": "/work", "script": spec })));
        wait_ms(&mut local, 600_000);
        assert_eq!(local.job("idle").tasks[0].reservation.is_some(), is_lent);
    }
}
