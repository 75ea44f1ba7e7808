"""Dominant resource fairness over time, which is `--queue drf`. Source: Ghodsi et al. (NSDI '11)."""

import sys

import numpy as np

import fauxmaster as fm


class Drf(fm.Policy):
    """Starts a job of the user with the least dominant share, until no job fits."""

    def schedule(self, queue, cell):
        jobs, running, machines = queue.jobs, cell.running, cell.machines
        users, user_of = np.unique(jobs.user, return_inverse=True)
        capacity = np.maximum(amounts(machines)[machines.up].sum(axis=0), 1)
        held = (users[:, None] == running.user) @ amounts(running)
        left = np.arange(len(queue))
        while len(left):
            order = left[np.argsort((held / capacity).max(axis=1)[user_of[left]], kind="stable")]
            at = next((at for at, job in enumerate(order) if queue.start(job)), None)
            if at is None:
                return
            job, left = order[at], np.sort(order[at + 1 :])
            held[user_of[job]] += amounts(jobs)[job] * queue.size[job]


def amounts(of):
    """Return milli-cores, bytes and milli-GPUs: whole numbers, so that equal shares stay equal."""
    return np.column_stack([of.cpu * 1000, of.ram * 2**30, of.gpu * 1000]).round()


STUDY = {
    "options": {"trace": "swf:examples/table/jobs.swf"},
    "vary": {"system": {"fcfs": {"queue": "fcfs"}, "Drf": {"policy": Drf}}},
    "metrics": ["wait_s.mean", "fairness"],
    "resample": True,
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=40, out="out/drf").summary())
