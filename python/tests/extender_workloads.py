"""Replay twenty workloads like that of test_extender_replays.py, without a control plane.

`python extender_workloads.py` measures the second table of policies in docs/reference/validation.md.
"""

import json
import tempfile
from collections import defaultdict
from datetime import UTC, datetime
from pathlib import Path
from statistics import mean, stdev

from support import ROOT
from test_drain import node
from test_extender_replays import arrivals, nodes_in_use, replay

NODE_COUNT, STEP_COUNT, STEP_SECONDS = 40, 120, 3
SEEDS = range(1, 21)
# The 97.5th percentile of Student's t distribution with 19 degrees of freedom.
T_QUANTILE = 2.093
BASELINE = "kube-1.34-most-allocated"
POLICIES = [BASELINE, f"kube-1.34:{ROOT}/examples/kube-scheduler/bin-packing.yaml"]
POLICIES += ["kube-1.34", "borg-hybrid", "shape-fit-2", "random-fit"]


def events(seed):
    """Yield the events of the workload that `play` draws from this seed."""
    ending = defaultdict(list)

    def event(second, kind, item):
        return {"time": datetime.fromtimestamp(second, UTC).isoformat(), "type": kind, "object": item}

    for number in range(NODE_COUNT):
        yield event(0, "ADDED", node(number, 16 if number % 2 else 8))
    for arrival in arrivals(seed, NODE_COUNT, STEP_COUNT):
        name = arrival.name
        spec = arrival.replica_set["spec"]
        second = 1 + arrival.step * STEP_SECONDS
        yield from (event(second, "DELETED", pod) for pod in ending[arrival.step])
        owner = {"kind": "ReplicaSet", "name": name, "uid": name, "controller": True}
        for number in range(spec["replicas"]):
            metadata = {"name": f"{name}-{number}", "labels": {"app": name}, "ownerReferences": [owner]}
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec["template"]["spec"]}
            ending[arrival.end_step].append(pod)
            yield event(second, "ADDED", pod)


def count_services_on_one_node(result):
    nodes = defaultdict(set)
    for attempt in result.attempts.to_pylist():
        nodes[attempt["job_id"]].add(attempt["machine"])
    return sum(len(own) == 1 for own in nodes.values())


def measure(folder):
    nodes, on_one_node = defaultdict(list), defaultdict(list)
    for seed in SEEDS:
        (folder / "run.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events(seed)))
        for policy in POLICIES:
            result = replay(folder, policy, seed=seed)
            nodes[policy].append(nodes_in_use(result))
            on_one_node[policy].append(count_services_on_one_node(result))
    for policy in POLICIES:
        gaps = [own - baseline for own, baseline in zip(nodes[policy], nodes[BASELINE], strict=True)]
        print(
            f"{policy}: {mean(nodes[policy]):.1f} nodes,",
            f"{mean(gaps):+.1f} ± {T_QUANTILE * stdev(gaps) / len(gaps) ** 0.5:.1f} against the baseline,",
            f"fewer on {sum(gap < 0 for gap in gaps)} workloads;",
            f"{mean(on_one_node[policy]):.1f} services are on one node",
        )


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        measure(Path(folder))
