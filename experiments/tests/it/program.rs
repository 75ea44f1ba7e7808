//! The program as users run it: reports of a small cell, their verification, and bad input.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use experiments::manifest::Manifest;
use tempfile::TempDir;

/// Cell in which policies differ: some machines have much CPU, others much RAM.
const MACHINES: &str = r#"
version: 1
machines:
  - { name: cpu, count: 12, cpu: 16, ram: 16GiB }
  - { name: ram, count: 12, cpu: 8, ram: 64GiB }
"#;

const JOBS: &str = r#"
version: 1
jobs:
  - { name: web, user: ann, priority: 200, count: 40, limit: { cpu: 2, ram: 2GiB } }
  - { name: cache, user: bob, priority: 200, count: 20, limit: { cpu: 500m, ram: 12GiB } }
  - { name: crunch, user: cid, priority: 100, count: 90, limit: { cpu: 1500m, ram: 3GiB } }
  - { name: log, user: cid, priority: 360, count: 24, limit: { cpu: 100m, ram: 64MiB }, tied_to_machines: true }
  - { name: scratch, user: dan, priority: 10, count: 60, limit: { cpu: 300m, ram: 1GiB } }
"#;

/// Creates a folder with the cell in `cell/`.
fn workplace() -> TempDir {
    let workplace = tempfile::tempdir().unwrap();
    let cell = workplace.path().join("cell");
    fs::create_dir(&cell).unwrap();
    fs::write(cell.join("machines.yaml"), MACHINES).unwrap();
    fs::write(cell.join("jobs.yaml"), JOBS).unwrap();
    workplace
}

fn experiments(workplace: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_experiments"))
        .args(arguments)
        .current_dir(workplace)
        .output()
        .unwrap()
}

fn compare(workplace: &Path, more: &[&str]) -> Output {
    let mut arguments = vec![
        "compare",
        "--trace",
        "cell:cell",
        "--policies",
        "borg-hybrid,best-fit,kube-default",
        "--systems",
        "borg-hybrid,kube-default",
        "--trials",
        "3",
        "--sweep",
    ];
    arguments.extend(more);
    experiments(workplace, &arguments)
}

fn succeeds(output: &Output) -> String {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{:?}: {said}", output.status);
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn listing(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

#[test]
fn a_report_is_whole_and_the_same_on_any_number_of_threads() {
    let workplace = workplace();
    let folder = workplace.path();
    let text = succeeds(&compare(folder, &["--out", "one", "--threads", "1"]));
    assert!(
        text.contains("under Borg-style placement") && text.contains("one/index.html"),
        "{text}"
    );
    let json = succeeds(&compare(folder, &["--out", "two", "--threads", "2", "--json"]));
    let results = fs::read_to_string(folder.join("two/results.json")).unwrap();
    assert_eq!(json, results);

    let read = |report: &str| -> Manifest { Manifest::read(&folder.join(report)).unwrap() };
    let (one, two) = (read("one"), read("two"));
    assert_eq!((one.thread_count, two.thread_count), (1, 2));
    let deterministic = one.outputs.iter().filter(|output| output.deterministic);
    let names: Vec<&str> = deterministic.map(|output| output.name.as_str()).collect();
    for name in ["results.json", "results.csv", "sweep.svg", "machines-reclaimed.svg"] {
        assert!(names.contains(&name), "{names:?}");
    }
    for name in names {
        let read = |report: &str| fs::read(folder.join(report).join(name)).unwrap();
        assert!(read("one") == read("two"), "{name} depends on the number of threads");
    }
    // The folder holds what the manifest lists, the manifest, and nothing else.
    assert_eq!(listing(&folder.join("one")).len(), one.outputs.len() + 1);
    assert_eq!(listing(folder).len(), 3, "cell, one, two: {:?}", listing(folder));
}

#[test]
fn rows_come_one_by_one_before_the_tables_as_plain_lines() {
    let workplace = workplace();
    let text = succeeds(&compare(workplace.path(), &["--out", "out"]));
    assert!(!text.chars().any(|c| c.is_control() && c != '\n'), "{text:?}");
    let (rows, tables) = text.split_once("\n\n").unwrap();
    let names: Vec<&str> =
        rows.lines().skip(1).map(|line| line.trim().split_once("  ").unwrap().1).collect();
    let expected = [
        "borg-hybrid, by limits",
        "best-fit, by limits",
        "kube-default, by limits",
        "kube-default, requests = limits",
        "borg-hybrid, reclaiming",
        "kube-default, right-sized requests",
    ];
    assert_eq!(names, expected);
    // The printed numbers are those of the table.
    let results = fs::read_to_string(workplace.path().join("out/results.json")).unwrap();
    let results: serde_json::Value = serde_json::from_str(&results).unwrap();
    let first = results["tables"][0]["rows"][0]["machines"]["p90"].to_string();
    assert_eq!(rows.lines().nth(1).unwrap().split_whitespace().next(), Some(first.as_str()));
    assert!(tables.starts_with("By limits, one queue for all"), "{tables}");
}

#[test]
fn the_numbers_of_the_results_belong_together() {
    let workplace = workplace();
    let json = succeeds(&compare(workplace.path(), &["--out", "out", "--json"]));
    let results: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(results["trace"]["tied_count"], 24);
    assert_eq!(results["trace"]["packed_count"], 210);
    for table in results["tables"].as_array().unwrap() {
        for row in table["rows"].as_array().unwrap() {
            let needed = row["machines"]["by_trial"].as_array().unwrap();
            let bounds = row["lower_bound"]["by_trial"].as_array().unwrap();
            assert_eq!((needed.len(), bounds.len()), (3, 3));
            for (needed, bound) in needed.iter().zip(bounds) {
                assert!(bound.as_u64() <= needed.as_u64(), "{row}");
            }
            let pack = &row["pack"];
            let sum =
                pack["placed_count"].as_u64().unwrap() + pack["pending_count"].as_u64().unwrap();
            assert_eq!((pack["machine_count"].as_u64(), sum), (Some(24), 210));
        }
    }
    assert_eq!(results["sweep"].as_array().unwrap().len(), 5);
}

#[test]
fn verify_tells_a_changed_byte() {
    let workplace = workplace();
    let folder = workplace.path();
    succeeds(&compare(folder, &["--out", "out"]));
    let text = succeeds(&experiments(folder, &["verify", "out"]));
    assert!(text.contains("all the same"), "{text}");

    let path = folder.join("out/results.csv");
    let mut bytes = fs::read(&path).unwrap();
    let last = bytes.len() - 2;
    bytes[last] ^= 1;
    fs::write(&path, bytes).unwrap();
    fs::remove_file(folder.join("out/sweep.svg")).unwrap();
    // The page and the timings are not compared.
    fs::write(folder.join("out/index.html"), "").unwrap();
    fs::write(folder.join("out/timings.csv"), "").unwrap();
    let output = experiments(folder, &["verify", "out"]);
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stdout).unwrap();
    let line = |name: &str| text.lines().find(|line| line.starts_with(name)).unwrap();
    assert!(line("results.csv").contains("CHANGED"), "{text}");
    assert!(line("sweep.svg").contains("MISSING"), "{text}");
    assert!(line("results.json").contains("same"), "{text}");
    assert!(text.contains("2 not the same"), "{text}");
}

#[test]
fn verify_refuses_what_it_cannot_judge() {
    let workplace = workplace();
    let folder = workplace.path();
    succeeds(&compare(folder, &["--out", "out"]));
    let manifest = fs::read_to_string(folder.join("out/manifest.json")).unwrap();
    let check = |part: &str| {
        let output = experiments(folder, &["verify", "out"]);
        refused(&output, part);
    };
    fs::write(folder.join("cell/jobs.yaml"), JOBS.replace("count: 90", "count: 91")).unwrap();
    check("has changed");
    fs::write(folder.join("out/manifest.json"), &manifest[..100]).unwrap();
    check("is not a manifest");
    fs::remove_file(folder.join("out/manifest.json")).unwrap();
    check("cannot read");
}

/// Checks that a run refused its input: exit code 2, and one line on standard error that contains
/// `part`.
fn refused(output: &Output, part: &str) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{part}: {said}");
    assert_eq!(said.lines().count(), 1, "{said}");
    assert!(said.contains(part), "{said}");
    assert!(output.stdout.is_empty());
}

#[test]
fn bad_input_is_said_in_one_line_and_nothing_is_written() {
    let workplace = workplace();
    let folder = workplace.path();
    fs::write(folder.join("file"), "").unwrap();
    fs::create_dir(folder.join("mine")).unwrap();
    fs::write(folder.join("mine/notes.txt"), "keep").unwrap();
    let before = listing(folder);
    let check = |arguments: &[&str], part: &str| {
        let given = |flag: &str| arguments.contains(&flag);
        let mut all = vec!["compare"];
        for (flag, value) in [
            ("--trace", "cell:cell"),
            ("--policies", "borg-hybrid,kube-default"),
            ("--trials", "2"),
            ("--out", "deep/down/out"),
        ] {
            if !given(flag) {
                all.extend([flag, value]);
            }
        }
        all.extend(arguments);
        refused(&experiments(folder, &all), part);
        assert_eq!(listing(folder), before, "{arguments:?} left something behind");
    };
    check(&["--policies", "borg-hybrid,no-such"], "unknown policy \"no-such\"; known are");
    check(&["--systems", "no-such"], "--systems: unknown policy");
    check(&["--policies", "best-fit,best-fit"], "names best-fit twice");
    check(&["--trials", "0"], "--trials 0");
    check(&["--trials", "many"], "--trials");
    check(&["--usage-ratio", "cpu=1.5,ram=0.5"], "--usage-ratio");
    check(&["--usage-ratio", "cpu=0,ram=0.5"], "--usage-ratio");
    check(&["--usage-ratio", "0.5"], "--usage-ratio");
    check(&["--pending-allowance", "1"], "--pending-allowance 1");
    check(&["--pending-allowance", "NaN"], "--pending-allowance");
    check(&["--threads", "0"], "--threads");
    check(&["--trace", "cell:nowhere"], "nowhere");
    check(&["--trace", "nothing"], "nothing");
    check(&["--out", "file"], "`file` is not a folder");
    check(&["--out", "file/below"], "cannot write to");
    check(&["--out", "mine"], "is not empty and holds no report");
    check(&["--kube-cases", "mine/none"], "mine/none");
    check(&["--kube-cases", "mine"], "mine");
    check(&["--kube-decisions", "mine"], "mine");
    check(&["--gpu-report", "mine"], "mine");
    check(&["--no-such-flag"], "--no-such-flag");
    assert_eq!(fs::read_to_string(folder.join("mine/notes.txt")).unwrap(), "keep");
    refused(&experiments(folder, &["compare", "--out", "x"]), "--trace");
}

#[test]
fn a_workload_that_fits_nowhere_is_refused_by_name() {
    let workplace = workplace();
    let jobs = JOBS.replace("limit: { cpu: 500m, ram: 12GiB }", "limit: { cpu: 500m, ram: 1TiB }");
    fs::write(workplace.path().join("cell/jobs.yaml"), jobs).unwrap();
    refused(&compare(workplace.path(), &["--out", "out"]), "compacting borg-hybrid/limits");
    let mut left = fs::read_dir(workplace.path().join("out")).into_iter().flatten();
    assert!(left.all(|entry| entry.unwrap().file_name() == "unfinished-runs"));
}

/// Nodes with GPUs of two types, and pods of all kinds.
const NODES: &str = "sn,cpu_milli,memory_mib,gpu,model
n0,64000,262144,4,T4
n1,64000,262144,2,T4
n2,32000,262144,2,A10
n3,96000,262144,0,
";
const PODS: &str = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time
p0,4000,8192,1,300,,LS,Running,0,9,0
p1,8000,8192,1,500,,BE,Running,0,9,0
p2,8000,8192,1,1000,T4,LS,Running,0,9,0
p3,12000,8192,2,1000,,LS,Running,0,9,0
p4,16000,8192,0,0,,BE,Running,0,9,0
";

/// Creates a folder with the lists of nodes and pods.
fn gpu_workplace() -> TempDir {
    let workplace = tempfile::tempdir().unwrap();
    fs::write(workplace.path().join("nodes.csv"), NODES).unwrap();
    fs::write(workplace.path().join("pods.csv"), PODS).unwrap();
    workplace
}

fn gpu(workplace: &Path, more: &[&str]) -> Output {
    let mut arguments = vec!["gpu", "--trace", "openb:nodes.csv,pods.csv", "--seeds", "3"];
    arguments.extend(more);
    experiments(workplace, &arguments)
}

#[test]
fn a_gpu_report_is_whole_the_same_on_any_number_of_threads_and_verified() {
    let workplace = gpu_workplace();
    let folder = workplace.path();
    let text = succeeds(&gpu(folder, &["--out", "one", "--threads", "1"]));
    assert!(text.contains("fgd") && text.contains("one/index.html"), "{text}");
    let more = ["--out", "two", "--threads", "2", "--json", "--related", "../one/index.html"];
    let json = succeeds(&gpu(folder, &more));
    assert_eq!(json, fs::read_to_string(folder.join("two/results.json")).unwrap());
    let names = ["gpu-fragment-rate.svg", "gpu-fragments.svg", "gpu-unallocated.svg"];
    for name in names.into_iter().chain(["results.csv", "results.json"]) {
        let read = |report: &str| fs::read(folder.join(report).join(name)).unwrap();
        assert!(read("one") == read("two"), "{name} depends on the number of threads");
    }
    assert_eq!(
        listing(&folder.join("one")).len(),
        20,
        "two, three figures in five files each, the table, the page and the manifest"
    );
    let page = fs::read_to_string(folder.join("two/index.html")).unwrap();
    assert!(page.contains("experiments gpu --trace") && page.contains("one&#x2f;index.html"));
    assert!(page.ends_with("</html>\n"));
    for loader in ["src=", "url(", "<link", "<script", "@import"] {
        assert!(!page.contains(loader), "{loader}");
    }

    let text = succeeds(&experiments(folder, &["verify", "one"]));
    assert!(text.contains("18 files, all the same"), "{text}");
    fs::write(folder.join("one/results.csv"), "").unwrap();
    assert_eq!(experiments(folder, &["verify", "one"]).status.code(), Some(1));
    // A comparison shows a GPU report only if its files are unchanged.
    let compare = |report: &str, out: &str| {
        let trace = ["compare", "--trace", "openb:nodes.csv,pods.csv", "--policies", "best-fit"];
        let shown = ["--trials", "1", "--gpu-report", report, "--out", out];
        experiments(folder, &[trace.as_slice(), &shown].concat())
    };
    fs::write(folder.join("one/gpu-fragments.svg"), "<svg/>").unwrap();
    refused(&compare("one", "all/of"), "gpu-fragments.svg");
    succeeds(&compare("two", "all/of"));
    let page = fs::read_to_string(folder.join("all/of/index.html")).unwrap().replace("&#x2f;", "/");
    let figure = fs::read_to_string(folder.join("two/gpu-unallocated.svg")).unwrap();
    assert!(page.contains(&figure) && page.contains("href=\"../../two/index.html\""));
    refused(&compare("all/of", "x"), "`all/of` is not a report of the GPU experiment");
    // Another GPU report replaces this one, and leaves none of its files behind.
    succeeds(&gpu(folder, &["--policies", "fgd,nomad-spread", "--out", "one"]));
    assert_eq!(listing(&folder.join("one")).len(), 20);
}

#[test]
fn the_numbers_of_a_gpu_report_belong_together() {
    let workplace = gpu_workplace();
    let json = succeeds(&gpu(workplace.path(), &["--out", "out", "--json"]));
    let results: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(results["method"]["gpu_count"], 8);
    let rows = results["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 8);
    for row in rows {
        let points = row["points"].as_array().unwrap();
        assert_eq!(points.len(), 131);
        for (percent, point) in points.iter().enumerate() {
            let of = |name: &str, over: &str| point[name][over].as_f64().unwrap();
            assert_eq!(point["arrived_percent"], percent);
            assert!(of("allocated", "min") <= of("allocated", "mean"), "{row}");
            assert!(of("allocated", "mean") <= of("allocated", "max"), "{row}");
            // Fragments are free, so they are never more than what is not allocated.
            assert!(of("fragments", "max") <= 1.0 - of("allocated", "min") + 1e-6, "{row}");
            assert!((0.0..=1.0).contains(&of("fragment_rate", "max")), "{row}");
        }
        assert_eq!(points[0]["allocated"]["max"], 0.0);
    }
}

#[test]
fn bad_input_of_the_gpu_experiment_is_said_in_one_line() {
    let workplace = gpu_workplace();
    let folder = workplace.path();
    refused(
        &experiments(
            folder,
            &["gpu", "--trace", "openb:nodes.csv,pods.csv", "--seeds", "0", "--out", "x"],
        ),
        "--seeds 0",
    );
    refused(&gpu(folder, &["--policies", "no-such", "--out", "x"]), "unknown policy \"no-such\"");
    refused(&gpu(folder, &["--policies", "fgd,fgd", "--out", "x"]), "names fgd twice");
    let without_gpus: Vec<&str> =
        PODS.lines().filter(|line| line.starts_with("name") || line.starts_with("p4")).collect();
    fs::write(folder.join("pods.csv"), without_gpus.join("\n")).unwrap();
    refused(&gpu(folder, &["--quiet", "--out", "x"]), "no task of the workload asks for a GPU");
    fs::write(folder.join("nodes.csv"), NODES.lines().next().unwrap().to_owned() + "\nn3,1,1,0,\n")
        .unwrap();
    refused(&gpu(folder, &["--quiet", "--out", "x"]), "the cell has no GPU");
    assert!(!folder.join("x").exists());
}

#[test]
fn help_has_an_example_for_every_command() {
    let workplace = tempfile::tempdir().unwrap();
    for command in ["compare", "gpu", "verify"] {
        let help = succeeds(&experiments(workplace.path(), &[command, "--help"]));
        assert!(help.contains(&format!("Example:\n  experiments {command} ")), "{help}");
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
fn ctrl_c_ends_a_comparison_and_leaves_nothing() {
    let workplace = workplace();
    let cell = ["compare", "--trace", "cell:cell", "--policies", "best-fit"];
    let arguments = [&cell[..], &["--trials", "1000", "--out", "out"]].concat();
    let listens = |pid: u32| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        // SIGINT is the second signal.
        caught.is_some_and(|it| u64::from_str_radix(it.trim(), 16).unwrap() & 2 > 0)
    };
    assert_eq!(interrupted(workplace.path(), &arguments, listens), Some(130));
    assert_eq!(listing(workplace.path()), [workplace.path().join("cell")]);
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

/// Writes a small recording to `events/`: machines that are too few for all jobs at once.
fn recording(folder: &Path) {
    let machines: String = (0..6).map(|id| format!("0,{id},0,,0.5,0.5\n")).collect();
    let mut rows: Vec<(u64, String)> = Vec::new();
    for job in 0..60_u32 {
        let (priority, size) = ([0, 4, 9][job as usize % 3], 0.1 + f64::from(job % 4) / 10.0);
        let from_s = 600 + job * 7;
        for (at_s, kind) in [(from_s, 0), (from_s + 1, 1), (from_s + 90 + job, 4)] {
            let at_us = u64::from(at_s) * 1_000_000;
            let row =
                format!("{at_us},,{job},0,1,{kind},u{},0,{priority},{size:.1},0.1,0,0\n", job % 5);
            rows.push((at_us, row));
        }
    }
    rows.sort_by_key(|&(at_us, _)| at_us);
    let tasks: String = rows.into_iter().map(|(_, row)| row).collect();
    for (table, text) in [("machine_events", machines), ("task_events", tasks)] {
        fs::create_dir_all(folder.join("events").join(table)).unwrap();
        fs::write(folder.join("events").join(table).join("part-0.csv"), text).unwrap();
    }
}

#[test]
fn a_replay_report_is_the_same_on_any_number_of_threads_and_can_be_verified() {
    let workplace = tempfile::tempdir().unwrap();
    let folder = workplace.path();
    recording(folder);
    let report = |out: &str, threads: &str| {
        let arguments = [
            "replay",
            "--trace",
            "google-2011:events",
            "--seeds",
            "3",
            "--warm-up",
            "0s",
            "--accounting",
            "limits",
            "--machines-fail",
            "2x",
            "--quiet",
            "--out",
            out,
            "--threads",
            threads,
        ];
        succeeds(&experiments(folder, &arguments))
    };
    let text = report("one", "1");
    assert!(text.contains("kube-default") && text.contains("one/index.html"), "{text}");
    report("two", "2");
    let names = [
        "results.json",
        "results.csv",
        "replay-waiting.svg",
        "replay-allocated.svg",
        "replay-waits.svg",
    ];
    for name in names {
        let read = |report: &str| fs::read(folder.join(report).join(name)).unwrap();
        assert!(read("one") == read("two"), "{name} depends on the number of threads");
    }
    let page = fs::read_to_string(folder.join("one/index.html")).unwrap();
    for part in
        ["--machines-fail 2", "--accounting limits", "Differences", "95 % confidence interval"]
    {
        assert!(page.contains(part), "{part} is not on the page");
    }
    assert!(succeeds(&experiments(folder, &["verify", "one"])).contains("all the same"));
    fs::write(folder.join("one/results.csv"), "changed").unwrap();
    assert_eq!(experiments(folder, &["verify", "one"]).status.code(), Some(1));
}

#[test]
fn an_autoscaled_replay_has_its_table_and_is_the_same_on_any_number_of_threads() {
    let workplace = tempfile::tempdir().unwrap();
    let folder = workplace.path();
    recording(folder);
    let [one, two] = ["1", "2"].map(|threads| {
        let line = "replay --trace google-2011:events --seeds 1 --warm-up 0s --reclaim medium";
        let mut arguments: Vec<&str> = line.split(' ').collect();
        arguments.extend([
            "--scale",
            "--auto-limits=vpa",
            "--explore",
            "--quiet",
            "--out",
            threads,
            "--threads",
            threads,
        ]);
        assert!(succeeds(&experiments(folder, &arguments)).contains("machines saved"));
        fs::read_to_string(folder.join(threads).join("results.json")).unwrap()
    });
    assert!(one == two && one.contains("shortages_per_task_day"));
    let page = fs::read_to_string(folder.join("1/index.html")).unwrap();
    for part in ["--scale hpa", "--auto-limits vpa", "relative slack", "Reservations track"] {
        assert!(page.contains(part), "{part} is not on the page");
    }
    assert!(!page.contains("--accounting"));
    let explored = fs::read_to_string(folder.join("1/explore.html")).unwrap();
    assert_eq!(explored.matches(r#""samples":[{"#).count(), 3, "one replay of each policy");
    assert!(succeeds(&experiments(folder, &["verify", "1"])).contains("all the same"));
}

#[test]
fn a_sweep_of_loads_concludes_that_the_control_loses_and_shows_the_recorded_schedule() {
    let workplace = tempfile::tempdir().unwrap();
    let run =
        |line: &str| succeeds(&experiments(workplace.path(), &line.split(' ').collect::<Vec<_>>()));
    run(
        "replay --trace part:200:google-2011-4h --until 40m --warm-up 5m --accounting limits --start empty \
         --offered-load 0.97,0.3 --queue fifo --policies recorded,borg-hybrid,random-fit --out out",
    );
    let read = |name| fs::read_to_string(workplace.path().join("out").join(name)).unwrap();
    let page = read("index.html");
    let verdict = "random-fit, the control, shows no clear difference in waiting CPU demand at offered load 0.3, and \
        leaves more CPU demand waiting at offered load 0.97.";
    for part in
        [verdict, "start: empty; queue: fifo; accounting: limits", "--offered-load 0.3,0.97"]
    {
        assert!(page.contains(part), "{part} is not on the page");
    }
    assert_eq!(
        page.matches("class=\"metrics\"").count(),
        page.matches("</i>recorded</th>").count()
    );
    for name in ["replay-load.svg", "replay-waiting.svg", "replay-waits.svg", "metrics.csv"] {
        assert!(read(name).contains("recorded"), "{name}");
    }
    assert!(run("verify out").contains("all the same"));
}

#[test]
fn score_queue_order_and_reclamation_add_up_to_the_gap() {
    let workplace = tempfile::tempdir().unwrap();
    let arguments =
        ["gap", "--trace", "part:100:google-2011-t0", "--json", "--figure", "new/curve.svg"];
    let gap: serde_json::Value =
        serde_json::from_str(&succeeds(&experiments(workplace.path(), &arguments))).unwrap();
    let [score, queue, reclamation, whole, guaranteed, right_sized] =
        [0, 1, 2, 3, 4, 5].map(|at| gap["differences"][at]["machines"].as_f64().unwrap());
    assert!((score + queue + reclamation - whole).abs() < 1e-9);
    assert!(reclamation > 0.0 && right_sized < guaranteed && guaranteed <= whole, "{gap}");
    assert!(
        fs::read_to_string(workplace.path().join("new/curve.svg")).unwrap().contains("Borg paper")
    );
}
