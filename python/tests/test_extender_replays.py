"""One workload on a real control plane under several policies, against replays of one recording.

`python test_extender_replays.py SEED` measures the table in docs/reference/validation.md.
"""

import random
import sys
import tempfile
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from statistics import mean

from control_plane import ControlPlane
from second_scheduler import SecondScheduler
from support import with_control_plane
from test_drain import node
from test_record import recording

import fauxmaster as fm

pytestmark = with_control_plane

MOST_ALLOCATED = {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}
# kube-scheduler runs these policies itself, without an extender.
PROFILES = {
    "kube-1.34": {"schedulerName": "fauxmaster"},
    "kube-1.34-most-allocated": {"schedulerName": "fauxmaster", "pluginConfig": [MOST_ALLOCATED]},
}


def service(draw, name):
    milli_cpu = draw.choice([250, 500, 1000, 2000, 3000])
    requests = {"cpu": f"{milli_cpu}m", "memory": f"{milli_cpu * draw.choice([1, 2, 4, 6])}Mi"}
    pod = {"schedulerName": "fauxmaster", "terminationGracePeriodSeconds": 0}
    pod["containers"] = [{"name": "main", "image": "app", "resources": {"requests": requests}}]
    spec = {"replicas": draw.randint(2, 6), "selector": {"matchLabels": {"app": name}}}
    spec["template"] = {"metadata": {"labels": {"app": name}}, "spec": pod}
    return {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": name}, "spec": spec}


@dataclass
class Arrival:
    """A service, with the steps in which it starts and ends."""

    name: str
    replica_set: dict
    step: int
    end_step: int


def arrivals(seed, node_count, step_count):
    """Yield one service for each step. A service runs for `node_count` steps on average."""
    draw = random.Random(seed)
    for step in range(step_count):
        name = f"app-{step}"
        replica_set = service(draw, name)
        yield Arrival(name, replica_set, step, end_step=step + draw.randint(1, 2 * node_count))


def play(cluster, seed, node_count, step_count, step_seconds):
    """Start and end the services of `arrivals` on a cluster. Return each service's nodes."""
    began = time.monotonic()
    ending, replicas, nodes = defaultdict(list), {}, {}

    def settle():
        cluster.wait(
            lambda: sum("nodeName" in pod["spec"] for pod in cluster.pods()) == sum(replicas.values())
        )

    for arrival in arrivals(seed, node_count, step_count):
        for name in ending[arrival.step]:
            path = f"/apis/apps/v1/namespaces/default/replicasets/{name}"
            cluster.call(path, "PATCH", {"spec": {"replicas": 0}})
            del replicas[name]
        settle()

        name = arrival.name
        cluster.create([arrival.replica_set])
        replicas[name] = arrival.replica_set["spec"]["replicas"]
        ending[arrival.end_step].append(name)
        settle()
        pods = cluster.call(f"/api/v1/pods?labelSelector=app={name}")["items"]
        nodes[name] = sorted(pod["spec"]["nodeName"] for pod in pods)
        time.sleep(max(0, began + (arrival.step + 1) * step_seconds - time.monotonic()))
    return nodes


def run(folder, policy, seed, node_count, **steps):
    """Play the workload under a policy, and record it in `folder`. Return each service's nodes."""
    folder.mkdir(exist_ok=True)
    with ControlPlane(folder) as cluster:
        scheduler = SecondScheduler(cluster, PROFILES.get(policy))
        cluster.create([node(number, 16 if number % 2 else 8) for number in range(node_count)])
        is_served = policy not in PROFILES
        extender = scheduler.extender(f"--policy={policy}", "--patience=60s") if is_served else nullcontext()
        with extender, recording(cluster, folder / "run.jsonl") as recorder:
            nodes = play(cluster, seed, node_count, **steps)
            assert set(scheduler.counts()) == ({"placed"} if is_served else set())
            cluster.kubectl("create namespace the-end")
            cluster.wait(lambda: "the-end" in (folder / "run.jsonl").read_text())
            recorder.terminate()
            recorder.wait()
    return nodes


def replay(folder, policy, **options):
    return fm.replay(f"kube-history:{folder}/run.jsonl", policy, **options)


def nodes_in_use(result):
    return next(row["value"] for row in result.metrics.to_pylist() if row["metric"] == "nodes_in_use")


def test_a_replay_predicts_the_node_of_every_served_pod(tmp_path):
    real = run(tmp_path, "borg-hybrid", seed=1, node_count=6, step_count=12, step_seconds=0)
    predicted = defaultdict(list)
    for attempt in replay(tmp_path, "borg-hybrid", pass_every="0s").attempts.to_pylist():
        predicted[attempt["job_id"].rpartition("/")[2]].append(attempt["machine"])
    assert {name: sorted(nodes) for name, nodes in predicted.items()} == real


def measure(root, seed):
    def run_under(policy):
        return run(root / policy, policy, seed, node_count=40, step_count=120, step_seconds=3)

    policies = [*PROFILES, "borg-hybrid", "shape-fit-2", "random-fit"]
    with ThreadPoolExecutor(len(policies)) as pool:
        runs = list(pool.map(run_under, policies))
    for policy, nodes in zip(policies, runs, strict=True):
        predicted = [nodes_in_use(replay(root / "kube-1.34", policy, seed=tie)) for tie in range(1, 11)]
        print(
            f"{policy}: predicted {mean(predicted):.1f} ({min(predicted):.1f} to {max(predicted):.1f}),",
            f"measured {nodes_in_use(replay(root / policy, 'recorded')):.1f};",
            f"{sum(len(set(own)) == 1 for own in nodes.values())} of {len(nodes)} services are on one node;",
            f"{sum(map(len, nodes.values()))} pods",
        )


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        measure(Path(folder), int(sys.argv[1]))
