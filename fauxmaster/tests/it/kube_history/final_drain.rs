//! The drain at the end of a recording, as a study measures it.

use serde_json::json;

use super::{Script, budget, on, pod};
use crate::kube_dumps::File;
use crate::recorded_logs::{number, set_up};

/// Returns four nodes, of which three run one small pod of a service each.
fn spread_out() -> Script {
    let mut script = Script::with_nodes("a1 a2 a3 a4");
    for index in 1..=3 {
        script.set(0, pod(&format!("ReplicaSet/web-{index}"), 0.5, &on(&format!("a{index}"))));
    }
    script
}

/// Returns the nodes at the end, those in use, and those that a drain leaves.
fn drained(script: &Script, options: &str) -> [Option<f64>; 3] {
    let file = File::of(&script.text());
    let (setup, input) = set_up(file.path(), options);
    let measured = setup.run(&input, 1, None, &mut ()).unwrap();
    ["final_nodes", "final_nodes_in_use", "nodes_after_drain"].map(|name| number(&measured, name))
}

#[test]
fn a_drain_frees_the_nodes_whose_pods_may_move() {
    let mut script = spread_out();
    assert_eq!(drained(&script, "--policy kube-1.34"), [4.0, 3.0, 1.0].map(Some));

    script.set(0, budget("web", &json!({"maxUnavailable": 0})));
    assert_eq!(drained(&script, "--policy kube-1.34"), [4.0, 3.0, 3.0].map(Some));
}

#[test]
fn a_drain_needs_a_policy_on_the_recorded_cluster() {
    for options in ["--recorded", "--start empty", "--autoscaler karpenter-style"] {
        assert_eq!(drained(&spread_out(), options), [None; 3], "{options}");
    }
}
