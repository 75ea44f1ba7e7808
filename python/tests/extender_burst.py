"""Measure a burst of 600 pods on 500 nodes: `python extender_burst.py PROGRAM POLICY...`."""

import os
import random
import sys
import tempfile
from pathlib import Path

from control_plane import ControlPlane
from second_scheduler import SecondScheduler
from test_drain import node
from test_extender_replays import service

POD_COUNT = 600
CORES = {f"node-{number}": 16 if number % 2 else 8 for number in range(500)}


def services():
    draw, left = random.Random(1), POD_COUNT
    while left:
        added = service(draw, f"app-{left}")
        added["spec"]["replicas"] = min(added["spec"]["replicas"], left)
        left -= added["spec"]["replicas"]
        yield added


def cpu_ms(process):
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return 1000 * (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def amount(text):
    """Return a quantity in milli-cores or in MiB."""
    number = text.rstrip("mMGi")
    return int(number) * {"": 1000, "m": 1, "Mi": 1, "Gi": 1024}[text.removeprefix(number)]


def count_best_fits(pods):
    """Count the pods that are on a node with the least room left, without the extender's own scores."""
    free = {name: [1.0, 1.0] for name in CORES}
    count = 0
    for pod in pods:
        requests = pod["spec"]["containers"][0]["resources"]["requests"]
        cpu, memory = amount(requests["cpu"]) / 1000, amount(requests["memory"]) / 4096
        left = {
            name: [free[name][0] - cpu / size, free[name][1] - memory / size] for name, size in CORES.items()
        }
        bound = pod["spec"]["nodeName"]
        count += (
            sum(left[bound]) <= min(sum(shares) for shares in left.values() if min(shares) > -1e-9) + 1e-9
        )
        free[bound] = left[bound]
    return count


def measure(cluster, command, policy):
    scheduler = SecondScheduler(cluster)
    cluster.create([node(number, cores) for number, cores in enumerate(CORES.values())])
    with scheduler.extender(f"--policy={policy}", command=command) as extender:
        processes = [extender, cluster.processes["second"]]
        before = [cpu_ms(process) for process in processes]
        cluster.create(list(services()))
        decisions = scheduler.decisions(POD_COUNT)
        cluster.wait(lambda: not cluster.call("/api/v1/pods?fieldSelector=spec.nodeName=&limit=1")["items"])
        own, stock = (
            (cpu_ms(process) - ms) / POD_COUNT for process, ms in zip(processes, before, strict=True)
        )

    by_path = {"default/" + pod["metadata"]["name"]: pod for pod in cluster.pods()}
    pods = [by_path[decision["pod"]] for decision in decisions]
    followed = sum(
        pod["spec"]["nodeName"] == chosen["node"] for pod, chosen in zip(pods, decisions, strict=True)
    )
    print(
        f"{policy}: {followed} pods on the chosen node, {count_best_fits(pods)} on a best-fitting node;",
        f"CPU per pod: extender {own:.2f} ms, kube-scheduler {stock:.2f} ms, ratio {own / stock:.2f}",
    )


if __name__ == "__main__":
    for policy in sys.argv[2:]:
        with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as cluster:
            measure(cluster, sys.argv[1], policy)
