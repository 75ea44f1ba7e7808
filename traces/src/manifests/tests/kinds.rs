//! Tests of kinds that are read in older API versions, belong to other groups, are misspelled, or
//! are not read.

use super::*;

/// Returns an object of any kind with this in its spec.
fn object(version: &str, kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}")
}

/// A pod template, as YAML in braces.
const PODS: &str = "template: {metadata: {labels: {app: x}}, spec: {containers: [{name: c, resources: \
    {requests: {cpu: 2}}}]}}";

fn unread(trace: &Trace) -> Vec<(&str, u64)> {
    trace.doctor.unread_kinds.iter().map(|(kind, count)| (kind.as_str(), *count)).collect()
}

#[test]
fn objects_of_other_kinds_are_counted_by_kind() {
    let other = |version, kind, name| object(version, kind, name, "odd: [1, {1: 2}]");
    let trace = read(&[
        pod("p", "", ""),
        other("v1", "ConfigMap", "a"),
        other("v1", "ConfigMap", "b"),
        // The same name in another group is another kind.
        other("serving.knative.dev/v1", "Service", "c"),
        other("autoscaling/v2", "HorizontalPodAutoscaler", "d"),
        other("keda.sh/v1alpha1", "ScaledObject", "d"),
        other("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", "d"),
        object(
            "keda.sh/v1alpha1",
            "ScaledJob",
            "d",
            &format!("jobTargetRef: {{parallelism: 2, {PODS}}}"),
        ),
        other("example.org/v1", "GuestList", "e"),
        // Objects that are not read may have the same name and differ.
        object("example.org/v1", "GuestList", "e", "guests: 3"),
    ]);
    let expected = [
        ("ConfigMap", 2),
        ("GuestList", 2),
        ("HorizontalPodAutoscaler", 1),
        ("ScaledJob", 1),
        ("ScaledObject", 1),
        ("Service.serving.knative.dev", 1),
        ("VerticalPodAutoscaler", 1),
    ];
    assert_eq!(unread(&trace), expected);
    assert_eq!(trace.doctor.count(FindingKind::UnreadKind), 9);
    assert_eq!(jobs(&trace.cell), ["Pod/default/p -"]);
}

#[test]
fn older_api_versions_are_their_successors() {
    let check = |version: &str, kind: &str, expected: &str| {
        let text = app(kind, "a", "").replace("apps/v1", version);
        assert_eq!(jobs(&read(&[text]).cell), [expected], "{kind} of {version}");
    };
    check("extensions/v1beta1", "Deployment", "Deployment/default/a -");
    check("apps/v1beta1", "StatefulSet", "StatefulSet/default/a -");
    check("apps/v1beta2", "ReplicaSet", "ReplicaSet/default/a -");
    check("extensions/v1beta1", "DaemonSet", "DaemonSet/default/a@n0 -");
    let class = "apiVersion: scheduling.k8s.io/v1beta1\nkind: PriorityClass\nmetadata: {name: high}\nvalue: 5";
    let trace = read(&[class.to_owned(), pod("p", "", "  priorityClassName: high")]);
    assert_eq!(kube(&trace.cell).pods[0].priority, 5);
    // In an older version, the template's labels are the selector if there is none.
    let text = app("Deployment", "a", "").replace("  selector: {matchLabels: {app: a}}\n", "");
    let trace = read(&[text.replace("apps/v1", "extensions/v1beta1")]);
    assert_eq!(kube(&trace.cell).pods[0].owner_selector.0[0].key, "app");
}

#[test]
fn kinds_with_replicas_and_a_pod_template_are_read_by_their_shape() {
    let check = |documents: &[String], expected: &[&str]| {
        let trace = read(documents);
        assert_eq!(jobs(&trace.cell), expected, "{documents:#?}");
        assert_eq!(unread(&trace), []);
        assert!(cpus(&trace).iter().all(|&cpu| cpu == 2000));
    };
    let rollout =
        || object("argoproj.io/v1alpha1", "Rollout", "r", &format!("replicas: 2, {PODS}"));
    check(&[rollout()], &["Rollout/default/r --"]);
    let config = "replicas: 3, selector: {app: x}";
    check(
        &[object("apps.openshift.io/v1", "DeploymentConfig", "d", &format!("{config}, {PODS}"))],
        &["DeploymentConfig/default/d ---"],
    );
    check(
        &[object("apps.kruise.io/v1beta1", "StatefulSet", "s", &format!("replicas: 1, {PODS}"))],
        &["StatefulSet.apps.kruise.io/default/s -"],
    );
    check(
        &[object("apps.kruise.io/v1alpha1", "DaemonSet", "s", PODS)],
        &["DaemonSet.apps.kruise.io/default/s@n0 -"],
    );
    let replicas = format!("{{replicas: 2, {PODS}}}");
    check(
        &[object(
            "kubeflow.org/v1",
            "PyTorchJob",
            "t",
            &format!(
                "pytorchReplicaSpecs: {{Master: {{replicas: 1, {PODS}}}, Worker: {replicas}}}"
            ),
        )],
        &["PyTorchJob/default/t@Master -", "PyTorchJob/default/t@Worker --"],
    );
    // Two jobs with three pods each.
    let job = format!("{{name: w, replicas: 2, template: {{spec: {{parallelism: 3, {PODS}}}}}}}");
    check(
        &[object("jobset.x-k8s.io/v1alpha2", "JobSet", "j", &format!("replicatedJobs: [{job}]"))],
        &["JobSet/default/j@w ------"],
    );
    check(
        &[object(
            "ray.io/v1",
            "RayCluster",
            "r",
            &format!(
                "headGroupSpec: {{{PODS}}}, workerGroupSpecs: [{{groupName: g, replicas: 1, {PODS}}}]"
            ),
        )],
        &["RayCluster/default/r@headGroupSpec -", "RayCluster/default/r@g -"],
    );

    // A Rollout's pods are counted once, whether the dump has the ReplicaSet between them or not.
    let owner = |version: &str, kind: &str, name: &str| {
        format!(
            "labels: {{app: x}}, ownerReferences: [{{apiVersion: {version}, kind: {kind}, name: {name}, uid: '', controller: true}}]"
        )
    };
    let live = pod("r-1-x", &owner("apps/v1", "ReplicaSet", "r-1"), "  nodeName: n1")
        .replace("cpu: 1", "cpu: 2");
    let metadata = format!("{{name: r-1, {}}}", owner("argoproj.io/v1alpha1", "Rollout", "r"));
    let set = app("ReplicaSet", "r-1", "  replicas: 2\n").replace("{name: r-1}", &metadata);
    check(&[rollout(), live.clone()], &["Rollout/default/r 1-"]);
    check(&[rollout(), set, live], &["Rollout/default/r 1-"]);
}

#[test]
fn an_object_without_replicas_counts_only_if_the_dump_has_nothing_that_it_made() {
    let service = || object("serving.knative.dev/v1", "Service", "k", PODS);
    let owned_by = |version: &str, kind: &str, name: &str| {
        format!(
            "ownerReferences: [{{apiVersion: {version}, kind: {kind}, name: {name}, uid: '', controller: true}}]"
        )
    };
    let trace = read(&[service()]);
    assert_eq!(jobs(&trace.cell), ["Service.serving.knative.dev/default/k -"]);
    assert_eq!(
        said(&trace, FindingKind::AssumedCount),
        "Service.serving.knative.dev/default/k: one pod, since it names no replicas"
    );
    // The Service makes a Revision, which makes the Deployment.
    let of_service =
        format!("{{name: k-1, {}}}", owned_by("serving.knative.dev/v1", "Service", "k"));
    let revision =
        object("serving.knative.dev/v1", "Revision", "k-1", "").replace("{name: k-1}", &of_service);
    let of_revision =
        format!("{{name: k-d, {}}}", owned_by("serving.knative.dev/v1", "Revision", "k-1"));
    let deployment = app("Deployment", "k-d", "  replicas: 3").replace("{name: k-d}", &of_revision);
    let trace = read(&[service(), revision, deployment]);
    assert_eq!(jobs(&trace.cell), ["Deployment/default/k-d ---"]);
    assert_eq!(trace.doctor.count(FindingKind::AssumedCount), 0);
}

#[test]
fn a_misspelled_kind_is_named_with_the_right_one() {
    let trace = read(&[
        pod("p", "", ""),
        object("v1", "ConfigMap", "c", ""),
        app("deployment", "a", ""),
        app("Deployment", "b", "").replace("apps/v1", "v1"),
    ]);
    assert_eq!(jobs(&trace.cell), ["Pod/default/p -"]);
    assert_eq!(trace.doctor.count(FindingKind::MisspelledKind), 2);
    assert_eq!(
        said(&trace, FindingKind::MisspelledKind),
        r#""deployment" of apps/v1 (perhaps Deployment); "Deployment" of v1 (perhaps Deployment of apps/v1)"#
    );
    assert_eq!(unread(&trace), [("ConfigMap", 1), ("Deployment", 1), ("deployment", 1)]);
    let text = NODES.replace("kind: Node", "kind: Nodes") + "---\n" + &pod("p", "", "");
    assert_eq!(
        load_files(&[("a.yaml", text.as_bytes())], STRICT).unwrap_err(),
        "a.yaml:1: without this object, which is not read, nothing is left to pack: kind \"Nodes\" of v1 (perhaps Node)"
    );
}

#[test]
fn control_characters_in_an_api_version_stay_out_of_the_message() {
    let text = b"apiVersion: \"a\\e[2J\\nv1\"\nkind: Node\nmetadata: {name: n}\n";
    let message = load_files(&[("a.yaml", &text[..])], STRICT).unwrap_err();
    assert!(message.ends_with("of a [2J v1 (perhaps Node of v1)"), "{message:?}");
}

#[test]
fn a_charts_tests_are_no_workload() {
    let hook =
        |name: &str, when: &str| pod(name, &format!("annotations: {{helm.sh/hook: '{when}'}}"), "");
    let running = hook("running", "test").replace("{name: running", "{uid: u, name: running");
    let trace = read(&[
        hook("test", "test"),
        hook("old", "test-success"),
        hook("clean", "post-delete"),
        hook("migrate", "pre-install,pre-upgrade"),
        running,
    ]);
    assert_eq!(jobs(&trace.cell), ["Pod/default/migrate -", "Pod/default/running -"]);
    let expected = [
        ("Pod (Helm post-delete hook)", 1),
        ("Pod (Helm test hook)", 1),
        ("Pod (Helm test-success hook)", 1),
    ];
    assert_eq!(unread(&trace), expected);
}

#[test]
fn unknown_fields_are_named_with_what_was_meant() {
    let check = |document: String, expected: &str| {
        let trace = read(&[document]);
        assert_eq!(said(&trace, FindingKind::UnknownField), expected);
    };
    check(app("Deployment", "d", "  replicas: 4"), "");
    check(
        app("Deployment", "d", "  replica: 4"),
        "Deployment/default/d: spec.replica (perhaps replicas)",
    );
    check(
        app("Deployment", "d", "").replace("requests", "request"),
        "Deployment/default/d: spec.template.spec.containers[0].resources.request (perhaps requests)",
    );
    check(
        pod("p", "", "").replace("cpu: 1", "cpu: 1, memroy: 1Gi"),
        "Pod/default/p: spec.containers[0].resources.requests.memroy (perhaps memory)",
    );
    check(pod("p", "", "  sandwich: 1\n  nodeselector: {}"), {
        "Pod/default/p: spec.sandwich; Pod/default/p: spec.nodeselector (perhaps nodeSelector)"
    });
    // An unknown field in an object from a cluster belongs to a later version.
    check(pod("p", "uid: u", "  sandwich: 1"), "");
    check(pod("p", "uid: u", "  nodeselector: {}"), {
        "Pod/default/p: spec.nodeselector (perhaps nodeSelector)"
    });
}
