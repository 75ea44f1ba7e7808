"""Remembers the state of a run's private modules, and finds what the run has changed in them."""

from __future__ import annotations

import hashlib
import logging
import operator
import pickle
import random
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from types import FunctionType, ModuleType, SimpleNamespace
from typing import Any

import numpy as np

from ._module_state import LOCK_TYPES
from ._parts import ABSENT, Route, is_record, named_parts

_IMMUTABLE = {bool, int, float, complex, str, bytes, type(None)}

_WITHOUT_RESULTS = (ModuleType, logging.Logger, random.Random, np.random.Generator, np.random.RandomState)


@dataclass(frozen=True)
class Change:
    """A change of one container. A change that is of no subclass cannot be passed on."""

    route: Route
    container: Any
    """The container in the run's copy of the module."""


@dataclass(frozen=True)
class PartsSet(Change):
    """Items or attributes are new, or have other values."""

    old: dict[Any, Any]
    new: dict[Any, Any]


@dataclass(frozen=True)
class Grown(Change):
    """A list has further items at its end, or a set has further members."""

    items: list[Any]


@dataclass(frozen=True)
class ArrayWritten(Change):
    """Elements of an array have other values."""

    old: Any


@dataclass(slots=True)
class _Saved:
    """A value with a shallow copy of its content, or with a checksum if the value belongs to a library."""

    value: Any
    content: Any
    parts: dict[Any, _Saved]
    """The parts that can change in place."""


class Snapshot:
    """The state of some modules."""

    def __init__(self) -> None:
        self._modules: dict[str, _Saved] = {}
        self._seen_ids: set[int] = set()
        self._first_array_by_buffer: dict[int, Any] = {}

    def add(self, modules: Iterable[ModuleType]) -> None:
        """Remember the present state of those modules that are new."""
        for module in modules:
            if module.__name__ not in self._modules:
                self.add_variables(module, named_parts(module))

    def add_variables(self, module: ModuleType, variables: Mapping[str, Any]) -> None:
        """Remember the present state of a module, without looking into its other variables."""
        self._modules[module.__name__] = _Saved(module, named_parts(module), self._save_parts(variables))

    def changes(self) -> Iterator[Change]:
        """Return all changes since the modules were added."""
        for name, saved in self._modules.items():
            yield from _changes(saved, (name,))

    def _save_parts(self, content: Mapping[Any, Any] | list[Any]) -> dict[Any, _Saved]:
        parts: dict[Any, _Saved] = {}
        values = content if isinstance(content, list) else content.values()
        if _IMMUTABLE.issuperset(map(type, values)):
            return parts
        for key, value in enumerate(content) if isinstance(content, list) else content.items():
            kind = type(value)
            is_constant = kind in _IMMUTABLE or (kind is tuple and _IMMUTABLE.issuperset(map(type, value)))
            if is_constant or id(value) in self._seen_ids:
                continue
            self._seen_ids.add(id(value))
            try:
                if saved := self._save(value):
                    parts[key] = saved
            except Exception:
                # A value that cannot be examined, such as a very deep one, must not fail the run.
                continue
        return parts

    def _save(self, value: Any) -> _Saved | None:
        content: Any
        if type(value) is dict:
            content = value.copy()
        elif isinstance(value, (list, deque, tuple)):
            content = list(value)
        elif isinstance(value, set):
            return _Saved(value, set(value), {})
        elif isinstance(value, np.ndarray):
            return _Saved(value, value.copy(), {}) if self._is_separate_memory(value) else None
        elif isinstance(value, dict) or is_record(value):
            content = named_parts(value)
        elif isinstance(value, _WITHOUT_RESULTS) or callable(value) or _is_hashed_by_value(value):
            return None
        else:
            return _Saved(value, _checksum(value), {})
        return _Saved(value, content, self._save_parts(content))

    def _is_separate_memory(self, array: Any) -> bool:
        """Return whether changes of an array reach neither a file nor an array that is remembered already."""
        if not array.flags.writeable or isinstance(array, np.memmap):
            return False
        # The first array of a buffer is usually the whole. Comparing all views would take quadratic time.
        first = self._first_array_by_buffer.setdefault(id(array if array.base is None else array.base), array)
        return first is array or not np.shares_memory(array, first)


def _changes(saved: _Saved, route: Route) -> Iterator[Change]:
    value, old = saved.value, saved.content
    new: Any = None
    if isinstance(old, dict):
        new = named_parts(value)
        if len(new) != len(old) or not (
            _are_identical(old, new) and _are_identical(old.values(), new.values())
        ):
            yield from (Change((*route, key), None) for key in old if key not in new)
            yield from _parts_set(saved, route, old, new)
    elif isinstance(old, list):
        new = list(value)
        if len(new) >= len(old) and _are_identical(old, new):
            if len(new) > len(old):
                yield Grown(route, value, new[len(old) :])
        elif len(new) == len(old) and isinstance(value, list):
            yield from _parts_set(saved, route, dict(enumerate(old)), dict(enumerate(new)))
        else:
            yield Change(route, value)
            return
    elif isinstance(old, set):
        if not old <= value:
            yield Change(route, value)
        if added := value - old:
            yield Grown(route, value, list(added))
    elif isinstance(old, np.ndarray):
        if old.shape != value.shape:
            yield Change(route, value)
        elif old.tobytes() != value.tobytes():
            yield ArrayWritten(route, value, old)
    elif _checksum(value) != old:
        yield Change(route, value)

    for key, inner in saved.parts.items():
        if (new.get(key) if isinstance(new, dict) else new[key]) is inner.value:
            try:
                yield from _changes(inner, (*route, key))
            except Exception:
                # The run has left something that cannot be examined.
                yield Change((*route, key), inner.value)


def _parts_set(saved: _Saved, route: Route, old: dict[Any, Any], new: dict[Any, Any]) -> Iterator[Change]:
    changed = {key: value for key, value in new.items() if not _is_unchanged(old.get(key, ABSENT), value)}
    earlier = {key: old[key] for key in changed if key in old}
    for key in earlier.keys() & saved.parts.keys():
        # The run may have changed the earlier value before it replaced that value.
        if type(earlier[key]) in (list, set, np.ndarray):
            earlier[key] = saved.parts[key].content
    if changed:
        yield PartsSet(route, saved.value, earlier, changed)


def _are_identical(left: Iterable[Any], right: Iterable[Any]) -> bool:
    return all(map(operator.is_, left, right))


def _is_unchanged(old: Any, new: Any) -> bool:
    return old is new or (type(old) is type(new) and type(old) in _IMMUTABLE and old == new)


def _is_hashed_by_value(value: Any) -> bool:
    """Return whether a value cannot change, like a date or a path."""
    method: Any = type(value).__hash__
    return method is not None and method is not object.__hash__


class _Describer(pickle.Pickler):
    """Writes a value's content, without looking up the user's definitions, which could import a module."""

    def reducer_override(self, value: Any) -> Any:
        is_definition = isinstance(value, type | FunctionType) and is_record(value)
        return (str, ()) if is_definition or isinstance(value, LOCK_TYPES) else NotImplemented


def _checksum(value: Any) -> bytes | None:
    """Return a checksum of a library's object, such as a data frame, or `None` if it cannot be pickled."""
    checksum = hashlib.sha256()
    describer = _Describer(SimpleNamespace(write=checksum.update))
    # Otherwise the bytes depend on which equal parts are one object.
    describer.fast = True
    try:
        describer.dump(value)
    except Exception:
        return None
    return checksum.digest()
