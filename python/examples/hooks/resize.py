"""An example of the `resize` hook."""

import fauxmaster as fm


class Grow(fm.Policy):
    """Grows every elastic job to its maximum size."""

    every = 300
    resize_cost = 30

    def resize(self, cell):
        jobs = cell.running[cell.running.index == 0]  # one task per job
        return dict(zip(jobs.id, jobs.max_tasks, strict=True))


options = {
    "cluster": "1:gpu=4",
    "columns": "min-tasks=1,max-tasks=4",
    "speeds": "examples/manual/hooks/elastic-speeds.csv",
}
for policy in ["least-loss", Grow]:
    replay = fm.replay("examples/manual/hooks/elastic.csv", policy, **options)
    times = {job["job_id"]: job["finish_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "finishes", times)
