//! Small cells with known optima, each of which needs one part of the searches or the bounds.

use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::json;

use crate::program::json;

/// Returns a command of `optimizer`, or of `fauxmaster`, which is the same file under another name.
pub(crate) fn command(line: &str) -> Command {
    let (mut command, mut words) = (Command::new(env!("CARGO_BIN_EXE_optimizer")), line.split(' '));
    command.arg0(words.next().unwrap()).args(words);
    command
}

#[test]
fn each_is_solved() {
    let Some(inputs) = test_support::shared("inputs/lab-2") else { return };
    let once = |line: &str| format!("{line} --pending-allowance 0 --trials 1");
    let (compact, bound) =
        (&once("optimizer compact --budget 100000steps"), &once("optimizer bound"));
    let replay = &"fauxmaster replay --cluster 11:cpu=64,ram=64Gi --accounting limits --until 1m --policy borg-hybrid+optimizer".to_owned();
    let extended = "59-bound-ignores-extended-resources/cluster.yaml";
    for (line, file, key, expected) in [
        (compact, "50-limit-per-machine-stops-search/limited.yaml", "/machines_median", json!(20)),
        (
            compact,
            "51-kubernetes-cluster-gets-no-search/cluster.yaml",
            "/machines_median",
            json!(20),
        ),
        (
            bound,
            "52-bound-ignores-anti-affinity/cell.yaml",
            "/machines_lower_bound/median",
            json!(12),
        ),
        (compact, "55-small-cell-not-solved/cell.yaml", "/is_optimal_by_trial/0", json!(true)),
        (compact, "56-compact-reports-weak-bound/cell.yaml", "/lower_bound", json!(20)),
        (compact, "56-compact-reports-weak-bound/cell.yaml", "/steps_by_trial/0", json!(0)),
        (
            replay,
            "57-replay-optimizer-behind-first-fit-decreasing/jobs.csv",
            "/metrics/wait_s/censored",
            json!(0),
        ),
        (&once("fauxmaster compact --policy kube-default"), extended, "/lower_bound", json!(8)),
        (bound, extended, "/machines_lower_bound/median", json!(8)),
    ] {
        let format = match file.rsplit('/').next() {
            Some("cluster.yaml") => "manifests",
            Some("jobs.csv") => "jobs",
            _ => "cell",
        };
        let (folder, trace) = (
            tempfile::tempdir().unwrap(),
            format!("--trace={format}:{}", inputs.join(file).display()),
        );
        let report =
            json(&command(line).args([&trace, "--json"]).current_dir(&folder).output().unwrap());
        assert_eq!(report.pointer(key), Some(&expected), "{line} {file}");
    }
}

#[test]
fn the_limit_of_a_job_larger_than_half_the_cell_is_kept_or_said_to_be_soft() {
    let folder = tempfile::tempdir().unwrap();
    let job = json!({"name": "j", "user": "u", "priority": 0, "count": 5, "limit": {"cpu": 1}, "different_machines": true});
    let cell = json!({"version": 1, "machines": [{"name": "m", "count": 6, "cpu": 4, "ram": "8GiB"}], "jobs": [job]});
    std::fs::write(folder.path().join("cell.json"), cell.to_string()).unwrap();
    for (option, machines) in [("", 2), (" --keep-constraints", 5)] {
        for (verb, key) in [
            ("bound", "/machines_lower_bound/median"),
            ("verify", "/machines_lower_bound/median"),
            ("compact --budget 99steps", "/machines_median"),
            ("compact --budget 0 --against best-fit", "/against/0/machines_median"),
            ("pareto --budgets 99steps --trade none", "/points/1/machines_median"),
        ] {
            let line = format!("optimizer {verb} --trace cell:cell.json --json{option}");
            let said = command(&line).current_dir(&folder).output().unwrap();
            assert_eq!(json(&said).pointer(key), Some(&json!(machines)), "{line}");
            let is_told = String::from_utf8_lossy(&said.stderr).contains("1 job larger than half");
            assert_eq!(is_told, option.is_empty(), "{line}");
        }
    }
}

#[test]
fn a_certificate_of_version_1_proves_what_it_did_without_the_limits_of_jobs() {
    let folder = tempfile::tempdir().unwrap();
    let job = json!({"name": "j", "user": "u", "priority": 0, "count": 5, "limit": {"cpu": 1}, "different_machines": true});
    let cell = json!({"version": 1, "machines": [{"name": "m", "count": 10, "cpu": 4, "ram": 8}], "jobs": [job]});
    let old = json!({"version": 1, "certificates": [{"method": "volume-cpu", "denominator_log2": 0,
        "tasks": [{"demand": [1000, 0, 0, 0, 0, 0], "constraints": [], "price": 1000}],
        "machines": [{"capacity": [4000, 8, null, 0, 4000, 8], "value": 4000, "multipliers": [1, 0, 0, 0, 0, 0], "knapsack": null}]}]});
    for (name, text) in [("cell.json", cell), ("proof.json", old)] {
        std::fs::write(folder.path().join(name), text.to_string()).unwrap();
    }
    let proven = ["verify", "bound", "verify"].map(|verb| {
        let mut command = command(&format!(
            "optimizer {verb} --trace cell:cell.json --certificate proof.json --json"
        ));
        json(&command.current_dir(&folder).output().unwrap())["machines_lower_bound"]["median"]
            .clone()
    });
    assert_eq!(proven, [2, 5, 5]);
}

#[test]
fn repack_lets_a_daemon_go_with_its_node_and_names_the_rules_of_a_cluster() {
    let node = |name: &str, pods: u8| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {"allocatable": {"cpu": 4, "memory": 9, "pods": pods}}});
    let pod = |name: &str, kind: &str, on: &str| {
        let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": true});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("{name}-{on}"), "ownerReferences": [owner]},
            "spec": {"nodeName": on, "containers": [{"name": "c", "resources": {"requests": {"cpu": "1200m"}}}]}})
    };
    for (pods, expected) in [(9, json!([1.0, 1, null])), (2, json!([0.0, 0, 2]))] {
        let items = ["a", "b"]
            .map(|it| [node(it, pods), pod("agent", "DaemonSet", it), pod("web", "ReplicaSet", it)])
            .concat();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(
            folder.path().join("all.json"),
            json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string(),
        )
        .unwrap();
        let mut command =
            command("optimizer repack --manifests all.json --max-moves 9 --budget 4steps --json");
        let report: serde_json::Value =
            serde_json::from_slice(&command.current_dir(&folder).output().unwrap().stdout).unwrap();
        assert_eq!(
            json!([
                report["gain"],
                report["move_count"],
                report["blocked"]["rules of the cluster"]
            ]),
            expected
        );
    }
}
