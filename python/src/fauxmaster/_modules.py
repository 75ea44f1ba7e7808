"""The user's own modules: finds those that a function imports, and imports a private copy for each run."""

from __future__ import annotations

import ast
import builtins
import os
import sys
import threading
import tokenize
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, resolve_name, spec_from_file_location
from types import ModuleType
from typing import Any

from ._places import is_installed, is_library_file, shortened
from ._reads import Watcher
from ._stored_inputs import Relocation

is_importing_a_copy: ContextVar[bool] = ContextVar("is_importing_a_copy", default=False)

_IMPORT_LOCK = threading.RLock()


@dataclass(frozen=True)
class Module:
    """The source of one of the user's modules."""

    text: str
    file: str
    """The path that the module has as `__file__`."""
    is_package: bool


@dataclass
class Imports:
    """All that a script imports, directly or through the user's modules."""

    modules: dict[str, Module] = field(default_factory=dict)
    """The user's modules, by their full names."""
    installed: set[str] = field(default_factory=set)
    """The top-level names of the other modules."""

    def add_imports_of(self, text: str, package: str = "") -> None:
        """Add the modules that a source text names, also within its functions. This imports none of them."""
        for node in statements_run_on_import(ast.parse(text)):
            for name in _imported_names(node, package):
                self._add(name)

    def _add(self, name: str) -> None:
        parent = name.rpartition(".")[0]
        if parent:
            self._add(parent)
        if name in self.modules or (parent and parent not in self.modules) or not (spec := _spec_of(name)):
            return

        folders = list(spec.submodule_search_locations or [])
        file = spec.origin or os.path.join(folders[0] if folders else "", "__init__.py")
        if file in ("built-in", "frozen") or is_library_file(file):
            self.installed.add(name)
        elif file.endswith(".py") and (not spec.origin or os.path.isfile(file)):
            try:
                text = _text_of(file) if spec.origin else ""
            except (OSError, SyntaxError, ValueError):
                # The module stays untracked. If the code does import it, Python reports the mistake.
                return
            self.modules[name] = Module(text, file if "__file__" in text else shortened(file), bool(folders))
            self.add_imports_of(text, name if folders else parent)


def statements_run_on_import(tree: ast.Module) -> Iterator[ast.stmt]:
    """Return the statements of a module without those under `if __name__ == "__main__"`."""
    for statement in tree.body:
        if isinstance(statement, ast.If) and ast.unparse(statement.test) == "__name__ == '__main__'":
            yield from statement.orelse
        else:
            yield statement


def _imported_names(statement: ast.stmt, package: str) -> Iterator[str]:
    for node in ast.walk(statement):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.level <= package.count(".") + bool(package):
            module = resolve_name("." * node.level + (node.module or ""), package)
            yield from (f"{module}.{alias.name}" for alias in node.names)
            if node.names[0].name == "*":
                yield from (f"{module}.{name}" for name in getattr(sys.modules.get(module), "__all__", ()))


def _spec_of(name: str) -> ModuleSpec | None:
    if name in sys.modules:
        return None if name == "__main__" else getattr(sys.modules[name], "__spec__", None)
    parent, _, last = name.rpartition(".")
    if not parent:
        return find_spec(name)
    folders = getattr(_spec_of(parent), "submodule_search_locations", None)
    return PathFinder.find_spec(last, list(folders)) if folders else None


def _text_of(file: str) -> str:
    with tokenize.open(file) as stream:
        text = stream.read()
    ast.parse(text)
    return text


class Importer:
    """Imports the user's modules from their stored source, so that no state passes between runs."""

    def __init__(self, modules: Mapping[str, Module], watcher: Watcher, relocation: Relocation) -> None:
        self._sources = modules
        self._watcher = watcher
        self._relocation = relocation
        self._imported: dict[str, ModuleType] = {}
        self._on_import: Callable[[ModuleType], None] | None = None
        self.builtins = vars(builtins) | watcher.builtin_names() | {"__import__": self._import}
        """The built-in names for code whose imports and files go through this importer."""

    def load(self, name: str) -> ModuleType:
        """Return the private copy of one of the user's modules."""
        with _IMPORT_LOCK:
            parent_name, _, last = name.rpartition(".")
            parent = self.load(parent_name) if parent_name else None
            if name not in self._imported:
                self._execute(name)
                if parent:
                    setattr(parent, last, self._imported[name])
                if self._on_import:
                    self._on_import(self._imported[name])
            return self._imported[name]

    def report_modules(self, on_import: Callable[[ModuleType], None]) -> None:
        """Call a function with each copy that exists now, and later with each further copy."""
        self._on_import = on_import
        for module in self._imported.values():
            on_import(module)

    def _execute(self, name: str) -> None:
        source = self._sources[name]
        module = self._imported[name] = ModuleType(name)
        module.__file__ = self._relocation.of_source_file(source.file)
        module.__package__ = name if source.is_package else name.rpartition(".")[0]
        vars(module)["__builtins__"] = self.builtins
        if source.is_package:
            module.__path__ = [os.path.dirname(module.__file__)]
        module.__spec__ = spec_from_file_location(name, module.__file__)

        # Decorators such as `dataclass` look a module up by its name.
        is_listed = sys.modules.setdefault(name, module) is module
        outer = is_importing_a_copy.set(True)
        try:
            tree = self._relocation.parse(source.text)
            exec(compile(tree, source.file, "exec", dont_inherit=True), vars(module))
        except BaseException:
            del self._imported[name]
            raise
        finally:
            is_importing_a_copy.reset(outer)
            if is_listed:
                del sys.modules[name]

    def _import(
        self,
        name: str,
        globals: dict[str, Any] | None = None,
        locals: Any = None,
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> ModuleType:
        full_name = resolve_name("." * level + name, (globals or {}).get("__package__"))
        if full_name not in self._sources:
            module = builtins.__import__(name, globals, locals, fromlist or (), level)
            has_file = getattr(sys.modules.get(full_name), "__file__", None)
            if full_name == "__main__" or (has_file and not is_installed(full_name)):
                self._watcher.cannot_track(f"imports the module {full_name} without storable source code")
            return module

        module = self.load(full_name)
        for part in getattr(module, "__all__", ()) if "*" in (fromlist or ()) else fromlist or ():
            if hasattr(module, part):
                continue
            submodule = f"{full_name}.{part}"
            if submodule in self._sources:
                setattr(module, part, self.load(submodule))
            elif _spec_of(submodule):
                setattr(module, part, self._import(submodule, fromlist=["__name__"]))
        return module if fromlist else self.load(full_name.partition(".")[0])
