"""The advice of `fauxmaster removable`, carried out on a real control plane.

`python test_drain.py 20` measures the figures in docs/reference/validation.md. A further argument names
the program `fauxmaster` of another version, whose advice for the same dumps is then counted too.
"""

import json
import random
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from control_plane import ControlPlane, condition
from support import program, with_control_plane

pytestmark = with_control_plane

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
# A measurement calls a rollout hung after so long without a change. kube-scheduler backs off for up to 10 s.
PATIENCE_SECONDS = 20


def node(number, cores):
    name, size = f"node-{number}", {"cpu": cores, "memory": f"{4 * cores}Gi", "pods": 110}
    metadata = {"name": name, "labels": {HOST: name, ZONE: "abc"[number % 3]}}
    status = {"allocatable": size, "capacity": size, "nodeInfo": {"kubeletVersion": "v1.34.3"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def workload(kind, spec, cpu=1, **pod):
    name, labels = kind.lower(), {"app": kind}
    pod["containers"] = [{"name": "main", "image": "app", "resources": {"requests": {"cpu": cpu}}}]
    spec["template"] = {"metadata": {"labels": labels}, "spec": pod}
    spec |= {} if kind == "Job" else {"selector": {"matchLabels": labels}}
    version = "batch/v1" if kind == "Job" else "apps/v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def random_rule(draw, selector):
    spread = {
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }
    return draw.choice(
        [
            {},
            {"topologySpreadConstraints": [spread]},
            {"affinity": {"podAntiAffinity": {REQUIRED: [{"topologyKey": HOST, "labelSelector": selector}]}}},
            {"affinity": {"podAffinity": {REQUIRED: [{"topologyKey": ZONE, "labelSelector": selector}]}}},
        ]
    )


def random_cluster(seed, node_count, load):
    """Return nodes, and workloads with the largest pods first. An odd seed adds rules and budgets."""
    draw = random.Random(seed)
    sizes = [draw.choice([8, 16]) for _ in range(node_count)]
    milli_cpu_left, workloads, budgets = load * 1000 * sum(sizes), [], []
    while milli_cpu_left > 0:
        name, replicas, milli_cpu = (
            f"app-{len(workloads)}",
            draw.randint(2, 5),
            draw.choice([250, 500, 1000, 2000, 3000]),
        )
        milli_cpu_left -= replicas * milli_cpu
        selector = {"matchLabels": {"app": name}}
        requests = {"cpu": f"{milli_cpu}m", "memory": f"{milli_cpu * draw.choice([1, 2, 4, 6])}Mi"}
        pod = {"containers": [{"name": "main", "image": "app", "resources": {"requests": requests}}]}
        pod |= random_rule(draw, selector) if seed % 2 else {}
        template = {"metadata": {"labels": {"app": name}}, "spec": pod}
        spec = {"replicas": replicas, "selector": selector, "template": template}
        named = {"metadata": {"name": name}}
        workloads.append((milli_cpu, {"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec} | named))
        if seed % 2 and draw.random() < 0.3:
            spec = {"selector": selector, "maxUnavailable": 2}
            budgets.append({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "spec": spec} | named)
    workloads.sort(key=lambda sized: -sized[0])
    nodes = [node(number, cores) for number, cores in enumerate(sizes)]
    return nodes + budgets + [workload for _, workload in workloads]


def budget(name, app, max_unavailable):
    spec = {"selector": {"matchLabels": {"app": app}}, "maxUnavailable": max_unavailable}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name},
        "spec": spec,
    }


def budgets_are_current(cluster):
    budgets = cluster.call("/apis/policy/v1/poddisruptionbudgets")["items"]
    return all(
        listed["status"]["disruptionsAllowed"] == listed["spec"]["maxUnavailable"] for listed in budgets
    )


def advice_on(dump, fauxmaster=None):
    words = [fauxmaster or program("fauxmaster"), "removable", "--manifests", dump, "--json", "--quiet"]
    return json.loads(subprocess.run(words, stdout=subprocess.PIPE).stdout)


def settled_dump(cluster, pod_count):
    cluster.settle(pod_count)
    cluster.wait(lambda: budgets_are_current(cluster))
    return cluster.dump()


def ready_counts(pods):
    ready = [pod for pod in pods if condition(pod, "Ready").get("status") == "True"]
    return Counter(
        pod["metadata"]["labels"]["app"] for pod in ready if "deletionTimestamp" not in pod["metadata"]
    )


def drain_as_advised(cluster, advice):
    """Paste the script, and check that all pods run again. Return the most pods that each app was missing."""
    pod_count, before, missing = len(cluster.pods()), ready_counts(cluster.pods()), Counter()

    def count_missing(pods):
        nonlocal missing
        missing |= before - ready_counts(pods)

    cluster.carry_out([advice["drain_script"]], watch=count_missing)
    # The script has waited for the replacements.
    assert ready_counts(cluster.pods()) == before
    assert cluster.settle(pod_count) == []
    pods = [pod for pod in cluster.pods() if pod["metadata"]["ownerReferences"][0]["kind"] != "DaemonSet"]
    assert not {pod["spec"]["nodeName"] for pod in pods} & set(advice["safe_to_drain"])
    return missing


def rolls_out(cluster, name, image, patience_seconds=None):
    """Give a Deployment another image, and return whether its rollout finishes. If not, undo the change."""
    path = f"/apis/apps/v1/namespaces/default/deployments/{name}"
    containers = [{"name": "main", "image": image}]
    spec = cluster.call(path, "PATCH", {"spec": {"template": {"spec": {"containers": containers}}}})["spec"]
    selected = f"/api/v1/pods?labelSelector=app%3D{spec['template']['metadata']['labels']['app']}"
    last_change, images = time.monotonic(), []

    def is_over():
        nonlocal last_change, images
        pods = cluster.call(selected)["items"]
        if cluster.act_as_kubelets(pods):
            last_change = time.monotonic()
            return False
        images = [
            pod["spec"]["containers"][0]["image"] if "nodeName" in pod["spec"] else None for pod in pods
        ]
        has_hung = patience_seconds is not None and time.monotonic() - last_change > patience_seconds
        return has_hung or images == [image] * spec["replicas"]

    cluster.wait(is_over)
    has_finished = images == [image] * spec["replicas"]
    if not has_finished:
        cluster.kubectl(f"rollout undo deployment {name}")
    return has_finished


def test_the_advised_script_frees_nodes_within_a_budget_and_spares_a_job_and_a_rollout(tmp_path):
    # Each node has room for seven pods of one core besides its daemon. Two nodes would hold all 14 pods, but
    # not the extra pod of a rollout.
    strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    in_memory = [{"name": "shm", "emptyDir": {"medium": "Memory"}}]
    workloads = [
        workload("DaemonSet", {}),
        workload("Job", {"backoffLimit": 0}, restartPolicy="Never"),
        workload("Deployment", {"replicas": 13, "strategy": strategy}, volumes=in_memory),
    ]
    with ControlPlane(tmp_path) as cluster:
        cluster.create([*(node(number, 8) for number in range(4)), budget("web", "Deployment", 2)])
        for added, pod_count in zip(workloads, [4, 5, 18], strict=True):
            cluster.create([added])
            cluster.settle(pod_count)
        advice = advice_on(settled_dump(cluster, 18))
        assert len(advice["safe_to_drain"]) == 1

        # If something else has taken the room, the script gives up and opens the node again.
        others = {f"node-{number}" for number in range(4)} - set(advice["safe_to_drain"])
        cluster.kubectl("delete pdb web")
        cluster.kubectl(f"taint node {' '.join(others)} full:NoSchedule")
        cluster.carry_out(["DRAIN_SECONDS=3", advice["drain_script"]], status=1)
        assert not any(
            listed["spec"].get("unschedulable") for listed in cluster.call("/api/v1/nodes")["items"]
        )
        assert cluster.settle(18) == []
        cluster.kubectl(f"taint node {' '.join(others)} full-")

        # The node has at least three replicas, which is more than the budget lets go at once.
        cluster.create([budget("web", "Deployment", 2)])
        missing = drain_as_advised(cluster, advice_on(settled_dump(cluster, 18)))
        assert missing["Deployment"] <= 2
        assert rolls_out(cluster, "deployment", "next")
        assert "failed" not in cluster.call("/apis/batch/v1/namespaces/default/jobs/job")["status"]


def with_budgets(objects, seed):
    """Give four of five Deployments the budget `maxUnavailable: 1`, in the place of all other budgets."""
    draw = random.Random(seed)
    names = [listed["metadata"]["name"] for listed in objects if listed["kind"] == "Deployment"]
    budgets = [budget(name, name, 1) for name in names if draw.random() < 0.8]
    return [listed for listed in objects if listed["kind"] != "PodDisruptionBudget"] + budgets


def finishing_rollouts(cluster, names, image, pod_count):
    finishing = []
    for name in names:
        if rolls_out(cluster, name, image, PATIENCE_SECONDS):
            finishing.append(name)
        else:
            cluster.settle(pod_count, may_be_pending=True)
    return finishing


def measure(seed, other_version=None):
    objects = with_budgets(random_cluster(seed, node_count=15, load=0.6), seed)
    pod_count = sum(listed.get("spec", {}).get("replicas", 0) for listed in objects)
    names = [listed["metadata"]["name"] for listed in objects if listed["kind"] == "Deployment"]
    protected = [listed["metadata"]["name"] for listed in objects if listed["kind"] == "PodDisruptionBudget"]
    with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as cluster:
        cluster.create(objects)
        cluster.settle(pod_count)
        could_roll_out = finishing_rollouts(cluster, names, "before", pod_count)

        dump = settled_dump(cluster, pod_count)
        without_budgets = dump.with_name("without-budgets.yaml")
        without_budgets.write_text(cluster.kubectl("get nodes,pods,deployments,replicasets -A -o yaml"))
        advice = advice_on(dump)
        row = {"cluster": seed, "pods": pod_count, "freed": len(advice["safe_to_drain"])}
        row["planned"] = len(advice["removable"])
        row["without_budgets"] = len(advice_on(without_budgets)["safe_to_drain"])
        if other_version:
            row["other_version"] = len(advice_on(dump, other_version)["safe_to_drain"])

        missing = drain_as_advised(cluster, advice)
        row["violated_budgets"] = sum(missing[name] > 1 for name in protected)
        row["deployments"], row["rollouts_before"] = len(names), len(could_roll_out)
        row["rollouts_after"] = len(finishing_rollouts(cluster, could_roll_out, "after", pod_count))
    print(json.dumps(row), flush=True)


if __name__ == "__main__":
    for seed in range(int(sys.argv[1])):
        measure(seed, *sys.argv[2:])
