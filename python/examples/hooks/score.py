"""An example of the `score` hook."""

import fauxmaster as fm


class Emptiest(fm.Policy):
    """Chooses the machine with the most free CPU."""

    base = "best-fit"

    def score(self, task, machines, cell):
        return machines.free_cpu


for policy in ["best-fit", Emptiest]:
    replay = fm.replay("examples/manual/hooks/sizes.csv", policy, cluster="2:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
