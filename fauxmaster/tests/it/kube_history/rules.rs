//! The rules of a cluster hold while its nodes and pods change.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{HOST, POLICIES, Script, ZONE, affinity, budget, node, on, patched, pod, spread};

#[track_caller]
fn assert_starts(script: &Script, app: &str, expected: &str) {
    for policy in POLICIES {
        assert_eq!(script.replay(&format!("--policy {policy}")).starts(app), expected, "{policy}");
    }
}

fn tainted(effect: &str) -> Value {
    json!({"spec": {"taints": [{"key": "repair", "effect": effect}]}})
}

fn cordoned() -> Value {
    json!({"spec": {"unschedulable": true}})
}

#[test]
fn a_pod_waits_until_a_taint_a_cordon_or_a_label_changes() {
    for obstacle in
        [tainted("NoSchedule"), cordoned(), json!({"metadata": {"labels": {ZONE: "other"}}})]
    {
        let mut script = Script::with_nodes("a1");
        script.set(0, pod("ReplicaSet/web-0", 1.0, &on("a1")));
        script.set(10, node("a1", &obstacle));
        script.set(20, pod("ReplicaSet/new-0", 1.0, &json!({"nodeSelector": {ZONE: "a"}})));
        script.set(50, node("a1", &json!({})));
        assert_starts(&script, "new", "50@a1");
        assert_eq!(script.replay("").metric("nodes"), 1.0);
    }
}

#[test]
fn an_absent_node_takes_no_pod_and_is_no_domain_but_a_cordoned_one_is() {
    let mut script = Script::with_nodes("a1");
    for (second, number) in [(10, 0), (10, 1), (110, 2)] {
        script.set(second, pod(&format!("ReplicaSet/web-{number}"), 1.0, &spread("web", ZONE)));
    }
    script
        .set(20, pod("ReplicaSet/bold-0", 3.0, &json!({"tolerations": [{"operator": "Exists"}]})));
    script.set(100, node("b1", &cordoned()));
    script.delete(150, node("b1", &cordoned()));
    assert_starts(&script, "web", "10@a1 10@a1 150@a1");
    assert!(script.replay("--policy kube-1.34").starts("bold").starts_with("100@b1"));
}

#[test]
fn a_no_execute_taint_evicts_after_the_tolerated_time() {
    let mut script = Script::with_nodes("a1 a2");
    let tolerating = |seconds: Value| json!({"nodeName": "a1", "tolerations": [{"key": "repair", "tolerationSeconds": seconds}]});
    script.set(0, pod("ReplicaSet/strict-0", 1.0, &on("a1")));
    script.set(0, pod("ReplicaSet/patient-0", 1.0, &tolerating(300.into())));
    script.set(0, pod("ReplicaSet/tolerant-0", 1.0, &tolerating(Value::Null)));
    script.set(100, node("a1", &patched(tainted("NoExecute"), &cordoned())));
    assert_starts(&script, "strict", "0@a1 100@a2");
    assert_starts(&script, "patient", "0@a1 400@a2");
    assert_starts(&script, "tolerant", "0@a1");
}

#[test]
fn a_drain_waits_for_the_budget_and_a_deletion_does_not() {
    let mut script = Script::with_nodes("a1 a2");
    for number in 0..3 {
        script.set(0, pod(&format!("ReplicaSet/web-{number}"), 1.0, &on("a1")));
    }
    script.set(0, budget("web", &json!({"maxUnavailable": 1})));
    script.set(100, node("a1", &cordoned()));
    script.delete(130, node("a1", &cordoned()));
    assert_starts(&script, "web", "0@a1 0@a1 0@a1 100@a2 105@a2 110@a2");

    script.set(102, budget("web", &json!({"minAvailable": "100%"})));
    assert_starts(&script, "web", "0@a1 0@a1 0@a1 100@a2 130@a2 130@a2");
    assert!(
        script.replay("").report["warnings"]
            .to_string()
            .contains("drains could not evict 2 of the pods")
    );
}

#[test]
fn a_preemption_spares_the_pods_whose_budget_is_used_up_by_now() {
    let mut script = Script::with_nodes("a1 a2");
    script.set(0, pod("ReplicaSet/cheap-0", 3.0, &json!({"nodeName": "a1", "priority": -1})));
    script.set(0, pod("ReplicaSet/dear-0", 3.0, &on("a2")));
    script.set(0, budget("cheap", &json!({"minAvailable": 1})));
    script.set(100, pod("ReplicaSet/urgent-0", 3.0, &json!({"priority": 1000})));
    assert_starts(&script, "urgent", "100@a2");

    script.set(50, pod("ReplicaSet/cheap-1", 0.5, &json!({})));
    assert_starts(&script, "urgent", "100@a1");
}

#[test]
fn a_victim_cannot_return_to_the_zone_from_which_it_was_preempted() {
    let mut script = Script::with_nodes("a1 a2");
    script.set(0, pod("ReplicaSet/noisy-0", 1.0, &on("a1")));
    script.set(
        10,
        pod(
            "ReplicaSet/quiet-0",
            1.0,
            &patched(json!({"priority": 1000}), &affinity("podAntiAffinity", "noisy", ZONE)),
        ),
    );
    assert_starts(&script, "quiet", "10@a1");
    assert_starts(&script, "noisy", "0@a1");
}

#[test]
fn a_pod_that_is_resized_in_place_frees_room() {
    let mut script = Script::with_nodes("a1");
    script.set(0, pod("ReplicaSet/web-0", 3.0, &on("a1")));
    script.set(10, pod("ReplicaSet/new-0", 2.0, &json!({})));
    script.set(50, pod("ReplicaSet/web-0", 2.0, &on("a1")));
    assert_starts(&script, "new", "50@a1");
}

/// Returns a cluster whose nodes come, change and go, with pods of all kinds of rules.
pub(super) fn random_script(seed: u64) -> Script {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut script = Script::with_nodes("a1 b1");
    for name in ["a2", "a3", "b2", "b3", "c1", "c2"] {
        let mut second = random.random_range(-1000..1000).max(0);
        script.set(second, pod(&format!("DaemonSet/agent-{name}"), 0.25, &on(name)));
        let changes = [tainted("NoSchedule"), tainted("NoExecute"), cordoned()];
        for state in [&json!({}), &changes[random.random_range(0..3)], &json!({}), &cordoned()] {
            script.set(second, node(name, state));
            second += random.random_range(1..600);
        }
        script.delete(second, node(name, &cordoned()));
    }
    for number in 0..12 {
        let app = format!("app{number}");
        let key = [HOST, ZONE][random.random_range(0..2)];
        let rules = [
            json!({}),
            spread(&app, key),
            affinity("podAntiAffinity", &app, key),
            affinity("podAffinity", "app0", key),
        ];
        let spec = patched(json!({"priority": random.random_range(-1..2)}), &rules[number % 4]);
        let kind = if number % 3 == 2 { "Job" } else { "ReplicaSet" };
        let cores = f64::from(random.random_range(1..7)) / 4.0;
        let first = random.random_range(0..1500);
        script.set(first, budget(&app, &json!({"maxUnavailable": random.random_range(0..3)})));
        for replica in 0..random.random_range(1..7) {
            let pod = pod(&format!("{kind}/{app}-{replica}"), cores, &spec);
            let bound = patched(pod.clone(), &json!({"spec": on("a1")}));
            script.set(first, pod);
            script.set(first + 1, bound.clone());
            script.set(
                first + random.random_range(2..2000),
                patched(bound, &json!({"status": {"phase": "Succeeded"}})),
            );
        }
    }
    script
}

#[test]
fn no_policy_or_option_breaks_an_invariant_in_random_clusters() {
    let all_options = [
        "",
        "--autoscaler karpenter-style",
        "--autoscaler cluster-autoscaler-style --start-delay 20s",
        "--autoscaler karpenter-style --from 20m --machine-mtbf 1h",
        "--machine-mtbf 30m --repair-time 5m",
        "--from 20m --for 30m",
        "--load 3 --drain",
        "--start empty --offered-load 0.3",
        "--start empty --fewest-machines 30%",
        "--rules master",
        "--queue easy",
        "--accounting reclaimed --grace-period 30s",
    ];
    for (seed, options) in (0..24).zip(all_options.iter().cycle()) {
        let script = random_script(seed);
        for policy in ["kube-1.34", "shape-fit-2", "best-fit+optimizer"] {
            let outcome = script.replay(&format!("--policy {policy} --seed {seed} {options}"));
            assert!(outcome.metric("nodes_in_use") > 0.5, "{policy} {options}");
        }
    }
}

#[test]
fn pauses_change_nothing() {
    for seed in 0..4 {
        let file = super::File::of(&random_script(seed).text());
        let mut history =
            traces::history(file.path(), Default::default(), Default::default()).unwrap();
        let mut scenario = replay::Scenario::default();
        if seed % 2 == 1 {
            traces::kube::rent_from_pools(&mut history).unwrap();
            scenario.autoscaler = Some(scheduler::ClusterAutoscaler::Consolidating);
        }
        for policy in ["kube-default", "borg-hybrid"] {
            let options = replay::Options {
                warm_up_us: 0,
                ..replay::Options::new(
                    scheduler::Policy::by_name(policy).unwrap(),
                    scheduler::Accounting::Limits,
                )
            };
            let metrics = |pause_every_us| {
                let whole = &mut replay::Whole { history: &history, pause_every_us };
                json!(
                    replay::replay_in_stretches(whole, &options, &scenario, &mut (), None)
                        .unwrap()
                        .metrics
                )
            };
            assert_eq!(metrics(None), metrics(Some(37_000_000)), "{policy}, seed {seed}");
        }
    }
}
