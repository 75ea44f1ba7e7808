//! Steering the replacements of a plan that frees the node `n0`.

use super::*;

fn draining(pods: &[Value]) -> Bench {
    let moves = json!([{"pod": "default/web-1", "from": "n0", "to": "n1"}, {"pod": "default/web-2", "from": "n0", "to": "n2"}]);
    let plan = serde_json::from_value(json!({"removable": ["n0"], "moves": moves})).unwrap();
    Bench::new(Options { plan, policy: None, ..options(named("best-fit")) }, &[8, 4, 8, 8], pods)
}

fn replicas() -> [Value; 2] {
    ["web-1", "web-2"].map(|name| on("n0", pod(name, 3)))
}

#[test]
fn other_pods_leave_room_for_the_replacements_but_are_never_refused() {
    let mut bench = draining(&replicas());
    assert_eq!(bench.filter(&pod("small", 1), "n0 n1 n2 n3"), "n1 n2 n3");
    assert_eq!(bench.filter(&pod("web-3", 3), "n1 n2 n3"), "n2 n3");
    assert_eq!(bench.filter(&pod("picky", 2), "n0 n1"), "n0 n1");
}

#[test]
fn replicas_swap_their_nodes_if_the_planned_one_is_not_offered_yet() {
    let mut bench = draining(&replicas());
    bench.delete(&pod("web-2", 3));
    assert_eq!(bench.filter(&pod("web-3", 3), "n1 n3"), "n1");
    bench.delete(&pod("web-1", 3));
    assert_eq!(bench.filter(&pod("web-4", 3), "n1 n2 n3"), "n2");
    // A replacement that is deleted before its binding passes its move on.
    bench.delete(&pod("web-4", 3));
    assert_eq!(bench.filter(&pod("web-5", 3), "n1 n2 n3"), "n2");
    assert_eq!(bench.outcomes(), [Outcome::Steered; 3]);
}

#[test]
fn a_replica_of_a_stateful_set_keeps_its_own_move() {
    let stateful = |mut pod: Value| {
        pod["metadata"]["ownerReferences"][0]["kind"] = "StatefulSet".into();
        pod
    };
    let mut bench = draining(&replicas().map(stateful));
    bench.delete(&pod("web-1", 3));
    let mut replacement = stateful(pod("web-2", 3));
    replacement["metadata"]["uid"] = "new".into();
    assert_eq!(bench.filter(&replacement, "n1 n2 n3"), "n2");
}

#[test]
fn the_user_hears_of_moves_that_are_outdated_or_go_astray() {
    let mut bench = draining(&replicas()[..1]);
    bench.delete(&pod("web-1", 3));
    bench.see(PODS, &pod("web-3", 3));
    bench.see(PODS, &on("n3", pod("web-3", 3)));
    assert_eq!(
        bench.notes(),
        [
            "the plan is out of date: default/web-2 does not run on n0",
            "ready to steer 1 of the plan's 2 moves, if this extender is called by: default-scheduler",
            "the replacement of default/web-1 is on n3 instead of n1, because it was placed without this extender; 0 moves left",
        ]
    );
}

#[test]
fn the_user_hears_of_a_new_pod_that_the_drain_would_evict() {
    let mut daemon = on("n0", pod("agent", 0));
    daemon["metadata"]["ownerReferences"][0]["kind"] = "DaemonSet".into();
    let mut ending = on("n0", pod("ending", 0));
    ending["metadata"]["deletionTimestamp"] = "2025-01-01T00:00:00Z".into();
    let mut pods = vec![daemon, ending, on("n0", pod("new", 1)), on("n3", pod("elsewhere", 1))];
    pods.extend(replicas());
    assert_eq!(
        draining(&pods).notes(),
        [
            "the plan is out of date: default/new runs on n0, but has no move",
            "ready to steer 2 of the plan's 2 moves, if this extender is called by: default-scheduler",
        ]
    );
}

#[test]
fn a_plan_that_contradicts_itself_is_refused() {
    let to = |node| json!({"pod": "default/web-1", "from": "n0", "to": node});
    for (moves, problem) in
        [(json!([to("n2"), to("n3")]), "moves twice"), (json!([to("n1")]), "cannot move to n1")]
    {
        let text = json!({"removable": ["n0", "n1"], "moves": moves}).to_string();
        assert!(crate::Plan::parse(&text).unwrap_err().to_string().contains(problem));
    }
}
