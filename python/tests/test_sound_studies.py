"""Workloads from a function, and the extension of a folder with code."""

import shutil
import subprocess
import sys
from pathlib import Path

import pyarrow as pa
import pytest

import fauxmaster as fm

AUTHOR = """
import fauxmaster as fm
import helpers

class Mine(fm.Policy):
    def order(self, waiting, cell):
        return helpers.key(waiting)

def longest_s(replay):
    return max(replay.jobs["waiting_time"].to_pylist())

fm.study(run="replay", options={"trace": "jobs.csv", "cluster": "1:cpu=4"}, seeds=1, out="out",
         vary={"policy": ["best-fit", Mine]}, metrics=["wait_s.mean", longest_s], with_inputs=True)
"""
HELPERS = """
def key(waiting):
    with open("sign.txt") as file:
        return int(file.read()) * waiting.cpu
"""
ADDED = "def tightest(task, machines):\n    return -machines.left_cpu_share\n"


def jobs(seed):
    return pa.table({"submit": [0, 0, 500], "duration": [100 * seed, 10, 10], "cpu": [4, 4, 4]})


def run(tmp_path, trace, **fields):
    return fm.study(
        run="replay",
        options={"trace": trace, "cluster": "1:cpu=4", "pass-every": "0s"},
        vary={"queue": ["fcfs", "sjf"]},
        metrics=["wait_s.max"],
        out=tmp_path / "out",
        **fields,
    )


def test_a_function_makes_the_workload_of_each_seed(tmp_path, capfd):
    study = run(tmp_path, jobs, seeds=range(1, 4))
    assert study.results["value"].to_pylist() == [100, 200, 300, 10, 10, 10]
    (row,) = study.differences.to_pylist()
    assert (row["ratio"], row["seeds_lower"], row["seeds_higher"]) == (0.05, 3, 0)
    assert "Seeds vary the workload" in study.summary()
    assert study.summary().index("3 seeds are too few") < study.summary().index("┌")
    assert capfd.readouterr().err == ""

    assert run(tmp_path, jobs, seeds=4).reused_count == 6
    assert fm.verify(tmp_path / "out")
    file = tmp_path / "out/study.yaml"
    file.write_text(file.read_text().replace('"seeds": 4', '"seeds": 5'))
    with pytest.raises(ValueError, match="only the study's script can add seeds"):
        fm.study(file, out=tmp_path / "more")
    assert "several seeds have the same workload" in run(tmp_path / "same", lambda seed: jobs(1)).summary()
    with pytest.raises(TypeError, match=r"has to return a job table.*write \$\{seed\}"):
        run(tmp_path, lambda seed: f"generated:vm,seed={seed}")


def test_notes_on_a_data_frame_name_no_temporary_file(capfd):
    fm.replay(jobs(1), cluster="1:cpu=4")
    assert capfd.readouterr().err == ""
    fm.replay(jobs(1).append_column("odd", pa.array([1, 2, 3])), cluster="1:cpu=4")
    assert capfd.readouterr().err == "data frame: unread columns: odd\n"


def test_a_colleague_adds_a_seed_and_a_policy_to_a_folder_with_code(tmp_path, monkeypatch, capfd):
    author = tmp_path / "author"
    author.mkdir()
    table = "submit,duration,cpu\n0,1000,4\n0,100,3\n"
    for name, text in {"run.py": AUTHOR, "helpers.py": HELPERS, "jobs.csv": table, "sign.txt": "1"}.items():
        (author / name).write_text(text)
    subprocess.run([sys.executable, "run.py"], cwd=author, check=True)
    (author / "out").rename(tmp_path / "artifact")
    shutil.rmtree(author)
    monkeypatch.chdir(tmp_path)
    file = Path("artifact/study.yaml")

    file.write_text(file.read_text().replace('"seeds": 1', '"seeds": 2'))
    more = fm.study(file, out="more")
    assert (more.run_count, more.reused_count, more.failures) == (4, 2, {})
    assert "will run the Python code that is stored in artifact: Mine, longest_s" in capfd.readouterr().err
    assert Path.cwd() == tmp_path
    assert fm.verify("more")

    Path("added.py").write_text(ADDED)
    file.write_text(file.read_text().replace('"best-fit"', '"best-fit", "added.py:tightest"'))
    program = Path(sys.executable).with_name("experiments")
    said = subprocess.run(
        [program, "run", file, "--out", "artifact"], check=True, capture_output=True, text=True
    )
    assert "6 runs, 2 of them done before" in said.stdout
    Path("added.py").unlink()
    assert fm.verify("artifact")
