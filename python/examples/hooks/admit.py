"""An example of the `admit` hook."""

import numpy as np

import fauxmaster as fm


class DeferBatch(fm.Policy):
    """Holds batch jobs back for an hour."""

    def admit(self, waiting, cell):
        return waiting.submitted + np.where(waiting.band == "batch", 3600, 0)


for policy in ["least-loss", DeferBatch]:
    replay = fm.replay("examples/manual/hooks/bands.csv", policy, cluster="1:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
