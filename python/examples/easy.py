"""EASY backfilling, which is `--queue easy`. Source: Lifka (JSSPP '95)."""

import sys

import fauxmaster as fm


class Easy(fm.Policy):
    """Lets jobs overtake the first one that does not fit, if they do not delay it."""

    def schedule(self, queue, cell):
        for job in range(len(queue)):
            if not queue.start(job):
                queue.protect(job)  # only the first gets the reservation


STUDY = {
    "options": {"trace": "swf:examples/table/jobs.swf"},
    "vary": {"system": {"fcfs": {"queue": "fcfs"}, "Easy": {"policy": Easy}}},
    "metrics": ["wait_s.mean", "bounded_slowdown.mean"],
    "resample": True,
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=40, out="out/easy").summary())
