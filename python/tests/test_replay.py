"""Replays of the bundled hours."""

import signal
import threading
from typing import Any

import numpy as np
import pytest

import fauxmaster as fm

SHORT: dict[str, Any] = {"until": "20m", "warm_up": "5m", "sample_every": "5m"}


def test_a_function_places_tasks_and_sees_time_pass() -> None:
    seen: list[fm.Now] = []

    @fm.by_class
    def emptiest(task: fm.Task, machines: fm.Machines, now: fm.Now) -> Any:
        seen.append(now)
        return machines.free_cpu

    replay = fm.replay("google-2011-4h", emptiest, **SHORT)
    assert replay.report["policy"] == "emptiest"
    assert sum(replay.bands["placed"].to_pylist()) > 100
    assert replay.samples["time_s"].to_pylist() == sorted(replay.samples["time_s"].to_pylist())
    assert "running.production" in replay.samples.column_names
    seconds = [now.seconds for now in seen]
    assert seconds == sorted(seconds)
    assert 600 <= seconds[0] < seconds[-1] <= 1200
    events = [now.events for now in seen if len(now.events)]
    kinds = np.concatenate([of.kind for of in events])
    assert {"submit", "schedule", "finish"} <= set(kinds)
    assert all((np.diff(of.seconds) >= 0).all() for of in events)


def test_a_plan_replays_too() -> None:
    @fm.plan()
    def first_fit(queue: fm.Queue, machines: fm.Machines) -> Any:
        fits = (machines.free_cpu >= queue.cpu[:, None]) & (machines.free_ram >= queue.ram[:, None])
        return np.where(fits.any(axis=1), fits.argmax(axis=1), -1)

    replay = fm.replay("google-2011-4h", first_fit, accounting="limits", pass_every="1m", **SHORT)
    assert sum(replay.bands["placed"].to_pylist()) > 100


def test_ctrl_c_ends_a_replay_by_name() -> None:
    press = threading.Timer(0.3, signal.raise_signal, [signal.SIGINT])
    press.start()
    with pytest.raises(KeyboardInterrupt):
        fm.replay()


def test_wrong_options_are_named() -> None:
    with pytest.raises(ValueError, match="after_eviction"):
        fm.replay(after_eviction="forget")
    with pytest.raises(ValueError, match="warm_up 1h leaves out"):
        fm.replay(until="30m")


def test_tables_have_the_same_schemas_whether_or_not_anything_ended(tmp_path):
    log = tmp_path / "log.swf"
    jobs = [f"{number} {number} -1 100 1 -1 -1 1 -1 -1 1 7 -1 -1 -1 -1 -1 -1\n" for number in (1, 2, 3)]
    log.write_text("; MaxProcs: 1\n" + "".join(jobs))
    cut = fm.replay(f"swf:{log}", warm_up="0s", until="50s")
    whole = fm.replay(f"swf:{log}", lambda task, machines: machines.free_cpu, warm_up="0s", drain=True)
    for name in ["bands", "samples", "metrics", "jobs", "tasks", "events"]:
        assert getattr(cut, name).schema == getattr(whole, name).schema, name
    assert (cut.jobs.schema, cut.tasks.schema) == (fm._tables.JOBS, fm._tables.TASKS)
    assert whole.jobs["finish_time"].to_pylist() == [101, 201, 301]
    assert cut.tasks["finish_time"].to_pylist() == [None] * 3
    assert whole.events["kind"].to_pylist().count("finish") == 3
    assert whole.report["accounting"] == "limits"


def test_the_recorded_schedule_is_a_policy_with_records():
    recorded = fm.replay("part:50:google-2011-4h", "recorded", until="30m")
    assert recorded.report["policy"] == "recorded"
    assert max(filter(None, recorded.jobs["waiting_time"].to_pylist())) > 1
