"""An example of the `victims` hook."""

import fauxmaster as fm


class LeastLostWork(fm.Policy):
    """Evicts the task that has the fewest core-seconds to repeat."""

    base = "borg-hybrid"

    def victims(self, task, running, cell):
        return running.progress * running.cpu_limit


for policy in ["borg-hybrid", LeastLostWork]:
    replay = fm.replay("examples/manual/hooks/preemption.csv", policy, cluster="1:cpu=4")
    lost = {job["job_id"]: job["lost_work"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "loses", lost)
