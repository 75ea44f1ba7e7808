"""`fauxmaster kube record` on a real control plane, with the rights of deploy/kubernetes/recorder.yaml."""

import gzip
import json
import os
import signal
import subprocess
import zlib
from contextlib import contextmanager
from pathlib import Path

import pytest
from control_plane import ControlPlane
from support import ROOT, command, program, running, with_control_plane
from test_drain import node, workload

import fauxmaster as fm

pytestmark = with_control_plane

SECRET = "hunter2"
EXAMPLE = ROOT / "examples/kube-history/shop.jsonl.gz"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster.kubectl("apply -f -", (ROOT / "deploy/kubernetes/recorder.yaml").read_text())
        yield cluster


def record(config, path, *options):
    return [program("fauxmaster"), "kube", "record", f"--kubeconfig={config}", f"--out={path}", *options]


def text_of(path):
    """Return the complete lines of a file that is still being written."""
    data = path.read_bytes() if path.exists() else b""
    text = zlib.decompressobj(wbits=31).decompress(data) if path.suffix == ".gz" else data
    return text[: text.rfind(b"\n") + 1].decode()


def types_in(path):
    return [json.loads(line)["type"] for line in text_of(path).splitlines()]


@contextmanager
def recording(cluster, path, *options):
    words = record(cluster.config_of("fauxmaster", "recorder"), path, *options)
    with running(*words, env={}, stderr=subprocess.PIPE, text=True) as recorder:
        assert f"context test, server {cluster.url}" in recorder.stderr.readline()
        assert "watching" in recorder.stderr.readline()
        yield recorder


def bound_pod(name):
    container = {"name": "main", "image": SECRET, "command": [SECRET], "args": [SECRET]}
    container["env"] = [{"name": "PASSWORD", "value": SECRET}]
    metadata = {"name": name, "labels": {"team": "payroll"}, "annotations": {"note": SECRET}}
    spec = {"nodeName": "node-0", "containers": [container], "terminationGracePeriodSeconds": 0}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def test_missing_rights_and_an_existing_file_are_errors(cluster, tmp_path):
    cluster.kubectl("create serviceaccount nobody")
    path = tmp_path / "out.jsonl"
    words = record(cluster.config_of("default", "nobody"), path)
    refused = subprocess.run(words, env={}, capture_output=True, text=True)
    assert (refused.returncode, path.exists()) == (2, False)
    assert "is forbidden" in refused.stderr

    words = record(cluster.config_of("fauxmaster", "recorder"), path, "--for=0s")
    assert [subprocess.run(words, env={}).returncode for _ in range(2)] == [0, 2]
    assert types_in(path)[-2:] == ["LISTED", "END"]
    assert path.stat().st_mode & 0o077 == 0


def test_a_recording_survives_a_restart_and_a_kill_and_has_no_secrets(cluster, tmp_path):
    plain, hashed = tmp_path / "plain.jsonl", tmp_path / "hashed.jsonl.gz"
    cluster.create([node(0, 8), node(1, 8), bound_pod("doomed")])
    with recording(cluster, plain) as first, recording(cluster, hashed, "--hash-names") as second:
        cluster.create([workload("Deployment", {"replicas": 3})])
        cluster.settle(4)

        # Both recorders miss these changes, and their watches expire with the second restart.
        for recorder in first, second:
            recorder.send_signal(signal.SIGSTOP)
        cluster.restart_api_server()
        cluster.kubectl("delete pod doomed")
        cluster.create([bound_pod("missed")])
        cluster.restart_api_server()
        for recorder in first, second:
            recorder.send_signal(signal.SIGCONT)

        def has_caught_up(path):
            types = types_in(path)
            return "DELETED" in types and types.count("GAP") == types.count("RESUMED") > 0

        cluster.wait(lambda: has_caught_up(plain) and has_caught_up(hashed))
        first.terminate()
        assert first.wait() == 0

    assert SECRET not in text_of(plain) + text_of(hashed)
    for name in "payroll", "team", "doomed", "node-0":
        assert name in text_of(plain) and name not in text_of(hashed)
    for path in plain, hashed:
        report = json.loads(command(f"fauxmaster replay --trace {path} --recorded --json").stdout)
        notes = " ".join(report["notes"])
        assert "nodes: 2; pods: 5;" in notes and "gaps in the recording" in notes
        assert ("break off" in notes) == (path == hashed)
        assert report["tasks"]["running"] == 4


def admitted_recorder(cluster: ControlPlane) -> dict:
    """Apply the recorder's workload, and return the spec of its pod once that is admitted as `restricted`."""
    cluster.kubectl("label namespace fauxmaster pod-security.kubernetes.io/enforce=restricted")
    cluster.kubectl(f"apply -f {ROOT}/deploy/kubernetes/optional/recording.yaml")
    path = "/api/v1/namespaces/fauxmaster/pods"
    cluster.wait(lambda: cluster.call(path)["items"])
    (pod,) = cluster.call(path)["items"]
    cluster.kubectl("scale -n fauxmaster deployment recorder --replicas=0")
    cluster.wait(lambda: not cluster.call(path)["items"])
    return pod["spec"]


def test_each_start_of_the_manifests_recorder_adds_a_file_to_its_volume(
    cluster: ControlPlane, tmp_path: Path
) -> None:
    pod = admitted_recorder(cluster)
    (volume,) = pod["volumes"]
    cluster.kubectl(f"get pvc -n fauxmaster {volume['persistentVolumeClaim']['claimName']}")
    for container in pod["containers"]:
        assert container["volumeMounts"] == [{"name": volume["name"], "mountPath": container["workingDir"]}]

    # `tini` only passes signals on to the rest of the command.
    container = pod["containers"][0]
    words = container["command"][2:] + container["args"]
    environment = {
        "PATH": f"{program('fauxmaster').parent}:{os.defpath}",
        "KUBECONFIG": cluster.config_of("fauxmaster", pod["serviceAccountName"]),
    }
    for ending in signal.SIGKILL, signal.SIGTERM:
        with running(*words, cwd=tmp_path, env=environment, stderr=subprocess.PIPE, text=True) as recorder:
            assert any("watching" in line for line in recorder.stderr)
            recorder.send_signal(ending)
            recorder.wait()

    killed, stopped = sorted(tmp_path.iterdir())
    assert "LISTED" in types_in(killed) and "END" not in types_in(killed)
    assert (recorder.returncode, types_in(stopped)[-1]) == (0, "END")
    assert gzip.decompress(stopped.read_bytes()).decode() == text_of(stopped)


def test_the_example_works_in_studies_and_benchmarks(tmp_path):
    policies = "kube-1.34,kube-1.34-most-allocated"
    levels = {policy: {"policy": policy} for policy in policies.split(",")} | {"real": {"recorded": True}}
    compared = fm.study(
        run="replay",
        options={"trace": f"kube-history:{EXAMPLE}"},
        vary={"system": levels},
        metrics=["nodes_in_use"],
        seeds=1,
        out=tmp_path / "compared",
    )
    spreading, packing, real = compared.results["value"].to_pylist()
    assert packing < spreading == pytest.approx(real, rel=0.05)
    command(f"experiments verify {tmp_path}/compared")

    drained = fm.study(
        run="replay",
        options={"trace": f"kube-history:{EXAMPLE}", "policy": "kube-1.34"},
        metrics=["final_nodes_in_use", "nodes_after_drain"],
        seeds=1,
        out=tmp_path / "drained",
    )
    nodes = {row["metric"]: row["value"] for row in drained.results.to_pylist()}
    assert nodes["nodes_after_drain"] < nodes["final_nodes_in_use"] == 12

    suite = {"title": "shop", "version": 1, "share": "1%", "seeds": 2, "policies": policies.split(",")}
    suite["cases"] = {"shop": {"options": {"trace": f"kube-history:{EXAMPLE}", "start": "empty"}}}
    (tmp_path / "suite.yaml").write_text(json.dumps(suite))
    assert (
        "4 runs" in command(f"experiments benchmark --suite {tmp_path}/suite.yaml --out {tmp_path}/b").stdout
    )

    study = {
        "run": "replay",
        "options": {"trace": f"kube-history:{EXAMPLE}"},
        "metrics": ["nodes"],
        "seeds": 2,
    }
    study["vary"] = {"autoscaler": ["karpenter-style", "cluster-autoscaler-style"]}
    (tmp_path / "study.yaml").write_text(json.dumps(study))
    assert "Nodes" in command(f"experiments run {tmp_path}/study.yaml --out {tmp_path}/study").stdout


def test_a_score_in_python_places_the_recorded_pods():
    def packs(task, machines):
        return -machines.left_cpu_share

    def spreads(task, machines):
        return machines.left_cpu_share

    def nodes_in_use(score):
        rows = fm.replay(f"kube-history:{EXAMPLE}", score).metrics.to_pylist()
        return next(row["value"] for row in rows if row["metric"] == "nodes_in_use")

    assert nodes_in_use(packs) < nodes_in_use(spreads) - 2
