"""Passes on to the user's script what the runs of a study have collected in their private modules.

Each run begins with fresh modules, and sees nothing of other runs. Its changes reach the script's modules in
the order of the study's plan, whichever thread finishes first. A warning names each variable whose changes
cannot be passed on.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import ModuleType

from . import _passed_on
from ._combining import Combiner
from ._parts import ABSENT, Route, as_in_this_process, in_this_process, variable_of
from ._snapshots import ArrayWritten, Change, Grown, PartsSet, Snapshot
from ._updates import Updates
from ._warnings import warn


@dataclass(frozen=True)
class Collecting:
    """What a study knows about a function whose runs may collect results."""

    updates: Updates
    copied: Mapping[str, str]
    """The module of each variable that the stored source has copied, instead of importing that module."""


@dataclass
class Collection:
    """The private modules of one function during one run."""

    function: Collecting
    _of_modules: Snapshot = field(default_factory=Snapshot)
    _of_source: Snapshot = field(default_factory=Snapshot)

    def watch_source(self, source: ModuleType) -> None:
        """Remember the state of the variables that the stored source has copied from the user's modules."""
        copies = {name: value for name, value in vars(source).items() if name in self.function.copied}
        self._of_source.add_variables(source, copies)

    def watch_modules(self, modules: Iterable[ModuleType]) -> None:
        """Remember the state of the modules that have just been imported."""
        self._of_modules.add(modules)

    def changes(self) -> list[Change]:
        """Return what the run has changed in its modules."""
        return list(self._of_modules.changes())

    def changed_copies(self) -> set[str]:
        """Return the full names of the copied variables that the run has changed."""
        names = {route[1] for change in self._of_source.changes() for route in _routes(change)}
        return {f"{module}.{name}" for name, module in self.function.copied.items() if name in names}


@dataclass(frozen=True)
class _Collected:
    """The changes that one function has made in one run."""

    updates: Updates
    changes: list[Change]


class Collector:
    """Receives the changes of a study's runs, on any thread."""

    def __init__(self, functions: Mapping[str, Collecting]) -> None:
        self._functions = functions
        self._waiting: dict[int, list[_Collected]] = {}
        self._lost: set[str] = set()
        self._overwritten: set[str] = set()
        self._out_of_reach: set[str] = set()

    def collection(self, function: str) -> Collection | None:
        """Return what watches a run of a function, unless the function has no caller to collect for."""
        return Collection(self._functions[function]) if function in self._functions else None

    def receive(self, position: int, collection: Collection) -> set[str]:
        """Keep the changes of the run at a position until its turn. Return the variables that get some."""
        changes = collection.changes()
        changed_copies = collection.changed_copies()
        with _passed_on.LOCK:
            self._out_of_reach |= changed_copies
            self._waiting.setdefault(position, []).append(_Collected(collection.function.updates, changes))
        additions = (change for change in changes if type(change) is not Change)
        return {variable for change in additions for variable in _variables(change)}

    def pass_on(self, first_unfinished: float) -> None:
        """Pass on the changes of the runs before a position, so that these need no further memory."""
        with _passed_on.LOCK:
            for position in sorted(position for position in self._waiting if position < first_unfinished):
                for collected in self._waiting.pop(position):
                    for change in collected.changes:
                        self._pass_on_or_report(change, collected.updates)

    @contextmanager
    def during_study(self) -> Iterator[None]:
        """Pass on the remaining changes when a study ends or is interrupted, and warn of what is missing."""
        try:
            yield
        finally:
            self.pass_on(math.inf)
        for variable in sorted(self._out_of_reach):
            module = variable.rpartition(".")[0]
            warn(
                f"the runs have changed {variable}, but only in their own copies; to get what they collect "
                f"there, write `import {module}` in your script and use `{module}.NAME` in your functions"
            )
        for variable in sorted(self._lost):
            warn(f"the runs have changed {variable} in a way that cannot be passed on to your script")
        for variable in sorted(self._overwritten - self._lost):
            warn(
                f"several runs have set {variable} or the same part of it, so your script has only the value "
                "of the last run; to keep all values, append them to a list"
            )

    def _pass_on_or_report(self, change: Change, updates: Updates) -> None:
        if change.route[0] not in sys.modules:
            self._out_of_reach |= _variables(change)
            return
        try:
            is_passed_on = _apply(change, updates, Combiner(updates, self._overwritten))
        except Exception:
            # The user's own types take part, and may refuse anything.
            is_passed_on = False
        if not is_passed_on:
            self._lost |= _variables(change)


def _apply(change: Change, updates: Updates, combiner: Combiner) -> bool:
    """Make a change in the modules of this process, and return whether that was possible."""
    route = tuple(map(as_in_this_process, change.route))
    target = in_this_process(route)
    if target is change.container and target is not None:
        # The container belongs to a library, so the run has changed the original.
        return True
    if type(target).__name__ != type(change.container).__name__:
        return False

    if isinstance(change, Grown):
        _passed_on.grow(route, target, list(map(as_in_this_process, change.items)), updates)
    elif isinstance(change, ArrayWritten):
        elements = combiner.array(route, target, change.old, change.container)
        _passed_on.write_array(route, target, elements, updates)
    elif isinstance(change, PartsSet):
        values = {}
        for key, new in change.new.items():
            own_key = as_in_this_process(key)
            values[own_key] = combiner.part(target, (*route, own_key), change.old.get(key, ABSENT), new)
        _passed_on.set_parts(route, target, values, updates)
    return type(change) is not Change


def _routes(change: Change) -> list[Route]:
    """Return routes that lead at least to the variables which a change concerns."""
    if isinstance(change, PartsSet) and len(change.route) == 1:
        return [(*change.route, name) for name in change.new]
    return [change.route]


def _variables(change: Change) -> set[str]:
    return set(map(variable_of, _routes(change)))
