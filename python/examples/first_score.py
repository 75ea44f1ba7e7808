"""Pack a cell with a custom score."""

import fauxmaster as fm


@fm.by_class
def balanced(task, machines):
    return -abs(machines.left_cpu_share - machines.left_ram_share)


if __name__ == "__main__":
    cell = fm.load("part:200:google-2011-t0")
    print(fm.pack(cell, "best-fit"))
    print(fm.pack(cell, balanced))
