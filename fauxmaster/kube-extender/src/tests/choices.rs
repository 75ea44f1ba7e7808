//! The policy's choices of nodes and victims, while the cluster changes.

use cell::TaskId;
use scheduler::own::Hooks;
use scheduler::{Accounting, PassOptions, Session, Slot, Snapshot, Speed, mix};

use super::*;

/// Returns a pod of one of ten applications, whose rules concern itself and its neighbour.
fn pod_with_rules(app: u64, number: u64) -> Value {
    let mut pod = pod(&format!("a{app}-{number}"), 1 + app % 3);
    let term = |key: &str, app: u64| json!({"topologyKey": key, "labelSelector": {"matchLabels": {"app": format!("a{app}")}}});
    let required = |term: Value| json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
    let preferred = |term: Value| json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 50, "podAffinityTerm": term}]});
    let spread = |action: &str| {
        let mut constraint = term(ZONE, app);
        constraint["maxSkew"] = 1.into();
        constraint["whenUnsatisfiable"] = action.into();
        json!([constraint])
    };
    let spec = &mut pod["spec"];
    match app {
        1 => spec["affinity"]["podAntiAffinity"] = required(term(HOSTNAME, 0)),
        2 => spec["affinity"]["podAntiAffinity"] = required(term(HOSTNAME, 2)),
        3 => spec["affinity"]["podAffinity"] = required(term(ZONE, 2)),
        4 => spec["topologySpreadConstraints"] = spread("DoNotSchedule"),
        5 => spec["topologySpreadConstraints"] = spread("ScheduleAnyway"),
        7 => spec["affinity"]["podAffinity"] = preferred(term(HOSTNAME, 6)),
        9 => spec["affinity"]["podAntiAffinity"] = preferred(term(ZONE, 8)),
        _ => {}
    }
    pod
}

enum Event {
    Arrival { task: TaskId, row: Option<usize> },
    End(TaskId),
}

/// Lets pods come and go, and returns where the extender has put them.
fn play(bench: &mut Bench, seed: u64) -> Vec<Event> {
    let mut events = Vec::new();
    let mut running = Vec::new();
    let task_of = |bench: &Bench, pod: &Value| {
        bench.decider.model.task(pod["metadata"]["uid"].as_str().unwrap()).unwrap()
    };
    for number in 0..150 {
        let draw = mix(mix(seed) ^ number);
        let pod = pod_with_rules(draw % 10, number);
        let node = bench.filter(&pod, "n0 n1 n2 n3 n4 n5 n6 n7 n8");
        let row = bench.decider.model.row(&node);
        events.push(Event::Arrival { task: task_of(bench, &pod), row });
        if row.is_none() {
            bench.delete(&pod);
            continue;
        }
        // The watch confirms only some of the choices.
        if number % 2 == 0 {
            bench.see(PODS, &on(&node, pod.clone()));
        }
        running.push(pod);
        if running.len() > 35 {
            let ended = running.swap_remove(usize::try_from(mix(draw) % 35).unwrap());
            events.push(Event::End(task_of(bench, &ended)));
            bench.delete(&ended);
        }
    }
    events
}

#[test]
fn the_extender_chooses_as_a_session_that_knows_all_pods_in_advance() {
    let without_ties = |base: &str| {
        let hooks = Hooks::default().rescore(|_, _, rows, base| {
            rows.iter().zip(base).map(|(&row, score)| score - 1e-6 * row as f64).collect()
        });
        named(base).with_hooks(format!("{base} without ties"), hooks).unwrap()
    };
    let built_in =
        ["borg-hybrid", "best-fit", "e-pvm", "shape-fit", "shape-fit-2", "load-aware"].map(named);
    for policy in built_in
        .into_iter()
        .chain(["kube-1.34", "kube-most-allocated", "shape-fit-2"].map(without_ties))
    {
        for seed in 0..3 {
            let mut bench =
                Bench::new(options(policy.clone()), &[8, 8, 16, 8, 16, 8, 16, 8, 8], &[]);
            let events = play(&mut bench, seed);
            assert!(events.len() > 200);

            let cell = bench.decider.model.cell.cell();
            let options = PassOptions {
                policy: policy.clone(),
                queue: policy.order_in_cell(),
                seed: 1,
                speed: Speed::default(),
                pending_limit: None,
            };
            let mut session = Session::new(
                Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits),
                &options,
            );
            for (event, now_ms) in events.into_iter().zip((0..).step_by(60_000)) {
                match event {
                    Event::End(task) => drop(session.remove(task)),
                    Event::Arrival { task, row } => {
                        session.submit(task, now_ms);
                        session.pass(now_ms);
                        let expected =
                            session.snapshot().placement(task).map(|placement| placement.row);
                        assert_eq!(
                            row,
                            expected,
                            "{}, seed {seed}, at {now_ms}: {}",
                            policy.name(),
                            cell.task_name(task)
                        );
                        if row.is_none() {
                            session.withdraw(task);
                        }
                    }
                }
            }
        }
    }
}

#[test]
fn every_built_in_policy_chooses_one_of_the_offered_nodes() {
    for policy in scheduler::policies() {
        let mut bench = Bench::new(options(policy.clone()), &[16; 6], &[]);
        for (number, offered) in ["n0 n5", "n1 n2", "n3 unknown", "n4 n0"].into_iter().enumerate() {
            let chosen = bench.filter(&pod(&format!("web-{number}"), 1), offered);
            assert!(offered.split(' ').any(|node| node == chosen), "{}: {chosen}", policy.name());
        }
        assert_eq!(bench.outcomes(), [Outcome::Placed; 4]);
    }
}

#[test]
fn a_choice_counts_until_the_pod_is_bound_elsewhere_or_comes_again() {
    let mut bench = Bench::new(options(named("best-fit")), &[4, 16], &[]);
    assert_eq!(bench.filter(&pod("first", 3), "n0 n1"), "n0");
    assert_eq!(bench.filter(&pod("first", 3), "n0 n1"), "n0");
    bench.see(NODES, &node(2, 8));
    assert_eq!(bench.filter(&pod("second", 3), "n0 n1 n2"), "n2");
    bench.see(PODS, &on("n1", pod("first", 3)));
    assert_eq!(bench.filter(&pod("third", 4), "n0 n1"), "n0");
}

#[test]
fn pods_that_end_shrink_or_vanish_from_a_list_give_their_room_back() {
    let old = on("n0", pod("old", 4));
    let changes: [fn(&mut Bench, Value); 4] = [
        |bench, mut old| {
            old["status"]["phase"] = "Succeeded".into();
            bench.see(PODS, &old);
        },
        |bench, _| bench.see(PODS, &on("n0", pod("old", 1))),
        |bench, mut namesake| {
            namesake["metadata"]["uid"] = "other".into();
            bench.see(PODS, &on("unknown", namesake));
        },
        |bench, _| {
            bench.decider.model.mirror.begin_list(PODS);
            bench.decider.model.mirror.end_list(PODS);
        },
    ];
    for change in changes {
        let mut bench =
            Bench::new(options(named("best-fit")), &[4, 16], std::slice::from_ref(&old));
        assert_eq!(bench.filter(&pod("new", 3), "n0 n1"), "n1");
        change(&mut bench, old.clone());
        assert_eq!(bench.filter(&pod("new", 3), "n0 n1"), "n0");
    }
}

#[test]
fn the_cell_does_not_grow_with_the_pods_that_have_gone() {
    let mut bench = Bench::new(options(named("shape-fit-2")), &[4, 16], &[on("n0", pod("old", 4))]);
    for number in 0..2500 {
        let mut pod = pod(&format!("job{number}"), 1);
        pod["metadata"]["labels"] = json!({});
        bench.see(PODS, &pod);
        bench.delete(&pod);
        assert!(bench.decider.model.cell.cell().jobs.len() < 1100);
    }
    assert_eq!(bench.filter(&pod("new", 1), "n0 n1"), "n1");
}

#[test]
fn all_nodes_are_left_if_the_policy_fails_or_the_view_differs() {
    let hooks = Hooks::default().score(|cell, task, rows| {
        rows.iter().map(|&row| row as f64 / (cell.limit(task)[0] - 1.0)).collect()
    });
    let mut bench =
        Bench::new(options(named("best-fit").with_hooks("fragile", hooks).unwrap()), &[4, 4], &[]);
    assert_eq!(bench.filter(&pod("fails", 1), "n0 n1"), "n0 n1");
    assert_eq!(bench.filter(&pod("large", 5), "n0 n1"), "n0 n1");
    assert_eq!(bench.filter(&pod("works", 2), "n0 n1"), "n1");
    assert_eq!(bench.outcomes(), [Outcome::Failed, Outcome::Unsure, Outcome::Placed]);

    assert_eq!(bench.filter(&pod("huge", u64::MAX), "n0 n1"), "n0 n1");
    assert!(bench.notes()[0].starts_with("left out Pod/default/huge: field `spec.containers[0]"));
}

#[test]
fn a_sampling_scheduler_is_pointed_out_once() {
    let mut bench = Bench::new(options(named("best-fit")), &[4; 200], &[]);
    let first = |count| Vec::from_iter((0..count).map(|number| format!("n{number}"))).join(" ");
    let note_counts = [200, 1, 100, 100].map(|count| {
        bench.filter(&pod("web", 1), &first(count));
        bench.notes().len()
    });
    assert_eq!(note_counts, [0, 0, 1, 0]);
}

#[test]
fn shadow_mode_counts_an_equally_good_node_as_agreement() {
    let mut bench =
        Bench::new(Options { is_shadow: true, ..options(named("best-fit")) }, &[8; 3], &[]);
    for node in ["n0", "n1", "n2"] {
        bench.delete(&pod("web-0", 1));
        bench.see(PODS, &pod("web-0", 1));
        bench.see(PODS, &on(node, pod("web-0", 1)));
    }
    assert_eq!(bench.outcomes(), [Outcome::Agreed; 3]);

    bench.see(PODS, &pod("web-1", 1));
    bench.see(PODS, &on("n0", pod("web-1", 1)));
    let decision = bench.decisions().remove(0);
    assert_eq!((decision.outcome, decision.node.as_deref()), (Outcome::Differed, Some("n2")));
    assert!(decision.score > decision.bound_score);
}

/// A cluster with a victim on each node, and a policy that prefers small victims and spares the largest.
fn full_cluster(is_shadow: bool) -> Bench {
    let hooks = Hooks::default().victims(|cell, _, running| {
        running.iter().map(|&task| 1.0 / (4.0 - cell.limit(task)[0])).collect()
    });
    let pods = [on("n0", pod("n0", 2)), on("n1", pod("n1", 3)), on("n2", pod("n2", 4))];
    Bench::new(
        Options { is_shadow, ..options(named("best-fit").with_hooks("gentle", hooks).unwrap()) },
        &[4; 3],
        &pods,
    )
}

/// Offers preemptions, each by its node and its violations of budgets, and returns the nodes that are left.
fn preempt(bench: &mut Bench, offered: &[(&str, u32)]) -> Vec<String> {
    let victims: Value = offered
        .iter()
        .map(|&(node, count)| (node, json!({"Pods": [{"UID": node}], "NumPDBViolations": count})))
        .collect();
    let answer = bench
        .call(Verb::Preempt, &json!({"Pod": pod("urgent", 4), "NodeNameToMetaVictims": victims}));
    answer["NodeNameToMetaVictims"].as_object().unwrap().keys().cloned().collect()
}

#[test]
fn disruption_budgets_count_before_the_cost_of_victims() {
    let mut bench = full_cluster(false);
    assert_eq!(preempt(&mut bench, &[("n0", 0), ("n1", 0), ("n2", 0)]), ["n0"]);
    assert_eq!(preempt(&mut bench, &[("n0", 1), ("n1", 0), ("n2", 0)]), ["n1"]);
    assert!(preempt(&mut bench, &[("n2", 0)]).is_empty());
    assert_eq!(bench.outcomes(), [Outcome::Preempted, Outcome::Preempted, Outcome::Spared]);
}

#[test]
fn shadow_mode_reports_another_choice_of_victims() {
    let mut bench = full_cluster(true);
    assert_eq!(preempt(&mut bench, &[("n0", 0), ("n2", 0)]), ["n0", "n2"]);
    bench.delete(&pod("n2", 4));
    bench.see(PODS, &on("n2", pod("urgent", 4)));
    assert_eq!(bench.outcomes(), [Outcome::Differed]);
}

#[test]
fn shape_fit_avoids_a_node_that_the_autoscaler_wants_to_remove() {
    let mut bench = Bench::new(
        options(named("shape-fit-2")),
        &[8; 2],
        &[on("n0", pod("a", 2)), on("n1", pod("b", 2))],
    );
    let favourite = bench.filter(&pod("web", 1), "n0 n1");
    let mut tainted = node(bench.decider.model.row(&favourite).unwrap(), 8);
    tainted["spec"]["taints"] =
        json!([{"key": "DeletionCandidateOfClusterAutoscaler", "effect": "PreferNoSchedule"}]);
    bench.see(NODES, &tainted);
    assert!(!bench.filter(&pod("web", 1), "n0 n1").contains(&favourite));
}
