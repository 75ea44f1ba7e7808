"""An example of the `timer` hook."""

import fauxmaster as fm


class Consolidate(fm.Policy):
    """Moves one task per call to the first machine."""

    base = "best-fit"
    every = 300
    migration_cost = 30

    def timer(self, cell):
        running = cell.running
        movable = running[(running.machine != 0) & (running.cpu <= cell.machines.free_cpu[0])]
        return {movable.id[0]: 0} if len(movable) else {}


for policy in ["best-fit", Consolidate]:
    replay = fm.replay("examples/manual/hooks/fragments.csv", policy, cluster="2:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
