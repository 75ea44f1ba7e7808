//! `compact --catalogue`, against brute force and on a Kubernetes cluster.

use std::fs;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::hard_cases::command;

/// Returns the report, or the complaint if the answer is no.
fn cheapest(format: &str, input: &Value, types: &str) -> Result<Value, String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("in.json"), input.to_string()).unwrap();
    fs::write(folder.path().join("types.csv"), types.replace(' ', "\n")).unwrap();
    let line = format!(
        "optimizer compact --trace {format}:in.json --catalogue types.csv --budget 300steps --json"
    );
    let said = command(&line).current_dir(&folder).output().unwrap();
    assert!(matches!(said.status.code(), Some(0 | 1)), "{said:?}");
    serde_json::from_slice(&said.stdout).map_err(|_| String::from_utf8(said.stderr).unwrap())
}

fn cell(tasks: &[[u32; 2]]) -> Value {
    let job = |(at, it): (usize, &[u32; 2])| json!({"name": format!("j{at}"), "user": "u", "priority": 200, "limit": {"cpu": it[0], "ram": it[1]}});
    json!({"version": 1, "machines": [{"name": "m", "cpu": 64, "ram": 64}], "jobs": Vec::from_iter(tasks.iter().enumerate().map(job))})
}

#[test]
fn without_prices_it_keeps_the_fewest_machines_that_can_be_had() {
    let run = |most| {
        cheapest(
            "cell",
            &cell(&[[4, 16]; 32]),
            &format!("type,cpu,ram_bytes,max small,8,32,10 large,64,256,{most}"),
        )
    };
    for (most, count) in [(2, 2), (1, 9)] {
        let report = run(most).unwrap();
        assert!(report["machines"] == count && report["gap"] == 0.0, "{report}");
    }
    assert!(run(0).unwrap_err().contains("more machines than `max` allows"));
}

#[test]
fn the_optimum_is_between_bound_and_cost() {
    let (types, mut sums) = ([[4, 8, 10], [4, 16, 14], [8, 16, 19], [12, 12, 23]], [0.0; 3]);
    let rows = types.map(|[cpu, ram, price]| format!(" t{price},{cpu},{ram},{price}")).concat();
    for seed in 0..16 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let tasks = [(); 8].map(|()| [random.random_range(1..=6), random.random_range(1..=10)]);
        // The least cost of each subset of the tasks.
        let mut least = vec![0_u32];
        for set in 1..256_usize {
            let need = |r: usize| {
                (0..8).filter(|at| set >> at & 1 == 1).map(|at| tasks[at][r]).sum::<u32>()
            };
            let whole =
                types.iter().filter(|it| need(0) <= it[0] && need(1) <= it[1]).map(|it| it[2]);
            let split = (1..set)
                .filter(|part| part & set == *part)
                .map(|part| least[part] + least[set ^ part]);
            least.push(whole.chain(split).min().unwrap());
        }
        let report =
            cheapest("cell", &cell(&tasks), &format!("type,cpu,ram_bytes,price{rows}")).unwrap();
        let found = [
            report["lower_bound"].as_f64().unwrap(),
            least[255].into(),
            report["cost"].as_f64().unwrap(),
        ];
        assert!(found.is_sorted(), "{seed}: {found:?}");
        sums = [0, 1, 2].map(|at| sums[at] + found[at]);
    }
    assert!(sums[2] < 1.05 * sums[0], "{sums:?}");
}

#[test]
fn a_cluster_keeps_its_daemons_zones_and_labels() {
    const ZONE: &str = "topology.kubernetes.io/zone";
    let node = |zone: &str| {
        let labels = json!({ZONE: zone, "node.kubernetes.io/instance-type": "large", "pool": zone});
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": zone, "labels": labels},
            "status": {"allocatable": {"cpu": "16", "memory": "8Gi", "pods": "110"}}})
    };
    let controller = |kind: &str, mut spec: Value| {
        let labels = json!({"app": kind});
        spec["containers"] =
            json!([{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]);
        let mut spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}});
        if kind == "Deployment" {
            spec["replicas"] = 2.into();
        }
        json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "it"}, "spec": spec})
    };
    let run = |spec: Value| {
        let items = [
            node("a"),
            node("b"),
            controller("DaemonSet", json!({})),
            controller("Deployment", spec),
        ];
        let types =
            "type,cpu,ram,price,labels small,2,8Gi,1, medium,3,8Gi,3, large,16,8Gi,16,pool=a";
        let report = cheapest(
            "manifests",
            &json!({"apiVersion": "v1", "kind": "List", "items": items}),
            types,
        );
        report.map(|it| json!([it["cost"], it["present_cost"]]))
    };
    assert_eq!(run(json!({})), Ok(json!([2.0, 32.0])));
    let term =
        json!({"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "Deployment"}}});
    let apart = json!({"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}});
    assert_eq!(run(apart), Ok(json!([2.0, 32.0])));
    let term =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": term["labelSelector"]});
    let together = json!({"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}});
    assert_eq!(run(together), Ok(json!([3.0, 32.0])));
    assert_eq!(run(json!({"nodeSelector": {"pool": "a"}})), Ok(json!([16.0, 32.0])));
    assert!(run(json!({"nodeSelector": {"pool": "b"}})).unwrap_err().contains("`labels`"));
}
