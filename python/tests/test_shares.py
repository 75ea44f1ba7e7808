"""Shares of capacity, with which a policy runs on traces that lack a resource."""

import numpy as np
import pytest
from support import ROOT

import fauxmaster as fm

TABLE = ROOT / "examples/table"
WITHOUT_MEMORY = f"swf:{TABLE}/jobs.swf"


def test_shares_are_of_each_machines_capacity_and_zero_without_one(cell):
    seen = []

    def score(task, machines):
        seen.append((task.cpu, machines))
        return machines.cpu

    fm.pack(cell, score)
    # The second task of one core and 2 GiB; the first is on the large machine.
    cpu, machines = seen[1]
    assert cpu == 1
    assert machines.free_cpu_share.tolist() == [1, 7 / 8, 1]
    assert machines.left_cpu_share.tolist() == [1 / 2, 6 / 8, 3 / 4]
    assert machines.left_ram_share.tolist() == [2 / 4, 12 / 16, 6 / 8]
    assert machines.free_gpu_share.tolist() == machines.left_disk_share.tolist() == [0, 0, 0]


def test_a_plan_cannot_read_what_one_task_leaves(cell):
    with pytest.raises(RuntimeError, match="a plan has many"):
        fm.pack(cell, fm.plan()(lambda queue, machines: machines.left_cpu_share))


@pytest.mark.filterwarnings("ignore:invalid value")
def test_an_error_names_the_resource_that_is_zero_everywhere():
    class Dividing(fm.Policy):
        def order(self, waiting, cell):
            return waiting.ram / cell.machines.ram.max()

    def dividing(task, machines):
        return machines.free_cpu / machines.cpu + machines.free_ram / machines.ram

    for policy in (dividing, Dividing):
        with pytest.raises(ValueError, match=r"machines.ram` is 0 on every machine.*free_ram_share"):
            fm.replay(WITHOUT_MEMORY, policy, warm_up="0s")


# `Defragment` checks only free CPU and RAM, and the scheduler refuses some of its moves.
@pytest.mark.filterwarnings(
    "error",
    "ignore:Defragment.timer .* were refused",
    "ignore:Lifetime is an oracle",
    "ignore:a queue of .* was left at the end",
    "ignore:the cell is overloaded",
    "ignore:.*span nodes",
)
@pytest.mark.parametrize(
    "trace",
    [
        f"{WITHOUT_MEMORY} --for 12h",
        f"jobs:{TABLE}/jobs.csv --cluster 4:gpu=8 --for 24h",
        "part:20:google-2011-4h --for 10m",
    ],
)
def test_the_policies_of_the_docs_run_without_memory_with_gpus_alone_and_on_googles_cell(example, trace):
    pytest.importorskip("scipy")
    names = {"first_score": "balanced", "fair": "fair", "ilp": "ilp", "lifetime": "Lifetime", "drf": "Drf"}
    names |= {"easy": "Easy", "lost_work": "LeastLostWork", "defragment": "Defragment"}
    policies = [getattr(example(module), name) for module, name in names.items()]
    for policy in [*policies, example("search").blend(0.5)]:
        tasks = fm.replay(trace, policy, warm_up="0s").tasks
        assert np.isfinite(tasks["starting_time"].to_numpy()).any(), policy
