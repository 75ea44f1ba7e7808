#!/usr/bin/env python3
"""Fit `--preset google-2011` on hours 0 to 7 of Google's cell, and validate it on the hours after.

usage: scripts/fit-preset.py fit|validate FAUXMASTER DIR    DIR has the tables of at least 14 hours

The loss is the sum of |log2(replayed / recorded)| over the waits and evictions, plus the error of the CPU
allocation in points: each term is 1 at the edge of its target.
"""

import json
import math
import subprocess
import sys

# CPU ratios of production and monitoring, of batch, and of free work. Memory is not scarce at 0.8.
RATIOS = [
    *[(ratio, ratio, ratio) for ratio in (0.88, 0.89)],
    *[(1.0, ratio, ratio) for ratio in (0.66, 0.67, 0.70)],
    *[(1.0, 1.0, ratio) for ratio in (0.38, 0.44, 0.47, 0.50)],
]
DECISION_TIMES = ["job=500ms,task=1ms", "job=100ms,task=2ms", "job=800ms,task=500us"]
ALLOCATION = "CPU allocated, %"


def measure(options: str) -> dict[str, float]:
    """Replay, and return the numbers that are compared."""
    command = [sys.argv[2], "replay", "--json", "--trace", f"google-2011:{sys.argv[3]}", *options.split()]
    report = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)
    found = {ALLOCATION: 100 * report["allocation"]["cpu"]}
    for band in (it for it in report["bands"] if it["band"] in ("free", "batch")):
        for quantile in ("p50", "p90"):
            found[f"{band['band']}: wait {quantile}, s"] = band["wait_s"][quantile] or math.inf
        found[f"{band['band']}: evictions per task-week"] = band["evictions_per_task_week"]
    return found


def fit() -> None:
    """Search the ratios first, then the decision time."""
    recorded = measure("--recorded --until 7h")

    def loss(ratios: tuple[float, ...], time: str) -> tuple[float, tuple[float, ...], str]:
        bands = zip(("monitoring", "production", "batch", "free"), (ratios[0], *ratios), strict=True)
        options = " ".join(f"--band-ratio {band}:cpu={ratio},ram=0.8" for band, ratio in bands)
        found = measure(f"--until 7h --spread --decision-time {time} {options}")
        total = sum(
            abs(value - recorded[key] if key == ALLOCATION else math.log2(value / recorded[key]))
            for key, value in found.items()
        )
        print(f"{total:5.2f}", ratios, time, *(f"{value:.2f}" for value in found.values()), flush=True)
        return total, ratios, time

    best = min(loss(ratios, DECISION_TIMES[0]) for ratios in RATIOS)
    print("best:", min([best, *(loss(best[1], time) for time in DECISION_TIMES[1:])]))


def validate() -> None:
    """Print the table of docs/validation.md. The trace's clock begins at 10 minutes."""
    windows = ["--until 7h", "--warm-up 6h50m --until 14h"]
    runs = [measure(f"{who} {hours}") for hours in windows for who in ("--recorded", "--preset google-2011")]
    for key in runs[0]:
        print("|", " | ".join([key, *(f"{run[key]:.2f}" for run in runs)]), "|")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("fit", "validate"):
        sys.exit(__doc__)
    {"fit": fit, "validate": validate}[sys.argv[1]]()
