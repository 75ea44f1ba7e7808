"""Replays of the bundled hours."""

import json
import signal
import subprocess
import threading
from typing import Any

import numpy as np
import pytest
from support import ROOT, program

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
    with pytest.raises(KeyboardInterrupt):
        press.start()
        fm.replay()


def test_wrong_options_are_named() -> None:
    with pytest.raises(ValueError, match="after_eviction"):
        fm.replay(after_eviction="forget")
    with pytest.raises(ValueError, match='warm_up="1h" leaves out'):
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


@pytest.mark.parametrize(
    "policy", [None, "borg-hybrid", "e-pvm", "kube:examples/kube-scheduler/bin-packing.yaml"]
)
def test_a_replay_has_the_report_of_the_command_line(tmp_path, monkeypatch, policy):
    monkeypatch.chdir(ROOT)
    log = tmp_path / "log.swf"
    widths = [1 + number * 5 % 7 for number in range(1, 41)]
    jobs = [
        f"{number} {number * 40} -1 {90 + number * 37 % 200} {width} -1 -1 {width} 500 -1 1 7{' -1' * 6}\n"
        for number, width in enumerate(widths, 1)
    ]
    log.write_text("; MaxNodes: 4\n; MaxProcs: 16\n" + "".join(jobs))
    replay = fm.replay(log, *filter(None, [policy]), queue="easy", drain=True, warm_up="0s")
    options = ["--queue=easy", "--drain", "--warm-up=0s", "--json", *[f"--policy={policy}"] * bool(policy)]
    printed = subprocess.check_output([program("fauxmaster"), "replay", f"--trace={log}", *options])
    assert replay.report == json.loads(printed)
    machines = {(it["job_id"], it["task_index"]): it["machine"] for it in replay.tasks.to_pylist()}
    assert len(machines) == sum(widths)
    for kind in ["schedule", "finish"]:
        events = [it for it in replay.events.to_pylist() if it["kind"] == kind]
        assert {(it["job_id"], it["task_index"]): it["machine"] for it in events} == machines


def test_a_profile_of_kube_scheduler_is_the_base_of_a_policy(monkeypatch):
    monkeypatch.chdir(ROOT)

    class Packing(fm.Policy):
        base = "kube:examples/kube-scheduler/bin-packing.yaml"

    options = {"start": "empty", "accounting": "limits", "records": False, **SHORT}
    own, named, default = (
        fm.replay("part:50:google-2011-4h", it, **options).report["metrics"]
        for it in [Packing, Packing.base, "kube-default"]
    )
    assert own == named != default
