//! The program as a whole: its modules, its help, ctrl-c, and the fixed workload of `fidelity`.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::site::Site;

fn experiments(workplace: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_experiments"))
        .args(arguments)
        .current_dir(workplace)
        .output()
        .unwrap()
}

fn listing(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

#[test]
fn the_top_level_modules_import_each_other_without_a_cycle() {
    test_support::assert_no_import_cycle(Path::new(env!("CARGO_MANIFEST_DIR")));
}

#[test]
fn the_help_of_a_command_has_an_example() {
    let site = Site::new("");
    for command in ["run", "benchmark", "paper", "verify"] {
        let help = site.run(&format!("{command} --help"));
        assert!(help.contains(&format!(":\n  experiments {command} ")), "{help}");
    }
}

const FIDELITY: &str = r#"
machines: { count: 1, cpu: 1, ram: 256MiB }
jobs:
  - at_ms: 0
    job: { name: nap, priority: 50, count: 2, limit: { cpu: 100m, ram: 32MiB }, run: { command: [sleep, "1"], restart: never } }
    does: { runtime_ms: 1000, ram: 1MiB }
"#;

/// Returns whether a real cell can be started here. On the CI machine it has to be possible.
pub(crate) fn has_real_cells() -> bool {
    let here = Path::new(env!("CARGO_BIN_EXE_experiments"));
    let programs = ["borgmaster", "borgcfg", "borglet", "borglet-init"];
    let are_built = programs.iter().all(|name| here.with_file_name(name).exists());
    test_support::requires_root()
        && test_support::requires("all programs (test with --workspace)", are_built)
}

/// Starts the program, presses ctrl-c once `is_begun`, and returns its exit code.
pub(crate) fn interrupted(
    workplace: &Path,
    arguments: &[&str],
    is_begun: impl Fn(u32) -> bool,
) -> Option<i32> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_experiments"));
    command.args(arguments).current_dir(workplace).env("TMPDIR", workplace);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let give_up = Instant::now() + Duration::from_secs(60);
    while !is_begun(child.id()) {
        assert!(child.try_wait().unwrap().is_none(), "the program ended too early");
        assert!(Instant::now() < give_up, "the program does not begin");
        std::thread::yield_now();
    }
    let kill = format!("kill -INT {}", child.id());
    assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    child.wait().unwrap().code()
}

#[test]
fn ctrl_c_ends_a_study_without_a_page() {
    let site = Site::new("{ run: compact, options: { trace: 'cell:cell.yaml' }, seeds: 1000 }");
    let listens = |pid: u32| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        // SIGINT is the second signal.
        caught.is_some_and(|it| u64::from_str_radix(it.trim(), 16).unwrap() & 2 > 0)
    };
    let arguments = ["run", "study.yaml", "--out", "out"];
    assert_eq!(interrupted(site.folder.path(), &arguments, listens), Some(130));
    assert!(!site.path("out/index.html").exists());
}

#[test]
fn ctrl_c_removes_a_real_cell() {
    if !has_real_cells() {
        return;
    }
    let workplace = tempfile::tempdir().unwrap();
    let long = FIDELITY.replace("\"1\"", "\"300\"").replace("1000", "300000");
    let workload = workplace.path().join("long.yaml");
    fs::write(&workload, long).unwrap();
    let port = test_support::reserve_ports().to_string();
    let arguments = ["fidelity", "--workload", "long.yaml", "--port", &port];
    let is_up = |_| {
        let cells = listing(workplace.path()).into_iter().map(|it| it.join("cell/dev.json"));
        cells.into_iter().any(|cell| cell.exists())
    };
    assert_eq!(interrupted(workplace.path(), &arguments, is_up), Some(130));
    assert_eq!(listing(workplace.path()), [workload]);
    assert!(TcpListener::bind(format!("127.0.0.1:{port}")).is_ok(), "the master still runs");
}

#[test]
fn a_real_cell_and_a_simulated_one_do_the_same() {
    if !has_real_cells() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("nap.yaml"), FIDELITY).unwrap();
    let port = test_support::reserve_ports().to_string();
    let fidelity = ["fidelity", "--runs", "1", "--workload", "nap.yaml", "--port", &port];
    let output = experiments(folder.path(), &[&fidelity[..], &["--json"]].concat());
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let job = &report["jobs"][0];
    for side in [&job["simulated"], &job["real"][0]] {
        assert!(side["completion_ms"].as_f64().unwrap() >= 1_000.0, "{side}");
        assert!(side["start_ms"].as_f64().unwrap() > 0.0, "{side}");
        assert_eq!(side["evictions"], 0.0);
    }
    let steps = |side: &serde_json::Value| {
        let moments = side["moments"].as_array().unwrap().iter();
        let mut steps: Vec<_> =
            moments.map(|it| format!("{} {}", it["what"], it["task"])).collect();
        steps.sort();
        steps
    };
    assert_eq!(steps(&report["simulated"]), steps(&report["real"][0]));
}

#[test]
fn a_bad_workload_is_said_before_anything_is_started() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("bad.yaml"), FIDELITY.replace("nap", "a b")).unwrap();
    for (file, problem) in [("bad.yaml", "a b"), ("none.yaml", "none.yaml")] {
        let output = experiments(folder.path(), &["fidelity", "--workload", file]);
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(said.lines().count() == 1 && said.contains(problem), "{said}");
    }
}
