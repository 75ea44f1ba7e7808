"""Finds the variables of the user's modules in which a function collects results for its caller.

The function writes to such a variable and never uses its value. A private copy of the module would lose what
was collected, so the runs of such a function use the modules of the process.
"""

from __future__ import annotations

import ast
import numbers
import queue
import sys
from collections.abc import Collection, Iterable, Iterator
from types import FunctionType, SimpleNamespace
from typing import Any

from ._places import is_installed


def only_written(functions: Iterable[ast.AST]) -> set[str]:
    """Return the names that these functions change, and that they read only to change them."""
    written: set[str] = set()
    read: set[str] = set()

    def visit(node: ast.AST, being_written: set[str]) -> None:
        match node:
            case ast.Assign(targets=targets):
                being_written = {name for target in targets for name in _names_along(target)}
            case ast.AugAssign(target=target) | ast.Expr(value=ast.Call(func=ast.Attribute(value=target))):
                being_written = set(_names_along(target))
            case ast.Name(id=name) | ast.Attribute(attr=name):
                (written if name in being_written else read).add(name)
        for child in ast.iter_child_nodes(node):
            visit(child, being_written)

    for function in functions:
        visit(function, set())
    return written - read


def _names_along(target: ast.AST) -> Iterator[str]:
    """Return `helper` and `counts` for `helper.counts[key]`."""
    match target:
        case ast.Name(id=name):
            yield name
        case ast.Attribute(value=owner, attr=name):
            yield name
            yield from _names_along(owner)
        case ast.Subscript(value=owner) | ast.Call(func=owner):
            yield from _names_along(owner)


def collectors(modules: Iterable[str], written_names: set[str]) -> list[str]:
    """Return the variables of these modules that have one of the names, and that can hold results."""
    return [
        f"{module}.{name}"
        for module in sorted(sys.modules.keys() & modules)
        for name, value in vars(sys.modules[module]).items()
        if name in written_names and _holds_data(value)
    ]


def _holds_data(value: Any) -> bool:
    """Tell data apart from modules, functions and the objects of libraries, such as loggers."""
    if isinstance(value, Collection | numbers.Number | queue.Queue | SimpleNamespace | None):
        return True
    return not isinstance(value, FunctionType) and not is_installed(getattr(value, "__module__", "builtins"))
