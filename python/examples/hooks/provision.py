"""An example of the `provision` hook."""

import fauxmaster as fm


class RentOnDemand(fm.Policy):
    """Rents the machine only while there is work."""

    at_events = True

    def provision(self, cell):
        return {0: len(cell.waiting) + len(cell.running) > 0}


fixed = "1:cpu=4,price=6"
for_rent = "0:cpu=4,price=6,max=1,boot=60s"
for policy, cluster in [("least-loss", fixed), (RentOnDemand, for_rent)]:
    replay = fm.replay("examples/manual/hooks/gaps.csv", policy, cluster=cluster)
    print(replay.report["policy"], "costs", round(replay.report["metrics"]["cost"]["value"], 2))
