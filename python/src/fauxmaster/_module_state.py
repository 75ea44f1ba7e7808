"""Compares the user's modules and definitions with fresh copies, to find what this process has changed."""

from __future__ import annotations

import inspect
import random
import threading
from collections.abc import Callable, Iterator
from types import FunctionType, ModuleType
from typing import Any

import numpy as np

_LOCK_TYPES = (type(threading.Lock()), type(threading.RLock()))


def changed_attributes(imported: ModuleType, fresh: ModuleType, is_used: Callable[[str], bool]) -> list[str]:
    """Return the used attributes of an imported module that are missing or different in a fresh copy."""
    changed = []
    for name, value in vars(imported).items():
        if name.startswith("__") or not name.isidentifier() or not is_used(name):
            continue
        try:
            is_same = name in vars(fresh) and _Comparison(parts_of).same(value, vars(fresh)[name])
        except Exception:
            # The value is opaque, so it may differ.
            is_same = False
        if not is_same:
            changed.append(name)
    return changed


def have_shared_parts(values: list[Any]) -> bool:
    """Return whether a container or an array occurs twice in some values. Literals would separate the two."""
    seen: set[int] = set()
    waiting = list(values)
    while waiting:
        value = waiting.pop()
        if isinstance(value, np.ndarray) and isinstance(value.base, np.ndarray):
            value = value.base
        if isinstance(value, list | dict | set | np.ndarray):
            if id(value) in seen:
                return True
            seen.add(id(value))
        if isinstance(value, list | tuple | dict):
            waiting.extend(value.values() if isinstance(value, dict) else value)
    return False


def is_faithful_copy(original: Any, copy: Any) -> bool:
    """Return whether a function or a class has the attributes and defaults that its source gives it."""
    return _Comparison(_parts_beside_source).same(original, copy)


class _Comparison:
    """Compares values by their structure, because each copy of a module has its own classes."""

    def __init__(self, parts: Callable[[Any], list[Any]]) -> None:
        self._parts = parts
        # The values are kept, so that their ids stay unique.
        self._begun: dict[tuple[int, int], object] = {}

    def same(self, left: Any, right: Any) -> bool:
        left, right = (value.item() if isinstance(value, np.generic) else value for value in (left, right))
        if left is right or (id(left), id(right)) in self._begun:
            return True
        if type(left).__name__ != type(right).__name__:
            return False
        if type(left) in (bool, int, float, complex):
            return repr(left) == repr(right)
        if type(left) in (str, bytes) or inspect.iscode(left):
            return bool(left == right)

        self._begun[id(left), id(right)] = [left, right]
        left_parts, right_parts = self._parts(left), self._parts(right)
        return len(left_parts) == len(right_parts) and all(map(self.same, left_parts, right_parts))


def _parts_beside_source(value: Any) -> list[Any]:
    """Return the parts of a value without code, and without the state that each run should begin afresh."""
    if isinstance(value, FunctionType):
        defaults = [*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values()]
        return [value.__code__.co_name, [one for one in defaults if type(one) not in (list, dict, set)]]
    if isinstance(value, random.Random | np.random.Generator | np.random.RandomState):
        return []
    try:
        return parts_of(value)
    except Exception:
        # Only the type of an opaque value can be compared.
        return []


def parts_of(value: Any) -> list[Any]:
    """Return all that makes up a value."""
    if isinstance(value, set | frozenset):
        return sorted(value, key=repr)
    if type(value) in (list, tuple):
        return list(value)
    if type(value) is dict:
        return [*value.keys(), *value.values()]
    if isinstance(value, np.ndarray) and value.dtype.kind != "O":
        return [str(value.dtype), value.shape, value.tobytes()]
    if isinstance(value, ModuleType) or inspect.ismemberdescriptor(value):
        return [value.__name__]
    if isinstance(value, FunctionType):
        cells = [cell.cell_contents for cell in value.__closure__ or ()]
        return [value.__code__, value.__defaults__, value.__kwdefaults__, vars(value), cells]
    if isinstance(value, type):
        own = {
            name: part
            for name, part in vars(value).items()
            if isinstance(part, FunctionType) or not name.startswith(("__", "_abc_"))
        }
        return [value.__bases__, dict(sorted(own.items()))]
    if isinstance(value, property):
        return [value.fget, value.fset]
    if isinstance(value, _LOCK_TYPES):
        return []
    if hasattr(value, "__wrapped__"):
        return [value.__wrapped__]
    # Pickle's description of an object has iterators over its items.
    return [list(part) if isinstance(part, Iterator) else part for part in value.__reduce_ex__(4)]
