"""A score of one's own: leave as much CPU as RAM on each machine.

What is left of one resource is worth nothing where the other one has run out.
"""

import numpy as np

import fauxmaster as fm


@fm.by_class
def balanced(task, machines):
    return -np.abs(machines.left_cpu_share - machines.left_ram_share)


if __name__ == "__main__":
    cell = fm.load("part:1000:google-2011-t0")  # 1,000 machines of the cell, and what runs there
    for accounting in ["limits", "right-sized"]:
        for policy in ["best-fit", balanced]:
            report = fm.pack(cell, policy, accounting=accounting).report
            pending, empty = report["pending_count"], report["machines_empty"]
            print(f"{report['policy']} by {accounting}: {pending:,} tasks pending, {empty} machines empty")
