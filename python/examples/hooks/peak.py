"""An example of the `peak` hook."""

import numpy as np

import fauxmaster as fm


class QuarterOfLimits(fm.Policy):
    """Predicts that a machine's CPU usage peaks at a quarter of its tasks' limits."""

    def peak(self, cell):
        running = cell.running
        limits = np.bincount(running.machine, weights=running.cpu_limit, minlength=len(cell.machines))
        return limits / 4, None


options = {
    "cluster": "1:cpu=4,ram=8Gi",
    "usage": "examples/manual/hooks/idle-usage.csv",
    "reclaim": "baseline",
}
for policy in ["least-loss", QuarterOfLimits]:
    replay = fm.replay("examples/manual/hooks/idle.csv", policy, **options)
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
