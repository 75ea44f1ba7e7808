//! Tests of what is read of nodes, pods and budgets.

use super::*;

#[test]
fn nodes_are_machines() {
    let trace = read(&[pod("p", "", "")]);
    let (cell, kube) = (&trace.cell, kube(&trace.cell));
    let [n0, n1] = cell.machines.as_slice() else { panic!("{:?}", cell.machines) };
    assert_eq!((n0.capacity.cpu.0, n0.capacity.ram.0), (4000, 8 << 30));
    assert_eq!(n0.capacity.disk.map(|disk| disk.0), Some(10_000_000_000));
    assert_eq!((n0.power.as_deref(), n0.rack.as_deref()), (Some("a"), None));
    assert_eq!(n0.attributes["disk"], "ssd");
    assert_eq!(n0.attributes["metadata.name"], "n0");
    // Without `allocatable`, the capacity counts. 3999.5 milli-cores and 4.5 bytes are rounded up.
    assert_eq!((n1.capacity.cpu.0, n1.capacity.ram.0, n1.capacity.disk), (4000, 5, None));
    assert_eq!(n1.capacity.gpu_count, 2);
    // A node that does not state how many pods it can run takes none.
    assert_eq!((kube.nodes[0].pods, kube.nodes[1].pods), (20, 0));
    assert_eq!(said(&trace, FindingKind::NodeWithoutPods), "Node n1");
    assert_eq!(kube.nodes[1].allocatable.scalar["nvidia.com/gpu"], 2);
    assert_eq!(kube.nodes[1].taints[0].key, "own");
    assert_eq!(trace.doctor.row_count(), 3);
    assert_eq!(kube.namespaces["default"]["kubernetes.io/metadata.name"], "default");
}

#[test]
fn requests_are_defaulted_from_limits_and_aggregated() {
    let trace = read(&["apiVersion: v1
kind: Pod
metadata: {name: p}
spec:
  hostNetwork: true
  overhead: {cpu: 10m, memory: 1Mi}
  initContainers:
  - {name: i, image: i, ports: [{containerPort: 1}], resources: {requests: {cpu: 700m}}}
  - {name: s, restartPolicy: Always, ports: [{containerPort: 2, protocol: UDP}], resources: {limits: {cpu: 0.2}}}
  containers:
  - {name: a, image: x, ports: [{containerPort: 3}], resources: {limits: {cpu: 300m, memory: 1Gi, nvidia.com/gpu: 1}, requests: {memory: 512Mi}}}
  - {name: b, ports: [{containerPort: 4, hostPort: 4, hostIP: 10.0.0.1}], resources: {requests: {ephemeral-storage: 1k, hugepages-2Mi: 4Mi}}}
  volumes:
  - {name: v, persistentVolumeClaim: {claimName: v}}
  - {name: w, emptyDir: {}}
  - {name: x, image: {reference: img}}
"
    .to_owned()]);
    let pod = &kube(&trace.cell).pods[0];
    let a = &pod.containers[0].requests;
    assert_eq!((a.cpu, a.memory), (Some(300), Some(512 << 20)));
    let port = |port, protocol: &str, ip: &str| HostPort {
        ip: ip.into(),
        protocol: protocol.into(),
        port,
    };
    assert_eq!(pod.containers[0].host_ports, [port(3, "TCP", "0.0.0.0")]);
    assert_eq!(pod.containers[1].host_ports, [port(4, "TCP", "10.0.0.1")]);
    assert_eq!(pod.init_containers[0].container.host_ports, []);
    assert_eq!(pod.init_containers[1].container.host_ports, [port(2, "UDP", "0.0.0.0")]);
    assert_eq!((pod.volume_count, pod.volume_images.as_slice()), (1, &["img".to_owned()][..]));
    let limit = trace.cell.jobs[0].tasks[0].limit;
    assert_eq!(limit.cpu.0, 710); // max(300 + 200, 700) + 10
    assert_eq!(limit.ram.0, 513 << 20);
    assert_eq!((limit.disk.0, limit.gpu.count), (1000, 1));
    assert!(!limit.unstated.cpu && !limit.unstated.ram);
    assert!(trace.cell.jobs[0].different_machines);
    let count = |kind| trace.doctor.count(kind);
    assert_eq!(count(FindingKind::UnmodelledVolume), 1);
    // Every policy counts host ports.
    assert_eq!(count(FindingKind::UnseenRule), 0);

    let nothing = read(&[pod_without_requests("p", "")]);
    let limit = nothing.cell.jobs[0].tasks[0].limit;
    assert!(limit.unstated.cpu && limit.unstated.ram);
    assert_eq!(kube(&nothing.cell).pods[0].containers[0].requests, Amounts::default());
}

#[test]
fn requests_of_the_pod_as_a_whole_are_defaulted() {
    let level = |resources: &str| {
        let spec = format!("  resources: {{{resources}}}\n");
        let trace = read(&[pod("p", "", &spec)]);
        let pod = kube(&trace.cell).pods[0].clone();
        (pod.pod_level.cpu, pod.pod_level.memory, trace.cell.jobs[0].tasks[0].limit.cpu.0)
    };
    assert_eq!(level("requests: {cpu: 2, memory: 1k}"), (Some(2000), Some(1000), 2000));
    // A container states CPU, so the pod requests the containers' sum. None states memory, so the
    // pod requests its limit.
    assert_eq!(level("limits: {cpu: 3, memory: 2k}"), (None, Some(2000), 1000));
}

#[test]
fn priorities_come_from_the_pod_its_class_or_the_default_class() {
    let class = |name: &str, value: i32, rest: &str| {
        format!(
            "apiVersion: scheduling.k8s.io/v1\nkind: PriorityClass\nmetadata: {{name: {name}}}\nvalue: {value}\n{rest}"
        )
    };
    let trace = read(&[
        pod("none", "", ""),
        pod("own", "", "  priority: 7\n  priorityClassName: gone"),
        pod("high", "", "  priorityClassName: high"),
        pod("polite", "", "  priorityClassName: polite"),
        pod("system", "", "  priorityClassName: system-node-critical"),
        class("high", 500, ""),
        class("polite", -5, "preemptionPolicy: Never"),
        class("usual", 3, "globalDefault: true"),
    ]);
    let pods = &kube(&trace.cell).pods;
    let priorities: Vec<i32> = pods.iter().map(|pod| pod.priority).collect();
    assert_eq!(priorities, [3, 7, 500, -5, 2_000_001_000]);
    assert_eq!(pods[3].preemption, PreemptionPolicy::Never);
    assert_eq!(pods[2].preemption, PreemptionPolicy::LowerPriority);
    let bands: Vec<u16> = trace.cell.jobs.iter().map(|job| job.priority.get()).collect();
    assert_eq!(bands, [120, 121, 122, 0, 360]);
}

#[test]
fn affinities_and_spread_constraints_are_read_with_their_defaults() {
    let spec = "  nodeSelector: {disk: ssd}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{key: size, operator: Gt, values: ['3']}, {key: old, operator: DoesNotExist}]
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 5, preference: {matchExpressions: [{key: k, operator: Exists}]}}
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchExpressions: [{key: app, operator: In, values: [p]}]}
        matchLabelKeys: [app, absent]
      - topologyKey: topology.kubernetes.io/zone
        labelSelector: {matchLabels: {app: p}}
    podAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm: {topologyKey: z, namespaces: [x], namespaceSelector: {}, matchLabelKeys: [app]}
      - {weight: 1, podAffinityTerm: {topologyKey: z, labelSelector: {}, mismatchLabelKeys: [tier]}}
  topologySpreadConstraints:
  - {maxSkew: 2, topologyKey: z, whenUnsatisfiable: DoNotSchedule, matchLabelKeys: [app]}
  - {maxSkew: 1, topologyKey: z, whenUnsatisfiable: ScheduleAnyway, labelSelector: {}, nodeAffinityPolicy: Ignore, nodeTaintsPolicy: Honor}
";
    let trace = read(&[pod("p", "labels: {app: p, tier: t}", spec)]);
    let pod = &kube(&trace.cell).pods[0];
    let job = &trace.cell.jobs[0];
    assert_eq!(
        job.constraints,
        [
            hard("disk", Predicate::Equal("ssd".to_owned())),
            hard("old", Predicate::Equal(String::new())),
            hard("size", Predicate::Greater(3)),
        ]
    );
    assert!(job.different_machines);
    assert_eq!(job.spread.len(), 1);
    let said = |term: &cell::kube::AffinityTerm| {
        let requirements = term.selector.iter().flat_map(|selector| &selector.0);
        requirements.map(|r| (r.key.clone(), r.operator, r.values.concat())).collect::<Vec<_>>()
    };
    let app = ("app".to_owned(), Operator::In, "p".to_owned());
    assert_eq!(said(&pod.anti_affinity.required[0]), [app]);
    let tier = ("tier".to_owned(), Operator::NotIn, "t".to_owned());
    assert_eq!(said(&pod.affinity.preferred[1].term), [tier]);
    let far = &pod.affinity.preferred[0];
    assert_eq!((far.weight, &far.term.selector), (100, &None));
    assert!(far.term.namespaces.contains("x"));
    assert_eq!(far.term.namespace_selector, Some(cell::kube::Selector::default()));
    let [hard, soft] = pod.spread.as_slice() else { panic!("{:?}", pod.spread) };
    assert_eq!((hard.max_skew, hard.min_domains, &hard.selector), (2, 1, &None));
    assert_eq!(hard.node_affinity_policy, InclusionPolicy::Honor);
    assert_eq!(hard.node_taints_policy, InclusionPolicy::Ignore);
    assert_eq!(hard.match_label_keys, ["app"]);
    assert_eq!(soft.node_affinity_policy, InclusionPolicy::Ignore);
    assert_eq!(soft.node_taints_policy, InclusionPolicy::Honor);
    assert_eq!(soft.selector, Some(cell::kube::Selector::default()));
    let unseen = trace.doctor.findings.iter().find(|f| f.kind == FindingKind::UnseenRule).unwrap();
    assert_eq!(
        unseen.example.detail,
        "Pod/default/p: preferred node affinity, preferred pod affinity, topology spread with ScheduleAnyway"
    );
}

#[test]
fn the_owners_selector_is_that_of_services_and_controller() {
    let service = |name: &str, namespace: &str, selector: &str| {
        format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: {name}, namespace: {namespace}}}\nspec: {{selector: {selector}}}"
        )
    };
    let trace = read(&[
        service("a", "default", "{app: d}"),
        service("b", "default", "{app: other}"),
        service("c", "elsewhere", "{app: d}"),
        service("e", "default", "{}"),
        app("Deployment", "d", "").replace(
            "matchLabels: {app: d}",
            "matchLabels: {app: d}, matchExpressions: [{key: app, operator: Exists}]",
        ),
        app("DaemonSet", "d", ""),
        pod("p", "", ""),
    ]);
    let said = |index: usize| {
        let pod: &cell::kube::Pod = &kube(&trace.cell).pods[index];
        let said = pod.owner_selector.0.iter();
        said.map(|r| (r.key.clone(), r.operator)).collect::<Vec<_>>()
    };
    let app = || "app".to_owned();
    assert_eq!(said(0), [(app(), Operator::In), (app(), Operator::Exists)]);
    assert_eq!(said(1), [(app(), Operator::In)]);
    assert_eq!(said(2), []);
}

#[test]
fn allowed_disruptions_come_from_the_status_or_are_computed() {
    let budget = |name: &str, rest: &str| {
        format!(
            "apiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {{name: {name}}}\n{rest}"
        )
    };
    let of_set = |name: &str, rest: &str| {
        pod(name, &format!("labels: {{app: s}}, {}", owned("StatefulSet", "s")), rest)
    };
    let trace = read(&[
        budget(
            "said",
            "spec: {selector: {matchLabels: {app: s}}}\nstatus: {disruptionsAllowed: 4, disruptedPods: {x: '2026-01-01T00:00:00Z'}}",
        ),
        budget("min", "spec: {minAvailable: 1, selector: {matchLabels: {app: s}}}"),
        budget("max", "spec: {maxUnavailable: 50%, selector: {matchLabels: {app: s}}}"),
        budget("none", "spec: {maxUnavailable: 1}"),
        app("StatefulSet", "s", "  replicas: 4\n"),
        of_set("s-0", "  nodeName: n0"),
        of_set("s-1", "  nodeName: n0"),
        of_set("s-2", "  nodeName: n0"),
        of_set("s-3", "  nodeName: n0\nstatus: {conditions: [{type: Ready, status: 'False'}]}"),
    ]);
    let budgets = &kube(&trace.cell).budgets;
    let allowed: Vec<i64> = budgets.iter().map(|budget| budget.allowed).collect();
    assert_eq!(allowed, [4, 2, 1, 0]); // from the status; 3 - 1; 3 - (4 - 2); no pod selected
    assert!(budgets[0].disrupted.contains("x"));
    assert_eq!(budgets[3].selector, None);
}

#[test]
fn rules_without_an_exact_constraint_are_left_to_the_filters() {
    let check = |expression: &str, constraints: usize| {
        let spec = format!(
            "  affinity: {{nodeAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: \
             {{nodeSelectorTerms: [{{matchExpressions: [{expression}]}}]}}}}}}\n"
        );
        let node = NODES.replace("disk: ssd", "disk: ssd, master: ''");
        let text = format!("{node}---\n{}", pod("p", "", &spec));
        let trace = load_files(&[("a.yaml", text.as_bytes())], STRICT).unwrap();
        assert_eq!(trace.cell.jobs[0].constraints.len(), constraints, "{expression}");
    };
    check("{key: disk, operator: NotIn, values: [a, b]}", 2);
    check("{key: disk, operator: DoesNotExist}", 1);
    // A node has this label with an empty value.
    check("{key: master, operator: DoesNotExist}", 0);
    check("{key: master, operator: Exists}", 1);
    check("{key: disk, operator: In, values: ['not a value!']}", 0);
    check("", 0);
    check("{key: disk, operator: Exists}]}, {matchExpressions: [{key: x, operator: Exists}", 0);
}

#[test]
fn a_budget_expects_nothing_of_pods_without_a_controller() {
    let budget = |name: &str, version: &str, spec: &str| {
        format!(
            "apiVersion: policy/{version}\nkind: PodDisruptionBudget\nmetadata: {{name: {name}}}\nspec: {{{spec}}}"
        )
    };
    let trace = read(&[
        budget("share", "v1", "minAvailable: 50%, selector: {matchLabels: {app: a}}"),
        budget("number", "v1", "minAvailable: 1, selector: {matchLabels: {app: a}}"),
        budget("away", "v1", "maxUnavailable: 1, selector: {matchLabels: {app: a}}"),
        budget("all", "v1", "minAvailable: 1, selector: {}"),
        budget("none", "v1beta1", "minAvailable: 1, selector: {}"),
        pod("a", "labels: {app: a}", "  nodeName: n0"),
        pod("b", "labels: {app: a}", "  nodeName: n0"),
    ]);
    let budgets = &kube(&trace.cell).budgets;
    let allowed: Vec<i64> = budgets.iter().map(|budget| budget.allowed).collect();
    // Two pods are healthy, and one must stay. In the older version an empty selector selects
    // nothing.
    assert_eq!(allowed, [0, 1, 0, 1, 0]);
    assert_eq!(budgets[4].selector, None);
}

#[test]
fn gpus_in_annotations_count_for_policies_that_know_gpus() {
    let node = "apiVersion: v1\nkind: Node\nmetadata: {name: g, labels: {alibabacloud.com/gpu-card-model: T4}}\n\
        status: {allocatable: {cpu: 8, memory: 8Gi, pods: 9, alibabacloud.com/gpu-count: '4', \
        alibabacloud.com/gpu-milli: '4000'}}";
    let annotated =
        |name: &str, annotations: &str| pod(name, &format!("annotations: {{{annotations}}}"), "");
    let trace = read(&[
        node.to_owned(),
        annotated("a", "alibabacloud.com/gpu-count: '1', alibabacloud.com/gpu-milli: '300'"),
        annotated("b", "alibabacloud.com/gpu-count: '2', alibabacloud.com/gpu-card-model: A10|T4"),
        annotated("c", "gpu-fraction: '0.5'"),
        annotated("d", "note: plain"),
    ]);
    assert_eq!(trace.cell.machines[2].capacity.gpu_count, 4);
    let gpus = trace.cell.jobs.iter().map(|job| job.tasks[0].limit.gpu);
    let gpus: Vec<_> = gpus.map(|gpu| (gpu.count, gpu.milli_each.0)).collect();
    assert_eq!(gpus, [(1, 300), (2, 1000), (0, 0), (0, 0)]);
    let model = &trace.cell.jobs[1].constraints[0];
    assert_eq!(model.to_string(), "alibabacloud.com/gpu-card-model in {A10, T4}");
    // kube-scheduler ignores annotations.
    assert!(kube(&trace.cell).pods[0].requests().scalar.is_empty());
    assert_eq!(trace.doctor.count(FindingKind::OtherRequest), 3);
    let first = "Pod/default/a: 300 thousandths of a GPU, which only GPU policies count";
    assert_eq!(said(&trace, FindingKind::OtherRequest), first);
}

#[test]
fn memory_without_its_unit_is_reported_and_read_as_written() {
    let asking = |memory: &str| pod("p", "", "").replace("cpu: 1", &format!("memory: {memory}"));
    for (memory, bytes) in [("512", 512), ("128m", 1)] {
        let trace = read(&[asking(memory)]);
        assert_eq!(trace.cell.jobs[0].tasks[0].limit.ram.0, bytes);
        let told = said(&trace, FindingKind::UnlikelyAmount);
        assert!(told.starts_with(&format!("Pod/default/p: {bytes} bytes of memory")), "{told}");
    }
    assert_eq!(said(&read(&[asking("512Mi")]), FindingKind::UnlikelyAmount), "");
}
