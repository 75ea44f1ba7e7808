"""Writes what runs have collected to the modules of this process, and hides it from later studies.

Otherwise, the runs of a second study would begin with the state that the runs of the first have left.
A value that the script has changed since then is the script's own, and is no longer hidden.
"""

from __future__ import annotations

import copy
import operator
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any

import numpy as np

from ._parts import Route, in_this_process, part, set_part
from ._updates import Updates

LOCK = threading.RLock()
"""Guards the modules of this process, and the lists below."""


@dataclass
class _Part:
    """An item or an attribute that runs have set."""

    before: Any
    after: Any
    is_state: bool = False
    """Whether a function has changed the value without naming it, so that any function may do so again."""


@dataclass
class _Container:
    """A container that runs have changed."""

    value: Any
    parts: dict[Any, _Part] = field(default_factory=dict)
    content: _Part | None = None
    """Copies of a list, a set or an array that runs have changed as a whole."""


_containers: dict[Route, _Container] = {}


def _container(route: Route, value: Any) -> _Container:
    if route not in _containers or _containers[route].value is not value:
        _containers[route] = _Container(value)
    return _containers[route]


def _content(route: Route, value: Any, writer: Updates) -> _Part:
    container = _container(route, value)
    container.content = container.content or _Part(copy.copy(value), copy.copy(value))
    container.content.is_state |= not writer.reach(route)
    return container.content


def set_parts(route: Route, owner: Any, values: dict[Any, Any], writer: Updates) -> None:
    """Set items or attributes of the container at `route`. `writer` describes the code that has set them."""
    container = _container(route, owner)
    for key, value in values.items():
        if key not in container.parts:
            container.parts[key] = _Part(part(owner, key), value, not writer.reach((*route, key)))
        set_part(owner, key, value)
        container.parts[key].after = value
        if container.content:
            container.content.after[key] = value


def grow(route: Route, container: Any, items: list[Any], writer: Updates) -> None:
    """Add items to a list or a set."""
    for target in (_content(route, container, writer).after, container):
        _add(target, items)


def write_array(route: Route, array: Any, elements: Any, writer: Updates) -> None:
    """Overwrite the elements of an array."""
    for target in (_content(route, array, writer).after, array):
        target[...] = elements


@contextmanager
def hidden(reader: Updates | None = None) -> Iterator[None]:
    """Take back what was passed on, for a while.

    With the updates of the code that is going to run, what that code only reads stays. One study can thus
    collect a table for the policy of the next.
    """

    def is_hidden(route: Route, change: _Part) -> bool:
        return reader is None or change.is_state or reader.reach(route)

    with LOCK, ExitStack() as restoring:
        _forget_what_the_script_has_changed()
        for route, container in _containers.items():
            if container.content and is_hidden(route, container.content):
                restoring.callback(_fill, container.value, container.content.after)
                _fill(container.value, container.content.before)
            for key, change in reversed(container.parts.items()):
                if is_hidden((*route, key), change):
                    restoring.callback(set_part, container.value, key, change.after)
                    set_part(container.value, key, change.before)
        yield


def _forget_what_the_script_has_changed() -> None:
    for route, container in list(_containers.items()):
        value = container.value
        container.parts = {
            key: change for key, change in container.parts.items() if part(value, key) is change.after
        }
        if container.content:
            additions = _additions(value, container.content.after)
            if additions is None:
                container.content = None
            elif additions:
                _add(container.content.before, additions)
                _add(container.content.after, additions)
        if in_this_process(route) is not value or not (container.parts or container.content):
            del _containers[route]


def _additions(container: Any, content: Any) -> list[Any] | None:
    """Return the items that a container has gained, or `None` if its content has changed in another way."""
    if isinstance(container, np.ndarray):
        return [] if container.shape == content.shape and container.tobytes() == content.tobytes() else None
    if isinstance(container, set):
        return list(container - content) if content <= container else None
    is_kept = len(container) >= len(content) and all(map(operator.is_, container, content))
    return list(container)[len(content) :] if is_kept else None


def _fill(container: Any, content: Any) -> None:
    if isinstance(container, np.ndarray):
        container[...] = content
    else:
        container.clear()
        _add(container, content)


def _add(container: Any, items: Any) -> None:
    (container.update if isinstance(container, set) else container.extend)(items)
