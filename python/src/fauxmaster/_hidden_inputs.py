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

_ACTIONS = {
    "reads environment variables": {"environ", "environb", "getenv", "expandvars"},
    "reads the command line or standard input": {"argv", "parse_args", "parse_known_args", "stdin"},
    "examines files without opening them": {"exists", "is_file", "isfile", "is_dir", "isdir", "getsize"},
    "imports a module by a computed name": {"import_module", "spec_from_file_location"},
    "reads a file through compiled code": {"read_parquet", "read_feather", "read_hdf", "read_orc"},
}

_TRANSPARENT_PACKAGES = {"fauxmaster", "numpy", "pandas", "scipy", "yaml", *sys.stdlib_module_names}
"""These packages open files through Python, apart from the functions in `_ACTIONS`."""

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
    """All names and texts that the function's code mentions."""


def hidden_inputs(script: str, imports: Imports) -> HiddenInputs:
    """Search a script, and those parts of the user's modules that the script can reach."""
    nodes = _reachable([module.text for module in imports.modules.values()], script)
    identifiers = _identifiers(nodes)
    named_files = sorted(filter(os.path.isfile, _texts(nodes)))
    actions = [action for action, names in _ACTIONS.items() if names & identifiers]

    opaque = sorted(imports.installed - _TRANSPARENT_PACKAGES)
    called = _identifiers(node.func for node in nodes if isinstance(node, ast.Call))
    has_data_file = any(not file.endswith(".py") for file in named_files)
    if opaque and (has_data_file or any(map(_READER.fullmatch, called))):
        actions.append(f"may read a file through compiled code of {' or '.join(opaque)}")
    return HiddenInputs(actions, named_files, identifiers | _texts(nodes))


def _reachable(modules: list[str], script: str) -> list[ast.AST]:
    """Return all nodes of the sources, except those of plain functions that no reachable code names."""
    nodes = list(ast.walk(ast.parse(script)))
    waiting = [statement for text in modules for statement in statements_run_on_import(ast.parse(text))]
    while True:
        names = _identifiers(nodes) | _texts(nodes)
        looks_up_names = bool(names & {"getattr", "globals", "vars", "eval"})
        reached = [
            statement
            for statement in waiting
            if not isinstance(statement, ast.FunctionDef)
            or statement.name in names
            or statement.decorator_list
            or looks_up_names
        ]
        if not reached:
            return nodes
        nodes += [node for statement in reached for node in ast.walk(statement)]
        waiting = [statement for statement in waiting if statement not in reached]


def _identifiers(nodes: Iterable[ast.AST]) -> set[str]:
    found = set()
    for node in nodes:
        match node:
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name=name):
                found.add(name)
    return found


def _texts(nodes: Iterable[ast.AST]) -> set[str]:
    return {node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
