"""`fauxmaster kube record` and `kube serve` with a mock API server that is busy, and with a slow login."""

import json
import signal
import subprocess
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest
from support import program, running, until
from test_record import text_of, types_in
from test_record_faults import kubeconfig, plugin

KINDS = [
    "nodes",
    "pods",
    "namespaces",
    "services",
    "persistentvolumes",
    "persistentvolumeclaims",
    "poddisruptionbudgets",
]


@dataclass
class Answer:
    code: int = 200
    body: object = None
    retry_after: str | None = None
    # The server says nothing until the test is over.
    stalls: bool = False


@dataclass
class Request:
    query: dict[str, list[str]]
    time: float = field(default_factory=time.monotonic)


def status(code: int, seconds: int) -> dict[str, object]:
    return {"kind": "Status", "code": code, "message": "later", "details": {"retryAfterSeconds": seconds}}


def added(name: str) -> dict[str, object]:
    return {"type": "ADDED", "object": {"metadata": {"name": name, "resourceVersion": "2"}}}


THROTTLED = Answer(429, "slow down", retry_after="1")
STALLED = Answer(stalls=True)


class Server(ThreadingHTTPServer):
    """Gives the scripted answers for each kind, and then serves an empty cluster."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.script: dict[str, list[Answer]] = defaultdict(list)
        self.requests: dict[str, list[Request]] = defaultdict(list)
        self.watch_ends = {kind: threading.Event() for kind in KINDS}
        self.is_over = threading.Event()
        self.token = "first"

    def renew(self, kind: str, *answers: Answer) -> None:
        """End the watch of a kind, and give these answers to the next requests."""
        self.script[kind] += answers
        ending, self.watch_ends[kind] = self.watch_ends[kind], threading.Event()
        ending.set()

    def wait_for_requests(self, kind: str, request_count: int) -> None:
        until(lambda: len(self.requests[kind]) >= request_count)


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        kind, query = url.path.rpartition("/")[2], parse_qs(url.query)
        script, watch_end = self.server.script[kind], self.server.watch_ends[kind]
        self.server.requests[kind].append(Request(query))
        if self.headers["Authorization"] != f"Bearer {self.server.token}":
            self.give(Answer(401, "who are you?"))
        elif script:
            self.give(script.pop(0))
        elif "watch" in query:
            self.give(Answer())
            watch_end.wait()
        else:
            self.give(Answer(body={"metadata": {"resourceVersion": "1"}}))

    def give(self, answer: Answer) -> None:
        if answer.stalls:
            self.server.is_over.wait()
            return
        self.send_response(answer.code)
        if answer.retry_after:
            self.send_header("Retry-After", answer.retry_after)
        self.end_headers()
        if answer.body is not None:
            self.wfile.write(json.dumps(answer.body).encode() + b"\n")


@pytest.fixture
def server() -> Iterator[Server]:
    with Server() as server:
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.is_over.set()
        for kind in KINDS:
            server.renew(kind)
        server.shutdown()


@contextmanager
def started(
    command: str, server: Server, folder: Path, user: object = None
) -> Iterator[subprocess.Popen[str]]:
    config = kubeconfig(folder, server, user or {"token": server.token})
    options = {"record": ["--out=out"], "serve": ["--policy=best-fit", "--listen=127.0.0.1:0"]}[command]
    words = [program("fauxmaster"), "kube", command, f"--kubeconfig={config}", *options]
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with running(*words, cwd=folder, env={}, **output) as process:
        yield process


def read_until(process: subprocess.Popen[str], phrase: str) -> str:
    text = ""
    for line in process.stdout or []:
        text += line
        if phrase in line:
            return text
    raise AssertionError(text)


def stop(process: subprocess.Popen[str]) -> str:
    """Press Ctrl-C, and return the rest of the output."""
    process.send_signal(signal.SIGINT)
    return "".join(process.stdout or [])


def pauses(requests: list[Request]) -> list[float]:
    return [later.time - earlier.time for earlier, later in pairwise(requests)]


@pytest.mark.parametrize("command", ["record", "serve"])
def test_a_throttled_start_waits_as_told_and_says_so_once(
    server: Server, tmp_path: Path, command: str
) -> None:
    forms = [
        THROTTLED,
        Answer(503, retry_after="1"),
        Answer(429, status(429, 1)),
        Answer(503, status(503, 1)),
    ]
    # This is more often than a server error is retried.
    server.script["pods"] = [*forms, THROTTLED, THROTTLED]
    server.script["nodes"] = [Answer(429, {"gateway": "names no time"})]
    with started(command, server, tmp_path) as process:
        assert read_until(process, "watching").count("the API server is busy") == 1
    assert min(pauses(server.requests["pods"][:7])) >= 1


@pytest.mark.parametrize(("command", "exit_code"), [("record", 2), ("serve", 0)])
def test_ctrl_c_ends_a_throttled_start(server: Server, tmp_path: Path, command: str, exit_code: int) -> None:
    server.script["pods"] = [Answer(429, retry_after="3600")]
    with started(command, server, tmp_path) as process:
        read_until(process, "the API server is busy")
        stop(process)
        assert process.wait() == exit_code
    assert (len(server.requests["pods"]), (tmp_path / "out").exists()) == (1, False)


def test_a_throttled_list_goes_on_with_its_next_page(server: Server, tmp_path: Path) -> None:
    first_page = {"metadata": {"continue": "second"}, "items": [{"metadata": {"name": "web"}}]}
    server.script["pods"] = [Answer(body=first_page), THROTTLED]
    with started("record", server, tmp_path) as recorder:
        read_until(recorder, "watching 0 nodes and 1 pod")
    tokens = [request.query.get("continue") for request in server.requests["pods"][:3]]
    assert tokens == [None, ["second"], ["second"]]


@pytest.mark.parametrize("command", ["record", "serve"])
def test_a_throttled_renewal_is_lost_only_if_pods_would_be_too_late(
    server: Server, tmp_path: Path, command: str
) -> None:
    with started(command, server, tmp_path) as process:
        read_until(process, "watching")
        server.renew("services", Answer(429, retry_after="60"))
        server.wait_for_requests("services", 3)
        in_stream = Answer(body={"type": "ERROR", "object": status(429, 1)})
        server.renew("nodes", THROTTLED, in_stream, THROTTLED)
        server.wait_for_requests("nodes", 6)

        server.renew("pods", Answer(429, retry_after="60"))
        assert "lost the watch of pods" in read_until(process, "lost the watch")
    renewals = server.requests["nodes"][2:]
    assert min(pauses(renewals)) >= 1
    assert all(request.query["resourceVersion"] == ["1"] for request in renewals)


def test_an_unanswered_renewal_is_a_gap_for_pods_but_not_for_other_kinds(
    server: Server, tmp_path: Path
) -> None:
    with started("record", server, tmp_path) as recorder:
        read_until(recorder, "watching")
        for kind in [*KINDS[2:], "pods"]:
            server.renew(kind, STALLED)
            server.wait_for_requests(kind, 3)
        assert "lost the watch of pods" in read_until(recorder, "a gap begins")
        assert "ends in a gap, without a watch of pods\n" in stop(recorder)
    assert types_in(tmp_path / "out")[-2:] == ["GAP", "END"]


def test_an_expired_watch_of_any_kind_is_a_gap(server: Server, tmp_path: Path) -> None:
    with started("record", server, tmp_path) as recorder:
        read_until(recorder, "watching")
        server.renew("services", THROTTLED, Answer(body={"type": "ERROR", "object": {"code": 410}}))
        assert "lost the watch of services" in read_until(recorder, "watching")
        stop(recorder)
    assert types_in(tmp_path / "out")[-3:] == ["GAP", "RESUMED", "END"]


@pytest.mark.parametrize("has_expiry", [True, False])
def test_a_slow_login_plugin_is_no_gap(server: Server, tmp_path: Path, has_expiry: bool) -> None:
    def issue(token: str, expiry: str) -> None:
        credential = {"token": token} | ({"expirationTimestamp": expiry} if has_expiry else {})
        (tmp_path / "credential").write_text(json.dumps({"status": credential}))
        server.token = token

    issue("first", "2000-01-01T00:00:00Z")
    user = plugin("if [ -e is-slow ]; then /bin/rm is-slow; /bin/sleep 2.5; fi; /bin/cat credential")
    with started("record", server, tmp_path, user) as recorder:
        read_until(recorder, "watching")
        issue("second", "2999-01-01T00:00:00Z")
        (tmp_path / "is-slow").touch()
        for kind in KINDS:
            server.renew(kind, Answer(body=added(kind)))
        until(lambda: text_of(tmp_path / "out").count("ADDED") == len(KINDS))
        assert "with 0 gaps" in stop(recorder)
    assert not (tmp_path / "is-slow").exists()


def test_a_login_that_stays_refused_is_a_gap(server: Server, tmp_path: Path) -> None:
    with started("record", server, tmp_path) as recorder:
        read_until(recorder, "watching")
        server.token = "another"
        server.renew("services")
        assert "HTTP 401" in read_until(recorder, "lost the watch of services")
