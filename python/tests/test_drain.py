"""The advice of `fauxmaster removable`, carried out on a real control plane.

`python test_drain.py 20` measures the figures in docs/validation.md.
"""

import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

from control_plane import ControlPlane
from support import program

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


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


def budgets_are_current(cluster):
    states = [budget["status"] for budget in cluster.call("/apis/policy/v1/poddisruptionbudgets")["items"]]
    return all(state["disruptionsAllowed"] == 2 for state in states)


def drain_as_advised(cluster, pod_count):
    """Follow the advice for a cluster, check that all its pods run again, and return the advice."""
    cluster.settle(pod_count)
    cluster.wait(lambda: budgets_are_current(cluster))
    words = [program("fauxmaster"), "removable", "--manifests", cluster.dump(), "--json"]
    advice = json.loads(subprocess.check_output(words))
    cluster.carry_out(advice["drain_commands"])
    assert cluster.settle(pod_count) == []
    pods = [pod for pod in cluster.pods() if pod["metadata"]["ownerReferences"][0]["kind"] != "DaemonSet"]
    assert not {pod["spec"]["nodeName"] for pod in pods} & set(advice["safe_to_drain"])
    return advice


def test_the_advised_commands_free_nodes_and_spare_a_job(tmp_path):
    # All pods have one size, so two nodes hold them however the real scheduler breaks its ties.
    workloads = [
        workload("DaemonSet", {}),
        workload("Job", {"backoffLimit": 0}, restartPolicy="Never"),
        workload("Deployment", {"replicas": 11}, volumes=[{"name": "shm", "emptyDir": {"medium": "Memory"}}]),
    ]
    with ControlPlane(tmp_path) as cluster:
        cluster.create([node(number, 8) for number in range(4)])
        for added, pod_count in zip(workloads, [4, 5, 16], strict=True):
            cluster.create([added])
            cluster.settle(pod_count)
        advice = drain_as_advised(cluster, 16)
        assert len(advice["safe_to_drain"]) == 2
        assert "failed" not in cluster.call("/apis/batch/v1/namespaces/default/jobs/job")["status"]


def measure(cluster_count):
    for seed in range(cluster_count):
        objects = random_cluster(seed, node_count=15, load=0.6)
        pod_count = sum(listed.get("spec", {}).get("replicas", 0) for listed in objects)
        with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as cluster:
            cluster.create(objects)
            advice = drain_as_advised(cluster, pod_count)
        safe, planned = len(advice["safe_to_drain"]), len(advice["removable"])
        print(f"cluster {seed}: all {pod_count} pods run, and {safe} of {planned} planned nodes are free")


if __name__ == "__main__":
    measure(int(sys.argv[1]))
