"""The cell as a hook sees it: tables whose columns are made when they are first read."""

from __future__ import annotations

import math
from functools import cached_property
from typing import Any, Self

import numpy as np
from numpy.typing import ArrayLike

from . import _native

_WINDOW_SECONDS = 300
_HISTORY_HOURS = 168


class _Column:
    def __init__(self, about: str) -> None:
        self.__doc__ = about

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, table: _Table | None, owner: type) -> Any:
        if table is None:
            return self
        column = vars(table)[self._name] = table._lens.column(table._kind, self._name, table._rows)
        return column


class _Share(property):
    def __init__(self, resource: str) -> None:
        def share(table: _Table) -> np.ndarray:
            free, capacity = getattr(table, f"free_{resource}"), getattr(table, resource)
            return np.asarray(np.divide(free, capacity, out=np.zeros(len(table)), where=capacity > 0))

        super().__init__(share)
        self.__doc__ = f"`free_{resource}` as a fraction of `{resource}`; 0 without capacity."


class _Table:
    _kind = "tasks"

    def __init__(self, lens: _native.Lens, rows: np.ndarray) -> None:
        self._lens, self._rows = lens, rows

    def __len__(self) -> int:
        return len(self._rows)

    def __getitem__(self, chosen: Any) -> Self:
        """Return some rows, by a mask, a slice or positions."""
        return type(self)(self._lens, np.atleast_1d(self._rows[chosen]))

    def __repr__(self) -> str:
        return f"<fauxmaster.{type(self).__name__}: {len(self)} rows>"


class _TaskTable(_Table):
    """A table whose rows are tasks, which also have the extra columns of their job table."""

    def extra(self, name: str) -> np.ndarray:
        """Return an extra column of the job table. Unlike an attribute, this works for any name."""
        key = f"extra {name}"
        if key not in vars(self):
            vars(self)[key] = self._lens.extra(name, self._rows)
        column: np.ndarray | None = vars(self)[key]
        if column is None:
            known = ", ".join(self._lens.extra_names())
            extra = f"the job table's extra columns are {known}" if known else "there are no extra columns"
            raise AttributeError(
                f"{type(self).__name__} has no column {name!r}; {extra}", name=name, obj=self
            )
        return column

    def __getattr__(self, name: str) -> np.ndarray:
        if name.startswith("_"):
            raise AttributeError(name)
        return self.extra(name)


class Tasks(_TaskTable):
    """Tasks as read-only numpy columns. Times are seconds, CPU is in cores, RAM and disk are in GiB.

    In a replay, an extra column of the job table such as `deadline` is available as `tasks.deadline`, or as
    `tasks.extra("deadline")`.
    """

    job = _Column("Name of the job.")
    index = _Column("Number of the task in its job.")
    user = _Column("Name of the user.")
    logical_name = _Column("A number shared by jobs that run the same program; -1 if unknown.")
    priority = _Column("Priority, 0 to 450; larger is more important.")
    band = _Column("free, batch, mid, production or monitoring.")
    tasks_in_job = _Column("Size of the job in the trace, including tasks that have not arrived yet.")
    min_tasks = _Column("Minimum number of tasks of an elastic job; for other jobs, `tasks_in_job`.")
    tasks_now = _Column("Current number of tasks of the job.")
    max_tasks = _Column("Maximum number of tasks of an elastic job.")
    kind = _Column("Kind of the job, as named in a speed table; empty if it has none.")
    speed = _Column("Current speed, including interference and CPU contention; 0 while the task waits.")
    pinned = _Column("Whether the task is tied to its machine.")
    cpu = _Column("CPU that the task is charged: its limit or its reservation.")
    ram = _Column("RAM that the task is charged.")
    disk = _Column("Disk that the task is charged.")
    gpu = _Column("GPUs in devices.")
    cpu_limit = _Column("CPU that the task requested.")
    ram_limit = _Column("RAM that the task requested.")
    machine = _Column("Row of its machine in `cell.machines`; -1 while it waits.")
    initial = _Column("Whether the task existed when the replay began. Its times then count from there.")
    submitted = _Column("Time of its first submission.")
    requested = _Column("The user's estimate of its run time; NaN without one.")
    age = _Column("Time since the task last started.")
    progress = _Column("Running time that a restart would repeat.")
    remaining = _Column("Run time that is left; infinite if it runs until killed. Needs `oracle = True`.")

    @property
    def id(self) -> np.ndarray:
        """The task's key for `timer` and `resize`. Across calls, identify tasks by `job` and `index`."""
        return self._rows

    @property
    def pod_label(self) -> Any:
        """`pod_label(key, default="")` returns the value of a Kubernetes pod's label for each task."""
        # A job table may have had an extra column of this name before pods had labels.
        if "pod_label" in self._lens.extra_names():
            return self.extra("pod_label")
        return lambda key, default="": self._lens.pod_label(self._rows, key, default)

    def speed_on(self, rows: ArrayLike, tasks: ArrayLike | None = None, spread: int = 0) -> np.ndarray:
        """Return the speed of each task's job on each machine in `rows`, without interference.

        The result has a row per task and a column per machine. `tasks` assumes another number of tasks,
        either one number for all jobs or one per job. Outside a job's size limits, the speed is 0. `spread`
        is 1 for a gang on several machines of the given type, and 2 for a gang in several racks.
        """
        if spread not in (0, 1, 2):
            raise ValueError(f"spread is {spread!r}: 0, 1 or 2 is needed")
        counts = np.broadcast_to(self.tasks_now if tasks is None else tasks, len(self))
        rows = np.atleast_1d(rows)
        if any(it.size and it.dtype.kind not in "iu" for it in (counts, rows)) or rows.ndim > 1:
            raise TypeError("speed_on takes whole numbers: the `row` of machines, and numbers of tasks")
        speeds = self._lens.speeds(self._rows, counts.astype(np.int64), rows.astype(np.int64), int(spread))
        return speeds.reshape(len(self), len(rows))

    def cpu_usage(self, seconds: float) -> np.ndarray:
        """Return the CPU usage in the last `seconds`, with a row per task and a column per five minutes.

        The last column is the latest complete window. Windows before the task's current run are NaN. If the
        trace records no usage, the values come from a model.
        """
        return self._usage(False, seconds)

    def ram_usage(self, seconds: float) -> np.ndarray:
        """Return the RAM usage, in the layout of `cpu_usage`."""
        return self._usage(True, seconds)

    def cpu_peaks(self) -> np.ndarray:
        """Return a row for each task, with its service's peak CPU per task in each of the past 168 hours.

        The present hour is last, and hours without a measurement are NaN. Earlier deployments count too.
        """
        return self._peaks()[:, :, 0]

    def ram_peaks(self) -> np.ndarray:
        """Return the hourly peaks of RAM, in the layout of `cpu_peaks`."""
        return self._peaks()[:, :, 1]

    def _peaks(self) -> np.ndarray:
        return self._lens.hourly_peaks(self._rows).reshape(len(self), _HISTORY_HOURS, 2)[:, ::-1]

    def _usage(self, of_ram: bool, seconds: float) -> np.ndarray:
        if not 0 < seconds <= 31 * 86_400:
            raise ValueError(f"usage of {seconds} seconds: the look-back is above 0 and at most 31 days")
        count = math.ceil(seconds / _WINDOW_SECONDS)
        return self._lens.usage(self._rows, of_ram, count).reshape(len(self), count)[:, ::-1]


class TaskEvents(_TaskTable):
    """Arrivals, starts and ends of tasks, oldest first, as read-only numpy columns."""

    job = _Column("Name of the job.")
    index = _Column("Number of the task in its job.")
    user = _Column("Name of the user.")
    priority = _Column("Priority, 0 to 450; larger is more important.")
    band = _Column("free, batch, mid, production or monitoring.")
    cpu_limit = _Column("CPU that the task requested.")
    ram_limit = _Column("RAM that the task requested.")
    gpu = _Column("GPUs in devices.")

    def __init__(self, lens: _native.Lens, rows: np.ndarray, *columns: np.ndarray) -> None:
        super().__init__(lens, rows)
        self._columns = columns

    def __getitem__(self, chosen: Any) -> Self:
        """Return some rows, by a mask, a slice or positions."""
        return type(self)(self._lens, *(np.atleast_1d(it[chosen]) for it in (self._rows, *self._columns)))

    @property
    def seconds(self) -> np.ndarray:
        """Time on the trace's clock."""
        return self._columns[0]

    @property
    def kind(self) -> np.ndarray:
        """One of submit, schedule, evict, fail, finish, kill and lost."""
        return self._columns[1]

    @property
    def machine(self) -> np.ndarray:
        """Row of the machine on which the task started or ended; -1 if it had none."""
        return self._columns[2]


class CellMachines(_Table):
    """All machines as read-only numpy columns, in the order of their rows."""

    _kind = "machines"
    row = _Column("Number of the machine, as in `tasks.machine` and the `machines.row` of a score.")
    name = _Column("Name of the machine in the trace.")
    type = _Column("Machine type, as named in a speed table; empty if it has none.")
    price = _Column("Price per hour; 0 if it is not stated.")
    idle_watts = _Column("Power without load; 0 if it is not stated.")
    peak_watts = _Column("Power at full load.")
    boot = _Column("Seconds from renting the machine until it accepts tasks.")
    spot = _Column("Whether this is a spot machine, which the provider can take back.")
    state = _Column("Under an autoscaler: owned, available, unavailable, booting or rented.")
    up = _Column("Whether the machine accepts tasks now.")
    tasks = _Column("Number of tasks on the machine.")
    cpu = _Column("Capacity in cores.")
    ram = _Column("Capacity in GiB; 0 if it is not stated.")
    disk = _Column("Capacity in GiB; 0 if it is not stated.")
    gpu = _Column("Number of GPU devices.")
    free_cpu = _Column("Cores that are not charged to a task.")
    free_ram = _Column("RAM in GiB that is not charged to a task.")
    free_disk = _Column("Disk in GiB that is not charged to a task.")
    free_gpu = _Column("GPUs that are not charged to a task.")
    free_cpu_share = _Share("cpu")
    free_ram_share = _Share("ram")
    free_disk_share = _Share("disk")
    free_gpu_share = _Share("gpu")

    def node_label(self, key: str, default: str = "") -> np.ndarray:
        """Return the value of a Kubernetes node's label for each machine, or `default` without the label."""
        return self._lens.node_label(self._rows.tolist(), key, default)


class FinishedJobs(_Table):
    """Jobs that have ended, the latest last, as read-only numpy columns."""

    _kind = "finished"
    job = _Column("Name of the job.")
    user = _Column("Name of the user.")
    logical_name = _Column("A number shared by jobs that run the same program; -1 if unknown.")
    submitted = _Column("Time of its submission.")
    started = _Column(
        "First start of a task. It is NaN if no task started, and can be NaN for a job older than the replay."
    )
    finished = _Column("End of its last task.")
    requested = _Column("The user's estimate of the run time; NaN without one.")
    success = _Column("Whether the job finished successfully.")


class CellView:
    """The cell as a hook sees it. After the hook returns, only columns that it has read are available."""

    def __init__(self, lens: _native.Lens) -> None:
        self._lens = lens

    @cached_property
    def now(self) -> float:
        """Seconds on the trace's clock, or since 1970 in a live cell; 0 in a packing."""
        return self._lens.now()

    @cached_property
    def running(self) -> Tasks:
        """The running tasks, including those that were running when the replay began."""
        return Tasks(self._lens, self._lens.ids(True))

    @cached_property
    def waiting(self) -> Tasks:
        """The waiting tasks of all priorities, admitted or not."""
        return Tasks(self._lens, self._lens.ids(False))

    @cached_property
    def machines(self) -> CellMachines:
        """All machines."""
        return CellMachines(self._lens, np.arange(self._lens.counts()[0]))

    @cached_property
    def finished(self) -> FinishedJobs:
        """The jobs that have ended."""
        return FinishedJobs(self._lens, np.arange(self._lens.counts()[1]))

    def carbon(self, seconds: ArrayLike) -> np.ndarray:
        """Return the carbon intensity in grams of CO2 per kWh at these trace times, even future ones."""
        times = np.asarray(seconds, float)
        return np.reshape(self._lens.carbon(times.ravel().tolist()), times.shape)


class BatchQueue:
    """The waiting jobs of one priority. A job is a gang or a single task, identified by its position."""

    def __init__(self, jobs: Tasks, cell: CellView) -> None:
        self._jobs, self._cell, self._lens = jobs, cell, cell._lens

    def __len__(self) -> int:
        return len(self._jobs)

    @property
    def jobs(self) -> Tasks:
        """The largest task of each job."""
        return self._jobs

    @cached_property
    def size(self) -> np.ndarray:
        """The number of tasks that start together."""
        return np.array([self._lens.size(job) for job in range(len(self))])

    def start(self, job: int) -> bool:
        """Start a job if all of it fits and it delays no reservation. Return whether it did."""
        has_started = self._lens.start(job)
        if has_started:
            for table in ("running", "waiting", "machines"):
                vars(self._cell).pop(table, None)
        return has_started

    def protect(self, job: int) -> None:
        """Reserve the earliest gap for a job during this call, unless another job is protected already."""
        self._lens.protect(job)

    def reserve(self, job: int) -> float | None:
        """Reserve the earliest gap for a job until it starts. Return its time, or `None` without a gap."""
        return self._lens.reserve(job)

    def block(self) -> None:
        """Let nothing else start now, not even jobs of lower priorities."""
        self._lens.block()

    def wake_at(self, seconds: float) -> None:
        """Ask for another call at a later time, even if nothing happens."""
        if not self._cell.now < seconds < 1e12:
            raise ValueError(f"wake_at({seconds}) needs a time after now, which is {self._cell.now}")
        self._lens.wake_at(math.ceil(seconds * 1000))


class Joined:
    """A `Task` or a `Queue` that also has the columns of `Tasks`."""

    def __init__(self, native: Any, tasks: Tasks) -> None:
        self._native, self._tasks = native, tasks

    def __getattr__(self, name: str) -> Any:
        if hasattr(type(self._native), name):
            return getattr(self._native, name)
        column = getattr(self._tasks, name)
        return column if isinstance(self._native, _native.Queue) or callable(column) else column[0].item()

    def speed_on(self, rows: ArrayLike, tasks: ArrayLike | None = None, spread: int = 0) -> np.ndarray:
        """Return the same as `Tasks.speed_on`, and for a single task its row."""
        speeds = self._tasks.speed_on(rows, tasks, spread)
        return speeds if isinstance(self._native, _native.Queue) else np.asarray(speeds[0])

    def extra(self, name: str) -> Any:
        """Return the same as `Tasks.extra`, and for a single task its value."""
        column = self._tasks.extra(name)
        return column if isinstance(self._native, _native.Queue) else column[0].item()

    @property
    def pod_label(self) -> Any:
        """The same as `Tasks.pod_label`, and for a single task its value."""
        of_tasks = self._tasks.pod_label
        if isinstance(self._native, _native.Queue):
            return of_tasks
        if callable(of_tasks):
            return lambda key, default="": of_tasks(key, default)[0].item()
        return of_tasks[0].item()

    def __dir__(self) -> list[str]:
        return sorted({*dir(self._native), *dir(self._tasks)})

    def __len__(self) -> int:
        return len(self._tasks)

    def __getitem__(self, position: int) -> Joined:
        return Joined(self._native[position], self._tasks[position])
