//! Which pods keep their nodes, and which drains hold without steering. `python/tests/test_drain.py` has the real cluster.

use serde_json::{Value, json};

use crate::kube_dumps::File;
use crate::program::run;

/// Returns an object with the fields of a patch, at any depth.
pub(crate) fn patched(mut object: Value, patch: &Value) -> Value {
    let Some(fields) = patch.as_object() else { return patch.clone() };
    if object.is_null() {
        return patch.clone();
    }
    fields.iter().for_each(|(key, value)| object[key] = patched(object[key].take(), value));
    object
}

pub(crate) fn node(name: &str, cores: u32) -> Value {
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {"allocatable": {"cpu": cores, "memory": "8Gi", "pods": 110}}})
}

pub(crate) fn pod_spec(cores: u32) -> Value {
    json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": cores}}}]})
}

fn owned_by(api_version: &str, kind: &str) -> Value {
    json!({"metadata": {"ownerReferences": [{"apiVersion": api_version, "kind": kind, "name": "app", "uid": "u", "controller": true}]}})
}

pub(crate) fn pod(name: &str, node: &str, cores: u32) -> Value {
    let spec = patched(pod_spec(cores), &json!({"nodeName": node}));
    patched(
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}),
        &owned_by("apps/v1", "ReplicaSet"),
    )
}

fn annotated(key: &str, value: &str) -> Value {
    json!({"metadata": {"annotations": {key: value}}})
}

pub(crate) fn protected_node(name: &str, cores: u32) -> Value {
    patched(
        node(name, cores),
        &annotated("cluster-autoscaler.kubernetes.io/scale-down-disabled", "true"),
    )
}

pub(crate) fn advice(objects: &[Value], options: &[&str]) -> Value {
    let dump = File::of(&json!(objects).to_string());
    let output = run(&[&["removable", "--manifests", dump.path(), "--json"], options].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// Returns why a node with two such pods stays, or else the command that drains it. Another node has room for both.
fn verdict(patch: &Value, others: &[Value], options: &[&str]) -> String {
    let pods = ["one", "two"].map(|name| patched(pod(name, "a", 1), patch));
    let advice =
        advice(&[&[node("a", 4), protected_node("b", 16)], &pods[..], others].concat(), options);
    advice["drain_commands"][1].as_str().or(advice["kept"][0][1].as_str()).unwrap().to_owned()
}

#[track_caller]
fn assert_verdict(patch: &Value, others: &[Value], words: &str) {
    let verdict = verdict(patch, others, &[]);
    assert!(verdict.contains(words), "{patch} with {others:?}: {verdict}");
}

const DRAINED: &str = "kubectl drain --ignore-daemonsets a";
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";

#[test]
fn a_pod_that_is_protected_or_not_modelled_keeps_its_node_even_with_force() {
    for (patch, words) in [
        (annotated("karpenter.sh/do-not-disrupt", "false"), DRAINED),
        (annotated("karpenter.sh/do-not-disrupt", "true"), "do-not-disrupt"),
        (annotated(SAFE_TO_EVICT, "false"), "safe-to-evict"),
        (annotated(SAFE_TO_EVICT, "on-completion"), "on-completion"),
        (json!({"spec": {"resourceClaims": [{"name": "gpu"}]}}), "claims a device"),
        (json!({"spec": {"schedulerName": "volcano"}}), "scheduler \"volcano\""),
        (owned_by("argoproj.io/v1alpha1", "Workflow"), "not known to replace"),
        (
            patched(
                owned_by("argoproj.io/v1alpha1", "Workflow"),
                &annotated(SAFE_TO_EVICT, "true"),
            ),
            DRAINED,
        ),
    ] {
        let verdict = verdict(&patch, &[], &["--force"]);
        assert!(verdict.contains(words), "{patch}: {verdict}");
    }
}

#[test]
fn local_data_is_lost_only_with_consent() {
    let on_disk = json!({"spec": {"volumes": [{"name": "cache", "emptyDir": {}}]}});
    let drained = "--ignore-daemonsets --delete-emptydir-data a";
    assert_verdict(&on_disk, &[], "would lose the data in its volume \"cache\"");
    assert!(verdict(&on_disk, &[], &["--lose-local-data"]).ends_with(drained));
    assert_verdict(
        &patched(on_disk, &annotated(&format!("{SAFE_TO_EVICT}-local-volumes"), "logs,cache")),
        &[],
        drained,
    );
    assert_verdict(
        &json!({"spec": {"volumes": [{"name": "shm", "emptyDir": {"medium": "Memory"}}]}}),
        &[],
        drained,
    );
}

#[test]
fn the_loss_of_named_volumes_can_be_accepted_alone() {
    let volumes = ["istio-data", "workload-socket", "cache"]
        .map(|name| json!({"name": name, "emptyDir": {}}));
    let with = |volumes: &[Value], names| {
        verdict(&json!({"spec": {"volumes": volumes}}), &[], &["--lose-volumes", names])
    };
    assert!(
        with(&volumes[..2], "istio-data,workload-socket").ends_with("--delete-emptydir-data a")
    );
    assert!(with(&volumes, "istio-data,workload-socket").contains("its volume \"cache\" (see"));
    assert!(
        with(&volumes, "istio-data").contains("its volumes \"workload-socket\", \"cache\" (see")
    );
}

#[test]
fn a_budget_sets_the_pace_unless_it_allows_nothing_or_its_pods_are_not_replaced() {
    let budget = |allowed: u32| {
        [
            json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "all"},
            "spec": {"selector": {}}, "status": {"disruptionsAllowed": allowed}}),
        ]
    };
    assert_verdict(&json!({}), &budget(1), DRAINED);
    assert_verdict(&json!({}), &budget(0), "allows no eviction");

    let bare = json!({"metadata": {"ownerReferences": []}});
    assert!(
        verdict(&bare, &budget(1), &["--force"]).contains("would exceed its disruption budget")
    );
    assert!(verdict(&bare, &budget(2), &["--force"]).ends_with("--force a"));
}

#[test]
fn a_job_is_evicted_only_as_often_as_it_survives() {
    let of_job = owned_by("batch/v1", "Job");
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "app"}, "spec": {"parallelism": 2, "template": {"spec": pod_spec(1)}}});
    let ignores = json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]});
    let fails = json!({"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [1]}});
    for (patch, words) in [
        (json!({"spec": {"backoffLimit": 2}}), DRAINED),
        (json!({"spec": {"backoffLimit": 1}}), "might exceed its backoffLimit"),
        (json!({"status": {"failed": 5}}), "might exceed its backoffLimit"),
        (json!({"status": {"succeeded": 1}}), "creates no more pods"),
        (json!({"spec": {"activeDeadlineSeconds": 60}}), "activeDeadlineSeconds"),
        (
            json!({"spec": {"backoffLimit": 0, "podFailurePolicy": {"rules": [ignores, fails]}}}),
            DRAINED,
        ),
        (json!({"spec": {"podFailurePolicy": {"rules": [fails, ignores]}}}), "podFailurePolicy"),
    ] {
        assert_verdict(&of_job, &[patched(job.clone(), &patch)], words);
    }
    assert_verdict(&of_job, &[], "is not in the dump");
}

#[test]
fn a_replacement_must_be_no_harder_to_place_than_its_pod() {
    for (spec, words) in [
        (pod_spec(1), DRAINED),
        (pod_spec(2), "requests more CPU"),
        (patched(pod_spec(1), &json!({"nodeSelector": {"pool": "new"}})), "other scheduling rules"),
    ] {
        let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "app"}, "spec": {"template": {"spec": spec}}});
        assert_verdict(&json!({}), &[set], words);
    }
}

#[test]
fn a_volume_moves_only_to_a_node_that_can_attach_it() {
    let patch = json!({"spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}});
    let objects = |limit: u32| {
        [
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": {"volumeName": "disk"}}),
            json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": {"csi": {"driver": "d", "volumeHandle": "1"}}}),
            json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": {"name": "b"}, "spec": {"drivers": [{"name": "d", "allocatable": {"count": limit}}]}}),
        ]
    };
    assert_verdict(&patch, &[], "add pv,pvc");
    assert_verdict(&patch, &objects(2)[..2], "add csinodes");
    assert_verdict(&patch, &objects(0), "attachable-volumes-csi-d");
    assert_verdict(&patch, &objects(2), DRAINED);
}

#[test]
fn a_drain_is_safe_only_if_the_clusters_scheduler_finds_room_in_every_order() {
    // The default scheduler puts the small pod on the large node, which is the only place for the large pod.
    let objects = [
        node("a", 6),
        protected_node("b", 4),
        protected_node("c", 2),
        pod("small", "a", 2),
        pod("large", "a", 4),
    ];
    let spreading = advice(&objects, &[]);
    assert_eq!([&spreading["removable"], &spreading["safe_to_drain"]], [&json!(["a"]), &json!([])]);
    assert_eq!(
        spreading["needs_steering"],
        json!([{"node": "a", "stranded_pod": "default/large", "was_pending": false, "hanging_rollout": null, "after_loss_of": null}])
    );

    let packing = advice(&objects, &["--cluster-scheduler", "best-fit"]);
    assert_eq!(packing["drain_commands"], json!(["kubectl cordon a", DRAINED]));
}

#[test]
fn a_nodes_name_stays_text_in_the_commands() {
    let advice = advice(&[node("-a;$b", 4), protected_node("b", 4), pod("one", "b", 1)], &[]);
    assert_eq!(advice["drain_commands"][0], "kubectl cordon -- '-a;$b'");
    let script = advice["drain_script"].as_str().unwrap();
    assert_eq!(script.matches("-a;$b").count(), script.matches("-a;$b'").count(), "{script}");
    assert!(script.contains("kubectl uncordon -- '-a;$b';"), "{script}");
}

#[test]
fn a_stopped_drain_does_not_open_a_node_that_was_cordoned_before() {
    let cordoned = patched(node("c", 4), &json!({"spec": {"unschedulable": true}}));
    let advice = advice(&[node("a", 4), protected_node("b", 4), cordoned, pod("one", "a", 1)], &[]);
    let script = advice["drain_script"].as_str().unwrap();
    assert!(
        script.contains("kubectl cordon c a ") && script.contains("kubectl uncordon a;"),
        "{script}"
    );
}

#[test]
fn the_drains_that_failed_on_a_real_cluster_are_not_advised() {
    for (case, unsafe_nodes) in [
        ("01-drain-leaves-pods-pending", "c"),
        ("03-do-not-disrupt", "b c d"),
        ("04-move-fails-a-job", "b"),
        ("05-replacement-is-larger", "a b"),
        ("06-volume-attach-limit", "a b"),
        ("07-only-node-with-the-device", "gpu"),
    ] {
        let Some(path) = test_support::shared(&format!("inputs/kubernetes-3/{case}/cluster.yaml"))
        else {
            return;
        };
        let output = run(&["removable", "--manifests", path.to_str().unwrap(), "--json"]);
        let advice: Value = serde_json::from_slice(&output.stdout).unwrap();
        let safe = advice["safe_to_drain"].as_array().unwrap();
        assert!(
            unsafe_nodes.split(' ').all(|node| !safe.contains(&node.into())),
            "{case}: {advice}"
        );
    }
}

/// Returns the rule to stay off the nodes, or out of the zones, of an app's pods.
pub(crate) fn apart_from(app: &str, topology_key: &str) -> Value {
    let term = json!({"topologyKey": topology_key, "labelSelector": {"matchLabels": {"app": app}}});
    json!({"spec": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}})
}

#[test]
fn a_pod_of_a_stateful_set_moves_only_if_an_equal_one_is_created_at_once() {
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "app"},
    "spec": {"replicas": 2, "template": {"spec": pod_spec(1)}}});
    let is_safe = |of_set: &Value, of_pods: &Value| {
        let member = |name, node| {
            patched(patched(pod(name, node, 1), &owned_by("apps/v1", "StatefulSet")), of_pods)
        };
        let objects = [
            node("a", 4),
            protected_node("b", 4),
            patched(set.clone(), of_set),
            member("app-0", "b"),
            member("app-1", "a"),
        ];
        advice(&objects, &[])["safe_to_drain"] == json!(["a"])
    };
    let plain = json!({});
    let unready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    assert!(is_safe(&plain, &plain) && !is_safe(&plain, &unready));
    assert!(is_safe(&json!({"spec": {"podManagementPolicy": "Parallel"}}), &unready));
    assert!(!is_safe(&plain, &json!({"metadata": {"deletionTimestamp": "2025-01-01T00:00:00Z"}})));
    assert!(!is_safe(
        &plain,
        &json!({"spec": {"tolerations": [{"key": "pool", "operator": "Exists"}]}})
    ));
    let with_rule = json!({"spec": {"template": apart_from("new", "zone")}});
    assert!(
        is_safe(&with_rule, &apart_from("new", "zone"))
            && !is_safe(&with_rule, &apart_from("old", "zone"))
    );
}

#[test]
fn pending_pods_compete_with_the_replacements() {
    let labelled =
        |object| patched(object, &json!({"metadata": {"labels": {"zone": "one", "app": "web"}}}));
    let running = [node("a", 4), protected_node("b", 4), pod("web", "a", 3)].map(labelled);
    for (pending, safe) in [
        (pod("too-large", "", 5), json!(["a"])),
        (pod("fits", "", 3), json!([])),
        (patched(pod("blocked", "", 3), &apart_from("web", "zone")), json!([])),
    ] {
        assert_eq!(advice(&[&running[..], &[pending]].concat(), &[])["safe_to_drain"], safe);
    }
}

#[test]
fn a_node_stays_if_it_is_unreachable_or_its_daemon_is_protected() {
    let daemon = |mark| patched(owned_by("apps/v1", "DaemonSet"), &mark);
    assert_verdict(
        &daemon(annotated("karpenter.sh/do-not-disrupt", "true")),
        &[],
        "do-not-disrupt",
    );
    assert_verdict(&daemon(annotated(SAFE_TO_EVICT, "false")), &[], DRAINED);

    let taint = json!({"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"});
    let lost = patched(node("a", 4), &json!({"spec": {"taints": [taint]}}));
    assert_eq!(
        advice(&[lost, protected_node("b", 4), pod("one", "a", 1)], &[])["removable"],
        json!([])
    );
}
