"""Defer jobs to cleaner hours, and compare the saved carbon with the added wait."""

import numpy as np
import pandas as pd

import fauxmaster as fm

HOUR = 3600

# Synthetic data: three days of one-hour jobs, and a grid that is cleanest at noon.
submissions = np.random.default_rng(1).uniform(0, 72 * HOUR, 200)
jobs = pd.DataFrame({"submit": submissions, "duration": HOUR, "cpu": 4})
hours = np.arange(120)
grams_per_kwh = np.round(300 + 200 * np.cos(2 * np.pi * hours / 24))
grid = pd.DataFrame({"time": hours * HOUR, "intensity": grams_per_kwh})


class Defer(fm.Policy):
    """Admits each job at the cleanest hour within its slack."""

    slack_hours = 6

    def admit(self, waiting, cell):
        delays = np.arange(self.slack_hours + 1) * HOUR
        intensity = cell.carbon(waiting.submitted[:, None] + delays)
        return waiting.submitted + delays[intensity.argmin(axis=1)]


study = fm.study(
    run="replay",
    options={
        "trace": jobs,
        "cluster": "4:cpu=8,idle=50W,peak=350W",
        "carbon": grid,
        "policy": Defer,
        "until": "108h",
    },
    vary={"policy.slack_hours": [0, 3, 6, 12, 24]},
    metrics=["carbon_kg", "wait_s.mean"],
    resample=True,
    out="out/own-questions-carbon",
)
print(study.summary())
