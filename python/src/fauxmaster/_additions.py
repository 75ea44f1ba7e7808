"""What a run can add to a variable of the script. Each addition can be taken out and put back."""

from __future__ import annotations

import operator
from collections import Counter, deque
from dataclasses import dataclass, field
from numbers import Number
from types import MemberDescriptorType
from typing import Any

MISSING: Any = object()


def part_of(value: Any, *keys: Any) -> Any:
    """Follow keys, indexes and attribute names. Return `MISSING` if they lead nowhere."""
    for key in keys:
        if isinstance(value, dict):
            value = value.get(key, MISSING)
        elif isinstance(value, list | deque | tuple):
            value = value[key] if isinstance(key, int) and key < len(value) else MISSING
        else:
            value = _own_attribute(value, key) if isinstance(key, str) else MISSING
    return value


def _own_attribute(owner: Any, name: str) -> Any:
    """Return an attribute that the object itself stores, which is neither a default nor a property."""
    if isinstance(getattr(type(owner), name, None), MemberDescriptorType):
        return getattr(owner, name, MISSING)
    return (getattr(owner, "__dict__", None) or {}).get(name, MISSING)


def default_number(owner: Any, key: Any) -> Any:
    """Return the number that an object's class has for an attribute, or `MISSING`."""
    is_attribute = isinstance(key, str) and not isinstance(owner, dict)
    default = getattr(type(owner), key, None) if is_attribute else None
    return default if isinstance(default, Number) else MISSING


def _set_part(owner: Any, key: Any, value: Any) -> None:
    is_container = isinstance(owner, dict | list | deque)
    if value is MISSING:
        (operator.delitem if is_container else delattr)(owner, key)
    else:
        (operator.setitem if is_container else setattr)(owner, key, value)


@dataclass
class Addition:
    """Something that runs have added at one place in a variable."""

    path: tuple[Any, ...]
    """The keys that lead from the variable's namespace to the place."""
    value: Any

    def put(self, owner: Any) -> bool:
        """Change the part of `owner` that the last key names. Return whether that was possible."""
        raise NotImplementedError

    def take_out(self, owner: Any) -> bool:
        """Undo `put`. Return `False` if the script has changed the addition, which makes it the script's."""
        raise NotImplementedError


@dataclass
class Entry(Addition):
    """A new entry of a dictionary, or a new attribute."""

    _hidden: Any = MISSING
    _shown: Any = MISSING

    def put(self, owner: Any) -> bool:
        present = part_of(owner, self.path[-1])
        shown = self._combined(owner, present)
        if owner is MISSING or shown is MISSING:
            return False
        try:
            _set_part(owner, self.path[-1], shown)
        except (AttributeError, IndexError, TypeError):
            # The owner is frozen, or a later call has replaced or shortened it.
            return False
        self._hidden = present
        self._shown = shown
        return True

    def take_out(self, owner: Any) -> bool:
        if part_of(owner, self.path[-1]) is not self._shown:
            return False
        _set_part(owner, self.path[-1], self._hidden)
        return True

    def _combined(self, owner: Any, present: Any) -> Any:
        was_assigned_since = self._shown is not MISSING and present is not self._hidden
        return MISSING if was_assigned_since else self.value


class Count(Entry):
    """An amount by which a number has grown."""

    def _combined(self, owner: Any, present: Any) -> Any:
        if present is MISSING:
            present = default_number(owner, self.path[-1])
        if present is MISSING:
            return self.value
        return present + self.value if isinstance(present, Number) else MISSING


class Container(Entry):
    """A new and empty container, which further additions fill."""

    def take_out(self, owner: Any) -> bool:
        return not self.value and super().take_out(owner)

    def _combined(self, owner: Any, present: Any) -> Any:
        return self.value if present is MISSING else present


@dataclass
class Items(Addition):
    """New items of a list, a deque or a set."""

    _hidden: list[Any] = field(default_factory=list)
    _shown: list[Any] | None = None
    _evicted: list[Any] = field(default_factory=list)
    """The items for which a deque with a maximum length has no room."""
    _container: Any = MISSING
    """The container that last got the items."""

    def put(self, owner: Any) -> bool:
        container = part_of(owner, self.path[-1])
        if container is not self._container:
            # A call has replaced the container, and the script may have another name for the earlier one.
            self._put_into(self._container)
        self._container = container
        return self._put_into(container)

    def _put_into(self, container: Any) -> bool:
        if isinstance(container, set):
            self.value = list(set(self.value) - container)
            container.update(self.value)
            return True
        if not isinstance(container, list | deque):
            return False

        present = list(container)
        if self._shown is not None and _begins_with(present, self._hidden):
            items = self._shown + present[len(self._hidden) :]
        else:
            items = present + self.value
        container.clear()
        container.extend(items)
        self._evicted = items[: len(items) - len(container)]
        return True

    def take_out(self, owner: Any) -> bool:
        container = part_of(owner, self.path[-1])
        if container is not self._container:
            return False
        if isinstance(container, set) and container.issuperset(self.value):
            container.difference_update(self.value)
            return True
        if not isinstance(container, list | deque):
            return False

        self._shown = [*self._evicted, *container]
        hidden = _without(self._shown, self.value)
        if hidden is None:
            return False
        self._hidden = hidden
        container.clear()
        container.extend(hidden)
        return True


def _begins_with(items: list[Any], head: list[Any]) -> bool:
    return len(items) >= len(head) and all(map(operator.is_, items, head))


def _without(items: list[Any], added: list[Any]) -> list[Any] | None:
    """Remove the added objects, which the script may have sorted. Return `None` if one is missing."""
    if _begins_with(items[::-1], added[::-1]):
        return items[: len(items) - len(added)]

    to_remove = Counter(map(id, added))
    kept = []
    for item in reversed(items):
        if to_remove[id(item)]:
            to_remove[id(item)] -= 1
        else:
            kept.append(item)
    return None if to_remove.total() else kept[::-1]
