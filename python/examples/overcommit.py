"""Overcommitment by a predicted peak. Source: the N-sigma predictor of Bashir et al. (EuroSys '21).

It needs real usage, such as OpenDC's: python overcommit.py trace=opendc:bitbrains-small
"""

import sys

import numpy as np

import fauxmaster as fm


class NSigma(fm.Policy):
    """Predicts the mean plus five standard deviations of a machine's CPU usage over its limits."""

    def peak(self, cell):
        running, machines = cell.running, cell.machines
        is_known = running.age >= 2 * 3600  # younger tasks count at their limits
        known, young = running[is_known], running[~is_known]
        usage = known.cpu_usage(10 * 3600)
        used, limits = np.zeros((2, len(machines), usage.shape[1]))
        np.add.at(used, known.machine, np.nan_to_num(usage))
        np.add.at(limits, known.machine, ~np.isnan(usage) * known.cpu_limit[:, None])
        share = np.ma.divide(used, limits)
        predicted = np.minimum((share.mean(axis=1) + 5 * share.std(axis=1)).filled(1), 1)
        peak = predicted * limits[:, -1] + np.bincount(young.machine, young.cpu_limit, len(machines))
        return np.minimum(peak, machines.cpu), None  # a peak above the capacity would evict


STUDY = {
    "options": {
        "cluster": "2:cpu=32,ram=1Ti",
        "columns": "ram=mem_capacity:KiB",
        "for": "168h",
        "drain": False,  # stop after that week, although the VMs run for longer
        "reclaim": "baseline",
    },
    "vary": {"policy": ["least-loss", NSigma]},
    "metrics": ["cpu_allocation", "cpu_shortages"],
    "resample": True,
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=40, out="out/overcommit").summary())
