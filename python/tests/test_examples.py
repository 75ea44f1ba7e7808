"""The examples run, and print what the documentation says."""

import subprocess
import sys
from pathlib import Path

import pytest

PYTHON = Path(__file__).parents[1]
PAGE = PYTHON.parent / "docs" / "own-scheduler.md"


@pytest.mark.parametrize("name", ["balanced", "fair", "ilp"])
def test_an_example_prints_what_the_page_says(name: str) -> None:
    pytest.importorskip("scipy")
    script = PYTHON / "examples" / f"{name}.py"
    run = subprocess.run([sys.executable, script], capture_output=True, text=True, check=True, timeout=120)
    printed = run.stdout.splitlines()
    page = PAGE.read_text(encoding="utf-8").splitlines()
    assert printed and [line for line in printed if line not in page] == []


def test_the_search_prints_what_the_page_of_the_benchmark_says() -> None:
    script = PYTHON / "examples" / "search.py"
    run = subprocess.run([sys.executable, script], capture_output=True, text=True, check=True, timeout=600)
    assert run.stdout.count("\n") == 2 and run.stdout in (PAGE.parent / "benchmark.md").read_text("utf-8")
    assert len(script.read_text("utf-8").splitlines()) <= 60


def test_the_notebook_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    nbformat = pytest.importorskip("nbformat")
    nbclient = pytest.importorskip("nbclient")
    pytest.importorskip("ipykernel")
    pytest.importorskip("matplotlib")
    path = PYTHON / "examples" / "first-policy.ipynb"
    notebook = nbformat.read(path, as_version=4)
    assert all(not cell.get("outputs") for cell in notebook.cells), "the notebook is stored without outputs"
    # Settings and caches of Jupyter and matplotlib stay out of the user's own folders.
    for name in [
        "IPYTHONDIR",
        "JUPYTER_CONFIG_DIR",
        "JUPYTER_DATA_DIR",
        "JUPYTER_RUNTIME_DIR",
        "MPLCONFIGDIR",
    ]:
        monkeypatch.setenv(name, str(tmp_path / name.lower()))
    nbclient.NotebookClient(notebook, timeout=120, resources={"metadata": {"path": tmp_path}}).execute()
    difference = notebook.cells[-1]["outputs"][-1]["data"]["text/plain"]
    assert difference.startswith("array(["), difference
