use std::path::PathBuf;

use cell::borglet::ExitCause;
use cell::live::closure::{Closure, ClosureChange, ClosureReason};
use cell::live::{ExtendedOp, Op};
use cell::{JobKind, MachineId};
use scheduler::Policy;

use super::testing::{Recorder, example, job};
use super::*;

fn bundled() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../examples/cell-file/small.cell")
}

#[test]
#[ignore = "writes the bundled example anew; run it by name when the format changes"]
fn write_the_example() {
    std::fs::write(bundled(), example().file()).unwrap();
}

#[test]
fn the_bundled_example_is_whole_and_sound() {
    let file = open(&bundled()).unwrap();
    let state = file.state_at(file.last_index()).unwrap();
    assert_eq!(state.faults(), []);
    let report = status(&state);
    let pending: Vec<&str> =
        report.jobs.iter().filter(|job| job.pending > 0).map(|it| it.job.name.as_str()).collect();
    assert!(pending.contains(&"huge"), "{pending:?}");
}

fn policy(name: &str) -> Policy {
    Policy::by_name(name).unwrap()
}

#[test]
fn a_policy_that_packs_makes_a_large_task_wait_less_than_one_that_spreads() {
    let bytes = example().file();
    let file = CellFile::read(&bytes[..]).unwrap();
    let options = ForkOptions { policy: policy("best-fit"), seed: 1 };
    let report = fork(&file, file.first_index(), file.last_index(), &options).unwrap();
    // Spread over four machines, `mill` leaves 4 cores on each. `crunch` needs 6, so it waits until
    // the first task of `mill` ends, 40 s later. Packed, `mill` leaves two machines free.
    assert!(report.recorded.waits.p90 > 20.0, "{:?}", report.recorded.waits);
    assert!(report.fork.waits.p90 < 5.0, "{:?}", report.fork.waits);
    assert_eq!(report.recorded.over_time.len(), 21);
    assert_eq!(report.fork.over_time.len(), 21);
    assert!(report.seconds > 90.0, "{}", report.seconds);
}

#[test]
fn as_many_more_tasks_fit_as_can_be_counted() {
    let mut cell = Recorder::new("borg-hybrid", 4);
    cell.submit(&job("low", 100, 4, "4", ""), None).unwrap();
    cell.pass_time(3);
    let ask = |cell: &Recorder, priority, cpu: &str, more: &str| {
        let spec = serde_json::from_str(&job("more", priority, 1, cpu, more)).unwrap();
        let report = fits(&cell.state, &spec, JobKind::Job, &policy("borg-hybrid"), 1).unwrap();
        (report.fits.free_count, report.fits.count, report.fits.victim_count)
    };
    // 4 machines of 8 cores, 16 of the 32 cores taken by 4 tasks of 4.
    assert_eq!(ask(&cell, 100, "1", ""), (16, 16, 0));
    assert_eq!(ask(&cell, 200, "4", ""), (4, 8, 4));
    assert_eq!(ask(&cell, 200, "9", ""), (0, 0, 0));
    assert_eq!(ask(&cell, 100, "1", r#", "different_machines": true"#), (4, 4, 0));
    // The tasks of an existing job count for its rules.
    cell.submit(&job("more", 100, 3, "1", r#", "different_machines": true"#), None).unwrap();
    cell.pass_time(3);
    assert_eq!(ask(&cell, 100, "1", r#", "different_machines": true"#), (1, 1, 0));
    cell.run(Op::Drain { machine: "m0".to_owned() }).unwrap();
    let (free, ..) = ask(&cell, 100, "1", "");
    assert!(free < 13, "{free}"); // m0 is drained and takes no tasks
}

#[test]
fn why_tells_what_the_state_knows() {
    let mut cell = Recorder::new("borg-hybrid", 2);
    let failed = Some((1, ExitCause::Failed { code: 3 }));
    cell.submit(&job("flaky", 100, 1, "1", ""), failed).unwrap();
    let after = r#", "run": {"start_after": ["flaky"]}"#;
    cell.submit(&job("then", 100, 1, "1", after), None).unwrap();
    // `flaky` is placed at 0.5 s, starts at 2 s and fails at 3 s, so it backs off until 4 s.
    cell.pass_time(3);
    cell.submit(&job("huge", 100, 1, "9", ""), None).unwrap();
    let ask = |task: &str| why(&cell.state, task, &policy("borg-hybrid"), 1).unwrap();
    let flaky = ask("flaky/0");
    assert!(flaky.notes.iter().any(|note| note.contains("backs off")), "{:?}", flaky.notes);
    assert!(flaky.next_pass.is_some(), "where it may go afterwards");
    let then = ask("then/0");
    assert!(then.notes.iter().any(|note| note.contains("finished: flaky")), "{:?}", then.notes);
    let huge = ask("huge/0");
    assert_eq!((huge.host_count, huge.feasible_count), (2, 0));
    assert_eq!(huge.ruled_out.iter().map(|it| it.host_count).sum::<u32>(), 2);
    let error = why(&cell.state, "nothing/0", &policy("borg-hybrid"), 1).unwrap_err();
    assert!(error.to_string().contains("no task called \"nothing/0\""), "{error}");
}

#[test]
fn removed_machines_are_no_hosts() {
    let mut cell = Recorder::new("borg-hybrid", 4);
    // Remove an empty machine, `m0`, which is the first: the others must keep their names.
    cell.run(Op::Drain { machine: "m0".to_owned() }).unwrap();
    cell.submit(&job("fill", 100, 3, "8", ""), None).unwrap();
    cell.pass_time(3);
    cell.run(Op::RemoveMachine { machine: "m0".to_owned() }).unwrap();
    cell.submit(&job("next", 200, 1, "8", ""), None).unwrap();
    let ask = |by: &str| why(&cell.state, "next/0", &policy(by), 1).unwrap();
    let next = ask("borg-hybrid");
    assert_eq!((next.host_count, next.feasible_count), (3, 0));
    assert_eq!(next.ruled_out.iter().map(|it| it.host_count).collect::<Vec<_>>(), [3]);
    let found = next.next_pass.unwrap();
    assert_eq!(found.victims.len(), 1, "{found:?}");
    let on_it = |name: &str| why(&cell.state, name, &policy("borg-hybrid"), 1).unwrap().machine;
    assert_eq!(on_it(&found.victims[0]), Some(found.machine));
    let said = ask("kube-default").kubernetes.unwrap();
    assert_eq!(said, "0/3 nodes are available: 3 Insufficient cpu.");
    let spec = serde_json::from_str(&job("more", 200, 1, "8", "")).unwrap();
    let counts = fits(&cell.state, &spec, JobKind::Job, &policy("borg-hybrid"), 1).unwrap().fits;
    assert_eq!((counts.free_count, counts.count, counts.victim_count), (0, 3, 3));
    // Each row of machines is full, and belongs to the machine that it names.
    let machines = status(&cell.state).machines;
    let loads = machines.iter().map(|it| (it.machine.name.as_str(), it.tasks, it.cpu));
    assert_eq!(loads.collect::<Vec<_>>(), [("m1", 1, 1.0), ("m2", 1, 1.0), ("m3", 1, 1.0)]);
}

#[test]
fn the_status_shows_machines_that_do_not_work() {
    let mut cell = Recorder::new("borg-hybrid", 4);
    cell.run(Op::Adopt { rules: 5 }).unwrap();
    let closed = Closure::new(ClosureReason::FailedStarts, cell.state.now());
    let closures = [
        closed.clone(),
        Closure { is_for_everyone: false, ..closed.clone() },
        Closure { is_on_trial: true, ..closed },
    ];
    let changes = (0..)
        .zip(closures)
        .map(|(id, closure)| ClosureChange { machine: MachineId(id), closure: Some(closure) });
    cell.run(ExtendedOp::Close(changes.collect()).into()).unwrap();
    let states: Vec<&str> =
        status(&cell.state).machines.iter().map(|machine| machine.state).collect();
    assert_eq!(states, ["closed", "closed-to-some", "on-trial", "up"]);
}
