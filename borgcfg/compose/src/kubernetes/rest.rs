//! The fields and objects that become nothing: each gets a finding that says what the task does without.

use super::container::NO_SECRETS;
use crate::Level::{self, Changed, Impossible, Kept, Noted};
use crate::unread::Tables;

pub(super) const TABLES: Tables = Tables { left_out: LEFT_OUT, usual: USUAL };

const LEFT_OUT: &[(&str, Level, &str)] = &[
    ("status *.status", Kept, "is the cluster's, and no part of a job"),
    ("spec.selector", Kept, "a job knows its tasks anyway"),
    (
        "metadata.annotations *.metadata.annotations metadata.labels *.metadata.labels",
        Noted,
        "jobs have no labels",
    ),
    (
        "metadata.* *.metadata *.creationTimestamp *.metadata.name *.metadata.namespace \
         *Templates.apiVersion *Templates.kind",
        Kept,
        "is the cluster's, and no part of a job",
    ),
    (
        "*.initContainers *.ephemeralContainers",
        Impossible,
        "a task is one container: see `run.start_after`",
    ),
    ("*.secretRef *.secretKeyRef", Impossible, NO_SECRETS),
    (
        "*.fieldRef *.resourceFieldRef",
        Changed,
        "a task finds its name, machine and limits in `BORG_…`",
    ),
    ("*.lifecycle", Changed, "a cell runs no hooks; `run.drain_seconds` delays a task's stop"),
    (
        "*.securityContext *.hostUsers",
        Changed,
        "the program runs as the image's user, confined like every other",
    ),
    (
        "*.hostPID *.hostIPC *.shareProcessNamespace",
        Impossible,
        "the task cannot choose or share namespaces",
    ),
    (
        "*.volumeDevices *.resourceClaims *.resources.claims",
        Impossible,
        "a job can ask for no devices but GPUs",
    ),
    ("*.workingDir", Changed, "the program starts in the image's working directory"),
    (
        "*.affinity *.topologySpreadConstraints *.nodeName",
        Changed,
        "see `constraints` and `spread`",
    ),
    ("*.tolerations", Noted, "machines have no taints"),
    (
        "*.priorityClassName *.priority *.preemptionPolicy",
        Changed,
        "`--priority` sets the priority",
    ),
    (
        "*.serviceAccountName *.serviceAccount *.automountServiceAccountToken *.enableServiceLinks",
        Noted,
        "a cell has no API of Kubernetes",
    ),
    ("*.imagePullSecrets", Changed, "the machines' containerd needs the registry's credentials"),
    ("*.imagePullPolicy", Noted, "a machine pulls the images that it lacks"),
    (
        "*.dnsPolicy *.dnsConfig *.hostAliases *.hostname *.subdomain",
        Changed,
        "a job cannot set up its resolver",
    ),
    (
        "*.runtimeClassName *.schedulerName *.overhead *.os",
        Changed,
        "the cell chooses machine and runtime",
    ),
    ("*.hostPort *.hostIP", Changed, "a task is reachable at the container's port of its machine"),
    ("*.stdin *.stdinOnce *.tty", Noted, "a task has no terminal and no input"),
    (
        "*.terminationMessagePath *.terminationMessagePolicy",
        Noted,
        "`borgcfg logs` shows what a task prints",
    ),
    (
        "*.httpHeaders *.httpGet.host *.tcpSocket.host",
        Changed,
        "a check sends a plain request to the task",
    ),
    (
        "*.successThreshold *Probe.terminationGracePeriodSeconds *.readinessGates",
        Changed,
        "one passed check makes a task ready",
    ),
    (
        "*.defaultMode *.items.mode",
        Noted,
        "every user can read the files, and run those that begin with `#!`",
    ),
    ("*.subPath *.subPathExpr *.mountPropagation", Changed, "a volume is mounted as a whole"),
    (
        "*.accessModes *.storageClassName *.volumeMode *.volumeName",
        Noted,
        "a volume is a directory of the task's machine",
    ),
    ("binaryData", Impossible, "a job carries only text: use a package"),
    ("immutable", Kept, "a job's files change only with an update"),
    ("*.revisionHistoryLimit", Noted, "`borgcfg history` has the last ten specs"),
    (
        "*.progressDeadlineSeconds",
        Noted,
        "`run.progress_deadline_seconds` would also roll the update back",
    ),
    ("spec.paused *.suspend", Impossible, "a job cannot be paused: it would run"),
    (
        "*.ttlSecondsAfterFinished *JobsHistoryLimit",
        Noted,
        "the cell decides how long ended jobs stay",
    ),
    ("*.startingDeadlineSeconds", Changed, "a run that is late begins as soon as it can"),
    ("*.completionMode", Changed, "a task finds its index in `BORG_INDEX`"),
    ("*.activeDeadlineSeconds", Changed, "see `run.time_limit_seconds`"),
    (
        "*.podFailurePolicy *.successPolicy *.backoffLimitPerIndex *.maxFailedIndexes *.podReplacementPolicy *.manualSelector",
        Changed,
        "each task is started again until `run.failures_max`",
    ),
    (
        "spec.serviceName spec.podManagementPolicy spec.ordinals *.partition spec.persistentVolumeClaimRetentionPolicy",
        Noted,
        "tasks are numbered from 0, and their volumes stay",
    ),
    (
        "*.matchExpressions *.unhealthyPodEvictionPolicy",
        Changed,
        "a disruption budget is that of one job",
    ),
    (
        "*.appProtocol spec.clusterIPs spec.ipFamilies spec.ipFamilyPolicy *TrafficPolicy spec.sessionAffinityConfig \
         spec.trafficDistribution spec.allocateLoadBalancerNodePorts spec.healthCheckNodePort",
        Noted,
        "a proxy on each machine balances connections",
    ),
    (
        "spec.externalIPs spec.loadBalancerIP spec.loadBalancerClass spec.loadBalancerSourceRanges",
        Changed,
        "a public port is open to everybody, on every machine",
    ),
];

const USUAL: &[(&str, &[&str])] = &[
    ("*.hostNetwork", &["true", "false"]),
    (
        "*.hostPID *.hostIPC *.shareProcessNamespace *.stdin *.tty *.suspend spec.paused *.manualSelector",
        &["false"],
    ),
    ("*.dnsPolicy", &["ClusterFirst", "ClusterFirstWithHostNet"]),
    ("*.schedulerName", &["default-scheduler"]),
    ("*.imagePullPolicy", &["IfNotPresent"]),
    ("*.successThreshold", &["1"]),
    ("*.completionMode", &["NonIndexed"]),
    ("*.podReplacementPolicy", &["TerminatingOrFailed"]),
];

/// Returns what to say about an object from which no job takes anything.
pub(super) fn unused(kind: &str) -> (Level, &'static str) {
    match kind {
        "Service" | "HorizontalPodAutoscaler" | "PodDisruptionBudget" => {
            (Changed, "it selects none of the workloads among the files")
        }
        "ConfigMap" | "PersistentVolumeClaim" => (Noted, "no job uses it"),
        "Pod" | "ReplicaSet" | "Job" => (Noted, "a controller has made it"),
        "Namespace" => (Noted, "the names of jobs are cell-wide"),
        "ServiceAccount" | "Role" | "RoleBinding" | "ClusterRole" | "ClusterRoleBinding" => {
            (Noted, "a cell has no API of Kubernetes")
        }
        "Secret" => (Changed, NO_SECRETS),
        "Ingress" | "Gateway" | "HTTPRoute" => {
            (Changed, "a cell routes no HTTP: see `service.public`")
        }
        "NetworkPolicy" => (Changed, "every task can connect to every other"),
        _ => (Changed, "a cell has no objects of this kind"),
    }
}
