//! When the script of a drain goes on and when it stops, with a stand-in for `kubectl`. `python/tests/test_drain.py` has the
//! real one.

use std::process::Command;

use crate::kube_drains::{advice, node, pod, protected_node};

/// Prints the calls that change the cluster. Pods are lines of `$BEFORE` until the drain, and of `$AFTER` from then on.
/// The clock advances with each `sleep`.
const STAND_INS: &str = r#"
kubectl() {
  case $1 in
    get) weight=$(printf '%s\n' "$*" | sed 's/.*items...}\([-0-9]*\) .*/\1/'); echo "${PODS:-$BEFORE}" | sed "s/^/$weight shop /" ;;
    drain) PODS=$AFTER; echo drain ;;
    *) echo "$1" ;;
  esac
}
date() { echo "${NOW:-0}"; }
sleep() { NOW=$((${NOW:-0} + 200)); }
"#;

/// Runs the script for one node, and returns its calls and its exit code. Commas separate the pods.
fn outcome(script: &str, before: &str, after: &str, seconds: &str) -> String {
    let output = Command::new("sh")
        .args(["-c", &format!("{STAND_INS}{script}\necho $?")])
        .envs([("BEFORE", before.replace(", ", "\n")), ("AFTER", after.replace(", ", "\n"))])
        .env("DRAIN_SECONDS", seconds)
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap().trim().replace('\n', " ")
}

#[test]
fn the_script_waits_for_the_pods_of_each_controller() {
    let advice = advice(&[node("a", 4), protected_node("b", 4), pod("one", "a", 1)], &[]);
    let script = advice["drain_script"].as_str().unwrap();
    let (done, stopped) = ("cordon drain 0", "cordon drain uncordon 1");
    for (before, after, expected) in [
        ("Set:web Running True", "Set:web Running True", done),
        ("Set:web Running True", "Set:web Pending", stopped),
        ("Set:web Running True", "Set:web Running False", stopped),
        ("Set:web Running False", "Set:web Running False", done),
        ("Set:web Running False", "Set:web Pending", stopped),
        // The time of its deletion stands before the phase of a terminating pod.
        ("Set:web Running True", "Set:web 2025-01-01T00:00:00ZRunning True", stopped),
        (
            "Set:web Running True, Set:web Running False",
            "Set:web Running False, Set:web Running False",
            stopped,
        ),
        (
            "Set:web Running True, Job:a Running True",
            "Set:web Pending, Job:a Succeeded False, Job:a Running True",
            stopped,
        ),
        ("Job:a Running True", "Job:a Succeeded False", done),
        ("DaemonSet:logs Running True, : Running True", "Set:other Pending", done),
    ] {
        assert_eq!(outcome(script, before, after, ""), expected, "{before} and then {after}");
    }
    assert_eq!(outcome(script, "Set:web Running True", "", "30m"), "2");
}
