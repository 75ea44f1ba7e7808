"""Cell compaction."""

from collections.abc import Callable
from typing import Any

import pytest

import fauxmaster as fm


@pytest.fixture
def cell(make_cell: Callable[..., fm.Cell]) -> fm.Cell:
    machines = [{"name": "m", "count": 20, "cpu": 4, "ram": "8GiB"}]
    return make_cell(machines, [{"name": "j", "limit": {"cpu": 2, "ram": "1GiB"}, "count": 10}])


def test_a_function_compacts_as_a_built_in_policy(cell: fm.Cell) -> None:
    @fm.by_class
    def fullest(task: fm.Task, machines: fm.Machines) -> Any:
        return -machines.free_cpu

    # Ten tasks of 2 cores need five machines of 4.
    for policy in ("best-fit", fullest):
        compaction = fm.compact(cell, policy, trials=3)
        assert compaction.report["machines_by_trial"] == [5, 5, 5]
    assert "fullest" in compaction.summary()
    # The same thread can do it again.
    assert fm.compact(cell, fullest, trials=1).report["machines_p90"] == 5


def test_an_error_ends_the_search(cell: fm.Cell) -> None:
    calls = []

    def broken(task: fm.Task, machines: fm.Machines) -> Any:
        calls.append(task)
        raise RuntimeError("mine")

    with pytest.raises(RuntimeError, match="mine"):
        fm.compact(cell, broken, trials=3)
    assert len(calls) == 1


def test_large_tasks_stay_pending_only_on_request(make_cell: Callable[..., fm.Cell]) -> None:
    small = {"name": "small", "limit": {"cpu": "10m", "ram": "1MiB"}, "count": 499}
    large = {"name": "large", "limit": {"cpu": 10, "ram": "1GiB"}, "count": 1}
    cell = make_cell([{"name": "m", "count": 4, "cpu": 10, "ram": "8GiB"}], [small, large])
    assert needed(cell) == 2
    assert needed(cell, pending_allowance=0.002) == 1


def test_hard_rules_become_soft_only_on_request(make_cell: Callable[..., fm.Cell]) -> None:
    job = {"name": "db", "limit": {"cpu": 1, "ram": "1GiB"}, "count": 3, "different_machines": True}
    cell = make_cell([{"name": "m", "count": 4, "cpu": 4, "ram": "8GiB"}], [job])
    assert needed(cell) == needed(cell, keep_constraints=True) == 3
    assert needed(cell, keep_constraints=False) == 1


def needed(cell: fm.Cell, **options: Any) -> Any:
    return fm.compact(cell, "best-fit", trials=1, **options).report["machines_p90"]
