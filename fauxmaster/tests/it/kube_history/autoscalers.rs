//! Autoscalers rent the nodes of a recording's pools.

use serde_json::{Value, json};

use super::{File, HOST, Outcome, Script, ZONE, affinity, budget, node, on, patched, pod, spread};

fn replays(script: &Script) -> Vec<Outcome> {
    let under = |policy| {
        ["karpenter-style", "cluster-autoscaler-style"]
            .map(|name| script.replay(&format!("--policy {policy} --autoscaler {name}")))
    };
    ["kube-1.34", "shape-fit-2"].into_iter().flat_map(under).collect()
}

#[track_caller]
fn assert_nodes(script: &Script, rented_count: u32, final_count: u32) {
    for outcome in replays(script) {
        let last = outcome.report["samples"].as_array().unwrap().last().unwrap();
        assert_eq!(outcome.metric("machines_rented"), f64::from(rented_count));
        assert_eq!(last["machines_up"]["count"], final_count);
        assert_eq!(outcome.report["tasks"]["waiting"], 0);
    }
}

#[test]
fn a_new_node_has_the_taints_the_zone_and_the_daemons_of_its_pool() {
    let mut script = Script::with_nodes("a1");
    let special =
        node("b1", &json!({"spec": {"taints": [{"key": "special", "effect": "NoSchedule"}]}}));
    script.set(0, pod("ReplicaSet/web-0", 4.0, &on("a1")));
    // The recorded autoscaler had such a node only for a while.
    script.set(100, special.clone());
    script.set(101, pod("DaemonSet/agent-0", 1.0, &on("b1")));
    script.delete(200, special);
    for number in 0..2 {
        let spec = json!({"nodeSelector": {ZONE: "b"}, "tolerations": [{"key": "special"}]});
        script.set(1000, pod(&format!("ReplicaSet/picky-{number}"), 2.0, &spec));
    }
    script.set(2000, pod("ReplicaSet/plain-0", 1.0, &json!({})));
    assert_nodes(&script, 3, 4);
    let outcome = &replays(&script)[0];
    assert_eq!(outcome.starts("picky"), "1061@b1+1 1061@b1+2");
    assert_eq!(outcome.starts("agent"), "1061@b1+1 1061@b1+2");
    assert_eq!(outcome.starts("plain"), "2061@a1+1");
}

#[test]
fn pods_that_shun_each_other_get_their_nodes_at_once() {
    let mut script = Script::with_nodes("a1");
    for number in 0..4 {
        script.set(
            0,
            pod(
                &format!("ReplicaSet/web-{number}"),
                0.5,
                &affinity("podAntiAffinity", "web", HOST),
            ),
        );
    }
    assert_nodes(&script, 3, 4);
    for outcome in replays(&script) {
        assert!(outcome.attempts.iter().all(|attempt| attempt.start < 100.0));
    }
}

#[test]
fn daemons_keep_no_node_but_budgets_rules_and_protections_do() {
    let cluster = |patch: Value| {
        let mut script = Script::with_nodes("a1 a2 b1");
        for name in ["a1", "a2", "b1"] {
            script.set(0, pod(&format!("DaemonSet/agent-{name}"), 0.1, &on(name)));
            script.set(0, patched(pod(&format!("ReplicaSet/web-{name}"), 0.5, &on(name)), &patch));
        }
        script
    };
    let mut plain = cluster(json!({}));
    assert_nodes(&plain, 0, 1);
    plain.set(0, budget("web", &json!({"minAvailable": 3})));
    assert_nodes(&plain, 0, 3);
    assert_nodes(&cluster(json!({"spec": spread("web", ZONE)})), 0, 2);
    assert_nodes(&cluster(json!({"metadata": {"ownerReferences": []}})), 0, 3);
    assert_nodes(
        &cluster(json!({"metadata": {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}})),
        0,
        3,
    );
}

#[test]
fn the_control_plane_and_a_node_that_a_later_pod_needs_stay() {
    let mut script = Script::with_nodes("a1 a2");
    script.set(
        0,
        node("a3", &json!({"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}})),
    );
    script.set(3000, pod("StatefulSet/local-0", 1.0, &json!({"nodeSelector": {HOST: "a2"}})));
    assert_nodes(&script, 0, 2);
}

#[test]
fn a_catalogue_prices_the_recorded_types() {
    let mut script = Script::with_nodes("a1 a2");
    script.set(0, pod("ReplicaSet/web-0", 1.0, &on("a1")));
    let catalogue = File::of("type,cpu,ram,price\nusual,4,16Gi,3\n");
    let cost = |options| {
        script.replay(&format!("--catalogue {} {options}", catalogue.path())).metric("cost").round()
    };
    assert_eq!(["", "--recorded", "--autoscaler karpenter-style"].map(cost), [6.0, 6.0, 3.0]);
}

#[test]
fn a_pod_with_affinity_to_a_waiting_pod_gets_one_node() {
    let mut script = Script::with_nodes("a1");
    script.set(0, pod("ReplicaSet/web-0", 3.0, &on("a1")));
    for name in ["ReplicaSet/app-0", "ReplicaSet/app-1"] {
        script.set(100, pod(name, 3.0, &affinity("podAffinity", "db", ZONE)));
    }
    script.set(100, pod("ReplicaSet/db-0", 3.0, &json!({})));
    assert_nodes(&script, 3, 4);
}
