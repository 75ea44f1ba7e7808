"""Notices the global variables that a run changes. It has its own copies, so the script never sees that."""

from __future__ import annotations

import hashlib
import pickle
import random
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from types import FunctionType, ModuleType
from typing import Any

import numpy as np

from ._module_state import parts_of
from ._places import is_installed

_WITHOUT_RESULTS = (ModuleType, random.Random, np.random.Generator, np.random.RandomState)
"""A module is watched by itself, and nobody collects results in a random generator."""


@dataclass
class WatchedGlobals:
    """The global variables of the user's code during one run."""

    _modules: list[_WatchedModule] = field(default_factory=list)

    def watch(self, module: ModuleType, prefix: str, ignored: Collection[str] = ()) -> None:
        """Record the initial state of a run's module. Its variables are named with `prefix`."""
        self._modules.append(_WatchedModule(module, prefix, ignored))

    def changed(self) -> set[str]:
        """Return the names of the variables that differ from their initial state."""
        return {name for module in self._modules for name in module.changed()}


class _WatchedModule:
    def __init__(self, module: ModuleType, prefix: str, ignored: Collection[str]) -> None:
        self._module = module
        self._prefix = prefix
        self._ignored = ignored
        self._initial = self._hashes()

    def changed(self) -> set[str]:
        return {name for name, _ in self._hashes().items() ^ self._initial.items()}

    def _hashes(self) -> dict[str, bytes]:
        return {
            self._prefix + name: _hash_of(value)
            for name, value in vars(self._module).copy().items()
            if not (name.startswith("__") or name in self._ignored or isinstance(value, _WITHOUT_RESULTS))
        }


class _Hash:
    """A file that keeps only the hash of what is written to it."""

    def __init__(self) -> None:
        self.state = hashlib.sha256()

    def write(self, data: bytes) -> None:
        self.state.update(data)


class _StatePickler(pickle.Pickler):
    """Describes the state of any value. Nothing loads the result, and no module is looked up by its name."""

    def reducer_override(self, value: Any) -> Any:
        if value is str:
            return NotImplemented
        with suppress(Exception):
            if isinstance(value, type | FunctionType):
                if not is_installed(value.__module__):
                    return str, (), parts_of(value)
            elif not isinstance(value, _WITHOUT_RESULTS):
                reduced = value.__reduce_ex__(4)
                if isinstance(reduced, tuple):
                    return reduced
        # Only the type of an opaque value, such as a lock or an open file, can be compared.
        return str, (type(value).__name__,)


def _hash_of(value: Any) -> bytes:
    file = _Hash()
    # The search for changes must not fail a run, not even for a value that is nested too deeply.
    with suppress(Exception):
        _StatePickler(file, protocol=4).dump(value)
    return file.state.digest()
