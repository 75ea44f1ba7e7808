"""A MILP for each batch of tasks, solved by HiGHS.

It places as many tasks of the batch as possible, and leaves as much CPU as RAM where it does.
"""

import numpy as np
from scipy.optimize import Bounds, LinearConstraint, milp
from scipy.sparse import eye_array, kron

import fauxmaster as fm


@fm.plan(batch=10)
def ilp(queue, machines):
    cpu = (machines.free_cpu - queue.cpu[:, None]) / machines.cpu  # tasks x machines
    ram = (machines.free_ram - queue.ram[:, None]) / np.where(machines.ram > 0, machines.ram, 1)
    cost = np.where(machines.fits, np.abs(cpu - ram), np.inf)
    near = np.unique(cost.argsort(axis=1)[:, :6])  # the six best machines of each task
    cost, fits = cost[:, near], machines.fits[:, near]

    each_machine = eye_array(len(near))
    apart = (np.unique(queue.job)[:, None] == queue.job) & queue.different_machines
    limits = [
        LinearConstraint(kron(eye_array(len(queue)), np.ones(len(near))), ub=1),  # one machine a task
        LinearConstraint(kron(queue.cpu, each_machine), ub=machines.free_cpu[near]),
        LinearConstraint(kron(queue.ram, each_machine), ub=machines.free_ram[near]),
        LinearConstraint(kron(apart, each_machine), ub=1),
    ]
    value = np.where(fits, 2 - cost, 0).ravel()
    # A limit on nodes and not on seconds: the answer does not depend on the computer's speed.
    options = {"mip_rel_gap": 0.01, "node_limit": 100}
    found = milp(-value, integrality=1, bounds=Bounds(0, fits.ravel()), constraints=limits, options=options)
    chosen = found.x.reshape(fits.shape) > 0.5
    return np.where(chosen.any(axis=1), near[chosen.argmax(axis=1)], -1)


if __name__ == "__main__":
    cell = fm.load("part:200:google-2011-t0")  # 200 machines of the cell, and what runs there
    for policy in ["best-fit", "borg-hybrid", ilp]:
        report = fm.pack(cell, policy).report
        placed, pending = report["placed_count"], report["pending_count"]
        print(f"{report['policy']}: {placed:,} tasks placed, {pending:,} pending")
