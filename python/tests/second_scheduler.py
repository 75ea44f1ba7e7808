"""The two containers of deploy/kubernetes/scheduler.yaml, run as processes with their own options and rights.

Only their ports and the paths of their files differ from the manifests.
"""

import base64
import json
import re
import subprocess
from contextlib import contextmanager

from control_plane import free_ports
from support import ROOT, fetch, program, running

NAMESPACE = "/api/v1/namespaces/fauxmaster"


class SecondScheduler:
    """Applies the manifests, and starts their kube-scheduler.

    `profile` replaces its extender, and `strategy` replaces the scoring strategy of its fallback.
    """

    def __init__(self, cluster, profile=None, strategy="MostAllocated"):
        self.cluster, self.log = cluster, cluster.folder / "decisions.jsonl"
        self.address, self.monitor = (f"127.0.0.1:{port}" for port in free_ports(2))
        pod = self.apply()
        self.containers = {container["name"]: container for container in pod["containers"]}

        (secret,) = (volume["secret"]["secretName"] for volume in pod["volumes"] if "secret" in volume)
        cluster.wait(lambda: "token" in cluster.call(f"{NAMESPACE}/secrets/{secret}").get("data", {}))
        data = cluster.call(f"{NAMESPACE}/secrets/{secret}")["data"]
        self.secret = {name: base64.b64decode(value).decode() for name, value in data.items()}
        self.kubeconfig = cluster.config_of("fauxmaster", "extender", self.secret["token"])

        config = cluster.call(f"{NAMESPACE}/configmaps/scheduler")["data"]["config.yaml"]
        config = config.replace("MostAllocated", strategy)
        if profile is not None:
            config = config.split("profiles:")[0] + f"profiles: [{json.dumps(profile)}]\n"
        login = cluster.config_of("fauxmaster", pod["serviceAccountName"])
        config += f"clientConnection: {{kubeconfig: {login}}}\n"
        (cluster.folder / "config.yaml").write_text(config.replace("127.0.0.1:7180", self.address))
        container = self.containers["kube-scheduler"]
        line = " ".join(container["command"] + container["args"])
        cluster.start(line.replace("/etc/kube-scheduler/", ""), name="second")
        cluster.wait(lambda: "scheduler" in cluster.kubectl("get leases -n fauxmaster"))

    def apply(self):
        """Return the spec of the scheduler's pod, once Kubernetes has admitted it as `restricted`."""
        cluster = self.cluster
        cluster.kubectl("create namespace fauxmaster")
        cluster.kubectl("label namespace fauxmaster pod-security.kubernetes.io/enforce=restricted")
        cluster.kubectl(f"apply -f {ROOT}/deploy/kubernetes")
        cluster.wait(cluster.pods)
        (pod,) = cluster.pods()
        cluster.kubectl("scale -n fauxmaster deployment scheduler --replicas=0")
        cluster.settle(0)
        return pod["spec"]

    @contextmanager
    def extender(self, *options, command=None):
        """Run the extender. Any options replace the manifest's policy."""
        own = [word.replace("0.0.0.0:7181", self.monitor) for word in self.containers["extender"]["args"]]
        words = [word for word in own if not (options and word.startswith("--policy"))]
        words += [
            *options,
            f"--listen={self.address}",
            f"--kubeconfig={self.kubeconfig}",
            f"--log={self.log}",
        ]
        self.log.unlink(missing_ok=True)
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with running(command or program("fauxmaster"), *words, env={}, **output) as process:
            self.cluster.wait(lambda: self.health() == 200 or process.poll() is not None)
            assert process.poll() is None, process.stderr.read()
            yield process

    def health(self):
        return fetch(f"http://{self.monitor}/healthz")[0]

    def counts(self):
        """Return the number of decisions with each outcome that has occurred."""
        found = re.findall(r'outcome="(\w+)"\} ([1-9]\d*)', fetch(f"http://{self.monitor}/metrics")[1])
        return {outcome: int(count) for outcome, count in found}

    def decisions(self, count):
        self.cluster.wait(lambda: self.log.read_text().count("\n") >= count)
        return [json.loads(line) for line in self.log.read_text().splitlines()[:count]]
