"""An example of the `order` hook."""

import fauxmaster as fm


class ShortestFirst(fm.Policy):
    """Starts the shortest job first."""

    def order(self, waiting, cell):
        return waiting.requested


for policy in ["least-loss", ShortestFirst]:
    replay = fm.replay("examples/manual/hooks/lengths.csv", policy, cluster="1:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
