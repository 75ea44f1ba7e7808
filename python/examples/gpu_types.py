"""Least attained service with and without knowledge of GPU types. Source: Gavel (OSDI '20)."""

import sys

import numpy as np

import fauxmaster as fm


class Blind(fm.Policy):
    """In each round, the jobs that have had the least GPU time get random GPUs."""

    every, migration_cost = 360, 0

    def __init__(self):
        self.random = np.random.default_rng(1)

    def timer(self, cell):
        return dict.fromkeys(cell.running.id, -1)

    def order(self, waiting, cell):
        return waiting.progress * waiting.gpu

    def score(self, task, machines, cell):
        return self.random.random(len(machines)) ** (1 / cell.machines.free_gpu[machines.row])


class Aware(Blind):
    """Gives them the fastest type that has room. Gavel solves a linear program instead."""

    def score(self, task, machines, cell):
        return task.speed_on(machines.row)


STUDY = {
    "options": {
        "trace": "examples/speeds/jobs.csv",
        "speeds": "examples/speeds/speeds.csv",
        # A machine holds at most 16 GPUs.
        "cluster": ["1:gpu=8,type=v100", "1:gpu=16,type=p100", "2:gpu=12,type=k80"],
        "columns": "priority=100",  # production is never evicted
        "after-eviction": "suspend",  # a job keeps its progress between rounds
    },
    "vary": {"policy": [Blind, Aware]},
    "metrics": ["completion_time_s.mean", "placement_slowdown"],
    "resample": True,
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=40, out="out/gpu-types").summary())
