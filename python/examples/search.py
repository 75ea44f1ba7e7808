"""A policy search: tune a weight on some cases of the benchmark, and test it on others.

The objective is the mean distance from the lower bound. Any optimizer can take the place of the grid.
"""

import tempfile

import numpy as np

import fauxmaster as fm

TUNING = ["google-packing", "vm"]
TEST = ["drift", "services"]


def blend(weight):
    """Make a score between best fit, at 0, and keeping free CPU and RAM balanced, at 1."""

    @fm.by_class
    def candidate(task, machines):
        cpu, ram = machines.left_cpu_share, machines.left_ram_share
        return -(1 - weight) * (cpu + ram) - weight * np.abs(cpu - ram)

    return candidate


def objective(weight, cases, out):
    # The quick version keeps this example short; a paper needs the full one.
    small = {"quick": True, "seeds": 1, "scores_only": True, "no_why": True}
    card = fm.benchmark(blend(weight), against=[], cases=cases, out=out, **small)
    return card.over_bound


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as out:
        tuned = {weight: objective(weight, TUNING, out) for weight in [0.0, 0.5, 1.0]}
        best = min(tuned, key=tuned.get)
        print(f"tuned: the weight {best} is {tuned[best]:.1%} over the bound, and best fit {tuned[0.0]:.1%}")
        tested = {weight: objective(weight, TEST, out) for weight in [best, 0.0]}
        print(f"tested: it is {tested[best]:.1%} over, and best fit {tested[0.0]:.1%}")
