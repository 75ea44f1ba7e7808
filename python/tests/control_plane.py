"""A real Kubernetes control plane on loopback, with nodes that exist only as objects.

`scripts/setup.sh test` installs the programs. They get an empty environment and their own kubeconfig, so they
never see the user's clusters.
"""

import json
import os
import random
import secrets
import shutil
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from support import fetch, installed, running

PROGRAMS = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "cell-manager/kubernetes-1.34"
# Without the controller of the nodes' life cycle, nodes need no heartbeats.
CONTROLLERS = "deployment,replicaset,statefulset,daemonset,job,disruption,serviceaccount-token"
DUMPED_KINDS = "nodes,pods,deployments,replicasets,statefulsets,daemonsets,jobs,pdb,pv,pvc,csinodes"
# As on GKE, a pod of a system priority class needs a quota in its namespace.
ADMISSION = """
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: ResourceQuota
    configuration:
      apiVersion: apiserver.config.k8s.io/v1
      kind: ResourceQuotaConfiguration
      limitedResources:
        - resource: pods
          matchScopes:
            - scopeName: PriorityClass
              operator: In
              values: [system-cluster-critical, system-node-critical]
"""


def free_ports(count):
    """Return ports below those of local cells, and below those that the kernel gives to any other test."""
    ports = []
    for port in random.sample(range(11_000, 15_000), 200):
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.append(port)
        if len(ports) == count:
            return ports
    raise OSError("no port is free")


def condition(pod, name):
    return next((found for found in pod["status"].get("conditions", []) if found["type"] == name), {})


class ControlPlane:
    """etcd, kube-apiserver, kube-scheduler and kube-controller-manager, which end with the `with` block."""

    def __init__(self, folder):
        if not (PROGRAMS / "kubectl").exists():
            can_install = shutil.which("micromamba")
            pytest.skip("needs Kubernetes: run scripts/setup.sh test" if can_install else "needs micromamba")
        self.folder, self.token = folder, secrets.token_hex(16)
        self.environment = {"PATH": str(PROGRAMS), "HOME": str(folder), "KUBECONFIG": str(folder / "config")}
        self.processes, self.command_lines = {}, {}

    def __enter__(self):
        with ExitStack() as self.cleanup:
            client_port, peer_port, api_port = free_ports(3)
            self.url = f"https://127.0.0.1:{api_port}"
            self.write_credentials()
            (self.folder / "admission.yaml").write_text(ADMISSION)
            store, peers = (f"http://127.0.0.1:{port}" for port in (client_port, peer_port))
            self.start(
                "etcd --unsafe-no-fsync",
                f"--listen-client-urls={store} --advertise-client-urls={store} --listen-peer-urls={peers}",
                f"--initial-advertise-peer-urls={peers} --initial-cluster=default={peers}",
            )
            self.start(
                f"kube-apiserver --etcd-servers={store} --bind-address=127.0.0.1 --secure-port={api_port}",
                "--advertise-address=127.0.0.1 --endpoint-reconciler-type=none --anonymous-auth=false",
                "--tls-cert-file=cert --tls-private-key-file=key --token-auth-file=tokens",
                "--service-account-key-file=cert --service-account-signing-key-file=key",
                f"--service-account-issuer={self.url} --authorization-mode=RBAC",
                "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition",
                "--admission-control-config-file=admission.yaml",
            )
            self.wait_for_api_server()
            as_client = "--kubeconfig=config --secure-port=0 --leader-elect=false --kube-api-qps=500"
            self.start("kube-scheduler", as_client)
            self.start(
                "kube-controller-manager",
                as_client,
                f"--controllers={CONTROLLERS}",
                "--service-account-private-key-file=key --root-ca-file=cert",
            )
            self.cleanup = self.cleanup.pop_all()
        return self

    def __exit__(self, *_):
        self.cleanup.close()

    def write_credentials(self):
        request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout key -out cert"
        words = [installed("openssl"), *request.split(), "-addext", "subjectAltName=IP:127.0.0.1"]
        words += ["-addext", "basicConstraints=critical,CA:FALSE"]
        subprocess.run(words, cwd=self.folder, check=True, capture_output=True)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(self.folder / "cert")
        (self.folder / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        config = {
            "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "cert"}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }
        (self.folder / "config").write_text(json.dumps(config))

    def start(self, *lines, name=None):
        program, *options = " ".join(lines).split()
        name = name or program
        self.command_lines[name] = lines
        words = [installed("setpriv"), "--pdeathsig=KILL", PROGRAMS / program, *options]
        with (self.folder / f"{name}.log").open("w") as log:
            process = running(*words, cwd=self.folder, env=self.environment, stdout=log, stderr=log)
            self.processes[name] = self.cleanup.enter_context(process)

    def wait_for_api_server(self):
        urls = [f"{self.url}/readyz", f"{self.url}/api/v1/namespaces/default"]
        self.wait(lambda: all(fetch(url, self.token, self.tls)[0] == 200 for url in urls))

    def restart_api_server(self):
        """Kill the API server. The new one has forgotten all changes so far, so older watches expire."""
        self.processes["kube-apiserver"].kill()
        self.processes["kube-apiserver"].wait()
        self.start(*self.command_lines["kube-apiserver"])
        self.wait_for_api_server()

    def config_of(self, namespace, account, token=None):
        """Write a kubeconfig with the rights of a service account, and return its path."""
        config = json.loads((self.folder / "config").read_text())
        token = token or self.kubectl(f"create token -n {namespace} {account}").strip()
        config["users"][0]["user"]["token"] = token
        path = self.folder / f"config-{account}"
        path.write_text(json.dumps(config))
        return path

    def wait(self, is_done):
        deadline = time.monotonic() + 300
        while not is_done():
            for name, process in self.processes.items():
                assert process.poll() is None, (self.folder / f"{name}.log").read_text()[-2000:]
            assert time.monotonic() < deadline
            time.sleep(0.1)

    def call(self, path, method="GET", patch=None):
        headers = {"Authorization": f"Bearer {self.token}"}
        headers |= {"Content-Type": "application/strategic-merge-patch+json"} if patch else {}
        body = patch and json.dumps(patch).encode()
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls)
        )
        with opener.open(
            urllib.request.Request(self.url + path, body, headers, method=method), timeout=60
        ) as answer:
            return json.load(answer)

    def kubectl(self, line, input=None):
        words = [PROGRAMS / "kubectl", *line.split()]
        done = subprocess.run(words, input=input, env=self.environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def create(self, objects):
        listed = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.kubectl("create --validate=false -f -", json.dumps(listed))

    def dump(self):
        path = self.folder / "dump.yaml"
        path.write_text(self.kubectl(f"get {DUMPED_KINDS} -A -o yaml"))
        return path

    def pods(self):
        return self.call("/api/v1/pods")["items"]

    def act_as_kubelets(self, pods):
        """Start the bound pods, and end the deleted ones. Return whether there were any."""
        has_acted = False
        for pod in pods:
            path = "/api/v1/namespaces/{namespace}/pods/{name}".format(**pod["metadata"])
            # The pod may have gone since it was listed.
            with suppress(urllib.error.HTTPError):
                if "deletionTimestamp" in pod["metadata"]:
                    has_acted = True
                    self.call(f"{path}?gracePeriodSeconds=0", "DELETE")
                elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
                    has_acted = True
                    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
                    self.call(f"{path}/status", "PATCH", {"status": status})
        return has_acted

    def settle(self, pod_count, may_be_pending=False):
        """Wait until so many pods run, or were found unschedulable. Return the names of the latter."""

        def is_decided(pod):
            is_refused = condition(pod, "PodScheduled").get("reason") == "Unschedulable"
            return "nodeName" in pod["spec"] or (may_be_pending and is_refused)

        def is_settled():
            pods = self.pods()
            return not self.act_as_kubelets(pods) and len(pods) == pod_count and all(map(is_decided, pods))

        self.wait(is_settled)
        return [pod["metadata"]["name"] for pod in self.pods() if "nodeName" not in pod["spec"]]

    def carry_out(self, commands, status=0, watch=lambda pods: None):
        """Run shell commands as a user would paste them, while the nodes do their part."""

        def is_over():
            pods = self.pods()
            watch(pods)
            return not self.act_as_kubelets(pods) and shell.poll() is not None

        environment = self.environment | {"PATH": f"{PROGRAMS}:{os.defpath}"}
        with running("/bin/sh", "-ec", "\n".join(commands), env=environment) as shell:
            self.wait(is_over)
            assert shell.returncode == status
