"""Combines the value that a run has left in a variable with the value that earlier runs have left there."""

from __future__ import annotations

import copy
import numbers
from collections import Counter, deque
from typing import Any

import numpy as np

from ._module_state import is_same
from ._parts import ABSENT, Route, is_record, named_parts, part, set_part, variable_of
from ._updates import Update, Updates

_ACCUMULATING = (Update.ADD, Update.MAX, Update.MIN)


class Combiner:
    """Combines the values of one function's runs. It changes none of the values that it is given.

    In each method, `current` is the value in the user's script, `old` is the value with which the run began,
    and `new` is the value with which it ended. `current` and `old` may be `ABSENT`.
    """

    def __init__(self, updates: Updates, overwritten: set[str]) -> None:
        """`overwritten` gets the variables in which a run's value replaces that of an earlier run."""
        self._updates = updates
        self._overwritten = overwritten

    def part(self, owner: Any, route: Route, old: Any, new: Any, usual: Update | None = None) -> Any:
        """Return the value for the part of `owner` at the end of `route`."""
        current = part(owner, route[-1])
        if current is ABSENT or (old is not ABSENT and is_same(current, old)):
            return new
        update = self._updates.of(route) or (Update.ADD if isinstance(owner, Counter) else usual)

        if _is_number(current) and _is_number(new) and update in _ACCUMULATING:
            if update is Update.ADD:
                return current + (new - old if _is_number(old) else new)
            return max(current, new) if update is Update.MAX else min(current, new)

        if type(current).__name__ == type(new).__name__:
            combined = self._containers(route, update, current, old, new)
            if combined is not ABSENT:
                return combined

        # Equal values may still be two counts, unless the code has assigned them.
        may_be_a_sum = (_is_number(new) or isinstance(new, list | deque)) and bool(new)
        if not is_same(current, new) or (update is not Update.ASSIGN and may_be_a_sum):
            self._overwritten.add(variable_of(route))
        return new

    def array(self, route: Route, current: Any, old: Any, new: Any) -> Any:
        """Return the elements of an array."""
        of_elements = self._updates.of((*route, 0, 0)) or self._updates.of((*route, 0))
        update = of_elements or self._updates.of(route)
        if new.dtype.kind in "iufc" and update in _ACCUMULATING:
            if update is Update.ADD:
                return current + (new - old)
            return np.maximum(current, new) if update is Update.MAX else np.minimum(current, new)

        written = _differing(old, new)
        contested = written & _differing(old, current)
        if (contested & _differing(current, new) if update is Update.ASSIGN else contested).any():
            self._overwritten.add(variable_of(route))
        return np.where(written, new, current)

    def _containers(self, route: Route, update: Update | None, current: Any, old: Any, new: Any) -> Any:
        """Combine two containers of one type that runs have created. Return `ABSENT` if there is no way."""
        is_first = old is ABSENT or old is None
        if isinstance(new, np.ndarray):
            accumulates = any(self._updates.of((*route, *[0] * depth)) in _ACCUMULATING for depth in range(3))
            if not accumulates or current.shape != new.shape:
                return ABSENT
            return self.array(route, current, np.zeros_like(new) if is_first else old, new)
        if isinstance(new, set) and update is Update.ADD:
            return current | new
        if type(new) in (list, tuple, str, deque) and update is Update.ADD:
            if is_first:
                return current + new
            is_extension = not isinstance(new, deque) and is_same(new[: len(old)], old)
            return current + new[len(old) :] if is_extension else ABSENT
        if not is_first:
            return ABSENT

        if isinstance(new, list) and len(new) == len(current) and self._updates.of((*route, 0)):
            return [self.part(current, (*route, at), ABSENT, item, update) for at, item in enumerate(new)]
        if isinstance(new, dict) or (
            is_record(new) and not callable(new) and not isinstance(new, list | tuple)
        ):
            return self._part_by_part(route, update, current, new)
        return ABSENT

    def _part_by_part(self, route: Route, update: Update | None, current: Any, new: Any) -> Any:
        parts = named_parts(new)
        is_assigned = update is Update.ASSIGN
        if is_assigned and not isinstance(new, Counter) and not self._has_updated_parts(route, parts):
            return ABSENT
        combined = copy.copy(current)
        for key, value in parts.items():
            usual = Update.ASSIGN if is_assigned else None
            set_part(combined, key, self.part(current, (*route, key), ABSENT, value, usual))
        return combined

    def _has_updated_parts(self, route: Route, parts: dict[Any, Any]) -> bool:
        """Return whether the code has gone on to fill a dictionary or a record that it has assigned."""
        return any(
            self._updates.of((*route, key)) in _ACCUMULATING
            or (isinstance(value, dict) and self._has_updated_parts((*route, key), value))
            for key, value in parts.items()
        )


def _is_number(value: Any) -> bool:
    return isinstance(value, numbers.Number) and not isinstance(value, bool)


def _differing(left: Any, right: Any) -> Any:
    """Return which elements differ. Two NaNs are alike."""
    return (left != right) & ((left == left) | (right == right))
