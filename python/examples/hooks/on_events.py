"""An example of the `on_events` hook."""

import fauxmaster as fm


class FewestStarts(fm.Policy):
    """Prefers the user who has had the fewest tasks started."""

    def __init__(self):
        self.starts = {}

    def on_events(self, events, cell):
        for user in events.user[events.kind == "schedule"]:
            self.starts[user] = self.starts.get(user, 0) + 1

    def order(self, waiting, cell):
        return [self.starts.get(user, 0) for user in waiting.user]


for policy in ["least-loss", FewestStarts]:
    replay = fm.replay("examples/manual/hooks/users.csv", policy, cluster="1:cpu=4")
    times = {job["job_id"]: job["starting_time"] for job in replay.jobs.sort_by("job_id").to_pylist()}
    print(replay.report["policy"], "starts", times)
