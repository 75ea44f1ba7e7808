//! The offers and the advised mix for a Kubernetes cluster. `python/tests/test_cheapest.py` has the real scheduler.

use std::fs;
use std::process::Output;

use serde_json::{Value, json};

use crate::hard_cases::command;

const ZONE: &str = "topology.kubernetes.io/zone";
const HOST: &str = "kubernetes.io/hostname";
const TYPE: &str = "node.kubernetes.io/instance-type";
const ONE_TYPE: &str = "type,cpu,ram,price usual,4,16Gi,1";
const COMPACT: &str =
    "optimizer compact --manifests cluster.yaml --catalogue types.csv --budget 200steps";

fn run(objects: &[Value], types: &str, options: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cluster.yaml"), json!(objects).to_string()).unwrap();
    fs::write(folder.path().join("types.csv"), types.replace(' ', "\n")).unwrap();
    command(&format!("{COMPACT} {options}")).current_dir(&folder).output().unwrap()
}

fn report(objects: &[Value], types: &str, options: &str) -> Value {
    let output = run(objects, types, format!("--json {options}").trim());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// Returns the costs of the optimum and of the advised mix.
fn costs(report: &Value) -> Value {
    json!([report["cost"], report["advised"]["cost"]])
}

/// Returns a node of the type `usual`, whose zone is the first letter of its name.
fn node(name: &str) -> Value {
    let metadata = json!({"name": name, "labels": {HOST: name, ZONE: name[..1], TYPE: "usual"}});
    let status = json!({"allocatable": {"cpu": 4, "memory": "16Gi", "pods": 110}});
    json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})
}

fn with_request(cores: f64, mut spec: Value) -> Value {
    spec["containers"] = json!([{"name": "main", "resources": {"requests": {"cpu": cores}}}]);
    spec
}

fn controller(kind: &str, name: &str, spec: &Value) -> Value {
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": spec});
    let spec = json!({"selector": {"matchLabels": {"app": name}}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn deployment(name: &str, replicas: u32, cores: f64, rules: Value) -> Value {
    let mut deployment = controller("Deployment", name, &with_request(cores, rules));
    deployment["spec"]["replicas"] = replicas.into();
    deployment
}

fn pod(name: &str, node: &str, cores: f64) -> Value {
    let spec = with_request(cores, json!({"nodeName": node}));
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
}

fn spread(app: &str, key: &str) -> Value {
    let mut rule = json!({"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"});
    rule["labelSelector"] = json!({"matchLabels": {"app": app}});
    json!({"topologySpreadConstraints": [rule]})
}

#[test]
fn the_reported_clusters_get_their_right_costs() {
    for (case, cost) in [
        ("10-catalogue-zone-label-of-a-disk", 0.4),
        ("11-catalogue-drops-taints", 1.8),
        ("12-catalogue-nominal-sizes", 0.8),
        ("13-catalogue-pods-of-a-type", 0.384),
        ("14-catalogue-daemons-of-other-nodes", 1.8),
        ("15-catalogue-control-plane", 0.6),
        ("16-catalogue-node-pools", 0.2),
        ("17-catalogue-extended-resource", 0.2),
        ("18-catalogue-one-node-for-a-quorum", 0.6),
        ("19-catalogue-arm-taken-for-amd64", 0.384),
    ] {
        let Some(folder) = test_support::shared(&format!("inputs/kubernetes-3/{case}")) else {
            return;
        };
        let output = command(&format!("{COMPACT} --json")).current_dir(folder).output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(costs(&report), json!([cost, cost]), "{case}");
        assert_eq!(report["lower_bound"], cost, "{case}");
    }
}

#[test]
fn the_advice_depends_on_the_scheduler_and_never_beats_keeping_a_running_cluster() {
    // A scheduler that spreads puts the small pods on two nodes, and then needs a third one.
    let nodes = [node("a1"), node("a2")];
    let mut small = deployment("small", 2, 2.0, json!({}));
    small["spec"]["strategy"] = json!({"type": "Recreate"});
    let waiting = [&nodes[..], &[small, deployment("large", 1, 4.0, json!({}))]].concat();
    let spreading = report(&waiting, ONE_TYPE, "");
    assert_eq!(costs(&spreading), json!([2.0, 3.0]));
    assert_eq!(spreading["advised"]["ratio_to_optimum"], 1.5);
    assert_eq!(spreading, report(&waiting, ONE_TYPE, ""));
    assert_eq!(
        costs(&report(&waiting, ONE_TYPE, "--cluster-scheduler best-fit")),
        json!([2.0, 2.0])
    );
    assert_eq!(
        costs(&report(&waiting, &format!("{ONE_TYPE} double,8,32Gi,2.5"), "")),
        json!([2.0, 2.5])
    );

    let running =
        [&nodes[..], &[pod("one", "a1", 2.0), pod("two", "a1", 2.0), pod("large", "a2", 4.0)]]
            .concat();
    let advised = &report(&running, ONE_TYPE, "")["advised"];
    assert!(advised["cost"] == 2.0 && advised["trial_count"] == 0, "{advised}");

    let limited = "type,cpu,ram,price,max usual,4,16Gi,1,2";
    assert_eq!(costs(&report(&waiting, limited, "")), json!([2.0, null]));
    assert_eq!(run(&waiting, limited, "--quiet").status.code(), Some(0));
    assert_eq!(run(&waiting, limited, "--headroom node").status.code(), Some(1));
}

/// Returns a Deployment with the default strategy, whose three pods of one core run on different hosts, and these pods.
fn apart_on(homes: [&str; 3]) -> Vec<Value> {
    let term = json!({"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}});
    let rules = json!({"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}});
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1", "uid": "u", "controller": true});
    let mut objects = vec![deployment("web", 3, 1.0, rules.clone())];
    for home in homes {
        let mut replica = pod(&format!("web-{home}"), home, 1.0);
        replica["metadata"]["labels"] = json!({"app": "web", "pod-template-hash": "1"});
        replica["metadata"]["ownerReferences"] = json!([owner]);
        replica["spec"]["affinity"] = rules["affinity"].clone();
        objects.push(replica);
    }
    objects
}

#[test]
fn the_advised_mix_has_room_for_each_rollout_that_works_now() {
    let cluster = |names: &str| {
        [Vec::from_iter(names.split(' ').map(node)), apart_on(["a1", "a2", "a3"])].concat()
    };
    assert_eq!(costs(&report(&cluster("a1 a2 a3 a4 a5"), ONE_TYPE, "")), json!([3.0, 4.0]));
    assert_eq!(costs(&report(&cluster("a1 a2 a3"), ONE_TYPE, "")), json!([3.0, 3.0]));

    let limited = report(&cluster("a1 a2 a3 a4"), "type,cpu,ram,price,max usual,4,16Gi,1,3", "");
    assert_eq!(limited["hanging_rollout"], "Deployment/default/web", "{limited}");
}

#[test]
fn repack_moves_at_the_pace_of_a_budget_and_keeps_room_for_rollouts() {
    let repack = |objects: &[Value]| -> Value {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("cluster.yaml"), json!(objects).to_string()).unwrap();
        let line = "optimizer repack --manifests cluster.yaml --max-moves 9 --budget 5steps --json";
        let output = command(line).current_dir(&folder).output().unwrap();
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
    };
    let names = ["a1", "a2", "a3", "a4"];
    let replica = |home: &str| {
        let mut replica = pod(&format!("other-{home}"), home, 1.0);
        replica["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "other", "uid": "u", "controller": true}]);
        replica
    };
    for (allowed, count) in [(1, 3), (0, 0)] {
        let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "all"},
            "spec": {"selector": {}}, "status": {"disruptionsAllowed": allowed}});
        let found = repack(&[&names.map(node)[..], &names.map(replica), &[budget]].concat());
        assert_eq!(found["safe_to_drain"].as_array().unwrap().len(), count, "{found}");
    }

    let found =
        repack(&[&names.map(node)[..], &apart_on(["a1", "a2", "a3"]), &[replica("a4")]].concat());
    assert_eq!([&found["moves"], &found["safe_to_drain"]], [&json!([]); 2], "{found}");
    assert!(
        found["kept"][0][1].as_str().unwrap().contains("rollout of Deployment/default/web"),
        "{found}"
    );
    assert_eq!(found["blocked"], json!({"room for the next rollout": 4}));
}

#[test]
fn headroom_leaves_room_for_a_lost_node_or_zone() {
    let cluster = |rules| [node("a"), node("b"), node("c"), deployment("web", 4, 4.0, rules)];
    for (options, cost) in [("", 4.0), ("--headroom node", 5.0), ("--headroom zone", 6.0)] {
        let report = report(&cluster(json!({})), ONE_TYPE, options);
        assert_eq!(costs(&report), json!([4.0, cost]), "{options}");
        assert_eq!(report["advised"]["exposed_pods"], json!([]));
    }
    for rules in [json!({"nodeSelector": {ZONE: "a"}}), spread("web", ZONE)] {
        let report = report(&cluster(rules), ONE_TYPE, "--headroom zone");
        assert_eq!(report["advised"]["exposed_pods"].as_array().unwrap().len(), 4, "{report}");
    }
    assert_eq!(run(&cluster(json!({}))[2..], ONE_TYPE, "--headroom zone").status.code(), Some(2));
}

#[test]
fn a_new_type_has_the_reservations_pod_limit_and_lasting_taints_of_its_pool() {
    let mut present = node("a");
    present["status"]["capacity"] = present["status"]["allocatable"].clone();
    present["status"]["allocatable"] = json!({"cpu": "3900m", "memory": "15Gi", "pods": 58});
    present["spec"] = json!({"unschedulable": true, "taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]});
    let mut cluster = [present, deployment("web", 1, 1.0, json!({}))];
    for (row, size) in [
        ("half,2,8Gi,", [1900, 7_u64 << 30, 29]),
        ("double,8,32Gi,", [7800, 30 << 30, 58]),
        ("double,8,32Gi,90", [7800, 30 << 30, 90]),
        ("double,8,32Gi,many", [7800, 30 << 30, 58]),
    ] {
        let report = report(&cluster, &format!("type,cpu,ram,pods {row}"), "");
        let offer = &report["offers"][0];
        assert_eq!(json!([offer["milli_cpu"], offer["memory_bytes"], offer["pods"]]), json!(size));
        assert!(report["notes"][0].as_str().unwrap().contains("is assumed to have"));
    }
    cluster[0]["spec"]["taints"][0]["key"] = "dedicated".into();
    assert_eq!(run(&cluster, "type,cpu,ram new,8,32Gi", "--quiet").status.code(), Some(1));
}

#[test]
fn a_daemon_set_counts_where_it_would_run_even_if_it_runs_nowhere_yet() {
    let types = format!("{ONE_TYPE} cheap,4,16Gi,0.75");
    let cost = |selected: &str| {
        let agent = controller(
            "DaemonSet",
            "agent",
            &with_request(1.0, json!({"nodeSelector": {TYPE: selected}})),
        );
        costs(&report(&[node("a"), agent, deployment("web", 2, 2.0, json!({}))], &types, ""))
    };
    assert_eq!([cost("usual"), cost("cheap")], [json!([0.75, 0.75]), json!([1.0, 1.0])]);
}

#[test]
fn kept_nodes_cost_nothing_but_count_in_the_trials() {
    let role = "node-role.kubernetes.io/control-plane";
    let mut control = node("a0");
    control["metadata"]["labels"][role] = "".into();
    control["spec"]["taints"] = json!([{"key": role, "effect": "NoSchedule"}]);
    let mut pinned = pod("pinned", "a1", 4.0);
    pinned["spec"]["nodeSelector"][HOST] = "a1".into();
    // The kept nodes are domains without a pod, so no other node may have two.
    let web = deployment("web", 3, 1.0, spread("web", HOST));
    let report = report(
        &[control, node("a1"), node("a2"), pinned, pod("dns", "a0", 3.0), web],
        ONE_TYPE,
        "",
    );
    assert_eq!(json!([report["kept"][0][0], report["kept"][1][0]]), json!(["a0", "a1"]));
    assert!(report["task_count"] == 3 && report["present_cost"] == 1.0, "{report}");
    assert_eq!(report["advised"]["cost"], 3.0);
}

fn labelled(mut node: Value, key: &str, value: &str) -> Value {
    node["metadata"]["labels"][key] = value.into();
    node
}

#[test]
fn a_kept_worker_lends_its_room_and_may_fail() {
    let mut pinned = pod("pinned", "a1", 1.0);
    pinned["spec"]["nodeSelector"][HOST] = "a1".into();
    let cluster = |cores| {
        [
            node("a1"),
            node("a2"),
            pinned.clone(),
            pod("beside", "a1", 2.0),
            pod("other", "a2", cores),
        ]
    };
    let fitting = report(&cluster(1.0), ONE_TYPE, "");
    assert_eq!(json!([costs(&fitting), fitting["lower_bound"]]), json!([[0.0, 0.0], 0.0]));

    let guarded = report(
        &cluster(1.0),
        "type,cpu,ram,price usual,4,16Gi,1 tiny,1,4Gi,0.1",
        "--headroom node",
    );
    assert_eq!(guarded["advised"]["cost"], 1.0);
    assert_eq!(guarded["advised"]["exposed_pods"], json!(["default/pinned"]));
    assert!(guarded["notes"].to_string().contains("a2: default/other has no controller"));
    assert_eq!(costs(&report(&cluster(2.0), ONE_TYPE, "")), json!([1.0, 1.0]));
}

#[test]
fn a_running_pod_moves_to_no_other_platform_and_into_no_cordoned_pool() {
    let model = |home: Value, other: Value| {
        report(&[other, home, pod("web", "a2", 1.0)], ONE_TYPE, "")["offers"].clone()
    };
    for [key, own, other] in [
        ["kubernetes.io/os", "linux", "windows"],
        ["kubernetes.io/arch", "arm64", "amd64"],
        ["karpenter.sh/capacity-type", "on-demand", "spot"],
    ] {
        let offers = model(
            labelled(labelled(node("a2"), "agentpool", "z"), key, own),
            labelled(node("a1"), key, other),
        );
        assert_eq!(offers[0]["like_node"], "a2", "{key}");
    }
    let mut cordoned = node("a1");
    cordoned["spec"]["unschedulable"] = true.into();
    assert_eq!(model(labelled(node("a2"), "agentpool", "z"), cordoned)[0]["like_node"], "a2");
}

#[test]
fn a_pod_is_as_large_as_its_replacement() {
    let mut old = pod("web-0", "a", 1.0);
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": "u", "controller": true});
    old["metadata"]["ownerReferences"] = json!([owner]);
    let cluster = [
        node("a"),
        old,
        controller("StatefulSet", "web", &with_request(3.0, json!({}))),
        pod("other", "a", 2.0),
    ];
    assert_eq!(costs(&report(&cluster, ONE_TYPE, "")), json!([2.0, 2.0]));
}

#[test]
fn amazons_pod_limits_come_in_steps() {
    for (present, its_limit, new, limit) in [
        ("m5.4xlarge", 234, "m5.2xlarge", 58),
        ("m5.4xlarge", 110, "c5.large", 29),
        ("t3.small", 11, "t3a.small", 8),
        ("m5.large", 29, "m5.4xlarge", 110),
        ("m5.large", 110, "c5.large", 110),
        ("m5.xlarge", 20, "c5.large", 20),
    ] {
        let mut node = labelled(node("a"), TYPE, present);
        node["status"]["allocatable"]["pods"] = its_limit.into();
        let report = report(
            &[node, pod("web", "a", 1.0)],
            &format!("what,cpu,ram {new},2,8Gi"),
            "--columns catalogue.type=what",
        );
        assert_eq!(report["offers"][0]["pods"], limit, "{new} beside {present}");
    }
}

#[test]
fn a_spread_counts_kept_pods_in_the_trials_and_the_optimum_admits_that_it_does_not() {
    let mut pinned = labelled(pod("pinned", "a", 1.0), "app", "web");
    pinned["spec"]["nodeSelector"][HOST] = "a".into();
    let web = deployment("web", 2, 1.0, spread("web", ZONE));
    let report = report(&[node("a"), node("b"), node("c"), pinned, web], ONE_TYPE, "");
    assert_eq!(costs(&report).to_string(), "[0.0,2.0]");
    assert!(report["notes"].to_string().contains("the optimum may be too low"));
}

#[test]
fn virtual_nodes_and_claimed_devices_stay_and_may_leave_nothing_to_rent() {
    let mut fargate = node("a2");
    fargate["metadata"]["labels"]["eks.amazonaws.com/compute-type"] = "fargate".into();
    let mut claiming = pod("claiming", "a1", 3.0);
    claiming["spec"]["resourceClaims"] = json!([{"name": "gpu", "resourceClaimName": "gpu"}]);
    let mut cluster = vec![node("a1"), fargate, claiming, pod("serverless", "a2", 1.0)];
    let all_kept = report(&cluster, ONE_TYPE, "");
    assert_eq!(costs(&all_kept), json!([0.0, 0.0]));
    assert_eq!(json!([all_kept["kept"][0][0], all_kept["kept"][1][0]]), json!(["a1", "a2"]));

    // The free room of the virtual node does not count.
    cluster.push(deployment("web", 1, 2.0, json!({})));
    assert_eq!(costs(&report(&cluster, ONE_TYPE, "")), json!([1.0, 1.0]));
}

#[test]
fn each_new_worker_has_the_static_pods_of_its_pool() {
    let mut proxy = pod("proxy-a1", "a1", 1.0);
    proxy["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": "1"});
    let cluster = [node("a1"), proxy, deployment("web", 3, 2.0, json!({}))];
    assert_eq!(costs(&report(&cluster, ONE_TYPE, "")), json!([3.0, 3.0]));
}

#[test]
fn a_pod_may_select_a_type_by_the_catalogues_own_attribute() {
    let cluster =
        [node("a1"), deployment("web", 1, 1.0, json!({"nodeSelector": {"type": "large"}}))];
    assert_eq!(
        costs(&report(&cluster, &format!("{ONE_TYPE} large,8,32Gi,3"), "")),
        json!([3.0, 3.0])
    );
}
