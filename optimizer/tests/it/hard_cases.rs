//! Small cells with known optima, each of which needs one part of the searches or the bounds.

use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::{Value, json};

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

/// Checks that each command finds or proves the number of machines that belongs to some options.
fn check_needs(machines: &Value, jobs: &[Value], expected: &[(&str, usize)]) {
    let folder = tempfile::tempdir().unwrap();
    let cell = json!({"version": 1, "machines": [machines], "jobs": jobs});
    std::fs::write(folder.path().join("cell.json"), cell.to_string()).unwrap();
    for (options, count) in expected {
        for (verb, key) in [
            ("fauxmaster compact", "/machines_median"),
            ("optimizer bound", "/machines_lower_bound/median"),
            ("optimizer verify", "/machines_lower_bound/median"),
            ("optimizer compact --budget 99steps", "/machines_median"),
            ("optimizer compact --budget 0 --against best-fit", "/against/0/machines_median"),
            ("optimizer pareto --budgets 99steps --trade none", "/points/1/machines_median"),
        ] {
            let line = format!("{verb} --trace cell:cell.json --trials 1 --json{options}");
            let said = command(&line).current_dir(&folder).output().unwrap();
            assert_eq!(json(&said).pointer(key), Some(&json!(count)), "{line}");
        }
    }
}

#[test]
fn the_limit_of_a_job_larger_than_half_the_cell_is_soft_only_on_request() {
    let job = json!({"name": "j", "user": "u", "priority": 0, "count": 5, "limit": {"cpu": 1}, "different_machines": true});
    let machines = json!({"name": "m", "count": 6, "cpu": 4, "ram": "8GiB"});
    let expected = [("", 5), (" --keep-constraints", 5), (" --keep-constraints=false", 2)];
    check_needs(&machines, &[job], &expected);
}

#[test]
fn a_share_of_the_demand_stays_pending_unless_tasks_are_counted() {
    let job = |name: &str, priority: u8, count: u16, cpu: &str| json!({"name": name, "user": "u", "priority": priority, "count": count, "limit": {"cpu": cpu}});
    let machines = json!({"name": "m", "count": 6, "cpu": 10, "ram": "8GiB"});
    // Of 20.03 cores, three small tasks are within 0.2 %.
    let jobs = [job("large", 100, 1, "10"), job("small", 0, 1003, "10m")];
    check_needs(&machines, &jobs, &[("", 2), (" --pending-share 0", 3)]);
    let jobs = [job("large", 0, 1, "10"), job("small", 100, 500, "10m")];
    check_needs(&machines, &jobs, &[("", 2), (" --pending-allowance 0.2%", 1)]);
    // A tenth of the demand is many tiny tasks, but only one of the others.
    let jobs = [job("tiny", 100, 100, "1m"), job("middle", 0, 15, "2")];
    check_needs(&machines, &jobs, &[(" --pending-share 10%", 3)]);
}

#[test]
fn a_certificate_for_softened_rules_holds_for_the_hard_ones() {
    let folder = tempfile::tempdir().unwrap();
    let job = json!({"name": "j", "user": "u", "priority": 0, "count": 5, "limit": {"cpu": 1}, "different_machines": true});
    let cell = json!({"version": 1, "machines": [{"name": "m", "count": 6, "cpu": 4, "ram": 8}], "jobs": [job]});
    std::fs::write(folder.path().join("cell.json"), cell.to_string()).unwrap();
    for verb in ["bound --keep-constraints=false", "verify"] {
        let mut command = command(&format!("optimizer {verb} --trace cell:cell.json --json"));
        let report = json(&command.current_dir(&folder).output().unwrap());
        assert_eq!(report["machines_lower_bound"]["median"], 2, "{verb}");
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
        let report: Value =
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
