#!/usr/bin/env python3
"""Fit the CPU ratio of `--preset google-2011` to hours 7 to 14 of Google's cell, and show it ± 0.01.

usage: scripts/measure/fit-preset.py FAUXMASTER TRACE [RATIO...]

TRACE has at least 14 hours, as google-2011:DIR does.

The fit is by totals, since quantiles by task weigh like a few jobs. The loss adds up the error of the CPU
allocation in units of 2 points, and those of the free band's evictions and waiting in factors of 1.5.
"""

import json
import math
import subprocess
import sys
from functools import cache

RATIOS = [0.83, 0.84, 0.85, 0.86, 0.87]
# The trace's clock begins at 10 minutes.
BUSY, CALM = "--warm-up 6h50m --until 14h", "--until 7h"
ALLOCATION = "CPU allocated, %"
TOTALS = {"evictions per task-week": "evictions_per_task_week", "task-hours waited": "task_hours_pending"}


@cache
def measure(hours: str, ratio: float | None) -> dict[str, float]:
    """Return the totals of the preset with a ratio, or of the record."""
    who = f"--preset google-2011 --usage-ratio cpu={ratio},ram=0.8" if ratio else "--recorded"
    command = [sys.argv[1], "replay", "--json", "--quiet", "--trace", sys.argv[2], *f"{who} {hours}".split()]
    report = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    bands = [it for it in report["bands"] if it["band"] in ("free", "batch")]
    for band in bands:
        evictions = report["metrics"]["evictions_per_task_week"]["by_band"]
        band["evictions_per_task_week"] = evictions[band["band"]]
    totals = {f"{band['band']}: {name}": band[key] for band in bands for name, key in TOTALS.items()}
    return {ALLOCATION: 100 * report["allocation"]["cpu"]} | totals


def loss(ratio: float) -> float:
    """Return how far a ratio is from the record."""
    found, recorded = measure(BUSY, ratio), measure(BUSY, None)
    factors = [found[f"free: {name}"] / recorded[f"free: {name}"] for name in TOTALS]
    errors = [math.log(it, 1.5) if it else math.inf for it in factors]
    return abs(found[ALLOCATION] - recorded[ALLOCATION]) / 2 + sum(map(abs, errors))


def main() -> None:
    """Print the best ratio, and the table of docs/reference/validation.md."""
    ratios = [float(it) for it in sys.argv[3:]] or RATIOS
    best = min(ratios, key=loss)
    print(f"best: {best}; losses:", ", ".join(f"{it}: {loss(it):.2f}" for it in ratios))
    band = [measure(BUSY, round(best + step, 3)) for step in (-0.01, 0.01)]
    for key in band[0]:
        cells = [f"{measure(hours, it)[key]:,.1f}" for hours in (BUSY, CALM) for it in (None, best)]
        cells.insert(2, " to ".join(f"{it[key]:,.1f}" for it in band))
        print("|", " | ".join([key, *cells]), "|")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main()
