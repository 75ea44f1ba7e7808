"""An example of the `reserve` hook."""

import fauxmaster as fm


class RecentUsage(fm.Policy):
    """Reserves 10 % more CPU than a task used in the last five minutes."""

    def reserve(self, running, cell):
        return 1.1 * running.cpu_usage(300)[:, -1], None


options = {
    "cluster": "1:cpu=4,ram=8Gi",
    "usage": "examples/manual/hooks/idle-usage.csv",
    "reclaim": "baseline",
}
for policy in ["least-loss", RecentUsage]:
    replay = fm.replay("examples/manual/hooks/idle.csv", policy, **options)
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
