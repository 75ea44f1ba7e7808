"""Finds the variables of the user's modules in which a function collects results for its caller.

The function writes to such a variable and never uses its value. Each run has a private copy of the module,
which would lose what was collected, so the copy takes these variables from the module of the process.
"""

from __future__ import annotations

import ast
import numbers
import queue
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from types import ModuleType
from typing import Any

import numpy as np

from ._places import is_installed


def only_written(trees: Iterable[ast.AST]) -> set[str]:
    """Return the names that this code changes, and that it reads only to change them."""
    written: set[str] = set()
    read: set[str] = set()

    def visit(node: ast.AST, being_written: set[str]) -> None:
        match node:
            case ast.Assign(targets=targets):
                being_written = {part for target in targets for part in _parts_of(target)}
            case ast.AugAssign(target=target) | ast.Expr(value=ast.Call(func=ast.Attribute(value=target))):
                being_written = set(_parts_of(target))
            case ast.Name(id=name) | ast.Attribute(attr=name):
                (written if being_written and ast.unparse(node) in being_written else read).add(name)
            case ast.alias(name=name, asname=str(alias)) if alias != name:
                read.add(name)
        for child in ast.iter_child_nodes(node):
            visit(child, being_written)

    for tree in trees:
        visit(tree, set())
    return written - read


def _parts_of(target: ast.AST) -> Iterator[str]:
    """Return `helper.counts[key]`, `helper.counts` and `helper` for the first of these."""
    yield ast.unparse(target)
    match target:
        case ast.Attribute(value=owner) | ast.Subscript(value=owner) | ast.Call(func=owner):
            yield from _parts_of(owner)


def collectors(modules: Iterable[str], written_names: set[str]) -> list[str]:
    """Return the variables of these modules that have one of the names, and that can hold results."""
    return [
        f"{module}.{name}"
        for module in sorted(sys.modules.keys() & modules)
        for name, value in vars(sys.modules[module]).items()
        if name in written_names and _holds_data(value)
    ]


def is_plain(collector: str) -> bool:
    """Return whether a variable has no methods of the user's, through which it could change a decision."""
    module, _, name = collector.rpartition(".")
    value = getattr(sys.modules[module], name)
    return is_installed(type(value).__module__)


def _holds_data(value: Any) -> bool:
    """Tell data apart from modules, functions and the objects of libraries, such as loggers."""
    if isinstance(value, list | dict | set | deque | np.ndarray | numbers.Number | queue.Queue | None):
        return True
    return not callable(value) and not is_installed(type(value).__module__)


class Collecting:
    """Connects the collecting variables in one run's private modules with those of the process."""

    def __init__(self, variables: Iterable[str] = ()) -> None:
        self._variables = list(variables)
        self._loans: list[_Loan] = []

    def lend_to(self, copy: ModuleType) -> None:
        """Give a module that was just imported the present values of the original."""
        original = sys.modules.get(copy.__name__)
        for variable in self._variables:
            module, _, name = variable.rpartition(".")
            if original and module == copy.__name__ and hasattr(original, name):
                setattr(copy, name, getattr(original, name))
                self._loans.append(_Loan(original, copy, name, getattr(original, name)))

    def give_back(self) -> None:
        """Pass on the variables that the run has assigned to, such as a counter."""
        for loan in self._loans:
            if (value := getattr(loan.copy, loan.name)) is not loan.value:
                setattr(loan.original, loan.name, value)


@dataclass(frozen=True)
class _Loan:
    original: ModuleType
    copy: ModuleType
    name: str
    value: Any
