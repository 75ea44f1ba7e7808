"""Finds the variables of the user's modules in which a function collects results for its caller.

The function writes to such a variable and never uses its value. Each run has a private copy of the module,
which would lose what was collected. So the content of these variables is copied in before a run, and out
after it. Their values at the start of the study are part of the cache key, like those of any other variable.
"""

from __future__ import annotations

import ast
import numbers
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, repeat
from types import ModuleType, SimpleNamespace
from typing import Any

import numpy as np

from ._places import is_installed


def only_written(trees: Iterable[ast.AST]) -> set[str]:
    """Return the names that this code changes, and that it reads only to change them."""
    written: set[str] = set()
    read: set[str] = set()

    def visit(node: ast.AST, being_written: set[str]) -> None:
        match node:
            case (
                ast.Assign(targets=[target])
                | ast.AugAssign(target=target)
                | ast.Expr(value=ast.Call(func=ast.Attribute(value=target)))
            ):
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


def _holds_data(value: Any) -> bool:
    """Tell data apart from modules, functions and the objects of libraries, such as loggers."""
    plain = (list, dict, set, deque, np.ndarray, numbers.Number, str, tuple, type(None))
    return isinstance(value, plain) or _is_record(value)


def _is_record(value: Any) -> bool:
    is_own = hasattr(value, "__dict__") and not callable(value) and not is_installed(type(value).__module__)
    return is_own or isinstance(value, SimpleNamespace)


@dataclass
class Collecting:
    """The collecting variables of one function during one run."""

    variables: Sequence[str] = ()
    copies: dict[str, ModuleType] = field(default_factory=dict)
    """The run's private modules that have such variables."""

    def begin(self, private_module: Callable[[str], ModuleType]) -> None:
        """Give the run what has been collected so far."""
        for variable in self.variables:
            module, _, name = variable.rpartition(".")
            self.copies[module] = private_module(module)
            _copy_variable(name, sys.modules[module], self.copies[module])

    def end(self) -> None:
        """Give the process what has been collected, if the run had private modules."""
        for variable in self.variables if self.copies else ():
            module, _, name = variable.rpartition(".")
            _copy_variable(name, self.copies[module], sys.modules[module])


def _copy_variable(name: str, source: ModuleType, target: ModuleType) -> None:
    setattr(target, name, _updated(getattr(target, name, None), getattr(source, name), set()))


def _updated(old: Any, new: Any, begun: set[int]) -> Any:
    """Return the content of `new`, if possible within `old`, to which other names may refer."""
    if old is new or type(old).__name__ != type(new).__name__:
        return new
    if (
        isinstance(old, np.ndarray)
        and old.shape == new.shape
        and old.dtype == new.dtype
        and old.flags.writeable
    ):
        old[...] = new
        return old
    if not (isinstance(old, list | deque | set | dict) or _is_record(old)):
        return new
    if id(old) in begun:
        return old

    begun = begun | {id(old)}
    if isinstance(old, set):
        old.intersection_update(new)
        old.update(new)
    elif isinstance(old, list | deque):
        items = [
            _updated(earlier, item, begun)
            for earlier, item in zip(chain(old, repeat(None)), new, strict=False)
        ]
        old.clear()
        old.extend(items)
    elif isinstance(old, dict):
        entries = {key: _updated(old.get(key), value, begun) for key, value in new.items()}
        old.clear()
        old.update(entries)
    else:
        _updated(vars(old), vars(new), begun)
    return old
