//! The four parts of `shape-fit-2`, each against the policy without that part, and the baseline `load-aware`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::services::site;
use crate::tables::Site;

fn metric(site: &Site, options: &str, key: &str) -> f64 {
    site.replay(&format!("--check-invariants --pass-every 0s {options}"))["metrics"][key]["value"]
        .as_f64()
        .unwrap()
}

fn output(site: &Site, line: &str) -> String {
    let output = site.run(&format!("{line} --trace"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs a command whose last option names a table, and returns the machines of the rows that contain a text.
fn machines(site: &Site, line: &str, wanted: &str) -> Vec<String> {
    output(site, &format!("{line} table.csv"));
    let table = std::fs::read_to_string(site.folder.path().join("table.csv")).unwrap();
    let column =
        table.lines().next().unwrap().split(',').position(|name| name == "machine").unwrap();
    let rows = table.lines().skip(1).filter(|row| row.contains(wanted));
    rows.map(|row| row.split(',').nth(column).unwrap().to_owned()).collect()
}

fn distinct(machines: Vec<String>) -> usize {
    BTreeSet::from_iter(machines).len()
}

#[test]
fn services_are_spread_over_machines_and_racks_in_small_and_in_sampled_cells() {
    for count in [16, 1600] {
        let site = site(
            &format!("{count}:cpu=16,ram=64Gi"),
            "id,submit,duration,tasks,cpu,ram_gib,priority web,0,3600,8,1,2,200",
        );
        for policy in ["shape-fit-2", "load-aware"] {
            let options = format!("--racks 4 --policy {policy}");
            assert_eq!(metric(&site, &options, "machine_exposure"), 0.125, "{policy}");
            assert_eq!(metric(&site, &options, "rack_exposure"), 0.25, "{policy}");
        }
        assert_eq!(
            metric(&site, "--racks 4 --policy shape-fit-2-no-spread", "machine_exposure"),
            1.0
        );
        assert_eq!(
            distinct(machines(&site, "pack --at peak --policy shape-fit-2 --placements", "web")),
            8
        );
    }
}

#[test]
fn rows_of_a_service_are_spread_and_gangs_and_batch_jobs_are_not() {
    let site = site(
        "8:cpu=16,ram=64Gi",
        "id,submit,duration,tasks,cpu,ram_gib,priority,gang,service mpi,0,900,4,1,2,200,true, \
         sweep,10,900,4,1,2,100,false, a,20,900,1,1,2,100,false,web b,30,900,1,1,2,100,false,web",
    );
    let counts = ["mpi", "sweep", "web"]
        .map(|job| distinct(machines(&site, "replay --policy shape-fit-2 --tasks", job)));
    assert_eq!(counts, [1, 1, 2]);
}

#[test]
fn a_packing_spreads_a_service_of_several_rows() {
    let site =
        site("2:cpu=4", "id,submit,duration,cpu,service,priority a,0,9,1,web,100 b,0,9,1,web,100");
    site.run("pack --at peak --policy shape-fit-2 --placements out.csv --trace");
    let rows = site.rows("out.csv");
    assert_ne!(rows[0]["machine"], rows[1]["machine"]);
}

/// Four services that each ask for 1 of 4 cores start on the second day. Two use 3 cores by day, and two by night.
fn day_and_night(measured_days: std::ops::Range<u64>) -> Site {
    let names = ["day-1", "day-2", "night-1", "night-2"];
    let jobs = names.map(|name| format!("{name},86400,86400,1,1,{name}")).join(" ");
    let site = site("4:cpu=4,ram=16Gi", &format!("id,submit,duration,cpu,ram_gib,service {jobs}"));

    let mut rows = vec!["service,time,cpu,ram_gib".to_owned()];
    for name in names {
        for half in 2 * measured_days.start..2 * measured_days.end {
            let cores = if name.starts_with("day") == (half % 2 == 0) { 3.0 } else { 0.2 };
            rows.push(format!("{name},{},{cores},1", half * 43_200));
        }
    }
    site.write("usage.csv", rows);
    site
}

#[test]
fn services_share_a_machine_only_if_their_peaks_do_not_coincide() {
    let site = day_and_night(0..2);
    let options =
        |policy| format!("--queue fifo --accounting limits --usage usage.csv --policy {policy}");
    assert_eq!(metric(&site, &options("shape-fit-2"), "cpu_unserved"), 0.0);
    assert_eq!(
        distinct(machines(&site, &format!("replay {} --tasks", options("shape-fit-2")), "")),
        2
    );
    assert!(metric(&site, &options("shape-fit-2-no-peaks"), "cpu_unserved") > 0.15);
}

#[test]
fn usage_that_lies_in_the_future_changes_no_placement() {
    let site = day_and_night(1..2);
    for policy in ["shape-fit-2", "load-aware"] {
        let placed =
            |usage| machines(&site, &format!("replay --policy {policy} {usage} --tasks"), "");
        assert_eq!(placed("--usage usage.csv"), placed(""), "{policy}");
    }
}

#[test]
fn overcommitted_memory_is_kept_apart() {
    let site =
        site("2:cpu=8,ram=16Gi", "id,submit,duration,cpu,ram_gib a,600,3600,1,12 b,900,3300,1,12");
    site.write("usage.csv", ["id,time,cpu,ram_gib", "a,0,1,10", "b,0,1,10"]);
    let options = "--usage usage.csv --accounting right-sized --usage-ratio cpu=1,ram=0.5 --policy shape-fit-2";
    assert_eq!(metric(&site, options, "memory_shortage_share"), 0.0);
    assert!(metric(&site, &format!("{options}-no-peaks"), "memory_shortage_share") > 0.3);
}

#[test]
fn load_aware_prefers_the_machine_that_uses_least_and_not_the_one_that_requests_least() {
    let site = site(
        "2:cpu=8,ram=16Gi",
        "id,submit,duration,cpu,ram_gib idle,0,3600,6,1 busy,0,3600,3,1 new,900,60,1,1",
    );
    site.write("usage.csv", ["id,time,cpu,ram_gib", "idle,0,0.1,1", "busy,0,3,1"]);
    let machine = |job| {
        machines(
            &site,
            "replay --accounting limits --usage usage.csv --usage-clock trace --policy load-aware --tasks",
            job,
        )
    };
    assert_eq!(machine("new"), machine("idle"));
    assert_ne!(machine("new"), machine("busy"));
}

#[test]
fn small_tasks_take_no_empty_machines_to_save_the_slots_of_a_large_shape() {
    let site = site(
        "20:cpu=16",
        "id,submit,duration,tasks,cpu,priority large,0,5,4,15,100 small,10,60,12,1,100",
    );
    assert_eq!(
        distinct(machines(
            &site,
            "replay --accounting limits --policy shape-fit-2 --tasks",
            "small"
        )),
        1
    );
}

#[test]
fn it_needs_fewer_machines_than_shape_fit_when_the_mix_drifts() {
    let site = Site::new("generated:drift,scale=0.2");
    let fewest = |policy| {
        let report =
            site.replay(&format!("--fewest-machines --start empty --queue fifo --policy {policy}"));
        report["metrics"]["machines"]["value"].as_f64().unwrap()
    };
    let own = fewest("shape-fit-2");
    assert!(own < fewest("shape-fit") && own <= fewest("best-fit") + 1.0, "{own}");
}

#[test]
fn every_machine_keeps_room_for_several_wide_jobs() {
    // The small jobs leave 32 of 64 cores, and each of the four wide jobs needs one core of every machine.
    let small = (0..16).map(|number| format!("small-{number},0,60,1,2,"));
    let wide = (0..4).map(|number| format!("wide-{number},0,60,8,1,1"));
    let jobs: Vec<String> = small.chain(wide).collect();
    let site = site(
        "8:cpu=8",
        &format!("id,submit,duration,tasks,cpu,max_per_machine {}", jobs.join(" ")),
    );
    let pending = |policy| {
        let report = output(
            &site,
            &format!("pack --at peak --queue fifo --accounting limits --json --policy {policy}"),
        );
        serde_json::from_str::<Value>(&report).unwrap()["pending_count"].as_u64().unwrap()
    };
    assert_eq!(pending("shape-fit-2"), 0);
    assert!(pending("shape-fit") > 0 && pending("shape-fit-2-no-room") > 0);
}

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

fn deployment(name: &str, replicas: usize, requests: Value, mut spec: Value) -> Value {
    spec["containers"] =
        json!([{ "name": "main", "image": "app", "resources": { "requests": requests } }]);
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name },
        "spec": {
            "replicas": replicas, "selector": { "matchLabels": { "app": name } },
            "template": { "metadata": { "labels": { "app": name } }, "spec": spec },
        },
    })
}

/// Makes a cluster in two zones, whose first nodes have a `PreferNoSchedule` taint.
fn cluster(node_count: usize, tainted_count: usize, deployments: Vec<Value>) -> Site {
    let nodes = (0..node_count).map(|number| {
        let name = format!("n{number}");
        let taints = Vec::from_iter((number < tainted_count).then(|| json!({ "key": "old", "effect": "PreferNoSchedule" })));
        json!({
            "apiVersion": "v1", "kind": "Node", "spec": { "taints": taints },
            "metadata": { "name": name, "labels": { HOST: name, ZONE: format!("z{}", number % 2) } },
            "status": { "allocatable": { "cpu": "16", "memory": "64Gi", "pods": "110" } },
        })
    });
    let site = Site::new("manifests:@/cluster.json");
    site.write("cluster.json", [json!({ "apiVersion": "v1", "kind": "List", "items": Vec::from_iter(nodes.chain(deployments)) })]);
    site
}

const PACK: &str = "pack --queue fifo --policy shape-fit-2 --placements";

#[test]
fn the_soft_rules_of_a_cluster_are_honoured() {
    const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
    let pod = |name, spec| deployment(name, 1, json!({ "cpu": "1" }), spec);
    let on_node = |node: &str| json!({ "nodeSelector": { HOST: node } });
    let of_app = |app: &str| json!({ "matchLabels": { "app": app } });
    let affinity = |kind: &str, app| {
        let term = json!({ "topologyKey": HOST, "labelSelector": of_app(app) });
        json!({ "affinity": { kind: { PREFERRED: [{ "weight": 5, "podAffinityTerm": term }] } } })
    };
    // Without a rule, the last pod joins the fuller node n0.
    let node_of_last = |tainted_count, mut of_first: Value, of_last| {
        of_first["nodeSelector"] = json!({ HOST: "n0" });
        let first = deployment("a-large", 1, json!({ "cpu": "15" }), of_first);
        let site = cluster(
            4,
            tainted_count,
            vec![first, pod("b-small", on_node("n1")), pod("c-last", of_last)],
        );
        machines(&site, PACK, "c-last").concat()
    };
    assert_eq!(node_of_last(0, json!({}), json!({})), "n0");

    assert_eq!(node_of_last(3, json!({}), json!({})), "n3");
    assert_eq!(node_of_last(0, json!({}), affinity("podAffinity", "b-small")), "n1");
    assert_eq!(node_of_last(0, json!({}), affinity("podAntiAffinity", "a-large")), "n1");
    assert_eq!(node_of_last(0, affinity("podAntiAffinity", "c-last"), json!({})), "n1");

    let spread = json!({ "maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": of_app("a-large") });
    assert_eq!(node_of_last(0, json!({}), json!({ "topologySpreadConstraints": [spread] })), "n1");

    let wish = json!({ "weight": 1, "preference": { "matchExpressions": [{ "key": HOST, "operator": "In", "values": ["n2"] }] } });
    assert_eq!(
        node_of_last(
            0,
            json!({}),
            json!({ "affinity": { "nodeAffinity": { PREFERRED: [wish] } } })
        ),
        "n2"
    );
}

#[test]
fn a_half_full_cluster_keeps_nodes_empty_and_stacks_no_service() {
    let service = |number: usize| {
        let cores = [1, 2, 4, 1, 3][number % 5];
        let requests = json!({ "cpu": cores.to_string(), "memory": format!("{}Gi", cores * [1, 4, 6][number % 3]) });
        deployment(&format!("app-{number:02}"), 2, requests, json!({}))
    };
    let site = cluster(20, 0, (0..36).map(service).collect());
    let in_use = |policy| {
        distinct(machines(&site, &format!("pack --queue fifo --policy {policy} --placements"), ""))
    };
    assert!(in_use("shape-fit-2") <= in_use("kube-1.34-most-allocated"));
    assert!(in_use("shape-fit-2") < in_use("shape-fit-2-no-empty"));
    assert!(machines(&site, PACK, "").chunks(2).all(|replicas| replicas[0] != replicas[1]));
}

#[test]
fn why_gives_each_term() {
    let site = site("2:cpu=8", "id,submit,duration,tasks,cpu,priority web,0,60,2,1,200");
    let text = String::from_utf8(
        site.run("why --task web/1 --at peak --accounting limits --policy shape-fit-2 --trace")
            .stdout,
    )
    .unwrap();
    for part in [
        "spread 0.000 + preferences 0.000 + peaks 0.000 + empty 2.000",
        "spread 17.920 + preferences 0.000 + peaks 0.000 + empty 0.000; it has 1 of the service's 1 other replicas",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_node_with_only_daemons_is_empty() {
    let mut daemons = deployment("agent", 1, json!({ "cpu": "100m" }), json!({}));
    daemons["kind"] = json!("DaemonSet");
    daemons["spec"].as_object_mut().unwrap().remove("replicas");
    let site = cluster(3, 0, vec![daemons, deployment("web", 1, json!({ "cpu": "1" }), json!({}))]);
    let answer =
        site.run("why --task Deployment/default/web/0 --queue fifo --policy shape-fit-2 --trace");
    let text = String::from_utf8(answer.stdout).unwrap();
    assert_eq!(text.matches("empty 2.000").count(), 3, "{text}");
}

#[test]
fn a_constraint_for_zones_leaves_the_spreading_over_nodes_on() {
    for action in ["ScheduleAnyway", "DoNotSchedule"] {
        let selector = json!({ "matchLabels": { "app": "web" } });
        let spread = json!({ "maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": action, "labelSelector": selector });
        let web = deployment(
            "web",
            8,
            json!({ "cpu": "1" }),
            json!({ "topologySpreadConstraints": [spread] }),
        );
        assert_eq!(distinct(machines(&cluster(12, 0, vec![web]), PACK, "web")), 8, "{action}");
    }
}

#[test]
fn neither_a_small_rack_nor_an_alloc_attracts_replicas() {
    let site = Site::new("cell:@/cell.yaml");
    site.write("cell.yaml", [
        "version: 1",
        "machines: [{name: a, count: 24, cpu: 16, ram: 64Gi, rack: large}, {name: b, cpu: 16, ram: 64Gi, rack: small}]",
        "alloc_sets: [{name: set, user: ann, priority: 200, count: 4, limit: {cpu: 4, ram: 4Gi}}]",
        "jobs:",
        "- {name: web, user: ann, priority: 200, count: 16, limit: {cpu: 1, ram: 1Gi}}",
        "- {name: inner, user: ann, priority: 200, count: 4, limit: {cpu: 1, ram: 1Gi}, alloc_set: set}",
    ]);
    assert_eq!(["web", "inner"].map(|job| distinct(machines(&site, PACK, job))), [16, 4]);
}

#[test]
fn a_row_has_its_own_past_or_that_of_rows_of_its_size_and_an_unknown_job_is_doubted() {
    let options = "--usage usage.csv --accounting right-sized --usage-ratio cpu=0.25,ram=1 --policy shape-fit-2";
    // The mean row of `db` uses under 3 cores, but a large one uses 10. The last row and `new` have no past.
    let site = site(
        "3:cpu=16,ram=64Gi",
        "id,submit,duration,cpu,ram_gib,service large,0,900,12,1,db a,0,900,1,1,db b,0,900,1,1,db c,0,900,1,1,db \
         new,1200,3600,12,1, last,1200,3600,12,1,db",
    );
    site.write("usage.csv", "id,time,cpu,ram_gib large,0,10,1 a,0,0.2,1 b,0,0.2,1 c,0,0.2,1 new,1200,7,1 last,1200,10,1".split(' '));
    assert_eq!(metric(&site, options, "cpu_unserved"), 0.0);
    assert!(metric(&site, &format!("{options}-no-peaks"), "cpu_unserved") > 0.0);
}
