"""A policy or a metric function as a study stores it. Each run rebuilds the function from this form."""

from __future__ import annotations
import __future__

import ast
import hashlib
import json
import secrets
import sys
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from importlib import metadata
from types import ModuleType
from typing import Any

from ._hidden_inputs import hidden_inputs
from ._module_state import changed_attributes
from ._modules import Importer, Imports, Module
from ._reads import Reads, Watcher
from ._source import Origin, Script, script_of
from ._stored_inputs import Relocation
from ._warnings import described, note


@dataclass(frozen=True)
class StoredCode:
    """The source of a function or a class, with all that it depends on before it runs."""

    name: str
    source: str
    origins: list[Origin] = field(default_factory=list)
    """Where the definitions of the source are in the user's files."""
    modules: dict[str, Module] = field(default_factory=dict)
    packages: list[str] = field(default_factory=list)
    """The names of the installed distributions that the code imports."""
    missing: list[str] = field(default_factory=list)
    """What the source lacks. Without these values, only the original function can run."""
    untracked: list[str] = field(default_factory=list)
    """What the code does that keeps its runs from being reused."""
    named_files: list[str] = field(default_factory=list)
    """The existing files whose paths are in the source. Some libraries look for a file before opening it."""

    @classmethod
    def of(cls, function: Any, name: str, distributions: Mapping[str, list[str]]) -> StoredCode:
        """Store a function. `distributions` maps top-level modules to the distributions that provide them."""
        script = script_of(function, name)
        imports = _imports_with_state(script, name)
        hidden = hidden_inputs(script.text(), imports)
        unknown = sorted(imports.installed - distributions.keys() - sys.stdlib_module_names - {"fauxmaster"})
        packages = {package for module in imports.installed for package in distributions.get(module, [])}
        return cls(
            name=name,
            # Nothing says whether missing values are the same as last time, so the runs get new cache keys.
            source=script.text() + (f"\n# {secrets.token_hex(8)}" if script.missing else ""),
            origins=script.origins(),
            modules=imports.modules,
            packages=sorted(packages | {"numpy"}),
            missing=script.missing,
            untracked=hidden.actions + [f"imports the unversioned package {module}" for module in unknown],
            named_files=hidden.named_files,
        )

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
        stored = cls(source=files[f"{details['name']}.py"].removesuffix("\n"), **details)
        modules = {
            name: Module(text=files[_path_of(name, module["is_package"])], **module)
            for name, module in details["modules"].items()
        }
        return replace(stored, modules=modules, origins=[Origin(**origin) for origin in details["origins"]])

    def key(self) -> str:
        """Return a hash of the code, and of the packages as they are installed in this process."""
        data_folders = [module.file for module in self.modules.values() if "__file__" in module.text]
        packages = {package: _installation(package) for package in ["fauxmaster", *self.packages]}
        parts = [self.files(), data_folders, packages, self.named_files]
        return hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()

    def check_complete(self) -> None:
        """Raise an error if the source cannot run without the original function."""
        if self.missing:
            names = ", ".join(self.missing)
            advice = f"verify(..., [{self.name}])"
            raise ValueError(f"the manifest does not have {names}, which {self.name} uses: {advice}")

    def rebuild(self, reads: Reads, relocation: Relocation) -> Any:
        """Run the source, and return what it defines. The files that this code reads are added to `reads`."""
        self.check_complete()
        watcher = Watcher(self.name, reads)
        for action in self.untracked:
            watcher.cannot_track(action)

        # A module, because decorators and pickles look up the module of a function.
        module = ModuleType(f"fauxmaster_policy_{self.name}")
        sys.modules[module.__name__] = module
        vars(module)["__builtins__"] = Importer(self.modules, watcher, relocation).builtins
        for statement in relocation.parse(self.source).body:
            file = f"<policy {self.name}>"
            origin = next((origin for origin in self.origins if origin.has(statement.lineno)), None)
            if origin:
                file = origin.file
                ast.increment_lineno(statement, origin.line - origin.first_line_in_script)
            code = compile(ast.Module([statement], []), file, "exec", __future__.annotations.compiler_flag)
            exec(code, vars(module))
        return getattr(module, "_instance" if hasattr(module, "_instance") else self.name)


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


def _imports_with_state(script: Script, name: str) -> Imports:
    """Find the user's modules, and add to the script what this process has changed in them."""
    imports = Imports()
    compared: set[str] = set()
    importer = Importer(imports.modules, Watcher(name, Reads()), Relocation())
    try:
        imports.add_imports_of(script.text())
        while not script.missing and (
            others := sorted((imports.modules.keys() & sys.modules.keys()) - compared)
        ):
            compared.update(others)
            mentioned = hidden_inputs(script.text(), imports).names
            for fresh in [importer.load(module) for module in others]:
                _add_state(script, fresh, mentioned, name)
            imports.add_imports_of(script.text())
    except Exception as error:
        script.missing.append(
            f"a module whose second import fails with {described(error, error.__traceback__)}"
        )
    return imports


def _add_state(script: Script, fresh: ModuleType, mentioned: set[str], function_name: str) -> None:
    imported = sys.modules[fresh.__name__]
    for attribute, value in vars(imported).items():
        # `import package.part` anywhere in the process has made the part an attribute of the package.
        name = f"{fresh.__name__}.{attribute}"
        if attribute in mentioned and isinstance(value, ModuleType) and value.__name__ == name:
            script.imports[f"import {name} as _module"] = None

    for attribute in changed_attributes(imported, fresh):
        name, value = f"{fresh.__name__}.{attribute}", getattr(imported, attribute)
        if isinstance(value, ModuleType) and value.__name__ == name:
            continue
        advice = f"if you have edited a file, call importlib.reload({fresh.__name__})"
        if script.set_in_module(fresh.__name__, attribute, value):
            note(f"{function_name} uses the value that {name} has now, not that of a fresh import; {advice}")
        else:
            script.missing.append(f"{name} as it is now and not as a fresh import has it ({advice})")
            return
