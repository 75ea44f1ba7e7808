"""Scores that build on their base policy's score and on the past usage of services."""

import numpy as np
import pytest

import fauxmaster as fm

DAILY = {
    "until": "30h",
    "redeploy": "6h",
    "offered_load": 0.8,
    "accounting": "right-sized",
    "usage_ratio": "cpu=0.27,ram=0.5",
}


def machines_of(policy):
    return fm.replay("generated:daily,scale=0.2", policy, **DAILY).tasks["machine"].to_pylist()


@pytest.mark.parametrize("name", ["shape-fit-2", "best-fit"])
def test_the_base_score_alone_decides_as_the_base(name):
    class Scaled(fm.Policy):
        base = name

        def __init__(self, factor):
            self.factor = factor

        def score(self, task, machines, cell, base):
            return self.factor * base

    assert machines_of(Scaled(1)) == machines_of(name) != machines_of(Scaled(-1))


def test_a_fourth_parameter_with_a_default_keeps_it():
    seen = set()

    class Older(fm.Policy):
        def score(self, task, machines, cell, weight=2):
            seen.add(weight)
            return machines.free_cpu

    machines_of(Older)
    assert seen == {2}


def test_a_score_sees_the_past_peaks_of_its_service_and_not_the_future(tmp_path):
    (tmp_path / "jobs.csv").write_text("id,submit,duration,cpu,ram_gib,service\na,9000,600,4,8,web\n")
    steps = ["web,3600,1,5", "web,4000,3,1", "web,7200,2,2", "web,9000,4,8"]
    (tmp_path / "usage.csv").write_text("\n".join(["service,time,cpu,ram_gib", *steps]))
    seen = []

    class Watching(fm.Policy):
        def score(self, task, machines, cell, base):
            seen.extend([task.cpu_peaks(), task.ram_peaks()])
            return base

    usage = str(tmp_path / "usage.csv")
    fm.replay(f"jobs:{tmp_path}/jobs.csv", Watching, cluster="2:cpu=8,ram=16Gi", usage=usage)
    np.testing.assert_equal(seen, [[[np.nan] * 166 + [3, 2]], [[np.nan] * 166 + [5, 2]]])


def test_the_example_of_the_manual_changes_placements(example):
    assert machines_of(example("room_for_bursts").RoomForBursts) != machines_of("shape-fit-2")
