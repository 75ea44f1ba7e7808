"""An example of the `plan` hook."""

import numpy as np

import fauxmaster as fm


class FirstFitDecreasing(fm.Policy):
    """Places all waiting tasks together, the largest first."""

    base = "best-fit"

    def plan(self, queue, machines, cell):
        free_cpu = machines.free_cpu.copy()
        chosen = np.full(len(queue), -1)
        for task in np.argsort(-queue.cpu, kind="stable"):
            fits = machines.fits[task] & (free_cpu >= queue.cpu[task])
            if fits.any():
                chosen[task] = fits.argmax()
                free_cpu[chosen[task]] -= queue.cpu[task]
        return chosen


for policy in ["best-fit", FirstFitDecreasing]:
    replay = fm.replay("examples/manual/hooks/sizes.csv", policy, cluster="2:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
