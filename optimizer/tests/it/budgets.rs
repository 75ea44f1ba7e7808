//! Searches end with their budget or with ctrl-c, and have a result either way.

use std::fs;
use std::process::Stdio;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::hard_cases::command;
use crate::program::json;

fn folder_with(jobs: impl Iterator<Item = Value>) -> TempDir {
    let (folder, machines) = (
        tempfile::tempdir().unwrap(),
        json!([{"name": "m", "count": 60, "cpu": 1000, "ram": 1000}]),
    );
    let cell = json!({"version": 1, "machines": machines, "jobs": Value::from_iter(jobs)});
    fs::write(folder.path().join("cell.json"), cell.to_string()).unwrap();
    folder
}

#[test]
fn the_solver_runs_only_if_the_steps_pay_for_it() {
    // Forty full machines, each cut into three tasks.
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut sizes = Vec::new();
    for _ in 0..40 {
        let [a, b, c, d] = [(); 4].map(|()| random.random_range(280..390));
        sizes.extend([(a, b), (c, d), (1000 - a - c, 1000 - b - d)]);
    }
    sizes.sort_unstable();
    let job = |(at, (cpu, ram))| json!({"name": format!("j{at}"), "user": "u", "priority": 0, "limit": {"cpu": cpu, "ram": ram}});
    let folder = folder_with(sizes.into_iter().enumerate().map(job));
    let result = |steps: u64| {
        let line = format!(
            "optimizer compact --trace cell:cell.json --trials 1 --rounds 0 --json --budget {steps}steps"
        );
        let report = json(&command(&line).current_dir(&folder).output().unwrap());
        ["machines_by_trial", "steps_by_trial"].map(|key| report[key][0].as_u64().unwrap())
    };
    let [machines, steps] = result(100_000);
    assert!(machines == 40 && steps < 100_000, "{machines} machines after {steps} steps");
    assert_eq!(result(steps), [40, steps]);
    assert!(matches!(result(steps - 1), [more, taken] if more > 40 && taken == steps - 1));
}

#[test]
#[cfg(target_os = "linux")]
fn a_terminal_shows_the_progress_and_ctrl_c_gives_the_best_result_so_far() {
    use std::io::Read;

    use rustix::process::{Pid, Signal, kill_process};
    use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};

    // No two tasks share a machine, which these bounds do not see. So no search ends by itself.
    let tasks =
        Value::from_iter((0..30).map(|it| json!({"index": it, "machine": format!("m-{it}")})));
    let job = json!({"name": "j", "user": "u", "priority": 0, "count": 30, "limit": {"cpu": 501, "ram": 1}, "tasks": tasks});
    for (line, key, expected) in [
        ("compact --rounds 0 --trials 3", "machines_median", 30),
        ("pack --machines 20", "placed_count", 20),
        ("repack --max-moves 9", "move_count", 0),
    ] {
        let folder = folder_with([job.clone()].into_iter());
        let mut command = command(&format!(
            "optimizer {line} --trace cell:cell.json --json --budget 600s --placements out.csv"
        ));
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let mut terminal = fs::File::from(openpt(flags).unwrap());
        unlockpt(&terminal).unwrap();
        command
            .stderr(ioctl_tiocgptpeer(&terminal, flags).unwrap())
            .env("TERM", "xterm")
            .env_remove("NO_COLOR");
        let child = command.current_dir(&folder).stdout(Stdio::piped()).spawn().unwrap();
        // Without its end of the terminal here, reading fails if the program ends.
        drop(command);
        let (mut shown, mut byte) = (Vec::new(), [0]);
        while !shown.ends_with(b" steps, ") {
            terminal.read_exact(&mut byte).unwrap();
            shown.extend(byte);
        }
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        let said = child.wait_with_output().unwrap();
        let report: Value = serde_json::from_slice(&said.stdout).unwrap();
        assert_eq!((said.status.code(), &report[key]), (Some(130), &json!(expected)), "{line}");
        assert!(fs::read_to_string(folder.path().join("out.csv")).unwrap().lines().count() > 30);
    }
}
