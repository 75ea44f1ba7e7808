//! Dumps of Kubernetes clusters: live pods, hard rules under every policy, and answers by node.

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::{Cell, Host, MachineId, TaskId, TaskState};
use fauxmaster::kube::scale_down::scale_down;
use fauxmaster::{PackOptions, pack};
use scheduler::kube::{Cluster, Profile, framework};
use scheduler::own::{Asked, Judge, Scene, Stopped, Wanted};
use scheduler::{Policy, policies};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::program::{is_refused, json, run};
use crate::random_cluster::RandomCluster;

/// A temporary file.
pub(crate) struct File(NamedTempFile);

impl File {
    pub(crate) fn of(text: &str) -> Self {
        let file = NamedTempFile::with_suffix(".yaml").unwrap();
        std::fs::write(&file, text).unwrap();
        Self(file)
    }

    pub(crate) fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    pub(crate) fn read(&self) -> String {
        std::fs::read_to_string(self.path()).unwrap()
    }
}

fn input(name: &str) -> Option<String> {
    Some(test_support::shared(&format!("inputs/kubernetes/{name}"))?.to_str()?.to_owned())
}

fn placements(dump: &str, policy: &str) -> String {
    let file = File::of("");
    json(&[
        "pack",
        "--manifests",
        dump,
        "--start",
        "recorded",
        "--policy",
        policy,
        "--placements",
        file.path(),
        "--json",
    ]);
    file.read()
}

/// Rows of `--placements` for what kube-scheduler 1.34.3 did with each input. Borg's own rule for victims differs from
/// the first.
pub(crate) const LIVE: [(&str, &str); 7] = [
    ("02-start-time", "default/second-young,evicted,,a,Pod/default/"),
    ("03-rolling-update", ",placed,a,,"),
    ("04-labels-of-live-pod", "default/backup,placed,a,,"),
    ("07-zonal-volume", "default/db,pending,,,"),
    ("08-terminating-pod", "default/new,placed,a,,"),
    ("09-nominated-node", "default/preemptor,placed,a,,"),
    ("10-resize", "default/new,pending,,,"),
];

pub(crate) fn check_live_pods(policy: &str, cases: &[(&str, &str)]) {
    for (name, row) in cases {
        let Some(dump) = input(name) else { return };
        let rows = placements(&dump, policy);
        assert!(
            rows.starts_with("task,pod,outcome,machine,evicted_from,evicted_by\n")
                && rows.contains(row),
            "{name}, {policy}: {rows}"
        );
    }
}

#[test]
fn a_live_pod_counts_as_it_stands_in_the_dump() {
    check_live_pods("kube-default", &LIVE);
    check_live_pods("kube-1.34", &LIVE);
    check_live_pods("borg-hybrid", &LIVE[1..]);
    check_live_pods("kube-1.32", &[("10-resize", "default/new,placed,a,,")]);
}

#[test]
fn why_has_the_whole_message_and_names_taints_and_volumes() {
    let Some(folder) = input("") else { return };
    let why = |name: &str, task, policy| {
        json(&[
            "why",
            "--manifests",
            &format!("{folder}/{name}"),
            "--start",
            "recorded",
            "--task",
            task,
            "--policy",
            policy,
            "--json",
        ])
    };
    let said = why("11-message", "Pod/default/new/0", "kube-1.34");
    let expected = std::fs::read_to_string(format!("{folder}/11-message/README.md")).unwrap();
    assert!(
        expected.contains(&format!("objects: `{}`", said["kubernetes"].as_str().unwrap())),
        "{said}"
    );
    for policy in ["kube-1.34", "borg-hybrid"] {
        assert!(
            why("11-message", "Pod/default/new/0", policy)["ruled_out"]
                .to_string()
                .contains("{dedicated: db}")
        );
        assert!(
            why("07-zonal-volume", "default/db", policy)["ruled_out"]
                .to_string()
                .to_lowercase()
                .contains("volume")
        );
    }
}

#[test]
fn copies_of_nodes_stay_in_their_zones() {
    let Some(folder) = input("01-copies-get-new-zones") else { return };
    for policy in ["kube-default", "borg-hybrid"] {
        let code = |name| {
            run(&[
                "compact",
                "--manifests",
                &format!("{folder}/{name}"),
                "--policy",
                policy,
                "--trials",
                "1",
            ])
            .status
            .code()
        };
        assert_eq!(
            ["in-one-zone.yaml", "one-per-zone.yaml"].map(code),
            [Some(0), Some(1)],
            "{policy}"
        );
    }
}

/// The plain plugins of the model, as the judge of other policies' plans.
struct Filters {
    cluster: Cluster,
    pods: BTreeMap<TaskId, usize>,
}

impl Filters {
    fn of(cell: &Cell) -> Self {
        let kube = cell.kube.as_ref().unwrap();
        let mut cluster = Cluster::new(kube.nodes.clone(), kube.namespaces.clone());
        let pods = cell.tasks().map(|(task, ..)| {
            let template = cluster.live_template(kube.spec_of(task).unwrap());
            (task, cluster.create("", template, None))
        });
        Self { pods: pods.collect(), cluster }
    }

    fn feasible(&self, task: TaskId) -> Vec<usize> {
        let all = framework::filter(
            &Profile::v1_36(),
            &self.cluster,
            self.cluster.pod(self.pods[&task]).template,
            None,
        );
        (0..all.len())
            .filter(|&node| all[node].is_empty())
            .map(|node| self.cluster.source(node))
            .collect()
    }

    fn bind(&mut self, task: TaskId, row: usize) {
        let node = (0..).find(|&node| self.cluster.source(node) == row).unwrap();
        self.cluster.bind(self.pods[&task], node);
    }
}

/// A custom policy whose scores are kept from task to task.
struct LastRow;

impl Judge for LastRow {
    fn asked(&self) -> Asked {
        Asked::EachClass
    }

    fn score(&self, _: Wanted<'_>, rows: &[u32], _: Scene<'_>) -> Result<Vec<f64>, Stopped> {
        Ok(rows.iter().copied().map(f64::from).collect())
    }

    fn plan(&self, _: &[Wanted<'_>], _: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped> {
        Err(Stopped)
    }

    fn refused(&self, _: Wanted<'_>, _: u32) {}
}

/// Returns a random cluster in which its pods below priority 0 run, and the judge of that state.
fn half_full(seed: u64) -> (traces::Trace, Filters) {
    let text = RandomCluster::new(seed).text();
    let mut trace =
        traces::load_manifest("random", text.as_bytes(), traces::ReadOptions::default()).unwrap();
    let mut filters = Filters::of(&trace.cell);
    for (task, pod) in filters.pods.clone() {
        let rows = filters.feasible(task);
        if filters.cluster.template_of(pod).pod.priority < 0 && !rows.is_empty() {
            let row = rows[pod % rows.len()];
            filters.bind(task, row);
            let on = Some(Host::Machine(MachineId::from_index(row)));
            trace.cell.jobs[task.job.index()].tasks[task.position as usize].state =
                TaskState::Running { on };
        }
    }
    (trace, filters)
}

#[test]
fn every_policy_places_only_where_kubernetes_filters_allow_and_leaves_out_no_such_place() {
    let mut all = policies();
    all.retain(|it| !it.is_kubernetes());
    all.push(Policy::judged("last-row", "", Arc::new(LastRow)));
    let (mut placed_count, mut victim_count) = (0, 0);
    for (seed, policy) in (0..140).zip(all.iter().cycle()) {
        let (trace, mut filters) = half_full(seed);
        let options = PackOptions {
            start: fauxmaster::Start::Recorded,
            ..PackOptions::new(policy.clone(), seed)
        };
        let plan = pack(&trace, &options).unwrap().plan;
        for it in &plan.assignments {
            it.victims.iter().for_each(|victim| filters.cluster.unbind(filters.pods[victim]));
            assert!(
                filters.feasible(it.task).contains(&it.row),
                "seed {seed}, {}: {it:?}",
                policy.name()
            );
            filters.bind(it.task, it.row);
            (placed_count, victim_count) = (placed_count + 1, victim_count + it.victims.len());
        }
        for &task in &plan.pending {
            assert_eq!(filters.feasible(task), [0; 0], "seed {seed}, {}: {task:?}", policy.name());
        }
    }
    assert!(placed_count > 2000 && victim_count > 500, "{placed_count}, {victim_count}");
}

#[test]
fn the_moves_of_a_scale_down_pass_the_filters_in_their_order() {
    let mut move_count = 0;
    for (seed, policy) in (0..100).zip(["best-fit", "kube-default"].iter().cycle()) {
        let (traces::Trace { cell, .. }, mut filters) = half_full(seed);
        let plan = scale_down(&cell, &Policy::by_name(policy).unwrap(), 1, true);
        for node in &plan.removable {
            let pods =
                filters.cluster.pods_on(filters.cluster.node_by_name(node).unwrap()).to_vec();
            pods.iter().for_each(|&pod| filters.cluster.unbind(pod));
            for it in plan.moves.iter().filter(|it| it.frees == *node) {
                let task = *filters
                    .pods
                    .keys()
                    .find(|&&task| fauxmaster::kube::pod_name(&cell, task).unwrap() == it.pod)
                    .unwrap();
                if it.from != *node {
                    filters.cluster.unbind(filters.pods[&task]);
                }
                let row = cell.machines.iter().position(|machine| machine.name == it.to).unwrap();
                assert!(
                    filters.feasible(task).contains(&row) && !plan.removable.contains(&it.to),
                    "seed {seed}: {it:?}"
                );
                filters.bind(task, row);
            }
            assert!(pods.iter().all(|&pod| filters.cluster.pod(pod).node.is_some()), "seed {seed}");
        }
        move_count += plan.moves.len();
    }
    assert!(move_count > 50, "{move_count}");
}

/// Nodes of 4 cores under 1.31: `a` and `b` each run a pod of one core, `c` one of two, and `d` is tainted.
fn four_nodes(disruptions_allowed: u32, has_controller: bool) -> File {
    let node = |name, taints| {
        format!(
        "{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}, spec: {{taints: [{taints}]}},
          status: {{allocatable: {{cpu: 4, memory: 8Gi, pods: 9}}, nodeInfo: {{kubeletVersion: v1.31.4+k3s1}}}}}}")
    };
    let pod = |(node, cpu)| {
        format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: on-{node}, labels: {{app: web}},
          ownerReferences: [{{apiVersion: apps/v1, kind: ReplicaSet, name: web, uid: u, controller: {has_controller}}}]}},
          spec: {{nodeName: {node}, containers: [{{name: c, resources: {{requests: {{cpu: {cpu}}}}}}}]}}}}")
    };
    let mut all = Vec::from(["a", "b", "c"].map(|name| node(name, "")));
    all.push(node("d", "{key: gpu, effect: NoSchedule}"));
    all.extend([("a", 1), ("b", 1), ("c", 2)].map(pod));
    all.push(format!(
        "{{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {{name: all}}, spec: {{selector: {{}}}},
          status: {{disruptionsAllowed: {disruptions_allowed}}}}}"));
    File::of(&all.join("\n---\n"))
}

#[test]
fn fits_counts_replicas_by_node_without_preemption() {
    let dump = four_nodes(0, true);
    let pod = |cpu: &str| {
        File::of(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: on-a}}, spec: {{priority: 9, containers: [{{name: c, resources: {{requests: {{cpu: {cpu}}}}}}}]}}}}"
        ))
    };
    for (policy, name) in [(&[][..], "kube-1.31"), (&["--policy", "borg-hybrid"], "borg-hybrid")] {
        let fits = |cpu| {
            json(
                &[
                    &["fits", "--manifests", dump.path(), "--pod", pod(cpu).path(), "--json"],
                    policy,
                ]
                .concat(),
            )
        };
        let found = fits("1500m");
        assert_eq!(
            [&found["policy"], &found["count"], &found["nodes"]],
            [&json!(name), &json!(5), &json!({"a": 2, "b": 2, "c": 1})]
        );
        // Each of three nodes takes eight more pods.
        assert_eq!(fits("1m")["count"], 24);
    }
    assert_eq!(
        run(&["fits", "--manifests", dump.path(), "--pod", pod("4").path()]).status.code(),
        Some(1)
    );
    is_refused(
        &["fits", "--manifests", dump.path(), "--pod", dump.path()],
        &["3 pods", "exactly one"],
    );
}

#[test]
fn a_pod_that_is_not_ready_may_go_as_its_budget_says() {
    let Some(path) = test_support::shared("inputs/lab-2/23-removable-unready-pod/cluster.yaml")
    else {
        return;
    };
    let always = std::fs::read_to_string(path).unwrap();
    let by_default = always.replace(", unhealthyPodEvictionPolicy: AlwaysAllow", "");
    let healthy = by_default.replace("desiredHealthy: 2", "desiredHealthy: 1");
    for (dump, removable) in
        [(always, json!(["a"])), (by_default, json!([])), (healthy, json!(["a"]))]
    {
        let said = run(&["removable", "--manifests", File::of(&dump).path(), "--json"]).stdout;
        let plan: Value = serde_json::from_slice(&said).unwrap();
        assert_eq!(plan["removable"], removable);
    }
}

#[test]
fn a_gang_of_another_scheduler_is_named() {
    let Some(path) =
        test_support::shared("inputs/lab-2/30-volcano-gang-placed-in-part/cluster.yaml")
    else {
        return;
    };
    let said = run(&["pack", "--manifests", path.to_str().unwrap()]).stderr;
    assert!(String::from_utf8_lossy(&said).contains("1 gangs of another scheduler"));
}

#[test]
fn removable_keeps_to_disruption_budgets_and_bare_pods() {
    let plan = |dump: File, options: &[&str]| -> Value {
        json(&[&["removable", "--manifests", dump.path(), "--json"], options].concat())
    };
    assert_eq!(plan(four_nodes(2, true), &[])["removable"], json!(["d", "a", "b"]));
    assert_eq!(plan(four_nodes(1, true), &[])["removable"], json!(["d", "a", "b"]));
    assert_eq!(plan(four_nodes(0, true), &[])["removable"], json!(["d"]));
    let limited = plan(four_nodes(1, false), &["--force"]);
    assert_eq!(
        limited["moves"],
        json!([{"pod": "default/on-a", "frees": "a", "from": "a", "to": "c"}])
    );
    assert_eq!(limited["kept"][0], json!(["b", "default/on-b would exceed its disruption budget"]));
    assert_eq!(plan(four_nodes(2, false), &[])["removable"], json!(["d"]));
    assert_eq!(plan(four_nodes(2, false), &["--force"])["removable"], json!(["d", "a", "b"]));
}

#[test]
fn a_dump_of_another_version_gets_a_hint_and_a_configuration_takes_a_version() {
    let (dump, config) = (
        four_nodes(0, true),
        File::of("{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration}"),
    );
    let hint = |policy: &str| {
        String::from_utf8(run(&["pack", "--manifests", dump.path(), "--policy", policy]).stderr)
            .unwrap()
    };
    let with_file = |prefix| format!("{prefix}:{}", config.path());
    assert!(hint("kube-default").contains("--policy kube-1.31"));
    assert!(hint(&with_file("kube")).contains(&with_file("--policy kube-1.31")));
    assert_eq!([hint("kube-1.31"), hint(&with_file("kube-1.31")), hint("borg-hybrid")], [""; 3]);
    is_refused(&["pack", "--policy", &with_file("kube-1.28")], &["kube-1.29 to kube-1.36"]);
    let hash = |policy: &str| {
        json(&["pack", "--trace", "part:100:google-2011-t0", "--policy", policy, "--json"])["assignment_hash"].clone()
    };
    assert_eq!(hash("kube-default"), hash("kube-1.36"));
    assert_eq!(hash("kube-1.34"), hash(&with_file("kube-1.34")));
    assert_ne!(hash("kube-1.34"), hash("kube-1.36"));
}

/// Returns a dump of the nodes `a` and `b` of 4 cores, and of pods: each with more metadata, more spec, cores and status.
fn two_nodes(pods: &[(&str, &str, u32, &str)]) -> File {
    let nodes = ["a", "b"].map(|name| {
        format!(
            "{{apiVersion: v1, kind: Node, metadata: {{name: {name}, labels: {{host: {name}}}}},
    status: {{allocatable: {{cpu: 4, memory: 8Gi, pods: 9}}}}}}"
        )
    });
    let pods = pods.iter().map(|(metadata, spec, cpu, status)| {
        format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {metadata}}}, status: {{{status}}},
    spec: {{containers: [{{name: c, resources: {{requests: {{cpu: {cpu}}}}}}}], {spec}}}}}"
        )
    });
    File::of(&Vec::from_iter(nodes.into_iter().chain(pods)).join("\n---\n"))
}

#[test]
fn a_pod_waits_for_its_affinity_or_a_failed_nominee_and_a_terminating_pod_is_the_first_victim() {
    let near = "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: host, labelSelector: {matchLabels: {is: db}}}]}}";
    let pair = two_nodes(&[("app", near, 1, ""), ("db, labels: {is: db}", "", 1, "")]);
    let stale = two_nodes(&[
        ("full", "nodeName: b", 4, ""),
        ("other", "", 4, ""),
        ("nominee", "", 5, "nominatedNodeName: a"),
    ]);
    let leaving = two_nodes(&[
        ("old, deletionTimestamp: '2026-01-01T00:00:00Z'", "nodeName: a", 4, ""),
        ("low", "nodeName: b, priority: -1", 4, ""),
        ("high", "priority: 9", 4, ""),
    ]);
    for policy in ["borg-hybrid", "kube-1.34"] {
        assert_eq!(
            json(&["compact", "--manifests", pair.path(), "--policy", policy, "--json"])["machines_max"],
            1
        );
        assert!(placements(stale.path(), policy).contains("default/other,placed,a"), "{policy}");
    }
    assert!(placements(leaving.path(), "borg-hybrid").contains("default/old,evicted"));
}

#[test]
fn a_daemon_goes_with_its_node_although_its_daemon_set_is_not_in_the_dump() {
    let daemon = "agent, ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: agent, uid: u, controller: true}]";
    let dump = two_nodes(&[(daemon, "nodeName: a", 1, ""), ("full", "nodeName: b", 4, "")]);
    assert_eq!(
        json(&["removable", "--manifests", dump.path(), "--json"])["removable"],
        json!(["a"])
    );
}
