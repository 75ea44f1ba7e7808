"""Captures a function for a study, and checks that the captured form behaves like the original.

There are three outcomes, from best to worst:

1. Each run gets a copy of the function and of the user's modules. Such runs can be reused.
2. Each run gets a copy of the function, but the modules of this process. The runs are never reused.
3. All runs share the original function. They are never reused, and no other process can do them.
"""

from __future__ import annotations

import secrets
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from types import ModuleType
from typing import Any

from ._code import StoredCode
from ._hidden_inputs import HiddenInputs, hidden_inputs
from ._module_state import changed_attributes, have_shared_parts, is_faithful_copy
from ._modules import Importer, Imports
from ._places import own_modules
from ._policy_files import module_name
from ._reads import Reads, SideEffect, Trial, Watcher
from ._source import Script, script_of
from ._stored_inputs import Relocation
from ._warnings import described, note, warn


class _ChangedModuleError(Exception):
    """A module of this process differs from a fresh import in a way that a script cannot repeat."""


def capture(function: Any, name: str, distributions: Mapping[str, list[str]]) -> StoredCode:
    """Capture a function. `distributions` maps top-level modules to the distributions that provide them."""
    return _capture_script(_script_with_one_copy_of_each_value(function, name), name, distributions)


def capture_file(function: Any, label: str, name: str, distributions: Mapping[str, list[str]]) -> StoredCode:
    """Capture the policy `FILE.py:NAME` that was just loaded. If it cannot stand alone, capture its file."""
    script = _script_with_one_copy_of_each_value(function, name)
    code = _capture_script(script, name, distributions, has_caller=False)
    if code.missing or code.shares_modules:
        file, _, attribute = label.partition(":")
        script = Script(imports={f"from {module_name(file)} import {attribute} as {name}": None})
        whole = _capture_script(script, name, distributions, has_caller=False)
        code = code if whole.missing or whole.shares_modules else whole
    return replace(code, label=label)


def _capture_script(
    script: Script, name: str, distributions: Mapping[str, list[str]], has_caller: bool = True
) -> StoredCode:
    """Capture a script. Without a caller that has imported its modules, these are fresh and private."""
    imports = _imports_of(script)
    hidden = hidden_inputs(script.text(), imports)
    obstacle = (
        _try_private_modules(script, imports, hidden, name if has_caller else None)
        if imports.modules and not script.missing
        else None
    )

    unknown = sorted(imports.installed - distributions.keys() - sys.stdlib_module_names - {"fauxmaster"})
    packages = {package for module in imports.installed for package in distributions.get(module, [])}
    code = StoredCode(
        name=name,
        source=script.text(),
        origins=script.origins(),
        modules=imports.modules,
        shares_modules=obstacle is not None,
        packages=sorted(packages | {"numpy"}),
        untracked=[
            *hidden.actions,
            *([obstacle] if obstacle else []),
            *(f"imports the unversioned package {module}" for module in unknown),
        ],
        named_files=hidden.named_files,
    )
    if missing := script.missing or _lost_in_copy(script, code):
        # Nothing says whether missing values are the same as last time, so the runs get new cache keys.
        return replace(code, missing=missing, source=f"{code.source}\n# {secrets.token_hex(8)}")
    return code


def _script_with_one_copy_of_each_value(function: Any, name: str) -> Script:
    """Write a script that copies definitions where it can, because unrelated edits then change nothing.

    The script must not copy from a module that it also imports, or a class would exist twice.
    """
    importable: set[str] = set()
    while True:
        script = script_of(function, name, importable)
        needed = _imports_of(script).modules.keys() & sys.modules.keys()
        if script.missing:
            needed |= own_modules() - {getattr(function, "__module__", None)}
        if needed <= importable:
            return script
        importable |= needed


def _imports_of(script: Script) -> Imports:
    """Find what a script imports. Add the parts of packages that it uses and that others have imported."""
    imports = Imports()
    imports.add_imports_of(script.text())
    while any(module.is_package for module in imports.modules.values()):
        hidden = hidden_inputs(script.text(), imports)
        lines = {
            f"import {name} as _module": None
            for name in sorted(sys.modules)
            if name.rpartition(".")[0] in imports.modules and hidden.uses(name.rpartition(".")[2])
        }
        if lines.keys() <= script.imports.keys():
            break
        script.imports |= lines
        imports.add_imports_of(script.text())
    return imports


def _try_private_modules(
    script: Script, imports: Imports, hidden: HiddenInputs, name: str | None
) -> str | None:
    """Add to the script what this process has assigned in the modules, or say why copies cannot be used.

    With the `name` of the function, the user is told of each module that differs from a fresh import.
    """
    if hidden.finds_modules_by_name:
        return "may look up one of your modules by its name, as unpickling does"

    importer = Importer(imports.modules, Trial(name or "", Reads(), Relocation()), Relocation())
    try:
        # Runs import their modules outside the main thread too.
        with ThreadPoolExecutor(1) as thread:
            copies = list(thread.map(importer.load, sorted(imports.modules.keys() & sys.modules.keys())))
        for copy in copies:
            _add_assignments(script, copy, hidden, name)
    except SideEffect as action:
        return f"imports a module that {action}"
    except _ChangedModuleError as change:
        script.assignments.clear()
        return f"uses {change}, which differs from a fresh import"
    except (Exception, SystemExit) as error:
        return f"imports a module whose second import fails with {described(error, error.__traceback__)}"
    return None


def _add_assignments(
    script: Script, copy: ModuleType, hidden: HiddenInputs, function_name: str | None
) -> None:
    imported = sys.modules[copy.__name__]
    changed = changed_attributes(imported, copy, hidden.uses)
    are_aliased = have_shared_parts([getattr(imported, attribute) for attribute in changed])
    for attribute in changed:
        name, value = f"{copy.__name__}.{attribute}", getattr(imported, attribute)
        if isinstance(value, ModuleType) and value.__name__ == name:
            continue

        message = (
            f"{function_name} uses {name} as it is in this process, which differs from a fresh import; "
            f"if you have edited a file, call importlib.reload({copy.__name__})"
        )
        if are_aliased or not script.set_in_module(copy.__name__, attribute, value):
            if function_name:
                warn(message)
            raise _ChangedModuleError(name)
        if function_name:
            note(message)


def _lost_in_copy(script: Script, code: StoredCode) -> list[str]:
    """Run the stored source once, and describe the definitions that come out differently."""
    try:
        module = code.execute(Watcher(code.name, Reads(), Relocation()), Relocation())
        changed = [
            name for name in script.places if not is_faithful_copy(script.values[name], vars(module)[name])
        ]
    except Exception as error:
        return [f"a definition that raises {type(error).__name__} outside its file"]
    return [f"a change to {name} after its definition" for name in changed]
