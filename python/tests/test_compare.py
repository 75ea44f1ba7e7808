"""Reports with functions in them."""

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


def test_a_function_has_a_row_and_is_verified(cell: fm.Cell, tmp_path: Path) -> None:
    out = tmp_path / "report"
    comparison = fm.compare(cell, ["borg-hybrid", weighted], trials=2, out=out)
    assert "weighted" in comparison.summary()
    assert "<svg" in comparison._repr_html_()
    page = (out / "index.html").read_text("utf-8")
    assert "def weighted" in page
    assert "fauxmaster.verify" in page
    own = json.loads((out / "manifest.json").read_text("utf-8"))["own_policies"]
    assert own["packages"]["numpy"] == np.__version__
    assert own["policies"]["weighted"]["asked"] == "class"
    assert own["policies"]["weighted"]["is_repeatable"]
    assert "def left" in own["policies"]["weighted"]["source"]
    assert "weighted" not in fm.policies()
    with pytest.raises(ValueError, match="without quotes"):
        fm.pack(cell, "weighted")
    verification = fm.verify(out)
    assert verification.is_same, str(verification)
    (out / "results.csv").write_text("")
    assert not fm.verify(out)


def test_a_report_of_a_version_with_other_words_is_verified(cell: fm.Cell, tmp_path: Path) -> None:
    out = tmp_path / "out"
    fm.compare(cell, ["borg-hybrid"], trials=1, out=out)
    results, manifest = out / "results.json", out / "manifest.json"
    stored = results.read_bytes()
    reworded = stored.replace(b'"sentence": "', b'"sentence": "In other words: ')
    results.write_bytes(reworded)
    assert not fm.verify(out)

    old_hash, new_hash = (hashlib.sha256(data).hexdigest().encode() for data in (stored, reworded))
    manifest.write_bytes(manifest.read_bytes().replace(old_hash, new_hash))
    verification = fm.verify(out)
    assert verification.is_same, str(verification)
    assert verification == fm.Verification(verification.files)


def test_a_verification_can_be_made_of_its_files_alone() -> None:
    assert fm.Verification({"a.csv": "same", "a.svg": "drawn differently, from the same data"})
    assert not fm.Verification(files={"a.csv": "same", "b.csv": "MISSING"})


def test_a_function_that_changes_its_mind_is_named(cell: fm.Cell, tmp_path: Path) -> None:
    chance = random.Random(1)

    def fickle(task: fm.Task, machines: fm.Machines) -> Any:
        return [chance.random() for _ in range(len(machines))]

    with pytest.warns(UserWarning) as warned:
        fm.compare(cell, [fickle, "best-fit"], trials=2, out=tmp_path / "report")
    texts = [str(warning.message) for warning in warned]
    assert any("fickle gave different answers" in text for text in texts)
    assert any("fickle uses chance" in text for text in texts)
    with pytest.raises(ValueError, match="chance"):
        fm.verify(tmp_path / "report")


def test_a_row_needs_a_name_of_its_own(cell: fm.Cell, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="needs a name"):
        fm.compare(cell, ["best-fit", lambda task, machines: machines.cpu], out=tmp_path / "report")
