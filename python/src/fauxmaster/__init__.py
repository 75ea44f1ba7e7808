"""Compare a custom scheduling policy with Borg-style and Kubernetes scheduling on recorded workloads.

>>> import fauxmaster as fm
>>> cell = fm.load("google-2011-t0")
>>> def tightest(task, machines):
...     return -machines.left_cpu_share
>>> print(fm.pack(cell, tightest).summary())  # doctest: +SKIP

A policy is the name of a built-in one (`policies()`) or a function:

- `score(task, machines)` returns a finite number for each machine; the largest wins. It is called for
  every task, with the machines on which the task fits. With `@by_class` it is called far less often.
- `plan(queue, machines)`, under `@plan(batch=1000)`, returns for each task of the queue the position
  of a machine, or -1 for none. A placement that does not fit is refused and reported.

In a replay, both kinds of function may take a third parameter, `now`. To change other decisions of the
scheduler, define hooks in a subclass of `Policy`.

`help(Machines)`, `help(Task)` and `help(Queue)` describe the columns with their units.
"""

from importlib.metadata import version as _version

from ._benchmark import Scorecard, benchmark
from ._cell import Cell, load
from ._compact import Compaction, compact
from ._fidelity import Fidelity, fidelity
from ._hooks import Policy
from ._native import Events, Machines, Now, Queue, Task
from ._pack import Packing, pack
from ._policy import PolicyLike, by_class, plan, policies
from ._refused import Refused
from ._replay import Replay, replay
from ._serve import serve, serve_kubernetes
from ._speeds import speeds
from ._study import Study, gather, study
from ._traces import jobs
from ._verify import Verification, verify
from ._view import BatchQueue, CellMachines, CellView, FinishedJobs, TaskEvents, Tasks
from ._why import Explanation, why

__version__ = _version("fauxmaster")

__all__ = [
    "BatchQueue",
    "Cell",
    "CellMachines",
    "CellView",
    "Compaction",
    "Events",
    "Explanation",
    "Fidelity",
    "FinishedJobs",
    "Machines",
    "Now",
    "Packing",
    "Policy",
    "PolicyLike",
    "Queue",
    "Refused",
    "Replay",
    "Scorecard",
    "Study",
    "Task",
    "TaskEvents",
    "Tasks",
    "Verification",
    "benchmark",
    "by_class",
    "compact",
    "fidelity",
    "gather",
    "jobs",
    "load",
    "pack",
    "plan",
    "policies",
    "replay",
    "serve",
    "serve_kubernetes",
    "speeds",
    "study",
    "verify",
    "why",
]
