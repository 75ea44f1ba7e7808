"""Make examples/kube-history/shop.jsonl.gz on a real control plane: `python record_example.py FILE`."""

import random
import sys
import tempfile
import time
from pathlib import Path

from control_plane import ControlPlane
from support import ROOT
from test_drain import HOST, REQUIRED, ZONE, node
from test_record import recording

LENGTH_SECONDS = 600
SERVICES = {"web": (9, 1000), "cache": (3, 500), "cart": (6, 750), "search": (4, 2000), "mail": (4, 250)}


def controller(kind, name, milli_cpu, spec, **pod):
    requests = {"cpu": f"{milli_cpu}m", "memory": f"{2 * milli_cpu}Mi"}
    pod["containers"] = [{"name": "main", "image": "app", "resources": {"requests": requests}}]
    spec["template"] = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec |= {} if kind == "Job" else {"selector": {"matchLabels": {"app": name}}}
    version = "batch/v1" if kind == "Job" else "apps/v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def service(name, replicas, milli_cpu):
    own = {"labelSelector": {"matchLabels": {"app": name}}}
    spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", **own}
    rules = {
        "web": {"topologySpreadConstraints": [spread]},
        "cache": {"affinity": {"podAntiAffinity": {REQUIRED: [{"topologyKey": HOST, **own}]}}},
    }.get(name, {})
    return controller(
        "Deployment", name, milli_cpu, {"replicas": replicas}, priorityClassName="high", **rules
    )


def set_up(cluster):
    cluster.kubectl("apply -f -", (ROOT / "deploy/kubernetes/recorder.yaml").read_text())
    cluster.kubectl("create priorityclass high --value=1000")
    cluster.kubectl("create pdb web --selector=app=web --max-unavailable=2")
    cluster.create([*(node(number, 8) for number in range(12)), controller("DaemonSet", "logs", 200, {})])
    cluster.kubectl("label nodes --all node.kubernetes.io/instance-type=standard-8")
    cluster.create([service(name, *size) for name, size in SERVICES.items()])
    cluster.settle(12 + sum(replicas for replicas, _ in SERVICES.values()))


def play(cluster):
    """Roll out each service, scale one up and down, drain a node, and start a Job every 20 seconds."""
    draw = random.Random(1)
    commands = {10 + 20 * turn: f"rollout restart deployment {name}" for turn, name in enumerate(SERVICES)}
    commands[210] = "scale deployment web --replicas=18"
    commands[330] = "scale deployment web --replicas=9"
    commands[410] = "drain node-4 --ignore-daemonsets"
    commands[470] = "uncordon node-4"
    began, ends = time.monotonic(), {}
    for second in range(LENGTH_SECONDS):
        time.sleep(max(0, began + second - time.monotonic()))
        if second in commands:
            cluster.carry_out([f"kubectl {commands[second]}"])
        if second % 20 == 0:
            size = dict.fromkeys(["parallelism", "completions"], draw.randint(1, 5))
            milli_cpu = draw.choice([500, 1000, 2000, 3000])
            cluster.create([controller("Job", f"batch-{second}", milli_cpu, size, restartPolicy="Never")])

        pods = cluster.pods()
        for pod in pods:
            name = pod["metadata"]["name"]
            is_at_work = name.startswith("batch") and pod["status"]["phase"] == "Running"
            if is_at_work and ends.setdefault(name, second + draw.randint(20, 100)) <= second:
                path = f"/api/v1/namespaces/default/pods/{name}/status"
                cluster.call(path, "PATCH", {"status": {"phase": "Succeeded"}})
        cluster.act_as_kubelets(pods)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as cluster:
        set_up(cluster)
        with recording(cluster, Path(sys.argv[1])) as recorder:
            play(cluster)
            recorder.terminate()
            recorder.wait()
