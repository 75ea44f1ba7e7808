"""A temporary stand-in for a fresh clone, in which the commands of one page run."""

import importlib
import os
import pty
import random
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import termios
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from manual.markup import ExampleError

ROOT = Path(__file__).parents[2]
# The parts of the repository that an example may read.
INPUTS = [
    "examples",
    "python/examples",
    "cases/kubernetes",
    "docs/scorecard",
    "experiments/*.yaml",
    "experiments/papers",
    "deploy",
]
DEFAULT_PORT = 7100
# The ports that `borgcfg dev up` uses, counted from its `--port`.
PORT_OFFSETS = [first + number for first in (0, 10, 53, 100, 120, 200) for number in range(5)]
TERMINAL_ROWS = 50
TERMINAL_COLUMNS = 120
# This only ends a command that hangs.
DEADLINE_SECONDS = 900


@dataclass
class Outcome:
    """What a command printed to the terminal, and its exit status."""

    output: str
    status: int

    def as_error(self, command: str) -> ExampleError:
        """Return the error for a command that should have ended otherwise."""
        return ExampleError(f"`{command}` exited with status {self.status}:\n{self.output}")


def free_port() -> int:
    """Return a first port for a local cell. It has four digits, so that tables keep their width."""
    for port in random.sample(range(8_100, 9_700), 200):
        with ExitStack() as sockets, suppress(OSError):
            for offset in PORT_OFFSETS:
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", port + offset))
            return port
    raise OSError("no port is free")


@contextmanager
def machine_prefix() -> Iterator[str]:
    """Reserve a prefix for the names of a cell's machines, which also name their cgroups.

    It differs from the `m` of the user's own cell, and is as long, so that tables keep their width.
    """
    with socket.socket(socket.AF_UNIX) as reservation:
        for letter in "qjz":
            try:
                reservation.bind(f"\0cell-manager-manual-{letter}")
            except OSError:
                continue
            yield letter
            return
    raise ExampleError("three other pages are running a live cell; try again when they have ended")


def read_terminal(terminal: int) -> str:
    """Read until all programs have closed the terminal, and return the text that stays on the screen."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    received = b""
    while select.select([terminal], [], [], max(0, deadline - time.monotonic()))[0]:
        try:
            chunk = os.read(terminal, 65_536)
        except OSError:  # Linux reports the end of a terminal as an error.
            chunk = b""
        if not chunk:
            text = re.sub(r"\x1b\[[\d;?]*[A-Za-z]", "", received.decode())
            lines = [line.rstrip("\r").rpartition("\r")[2].rstrip() for line in text.split("\n")]
            text = "\n".join(lines).rstrip("\n")
            return f"{text}\n" if text else ""
        received += chunk
    raise ExampleError(f"the command did not end within {DEADLINE_SECONDS} s")


class Clone:
    """A folder with copies of the example files, and an environment without the user's settings."""

    def __init__(self, work: Path, programs: Path, cache: Path) -> None:
        """Create the clone in the empty folder `work`. Clones can share the trace cache `cache`."""
        self.home = work
        self.folder = work / "cell-manager"
        for source in (path for pattern in INPUTS for path in ROOT.glob(pattern)):
            copy = self.folder / source.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                shutil.copytree(source, copy, ignore=shutil.ignore_patterns("target", "__pycache__"))
            else:
                shutil.copy(source, copy)
        # Text of this run, with what a reader's run has in its place.
        self.usual_names = {str(work): "~"}
        self.times_before = self.file_times()
        self.environment = {
            "PATH": os.pathsep.join([str(programs), os.path.dirname(sys.executable), os.environ["PATH"]]),
            "HOME": str(work),
            "USER": "ann",
            "LANG": "C.UTF-8",
            "TZ": "UTC",
            "TERM": "dumb",
            "NO_COLOR": "1",
            "FAUXMASTER_CACHE": str(cache),
            "PYTHONDONTWRITEBYTECODE": "1",
        }

    def file_times(self) -> dict[Path, int]:
        """Return when each file of the clone was last written."""
        files = (path for path in self.folder.rglob("*") if path.is_file())
        return {path.relative_to(self.folder): path.stat().st_mtime_ns for path in files}

    def written(self) -> set[Path]:
        """Return the files that the commands have created, changed or removed."""
        return {path for path, _ in self.file_times().items() ^ self.times_before.items()}

    def run(self, command: str) -> Outcome:
        """Run a shell command on a terminal, because programs print something else into a pipe."""
        if ".py:" in command:
            # From here on, the page needs the commands that the Python package installs.
            self.environment["PATH"] = os.path.dirname(sys.executable) + os.pathsep + self.environment["PATH"]
        terminal, device = pty.openpty()
        termios.tcsetwinsize(device, (TERMINAL_ROWS, TERMINAL_COLUMNS))
        with subprocess.Popen(
            ["bash", "-o", "pipefail", "-c", command],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=device,
            stderr=device,
            start_new_session=True,
        ) as process:
            os.close(device)
            try:
                output = read_terminal(terminal)
            except BaseException:
                os.killpg(process.pid, signal.SIGKILL)
                raise
            finally:
                os.close(terminal)
        # `head` may close its pipe before the program in front of it has finished.
        status = 0 if process.returncode == 128 + signal.SIGPIPE else process.returncode
        return Outcome(output, status)

    def with_usual_names(self, output: str) -> str:
        """Replace the temporary folder and the free ports by those that a reader would see."""
        for name, usual in self.usual_names.items():
            output = output.replace(name, usual)
        return output

    def output_of(self, command: str) -> str:
        """Run a command that must succeed."""
        outcome = self.run(command)
        if outcome.status != 0:
            raise outcome.as_error(command)
        return outcome.output

    def repeat_until_success(self, command: str) -> None:
        """Wait for a state of the live cell that a reader, who types slowly, would find."""
        deadline = time.monotonic() + 120
        while (outcome := self.run(command)).status != 0:
            if time.monotonic() > deadline:
                raise ExampleError(f"`{command}` never succeeded:\n{outcome.output}")
            time.sleep(0.1)

    @contextmanager
    def live_cell(self, prefix: str) -> Iterator[None]:
        """Run a cell like that of `make cell`, but on free ports and with the same machines on any host."""
        port = free_port()
        for offset in PORT_OFFSETS:
            self.usual_names[f"127.0.0.1:{port + offset}"] = f"127.0.0.1:{DEFAULT_PORT + offset}"
        self.usual_names |= {f"{prefix}-{number}": f"m-{number}" for number in range(4)}
        try:
            self.output_of(f"borgcfg dev up --web --cpu=2 --ram=4GiB --port={port} --prefix={prefix}")
            # On a busy host a healthy borglet can miss the default timeout.
            self.output_of("borgcfg settings policy=least-loss silent_after_ms=86400000")
            yield
        finally:
            self.run("borgcfg dev down")

    def screenshot(self, address: str) -> bytes:
        """Return a PNG of a page. `address` is a shell word that expands to a file of the clone or a URL."""
        url = self.output_of(f'echo "{address}"').strip()
        if not url.startswith("http"):
            url = f"{self.folder.as_uri()}/{url}"
        playwright = importlib.import_module("playwright.sync_api")
        with playwright.sync_playwright() as driver:
            browser = driver.chromium.launch(executable_path=shutil.which("chromium"))
            page = browser.new_page(viewport={"width": 1200, "height": 900})
            page.goto(url)
            page.wait_for_selector("table:visible, canvas:visible, svg:visible")
            return bytes(page.screenshot())
