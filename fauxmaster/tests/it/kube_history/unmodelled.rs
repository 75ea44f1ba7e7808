//! Something that the model does not know affects only its own pod, in dumps and in recordings.

use serde_json::{Value, json};
use traces::kube::{Offering, RECORDED_KINDS, Redaction};

use super::{File, HOST, POLICIES, REQUIRED, Script, budget, node, on, patched, pod};
use crate::program::{is_refused, run};

/// A change to a pod that makes it unmodelled.
struct Case {
    patch: Value,
    cause: &'static str,
    /// Words of the reason for which the pod keeps its node.
    reason: &'static str,
}

fn greater_than() -> Value {
    json!({"tolerations": [{"key": "uptime", "operator": "Gt", "value": "950"}]})
}

fn new_selector() -> Value {
    json!({"matchExpressions": [{"key": "app", "operator": "Like", "values": ["secret"]}]})
}

fn requesting_gpu() -> Value {
    let requests = json!({"cpu": 1, "nvidia.com/gpu": 1});
    json!({"containers": [{"name": "main", "resources": {"requests": requests}}]})
}

fn cases() -> Vec<Case> {
    let of_spec = |spec: Value, cause, reason| Case { patch: json!({"spec": spec}), cause, reason };
    let spread = |patch: Value| {
        let rule = json!({"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "DoNotSchedule"});
        json!({"topologySpreadConstraints": [patched(rule, &patch)]})
    };
    let node_affinity = json!({REQUIRED: {"nodeSelectorTerms": [new_selector()]}});
    let anti_affinity = json!({REQUIRED: [{"topologyKey": HOST, "labelSelector": new_selector()}]});
    let gang = |part: &str, key: &'static str| Case {
        patch: json!({"metadata": {part: {key: "secret"}}}),
        cause: "gang",
        reason: key,
    };
    vec![
        of_spec(greater_than(), "value", "tolerations[0].operator: \"Gt\""),
        of_spec(json!({"tolerations": [{"key": "k", "effect": "NoEntry"}]}), "value", "NoEntry"),
        of_spec(json!({"affinity": {"nodeAffinity": node_affinity}}), "value", "Like"),
        of_spec(json!({"affinity": {"podAntiAffinity": anti_affinity}}), "value", "Like"),
        of_spec(spread(json!({"whenUnsatisfiable": "Wait"})), "value", "Wait"),
        of_spec(spread(json!({"nodeTaintsPolicy": "Weigh"})), "value", "Weigh"),
        of_spec(json!({"preemptionPolicy": "Politely"}), "value", "Politely"),
        of_spec(json!({"placement": {"rack": "secret"}}), "field", "spec.placement"),
        of_spec(json!({"affinity": {"rackAffinity": "secret"}}), "field", "rackAffinity"),
        of_spec(spread(json!({"fallback": "secret"})), "field", "[0].fallback"),
        of_spec(json!({"schedulingGroup": {"podGroupName": "secret"}}), "gang", "schedulingGroup"),
        of_spec(json!({"workloadRef": {"name": "secret"}}), "gang", "workloadRef"),
        gang("labels", "scheduling.x-k8s.io/pod-group"),
        gang("labels", "kueue.x-k8s.io/pod-group-name"),
        gang("annotations", "scheduling.k8s.io/group-name"),
        of_spec(json!({"resourceClaims": [{"name": "secret"}]}), "device", "claims a device"),
        of_spec(requesting_gpu(), "device", "nvidia.com/gpu"),
    ]
}

/// Returns a running pod of one core as a cluster shows it.
fn live_pod(path: &str, node: &str, patch: &Value) -> Value {
    let running = patched(pod(path, 1.0, &on(node)), &json!({"status": {"phase": "Running"}}));
    patched(running, patch)
}

fn with_uid(object: Value) -> Value {
    patched(object, &json!({"metadata": {"uid": "odd"}}))
}

/// Returns a dump in which `a1` has the pod `odd-0`, `a2` has a usual pod, and `a3` has room for both but has to stay.
fn dump(patch: &Value, others: &[Value]) -> File {
    let protection = json!({"metadata": {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}});
    let mut objects = vec![
        node("a1", &json!({})),
        node("a2", &json!({})),
        node("a3", &protection),
        live_pod("ReplicaSet/odd-0", "a1", patch),
        live_pod("ReplicaSet/web-0", "a2", &json!({})),
    ];
    objects.extend_from_slice(others);
    File::of(&json!(objects).to_string())
}

/// Checks that only `a2` can be removed and why `a1` stays, and returns the notes.
#[track_caller]
fn assert_keeps_only_its_node(dump: &File, reason: &str) -> String {
    let output = run(&["removable", "--manifests", dump.path(), "--json"]);
    let notes = String::from_utf8_lossy(&output.stderr).into_owned();
    let advice: Value = serde_json::from_slice(&output.stdout).expect(&notes);
    assert_eq!(advice["removable"], json!(["a2"]), "{reason}");
    let kept = advice["kept"].as_array().unwrap().iter().find(|kept| kept[0] == "a1").unwrap();
    assert!(kept[1].as_str().unwrap().contains(reason), "{kept}");
    notes
}

/// Returns a recording in which a packing policy would put all pods on `a1`. The pod `odd-0` was bound to `a3`.
fn script(patch: &Value) -> Script {
    let mut script = Script::with_nodes("a1 a2 a3");
    script.set(0, live_pod("ReplicaSet/web-0", "a1", &json!({})));
    script.set(10, patched(pod("ReplicaSet/odd-0", 1.0, &json!({})), patch));
    script.set(11, live_pod("ReplicaSet/odd-0", "a3", patch));
    script.set(20, live_pod("ReplicaSet/late-0", "a2", &json!({})));
    script
}

/// Returns what a recorder with `--hash-names` stores of a script.
fn hashed(mut script: Script) -> Script {
    for line in script.0.values_mut().flatten() {
        if let Some(kind) = RECORDED_KINDS.iter().find(|kind| line["object"]["kind"] == kind.name) {
            line["object"] = Redaction { salt: Some([7; 32]) }.stored(kind, &line["object"]);
        }
    }
    script
}

fn warning<'a>(report: &'a Value, code: &str) -> Option<&'a Value> {
    report["warning_codes"].as_array()?.iter().find(|warning| warning["code"] == code)
}

#[test]
fn an_unmodelled_pod_keeps_its_node_in_a_drain_and_in_a_new_mix() {
    for Case { patch, reason, .. } in cases() {
        let dump = dump(&patch, &[]);
        let notes = assert_keeps_only_its_node(&dump, reason);
        assert!(notes.contains("a drain does not move 1 pod "), "{notes}");

        let trace = traces::load(&format!("manifests:{}", dump.path()), Default::default());
        let kept = Offering::of(&[], &trace.unwrap().cell).unwrap().kept.nodes;
        assert_eq!(kept.len(), 1, "{kept:?}");
        assert!(kept.values().all(|why| why.contains(reason)), "{kept:?}");
    }
}

#[test]
fn an_unmodelled_template_keeps_the_nodes_of_its_pods() {
    for spec in [greater_than(), json!({"placement": "near"})] {
        let template = pod("ReplicaSet/odd-0", 1.0, &spec);
        let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "odd"}, "spec": {
            "selector": {"matchLabels": {"app": "odd"}},
            "template": {"metadata": {"labels": {"app": "odd"}}, "spec": template["spec"]},
        }});
        let dump = dump(&json!({}), &[with_uid(set)]);
        assert_keeps_only_its_node(&dump, "would be replaced by a pod that has");
    }
}

#[test]
fn a_typo_in_a_manifest_that_no_cluster_has_seen_is_an_error() {
    let spec = json!({"nodeName": "a1", "tolerations": [{"key": "k", "operator": "Exist"}]});
    let tainted = json!({"spec": {"taints": [{"key": "k", "effect": "NoSchedul"}]}});
    for (object, field) in [
        (pod("Job/typo-0", 1.0, &spec), "spec.tolerations[0].operator"),
        (node("b1", &tainted), "spec.taints[0].effect"),
        (budget("odd", &json!({"selector": new_selector()})), "spec.selector.matchExpressions[0]"),
    ] {
        let dump = dump(&json!({}), &[object]);
        is_refused(&["removable", "--manifests", dump.path()], &[field]);
    }
}

#[test]
fn an_unknown_value_in_a_budget_or_a_volume_keeps_the_nodes_of_their_pods() {
    let budget = budget("odd", &json!({"selector": new_selector(), "maxUnavailable": 1}));
    assert_keeps_only_its_node(&dump(&json!({}), &[with_uid(budget)]), "disruption budget that");

    let affinity = json!({"required": {"nodeSelectorTerms": [new_selector()]}});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": {"nodeAffinity": affinity}});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": {"volumeName": "disk"}});
    let mounting = json!({"spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}});
    let objects = [with_uid(volume), claim];
    assert_keeps_only_its_node(&dump(&mounting, &objects), "a volume with a rule");

    let mut script = script(&mounting);
    for object in objects {
        script.set(0, object);
    }
    assert_eq!(script.replay("--policy kube-1.34-most-allocated").starts("odd"), "10@a3");
}

#[test]
fn a_pending_pod_with_an_unknown_rule_and_no_known_node_is_left_out_of_a_new_mix() {
    let spec = patched(greater_than(), &json!({"nodeSelector": {"pool": "other"}}));
    let dump = dump(&json!({}), &[with_uid(pod("ReplicaSet/waiting-0", 1.0, &spec))]);
    let trace = traces::load(&format!("manifests:{}", dump.path()), Default::default());
    let offering = Offering::of(&[], &trace.unwrap().cell).unwrap();
    assert_eq!(Vec::from_iter(offering.kept.pods.values()), [&None]);
    assert!(offering.notes.concat().contains("default/waiting-0 is left out"));
}

#[test]
fn an_unmodelled_pod_stays_on_its_recorded_node_also_in_a_hashed_recording() {
    for Case { patch, cause, reason } in cases() {
        let script = script(&patch);
        let outcome = script.replay("--policy kube-1.34-most-allocated");
        assert_eq!(outcome.starts("odd"), "10@a3", "{reason}");
        assert_ne!(outcome.starts("late"), "20@a2", "{reason}");

        let hashed = hashed(script);
        assert!(!hashed.text().contains("secret"), "{}", hashed.text());
        let of_hashed = hashed.replay("--policy kube-1.34-most-allocated");
        assert_eq!(of_hashed.metric("peak_nodes_in_use"), 2.0, "{reason}");
        for report in [&outcome.report, &of_hashed.report] {
            let note = &warning(report, "reading_doubt").expect(reason)["note"];
            let values = json!([note["code"], note["cause"], note["pod_count"]]);
            assert_eq!(values, json!(["unmodelled_pods", cause, 1]), "{reason}");
        }
    }
}

#[test]
fn every_policy_and_autoscaler_leaves_such_a_pod_on_its_tainted_node() {
    let taint = json!({"key": "uptime", "value": "999", "effect": "NoExecute"});
    let mut script = script(&json!({"spec": patched(greater_than(), &requesting_gpu())}));
    script.set(5, node("a3", &json!({"spec": {"taints": [taint]}})));
    for policy in POLICIES {
        for options in ["", "--start empty", "--autoscaler karpenter-style"] {
            let outcome = script.replay(&format!("--policy {policy} {options}"));
            assert_eq!(outcome.starts("odd"), "10@a3", "{policy} {options}");
        }
    }
}

#[test]
fn the_status_names_a_device_that_the_node_lists_with_an_amount_of_zero() {
    let status = json!({"requestMappings": [{"resourceName": "nvidia.com/gpu"}]});
    let patch =
        json!({"spec": requesting_gpu(), "status": {"extendedResourceClaimStatus": status}});
    let mut script = script(&patch);
    script.set(1, node("a3", &json!({"status": {"allocatable": {"nvidia.com/gpu": "0"}}})));
    assert_eq!(hashed(script).replay("").report["tasks"]["running"], 3);
}

#[test]
fn a_taint_of_an_unknown_effect_keeps_new_pods_away() {
    let mut script = Script::with_nodes("a2");
    script.set(0, node("a1", &json!({"spec": {"taints": [{"key": "k", "effect": "NoEntry"}]}})));
    script.set(0, live_pod("ReplicaSet/web-0", "a1", &json!({})));
    script.set(20, live_pod("ReplicaSet/late-0", "a2", &json!({})));
    let outcome = script.replay("--policy kube-1.34-most-allocated");
    assert_eq!([outcome.starts("web"), outcome.starts("late")], ["0@a1", "20@a2"]);
    assert!(outcome.report["note_codes"].to_string().contains("unknown_field"));
}

#[test]
fn known_fields_that_are_not_stored_leave_a_pod_modelled() {
    let container = json!({"name": "main", "image": "secret", "command": ["secret"], "newProbe": "secret",
        "env": [{"name": "KEY", "value": "secret"}], "resources": {"limits": {"cpu": 1}, "requests": {"cpu": 1}}});
    let spec = json!({"containers": [container], "serviceAccountName": "secret", "placement": []});
    let script = script(&json!({"spec": spec}));
    let stored = Redaction::default().stored(&RECORDED_KINDS[1], &script.0[&11][0]["object"]);
    assert!(!stored.to_string().contains("secret"), "{stored}");
    for script in [script.clone(), hashed(script)] {
        assert_eq!(warning(&script.replay("").report, "reading_doubt"), None);
    }
}

#[test]
fn a_cluster_that_is_newer_than_every_model_is_reported() {
    let with_version =
        |version: &str| node("a4", &json!({"status": {"nodeInfo": {"kubeletVersion": version}}}));
    for (version, is_newer) in [("v1.99.1-secret", true), ("v1.34.3", false)] {
        let mut script = script(&json!({}));
        script.set(0, with_version(version));
        let hashed = hashed(script);
        assert!(!hashed.text().contains("secret"));
        let report = hashed.replay("--policy borg-hybrid").report;
        let cluster = warning(&report, "newer_kubernetes_release").map(|found| &found["cluster"]);
        assert_eq!(cluster, is_newer.then_some(&json!("1.99")));

        let dump = dump(&json!({}), &[with_version(version)]);
        let probe = File::of(&pod("Job/new-0", 1.0, &json!({})).to_string());
        for command in [&["removable"][..], &["fits", "--pod", probe.path()]] {
            let output = run(&[command, &["--manifests", dump.path()]].concat());
            let notes = String::from_utf8_lossy(&output.stderr);
            assert_eq!(notes.matches("newest kubelet").count(), usize::from(is_newer), "{notes}");
        }
    }
}
