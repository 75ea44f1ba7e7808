"""An example of the `schedule` hook."""

import fauxmaster as fm


class Backfill(fm.Policy):
    """Lets a job overtake only if it does not delay the first waiting job."""

    def schedule(self, queue, cell):
        for job in range(len(queue)):
            if not queue.start(job):
                queue.protect(job)  # only the first call makes a reservation


for policy in ["least-loss", Backfill]:
    replay = fm.replay("examples/manual/hooks/queue.csv", policy, cluster="1:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
