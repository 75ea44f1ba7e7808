"""Add a term to the score of a built-in policy."""

import numpy as np

import fauxmaster as fm


class RoomForBursts(fm.Policy):
    """Lets a service with large bursts prefer machines with free CPU."""

    base = "shape-fit-2"

    def score(self, task, machines, cell, base):
        burst = np.nanmax(task.cpu_peaks(), initial=task.cpu) - task.cpu
        return base + burst * machines.left_cpu_share
