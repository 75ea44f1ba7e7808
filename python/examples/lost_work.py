"""Victims by least lost work. `fm.serve(LeastLostWork)` lets the same class place a live cell."""

import sys

import fauxmaster as fm


class LeastLostWork(fm.Policy):
    """Evicts the tasks that have the fewest core-seconds to repeat."""

    base = "borg-hybrid"

    def victims(self, task, running, cell):
        return running.progress * running.cpu_limit


STUDY = {
    "options": {"trace": "part:200:google-2011-4h", "offered-load": 1},
    "vary": {"policy": ["borg-hybrid", LeastLostWork]},
    "metrics": ["lost_work_core_hours", "preemptions"],
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=10, out="out/lost_work").summary())
