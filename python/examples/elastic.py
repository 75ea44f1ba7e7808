"""Elastic jobs: idle GPUs go where they gain most. Source: the greedy rule of Optimus (EuroSys '18)."""

import sys

import numpy as np

import fauxmaster as fm


class Elastic(fm.Policy):
    """Leaves room for the waiting jobs, then doubles the job that gains most for each GPU, and so on."""

    every, at_events, resize_cost = 600, True, 30

    def resize(self, cell):
        jobs = cell.running[cell.running.index == 0]
        sizes = jobs.min_tasks.copy()
        free = cell.machines.gpu.sum() - cell.waiting.gpu.sum() - sizes @ jobs.gpu
        while len(jobs):
            # The cell is one pool, so its first machine stands for all.
            gain = jobs.speed_on(0, 2 * sizes)[:, 0] / jobs.speed_on(0, sizes)[:, 0] - 1
            more = sizes * jobs.gpu
            worth = np.where((gain > 0) & (more <= free), self._worth(gain / more), 0)
            if not worth.any():
                break
            free -= more[worth.argmax()]
            sizes[worth.argmax()] *= 2
        return dict(zip(jobs.id, sizes, strict=True))

    def _worth(self, gain):
        return gain


class OldestFirst(Elastic):
    """A control: doubles the oldest job that gains anything."""

    def _worth(self, gain):
        return 1


STUDY = {
    "options": {
        "trace": "examples/speeds/jobs.csv",
        "speeds": "examples/speeds/speeds.csv",
        "cluster": "1:gpu=16,type=v100",
        "columns": "tasks=gpu,gpu=1,min-tasks=1,max-tasks=8",  # a task for each GPU
    },
    "vary": {"policy": ["least-loss", Elastic, OldestFirst]},
    "metrics": ["completion_time_s.mean", "work_per_gpu_hour", "resizes"],
    "resample": True,
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=40, out="out/elastic").summary())
