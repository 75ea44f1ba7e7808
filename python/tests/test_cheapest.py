"""The mixes of `optimizer compact --catalogue`, filled by the real kube-scheduler.

`python test_cheapest.py 10` measures the figures in docs/reference/validation.md.
"""

import json
import random
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from control_plane import ControlPlane
from support import program, with_control_plane
from test_drain import HOST, ZONE, random_cluster, workload

pytestmark = with_control_plane

# For each type its cores, its GiB and its price.
TYPES = {
    f"{family}-{cores}": (cores, cores * gib_per_core, cores * price_per_core)
    for family, gib_per_core, price_per_core in [("cpu", 2, 0.0425), ("general", 4, 0.048), ("ram", 8, 0.063)]
    for cores in [4, 8, 16]
}


def node(name, of_type, zone):
    """Return a node as its provider would make it. The optimizer has to infer the reservations."""
    cores, gib, _ = TYPES[of_type]
    labels = {HOST: name, ZONE: zone, "node.kubernetes.io/instance-type": of_type}
    status = {
        "capacity": {"cpu": cores, "memory": f"{gib}Gi", "pods": 110},
        "allocatable": {"cpu": f"{cores * 997 - 70}m", "memory": f"{gib * 990 - 500}Mi", "pods": 110},
        "nodeInfo": {"kubeletVersion": "v1.34.3"},
    }
    metadata = {"name": name, "labels": labels}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


@contextmanager
def filled(nodes, workloads):
    """Run a DaemonSet and then the workloads on some nodes. Yield the cluster and its pending pods."""
    with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as cluster:
        cluster.create([*nodes, workload("DaemonSet", {}, cpu="200m")])
        cluster.settle(len(nodes))
        cluster.create(workloads)
        pod_count = len(nodes) + sum(listed["spec"].get("replicas", 0) for listed in workloads)
        yield cluster, cluster.settle(pod_count, may_be_pending=True)


def advice_for(nodes, workloads):
    with filled(nodes, workloads) as (cluster, _):
        rows = [f"{name},{cores},{gib}Gi,{price}\n" for name, (cores, gib, price) in TYPES.items()]
        catalogue = cluster.folder / "types.csv"
        catalogue.write_text("type,cpu,ram,price\n" + "".join(rows))
        words = ["compact", "--manifests", cluster.dump(), "--catalogue", catalogue, "--budget", "1000steps"]
        return json.loads(subprocess.check_output([program("optimizer"), *words, "--json", "--quiet"]))


def pending_on(mix, report, workloads):
    offers = {offer["name"]: offer for offer in report["offers"]}
    wanted = [offers[row["name"]] for row in mix for _ in range(row["count"])]
    nodes = [node(f"new-{number}", offer["type"], offer["zone"]) for number, offer in enumerate(wanted)]
    with filled(nodes, workloads) as (_, pending):
        return pending


def test_the_real_scheduler_fills_the_advised_mix():
    # By the nominal sizes, one node of 8 cores would do.
    workloads = [workload("Deployment", {"replicas": 4}, cpu="1940m")]
    report = advice_for([node(zone, "general-8", zone) for zone in "abc"], workloads)
    assert sorted(offer["type"] for offer in report["offers"]) == ["cpu-4", "cpu-8"]
    assert pending_on(report["advised"]["mix"], report, workloads) == []


def measure(cluster_count):
    for seed in range(cluster_count):
        objects = random_cluster(seed, node_count=15, load=0.6)
        sizes = [listed["status"]["capacity"]["cpu"] for listed in objects[:15]]
        nodes = [node(f"old-{at}", f"general-{cores}", "abc"[at % 3]) for at, cores in enumerate(sizes)]
        workloads = objects[15:]
        report = advice_for(nodes, workloads)
        random.Random(seed).shuffle(workloads)
        print(f"cluster {seed}: {report['task_count']} pods, for {report['present_cost']:.3f} now", end="")
        for name, found in [("advised", report["advised"]), ("optimum", report)]:
            pending = pending_on(found["mix"], report, workloads)
            print(f"; {name} {found['cost']:.3f} with {len(pending)} pending", end="")
        print(f"; bound {report['lower_bound']:.3f}, {report['advised']['trial_count']} trials")


if __name__ == "__main__":
    measure(int(sys.argv[1]))
