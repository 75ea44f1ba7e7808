"""Full plans of `fauxmaster removable`, steered on a real control plane.

`python test_extender_drains.py 10` measures the figures in docs/reference/validation.md.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

from control_plane import ControlPlane
from second_scheduler import SecondScheduler
from support import ROOT, program, with_control_plane
from test_drain import budgets_are_current, node, random_cluster, workload

pytestmark = with_control_plane


def drain(scheduler, pod_count, is_steered=True):
    """Carry out the full plan. Return the plan, the pending pods, and the number of steered pods."""
    cluster = scheduler.cluster
    cluster.settle(pod_count)
    cluster.wait(lambda: budgets_are_current(cluster))
    path = cluster.folder / "plan.json"
    words = [program("fauxmaster"), "removable", "--manifests", cluster.dump(), "--json", "--quiet"]
    path.write_bytes(subprocess.check_output(words))
    plan = json.loads(path.read_text())
    with scheduler.extender(f"--steer={path}", "--patience=60s") if is_steered else nullcontext():
        # Without steering, the script would stop at the first pending pod.
        cluster.carry_out([plan["steered_script"]] if is_steered else plan["steered_commands"])
        pending = cluster.settle(pod_count, may_be_pending=True)
        steered_count = scheduler.counts().get("steered", 0)
    assert not {pod["spec"].get("nodeName") for pod in cluster.pods()} & set(plan["removable"])
    return plan, pending, steered_count


def test_a_plan_that_first_makes_room_frees_its_node(tmp_path):
    # No node can be emptied directly. The pods fill two nodes completely, as 6 + 2 + 2 and 5 + 5 cores.
    cores_by_node = [[5, 2], [5, 2], [6]]
    with ControlPlane(tmp_path) as cluster:
        scheduler = SecondScheduler(cluster)
        pod_count = 0
        for number, sizes in enumerate(cores_by_node):
            cluster.create([node(number, 10)])
            for cores in sizes:
                pod_count += 1
                kind = "StatefulSet" if cores == 2 else "Deployment"
                controller = workload(kind, {"replicas": 1}, cores, schedulerName="fauxmaster")
                if kind == "Deployment":
                    # Two full nodes have no room for the extra pod of a rolling update.
                    controller["spec"]["strategy"] = {"type": "Recreate"}
                controller["metadata"]["name"] = controller["spec"]["selector"]["matchLabels"]["app"] = (
                    f"app{pod_count}"
                )
                cluster.create([controller])
                cluster.settle(pod_count)
            cluster.kubectl(f"cordon node-{number}")
        cluster.kubectl("uncordon node-0 node-1 node-2")
        plan, pending, steered_count = drain(scheduler, pod_count)
    assert any(move["from"] != move["frees"] for move in plan["moves"])
    assert (len(plan["removable"]), pending, steered_count) == (1, [], len(plan["moves"]))


def test_the_guides_commands_restart_the_scheduler_on_its_own_node(tmp_path):
    section = (ROOT / "docs/reference/kube-extender.md").read_text().partition("## Steer a drain")[2]
    begin_steering, _, end_steering = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    with ControlPlane(tmp_path) as cluster:
        cluster.create([node(0, 1)])
        cluster.kubectl(f"apply -f {ROOT}/deploy/kubernetes")
        cluster.settle(1)
        (original,) = cluster.pods()
        # kube-scheduler would prefer this large and empty node, which the plan removes.
        cluster.create([node(1, 64)])
        dump = shlex.quote(str(cluster.dump()))
        cluster.carry_out(
            [
                shlex.join(["cd", str(tmp_path)]),
                f"PATH=$PATH:{shlex.quote(str(Path(program('fauxmaster')).parent))}",
                begin_steering.replace("--manifests dump", f"--manifests {dump}"),
            ]
        )
        assert json.loads((tmp_path / "plan.json").read_text())["removable"] == ["node-1"]
        (steering,) = cluster.pods()
        assert steering["spec"]["nodeName"] == "node-0"
        assert steering["spec"]["containers"][0]["args"][-1] == "--steer=/etc/fauxmaster/plan.json"

        cluster.carry_out([end_steering, "kubectl rollout status -n fauxmaster deployment scheduler"])
        (restored,) = cluster.pods()
        assert restored["spec"]["containers"] == original["spec"]["containers"]
        assert restored["spec"]["nodeName"] == "node-1"


def measure(seeds, is_steered):
    for seed in seeds:
        objects = random_cluster(seed, node_count=15, load=0.6)
        specs = [listed["spec"] for listed in objects if listed["kind"] == "Deployment"]
        for spec in specs:
            spec["template"]["spec"]["schedulerName"] = "fauxmaster"
        with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as cluster:
            # The pods begin spread out, as under Kubernetes' default.
            scheduler = SecondScheduler(cluster, strategy="LeastAllocated")
            cluster.create(objects)
            plan, pending, count = drain(scheduler, sum(spec["replicas"] for spec in specs), is_steered)
        print(
            f"cluster {seed}: {len(plan['removable'])} nodes freed ({len(plan['safe_to_drain'])} are safe),",
            f"{count} of {len(plan['moves'])} moves steered, {len(pending)} pods pending",
            flush=True,
        )


if __name__ == "__main__":
    for is_steered in True, False:
        measure(range(int(sys.argv[1])), is_steered)
