"""A small cell for the tests."""

import importlib
import json
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from project import Project

import fauxmaster as fm

MakeCell = Callable[[list[dict[str, Any]], list[dict[str, Any]]], fm.Cell]


@pytest.fixture
def make_cell(tmp_path: Path) -> MakeCell:
    """Return a function that makes a cell of machines and jobs."""

    def make(machines: list[dict[str, Any]], jobs: list[dict[str, Any]]) -> fm.Cell:
        of_all = {"user": "ann", "priority": 200}
        text = json.dumps({"version": 1, "machines": machines, "jobs": [of_all | job for job in jobs]})
        folder = tmp_path / "cell"
        folder.mkdir()
        (folder / "cell.json").write_text(text)
        return fm.load(f"cell:{folder}")

    return make


@pytest.fixture
def cell(make_cell: MakeCell) -> fm.Cell:
    """Return a cell with a small, a large and a middling machine, and two jobs."""
    machines = [
        {"name": "small", "cpu": 2, "ram": "4GiB", "rack": "a"},
        {"name": "large", "cpu": 8, "ram": "16GiB", "rack": "b"},
        {"name": "middling", "cpu": 4, "ram": "8GiB", "rack": "a"},
    ]
    jobs = [
        {"name": "web", "count": 3, "limit": {"cpu": 1, "ram": "2GiB"}},
        {"name": "batch", "user": "bob", "priority": 100, "count": 2, "limit": {"cpu": 2, "ram": "1GiB"}},
    ]
    return make_cell(machines, jobs)


@pytest.fixture
def example(monkeypatch):
    """Return a function that imports an example, from the root of the repository."""
    root = Path(__file__).parents[2]
    monkeypatch.chdir(root)
    monkeypatch.syspath_prepend(root / "python" / "examples")
    return importlib.import_module


@pytest.fixture
def shared():
    folder = Path(__file__).parents[3] / "shared"
    if not folder.is_dir():
        pytest.skip("needs data in ../shared, which is not part of the repository")
    return folder


@pytest.fixture
def script(monkeypatch):
    """Return a function that imports a module of `scripts`."""
    monkeypatch.syspath_prepend(Path(__file__).parents[2] / "scripts")
    return importlib.import_module


@pytest.fixture
def project(tmp_path, monkeypatch):
    """Return a user's folder, which is the working directory and on the module search path."""
    project = Project(tmp_path / "project")
    monkeypatch.chdir(project.folder)
    monkeypatch.syspath_prepend(project.folder)
    # Python would take the cached bytecode of a file that is edited within the same second.
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    yield project
    project.forget_modules()


@pytest.fixture(autouse=True, scope="session")
def own_cache(tmp_path_factory):
    """Keep the data frames of studies, which are never evicted, out of the developer's cache."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("FAUXMASTER_CACHE", str(tmp_path_factory.mktemp("cache")))
        yield


@pytest.fixture(autouse=True)
def ctrl_c_interrupts():
    """Give each test Python's handler of Ctrl-C. A background job ignores it, and libraries replace it."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
