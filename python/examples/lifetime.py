"""Lifetime-aware placement, so that machines become empty. After Barbalho et al. (MLSys '23)."""

import sys

import numpy as np

import fauxmaster as fm


class Lifetime(fm.Policy):
    """Puts a task where it least delays the time at which the machine is empty, and then by best fit."""

    base = "best-fit"
    oracle, noise = True, 0.5  # in the place of a trained predictor

    def score(self, task, machines, cell):
        running = cell.running[~cell.running.pinned]
        empty_in = np.zeros(len(cell.machines))
        np.maximum.at(empty_in, running.machine, running.remaining)
        delay = np.maximum(min(task.remaining, 86_400) - empty_in[machines.row], 0)
        left = machines.left_cpu_share + machines.left_ram_share
        return -np.ceil(delay / 600) - left / 2


STUDY = {
    "options": {"trace": "part:100:google-2011-4h", "offered-load": 0.7},
    "vary": {"policy": ["best-fit", Lifetime]},
    "metrics": ["empty_machines"],
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=10, out="out/lifetime").summary())
