"""Defragmentation by migration: drains the machines with the fewest tasks into the fullest ones."""

import sys

import numpy as np

import fauxmaster as fm


class Defragment(fm.Policy):
    """Tries to empty three machines every ten minutes."""

    base = "best-fit"
    every, migration_cost = 600, 30

    def timer(self, cell):
        tasks, machines, moves = cell.running[~cell.running.pinned], cell.machines, {}
        free = np.column_stack([machines.free_cpu, machines.free_ram])
        counts = np.bincount(tasks.machine, minlength=len(machines))
        used = np.flatnonzero(machines.up & (counts > 0))
        sources, targets = np.split(used[np.argsort(counts[used], kind="stable")], [3])
        for source in sources:
            here, left, found = tasks[tasks.machine == source], free.copy(), {}
            for at in np.argsort(-here.cpu, kind="stable"):
                need = (here.cpu[at], here.ram[at])
                fitting = targets[(left[targets] >= need).all(axis=1)]
                if not len(fitting):
                    break
                found[here.id[at]] = target = fitting[left[fitting, 0].argmin()]
                left[target] -= need
            else:
                moves, free = moves | found, left
        return moves


STUDY = {
    "options": {"trace": "part:200:google-2011-4h", "offered-load": 0.7},
    "vary": {"policy": ["best-fit", Defragment]},
    "metrics": ["empty_machines", "lost_work_core_hours"],
}

if __name__ == "__main__":
    STUDY["options"].update(it.split("=", 1) for it in sys.argv[1:])
    print(fm.study(STUDY, run="replay", seeds=10, out="out/defragment").summary())
