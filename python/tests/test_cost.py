"""Bills, energy and carbon against others' numbers, and as policies see them."""

import math
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.csv
import pytest

import fauxmaster as fm


def metric(replay, key):
    return replay.report["metrics"][key]["value"]


def first_fit(task, machines):
    return -machines.row


@pytest.mark.parametrize(
    ("rule", "wait", "queue", "rented"),
    [
        ("no_wait", "0s", "fcfs", 89_988_237),
        ("wait_1h", "1h", "fcfs", 94_239_636),
        ("wait_per_gpu", "2772s/gpu", "fifo", 74_682_721),
    ],
)
def test_every_job_starts_as_in_starburst(shared, rule, wait, queue, rented):
    folder = shared / "traces/philly-burst"
    # A GPU costs 1 a second.
    cluster = ["16:gpu=8", *(f"0:gpu={it},price={3600 * it},max={1200 // it}" for it in range(1, 9))]
    options = {"autoscaler": "wait-then-rent", "rent_after": wait, "queue": queue, "pass_every": "0s"}
    replay = fm.replay(folder / "jobs.csv.gz", first_fit, cluster=cluster, **options)
    tasks, rows = replay.tasks.to_pylist(), pyarrow.csv.read_csv(folder / "schedules.csv.gz").to_pylist()
    found = sorted((int(it["job_id"]), it["starting_time"], int(it["machine"][5:]) >= 16) for it in tasks)
    assert found == [(it["id"], it[f"{rule}_start"], it[f"{rule}_rented"]) for it in rows]
    assert metric(replay, "cost") == pytest.approx(rented, abs=0.01)


@pytest.mark.parametrize(
    ("count", "model", "grid", "key", "total"),
    [
        (279, "linear", "NL", "energy_kwh", 1.21125541e10 / 3.6e6),
        (277, "sqrt", "AU", "carbon_kg", 1845.7509),
        (277, "sqrt", "BE", "carbon_kg", 816.3029),
    ],
)
def test_energy_and_carbon_are_those_of_opendc(shared, count, model, grid, key, total):
    replay = fm.replay(
        f"opendc:{shared}/traces/opendc/surf-week",
        cluster=f"{count}:cpu=16,idle=32W,peak=180W",
        carbon=f"{shared}/traces/carbon/intensity-2022-10.csv.gz:{grid}",
        power_model=model,
    )
    assert metric(replay, key) == pytest.approx(total, rel=1e-7)


def test_the_bill_for_openb_with_one_machine_a_task(shared):
    [pods] = shared.glob("traces/*/openb_pod_list_default.csv*")
    jobs = [
        {
            "submit": it["creation_time"],
            "duration": it["deletion_time"] - it["creation_time"],
            "cpu": math.ceil(it["cpu_milli"] / 1000),
            "memory_gib": math.ceil(it["memory_mib"] / 1024),
            "gpu": it["num_gpu"],
        }
        for it in pyarrow.csv.read_csv(pods).to_pylist()
        if it["pod_phase"] != "Failed"
    ]
    # A job of a table that is larger than every type would span machines.
    jobs = [it for it in jobs if not it["gpu"] or (it["cpu"] <= 64 and it["memory_gib"] <= 488)]
    types = [f"0:gpu={n},cpu={8 * n},ram={61 * n}Gi,price={3.06 * n},max=100" for n in (1, 4, 8)]
    for n in (2, 4, 8, 16, 32, 48, 64, 96, 192):
        types += [
            f"0:cpu={n},ram={gib * n}Gi,price={it * n},max=50" for gib, it in ((2, 0.044625), (8, 0.06615))
        ]
    replay = fm.replay(pa.Table.from_pylist(jobs), cluster=types, autoscaler="per-task")
    assert (metric(replay, "machines_rented"), round(metric(replay, "cost"), 2)) == (6274, 436_952.07)


JOBS = pa.table({"submit": [0, 7200], "duration": [3600, 3600], "cpu": [1, 1]})


def test_a_hook_is_the_autoscaler():
    class Frugal(fm.Policy):
        every, at_events = 1e6, True

        def provision(self, cell):
            it = cell.machines
            if not len(cell.waiting):
                return dict.fromkeys(it.row[(it.state == "rented") & (it.tasks == 0)], False)
            return {it.price.argmin(): True}

    cluster = ["0:cpu=1,price=5,max=1", "0:cpu=1,price=2,boot=30m,max=1"]
    replay = fm.replay(JOBS, Frugal, cluster=cluster)
    assert (replay.jobs["starting_time"].to_pylist(), metric(replay, "cost")) == ([1800, 9000], 6)
    with pytest.raises(ValueError, match=r"Frugal.provision .*no machine for rent"):
        fm.replay(JOBS, Frugal, cluster=["1:cpu=1m", *cluster])
    with pytest.raises(ValueError, match="does not go with the hook provision"):
        fm.replay(JOBS, Frugal, cluster=cluster, autoscaler="per-task")


class WithoutHelper(fm.Policy):
    def order(self, waiting, cell):
        return -waiting.cpu


class WithHelper(fm.Policy):
    """A policy for version 0.3, in which `provision` was not the name of a hook."""

    def provision(self, tasks):
        return -tasks.cpu

    def order(self, waiting, cell):
        return self.provision(waiting)


@pytest.mark.parametrize("options", [{}, {"offered_load": 0.9}])
def test_a_helper_named_provision_needs_lenient_in_a_replay_that_rents_nothing(options):
    trace, options = "part:20:google-2011-4h", {"until": "2h", "start": "empty", **options}
    with pytest.raises(ValueError, match=r"WithHelper.provision .* is not called.*add lenient=True"):
        fm.replay(trace, WithHelper, **options)
    with pytest.warns(UserWarning, match=r"WithHelper.provision .* is not called"):
        replay = fm.replay(trace, WithHelper, lenient=True, **options)
    assert replay.report["metrics"] == fm.replay(trace, WithoutHelper, **options).report["metrics"]


def test_a_helper_named_provision_is_a_warning_in_a_packing(cell):
    with pytest.warns(UserWarning, match=r"WithHelper.provision .* is not called"):
        packing = fm.pack(cell, WithHelper)
    assert packing.report["assignment_hash"] == fm.pack(cell, WithoutHelper).report["assignment_hash"]


def test_a_score_sees_power_and_admit_sees_carbon(tmp_path):
    class Green(fm.Policy):
        def admit(self, waiting, cell):
            return waiting.submitted + 3600 * cell.carbon(
                waiting.submitted[:, None] + np.array([0, 3600])
            ).argmin(1)

        @fm.by_class
        def score(self, task, machines):
            return machines.idle_watts - machines.peak_watts

    (tmp_path / "grid.csv").write_text("time,grams\n0,900\n3600,100\n7200,200\n10800,500\n")
    cluster = ["5:cpu=1,idle=0,peak=3kW", "1:cpu=1,idle=0,peak=1kW"]
    replay = fm.replay(JOBS, Green, cluster=cluster, carbon=tmp_path / "grid.csv")
    assert metric(replay, "carbon_kg") == pytest.approx(0.3)


def test_in_the_study_spreading_costs_most_without_consolidation(example, tmp_path):
    text = Path("examples/cost/autoscalers.yaml").read_text()
    (tmp_path / "study.yaml").write_text(
        text.replace("seeds: 40", "seeds: 1").replace(", karpenter-style", "")
    )
    study = fm.study(tmp_path / "study.yaml", out=tmp_path / "out")
    rows = [it for it in study.results.to_pylist() if it["metric"] == "cost"]
    costs = {it["score"]: it["value"] for it in rows}
    assert study.failures == {} and costs["LeastAllocated"] > max(costs["MostAllocated"], costs["Borg-style"])


def test_the_bill_follows_from_the_rentals_and_the_waits_from_the_attempts():
    jobs = pa.table({"submit": [0, 100], "duration": [3540, 1740], "cpu": [2, 2]})
    cluster = "0:cpu=2,price=2,max=2,boot=60s,type=small"
    replay = fm.replay(jobs, cluster=cluster, autoscaler="per-task", check_invariants=True)

    rentals = replay.rentals.select(["type", "requested", "ready", "returned", "cause"]).to_pylist()
    assert [list(rental.values()) for rental in rentals] == [
        ["small", 100, 160, 1900, "empty"],
        ["small", 0, 60, None, "rented"],
    ]
    assert replay.report["metrics"]["cost"]["value"] == pytest.approx(3)

    attempts = replay.attempts.select(["queued", "start", "cause", "work_done"]).to_pylist()
    assert [list(attempt.values()) for attempt in attempts] == [
        [100, 160, "finished", 1740],
        [0, 60, "finished", 3540],
    ]

    owned = fm.replay(jobs, cluster="2:cpu=2")
    assert owned.rentals.num_rows == 0 and owned.rentals.schema == replay.rentals.schema
