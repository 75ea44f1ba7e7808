"""A synthetic day of a cluster with 1,000 nodes and 100,000 pods, to measure speed and memory.

`python generated_day.py FILE` writes the recording. `python generated_day.py FILE FAUXMASTER` instead streams
the same events to that program's recorder from a mock API server, and prints the recorder's memory.
"""

import heapq
import itertools
import json
import queue
import random
import subprocess
import sys
import threading
from collections import defaultdict
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from support import running
from test_drain import HOST, REQUIRED, ZONE, node

DAY_SECONDS, NODE_COUNT, POD_COUNT, SERVICE_COUNT = 86_400, 1000, 100_000, 1000


def pod(kind, owner, app, number, cores, **spec):
    reference = {"kind": kind, "name": owner, "uid": owner, "controller": True}
    metadata = {"name": f"{owner}-{number}", "namespace": "default", "ownerReferences": [reference]}
    metadata["labels"] = {"app": app, "revision": owner}
    spec["containers"] = [
        {"name": "main", "resources": {"requests": {"cpu": cores, "memory": f"{3 * cores}Gi"}}}
    ]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def lives(draw):
    """Yield pods with their beginnings and ends: services with two rollouts, and then Jobs."""
    for service in range(SERVICE_COUNT):
        app, replicas, cores = f"app{service}", draw.randint(2, 18), draw.choice([0.25, 0.5, 1, 2])
        own = {"labelSelector": {"matchLabels": {"app": app}}}
        spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", **own}
        apart = {"podAntiAffinity": {REQUIRED: [{"topologyKey": HOST, **own}]}}
        rules = draw.choice([{}, {}, {"topologySpreadConstraints": [spread]}, {"affinity": apart}])
        times = [0, *sorted(draw.uniform(0, DAY_SECONDS - 200) for _ in range(2)), 2 * DAY_SECONDS]
        for revision, number in itertools.product(range(3), range(replicas)):
            replica = pod("ReplicaSet", f"{app}-{revision}", app, number, cores, priority=1000, **rules)
            yield revision and times[revision] + 10 * number, times[revision + 1] + 10 * number + 5, replica
    for job in itertools.count():
        begin, cores = draw.uniform(1, DAY_SECONDS), draw.choice([0.5, 1, 2, 4])
        for number in range(draw.randint(1, 9)):
            yield (
                begin,
                begin + 5 + draw.expovariate(1 / 1800),
                pod("Job", f"job{job}", "batch", number, cores),
            )


def events():
    """Return the second, the type and the object of all events. Pods go to random nodes with room."""
    draw, found = random.Random(1), []
    for number in range(NODE_COUNT):
        agent = pod("DaemonSet", "agent", "agent", number, 0.25, nodeName=f"node-{number}")
        found += [(0, "ADDED", node(number, 16)), (0, "ADDED", agent)]
        if number % 5 == 0:
            second, cordoned = (
                draw.uniform(1, DAY_SECONDS),
                node(number, 16) | {"spec": {"unschedulable": True}},
            )
            found += [(second, "MODIFIED", cordoned), (second + 600, "MODIFIED", node(number, 16))]
    for service in range(0, SERVICE_COUNT, 3):
        budget = {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": f"b{service}"},
        }
        budget["spec"] = {"selector": {"matchLabels": {"app": f"app{service}"}}, "maxUnavailable": 1}
        found.append((0, "ADDED", budget))

    free, ends = [15.75] * NODE_COUNT, []
    for begin, end, waiting in sorted(itertools.islice(lives(draw), POD_COUNT), key=lambda life: life[0]):
        while ends and ends[0][0] <= begin:
            _, number, cores = heapq.heappop(ends)
            free[number] += cores
        cores = waiting["spec"]["containers"][0]["resources"]["requests"]["cpu"]
        while free[number := draw.randrange(NODE_COUNT)] < cores:
            pass
        free[number] -= cores
        heapq.heappush(ends, (end, number, cores))
        bound = waiting | {"spec": waiting["spec"] | {"nodeName": f"node-{number}"}}
        found += [(begin, "ADDED", waiting), (begin, "MODIFIED", bound)]
        found.append((begin + 2, "MODIFIED", bound | {"status": {"phase": "Running"}}))
        found.append((end, "DELETED", bound | {"status": {"phase": "Succeeded"}}))
    return sorted((event for event in found if event[0] <= DAY_SECONDS), key=lambda event: event[0])


class MockApi(BaseHTTPRequestHandler):
    """Has empty lists, and watches that send what is put into `queues`."""

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        if "watch=true" not in self.path:
            self.wfile.write(b'{"metadata": {"resourceVersion": "1"}}')
            return
        while True:
            self.wfile.write(self.server.queues[self.path.split("?")[0].split("/")[-1]].get())


def measure_recorder(path, fauxmaster, all_events):
    server = ThreadingHTTPServer(("127.0.0.1", 0), MockApi)
    server.queues = defaultdict(lambda: queue.Queue(100))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    config = {"current-context": "mock", "contexts": [{"name": "mock", "context": {"cluster": "mock"}}]}
    config["clusters"] = [{"name": "mock", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}]
    path.with_name("config").write_text(json.dumps(config))
    words = [fauxmaster, "kube", "record", f"--kubeconfig={path.with_name('config')}", f"--out={path}"]
    with running(*words, env={}, stderr=subprocess.PIPE, text=True) as recorder:
        assert any("watching" in line for line in recorder.stderr)
        for quarter, of_quarter in itertools.groupby(all_events, lambda event: 4 * event[0] // DAY_SECONDS):
            for _, kind, item in of_quarter:
                line = json.dumps({"type": kind, "object": item}) + "\n"
                server.queues[item["kind"].lower() + "s"].put(line.encode())
            status = Path(f"/proc/{recorder.pid}/status").read_text().splitlines()
            print(f"after {6 * (quarter + 1):.0f} h:", *(line for line in status if "VmHWM" in line))


if __name__ == "__main__":
    if len(sys.argv) > 2:
        measure_recorder(Path(sys.argv[1]), sys.argv[2], events())
    else:
        with Path(sys.argv[1]).open("w") as file:
            for second, kind, item in events():
                time = datetime.fromtimestamp(second, UTC).isoformat()
                print(json.dumps({"time": time, "type": kind, "object": item}), file=file)
