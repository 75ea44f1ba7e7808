//! Tests of the program: its answers, its errors, and the files that it writes.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

/// A part of the bundled cell, for tests that are not about its size.
const PART: &str = "--trace=part:1500:google-2011-t0";

fn optimizer(folder: &Path, args: &[&str]) -> Output {
    let program =
        Command::new(env!("CARGO_BIN_EXE_optimizer")).args(args).current_dir(folder).output();
    program.unwrap()
}

fn examples() -> String {
    format!("cell:{}/../examples/constraints", env!("CARGO_MANIFEST_DIR"))
}

pub(crate) fn json(output: &Output) -> Value {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Checks that bad input gives exit code 2 and a single line that contains `part`, and that nothing
/// is written.
fn check_refused(args: &[&str], part: &str) {
    let folder = tempfile::tempdir().unwrap();
    let output = optimizer(folder.path(), args);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{args:?}: {said}");
    assert_eq!(said.lines().count(), 1, "{said}");
    assert!(said.contains(part), "{said}");
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}

#[test]
fn bad_input_is_refused_in_one_line() {
    check_refused(&["compact", "--budget", "soon"], "is not a budget");
    check_refused(&["compact", "--budget", "10"], "is not a budget");
    check_refused(&["pareto", "--budgets", "1s,200steps", "--trials", "1"], "cannot mix");
    check_refused(&["bound", "--pending-allowance", "1.5"], "at least 0 and below 1");
    check_refused(&["bound", "--pending-allowance=0", "--pending-share=1%"], "takes the place");
    check_refused(&["bound", "--trace", "nowhere"], "nowhere");
    check_refused(&["compact", "--against", "best-fit,worst"], "worst");
    let repack = ["repack", "--trace", &examples(), "--quiet", "--max-moves", "5"];
    for (more, part) in [
        (&["--empty", "none", "--placements", "a.csv"][..], "no machine is called \"none\""),
        (&["--empty", "m", "--goal", "overload"], "does not go with"),
        (&["--max-load", "0"], "above 0"),
        (&["--moves", "no/folder.csv"], "cannot write"),
    ] {
        check_refused(&[&repack, more].concat(), part);
    }
    check_refused(&["serve", "--cell", "nowhere"], "HOST:PORT");
    check_refused(&["serve", "--budget", "1s", "--patience", "1s"], "--patience is 2s to 60s");
    check_refused(&["verify", "--certificate", "missing.json"], "missing.json");
}

#[test]
fn verify_refuses_foreign_and_damaged_certificates() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("c.json");
    let google = ["--trials", "1", "--certificate", "c.json"];
    json(&optimizer(folder.path(), &[&["bound", "--json", "--rounds", "0"], &google[..]].concat()));
    let check = |args: &[&str], part: &str| {
        let output = optimizer(folder.path(), &[&["verify"], &google[..], args].concat());
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains(part) && said.lines().count() == 1, "{said}");
    };
    assert!(optimizer(folder.path(), &[&["verify"], &google[..]].concat()).status.success());
    check(&["--trace", &examples()], "another workload");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replacen("\"version\":2", "\"version\":3", 1)).unwrap();
    check(&[], "version 3");
    let mut lowered: Value = serde_json::from_str(&text).unwrap();
    let value = &mut lowered["certificates"][0]["machines"][4]["value"];
    *value = (value.as_u64().unwrap() - 1).into();
    std::fs::write(&file, lowered.to_string()).unwrap();
    check(&[], "proves");
    std::fs::write(&file, "{").unwrap();
    check(&[], "c.json");
}

#[test]
fn a_budget_of_zero_keeps_greedys_plan_and_steps_give_the_same_on_any_number_of_threads() {
    let folder = tempfile::tempdir().unwrap();
    let compact = |more: &[&str]| {
        let args = ["compact", PART, "--pending-allowance", "0", "--trials", "2", "--json"];
        let mut answer = json(&optimizer(folder.path(), &[&args[..], more].concat()));
        answer["seconds"].take();
        answer["search_seconds_by_trial"].take();
        answer["path_by_trial"].take();
        answer
    };
    let greedy = compact(&["--budget", "0"]);
    assert_eq!(greedy["machines_by_trial"], greedy["greedy_by_trial"]);
    let one = compact(&["--budget", "20000steps", "--threads", "1"]);
    let two = compact(&["--budget", "20000steps", "--threads", "2"]);
    assert_eq!(one, two);
    for trial in 0..2 {
        let of = |key: &str| one[key][trial].as_u64().unwrap();
        assert!(of("machines_by_trial") < of("greedy_by_trial"));
        assert!(of("machines_by_trial") >= of("lower_bound_by_trial"));
    }
}

#[test]
fn more_budget_is_never_worse() {
    let folder = tempfile::tempdir().unwrap();
    let args =
        ["pareto", PART, "--pending-allowance", "0", "--trials", "1", "--json", "--trade", "none"];
    let budgets = ["--budgets", "15000steps,5000steps,10000steps"];
    let answer = json(&optimizer(folder.path(), &[&args[..], &budgets[..]].concat()));
    let points = answer["points"].as_array().unwrap();
    let names: Vec<&str> = points.iter().map(|point| point["name"].as_str().unwrap()).collect();
    assert_eq!(names[..4], ["greedy", "5000 steps", "10000 steps", "15000 steps"]);
    let machines: Vec<u64> =
        points.iter().map(|point| point["machines_median"].as_u64().unwrap()).collect();
    assert!(machines.is_sorted_by(|a, b| a >= b), "{machines:?}");
    assert!(machines[0] > machines[3]);
}

#[test]
fn a_workload_that_does_not_fit_exits_with_1_and_names_the_constraints_to_blame() {
    // Job `nowhere` needs an old kernel and many cores, and no machine has both.
    let folder = tempfile::tempdir().unwrap();
    let args = ["--trace", &examples(), "--trials", "2", "--certificate", "c.json"];
    let tolerant = ["bound", "--pending-allowance", "0.2", "--rounds", "0"];
    assert!(optimizer(folder.path(), &[&tolerant, &args[..]].concat()).status.success());
    for command in ["bound", "verify", "compact", "pareto"] {
        let output = optimizer(folder.path(), &[&[command], &args[..]].concat());
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{command}: {said}");
        assert_eq!(said.lines().count(), 1, "{said}");
        let why = "because of cores > 16 or kernel < 6, one of which has to be lifted \
                   (for example job nowhere)";
        assert!(said.contains(why), "{command}: {said}");
    }
}

#[test]
fn other_policies_are_compared_on_the_same_trials() {
    let folder = tempfile::tempdir().unwrap();
    let args =
        ["compact", PART, "--pending-allowance", "0", "--trials", "2", "--budget", "3000steps"];
    let against = ["--against", "best-fit,least-loss"];
    let answer = json(&optimizer(folder.path(), &[&args[..], &against, &["--json"]].concat()));
    let others = answer["against"].as_array().unwrap();
    assert_eq!(others[0]["policy"], "best-fit");
    assert_eq!(others[1]["machines_by_trial"], answer["greedy_by_trial"]);
    let zero = serde_json::json!({"mean": 0.0, "low": 0.0, "high": 0.0});
    assert_eq!(others[1]["greedy_fewer_percent"], zero);
    let machines = |of: &Value, trial: usize| of[trial].as_f64().unwrap();
    for other in others {
        let fewer = |trial: usize| {
            let theirs = machines(&other["machines_by_trial"], trial);
            100.0 * (theirs - machines(&answer["machines_by_trial"], trial)) / theirs
        };
        let found = &other["fewer_percent"];
        let mean = (fewer(0) + fewer(1)) / 2.0;
        assert!((found["mean"].as_f64().unwrap() - mean).abs() < 1e-9);
        assert!(found["low"].as_f64().unwrap() <= mean && mean <= found["high"].as_f64().unwrap());
    }
    let one = ["compact", "--trace", &examples(), "--pending-allowance", "0.2", "--trials", "1"];
    let output = optimizer(folder.path(), &[&one[..], &["--against", "best-fit"]].concat());
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("a confidence interval, which needs two trials"), "{said}");
}

#[test]
fn tasks_that_the_search_cannot_move_are_counted_by_reason() {
    let folder = tempfile::tempdir().unwrap();
    let check = |example: &str, held: &[(&str, u64)]| {
        let trace = format!("cell:{}/../examples/{example}", env!("CARGO_MANIFEST_DIR"));
        let args = ["compact", "--trace", &trace, "--pending-allowance", "0.5", "--trials", "1"];
        let args = [&args[..], &["--clone", "4", "--budget", "0"]].concat();
        let report = json(&optimizer(folder.path(), &[&args[..], &["--json"]].concat()));
        for key in ["allocs", "tied", "kubernetes"] {
            let of = held.iter().find(|(name, _)| *name == key).map_or(0, |(_, count)| *count);
            assert_eq!(report["held"][key], of, "{example}: {key}");
        }
        let said = optimizer(folder.path(), &args).stdout;
        let is_said = String::from_utf8_lossy(&said).contains("left where greedy put them");
        assert_eq!(is_said, !held.is_empty(), "{example}");
    };
    check("constraints", &[]);
    check("gpus", &[]);
}

#[test]
fn batches_are_better_than_greedy_and_the_same_on_any_number_of_threads() {
    let folder = tempfile::tempdir().unwrap();
    let batch = |threads: &str| {
        let args = ["batch", "--machines", "2000", "--fill", "0.99", "--tasks", "200", "--json"];
        let more = ["--budget", "300steps", "--threads", threads];
        let mut answer = json(&optimizer(folder.path(), &[&args[..], &more].concat()));
        answer["batches"][0]["seconds"].take();
        answer["batches"][0]["greedy_seconds"].take();
        answer
    };
    let one = batch("1");
    assert_eq!(one, batch("2"));
    assert_eq!(one["better_count"], 1);
    let found = &one["batches"][0];
    assert!(found["solves"].as_u64().unwrap() > 0, "no part was solved: {found}");
    let figure = |plan: &str, key: &str| found[plan][key].as_f64().unwrap();
    assert!(figure("plan", "net_worth_machines") > figure("greedy", "net_worth_machines"));
}

#[test]
fn options_that_do_not_go_together_are_refused() {
    check_refused(
        &["batch", "--start", "recorded", "--fill", "0.5"],
        "--fill and --tasks do not apply",
    );
    check_refused(
        &["batch", "--start", "recorded", "--tasks", "5"],
        "--fill and --tasks do not apply",
    );
    check_refused(&["batch", "--start", "recorded", "--batches", "2"], "remove --batches");
    check_refused(&["batch", "--fill", "-1"], "not in 0..=1");
    check_refused(&["batch", "--max-victims", "-1"], "--max-victims");
    check_refused(&["batch", "--trace", &examples()], "smaller --fill");
    check_refused(&["pareto", "--trade", "none,moves"], "cannot be combined");
    let manifests = format!("manifests:{}/../examples/manifests", env!("CARGO_MANIFEST_DIR"));
    let folder = tempfile::tempdir().unwrap();
    let args = ["batch", "--trace", &manifests, "--start", "recorded", "--max-victims", "1"];
    let output = optimizer(folder.path(), &args);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && said.contains("Kubernetes cluster"), "{said}");
}

#[test]
fn verify_refuses_certificates_of_pack() {
    let folder = tempfile::tempdir().unwrap();
    let of = ["--trace", &examples(), "--certificate", "c.json"];
    let packed = json(&optimizer(folder.path(), &[&["pack", "--json"], &of[..]].concat()));
    assert!(packed["gap"].as_f64().unwrap() >= 0.0);
    let output = optimizer(folder.path(), &[&["verify"], &of[..]].concat());
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("how much can be placed") && said.lines().count() == 1, "{said}");
}

#[test]
fn plans_and_moves_obey_the_taints_of_a_kubernetes_cluster() {
    // Two nodes of 4 cores run a pod of one core each, and a third pod waits. Tainted, they take no pod at all.
    for (taints, placed_count, move_count) in [("", 3, 1), ("{key: a, effect: NoSchedule}", 0, 0)] {
        let node = |name| {
            format!("---\n{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}, spec: {{taints: [{taints}]}},
            status: {{allocatable: {{cpu: 4, memory: 8Gi, pods: 9}}}}}}\n")
        };
        let pod = |on| {
            format!("---\n{{apiVersion: v1, kind: Pod, metadata: {{name: p{on}}},
            spec: {{nodeName: '{on}', containers: [{{name: c, resources: {{requests: {{cpu: 1}}}}}}]}}}}\n")
        };
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(
            folder.path().join("dump.yaml"),
            ["a", "b"].map(node).concat() + &["a", "b", ""].map(pod).concat(),
        )
        .unwrap();
        let answer = |line: &[&str]| -> Value {
            let output = optimizer(
                folder.path(),
                &[line, &["--manifests=dump.yaml", "--budget=0", "--json"]].concat(),
            );
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
        };
        assert_eq!(answer(&["pack"])["placed_count"], placed_count);
        assert_eq!(
            answer(&["repack", "--start=recorded", "--max-moves=9", "--force"])["move_count"],
            move_count
        );
    }
}

#[test]
fn repack_names_its_pods_leads_with_the_safe_drain_and_keeps_a_bare_pod() {
    let objects = |(node, has_controller): (&str, bool)| {
        let owner = serde_json::json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u",
    "controller": has_controller});
        [
            serde_json::json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node},
    "status": {"allocatable": {"cpu": 4, "memory": "8Gi", "pods": 9}}}),
            serde_json::json!({"apiVersion": "v1", "kind": "Pod",
    "metadata": {"name": format!("on-{node}"), "ownerReferences": [owner]},
    "spec": {"nodeName": node, "containers": [{"name": "c", "resources": {"requests": {"cpu": 1}}}]}}),
        ]
    };
    let folder = tempfile::tempdir().unwrap();
    let dump = Value::from([("a", false), ("b", true)].map(objects).concat());
    std::fs::write(folder.path().join("dump.json"), dump.to_string()).unwrap();
    let line =
        ["repack", "--manifests=dump.json", "--max-moves=9", "--budget=0", "--moves=moves.csv"];

    let report = json(&optimizer(folder.path(), &[&line[..], &["--json"]].concat()));
    assert_eq!(report["safe_to_drain"], serde_json::json!(["b"]));
    assert_eq!(report["moves"][0]["pod"], "default/on-b");
    let moves = std::fs::read_to_string(folder.path().join("moves.csv")).unwrap();
    assert!(
        moves.starts_with("task,from,to,cost,gain,pod\n") && moves.ends_with(",default/on-b\n"),
        "{moves}"
    );
    let text = String::from_utf8(optimizer(folder.path(), &line).stdout).unwrap();
    assert!(
        text.starts_with("safe to drain: 1 of 2")
            && text.contains("keep a: default/on-a has no controller"),
        "{text}"
    );

    let protected = dump
        .to_string()
        .replace(r#""name":"b""#, r#""name":"b","labels":{"node-role.kubernetes.io/master":""}"#);
    std::fs::write(folder.path().join("dump.json"), protected).unwrap();
    let report = json(&optimizer(folder.path(), &[&line[..], &["--json", "--empty=b"]].concat()));
    assert_eq!(report["safe_to_drain"], serde_json::json!([]));
}

#[test]
fn no_output_replaces_the_cell_or_another_output() {
    let folder = tempfile::tempdir().unwrap();
    let cell = "machines: [{ name: m, count: 2, cpu: 4, ram: 8GiB }]\n\
        jobs: [{ name: web, user: ann, priority: 200, count: 2, limit: { cpu: 1, ram: 1GiB } }]\n";
    std::fs::write(folder.path().join("cell.yaml"), cell).unwrap();
    for (line, problem) in [
        ("bound --certificate ./cell.yaml", "would replace the input"),
        ("compact --certificate cell.yaml", "would replace the input"),
        ("pack --placements cell.yaml", "would replace the input"),
        ("pack --placements same --certificate ./same", "named twice"),
        ("repack --max-moves 1 --placements new.csv --plan cell.yaml", "would replace the input"),
        ("repack --max-moves 1 --moves cell.yaml", "would replace the input"),
    ] {
        let args: Vec<&str> = line.split(' ').chain(["--trace", "cell:cell.yaml"]).collect();
        let output = optimizer(folder.path(), &args);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(problem), "{line}: {said}");
        assert_eq!(std::fs::read_to_string(folder.path().join("cell.yaml")).unwrap(), cell);
        assert_eq!(folder.path().read_dir().unwrap().count(), 1, "{line}");
    }
}
