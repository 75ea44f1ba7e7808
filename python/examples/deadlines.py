"""Count missed deadlines under earliest deadline first and in the order of submission."""

import numpy as np
import pandas as pd

import fauxmaster as fm

# Synthetic jobs. Each is due between 1.5 and 8 times its run time after its submission.
random = np.random.default_rng(1)
count = 2000
jobs = pd.DataFrame({"submit": random.uniform(0, 86_400, count), "cpu": 1})
jobs["duration"] = random.uniform(60, 540, count)
jobs["due_in"] = jobs.duration * random.uniform(1.5, 8, count)


class EarliestDeadline(fm.Policy):
    """Starts the job with the earliest deadline first."""

    def order(self, waiting, cell):
        return waiting.submitted + waiting.due_in


def missed_deadlines_share(replay):
    records = replay.jobs.to_pandas()
    # A job that has not ended has no turnaround time, and counts as late.
    return 1 - (records.turnaround_time <= records.extra_due_in).mean()


study = fm.study(
    run="replay",
    options={"trace": jobs, "cluster": "2:cpu=4"},
    vary={"policy": ["least-loss", EarliestDeadline]},
    metrics=[missed_deadlines_share, "wait_s.mean"],
    resample=True,
    seeds=40,
    out="out/own-questions-deadlines",
)
print(study.summary())
