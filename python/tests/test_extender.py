"""`fauxmaster kube serve` behind a real kube-scheduler, both with the rights of deploy/kubernetes."""

import http.client
import json
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import numpy as np
import pytest
from control_plane import ControlPlane, condition
from second_scheduler import NAMESPACE, SecondScheduler
from support import fetch, installed, program, running, with_control_plane
from test_drain import ZONE, node

import fauxmaster as fm

pytestmark = with_control_plane

# Only kube-scheduler's own timeout then depends on the speed of this machine.
PATIENT = "--patience=60s"


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("cluster")) as cluster:
        scheduler = SecondScheduler(cluster)
        cluster.create([node(number, 8) for number in range(3)])
        cluster.kubectl("create priorityclass high --value=1000")
        yield scheduler


@pytest.fixture
def scheduler(deployed):
    yield deployed
    deployed.cluster.kubectl("delete pods --all --force")


@pytest.fixture
def own_pod(scheduler):
    """Run the Deployment's pod, which otherwise takes no room in these tests, and return its name."""
    cluster = scheduler.cluster
    cluster.kubectl("scale -n fauxmaster deployment scheduler --replicas=1")
    cluster.settle(1)
    yield cluster.pods()[0]["metadata"]["name"]
    cluster.kubectl("delete pods --all --force")
    cluster.kubectl("scale -n fauxmaster deployment scheduler --replicas=0")
    cluster.settle(0)


def pod(name, cpu=1, labels=None, **spec):
    container = {"name": "main", "image": "app", "resources": {"requests": {"cpu": cpu, "memory": "1Gi"}}}
    spec = {"schedulerName": "fauxmaster", "containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}


def place(scheduler, *pods, victim_count=0):
    """Create pods, and return their nodes."""
    cluster = scheduler.cluster
    count = len(cluster.pods()) + len(pods) - victim_count
    cluster.create(pods)
    cluster.settle(count)
    nodes = {bound["metadata"]["name"]: bound["spec"]["nodeName"] for bound in cluster.pods()}
    return [nodes[created["metadata"]["name"]] for created in pods]


@contextmanager
def served(scheduler, policy, patience=60):
    stop = threading.Event()
    options = {"kubeconfig": scheduler.kubeconfig, "listen": scheduler.address, "monitor": scheduler.monitor}
    with ThreadPoolExecutor() as pool:
        result = pool.submit(fm.serve_kubernetes, policy, patience=patience, stop=stop, **options)
        try:
            scheduler.cluster.wait(lambda: scheduler.health() == 200 or (result.done() and result.result()))
            yield result
        finally:
            stop.set()


def test_the_manifests_run_as_they_are_and_the_extender_can_only_read(scheduler):
    with scheduler.extender():
        nodes = place(scheduler, pod("web"))
        assert [decision["node"] for decision in scheduler.decisions(1)] == nodes
    cluster = scheduler.cluster
    assert "forbidden" not in (cluster.folder / "second.log").read_text()
    # The recorder's workload starts only on request.
    assert cluster.kubectl("get deployments,pvc -A -o name") == "deployment.apps/scheduler\n"

    def rights(login):
        return {" ".join(line.split()) for line in cluster.kubectl(f"auth can-i --list {login}").splitlines()}

    own = rights(f"--kubeconfig={scheduler.kubeconfig}") - rights(
        "--as=system:serviceaccount:fauxmaster:none"
    )
    assert len(own) == 7 and all(right.endswith("[list watch]") for right in own)


def test_the_extender_logs_in_with_the_mounted_secret(scheduler, tmp_path):
    for name, text in scheduler.secret.items():
        (tmp_path / name).write_text(text)
    path = scheduler.containers["extender"]["volumeMounts"][0]["mountPath"]
    script = f'mount -t tmpfs none /var/run; mkdir -p {path}; cp * {path}; exec "$@"'
    isolated = [installed("unshare"), "--map-root-user", "--mount", "/bin/sh", "-ec", script, "sh"]
    port = scheduler.cluster.url.rpartition(":")[2]
    environment = {
        "HOME": str(tmp_path),
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "KUBERNETES_SERVICE_PORT": port,
    }
    if subprocess.run([*isolated, "true"], cwd=tmp_path).returncode != 0:
        pytest.skip("needs user namespaces")
    words = [*isolated, program("fauxmaster"), "kube", "serve", "--policy=best-fit", "--listen=127.0.0.1:0"]
    with running(*words, cwd=tmp_path, env=environment, stderr=subprocess.PIPE, text=True) as extender:
        assert "context in-cluster" in extender.stderr.readline()
        assert any("watching 3 nodes" in line for line in extender.stderr)


def test_a_burst_is_packed_and_a_frozen_or_killed_extender_strands_no_pod(scheduler):
    with scheduler.extender("--policy=best-fit", PATIENT) as extender:
        (packed,) = set(place(scheduler, *(pod(f"burst-{number}") for number in range(6))))
        extender.send_signal(signal.SIGSTOP)
        assert place(scheduler, pod("frozen")) == [packed]
        extender.kill()
        assert place(scheduler, pod("killed")) == [packed]


def test_the_policy_overrules_the_profile_which_packs_the_pods_that_it_misses(
    scheduler: SecondScheduler,
) -> None:
    place(scheduler, *(pod(f"bound-{number}", nodeName="node-1") for number in range(5)))
    with scheduler.extender("--policy=kube-1.34", PATIENT):
        assert place(scheduler, pod("chosen")) != ["node-1"]
    assert place(scheduler, pod("missed")) == ["node-1"]


def test_a_score_in_a_file_sees_labels_and_may_fail(scheduler, tmp_path):
    (tmp_path / "mine.py").write_text(
        "def near(task, machines):\n"
        "    zone = {'oslo': 'b', 'rome': 'c'}[task.pod_label('city')]\n"
        f"    return machines.node_label('{ZONE}') == zone\n"
    )
    command = Path(sys.executable).with_name("fauxmaster")
    with scheduler.extender(f"--policy={tmp_path}/mine.py:near", PATIENT, command=command) as extender:
        cities = ["oslo", "lima", "rome", "oslo", "oslo"]
        nodes = place(
            scheduler, *(pod(f"p{turn}", labels={"city": city}) for turn, city in enumerate(cities))
        )
        assert [nodes[0], *nodes[2:]] == ["node-1", "node-2", "node-1", "node-1"]
        scheduler.decisions(5)
        extender.terminate()
        result, notes = extender.communicate()
    assert (extender.returncode, result) == (0, "5 decisions: 4 placed, 1 failed\n")
    assert "default/p1 is left to kube-scheduler: the policy has failed: KeyError: 'lima'" in notes
    assert 'mine.py", line 2' in notes


def test_a_hanging_policy_is_unhealthy_and_takes_over_again(scheduler):
    released = threading.Event()

    def hangs(task, machines):
        released.wait()
        return machines.tasks

    with served(scheduler, hangs, patience=1):
        place(scheduler, pod("first"), pod("second"))
        assert (scheduler.health(), scheduler.counts()) == (503, {"late": 2})
        released.set()
        scheduler.cluster.wait(lambda: scheduler.health() == 200)
        place(scheduler, pod("third"))
        scheduler.cluster.wait(lambda: scheduler.counts() == {"late": 2, "placed": 1})


def test_a_policy_that_never_returns_ends_with_the_extender(scheduler, tmp_path):
    ended = threading.Event()

    def spins(task, machines):
        try:
            while True:
                ended.wait(0.01)
        finally:
            ended.set()

    with served(scheduler, spins, patience=1):
        place(scheduler, pod("first"))
    assert ended.wait(60)

    (tmp_path / "mine.py").write_text("def spins(task, machines):\n    while True: pass\n")
    command = Path(sys.executable).with_name("fauxmaster")
    with scheduler.extender(f"--policy={tmp_path}/mine.py:spins", "--shadow", command=command) as extender:
        place(scheduler, pod("second"))
        assert any("the policy hangs" in line for line in extender.stderr)
        extender.terminate()
        assert extender.wait() == 0


def test_the_victims_hook_overrules_the_choice_of_fewest_victims(scheduler):
    class SparesGold(fm.Policy):
        def victims(self, task, running, cell):
            return np.where(running.pod_label("tier") == task.pod_label("tier"), np.inf, running.age)

    gold = {"tier": "gold"}
    large = [pod(f"gold-{number}", 8, gold, nodeName=f"node-{number}") for number in range(2)]
    place(scheduler, *large, *(pod(f"small-{number}", 4, nodeName="node-2") for number in range(2)))
    with served(scheduler, SparesGold) as result:
        assert place(scheduler, pod("urgent", 8, gold, priorityClassName="high"), victim_count=2) == [
            "node-2"
        ]
    assert result.result()["preempted"] >= 1


def test_the_scheduler_does_not_preempt_its_own_pod(scheduler, own_pod):
    cluster = scheduler.cluster
    cluster.kubectl("create priorityclass maximum --value=1000000000")

    def workload(name, cpu):
        return pod(name, cpu, priorityClassName="maximum")

    with scheduler.extender():
        # Each node then has 400 millicores left, of which the scheduler's pod takes 200 on its node.
        place(scheduler, *(workload(f"large-{number}", "3800m") for number in range(6)))
        place(scheduler, workload("small-0", "250m"), workload("small-1", "250m"))
        cluster.create([workload("small-2", "250m")])
        path = "/api/v1/namespaces/default/pods/small-2"
        cluster.wait(lambda: condition(cluster.call(path), "PodScheduled"))

    # A preemption nominates a node together with this condition, but may evict its victims later.
    last = cluster.call(path)
    assert condition(last, "PodScheduled")["reason"] == "Unschedulable"
    assert "nominatedNodeName" not in last["status"]
    assert "deletionTimestamp" not in cluster.call(f"{NAMESPACE}/pods/{own_pod}")["metadata"]


@pytest.mark.parametrize("name", ["default-scheduler", "fauxmaster"])
def test_shadow_mode_reports_differences_and_changes_nothing(scheduler, name):
    # Both schedulers follow this preference, which `best-fit` ignores.
    term = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
    apart = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": term}]}
    options = {"labels": {"app": "web"}, "schedulerName": name, "affinity": {"podAntiAffinity": apart}}
    with scheduler.extender("--policy=best-fit", "--shadow") as extender:
        (first,) = place(scheduler, pod("first", **options))
        (second,) = place(scheduler, pod("second", **options))
        assert [decision["outcome"] for decision in scheduler.decisions(2)] == ["agreed", "differed"]
        assert extender.stdout.readline().startswith(
            f"default/second is on {second}, but the policy prefers {first}"
        )


def test_gated_pods_and_new_nodes_reach_the_policy(scheduler):
    cluster = scheduler.cluster
    with scheduler.extender("--policy=best-fit", PATIENT):
        cluster.create([pod("gated", schedulingGates=[{"name": "wait"}]), node(3, 2)])
        # The scheduler knows the new node once it has placed this pod.
        place_there = pod("probe", nodeSelector={"kubernetes.io/hostname": "node-3"})
        cluster.create([place_there])
        scheduler.decisions(1)
        cluster.call("/api/v1/namespaces/default/pods/gated", "PATCH", {"spec": {"schedulingGates": None}})
        assert scheduler.decisions(2)[1]["node"] == "node-3"
    cluster.kubectl("delete node node-3")


def post(address, body, path="/filter", **headers):
    with closing(http.client.HTTPConnection(address, timeout=60)) as connection:
        connection.request("POST", path, body, {"Content-Type": "application/json", **headers})
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def test_wrong_calls_are_refused_and_counted(scheduler):
    unknown = {"Pod": {"metadata": {"namespace": "default", "name": "gone", "uid": "1"}}}
    call = json.dumps(unknown | {"NodeNames": ["a", "b"]})
    with scheduler.extender():
        assert post(scheduler.address, call) == (200, '{"NodeNames":["a","b"]}')
        assert post(scheduler.monitor, call)[0] == 404
        assert "nodeCacheCapable" in post(scheduler.address, json.dumps(unknown | {"Nodes": {}}))[1]
        assert post(scheduler.address, "{")[0] == 400
        assert post(scheduler.address, call, "/prioritize")[0] == 404
        assert post(scheduler.address, call, Host="other.example")[0] == 421
        assert post(scheduler.address, call, **{"Content-Type": "text/plain"})[0] == 415
        assert post(scheduler.address, None, **{"Content-Length": str(5 << 20)})[0] == 413
        metrics = fetch(f"http://{scheduler.address}/metrics")[1]
    assert "fauxmaster_extender_refused_calls_total 6\n" in metrics
    subprocess.run([installed("promtool"), "check", "metrics"], input=metrics, text=True, check=True)


def test_the_extender_catches_up_after_a_restart_of_the_api_server(scheduler):
    cluster = scheduler.cluster
    # kube-scheduler exits if it cannot renew its lease in time, so this test comes last and does without it.
    cluster.processes.pop("second").kill()
    with scheduler.extender("--policy=best-fit", "--shadow") as extender:
        cluster.restart_api_server()
        assert any("so the policy pauses" in line for line in extender.stderr)
        place(scheduler, pod("meanwhile", 4, nodeName="node-1"))
        cluster.wait(lambda: scheduler.health() == 200)
        place(scheduler, pod("after", schedulerName="default-scheduler"))
        assert scheduler.decisions(1)[0]["node"] == "node-1"


@pytest.mark.parametrize(
    "hook",
    ["order", "admit", "schedule", "plan", "reserve", "peak", "timer", "resize", "provision", "on_events"],
)
def test_other_hooks_are_refused_by_name(hook, tmp_path):
    policy = type("Mine", (fm.Policy,), {hook: lambda *_: None, "migration_cost": 0, "resize_cost": 0})
    with pytest.raises(ValueError, match=rf"[.`]{hook}\b.* cannot run in an extender"):
        fm.serve_kubernetes(policy, kubeconfig=tmp_path / "unread")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"listen": "192.0.2.1:7180"}, "has to be a loopback address"),
        ({"steer": __file__}, "is not the output of .* line 1"),
        ({"steer": "plan.json", "shadow": True}, "cannot be used with"),
        ({"patience": 0}, "patience is from"),
    ],
)
def test_wrong_options_are_refused_before_the_login(options, message, tmp_path):
    with pytest.raises(ValueError, match=message):
        fm.serve_kubernetes("best-fit", kubeconfig=tmp_path / "unread", **options)
