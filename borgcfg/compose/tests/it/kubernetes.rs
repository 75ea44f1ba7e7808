//! Kubernetes manifests.

use compose::Level::{self, Changed, Impossible, Noted};
use compose::{Imported, kubernetes};
use serde_json::{Value, json};

use crate::fails;

pub(crate) const EXAMPLE: &str = include_str!("../../../../examples/deployment.yaml");

pub(crate) fn manifests(text: impl AsRef<[u8]>) -> Result<Imported, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut options = kubernetes::Options::default();
    options.files = vec![folder.path().join("app.yaml")];
    std::fs::write(&options.files[0], text).unwrap();
    kubernetes::import(&options).map_err(|it| it.to_string())
}

fn job(imported: &Imported, index: usize) -> Value {
    let jobs = jobfile::jobs_in("job", &imported.jobs[index].text).unwrap();
    serde_json::to_value(&jobs[0].spec).unwrap()
}

/// Returns a Deployment called `name` with further fields of its pod and of its container.
fn deployment(name: &str, pod: &str, container: &str) -> String {
    format!(
        "kind: Deployment\nmetadata: {{name: {name}}}\nspec:\n  template:\n    metadata: {{labels: {{app: a}}}}\n    \
         spec: {{containers: [{{image: i, {container}}}], {pod}}}\n---\n"
    )
}

#[track_caller]
fn says(imported: &Imported, level: Level, field: &str, words: &str) {
    let mut all = imported.findings.iter();
    let is_said =
        all.any(|it| it.level == level && it.field.ends_with(field) && it.text.contains(words));
    assert!(is_said, "{level} {field} {words:?}: {:#?}", imported.findings);
}

#[test]
fn a_deployment_takes_in_its_service_autoscaler_and_config_map() {
    let imported = manifests(EXAMPLE).unwrap();
    assert_eq!((imported.project.as_str(), imported.jobs.len()), ("app", 1));
    assert_eq!(imported.findings.iter().find(|it| it.level > Noted), None);
    let site = job(&imported, 0);
    assert_eq!(
        json!([site["name"], site["count"], site["limit"]["cpu"]]),
        json!(["site", 2, "200m"])
    );
    assert_eq!(site["run"]["command"], json!(["httpd", "-f", "-p", "8000", "-h", "/www"]));
    assert_eq!(json!([site["run"]["restart"], site["run"]["max_surge"]]), json!(["always", 1]));
    assert_eq!(site["service"], json!({"ports": {"tcp-8000": 80}, "public": {"tcp-8000": 30080}}));
    // 60 % of the request, not of the limit.
    assert_eq!(json!([site["scale"]["max"], site["scale"]["cpu"]]), json!([3, "60m"]));
    let container = &site["container"];
    assert_eq!(container["files"], json!({"/www/index.html": "Open today\n"}));
    assert_eq!(container["health"]["ready"]["http"]["port"], "tcp-8000");
    for host in ["www", "www.default", "www.default.svc.cluster.local"] {
        assert_eq!(container["hosts"][host], "site");
    }
}

#[test]
fn jobs_and_cron_jobs_keep_count_retries_deadline_and_schedule() {
    let pod =
        "template: {spec: {restartPolicy: Never, containers: [{image: i, args: [$$(A), $(B)]}]}}";
    let imported = manifests(format!(
        "kind: List\nitems:\n\
         - {{kind: Job, metadata: {{name: a}}, spec: {{completions: 3, backoffLimit: 1, activeDeadlineSeconds: 60, {pod}}}}}\n\
         - {{kind: CronJob, metadata: {{name: b}}, spec: {{schedule: '@daily', timeZone: Asia/Tokyo, jobTemplate: {{spec: {{{pod}}}}}}}}}"
    ));
    let imported = imported.unwrap();
    let (a, b) = (job(&imported, 0), job(&imported, 1));
    let run = ["restart", "failures_max", "time_limit_seconds"].map(|key| &a["run"][key]);
    assert_eq!(json!([a["count"], run]), json!([3, ["on-failure", 2, 60]]));
    assert_eq!(a["container"]["arguments"], json!(["$(A)", "$(B)"]));
    assert_eq!(a["run"]["max_running"], 1, "the default of `parallelism`");
    assert_eq!(b["run"]["schedule"], json!({"cron": "0 0 * * *", "zone": "Asia/Tokyo"}));
    assert_eq!(b["run"]["failures_max"], 7);
}

#[test]
fn a_step_after_a_single_value_runs_to_the_end_of_its_field() {
    let pod = "template: {spec: {restartPolicy: Never, containers: [{image: i}]}}";
    let spec = format!("schedule: '0/15 3/6,1 */2 1-6/2 1/2', jobTemplate: {{spec: {{{pod}}}}}");
    let imported = manifests(format!("{{kind: CronJob, metadata: {{name: b}}, spec: {{{spec}}}}}"));
    assert_eq!(
        job(&imported.unwrap(), 0)["run"]["schedule"]["cron"],
        "0-59/15 3-23/6,1 */2 1-6/2 1-6/2"
    );
}

#[test]
fn the_default_of_max_unavailable_surges_or_the_gap_is_named() {
    let with = |strategy: &str| {
        manifests(
            deployment("web", "", "")
                .replace("spec:\n", &format!("spec:\n  strategy: {strategy}\n")),
        )
        .unwrap()
    };
    for strategy in ["{}", "{type: RollingUpdate}"] {
        says(&with(strategy), Noted, "Deployment/web", "stops a task before it starts the new one");
    }
    assert_eq!(job(&with("{rollingUpdate: {maxSurge: 2}}"), 0)["run"]["max_surge"], 2);
}

#[test]
fn two_deployments_share_a_service_and_a_claim_becomes_a_volume() {
    let text = deployment(
        "blue",
        "volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]",
        "volumeMounts: [{name: v, mountPath: /d}]",
    ) + &deployment(
        "green",
        "",
        "livenessProbe: {tcpSocket: {port: 81}, initialDelaySeconds: 25}",
    ) + "{kind: Service, metadata: {name: shop}, spec: {selector: {app: a}, ports: [{port: 81}]}}\n---\n\
           {kind: PersistentVolumeClaim, metadata: {name: c}, spec: {resources: {requests: {storage: 2Gi}}}}";
    let imported = manifests(text).unwrap();
    let (blue, green) = (job(&imported, 0), job(&imported, 1));
    assert_eq!([&blue["service"]["name"], &green["service"]["name"]], ["shop", "shop"]);
    assert_eq!(blue["container"]["kept"], json!({"c": 2_u64 << 30}));
    // Three tries in the delay, and the probe's own three.
    assert_eq!(green["container"]["health"]["start_up"]["failures_max"], 6);
}

#[test]
fn whatever_is_not_carried_over_is_named() {
    for (pod, container, level, field, words) in [
        ("initContainers: [{image: j}]", "", Impossible, "initContainers", "one container"),
        ("affinity: {a: b}", "", Changed, "affinity", "constraints"),
        ("", "imag: j", Impossible, "imag", "unknown field"),
        ("", "securityContext: {runAsUser: 1}", Changed, "securityContext", "image's user"),
        (
            "",
            "env: [{name: A, valueFrom: {secretKeyRef: {name: s}}}]",
            Impossible,
            "secretKeyRef",
            "secrets",
        ),
        (
            "",
            "envFrom: [{configMapRef: {name: m}}]",
            Impossible,
            "configMapRef",
            "not among the files",
        ),
        ("", "resources: {limits: {a.b/c: 1}}", Impossible, "a.b/c", "no such resource"),
        ("", "resources: {requests: {memory: 1Gi}}", Changed, "memory", "is killed"),
        ("", "ports: [{containerPort: 53, protocol: UDP}]", Changed, "ports[0]", "UDP"),
        (
            "volumes: [{name: v, hostPath: {path: /}}]",
            "volumeMounts: [{name: v, mountPath: /h}]",
            Impossible,
            "volumeMounts[0]",
            "only",
        ),
    ] {
        says(&manifests(deployment("a", pod, container)).unwrap(), level, field, words);
    }
    let imported =
        manifests(deployment("a", "", "") + "{kind: Ingress, metadata: {name: i}}").unwrap();
    says(&imported, Changed, "Ingress/i", "routes no HTTP");
}

#[test]
fn mistakes_are_named_by_file_line_and_field() {
    let field = "app.yaml:6: Deployment/a.spec.template.spec.containers[0].resources.limits.cpu: ";
    fails(manifests(deployment("a", "", "resources: {limits: {cpu: much}}")), field);
    fails(manifests(deployment("a", "", "").repeat(2)), "becomes the job `a` too");
    fails(manifests("kind: Service\nmetadata: {name: s}"), "has no Deployment");
    fails(manifests("services: {}"), "app.yaml:1: `kind` is missing");
}
