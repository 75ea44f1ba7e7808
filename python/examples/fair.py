"""Dominant-resource fairness: the user with the smallest dominant share gets the next machine.

A user's dominant share is the larger one of their shares of all CPU and of all RAM (Ghodsi et al., NSDI '11).
"""

import heapq

import numpy as np

import fauxmaster as fm


@fm.plan(batch=1_000_000)  # the whole queue at once
def fair(queue, machines):
    free = np.column_stack([machines.free_cpu, machines.free_ram])
    wanted = np.column_stack([queue.cpu, queue.ram])
    total = np.maximum(free.sum(axis=0), 1e-9)  # a job log has no memory
    users, user_of = np.unique(queue.user, return_inverse=True)
    waiting = [list(np.flatnonzero(user_of == user)[::-1]) for user in range(len(users))]
    held = np.zeros((len(users), 2))
    apart = {job: np.ones(len(machines), bool) for job in set(queue.job[queue.different_machines])}
    possible = machines.fits  # also knows disk, constraints and the tasks that already run
    rows = np.full(len(queue), -1)
    turns = [(0.0, user) for user in range(len(users))]
    while turns:
        _, user = heapq.heappop(turns)
        task = waiting[user].pop()
        allowed = apart.get(queue.job[task], True)  # where none of the job's tasks is, if they have to differ
        fits = np.flatnonzero((free >= wanted[task]).all(axis=1) & possible[task] & allowed)
        if len(fits):
            rows[task] = fits[free[fits].sum(axis=1).argmin()]
            free[rows[task]] -= wanted[task]
            held[user] += wanted[task]
            if allowed is not True:
                allowed[rows[task]] = False
        if waiting[user]:
            heapq.heappush(turns, ((held[user] / total).max(), user))
    return rows


def served(cell, packing):
    """Return for each user the share of their tasks that got a machine."""
    tasks = cell.tasks.select(["job", "index", "user"]).join(
        packing.placements, ["job", "index"], join_type="inner"
    )
    by_user = tasks.group_by("user").aggregate([("index", "count"), ("machine", "count")])
    return np.divide(by_user["machine_count"], by_user["index_count"])


if __name__ == "__main__":
    cell = fm.load("part:2000:google-2011-t0")  # 2,000 machines of the cell, and what runs there
    for policy in ["best-fit", fair]:
        packing = fm.pack(cell, policy)
        shares, pending = served(cell, packing), packing.report["pending_by_band"]
        print(
            f"{packing.report['policy']}: {(shares == 1).sum()} of {len(shares)} users got all, "
            f"{(shares < 0.5).sum()} less than half; pending: {pending}"
        )
