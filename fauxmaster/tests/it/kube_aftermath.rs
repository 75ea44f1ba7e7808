//! Whether a cluster still works after the drain that `removable` advises: rollouts, headroom and weak spots.

use serde_json::{Value, json};

use crate::kube_drains::{advice, apart_from, node, patched, pod, pod_spec, protected_node};
use crate::kube_dumps::File;
use crate::program::{is_refused, run};

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// Gives a node its host label, and the first letter of its name as its zone.
fn labelled(node: Value) -> Value {
    let name = node["metadata"]["name"].as_str().unwrap().to_owned();
    patched(node, &json!({"metadata": {"labels": {HOST: name, ZONE: name[..1]}}}))
}

fn nodes(names: &str, cores: u32) -> Vec<Value> {
    names.split(' ').map(|name| labelled(node(name, cores))).collect()
}

/// Returns a Deployment with one pod on each of the named nodes. `rules` is a patch of the pods.
fn deployment(app: &str, homes: &str, cores: u32, rules: &Value, strategy: &Value) -> Vec<Value> {
    let labels = json!({"app": app});
    let template = patched(json!({"metadata": {"labels": labels}, "spec": pod_spec(cores)}), rules);
    let mut objects = vec![
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": app},
        "spec": {"replicas": homes.split(' ').count(), "selector": {"matchLabels": labels}, "template": template, "strategy": strategy}}),
    ];
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{app}-old"), "uid": "u", "controller": true});
    let metadata = json!({"metadata": {"labels": {"app": app, "pod-template-hash": "old"}, "ownerReferences": [owner]}});
    for (number, home) in homes.split(' ').enumerate() {
        objects
            .push(patched(patched(pod(&format!("{app}-{number}"), home, cores), rules), &metadata));
    }
    objects
}

fn spread_over_zones(app: &str) -> Value {
    json!({"spec": {"topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {"matchLabels": {"app": app}}}]}})
}

/// Returns the numbers of nodes in the safe drain and in the full plan.
fn freed(advice: &Value) -> [usize; 2] {
    ["safe_to_drain", "removable"].map(|key| advice[key].as_array().unwrap().len())
}

#[test]
fn a_node_stays_if_the_extra_pod_of_a_rollout_needs_it() {
    let apart = apart_from("web", HOST);
    let mut apart_within_revision = apart.clone();
    apart_within_revision["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        [0]["matchLabelKeys"] = json!(["pod-template-hash"]);
    let plain = json!({});
    for (cores, rules, strategy, count) in [
        (1, &apart, json!({}), 0),
        (1, &apart, json!({"type": "Recreate"}), 1),
        (1, &apart, json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}), 1),
        (1, &apart, json!({"rollingUpdate": {"maxUnavailable": "34%"}}), 1),
        (1, &apart_within_revision, json!({}), 1),
        // Each pod fills a node.
        (3, &plain, json!({}), 0),
        // Two nodes hold the replicas and one extra pod.
        (2, &plain, json!({}), 2),
    ] {
        let objects =
            [nodes("a b c d", 4), deployment("web", "a b c", cores, rules, &strategy)].concat();
        let advice = advice(&objects, &[]);
        assert_eq!(freed(&advice), [count; 2], "{rules} {strategy}: {advice}");
        let names_rollout =
            advice["kept"].to_string().contains("rollout of Deployment/default/web would hang");
        assert!(names_rollout || count > 0, "{advice}");
    }
}

#[test]
fn the_next_pods_get_what_admission_has_added_to_the_present_ones() {
    let plain = json!({});
    let admitted = |mut objects: Vec<Value>, patch: &Value| {
        objects[1..].iter_mut().for_each(|pod| *pod = patched(pod.take(), patch));
        objects
    };
    // With a sidecar, each pod fills a node.
    let with_sidecar =
        admitted(deployment("web", "a b", 2, &plain, &plain), &json!({"spec": pod_spec(3)}));
    assert_eq!(freed(&advice(&[nodes("a b c", 5), with_sidecar].concat(), &[])), [0, 0]);

    let taint = json!({"spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}});
    let tainted = Vec::from_iter(nodes("a b c", 4).into_iter().map(|node| patched(node, &taint)));
    let toleration = json!({"spec": {"tolerations": [{"key": "gpu", "operator": "Exists"}]}});
    let tolerant = admitted(deployment("web", "a", 3, &plain, &plain), &toleration);
    assert_eq!(freed(&advice(&[tainted, tolerant].concat(), &[])), [1, 1]);
}

#[test]
fn a_deployment_that_is_not_in_the_dump_has_the_default_strategy() {
    let pods = deployment("web", "a b", 2, &json!({}), &json!({})).split_off(1);
    assert_eq!(freed(&advice(&[nodes("a b c", 4), pods.clone()].concat(), &[])), [1, 1]);
    let stacked = advice(&[nodes("a b c", 6), pods].concat(), &[]);
    assert_eq!(
        stacked["after_drain"]["services_on_one_node"],
        json!(["ReplicaSet/default/web-old"])
    );
}

#[test]
fn an_empty_node_goes_before_one_whose_pods_would_have_to_move() {
    let web = deployment("web", "a b", 2, &json!({}), &json!({}));
    let advice = advice(&[nodes("a b c", 4), web].concat(), &[]);
    assert_eq!([&advice["safe_to_drain"], &advice["moves"]], [&json!(["c"]), &json!([])]);
}

#[test]
fn nothing_is_promised_for_pods_that_are_not_modelled() {
    let claim = json!({"spec": {"resourceClaims": [{"name": "gpu"}]}});
    let objects = [nodes("a b c", 4), deployment("web", "a", 1, &claim, &json!({}))].concat();
    let dump = File::of(&json!(objects).to_string());
    let output = run(&[
        "removable",
        "--manifests",
        dump.path(),
        "--headroom",
        "node",
        "--lose-volumes",
        "typo",
    ]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains("not modelled: Deployment/default/web")
            && text.contains("may strand default/web-0"),
        "{text}"
    );
    assert!(!text.contains("every Deployment") && !text.contains("all pods find room"), "{text}");
    assert!(String::from_utf8(output.stderr).unwrap().contains("a volume called \"typo\""));
}

#[test]
fn a_rollout_that_hangs_already_keeps_no_node() {
    let mut in_zone_a = apart_from("web", HOST);
    in_zone_a["spec"]["nodeSelector"] = json!({ZONE: "a"});
    let objects =
        [nodes("a1 a2 b", 4), deployment("web", "a1 a2", 1, &in_zone_a, &json!({}))].concat();
    assert_eq!(advice(&objects, &[])["safe_to_drain"], json!(["b"]));
}

#[test]
fn an_old_pod_on_a_cordoned_node_leaves_no_place_for_a_new_one() {
    let cordoned =
        patched(labelled(protected_node("a", 4)), &json!({"spec": {"unschedulable": true}}));
    let strategy = json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}});
    let web = deployment("web", "a", 3, &json!({}), &strategy);
    assert_eq!(freed(&advice(&[vec![cordoned], nodes("b c", 4), web].concat(), &[])), [1, 1]);
}

#[test]
fn a_rollout_may_hang_at_a_later_pod() {
    // Zone c has no replica. Once old pods have stopped, a new pod may go nowhere else, and a cordoned zone still counts.
    let stays = ["a", "b"].map(|name| labelled(protected_node(name, 8)));
    let web = deployment("web", "a a b b", 1, &spread_over_zones("web"), &json!({}));
    let advice = advice(&[&stays[..], &nodes("c1 c2", 8), &web].concat(), &[]);
    assert_eq!(freed(&advice), [1, 1], "{advice}");
}

#[test]
fn a_rollout_needs_its_room_wherever_the_scheduler_puts_the_replacements() {
    // The plan puts the small pod on the small node. The default scheduler prefers the node that the extra pod needs.
    let stays = [labelled(protected_node("b", 8)), labelled(protected_node("c", 1))];
    let large = deployment("large", "b", 4, &json!({}), &json!({}));
    let objects = [&stays[..], &nodes("a", 1), &large, &[pod("small", "a", 1)]].concat();
    let spreading = advice(&objects, &[]);
    assert_eq!(freed(&spreading), [0, 1], "{spreading}");
    assert_eq!(spreading["needs_steering"][0]["hanging_rollout"], "Deployment/default/large");
    assert_eq!(freed(&advice(&objects, &["--cluster-scheduler", "best-fit"])), [1, 1]);
}

#[test]
fn headroom_keeps_room_for_a_lost_node_or_zone() {
    // Four pods of two cores fill two nodes.
    let web = deployment("web", "a1 a2 a3 b1", 2, &json!({}), &json!({"type": "Recreate"}));
    let objects = [nodes("a1 a2 a3 b1 b2", 4), web].concat();
    assert_eq!(freed(&advice(&objects, &[])), [3, 3]);
    assert_eq!(freed(&advice(&objects, &["--headroom", "node"])), [2, 2]);

    let for_zones = advice(&objects, &["--headroom", "node,zone"]);
    assert_eq!(freed(&for_zones), [1, 1], "{for_zones}");
    assert!(for_zones["safe_to_drain"][0].as_str().unwrap().starts_with('a'), "{for_zones}");
    assert_eq!(for_zones["after_drain"]["exposed_pods"], json!([]));

    let one_zone =
        File::of(&json!([nodes("a1 a2", 4), vec![pod("one", "a1", 1)]].concat()).to_string());
    is_refused(
        &["removable", "--manifests", one_zone.path(), "--headroom", "zone"],
        &["several zones"],
    );
}

#[test]
fn a_pod_that_no_headroom_helps_is_named_and_keeps_no_other_node() {
    let tied = patched(pod("tied", "a", 1), &json!({"spec": {"nodeSelector": {HOST: "a"}}}));
    let objects = [nodes("a b c", 4), vec![tied, pod("free", "a", 1)]].concat();
    let advice = advice(&objects, &["--headroom", "node"]);
    assert_eq!(freed(&advice), [1, 1], "{advice}");
    assert_eq!(advice["after_drain"]["exposed_pods"], json!(["default/tied"]));
}

#[test]
fn the_answer_names_stacked_services_and_lost_zones() {
    let plain = json!({});
    let objects = [
        vec![labelled(protected_node("a", 8))],
        nodes("b c", 4),
        deployment("web", "a b c", 1, &plain, &plain),
        deployment("stacked-already", "a a", 1, &plain, &plain),
    ]
    .concat();
    let advice = advice(&objects, &[]);
    for key in ["after_drain", "after_plan"] {
        assert_eq!(advice[key]["services_on_one_node"], json!(["Deployment/default/web"]));
        assert_eq!(advice[key]["zones_given_up"], json!(["b", "c"]));
    }

    let dump = File::of(&json!(objects).to_string());
    let text = String::from_utf8(run(&["removable", "--manifests", dump.path()]).stdout).unwrap();
    assert!(text.contains("zones that lose their last worker: b, c\nservices that may end on one node: Deployment/default/web"), "{text}");
}
