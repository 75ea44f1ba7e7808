"""Measure how often the confidence interval of a study contains the true difference.

Usage: python scripts/measure/interval-coverage.py FOLDER [STUDY_COUNT]

Each study compares the mean wait of one server under FCFS and under shortest job first. Jobs arrive as a
Poisson process, so both waits are known: from the formula of Pollaczek and Khinchine, and from Phipps'
("Machine repair as a priority waiting-line problem", 1956). A third level is FCFS again, on other jobs of
the same kind, so any significant difference from it is a false win.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable
from contextlib import redirect_stderr
from functools import lru_cache, partial
from io import StringIO
from pathlib import Path
from statistics import NormalDist
from typing import Any

import numpy as np
import pyarrow as pa

import fauxmaster as fm

LOAD = 0.6
JOB_COUNT = 1000
MEAN_RUN_S = 1000.0
SAMPLE_COUNTS = (5, 10, 30, 40)
SIGMA = 1.5

Quantiles = Callable[[np.ndarray], np.ndarray]


def exponential(shares: np.ndarray) -> np.ndarray:
    """Return the quantiles of exponential run times with the mean 1."""
    return np.asarray(-np.log1p(-shares))


def log_normal(shares: np.ndarray) -> np.ndarray:
    """Return the quantiles of log-normal run times with the mean 1. Their standard deviation is 2.9."""
    return np.asarray(np.exp(SIGMA * np.vectorize(NormalDist().inv_cdf)(shares) - SIGMA**2 / 2))


def true_difference_s(quantiles: Quantiles, second_moment: float) -> float:
    """Return the mean wait under shortest job first minus that under FCFS."""
    runs = quantiles((np.arange(1_000_000) + 0.5) / 1_000_000)
    load_of_shorter = LOAD * np.cumsum(runs) / len(runs)
    residual_s = MEAN_RUN_S * LOAD * second_moment / 2
    return float(residual_s * (np.mean((1 - load_of_shorter) ** -2.0) - 1 / (1 - LOAD)))


@lru_cache(maxsize=100)
def workload(quantiles: Quantiles, study: int, seed: int) -> pa.Table:
    """Return the jobs of one sample of one study."""
    random = np.random.default_rng([study, seed, 1])
    return pa.table(
        {
            "submit": np.cumsum(random.exponential(MEAN_RUN_S / LOAD, JOB_COUNT)),
            "duration": MEAN_RUN_S * quantiles(random.uniform(1e-9, 1 - 1e-9, JOB_COUNT)),
            "cpu": np.ones(JOB_COUNT),
        }
    )


def differences(out: Path, seeds: int, resample: bool, levels: dict[str, Any]) -> list[dict[str, Any]]:
    """Run a study of one server, and return the differences of the later levels from the first."""
    with redirect_stderr(StringIO()):
        study = fm.study(
            run="replay",
            options={
                "cluster": "1:cpu=1",
                "sample-every": "1000h",
                "average-until": "end",
            },
            vary={"level": levels},
            seeds=seeds,
            resample=resample,
            metrics=["wait_s.mean"],
            figures=[],
            out=out,
        )
    return list(study.differences.to_pylist())


def trace(quantiles: Quantiles, number: int, resample: bool) -> Any:
    """Return one job table to resample, or else a function that makes a table for each seed."""
    return workload(quantiles, number, 0) if resample else partial(workload, quantiles, number)


def measure(folder: Path, quantiles: Quantiles, truth_s: float, resample: bool, study_count: int) -> None:
    """Print how many intervals contain the truth, and how many identical queues differ significantly."""
    covered, false_wins = Counter[int](), Counter[int]()
    for number in range(study_count):
        first, second = (trace(quantiles, 2 * number + side, resample) for side in (0, 1))
        rivals = {queue: {"trace": first, "queue": queue} for queue in ("fcfs", "sjf")}
        twins = {"fcfs": rivals["fcfs"], "twin": {"trace": second, "queue": "fcfs"}}
        for count in SAMPLE_COUNTS:
            rival, twin = differences(folder / str(number), count, resample, rivals | twins)
            covered[count] += rival["low"] <= truth_s <= rival["high"]
            false_wins[count] += not twin["low"] <= 0 <= twin["high"]

    for count in SAMPLE_COUNTS:
        coverage, wins = (counter[count] / study_count for counter in (covered, false_wins))
        design = f"{folder.name}, {count} samples"
        print(f"{design}: {coverage:.1%} covered, {wins:.1%} false wins")


def main() -> None:
    """Measure both kinds of run times, with independent workloads and with resamples of one."""
    study_count = int(sys.argv[2]) if len(sys.argv) > 2 else 200
    for quantiles, second_moment in [(exponential, 2.0), (log_normal, float(np.exp(SIGMA**2)))]:
        truth_s = true_difference_s(quantiles, second_moment)
        for resample in (False, True):
            name = f"{quantiles.__name__}-{'resamples' if resample else 'workloads'}"
            measure(Path(sys.argv[1], name), quantiles, truth_s, resample, study_count)


if __name__ == "__main__":
    main()
