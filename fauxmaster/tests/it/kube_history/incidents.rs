//! Events in real clusters after which the recorded pods are not simply the demand.

use serde_json::{Value, json};

use super::{HOST, Outcome, Script, node, on, patched, pod};

fn evicted(pod: Value) -> Value {
    let condition =
        json!({"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"});
    patched(pod, &json!({"status": {"conditions": [condition]}}))
}

fn with_taints(name: &str, effect: &str, keys: &[&str]) -> Value {
    let taints = Vec::from_iter(keys.iter().map(|key| json!({"key": key, "effect": effect})));
    node(name, &json!({"spec": {"taints": taints}}))
}

fn node_seconds(outcome: &Outcome) -> f64 {
    (outcome.metric("nodes_in_use") * 3600.0).round()
}

#[test]
fn a_job_that_resumes_from_a_checkpoint_keeps_all_its_work() {
    let mut script = Script::with_nodes("a1");
    let [first, second] = ["Job/work-0", "Job/work-1"].map(|name| pod(name, 1.0, &on("a1")));
    script.set(10, first.clone());
    script.delete(3010, evicted(first));
    script.set(3020, second.clone());
    script.set(3120, patched(second, &json!({"status": {"phase": "Succeeded"}})));
    assert_eq!(
        ["", "--recorded"].map(|options| node_seconds(&script.replay(options))),
        [3100.0; 2]
    );
}

#[test]
fn a_pod_whose_local_disk_was_lost_follows_its_new_disk() {
    let mut script = Script::with_nodes("a1 a2");
    let database = |name| {
        let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data"}});
        pod("StatefulSet/db-0", 1.0, &json!({"nodeName": name, "volumes": [volume]}))
    };
    let object = |kind, name, spec| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    for (second, name) in [(0, "a1"), (650, "a2")] {
        let term = json!({"matchExpressions": [{"key": HOST, "operator": "In", "values": [name]}]});
        script.set(
            second,
            object(
                "PersistentVolume",
                name,
                json!({"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}),
            ),
        );
        script.set(second, object("PersistentVolumeClaim", "data", json!({"volumeName": name})));
        script.set(second, database(name));
    }
    script.delete(600, node("a1", &json!({})));
    script.delete(640, database("a1"));
    assert_eq!(script.replay("").starts("db"), "0@a1 650@a2");
}

#[test]
fn a_deleted_pod_that_is_stuck_ends_a_minute_after_its_grace_period() {
    let mut script = Script::with_nodes("a1");
    let stuck = pod("ReplicaSet/old-0", 1.0, &on("a1"));
    script.set(0, stuck.clone());
    script.set(
        600,
        patched(stuck, &json!({"metadata": {"deletionTimestamp": "1970-01-01T00:10:30Z"}})),
    );
    assert_eq!(node_seconds(&script.replay("")), 690.0);
}

#[test]
fn each_taint_is_tolerated_from_its_own_beginning() {
    let mut script = Script::with_nodes("a2");
    let tolerations = json!([{"key": "dedicated"}, {"key": "down", "tolerationSeconds": 300}]);
    script.set(0, with_taints("a1", "NoExecute", &["dedicated"]));
    script.set(
        0,
        pod("ReplicaSet/web-0", 1.0, &json!({"nodeName": "a1", "tolerations": tolerations})),
    );
    script.set(1000, with_taints("a1", "NoExecute", &["dedicated", "down"]));
    assert!(script.replay("").starts("web").starts_with("0@a1 1300@"));
}

#[test]
fn the_recorded_drain_of_an_autoscaler_spares_a_protected_pod() {
    let mut script = Script::with_nodes("a1 a2");
    let protection = json!({"metadata": {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}});
    script.set(0, patched(pod("Job/train-0", 1.0, &on("a1")), &protection));
    script.set(0, pod("ReplicaSet/web-0", 1.0, &on("a1")));
    script.set(100, with_taints("a1", "NoSchedule", &["karpenter.sh/disrupted"]));
    script.delete(101, evicted(pod("ReplicaSet/web-0", 1.0, &on("a1"))));
    script.set(102, pod("ReplicaSet/web-1", 1.0, &on("a2")));
    let outcome = script.replay("");
    assert_eq!(["train", "web"].map(|app| outcome.starts(app)), ["0@a1", "0@a1 101@a2"]);
}

#[test]
fn virtual_nodes_and_their_pods_are_left_out() {
    let mut script = Script::with_nodes("a1");
    script.set(0, pod("ReplicaSet/web-0", 1.0, &on("a1")));
    script.set(
        90,
        node("a2", &json!({"metadata": {"labels": {"eks.amazonaws.com/compute-type": "fargate"}}})),
    );
    script.set(100, pod("ReplicaSet/serverless-0", 1.0, &on("a2")));
    let outcome = script.replay("");
    assert_eq!((outcome.metric("nodes"), outcome.attempts.len()), (1.0, 1));
    assert!(outcome.report["notes"].to_string().contains("virtual node"));
}

#[test]
fn the_rollout_of_a_daemon_neither_frees_nor_doubles_its_room() {
    for (old_end, new_start) in [(1795, 1805), (1805, 1795)] {
        let mut script = Script::with_nodes("a1");
        script.set(0, pod("DaemonSet/agent-0", 1.5, &on("a1")));
        script.delete(old_end, pod("DaemonSet/agent-0", 1.5, &on("a1")));
        script.set(new_start, pod("DaemonSet/agent-1", 1.5, &on("a1")));
        script.set(100, pod("ReplicaSet/web-0", 2.0, &json!({})));
        script.set(100, pod("ReplicaSet/web-1", 2.0, &json!({})));
        assert_eq!(script.replay("").starts("web"), "100@a1");
        assert_eq!(script.replay("--autoscaler karpenter-style").metric("nodes").round(), 2.0);
    }
}

#[test]
fn a_new_node_does_not_keep_the_taint_with_which_its_model_started() {
    let mut script = Script::with_nodes("a1");
    script.set(100, pod("Job/work-0", 1.0, &json!({"nodeSelector": {super::ZONE: "b"}})));
    script.set(130, with_taints("b1", "NoSchedule", &["warming"]));
    script.set(220, node("b1", &json!({})));
    script.delete(300, node("b1", &json!({})));
    assert_eq!(script.replay("--autoscaler karpenter-style").starts("work"), "161@b1+1");
}
