"""A policy or a metric function as a study stores it. Each run rebuilds the function from this form."""

from __future__ import annotations
import __future__

import ast
import builtins
import hashlib
import json
import os
import sys
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, field, fields, replace
from importlib import metadata
from types import ModuleType
from typing import Any

from ._changed_globals import WatchedGlobals
from ._hidden_inputs import THROUGH_COMPILED_CODE
from ._modules import Importer, Module
from ._reads import Reads, Watcher
from ._source import Origin
from ._stored_inputs import Relocation


@dataclass(frozen=True)
class StoredCode:
    """The source of a function or a class, with all that it depends on before it runs."""

    name: str
    source: str
    origins: list[Origin] = field(default_factory=list)
    """Where the definitions of the source are in the user's files."""
    modules: dict[str, Module] = field(default_factory=dict)
    shares_modules: bool = False
    """Whether the runs use the process's modules, because private copies would behave differently."""
    packages: list[str] = field(default_factory=list)
    """The names of the installed distributions that the code imports."""
    missing: list[str] = field(default_factory=list)
    """What the source lacks. Without these values, only the original function can run."""
    untracked: list[str] = field(default_factory=list)
    """What the code does that keeps its runs from being reused."""
    named_files: list[str] = field(default_factory=list)
    """The existing files whose paths are in the source. Some libraries look for a file before opening it."""
    label: str = ""
    """The name of the policy in the study, if that is `FILE.py:NAME` and not the name in the source."""

    def files(self) -> dict[str, str]:
        """Return the sources, by their paths in the subfolder `code` of a study."""
        of_modules = {_path_of(name, module.is_package): module.text for name, module in self.modules.items()}
        return {f"{self.name}.py": self.source + "\n", **of_modules}

    def details(self) -> dict[str, Any]:
        """Return all that `files` lacks, as JSON."""
        details = asdict(self)
        del details["source"]
        for module in details["modules"].values():
            del module["text"]
        return details

    @classmethod
    def restored(cls, details: Mapping[str, Any], files: Mapping[str, str]) -> StoredCode:
        """Read what `details` and `files` have returned."""
        # Stored folders may have further details, which no run depends on.
        known = {part.name: details[part.name] for part in fields(cls) if part.name in details}
        stored = cls(source=files[f"{details['name']}.py"].removesuffix("\n"), **known)
        modules = {
            name: Module(text=files[_path_of(name, module["is_package"])], **module)
            for name, module in details["modules"].items()
        }
        return replace(stored, modules=modules, origins=[Origin(**origin) for origin in details["origins"]])

    def key(self) -> str:
        """Return a hash of the code, and of the packages as they are installed in this process."""
        data_folders = [module.file for module in self.modules.values() if "__file__" in module.text]
        packages = {package: _installation(package) for package in ["fauxmaster", *self.packages]}
        parts = [self.files(), data_folders, packages, self.named_files, self.untracked]
        return hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()

    def check_complete(self) -> None:
        """Raise an error if the source cannot run without the original function."""
        if self.missing:
            names = ", ".join(self.missing)
            advice = f"verify(..., [{self.name}])"
            raise ValueError(f"the manifest does not have {names}, which {self.name} uses: {advice}")

    def rebuild(self, reads: Reads, relocation: Relocation, watched: WatchedGlobals) -> Any:
        """Run the source, and return what it defines. The files that this code reads are added to `reads`."""
        self.check_complete()
        watcher = Watcher(self.name, reads, relocation)
        for action in self.untracked:
            watcher.cannot_track(action)
        if any(THROUGH_COMPILED_CODE in action for action in self.untracked):
            for file in self.named_files:
                watcher.opened(file, os.O_RDONLY)
        module = self.execute(watcher, relocation, watched)
        return getattr(module, "_instance" if hasattr(module, "_instance") else self.name)

    def execute(
        self, watcher: Watcher, relocation: Relocation, watched: WatchedGlobals | None = None
    ) -> ModuleType:
        """Run the source in a new module. Its definitions keep the files and lines that they come from."""
        # A module, because decorators and pickles look up the module of a function.
        module = ModuleType(f"fauxmaster_policy_{self.name}")
        sys.modules[module.__name__] = module
        importer = Importer(self.modules, watcher, relocation)
        if self.shares_modules:
            vars(module)["__builtins__"] = vars(builtins) | watcher.builtin_names()
        else:
            vars(module)["__builtins__"] = importer.builtins
        statements = relocation.parse(self.source).body
        for statement in statements:
            file = f"<policy {self.name}>"
            origin = next((origin for origin in self.origins if origin.has(statement.lineno)), None)
            if origin:
                file = origin.file
                ast.increment_lineno(statement, origin.line - origin.first_line_in_script)
            code = compile(ast.Module([statement], []), file, "exec", __future__.annotations.compiler_flag)
            exec(code, vars(module))
        if watched:
            watched.watch(module, prefix="", ignored=_aliases(statements, vars(module)))
            importer.report_modules(lambda copy: watched.watch(copy, prefix=f"{copy.__name__}."))
        return module


def _aliases(statements: list[ast.stmt], names: Collection[str]) -> set[str]:
    """Return the names that a stored source imports, and those that `_source` makes up for attributes."""
    imports = (statement for statement in statements if isinstance(statement, ast.ImportFrom))
    imported = {alias.asname or alias.name for statement in imports for alias in statement.names}
    prefixes = tuple(f"_{owner}_" for owner in ["self", *names])
    return {"_instance", *imported, *(name for name in names if name.startswith(prefixes))}


def _path_of(module: str, is_package: bool) -> str:
    return "modules/" + module.replace(".", "/") + ("/__init__.py" if is_package else ".py")


def _installation(package: str) -> str:
    """Describe an installed package. One that was built locally can change without a new version."""
    try:
        distribution = metadata.distribution(package)
    except metadata.PackageNotFoundError:
        return "none"
    is_local = distribution.read_text("direct_url.json") is not None
    listed = (distribution.read_text("RECORD") or "").splitlines() if is_local else []
    checksums = [line for line in listed if "sha256=" in line and not line.startswith("..")]
    return " ".join([distribution.version, *(line for line in checksums if ".dist-info/" not in line)])
