//! Several copies of the bundled cell.

use cell::{Host, JobId, TaskId, TaskState};
use traces::load;
use traces_model::doctor::ReadOptions;

#[test]
fn copies_have_their_own_machines_and_perturbed_limits() {
    let one = load("google-2011-t0", ReadOptions::default()).unwrap().cell;
    let trace = load("scaled:3:google-2011-t0", ReadOptions::default()).unwrap();
    let cell = &trace.cell;
    assert_eq!(trace.source, "scaled:3:google-2011-t0");
    assert_eq!(cell.machines.len(), 3 * one.machines.len());
    assert_eq!(cell.jobs.len(), 3 * one.jobs.len());
    assert!(cell.jobs.iter().take(one.jobs.len()).eq(&one.jobs));
    let names: std::collections::BTreeSet<&str> =
        cell.jobs.iter().map(|job| job.name.as_str()).collect();
    assert_eq!(names.len(), cell.jobs.len());
    let mut changed = 0;
    for (index, (id, job, task)) in cell.tasks().enumerate() {
        let original =
            one.task(TaskId { job: JobId::from_index(id.job.index() % one.jobs.len()), ..id });
        let [was, is] = [original, task].map(|task| task.limit.cpu.0);
        assert!(is * 1000 >= was * 900 && is * 1000 < was * 1100 + 1000, "task {index}");
        changed += u64::from(was != is);
        let copy = id.job.index() / one.jobs.len();
        assert_eq!(job.user.index() / one.users.len(), copy);
        if let TaskState::Running { on: Some(Host::Machine(machine)) } = task.state {
            assert_eq!(machine.index() / one.machines.len(), copy);
        }
    }
    assert!(changed > 200_000, "{changed}");
}

#[test]
fn wrong_scaled_sources_are_refused() {
    let check = |source: &str, part: &str| {
        let error = load(source, ReadOptions::default()).unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
    };
    check("scaled:google-2011-t0", "scaled:N:TRACE");
    check("scaled:0:google-2011-t0", "1..=16");
    check("scaled:17:google-2011-t0", "1..=16");
    check("scaled:2:nowhere", "nowhere");
    check("scaled:2:scaled:2:nowhere", "nowhere");
}
