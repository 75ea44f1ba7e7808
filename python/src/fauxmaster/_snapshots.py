"""Records the state of a value before a run, and finds what the run has added to the value."""

from __future__ import annotations

import pickle
import random
from collections import Counter, deque
from collections.abc import Iterator
from copy import copy
from dataclasses import dataclass
from functools import cache, cached_property
from numbers import Number
from types import FunctionType, MemberDescriptorType, ModuleType, SimpleNamespace
from typing import Any

import numpy as np

from ._additions import MISSING, Addition, Container, Count, Entry, Items, default_number
from ._data_flow import DataFlow
from ._places import is_installed

_IMMUTABLE = {int, float, bool, str, bytes, type(None)}

_WITHOUT_RESULTS = (ModuleType, random.Random, np.random.Generator, np.random.RandomState)

_is_installed = cache(is_installed)


class NotAnAdditionError(Exception):
    """A run has replaced or removed something, or has changed a value whose parts are unknown."""


class PrivateKeyError(NotAnAdditionError):
    """A run has added something under a key that equals no key of the script or of another run."""


@dataclass(slots=True)
class _Snapshot:
    kind: type
    content: dict[Any, Any] | set[Any] | bytes
    """The snapshots of the parts, the members of a set, or the pickle of any other value."""


def snapshot(value: Any, seen: set[int], needs_parts: bool = True) -> Any:
    """Record a value. A value that is immutable, or whose id is in `seen`, stands for itself.

    A record without parts is quicker for a large table, but shows only whether the value has changed.
    """
    if type(value) in _IMMUTABLE or id(value) in seen:
        return value
    if callable(value) or isinstance(value, (Number, *_WITHOUT_RESULTS)):
        return value
    seen.add(id(value))
    content = _content(value) if needs_parts else _pickled(value) or _content(value)
    if isinstance(content, dict):
        content = {key: snapshot(part, seen) for key, part in content.items()}
    return _Snapshot(type(value), content)


def _content(value: Any) -> dict[Any, Any] | set[Any] | bytes:
    if isinstance(value, dict):
        return value
    if isinstance(value, list | deque | tuple):
        return dict(enumerate(value))
    if isinstance(value, set):
        return set(value)
    if isinstance(value, SimpleNamespace) or not _is_installed(type(value).__module__):
        names = [*getattr(value, "__dict__", ()), *_slots(type(value))]
        return {name: getattr(value, name, None) for name in names if _is_state(type(value), name)}
    return _pickled(value)


def _is_state(kind: type, attribute: str) -> bool:
    return not attribute.startswith("__") and not isinstance(getattr(kind, attribute, None), cached_property)


def _slots(kind: type) -> Iterator[str]:
    for base in kind.__mro__:
        if "__slots__" in vars(base):
            yield from (name for name, slot in vars(base).items() if isinstance(slot, MemberDescriptorType))


def _is_private_key(key: Any) -> bool:
    """Return whether comparing a key depends on a class or a function of which each run has its own copy."""
    if isinstance(key, tuple | frozenset):
        return any(map(_is_private_key, key))
    if isinstance(key, str | bytes | Number):
        return False
    definition = key if isinstance(key, type | FunctionType) else type(key)
    return not _is_installed(definition.__module__)


def _pickled(value: Any) -> bytes:
    try:
        return pickle.dumps(value)
    except Exception:
        # Locks, open files and objects of a run's own classes have no pickle.
        return b""


def additions(
    path: tuple[Any, ...], old: Any, new: Any, flow: DataFlow, is_summed: bool | None = None
) -> Iterator[Addition]:
    """Compare a value with its snapshot `old`, or raise `NotAnAdditionError`.

    Values cannot tell a count from a maximum, so `flow` does. `is_summed` applies to the value's owner.
    """
    if path[-1] in flow.assigned or path[-1] in flow.summed:
        is_summed = path[-1] not in flow.assigned
    is_count = is_summed and isinstance(new, Number) and not isinstance(new, bool)

    if old is MISSING and is_summed is not False and isinstance(new, list | deque | set | dict):
        empty = copy(new)
        empty.clear()
        yield Container(path, empty)
        old = snapshot(copy(empty), set())

    if old is MISSING:
        yield Count(path, new) if is_count else Entry(path, new)
    elif isinstance(old, _Snapshot) and old.kind is type(new):
        yield from _additions_inside(path, old, new, flow, isinstance(new, Counter) or is_summed)
    elif old is new or (type(old) is type(new) and isinstance(new, Number | str | bytes) and old == new):
        return
    elif is_count and isinstance(old, Number):
        yield Count(path, new - old)
    else:
        raise NotAnAdditionError


def _additions_inside(
    path: tuple[Any, ...], old: _Snapshot, new: Any, flow: DataFlow, is_summed: bool | None
) -> Iterator[Addition]:
    content = _pickled(new) if isinstance(old.content, bytes) else _content(new)
    if isinstance(content, dict) and isinstance(old.content, dict) and old.content.keys() <= content.keys():
        is_sequence = isinstance(new, list | deque | tuple)
        for key in old.content if is_sequence else content:
            part = old.content[key] if key in old.content else default_number(new, key)
            if part is not content[key]:
                if isinstance(new, tuple) and not isinstance(part, _Snapshot):
                    raise NotAnAdditionError
                for addition in additions((*path, key), part, content[key], flow, is_summed):
                    if _is_private_key(key):
                        raise PrivateKeyError
                    yield addition
        if is_sequence and len(content) > len(old.content):
            yield Items(path, list(new)[len(old.content) :])
    elif isinstance(content, set) and isinstance(old.content, set) and old.content < content:
        members = list(content - old.content)
        if any(map(_is_private_key, members)):
            raise PrivateKeyError
        yield Items(path, members)
    elif content != old.content:
        raise NotAnAdditionError
