"""Tells how the user's functions update a value, so that the values of several runs can be combined.

A run that leaves 5 where it found 0 may have counted, or found a maximum, or looked something up. Only the
statement can tell. The search goes by names, and it never decides whether a change is passed on.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

_ADDING_METHODS = {"append", "extend", "add", "update"}


class Update(Enum):
    """What the statements that change a value do."""

    ADD = auto()
    MAX = auto()
    MIN = auto()
    ASSIGN = auto()
    INITIALISE = auto()
    """An assignment that other updates may build on, such as `counts[key] = 0`."""
    OTHER = auto()


@dataclass(frozen=True)
class _Place:
    """The last name in a target, and the number of computed keys that follow the name."""

    name: str
    depth: int = 0


class Updates:
    """The updates in some functions."""

    def __init__(self, functions: Iterable[ast.FunctionDef | ast.Lambda]) -> None:
        self._by_name_and_depth: dict[str, dict[int, set[Update]]] = {}
        for function in functions:
            for place, update in _updates_in(function):
                if place:
                    by_depth = self._by_name_and_depth.setdefault(place.name, {})
                    by_depth.setdefault(place.depth, set()).add(update)

    def of(self, route: Sequence[Any]) -> Update | None:
        """Return how a value is updated, or `None` if no statement names it. `route` begins with a module."""
        found: set[Update] = set()
        for depth, key in enumerate(reversed(route[1:])):
            if isinstance(key, str) and key in self._by_name_and_depth:
                found.update(self._by_name_and_depth[key].get(depth, ()))
        if found == {Update.INITIALISE}:
            return Update.ASSIGN
        found.discard(Update.INITIALISE)
        return Update.OTHER if len(found) > 1 else next(iter(found), None)

    def reach(self, route: Sequence[Any]) -> bool:
        """Return whether a statement updates a value, an item of the value, or something that contains it."""
        of_item = [*route, None]
        return any(self.of(of_item[:length]) for length in range(2, len(of_item) + 1))


def _updates_in(function: ast.FunctionDef | ast.Lambda) -> Iterator[tuple[_Place | None, Update]]:
    nodes = list(ast.walk(function))
    global_names = {name for node in nodes if isinstance(node, ast.Global) for name in node.names}
    is_constructor = isinstance(function, ast.FunctionDef) and function.name == "__init__"
    if isinstance(function, ast.FunctionDef) and any(
        ast.unparse(decorator).endswith("cached_property") for decorator in function.decorator_list
    ):
        yield _Place(function.name), Update.ASSIGN

    def outer_place(target: ast.AST) -> _Place | None:
        return None if isinstance(target, ast.Name) and target.id not in global_names else _place(target)

    for node in nodes:
        match node:
            case ast.AugAssign(target=target, op=operator):
                adds = isinstance(operator, ast.Add | ast.Sub)
                yield outer_place(target), Update.ADD if adds else Update.OTHER
            case ast.Call(func=ast.Attribute(value=owner, attr=method)) if method in _ADDING_METHODS:
                yield _place(owner), Update.ADD
            case ast.Call(func=ast.Attribute(attr="setdefault")):
                yield _place(node), Update.INITIALISE
            case ast.Assign(value=value) | ast.AnnAssign(value=ast.expr() as value):
                for whole in node.targets if isinstance(node, ast.Assign) else [node.target]:
                    for part in whole.elts if isinstance(whole, ast.Tuple) else [whole]:
                        yield outer_place(part), _assignment(part, value, is_constructor)


def _assignment(target: ast.AST, value: ast.AST, is_in_constructor: bool) -> Update:
    place = _place(target)
    if place in map(_place, ast.walk(value)) and not (is_in_constructor and isinstance(value, ast.Name)):
        match value:
            case ast.BinOp() if place in map(_place, _summands(value)):
                return Update.ADD
            case ast.Call(func=ast.Name(id="max" | "min" as name), args=args) if place in map(_place, args):
                return Update.MAX if name == "max" else Update.MIN
            case ast.Name() | ast.Attribute():
                # This copies from another place of the same name, as in `row["cpu"] = task.cpu`.
                return Update.ASSIGN
        return Update.OTHER

    is_fresh = isinstance(value, ast.Constant | ast.List | ast.Set | ast.Dict) or (
        isinstance(value, ast.Call) and not value.args
    )
    # An assignment to a whole variable discards what was there, so nothing builds on earlier runs.
    is_part = not isinstance(target, ast.Name)
    is_own_attribute = is_in_constructor and ast.unparse(target).startswith("self.")
    return Update.INITIALISE if is_own_attribute or (is_part and is_fresh) else Update.ASSIGN


def _summands(node: ast.AST) -> list[ast.AST]:
    match node:
        case ast.BinOp(op=ast.Add(), left=left, right=right):
            return [*_summands(left), *_summands(right)]
        case ast.BinOp(op=ast.Sub(), left=left):
            return _summands(left)
    return [node]


def _place(node: ast.AST) -> _Place | None:
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return _Place(name)
        case (
            ast.Subscript(value=owner, slice=key)
            | ast.Call(func=ast.Attribute(value=owner, attr="get" | "setdefault"), args=[key, *_])
        ):
            if isinstance(key, ast.Constant) and isinstance(key.value, str):
                return _Place(key.value)
            outer = _place(owner)
            return outer and _Place(outer.name, outer.depth + 1)
    return None
