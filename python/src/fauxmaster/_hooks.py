"""Policies as classes, whose methods replace single decisions of a built-in policy."""

from __future__ import annotations

import difflib
import inspect
import warnings
from collections.abc import Callable
from datetime import timedelta
from numbers import Real
from typing import Any

import numpy as np

from . import _native
from ._view import BatchQueue, CellView, Joined, TaskEvents, Tasks

_PARAMETERS = {
    "order": "waiting, cell",
    "admit": "waiting, cell",
    "schedule": "queue, cell",
    "score": "task, machines, cell",
    "plan": "queue, machines, cell",
    "victims": "task, running, cell",
    "reserve": "running, cell",
    "peak": "cell",
    "timer": "cell",
    "resize": "cell",
    "provision": "cell",
    "on_events": "events, cell",
}
HOOKS = frozenset(_PARAMETERS)
_SCORE_WITH_BASE = "task, machines, cell, base"


class Policy:
    """A custom policy. Define any of these hooks; the policy `base` makes all other decisions.

    - `order(waiting, cell)`: a sort key for each waiting task of one priority; the smallest goes first.
    - `admit(waiting, cell)`: for each task that has never run, the earliest time to enter the queue.
    - `schedule(queue, cell)`: starts jobs of a `BatchQueue`, as a queue discipline does.
    - `score(task, machines, cell)` or `plan(queue, machines, cell)`: chooses machines for tasks.
    - `score(task, machines, cell, base)`: also gets the base policy's score of each machine, to add to.
    - `victims(task, running, cell)`: the cost of evicting each possible victim; infinity protects it.
    - `reserve(running, cell)`: `(cpu, ram)`, with a reservation for each task.
    - `peak(cell)`: `(cpu, ram)`, with a predicted peak for each machine.
    - `timer(cell)`: `{id of a task: row of its new machine, or -1 to evict it}`.
    - `resize(cell)`: `{id of a running task: new number of tasks of its elastic job}`.
    - `provision(cell)`: `{row of a machine: True to rent it, or False to drain and return it}`.
    - `on_events(events, cell)`: receives the `TaskEvents` since its last call, to keep state in `self`.

    `cell` is a `CellView`, and `waiting` and `running` are `Tasks`. The `task` of `score` and `victims`, and
    the `queue` of `plan`, also have the columns of `Tasks`.
    """

    base: str = _native.DEFAULT_POLICY
    """The built-in policy that makes all other decisions."""
    oracle: bool = False
    """Whether the policy may read `Tasks.remaining`. The report then says so."""
    noise: float = 0
    """The sigma of a log-normal error factor on `Tasks.remaining`, drawn once per job from the seed."""
    every: float = 300
    """Seconds between two calls of `timer`, `resize` and `provision`."""
    at_events: bool = False
    """Whether `timer`, `resize` and `provision` are also called when tasks arrive or end."""
    resize_cost: float | None = None
    """Seconds for which a resized job pauses. `resize` is called only if this is set."""
    migration_cost: float | None = None
    """Seconds that a migration adds to a task's run time. A policy with `timer` must set this."""


def is_class_policy(value: Any) -> bool:
    """Return whether a value is a subclass of `Policy`, or an instance of one."""
    return issubclass(value if isinstance(value, type) else type(value), Policy)


def place_of(function: Callable[..., Any], name: str) -> str:
    """Return name, file and line of a function."""
    plain = inspect.unwrap(function)
    code = getattr(plain, "__code__", None) or getattr(type(plain).__call__, "__code__", None)
    return f"{name} ({code.co_filename}, line {code.co_firstlineno})" if code else name


def _takes(method: Any, parameters: str) -> bool:
    try:
        inspect.signature(method).bind(*parameters.split())
    except TypeError:
        return False
    return True


class Bound:
    """The methods of an instance in the form that the native part reads."""

    def __init__(self, policy: Policy, name: str, by_class: bool) -> None:
        self._methods = {hook: it for hook in _PARAMETERS if (it := getattr(policy, hook, None)) is not None}
        # Policies that are older than these hooks may have a helper or an attribute of such a name.
        for hook in ("on_events", "provision"):
            if hook in self._methods and not _takes(self._methods[hook], _PARAMETERS[hook]):
                warnings.warn(
                    f"{name}.{hook} is not called: it needs (self, {_PARAMETERS[hook]})", stacklevel=2
                )
                del self._methods[hook]
        if "resize" in self._methods and policy.resize_cost is None:
            warnings.warn(f"{name}.resize is not called: it needs resize_cost", stacklevel=2)
            del self._methods["resize"]
        self.places = {hook: place_of(it, f"{name}.{hook}") for hook, it in self._methods.items()}
        score = self._methods.get("score")
        self.reads_base = (
            not by_class and not _takes(score, _PARAMETERS["score"]) and _takes(score, _SCORE_WITH_BASE)
        )
        self._check(policy, name, by_class)
        # A stored study gives a policy that names no base the default of its release.
        owners = [policy, *(it for it in type(policy).__mro__ if it is not Policy)]
        self.base = policy.base if any("base" in vars(it) for it in owners) else None
        self.noise = float(policy.noise) if policy.oracle else None
        times = (policy.every, policy.migration_cost, "resize" in self._methods and policy.resize_cost)
        self.timing = tuple(timedelta(seconds=float(it or 0)) for it in times)
        self.at_events = bool(policy.at_events) and not callable(policy.at_events)
        self._choose: Any = self._methods.get("score") or self._methods.get("plan")
        self.judge = self._judge if self._choose and not by_class else self._choose

    def _check(self, policy: Policy, name: str, by_class: bool) -> None:
        for other in dir(type(policy)):
            meant = difflib.get_close_matches(other, _PARAMETERS, 1, 0.8)
            if (
                meant
                and meant[0] not in self._methods
                and other not in _PARAMETERS
                and other[0] != "_"
                and callable(getattr(policy, other))
            ):
                problem = f"{name}.{other} is no hook: call it {meant[0]}, or _{other} if it is a helper"
                if meant[0] not in ("on_events", "resize", "provision"):
                    raise TypeError(problem)
                # Policies that are older than these hooks may have such a helper.
                warnings.warn(problem, stacklevel=2)
        for hook, method in self._methods.items():
            parameters = "task, machines" if by_class and hook == "score" else _PARAMETERS[hook]
            if not _takes(method, parameters) and not (hook == "score" and self.reads_base):
                raise TypeError(f"{self.places[hook]} has to be a method of (self, {parameters})")
        if {"score", "plan"} <= self._methods.keys():
            raise TypeError(f"{name} has both score and plan, but only one can choose machines")
        if not isinstance(policy.base, str):
            raise TypeError(f"{name}.base is {policy.base!r}: the name of a built-in policy is needed")
        if policy.noise and not policy.oracle:
            raise ValueError(f"{name}.noise needs `oracle = True`")
        costs = {"timer": "migration_cost", "resize": "resize_cost"}
        for setting in ["noise", "every", *(cost for hook, cost in costs.items() if hook in self._methods)]:
            value = getattr(policy, setting)
            if not (isinstance(value, Real) and 0 <= float(value) < 1e9):
                raise ValueError(f"{name}.{setting} is {value!r}: a number of at least 0 is needed")

    def _judge(
        self, wanted: Any, machines: _native.Machines, lens: _native.Lens, ids: np.ndarray, *base: np.ndarray
    ) -> Any:
        return self._choose(Joined(wanted, Tasks(lens, ids)), machines, CellView(lens), *base)

    def call(self, hook: str, lens: _native.Lens, ids: np.ndarray, *of_events: np.ndarray) -> np.ndarray:
        """Ask a method, and return its answer as a flat array."""
        tasks, cell = Tasks(lens, ids), CellView(lens)
        try:
            if of_events:
                self._methods[hook](TaskEvents(lens, ids, *of_events), cell)
                return np.empty(0)
            answer = self._ask(hook, tasks, cell)
            if hook in ("order", "admit", "victims") and np.isnan(answer).any():
                self._blame_absent_resource(hook, cell)
            return answer
        except Exception as error:
            # This raises if a hook inside has failed, whose exception then wins.
            about = f" about task {tasks.job[0]}/{tasks.index[0]}" if len(tasks) else ""
            more = f" and {len(tasks) - 1} more" if len(tasks) > 1 else ""
            error.add_note(f"This happened when {self.places[hook]} was asked{about}{more}, at {cell.now} s.")
            raise

    def _blame_absent_resource(self, hook: str, cell: CellView) -> None:
        """Raise if the hook has read a capacity that is 0 everywhere."""
        read = vars(cell.machines)
        for name in ("ram", "disk", "gpu"):
            if name in read and not read[name].any():
                raise ValueError(
                    f"{self.places[hook]} returned NaN. `cell.machines.{name}` is 0 on every machine, since "
                    f"the trace states none; `free_{name}_share` needs no division"
                )

    def _ask(self, hook: str, tasks: Tasks, cell: CellView) -> np.ndarray:
        method = self._methods[hook]
        match hook:
            case "victims":
                return self._numbers(hook, method(Joined(None, tasks[0]), tasks[1:], cell), len(tasks) - 1)
            case "reserve":
                return self._amounts(hook, method(tasks, cell), len(tasks))
            case "peak":
                return self._amounts(hook, method(cell), len(cell.machines))
            case "timer":
                return self._pairs(hook, method(cell), -1, "id of a task: row of a machine, or -1")
            case "resize":
                return self._pairs(hook, method(cell), 0, "id of a task: number of tasks of its job")
            case "provision":
                return self._pairs(hook, method(cell), 0, "row of a machine: whether to have it")
            case "schedule":
                if method(BatchQueue(tasks, cell), cell) is not None:
                    raise ValueError(f"{self.places[hook]} returned something: it acts by queue.start(job)")
                return np.empty(0)
        return self._numbers(hook, method(tasks, cell), len(tasks))

    def _numbers(self, hook: str, answer: Any, count: int) -> np.ndarray:
        array = np.asarray(answer)
        # A mask is a fine key or cost, but as times it would admit everything.
        if array.dtype.kind not in ("iuf" if hook == "admit" else "biuf") or array.shape != (count,):
            got = "None" if answer is None else f"an array of {array.dtype} with shape {array.shape}"
            raise ValueError(f"{self.places[hook]} returned {got}: {count} numbers are needed")
        return np.ascontiguousarray(array, np.float64)

    def _amounts(self, hook: str, answer: Any, count: int) -> np.ndarray:
        if not isinstance(answer, tuple) or len(answer) != 2:
            raise ValueError(f"{self.places[hook]} has to return (cpu, ram); None leaves one to the base")
        both = [np.full(count, np.nan) if it is None else self._numbers(hook, it, count) for it in answer]
        return np.column_stack(both).ravel()

    def _pairs(self, hook: str, answer: Any, least: int, meaning: str) -> np.ndarray:
        numbers = {} if answer is None else answer
        if isinstance(numbers, dict):
            flat = [it for pair in numbers.items() for it in pair]
            if all(isinstance(it, int | np.integer | np.bool_) and it >= least for it in flat):
                return np.array(flat, np.int64)
        raise ValueError(f"{self.places[hook]} has to return {{{meaning}}}")
