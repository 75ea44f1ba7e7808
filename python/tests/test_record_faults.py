"""`fauxmaster kube record` with faulty logins, and with a mock API server that misbehaves."""

import json
import socket
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from support import program, running
from test_record import SECRET, record, types_in


class Handler(BaseHTTPRequestHandler):
    """Serves an empty cluster. Once `is_broken` is set, the watch of pods ends at once."""

    def do_GET(self):
        server = self.server
        is_watch, is_pods = "watch=" in self.path, "/pods" in self.path
        if self.headers["Authorization"] != f"Bearer {SECRET}":
            self.send_error(401)
            return
        self.send_response(200)
        self.end_headers()
        if is_watch:
            (server.is_broken if is_pods else server.is_over).wait()
        else:
            self.wfile.write(b'{"metadata": {"resourceVersion": "1"}}')


class Server(ThreadingHTTPServer):
    request_queue_size = 64


@pytest.fixture
def server():
    with Server(("127.0.0.1", 0), Handler) as server:
        server.is_broken, server.is_over = threading.Event(), threading.Event()
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.is_over.set()
        server.is_broken.set()
        server.shutdown()


def kubeconfig(folder, server, user):
    url = f"http://me:{SECRET}@127.0.0.1:{server.server_port}"
    config = {"current-context": "mock", "clusters": [{"name": "mock", "cluster": {"server": url}}]}
    config["users"] = [{"name": "mock", "user": user}]
    config["contexts"] = [{"name": "mock", "context": {"cluster": "mock", "user": "mock"}}]
    (folder / "config").write_text(json.dumps(config))
    return folder / "config"


def plugin(script, command="/bin/sh"):
    call = {"command": command, "args": ["-c", script], "interactiveMode": "Never", "installHint": "get it"}
    return {"exec": {"apiVersion": "client.authentication.k8s.io/v1", **call}}


@pytest.mark.parametrize(
    ("user", "message"),
    [
        (plugin(f"echo {SECRET}; echo please log in >&2; exit 1"), "please log in"),
        (plugin(f"echo {SECRET}"), "no valid credential"),
        (plugin("", command="no-such-plugin"), "get it"),
        ({"token": [SECRET]}, "config:1:"),
        ({"token": "wrong"}, "HTTP 401"),
    ],
)
def test_a_failed_login_is_explained_without_credentials(server, tmp_path, user, message):
    words = record(kubeconfig(tmp_path, server, user), tmp_path / "out")
    result = subprocess.run(words, env={}, capture_output=True, text=True)
    assert (result.returncode, (tmp_path / "out").exists()) == (2, False)
    assert message in result.stderr and SECRET not in result.stderr


@pytest.mark.parametrize(
    "user", [{"tokenFile": "token"}, plugin(f"echo '{json.dumps({'status': {'token': SECRET}})}'")]
)
def test_logins_and_lists_of_files_work_as_with_kubectl(server, tmp_path, user):
    (tmp_path / "token").write_text(SECRET + "\n")
    environment = {"KUBECONFIG": f"{tmp_path}/missing:{kubeconfig(tmp_path, server, user)}"}
    words = [program("fauxmaster"), "kube", "record", "--for=0s", f"--out={tmp_path}/out"]
    subprocess.run(words, env=environment, check=True)
    assert types_in(tmp_path / "out") == ["RECORDING", "LISTED", "END"]


def test_a_watch_that_fails_without_an_error_is_a_gap(server, tmp_path):
    words = record(kubeconfig(tmp_path, server, {"token": SECRET}), tmp_path / "out")
    with running(*words, env={}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as recorder:
        assert any("watching" in line for line in recorder.stdout)
        server.is_broken.set()
        assert any("lost the watch of pods" in line for line in recorder.stdout)
        recorder.terminate()
        assert "ends in a gap, without a watch of pods" in recorder.stdout.read()
    assert types_in(tmp_path / "out")[-2:] == ["GAP", "END"]


@pytest.fixture
def closed_address() -> Iterator[str]:
    """Hold a port on which nothing listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


def test_a_server_on_loopback_skips_the_environments_proxy(
    server: Server, tmp_path: Path, closed_address: str
) -> None:
    words = record(kubeconfig(tmp_path, server, {"token": SECRET}), tmp_path / "out", "--for=0s")
    subprocess.run(words, env={"HTTPS_PROXY": f"http://{closed_address}"}, check=True)


@pytest.mark.parametrize(
    ("key", "scheme", "message"),
    [
        ("server", "http", "Connection refused"),
        ("proxy-url", "http", "through the proxy http://{address}"),
        ("proxy-url", "ftp", "the proxy `ftp://{address}`"),
    ],
)
def test_an_unreachable_server_or_proxy_ends_the_start(
    server: Server, tmp_path: Path, closed_address: str, key: str, scheme: str, message: str
) -> None:
    path = kubeconfig(tmp_path, server, {"token": SECRET})
    config = json.loads(path.read_text())
    config["clusters"][0]["cluster"][key] = f"{scheme}://me:{SECRET}@{closed_address}"
    path.write_text(json.dumps(config))
    result = subprocess.run(record(path, tmp_path / "out"), env={}, capture_output=True, text=True)
    assert result.returncode == 2
    assert message.format(address=closed_address) in result.stderr and SECRET not in result.stderr
