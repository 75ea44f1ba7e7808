"""Passes on to the script what runs have added to their copies of the user's variables.

Only the script sees these additions. They are taken out for as long as a call of this package runs the
user's code, so they never change a result or a cache key. `_collectors` handles write-only variables instead.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from enum import Enum
from types import ModuleType
from typing import Any

from ._additions import Addition, Container, Count, Entry, Items, part_of
from ._data_flow import DataFlow
from ._snapshots import NotAnAdditionError, PrivateKeyError, additions, snapshot
from ._warnings import warn

STORED_SOURCE = ""
"""Stands for the module in which a run executes the stored source of a function."""


@dataclass(frozen=True, eq=False)
class Variable:
    """A variable of the user's code, of which each run of one function has a copy."""

    name: str
    module: str
    """The run's module that has the copy."""
    namespace: dict[str, Any]
    """Where the original is."""
    path: tuple[str, ...]
    """The name in the namespace. For an attribute of a class or a function, the attribute follows."""
    flow: DataFlow
    decides: bool
    """Whether the function's result may depend on the variable."""
    is_wanted: bool
    """Whether other code may read the variable."""


class _Loss(Enum):
    DECIDES = (
        "the runs have changed only their own copies of {name}, because what they return may depend on it; "
        "collect results in a separate list or counter, or return them from a metric function"
    )
    NOT_AN_ADDITION = (
        "the runs have changed only their own copies of {name}, because the change cannot be added up; "
        "append results to a list or count them with +=, or return them from a metric function"
    )
    PRIVATE_KEY = (
        "the runs have changed only their own copies of {name}, because each run has its own copy of the "
        "classes of its keys; use strings, numbers or tuples of these as keys"
    )
    OVERWRITTEN = (
        "several runs have set the same entry of {name}, which keeps only the last value; "
        "append to a list to keep all values"
    )


@dataclass
class _RunChanges:
    added: dict[Variable, list[Addition]] = field(default_factory=dict)
    lost: dict[Variable, _Loss] = field(default_factory=dict)


@dataclass
class _PassedOn:
    variable: Variable
    addition: Addition

    def owner(self) -> Any:
        return part_of(self.variable.namespace, *self.addition.path[:-1])


@dataclass(frozen=True)
class _KeyOrder:
    """The order that a dictionary had before its new entries were taken out."""

    entries: dict[Any, Any]
    keys: list[Any]

    def restore(self) -> None:
        for key in dict.fromkeys([*self.keys, *self.entries]):
            if key in self.entries:
                self.entries[key] = self.entries.pop(key)


@dataclass
class _Process:
    lock: threading.RLock = field(default_factory=threading.RLock)
    call_count: int = 0
    """How many calls of this package are running the user's code."""
    runs: list[_RunChanges] = field(default_factory=list)
    """The runs of these calls, in the order in which they began."""
    passed_on: list[_PassedOn] = field(default_factory=list)
    key_orders: list[_KeyOrder] = field(default_factory=list)


_process = _Process()


@dataclass(frozen=True)
class _Copy:
    variable: Variable
    namespace: dict[str, Any]
    initial: Any


class Watch:
    """Compares the variables of one function in one run with their initial state."""

    def __init__(self, variables: Sequence[Variable], collectors: Sequence[str]) -> None:
        self._variables = variables
        self._collectors = collectors
        self._seen: set[int] = set()
        self._copies: list[_Copy] = []
        self._changes = _RunChanges()
        if variables and _process.call_count:
            _process.runs.append(self._changes)

    def begin(self, modules: dict[str, ModuleType]) -> None:
        """Record the initial state of some of the run's modules."""
        for collector in self._collectors:
            module, _, name = collector.rpartition(".")
            self._seen.add(id(getattr(modules.get(module), name, None)))

        for variable in self._variables:
            if variable.module in modules and variable.name not in self._collectors:
                namespace = vars(modules[variable.module])
                value = part_of(namespace, *variable.path)
                if value is part_of(variable.namespace, *variable.path):
                    # The run changes the original, for example a list of an installed package.
                    self._seen.add(id(value))
                with suppress(RecursionError):
                    initial = snapshot(value, self._seen, needs_parts=not variable.decides)
                    self._copies.append(_Copy(variable, namespace, initial))

    def end(self) -> None:
        """Keep the changes until the call of this package ends."""
        for copy in self._copies:
            variable = copy.variable
            found = additions(
                variable.path, copy.initial, part_of(copy.namespace, *variable.path), variable.flow
            )
            try:
                if not variable.decides:
                    self._changes.added[variable] = list(found)
                elif any(found):
                    self._changes.lost[variable] = _Loss.DECIDES
            except (NotAnAdditionError, RecursionError) as error:
                loss = _Loss.PRIVATE_KEY if isinstance(error, PrivateKeyError) else _Loss.NOT_AN_ADDITION
                self._changes.lost[variable] = _Loss.DECIDES if variable.decides else loss


@contextmanager
def additions_hidden() -> Iterator[None]:
    """Hide what earlier runs have added. Afterwards, put that back, and pass on what new runs have added."""
    with _process.lock:
        if not _process.call_count:
            _process.key_orders = _key_orders(_process.passed_on)
            hidden = [one for one in reversed(_process.passed_on) if one.addition.take_out(one.owner())]
            _process.passed_on = hidden[::-1]
        _process.call_count += 1
    try:
        yield
    finally:
        losses: dict[Variable, _Loss] = {}
        with _process.lock:
            _process.call_count -= 1
            if not _process.call_count:
                _process.passed_on = [one for one in _process.passed_on if one.addition.put(one.owner())]
                while _process.key_orders:
                    _process.key_orders.pop().restore()
                losses = _pass_on(_process.runs)
                _process.runs = []
        texts = [
            loss.value.format(name=variable.name) for variable, loss in losses.items() if variable.is_wanted
        ]
        for text in dict.fromkeys(texts):
            warn(text)


def _key_orders(passed_on: list[_PassedOn]) -> list[_KeyOrder]:
    """Record the order of the dictionaries to which runs have added. A module's names need no order."""
    owners = (one.owner() for one in passed_on if isinstance(one.addition, Entry) and one.addition.path[1:])
    by_id = {id(owner): owner for owner in owners if isinstance(owner, dict)}
    return [_KeyOrder(entries, list(entries)) for entries in by_id.values()]


def _pass_on(runs: list[_RunChanges]) -> dict[Variable, _Loss]:
    """Add what the runs have added to the original variables, and return what is lost."""
    lost = {variable: loss for run in runs for variable, loss in run.lost.items()}
    losses = dict(lost)
    combined: dict[object, _PassedOn] = {}
    for variable, added in (entry for run in runs for entry in run.added.items()):
        for addition in () if variable in lost else added:
            place = (id(variable.namespace), addition.path, type(addition))
            total = combined.setdefault(place, _PassedOn(variable, addition)).addition
            if total is addition or isinstance(addition, Container):
                continue
            if isinstance(addition, Count | Items):
                total.value += addition.value
            else:
                total.value = addition.value
                losses[variable] = _Loss.OVERWRITTEN

    for one in combined.values():
        if one.addition.put(one.owner()):
            _process.passed_on.append(one)
        else:
            losses[one.variable] = _Loss.NOT_AN_ADDITION
    return losses
