"""Searches source code for inputs that Python's audit hook does not report.

The search goes by names and errs on the safe side: a false alarm only keeps runs from being reused.
"""

from __future__ import annotations

import ast
import os
import re
import sys
from collections.abc import Iterable
from dataclasses import dataclass

from ._modules import Imports, statements_run_on_import

THROUGH_COMPILED_CODE = "a file through compiled code"
"""These words are in each action whose files can be found only by their paths in the source."""

_ACTIONS = {
    "reads environment variables": {"environ", "environb", "getenv", "expandvars"},
    "reads the command line or standard input": {"argv", "parse_args", "parse_known_args", "stdin"},
    "examines files without opening them": {"exists", "is_file", "isfile", "is_dir", "isdir", "getsize"},
    "imports a module by a computed name": {"import_module", "spec_from_file_location"},
    f"reads {THROUGH_COMPILED_CODE}": {"read_parquet", "read_feather", "read_hdf", "read_orc"},
    "reads the data of a package": {
        "pkgutil",
        "importlib.resources",
        "importlib.resources._common",
        "pkg_resources",
    },
}

_TRANSPARENT_PACKAGES = {
    "fauxmaster",
    "numpy",
    "pandas",
    "scipy",
    "yaml",
    "tqdm",
    "numba",
    *sys.stdlib_module_names,
}
"""These packages open files through Python, apart from the functions in `_ACTIONS`."""

_NAME_LOOKUPS = {"getattr", "globals", "vars", "eval", "__dict__", "getmembers"}

_UNPICKLERS = {"pickle", "cloudpickle", "dill", "joblib", "shelve", "torch", "read_pickle", "allow_pickle"}

_READER = re.compile(
    r"(?i)(read|load|scan_|open_).*|.*(file|reader|dataset|session|_pretrained)|memory_map|connect|sql"
)


@dataclass(frozen=True)
class HiddenInputs:
    """What the source of a function suggests about its inputs."""

    actions: list[str]
    """What the function does that cannot be tracked, such as "reads environment variables"."""
    named_files: list[str]
    """The existing files whose paths are in the source."""
    names: set[str]
    """The names and texts that the code mentions in its functions."""
    finds_modules_by_name: bool
    """Whether the code may reach the user's modules through `sys.modules`, as unpickling a class does."""

    def uses(self, name: str) -> bool:
        """Return whether the code may use a module's attribute of this name, after the module's import."""
        return name in self.names or bool(self.names & _NAME_LOOKUPS)


def hidden_inputs(script: str, imports: Imports) -> HiddenInputs:
    """Search a script, and those parts of the user's modules that the script can reach."""
    of_script = list(ast.walk(ast.parse(script)))
    statements = _reachable([module.text for module in imports.modules.values()], of_script)
    nodes = of_script + [node for statement in statements for node in ast.walk(statement)]
    named_files = sorted(text for text in _texts(nodes) if os.path.isfile(text) and not text.endswith(".py"))

    functions = [node for node in nodes if isinstance(node, ast.FunctionDef | ast.Lambda)]
    in_functions = [node for function in functions for node in ast.walk(function)]
    after_import = of_script + in_functions
    identifiers = _identifiers(nodes)
    has_classes = any(isinstance(node, ast.ClassDef) for node in nodes[len(of_script) :])
    return HiddenInputs(
        actions=_actions(nodes, imports, bool(named_files)),
        named_files=named_files,
        names=_identifiers(after_import) | _texts(after_import),
        finds_modules_by_name={"sys", "modules"} <= identifiers
        or bool(identifiers & {"import_module", "multiprocessing", "ProcessPoolExecutor"})
        or (
            has_classes
            and bool(identifiers & _UNPICKLERS)
            and bool(identifiers & {"load", "loads", "read_pickle"})
        ),
    )


def _actions(nodes: list[ast.AST], imports: Imports, names_a_file: bool) -> list[str]:
    identifiers = _identifiers(nodes)
    actions = [action for action, names in _ACTIONS.items() if names & identifiers]

    calls = [node for node in nodes if isinstance(node, ast.Call)]
    resolving = (call for call in calls if _identifiers([call.func]) & {"resolve", "realpath", "readlink"})
    if any("__file__" not in ast.unparse(call) for call in resolving):
        actions.append("resolves symbolic links")

    opaque = sorted((imports.installed - _TRANSPARENT_PACKAGES) & _used_packages(nodes))
    if opaque and (names_a_file or any(map(_READER.fullmatch, _identifiers(call.func for call in calls)))):
        actions.append(f"may read {THROUGH_COMPILED_CODE} of {' or '.join(opaque)}")
    return actions


def _used_packages(nodes: list[ast.AST]) -> set[str]:
    """Return the packages from which these nodes import something that they also mention."""
    mentioned = {"*"} | _identifiers(node for node in nodes if isinstance(node, ast.Name | ast.Attribute))
    return {
        (getattr(node, "module", None) or alias.name).partition(".")[0]
        for node in nodes
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
        if (alias.asname or alias.name.partition(".")[0]) in mentioned
    }


def _reachable(modules: list[str], of_script: list[ast.AST]) -> list[ast.stmt]:
    """Return the top-level statements of the modules, except plain functions that no reachable code names."""
    nodes = list(of_script)
    statements: list[ast.stmt] = []
    waiting = [statement for text in modules for statement in statements_run_on_import(ast.parse(text))]
    while True:
        names = _identifiers(nodes) | _texts(nodes)
        looks_up_names = bool(names & _NAME_LOOKUPS)
        reached = [
            statement
            for statement in waiting
            if not isinstance(statement, ast.FunctionDef)
            or statement.name in names
            or statement.decorator_list
            or looks_up_names
        ]
        if not reached:
            return statements
        statements += reached
        nodes += [node for statement in reached for node in ast.walk(statement)]
        waiting = [statement for statement in waiting if statement not in reached]


def _identifiers(nodes: Iterable[ast.AST]) -> set[str]:
    found = set()
    for node in nodes:
        match node:
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name=name):
                found.add(name)
            case ast.ImportFrom(module=str(name)) | ast.keyword(arg=str(name)):
                found.add(name)
    return found


def _texts(nodes: Iterable[ast.AST]) -> set[str]:
    return {node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
