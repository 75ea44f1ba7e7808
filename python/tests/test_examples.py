"""Every hook has an example, and the notebook and the study of reclamation run.

`scripts/examples.py` runs the manual's scripts.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

import fauxmaster as fm
from fauxmaster._hooks import _PARAMETERS

PYTHON = Path(__file__).parents[1]


@pytest.mark.parametrize("hook", _PARAMETERS)
def test_a_hook_has_an_example_in_which_it_changes_the_result(hook: str) -> None:
    script = f"python/examples/hooks/{hook}.py"
    assert f"    def {hook}(self, {_PARAMETERS[hook]}):" in (PYTHON.parent / script).read_text("utf-8")

    page = (PYTHON.parent / "docs/reference/hooks.md").read_text("utf-8")
    section = page.partition(f"\n## `{hook}`\n")[2].partition("\n## ")[0]
    assert f"<!-- file: {script} -->" in section

    # Each line of the output is a policy's name, followed by its result.
    output = section.partition(f"$ python {script}\n")[2].partition("```")[0]
    without_hook, with_hook = re.findall(r"(?m)^\S+ (.+)$", output)
    assert with_hook != without_hook


def test_a_small_version_of_the_study_of_reclamation_shows_the_savings(tmp_path: Path) -> None:
    text = (PYTHON.parent / "examples/reclamation.yaml").read_text("utf-8")
    for full, small in {"part:250:": "part:20:", "until: 3h": "until: 1h", "seeds: 5": "seeds: 1"}.items():
        assert full in text
        text = text.replace(full, small)
    (tmp_path / "study.yaml").write_text(text)

    study = fm.study(tmp_path / "study.yaml", out=tmp_path / "out")
    assert not study.failures
    machines = {
        row["system"]: row["value"]
        for row in study.results.to_pylist()
        if row["metric"] == "machines" and row["fewest-machines"] == "2%"
    }
    assert machines["Borg with reclamation"] < machines["Borg by limits"]
    assert machines["Kubernetes with Burstable CPU"] < machines["Kubernetes with Guaranteed pods"]


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("carbon", "Carbon, kg CO₂"),
        ("fair", "fair: 295 of 303 users got all"),
        ("search", "tuned: the weight 1.0 is"),
    ],
)
def test_an_example_that_no_page_runs_prints_its_result(name: str, expected: str, tmp_path: Path) -> None:
    command = [sys.executable, PYTHON / f"examples/{name}.py"]
    assert expected in subprocess.check_output(command, cwd=tmp_path, text=True)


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
