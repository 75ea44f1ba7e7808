"""A policy in Python is predicted, and then places the tasks of a live cell."""

import csv
import os

import pyarrow as pa
import pytest
from support import free_port, program, with_local_cell

import fauxmaster as fm

pytestmark = with_local_cell

# `b` and `c` wait for `a`, and each fills the machine.
JOBS = {"id": list("abc"), "submit": [0] * 3, "duration": [20, 1, 1], "cpu": [1, 0.6, 0.9]}


class Largest(fm.Policy):
    def order(self, waiting, cell):
        return -waiting.cpu


class FailsLive(fm.Policy):
    def score(self, task, machines, cell):
        if task.job.startswith("fidelity"):
            raise KeyError("only live")
        return machines.row


@pytest.fixture
def play(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(program("borgcfg").parent), prepend=os.pathsep)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    options = {"cluster": "1:cpu=1,ram=1Gi", "speed_up": 10, "runs": 1, "seeds": 1, "out": tmp_path / "out"}
    return lambda *policies, **more: fm.fidelity(
        pa.table(JOBS), policies, port=free_port(), **options, **more
    )


def test_both_sides_start_jobs_in_the_order_of_each_policy(play):
    result = play("best-fit", Largest)
    rows = csv.DictReader((result.folder / "jobs.csv").read_text().splitlines())
    orders = {}
    for row in sorted(rows, key=lambda it: float(it["started_s"])):
        orders.setdefault((row["scheduler"], row["side"]), []).append(row["job_id"])
    for side in ("simulated", "measured"):
        assert (orders["best-fit", side], orders["Largest", side]) == (list("abc"), list("acb"))
    assert "class Largest" in result.results["own_policies"]["policies"]["Largest"]["source"]


def test_the_master_never_stands_in_for_a_policy(play):
    with pytest.raises(ValueError, match="would not ask this policy"):
        play(Largest, queue=["easy"])
    with pytest.raises(ValueError, match="only live"):
        play(FailsLive)


def test_the_example_workloads_have_preemptions_and_room_for_backfilling(example):
    def metrics(name, **options):
        return fm.replay(f"examples/fidelity/{name}.csv", cluster="6:cpu=8", **options).report["metrics"]

    assert metrics("priorities")["preemptions"]["value"] > 10
    assert metrics("gangs", queue="easy")["wait_s"]["mean"] < metrics("gangs", queue="fcfs")["wait_s"]["mean"]
