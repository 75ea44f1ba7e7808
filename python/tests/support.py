"""A local cell and a browser for tests."""

import http.client
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

# Tests run in several processes, and those with one mark take turns. Two local cells at once could choose the
# same ports for themselves and their tasks, and so could two control planes.
with_local_cell = pytest.mark.xdist_group("local-cells")
with_control_plane = pytest.mark.xdist_group("control-planes")


def program(name):
    """Find a program of the test build."""
    path = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug" / name
    return path if path.exists() else pytest.skip("needs the programs that `make test-all` builds")


def command(line, status=0):
    """Run a command that the Python package installs, and check its exit status."""
    name, *words = shlex.split(line)
    done = subprocess.run([Path(sys.executable).with_name(name), *words], capture_output=True, text=True)
    assert done.returncode == status, done.stdout + done.stderr
    return done


def installed(name):
    return shutil.which(name) or pytest.skip(f"needs {name}")


def until(find):
    deadline = time.monotonic() + 60
    while not (found := find()):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    return found


def free_port():
    """Return a first port for a local cell, below those that the kernel hands out."""
    offsets = [first + number for first in (0, 10, 53, 100, 120, 200) for number in range(3)]
    for port in range(17_000, 19_000, 7):
        with ExitStack() as sockets, suppress(OSError):
            for offset in offsets:
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", port + offset))
            return port
    raise OSError("no port is free")


@contextmanager
def running(*words, **options):
    with subprocess.Popen(list(map(str, words)), **options) as process:
        try:
            yield process
        finally:
            process.kill()


def fetch(url, token=None, context=None, method=None, **headers):
    """Return the status, the body and the headers of an answer; status 0 if there is none."""
    headers |= {"Authorization": f"Bearer {token}"} if token else {}
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    )
    try:
        answer = opener.open(urllib.request.Request(url, headers=headers, method=method), timeout=60)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error), {}
    with answer:
        return answer.status, answer.read().decode(), answer.headers


class LocalCell:
    """A cell of `borgcfg dev up`, with two machines of one core. Calling it runs `borgcfg`."""

    def __init__(self, folder, *options):
        self.folder, self.port = folder, free_port()
        self.environment = {**os.environ, "XDG_STATE_HOME": str(folder), "XDG_CONFIG_HOME": str(folder)}
        self.environment.pop("BORGCFG_CELL", None)
        self.options = ["--borglets=2", "--cpu=1", "--ram=1GiB", "--sample-ms=200", *options]

    def __enter__(self):
        self.said = self("dev", "up", f"--port={self.port}", f"--prefix=py{self.port}", *self.options)
        # On a busy host a healthy borglet can miss the default timeout, and its tasks would be restarted.
        self("settings", "silent_after_ms=86400000")
        return self

    def __exit__(self, *_):
        self("dev", "down")

    def __call__(self, *words, input=None):
        words = [program("borgcfg"), *map(str, words)]
        return subprocess.run(
            words, input=input, stdout=subprocess.PIPE, text=True, check=True, env=self.environment
        ).stdout

    def json(self, *words):
        return json.loads(self(*words, "--json"))

    @property
    def state(self):
        return self.folder / "cell-manager/dev"

    def described(self):
        return json.loads((self.state / "dev.json").read_text())

    def kill(self, name):
        (pid,) = (it["pid"] for it in self.described()["processes"] if it["name"] == name)
        os.kill(pid, signal.SIGKILL)

    def leader(self):
        return self.json("status")["cell"]["planning"]["replica"]

    def submit(self, name, script="exec sleep 1000", user="ann", run=None, **job):
        job = {"name": name, "priority": 50, "limit": {"cpu": "50m", "ram": "64MiB"}, **job}
        job["run"] = {"command": ["sh", "-c", script], "grace_seconds": 1, **(run or {})}
        self("submit", "-", "--user", user, input=json.dumps(job))

    def wait(self, job, phase, count=1):
        until(lambda: self.json("status", job)["job"]["counts"][phase] == count)

    def link(self, user, *options):
        return self.json("web", "--user", user, *options)["url"]

    def token(self, user):
        origin, code = self.link(user).split("/#code=")
        return fetch(f"{origin}/login", code, method="POST")[1]


@contextmanager
def chromium():
    api = pytest.importorskip("playwright.sync_api")
    api.expect.set_options(timeout=60_000)
    path = installed("chromium")
    with api.sync_playwright() as driver, driver.chromium.launch(executable_path=path) as browser:
        yield browser


def watched(page, is_own):
    """Return a list that gets the page's console messages, errors, dialogs, and requests to others."""
    problems = []
    page.on("console", lambda it: problems.append(it.text))
    page.on("pageerror", lambda it: problems.append(it))
    page.on("dialog", lambda it: problems.append(it.message))
    page.on("request", lambda it: is_own(it.url) or problems.append(it.url))
    return problems
