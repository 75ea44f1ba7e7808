"""`fm.verify`, and what a folder stores of a function for it."""

import hashlib
import json
import random
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import fauxmaster as fm

WEIGHTS = np.array([1.0, 0.5])


def left(free: Any, asked: float) -> Any:
    return free - asked


@fm.by_class
def weighted(task: fm.Task, machines: fm.Machines) -> Any:
    return -WEIGHTS @ np.array([left(machines.free_cpu, task.cpu), left(machines.free_ram, task.ram)])


def compacted(cell: fm.Cell, policy: fm.PolicyLike, out: Path) -> fm.Study:
    vary = {"policy": ["borg-hybrid", policy]}
    return fm.study(run="compact", options={"trace": cell, "trials": 1}, vary=vary, seeds=2, out=out)


def test_a_function_has_a_row_and_is_verified(cell: fm.Cell, tmp_path: Path) -> None:
    out = tmp_path / "report"
    assert "weighted" in compacted(cell, weighted, out).summary()
    own = json.loads((out / "plan.json").read_text("utf-8"))["own_policies"]
    assert own["packages"]["numpy"] == np.__version__
    assert own["policies"]["weighted"]["asked"] == "class"
    assert "def left" in own["policies"]["weighted"]["source"]
    assert "weighted" not in fm.policies()
    verification = fm.verify(out)
    assert verification.is_same, str(verification)
    (out / "results.csv").write_text("")
    assert not fm.verify(out)


def test_a_value_that_cannot_be_stored_is_named(cell: fm.Cell, tmp_path: Path) -> None:
    chance = random.Random(1)

    def fickle(task: fm.Task, machines: fm.Machines) -> Any:
        return [chance.random() for _ in range(len(machines))]

    with pytest.warns(UserWarning, match="fickle uses chance"):
        compacted(cell, fickle, tmp_path / "report")
    with pytest.raises(ValueError, match="chance"):
        fm.verify(tmp_path / "report")


def test_a_row_needs_a_name_of_its_own(cell: fm.Cell, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="needs a name"):
        compacted(cell, lambda task, machines: machines.cpu, tmp_path / "report")


def test_a_report_that_is_no_study_is_checked_against_its_manifest(tmp_path: Path) -> None:
    results = b"policy,machines\nbest-fit,3\n"
    output = {"name": "results.csv", "bytes": len(results), "sha256": hashlib.sha256(results).hexdigest()}
    manifest = {"schema_version": 1, "commit": "bf1e54f", "outputs": [output | {"deterministic": True}]}
    (tmp_path / "manifest.json").write_text(json.dumps(manifest))
    (tmp_path / "results.csv").write_bytes(results)
    verification = fm.verify(tmp_path)
    assert verification.is_same and list(verification.files) == ["results.csv"]
    with pytest.raises(ValueError, match="sample needs the folder of a study"):
        fm.verify(tmp_path, sample=1)

    (tmp_path / "results.csv").write_bytes(results.replace(b"3", b"2"))
    assert not fm.verify(tmp_path)
