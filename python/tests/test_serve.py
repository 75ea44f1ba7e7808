"""A policy places a local cell."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pyarrow as pa
import pytest
from support import LocalCell, until, with_local_cell

import fauxmaster as fm

pytestmark = with_local_cell


@pytest.fixture
def borgcfg(tmp_path, monkeypatch):
    with LocalCell(tmp_path, "--masters=1") as cell:
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
        monkeypatch.setenv("BORGCFG_CELL", f"127.0.0.1:{cell.port}")
        yield cell


def test_order_score_and_victims_hold_until_the_policy_dies(borgcfg, example, tmp_path, capfd):
    class Mine(example("lost_work").LeastLostWork):
        def order(self, waiting, cell):
            return -waiting.index

        def score(self, task, machines, cell):
            if task.job == "fatal":
                raise KeyError(task.job)
            return cell.machines.name[machines.row] == max(cell.machines.name)

    def submit(name, priority, cpu, count=1):
        run = {"command": ["sleep", "600"], "grace_seconds": 1}
        job = {
            "name": name,
            "priority": priority,
            "count": count,
            "limit": {"cpu": cpu, "ram": "32MiB"},
            "run": run,
        }
        (tmp_path / "job.json").write_text(json.dumps(job))
        borgcfg("submit", tmp_path / "job.json")
        return until(lambda: places(name))

    def places(name):
        tasks = json.loads(borgcfg("status", name, "--json"))["tasks"]
        return {int(it["name"][-1]): it["machine"][-1] for it in tasks if it.get("machine")}

    stop = threading.Event()
    with ThreadPoolExecutor() as pool, ExitStack() as at_end:
        at_end.callback(stop.set)
        served = pool.submit(fm.serve, Mine, patience=5, stop=stop)
        until(lambda: served.result() if served.done() else "places the waiting" in capfd.readouterr().err)
        assert submit("old", 10, "500m", 3) == {2: "1", 1: "1", 0: "0"}
        assert submit("young", 20, "400m") == {0: "0"}
        # The master itself would evict the lowest priority.
        submit("urgent", 30, "400m")
        assert "preempt" in borgcfg("events", "young")
        assert submit("fatal", 10, "50m")
        assert isinstance(served.exception(60), KeyError)


def test_a_replay_of_the_same_jobs_has_the_same_victim(example):
    jobs = {"id": ["old", "young", "urgent"], "submit": [0, 1, 2], "priority": [10, 20, 30]}
    jobs |= {"cpu": [0.5, 0.4, 0.4], "tasks": [3, 1, 1], "duration": [600] * 3}
    for policy, victims in ((example("lost_work").LeastLostWork, "young"), ("borg-hybrid", "old")):
        events = fm.replay(pa.table(jobs), policy, cluster="2:cpu=1,ram=1Gi").events.to_pylist()
        assert next(it["job_id"] for it in events if it["kind"] == "evict") == victims


def test_hooks_that_a_live_cell_does_not_ask_are_refused(example):
    with pytest.raises(ValueError, match=r"Defragment\.timer .* needs a replay"):
        fm.serve(example("defragment").Defragment, "127.0.0.1:1")
