"""A data frame stays out of a study's folder unless the user asks for it, and outputs keep their modes."""

import json
import os
import shutil
import stat
import subprocess
import sys
from pathlib import Path

import pyarrow as pa
import pytest

import fauxmaster as fm

JOBS = pa.table({"submit": [0, 10], "duration": [60, 60], "cpu": [2, 2], "email": ["ann@a.org", "ben@a.org"]})


@pytest.fixture(autouse=True)
def own_folders(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FAUXMASTER_CACHE", str(tmp_path / "cache"))


def study(**fields):
    return fm.study(
        run="replay",
        options={"trace": JOBS, "cluster": "1:cpu=2"},
        vary={"policy": ["best-fit", "least-loss"]},
        seeds=1,
        metrics=["wait_s.mean"],
        threads=1,
        out="out",
        **fields,
    )


def tables_in(folder):
    return list(Path(folder).rglob("*.parquet"))


def mode_of(path):
    return stat.S_IMODE(Path(path).stat().st_mode)


def test_the_folder_has_only_the_checksum_of_a_data_frame():
    assert "only the checksum of 1 data frame" in study().summary()
    assert not tables_in("out")
    [copy] = tables_in("cache")
    assert (mode_of(copy.parent), mode_of(copy)) == (0o700, 0o600)

    verify = "import fauxmaster as fm; assert fm.verify('out').is_same"
    subprocess.run([sys.executable, "-c", verify], check=True)
    shutil.rmtree("cache")
    with pytest.raises(ValueError, match=r"cannot find 1 input file.*data-frames/table-.*SHA-256"):
        fm.verify("out")


def test_a_worker_with_another_environment_finds_the_data_frame():
    [command] = study(print_commands=True, bundle=2).commands
    environment = {name: value for name, value in os.environ.items() if name != "FAUXMASTER_CACHE"}
    subprocess.run(command, shell=True, check=True, env=environment | {"HOME": str(Path("other").absolute())})

    gathered = fm.gather("out")
    assert gathered.results["value"].to_pylist() == [25, 25]
    assert not tables_in("out")


def test_with_inputs_the_folder_is_enough_until_the_study_runs_without():
    assert "The folder holds 1 data frame." in study(with_inputs=True).summary()
    assert not tables_in("cache")
    assert fm.verify("out").is_same

    study()
    assert not tables_in("out")
    assert fm.verify("out").is_same


def test_a_folder_that_holds_a_data_frame_unasked_as_up_to_version_0_6_keeps_it():
    study(with_inputs=True)
    plan = Path("out/plan.json")
    plan.write_text(json.dumps(json.loads(plan.read_text()) | {"stores_inputs": False}))

    study()
    assert len(tables_in("out")) == 1


def test_a_replaced_result_keeps_its_mode():
    study()
    Path("out/results.csv").chmod(0o600)
    Path("out/plan.json").chmod(0o640)

    study()
    assert (mode_of("out/results.csv"), mode_of("out/plan.json")) == (0o600, 0o640)
