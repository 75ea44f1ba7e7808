//! Tests the program `fauxmaster` as users run it: JSON keys, exit codes and one-line errors.

use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;

pub(crate) fn example(name: &str) -> String {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../examples").join(name);
    format!("cell:{}", folder.display())
}

pub(crate) fn run(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_fauxmaster")).args(args).output().unwrap()
}

pub(crate) fn json(args: &[&str]) -> Value {
    let output = run(args);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn has_keys(value: &Value, keys: &[&str]) {
    for key in keys {
        assert!(value.get(key).is_some(), "no key {key} in {value}");
    }
}

/// Checks that a command line fails with exit code 2, with one line on stderr that contains all
/// `parts`, and with nothing on stdout.
pub(crate) fn is_refused(args: &[&str], parts: &[&str]) {
    let output = run(args);
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{args:?}: {stderr}");
    assert!(output.stdout.is_empty(), "{args:?}");
    assert_eq!(stderr.lines().count(), 1, "{args:?}: {stderr}");
    for part in parts {
        assert!(stderr.contains(part), "{args:?}: {stderr:?} lacks {part:?}");
    }
}

#[test]
fn pack_prints_the_keys_that_scripts_rely_on() {
    let report = json(&["pack", "--trace", &example("hello"), "--json", "--seed", "7"]);
    has_keys(
        &report,
        &[
            "policy",
            "seed",
            "machine_count",
            "task_count",
            "placed_count",
            "pending_count",
            "pending_by_band",
            "allocation",
            "stranding",
            "seconds",
            "decisions_per_second",
            "peak_memory_bytes",
            "assignment_hash",
        ],
    );
    assert_eq!(report["policy"], "least-loss");
    assert_eq!(report["seed"], 7);
    assert_eq!(report["placed_count"], 2);
}

#[test]
fn compact_prints_the_keys_that_scripts_rely_on() {
    let trace = example("hello");
    let args = ["compact", "--trace", &trace, "--trials", "3", "--json", "--threads", "2"];
    let report = json(&args);
    has_keys(
        &report,
        &[
            "policy",
            "seed",
            "trials",
            "machines_p90",
            "machines_median",
            "machines_min",
            "machines_max",
            "machines_by_trial",
            "lower_bound",
            "seconds",
        ],
    );
    assert_eq!(report["machines_by_trial"].as_array().unwrap().len(), 3);
}

#[test]
fn why_adds_up_to_the_number_of_machines() {
    let trace = example("constraints");
    let why = json(&["why", "--trace", &trace, "--task", "nowhere/0", "--json"]);
    let ruled_out: u64 =
        why["ruled_out"].as_array().unwrap().iter().map(|pair| pair[1].as_u64().unwrap()).sum();
    assert_eq!(
        ruled_out + why["feasible_count"].as_u64().unwrap(),
        why["host_count"].as_u64().unwrap()
    );
    assert_eq!(why["pending"], true);
}

#[test]
fn why_under_a_kubernetes_policy_has_that_policys_reasons() {
    let folder = tempfile::tempdir().unwrap();
    let manifests = r#"
apiVersion: v1
kind: Node
metadata: { name: control }
spec: { taints: [{ key: control-plane, effect: NoSchedule }] }
status: { allocatable: { cpu: "4", memory: 8Gi, pods: "110" } }
---
apiVersion: v1
kind: Node
metadata: { name: worker }
status: { allocatable: { cpu: "4", memory: 8Gi, pods: "1" } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: default }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec: { containers: [{ name: web, resources: { requests: { cpu: 100m } } }] }
"#;
    std::fs::write(folder.path().join("cluster.yaml"), manifests).unwrap();
    let manifests = folder.path().to_str().unwrap();
    let task = "Deployment/default/web/1";
    let common = ["why", "--manifests", manifests, "--task", task, "--policy", "kube-default"];
    let why = json(&[&common[..], &["--json"]].concat());
    let taint = "node(s) had untolerated taint {control-plane: }";
    assert_eq!(why["ruled_out"], serde_json::json!([[taint, 1], ["Too many pods", 1]]));
    assert_eq!((&why["feasible_count"], &why["host_count"]), (&0.into(), &2.into()));
    let text = String::from_utf8(run(&common).stdout).unwrap();
    assert!(text.contains(taint) && !text.contains("single change"), "{text}");
}

#[test]
fn why_of_a_placed_task_answers_no() {
    let output = run(&["why", "--trace", &example("hello"), "--task", "hello/0"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stdout).unwrap().contains("is placed on machine"));
}

#[test]
fn every_switch_gives_the_same_assignment() {
    let hash = |switches: &[&str]| {
        let trace = example("spread");
        let args = [&["pack", "--trace", &trace, "--json"], switches].concat();
        json(&args)["assignment_hash"].clone()
    };
    let plain = hash(&[]);
    for switch in ["--no-equivalence", "--no-cache", "--no-index"] {
        assert_eq!(hash(&[switch]), plain, "{switch}");
    }
}

#[test]
fn a_workload_that_fits_nowhere_answers_no() {
    let trace = example("constraints");
    let output = run(&["compact", "--trace", &trace, "--trials", "1", "--pending-allowance", "0"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stderr).unwrap().contains("does not fit"));
}

#[test]
fn bad_input_is_refused_in_one_line() {
    let hello = example("hello");
    is_refused(&["pack", "--policy", "borg"], &["unknown policy \"borg\"", "borg-hybrid"]);
    is_refused(&["pack", "--trace", "nonsense"], &["nonsense", "google-2011-t0"]);
    is_refused(&["pack", "--trace", "cell:/does/not/exist"], &["/does/not/exist"]);
    is_refused(&["pack", "--trace", &hello, "--machines", "9"], &["--clone"]);
    is_refused(&["pack", "--trace", &hello, "--machines", "0"], &["at least one machine"]);
    is_refused(&["compact", "--trace", &hello, "--trials", "0"], &["--trials", "1..=1100"]);
    let args = ["compact", "--trace", &hello, "--pending-allowance", "NaN"];
    is_refused(&args, &["pending allowance"]);
    is_refused(&["why", "--trace", &hello, "--task", "hello"], &["JOB/INDEX"]);
    is_refused(&["why", "--trace", &hello], &["--task <JOB/INDEX>"]);
    is_refused(&["pack", "--usage-ratio", "cpu=2,ram=1"], &["usage ratio", "at most 1"]);
    is_refused(&["pack", "--seed=-1"], &["--seed"]);
    is_refused(&["pack", "--sample", "0"], &["--sample"]);
    is_refused(&["pack", "--clone", "100000000000"], &["--clone"]);
    is_refused(&["compact", "--clone", "0"], &["--clone"]);
    is_refused(&["compact", "--threads", "100000"], &["--threads"]);
}

#[test]
fn a_wrong_row_is_named_and_lenient_reading_skips_it() {
    let folder = tempfile::tempdir().unwrap();
    let machines = "machine_id,platform,cpu_capacity,memory_capacity\n1,A,0.5,0.5\n";
    let tasks = "job_id,task_index,machine_id,state,priority,scheduling_class,user_no,\
                 cpu_request,memory_request,disk_request,different_machines\n\
                 1,0,1,running,9,3,1,0.1,0.1,0,0\n1,1,1,running,9,3,1,-0.1,0.1,0,0\n";
    std::fs::write(folder.path().join("cell_t0_machines.csv"), machines).unwrap();
    std::fs::write(folder.path().join("cell_t0_tasks.csv"), tasks).unwrap();
    let trace = format!("google-2011-t0:{}", folder.path().display());
    is_refused(&["pack", "--trace", &trace], &["cell_t0_tasks.csv:3", "cpu_request", "negative"]);
    let output = run(&["pack", "--trace", &trace, "--lenient", "--json"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(String::from_utf8(output.stderr).unwrap().contains("cell_t0_tasks.csv:3"));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["task_count"], 1);
}

/// Creates a folder with these files.
fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    folder
}

fn said(output: &Output) -> Vec<String> {
    let stderr = String::from_utf8(output.stderr.clone()).unwrap();
    stderr.lines().map(str::to_owned).collect()
}

const CELL: &str = "version: 1\nmachines: [{name: m, cpu: 4, ram: 8GiB}]\n\
    jobs: [{name: j, user: u, priority: 200, limit: {cpu: 1, ram: 512}}]\n";

#[test]
fn what_is_odd_is_said_one_line_a_kind_unless_told_to_be_quiet() {
    let folder = folder(&[("cell.yaml", CELL), ("more.yaml.txt", CELL)]);
    let trace = format!("cell:{}", folder.path().display());
    let pack = ["pack", "--trace", &trace];
    let [amount, file] = &said(&run(&pack))[..] else { panic!("two lines") };
    assert!(amount.starts_with("fauxmaster: 1 implausible values"), "{amount}");
    assert!(amount.contains("cell.yaml:3: job j: 512 is 512 bytes"), "{amount}");
    assert!(file.contains("1 files that are not read: ") && file.ends_with("more.yaml.txt"));
    assert_eq!(said(&run(&[&pack[..], &["--quiet"]].concat())), [""; 0]);
    // The bundled trace has no notes, because its README describes its oddities.
    assert_eq!(said(&run(&["pack", "--machines", "10"])), [""; 0]);
}

#[test]
fn tasks_that_wait_are_named_and_nothing_to_pack_is_an_error() {
    let waiting = "0,,1,0,5,0,ann,3,9,0.1,0.1,0,0\n0,,1,1,5,0,ann,3,9,0.1,0.1,0,0\n";
    let machines = ("machine_events/part-0.csv", "0,5,0,h,0.5,0.5\n");
    let all_wait = folder(&[machines, ("task_events/part-0.csv", waiting)]);
    let trace = format!("google-2011:{}", all_wait.path().display());
    let output = run(&["pack", "--trace", &trace]);
    assert_eq!(output.status.code(), Some(2));
    let [note, error] = &said(&output)[..] else { panic!("two lines") };
    assert!(note.contains("2 tasks that wait at that moment and are left out"), "{note}");
    assert!(error.contains("none of the trace's 2 tasks is running"), "{error}");
    let recorded = run(&["pack", "--trace", &trace, "--start", "recorded", "--json"]);
    assert_eq!(said(&recorded), [""; 0]);
    let report: Value = serde_json::from_slice(&recorded.stdout).unwrap();
    assert_eq!(report["placed_count"], 2);
}

#[test]
fn notes_concern_the_policy_that_packs() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../examples/manifests");
    let notes = |policy: &str| {
        let args = ["pack", "--manifests", folder.to_str().unwrap(), "--policy", policy];
        said(&run(&args)).join("\n")
    };
    assert!(notes("borg-hybrid").contains("Borg's policies do not see"));
    assert!(!notes("shape-fit-2").contains("Borg's policies do not see"));
    assert!(!notes("kube-default").contains("Borg's policies"));
}

#[test]
fn a_workload_comes_from_standard_input_and_from_below_home() {
    use std::io::Write;
    use std::process::Stdio;
    let folder = folder(&[("cells/a.yaml", CELL)]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
    command.args(["pack", "--quiet", "--json", "--trace"]).stdout(Stdio::piped());
    let mut piped = command.arg("cell:-").stdin(Stdio::piped()).spawn().unwrap();
    piped.stdin.take().unwrap().write_all(CELL.as_bytes()).unwrap();
    let piped: Value = serde_json::from_slice(&piped.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(piped["placed_count"], 1);
    let output = Command::new(env!("CARGO_BIN_EXE_fauxmaster"))
        .args(["pack", "--json", "--trace", "cell:~/cells"])
        .env("HOME", folder.path())
        .output()
        .unwrap();
    let below_home: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(below_home["assignment_hash"], piped["assignment_hash"]);
}

#[test]
fn manifests_are_a_trace_by_another_name() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../examples/manifests");
    let folder = folder.to_str().unwrap();
    let trace = format!("manifests:{folder}");
    let by_option = json(&["pack", "--manifests", folder, "--json"]);
    let by_trace = json(&["pack", "--trace", &trace, "--json"]);
    assert_eq!(by_option["assignment_hash"], by_trace["assignment_hash"]);
    assert_eq!(by_option["placed_count"], 19);
    let said = run(&["pack", "--manifests", folder]).stderr;
    assert!(String::from_utf8(said).unwrap().contains("kinds that are not read"));
    json(&["compact", "--manifests", folder, "--trials", "2", "--threads", "1", "--json"]);
    let task = "StatefulSet/shop/db/2";
    assert_eq!(run(&["why", "--manifests", folder, "--task", task]).status.code(), Some(1));
    is_refused(&["pack", "--manifests", folder, "--trace", "google-2011-t0"], &["--manifests"]);
    is_refused(&["pack", "--manifests", "/no/such/folder"], &["/no/such/folder: cannot read"]);
}

fn cell_file(name: &str) -> String {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../examples/cell-file");
    folder.join(name).display().to_string()
}

#[test]
fn a_cell_file_answers_every_question() {
    let small = cell_file("small.cell");
    let ask = |question: &[&str]| json(&[&["load", &small, "--json"], question].concat());
    let status = ask(&["status"]);
    has_keys(&status, &["cell", "index", "at_ms", "jobs", "machines", "pending_count"]);
    assert_eq!(status["cell"], "small");
    let why = ask(&["why", "huge/0"]);
    assert_eq!(why["pending"], true);
    assert_eq!(why["host_count"], 4);
    assert_eq!(why["next_pass"], Value::Null);
    let pack = ask(&["pack", "--policy", "best-fit"]);
    assert_eq!(pack["accounting"], "recorded");
    assert_eq!(pack["pending_count"], 1);
    let compact = ask(&["compact", "--trials", "3"]);
    assert!(compact["machines_p90"].as_u64().unwrap() <= 4);
    let fits = ask(&["fits", &cell_file("more.yaml")]);
    has_keys(&fits, &["free_count", "preempting_count", "victim_count", "is_at_least"]);
    // `fits` takes a job in the cell, or a file, in which the user may be missing.
    assert_eq!(ask(&["fits", "web"])["present_count"], 4);
    let hello = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../examples/master/hello.yaml");
    assert_eq!(ask(&["fits", &hello.display().to_string()])["job"], "hello");
    is_refused(&["load", &small, "fits", "wbe"], &["no job \"wbe\"", "no such file"]);
    is_refused(&["load", &small, "fits", "/dev/zero"], &["longer than 64 MiB"]);
    let fork = ask(&["fork", "--policy", "best-fit", "--seed", "3"]);
    has_keys(&fork, &["recorded", "fork", "seconds", "fork_hash", "refused_operations"]);
    for side in ["recorded", "fork"] {
        let keys =
            ["over_time", "waits", "still_waiting", "evictions", "machines_used", "stranding"];
        has_keys(&fork[side], &keys);
    }
    assert_eq!(fork, ask(&["fork", "--policy", "best-fit", "--seed", "3"]));
}

#[test]
fn a_fork_repeats_the_runs_of_a_cron_job() {
    let Some(file) = test_support::shared("inputs/cell/14-fork-drops-cron-runs/cron.cell") else {
        return;
    };
    let fork = json(&["load", file.to_str().unwrap(), "fork", "--policy", "borg-hybrid", "--json"]);
    assert_eq!([&fork["recorded"]["finished"], &fork["fork"]["finished"]], [3, 3]);
}

#[test]
fn a_cell_file_is_asked_at_an_earlier_index() {
    let small = cell_file("small.cell");
    let last = json(&["load", &small, "status", "--json"]);
    let header = std::fs::read_to_string(&small).unwrap();
    let header: Value = serde_json::from_str(header.lines().next().unwrap()).unwrap();
    let first = header["first_index"].to_string();
    assert_eq!(last["index"], header["last_index"]);
    let then = json(&["load", &small, "--until", &first, "status", "--json"]);
    assert_eq!(then["index"], header["first_index"]);
    assert_eq!(then["jobs"].as_array().unwrap().len(), 1);
    is_refused(&["load", &small, "--until", "9999", "status"], &["small.cell", "9999", "holds"]);
    is_refused(&["load", &small, "why", "huge/7"], &["small.cell", "no task called \"huge/7\""]);
    is_refused(&["load", &small, "fork", "--policy", "borg"], &["unknown policy"]);
    let output = run(&["load", &small, "why", "web/0"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stdout).unwrap().contains("web/0 is running on machine"));
}

#[test]
fn a_compressed_cell_file_is_read_and_a_bad_one_is_refused_in_one_line() {
    use std::io::Write;
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let bytes = std::fs::read(cell_file("small.cell")).unwrap();
    let text = String::from_utf8(bytes.clone()).unwrap();
    let put = |name: &str, bytes: &[u8]| {
        std::fs::write(path(name), bytes).unwrap();
        path(name).display().to_string()
    };
    let mut gz = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gz.write_all(&bytes).unwrap();
    let gz = gz.finish().unwrap();
    let whole = put("whole.cell.gz", &gz);
    assert_eq!(json(&["load", &whole, "status", "--json"])["cell"], "small");

    let refused = |file: &str, parts: &[&str]| is_refused(&["load", file, "status"], parts);
    refused(&put("cut.cell", &bytes[..bytes.len() / 2]), &["cut.cell", "line ", "cut short"]);
    refused(&put("cut.cell.gz", &gz[..gz.len() / 2]), &["cut.cell.gz", "line ", "cut short"]);
    let newer = text.replacen("{\"cell_file\":1", "{\"cell_file\":99", 1);
    let newer = put("newer.cell", newer.as_bytes());
    refused(&newer, &["newer.cell", "line 1", "cell_file", "format 99 is newer", "newer version"]);
    let damaged = text.replacen("\"is_drained\":false", "\"is_drained\":maybe", 1);
    let damaged = put("damaged.cell", damaged.as_bytes());
    refused(&damaged, &["damaged.cell", "line 3", "machine.is_drained", "damaged"]);
    let changed = text.replacen("127.0.0.1:7001", "127.0.0.1:7009", 1);
    refused(&put("changed.cell", changed.as_bytes()), &["changed.cell", "line ", "checksum"]);
    refused(&put("other.csv", b"name,cpu\na,1\n"), &["other.csv", "line 1", "not a cell file"]);
    refused(&put("empty", b""), &["empty", "line 1", "not a cell file"]);
    refused("/does/not/exist", &["/does/not/exist", "No such file"]);
    refused(&folder.path().display().to_string(), &["directory"]);

    let small = cell_file("small.cell");
    let job =
        put("job.yaml", b"name: a\nuser: ann\npriority: 1\ncount: none\nlimit: {cpu: 1, ram: 1}\n");
    is_refused(&["load", &small, "fits", &job], &["job.yaml", ":4: field `count`"]);
    let job = put(
        "high.yaml",
        b"name: a\nuser: ann\npriority: 9999\ncount: 1\nlimit: {cpu: 1, ram: 1}\n",
    );
    is_refused(&["load", &small, "fits", &job], &["high.yaml", "priority", "9999"]);
}

#[test]
fn describe_prints_the_figures_of_a_trace_over_time() {
    // The first five minutes.
    let described = json(&["describe", "--until", "15m", "--json"]);
    let keys = ["trace", "jobs", "bands", "rate", "bursts", "repetition", "families", "machines"];
    has_keys(&described, &keys);
    assert_eq!(described["trace"], "google-2011-4h");
    assert_eq!(described["running_at_beginning"]["all"], 132_982);
    is_refused(&["describe", "google-2011-t0"], &["google-2011-t0", "google-2011-4h"]);
    is_refused(&["describe", "--until", "5m"], &["google-2011-4h", "nothing happens"]);
    // A trace without recorded places.
    let described = json(&["describe", "synthetic:0.01,seed=2", "--json"]);
    assert_eq!(described["running_at_beginning"]["all"], 132_969);
    assert!(described["new_tasks"].as_u64().unwrap() > 100);
}

#[test]
fn replay_prints_the_recorded_cell_and_what_a_policy_makes_of_it() {
    let recorded = json(&["replay", "--recorded", "--json", "--until", "1h"]);
    let hours = recorded["samples"].as_array().unwrap();
    assert_eq!(hours.len(), 3, "hours 0 and 1, and the last event");
    assert_eq!(hours[1]["running"]["all"], 134_563);
    assert!(hours[1]["in_project_units"]["requested_milli_cpu"]["all"].is_u64());
    let folder = tempfile::tempdir().unwrap();
    let events = folder.path().join("events");
    let replayed = json(&[
        "replay",
        "--json",
        "--until",
        "15m",
        "--warm-up",
        "0s",
        "--events",
        events.to_str().unwrap(),
    ]);
    has_keys(&replayed, &["policy", "allocation", "placed_by_policy", "bands", "tasks", "samples"]);
    // The tables that it wrote describe the same cell.
    let trace = format!("google-2011:{}", events.display());
    let again = json(&["replay", "--recorded", "--json", "--quiet", "--trace", &trace]);
    let last = |of: &Value| of["samples"].as_array().unwrap().last().unwrap()["running"].clone();
    assert_eq!(last(&again), last(&replayed));
}

#[test]
fn a_synthetic_trace_is_replayed_and_its_checkpoint_removed_at_the_end() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("state");
    let file = file.to_str().unwrap();
    let replay = ["replay", "--warm-up", "0s", "--json", "--checkpoint", file, "--trace"];
    let replayed = json(&[&replay[..], &["synthetic:0.01"]].concat());
    assert_eq!(replayed["trace"], "synthetic:0.01,seed=1,load=1,from=google-2011-4h");
    assert!(replayed["tasks"]["begun"].as_u64().unwrap() > 140_000);
    assert!(!std::path::Path::new(file).exists());
    std::fs::write(file, "something else").unwrap();
    is_refused(&[&replay[..], &["synthetic:0.01"]].concat(), &[file, "no checkpoint"]);
    is_refused(&["replay", "--trace", "synthetic:soon"], &["soon", "synthetic:DAYS"]);
    is_refused(&["replay", "--trace", "synthetic:1", "--recorded"], &["google-2011-4h"]);
    is_refused(&["pack", "--trace", "synthetic:1"], &["fauxmaster replay"]);
}

#[test]
fn a_moment_of_a_workload_that_is_drawn_from_a_recorded_schedule_is_packed() {
    for drawn in ["steady:3", "synthetic:0.01"] {
        let trace = format!("{drawn},from=part:30:google-2011-4h");
        let packed = json(&["pack", "--json", "--trace", &trace, "--at", "10m"]);
        assert!(packed["placed_count"].as_u64().unwrap() > 0, "{drawn}: {packed}");
    }
}

#[test]
fn a_replay_of_nothing_or_with_odd_times_is_refused() {
    is_refused(&["replay", "--trace", "google-2011-t0"], &["google-2011-t0", "google-2011-4h"]);
    is_refused(&["replay", "--until", "5m"], &["--until"]);
    is_refused(&["replay", "--until", "yesterday"], &["yesterday", "6h"]);
    is_refused(&["replay", "--master-away", "2h/1h"], &["never be there"]);
    is_refused(&["replay", "--sample-every", "1ms"], &["--sample-every"]);
    is_refused(&["replay", "--load", "much"], &["factor"]);
    let folder = tempfile::tempdir().unwrap();
    let row = "600000000,,7,0,5,4,ann,0,0,0.1,0.05,0.0001,0\n";
    for (table, text) in [("machine_events", "0,5,0,,1,1\n"), ("task_events", row)] {
        std::fs::create_dir(folder.path().join(table)).unwrap();
        std::fs::write(folder.path().join(table).join("part-1.csv"), text).unwrap();
    }
    let trace = format!("google-2011:{}", folder.path().display());
    is_refused(&["replay", "--trace", &trace], &["all events come after time 0", "first part"]);
}

#[test]
fn the_recorded_schedule_is_not_autoscaled() {
    for option in ["--scale", "--auto-limits"] {
        is_refused(&["replay", option, "--recorded"], &[option, "--recorded"]);
    }
}

#[test]
fn the_standard_names_of_options_mean_the_same() {
    let replay = |options: &str| {
        let line = format!(
            "replay --trace part:200:google-2011-4h --warm-up 0s --until 25m --json {options}"
        );
        json(&line.split_whitespace().collect::<Vec<_>>())["bands"].clone()
    };
    let released = replay("--pass-every 7s --master-away 1m/3m --children open");
    assert_eq!(
        released,
        replay("--scheduling-interval 7s --master-outage 1m/3m --children open-loop")
    );
    assert_ne!(released, replay("--children closed-loop"));
}

#[test]
fn a_pipe_gets_the_summary_unless_it_asks_for_everything() {
    let text = |more: &[&str]| {
        let words = ["replay", "--trace", "steady:20", "--until", "15m", "--warm-up", "0s"];
        String::from_utf8(run(&[&words, more].concat()).stdout).unwrap()
    };
    let (usual, full) = (text(&[]), text(&["--full"]));
    assert_eq!(usual, text(&["--full", "--brief"]));
    assert!(usual.starts_with("Replayed 900 s") && usual.lines().count() <= 25, "{usual}");
    assert!(full.contains("evictions per task-week") && !full.contains("Add --full"), "{full}");
}

#[test]
fn aliases_of_policies_work_but_are_not_listed() {
    let list = String::from_utf8(run(&["policies"]).stdout).unwrap();
    let is_listed = |name| list.lines().any(|line| line.split_whitespace().next() == Some(name));
    assert!(list.starts_with("Policies:") && is_listed("kube-1.36"), "{list}");
    for alias in ["kube-default", "kube-default-all-nodes", "kube-most-allocated"] {
        assert!(!is_listed(alias), "{list}");
        let report = json(&["pack", "--trace", &example("hello"), "--policy", alias, "--json"]);
        assert_eq!(report["policy"], alias);
    }
}

#[test]
fn less_work_waits_in_a_full_cell_with_the_optimizer() {
    let waited = |policy| -> f64 {
        let words = "replay --trace steady:200,rate=10 --accounting limits --until 15m --warm-up 5m --pass-every 1s \
            --queue round-robin --after-eviction continue --json --policy";
        let report = json(&Vec::from_iter(words.split(' ').chain([policy])));
        let bands = report["bands"].as_array().unwrap().iter();
        bands.map(|band| band["worth_hours_pending"].as_f64().unwrap()).sum()
    };
    assert!(waited("borg-hybrid+optimizer") < waited("borg-hybrid"));
    is_refused(&["replay", "--policy", "best-fit+optimizer", "--budget", "500ms"], &["500steps"]);
}

#[test]
fn a_replay_refuses_a_sample_for_kubernetes_and_a_fill_in_percent() {
    let sampled = ["replay", "--policy", "kube-1.34", "--sample", "5"];
    is_refused(&sampled, &["percentageOfNodesToScore"]);
    is_refused(&["replay", "--trace", "steady:10,fill=98"], &["`fill` is 0.01 to 2"]);
}
