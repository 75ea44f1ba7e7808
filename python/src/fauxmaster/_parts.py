"""Reads and writes the parts of a value in one way, whether they are items or attributes."""

from __future__ import annotations

import sys
from collections import deque
from enum import Enum
from functools import cache
from types import FunctionType, ModuleType, SimpleNamespace
from typing import Any

from ._places import is_installed

Route = tuple[Any, ...]
"""The name of a module, the name of one of its variables, and the keys that lead on to a part."""

ABSENT: Any = object()
"""Stands for a part that does not exist."""

_is_installed = cache(is_installed)


def is_record(value: Any) -> bool:
    """Return whether a value's attributes are the user's data, as those of the user's objects and classes."""
    if isinstance(value, Enum) or (isinstance(value, type) and issubclass(value, Enum)):
        return False
    definition = value if isinstance(value, type | FunctionType) else type(value)
    return isinstance(value, SimpleNamespace) or not _is_installed(definition.__module__)


def named_parts(owner: Any) -> dict[Any, Any]:
    """Return the entries of a dictionary, or the attributes of a record or a module."""
    if isinstance(owner, dict):
        # The methods of a subclass may have effects, as in a cache that reorders its entries.
        return dict(dict.items(owner))
    attributes = dict(getattr(owner, "__dict__", {}))
    if hasattr(type(owner), "__slots__"):
        slots = (name for base in type(owner).__mro__ for name in vars(base).get("__slots__", ()))
        attributes |= {name: getattr(owner, name) for name in slots if hasattr(owner, name)}
    return {
        name: value
        for name, value in attributes.items()
        if not name.startswith(("__", "_abc_")) and not isinstance(value, ModuleType)
    }


def part(owner: Any, key: Any) -> Any:
    """Return an item or an attribute, or `ABSENT`."""
    if isinstance(owner, dict):
        return dict.get(owner, key, ABSENT)
    if isinstance(owner, list | deque | tuple):
        return owner[key] if isinstance(key, int) and key < len(owner) else ABSENT
    return named_parts(owner).get(key, ABSENT)


def set_part(owner: Any, key: Any, value: Any) -> None:
    """Set an item or an attribute, also of a frozen data class. `ABSENT` removes the part."""
    if isinstance(owner, dict | list | deque):
        if value is ABSENT:
            del owner[key]
        else:
            owner[key] = value
        return
    base: Any = type if isinstance(owner, type) else object
    if value is ABSENT:
        base.__delattr__(owner, key)
    else:
        base.__setattr__(owner, key, value)


def in_this_process(route: Route) -> Any:
    """Return what a route leads to in the modules that the user's script has imported, or `ABSENT`."""
    value = sys.modules.get(route[0], ABSENT)
    for key in route[1:]:
        value = part(value, key)
    return value


def as_in_this_process(key: Any) -> Any:
    """Return a key, or the script's own member if the key is one of an enumeration in a private module."""
    if not isinstance(key, Enum):
        return key
    enumeration = in_this_process((type(key).__module__, *type(key).__qualname__.split(".")))
    return getattr(enumeration, "__members__", {}).get(key.name, key)


def variable_of(route: Route) -> str:
    """Return the full name of the variable through which a route leads."""
    return ".".join(route[:2])
