"""Compares an imported module with a fresh copy, to find what has changed since it was imported."""

from __future__ import annotations

import inspect
import threading
from collections.abc import Iterator
from types import FunctionType, ModuleType
from typing import Any

import numpy as np

_LOCK_TYPES = (type(threading.Lock()), type(threading.RLock()))


def changed_attributes(imported: ModuleType, fresh: ModuleType) -> list[str]:
    """Return the attributes of an imported module that the fresh copy lacks, or has with another value."""
    changed = []
    for name, value in vars(imported).items():
        if name.startswith("__") or not name.isidentifier():
            continue
        try:
            is_same = name in vars(fresh) and _Comparison().same(value, vars(fresh)[name])
        except Exception:
            # The value is opaque, so it may differ.
            is_same = False
        if not is_same:
            changed.append(name)
    return changed


class _Comparison:
    """Compares values by their structure, because each copy of a module has its own classes."""

    def __init__(self) -> None:
        # The values are kept, so that their ids stay unique.
        self._begun: dict[tuple[int, int], object] = {}

    def same(self, left: Any, right: Any) -> bool:
        if left is right or (id(left), id(right)) in self._begun:
            return True
        if type(left).__qualname__ != type(right).__qualname__:
            return False
        if type(left) in (bool, int, float, complex):
            return repr(left) == repr(right)
        if type(left) in (str, bytes, set, frozenset) or inspect.iscode(left):
            return bool(left == right)

        self._begun[id(left), id(right)] = [left, right]
        left_parts, right_parts = _parts(left), _parts(right)
        return len(left_parts) == len(right_parts) and all(map(self.same, left_parts, right_parts))


def _parts(value: Any) -> list[Any]:
    """Return all that makes up a value."""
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
        return [value.__qualname__, value.__bases__, own]
    if isinstance(value, property):
        return [value.fget, value.fset]
    if isinstance(value, _LOCK_TYPES):
        return []
    if hasattr(value, "__wrapped__"):
        return [value.__wrapped__]
    # Pickle's description of an object has iterators over its items.
    return [list(part) if isinstance(part, Iterator) else part for part in value.__reduce_ex__(4)]
