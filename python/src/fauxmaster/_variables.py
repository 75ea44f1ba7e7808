"""Finds the user's variables whose changes in a run are passed on to the script, or are worth a warning."""

from __future__ import annotations

import ast
import inspect
import linecache
import sys
import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from types import FunctionType
from typing import Any

from ._additions import part_of
from ._code import StoredCode
from ._data_flow import DataFlow, body_of, head_of, loaded_names, local_names
from ._hidden_inputs import reachable_statements
from ._hooks import HOOKS
from ._passed_on import STORED_SOURCE, Variable
from ._places import is_installed, is_library_file, own_modules
from ._source import Script, methods_of, script_of


@dataclass(frozen=True)
class _Place:
    module: str
    namespace: dict[str, Any]
    path: tuple[str, ...]

    def value(self) -> Any:
        return part_of(self.namespace, *self.path)

    def has_data(self) -> bool:
        return not (
            self.path[-1].startswith("__") or callable(self.value()) or inspect.ismodule(self.value())
        )


def watched_variables(function: Any, code: StoredCode) -> list[Variable]:
    """Return the variables to watch in the runs of a function, beginning with those that decide."""
    statements = reachable_statements(code.source, [module.text for module in code.modules.values()])
    flow = DataFlow(statements)
    deciding = flow.sources_of({code.name, *(HOOKS & flow.functions)})
    mentioned = loaded_names(statements) | flow.summed | flow.assigned
    places = [place for place in _places(function, code) if place.path[-1] in mentioned and place.has_data()]
    readers = _Readers(flow.functions)

    variables = []
    for place in places:
        home = place.namespace.get("__name__", "__main__")
        name = ".".join(place.path if home in ("__main__", "<run_path>") else [home, *place.path])
        decides = place.path[-1] in deciding
        is_wanted = readers.may_read(place)
        if is_wanted or not decides:
            variables.append(
                Variable(name, place.module, place.namespace, place.path, flow, decides, is_wanted)
            )
    return sorted(variables, key=lambda variable: not variable.decides)


def _places(function: Any, code: StoredCode) -> Iterator[_Place]:
    """Return the variables of which each run has a copy, with the attributes of classes and functions."""
    modules = {name: vars(sys.modules[name]) for name in sorted(code.modules.keys() & sys.modules.keys())}
    places = [_Place(module, names, (name,)) for module, names in modules.items() for name in names]
    if not code.label:
        places += _copied_places(script_of(function, code.name, modules))

    seen_definitions: set[int] = set()
    for place in places:
        value = place.value()
        is_definition = isinstance(value, type | FunctionType) and not is_installed(value.__module__)
        if is_definition and id(value) not in seen_definitions:
            seen_definitions.add(id(value))
            yield from (replace(place, path=(*place.path, name)) for name in vars(value))
        yield place


def _copied_places(script: Script) -> Iterator[_Place]:
    """Return the definitions that a stored source has copied, and the variables that they use."""
    namespaces = [
        getattr(inspect.unwrap(function), "__globals__", {})
        for definition in (script.values[name] for name in script.places)
        for function in (methods_of(definition) if isinstance(definition, type) else [definition])
    ]
    nodes = [node for name in script.places for node in ast.walk(ast.parse(script.parts[name]))]
    used = {node.id for node in nodes if isinstance(node, ast.Name)}
    for name, value in script.values.items():
        if name in script.places or (name in script.parts and name in used):
            homes = (namespace for namespace in namespaces if part_of(namespace, name) is value)
            # The variable of a closure is in no namespace.
            yield _Place(STORED_SOURCE, next(homes, {name: value}), (name,))


class _Readers:
    """The user's code outside the study's functions, which may read their variables after the study."""

    def __init__(self, study_functions: set[str]) -> None:
        self._study_functions = study_functions
        stack = [frame.f_code for frame, _ in traceback.walk_stack(sys._getframe())]
        callers = [code for code in stack if not is_library_file(code.co_filename)]
        self._calling_files = {code.co_filename for code in callers}
        self._calling_functions = {code.co_name for code in callers}
        files = self._calling_files | {getattr(sys.modules[name], "__file__", "") for name in own_modules()}
        self._texts = {file: "".join(linecache.getlines(file)) for file in files}
        self._names: dict[str, set[str]] = {}

    def may_read(self, place: _Place) -> bool:
        """Return whether some code that can reach a variable uses the variable's name."""
        module = place.namespace.get("__name__", "__main__").rpartition(".")[2]
        return any(
            place.path[-1] in self._names_in(file)
            for file, text in self._texts.items()
            if place.path[-1] in text
            and (file in self._calling_files or file == place.namespace.get("__file__") or module in text)
        )

    def _names_in(self, file: str) -> set[str]:
        if file not in self._names:
            try:
                body = ast.parse(self._texts[file]).body
            except (SyntaxError, ValueError):
                body = []
            self._names[file] = self._read_by(body, is_run_later=file in self._calling_files)
        return self._names[file]

    def _read_by(self, statements: Iterable[ast.AST], is_run_later: bool) -> set[str]:
        names: set[str] = set()
        for statement in statements:
            match statement:
                case ast.ClassDef():
                    names |= self._read_by(statement.body, is_run_later=False)
                case ast.FunctionDef(name=name) if name in self._calling_functions:
                    names |= self._read_by(statement.body, is_run_later=True)
                case ast.FunctionDef(name=name) if name not in self._study_functions:
                    # Another policy that fills the same cache is no reader.
                    flow = DataFlow([statement])
                    own = local_names(statement) | flow.assigned | flow.summed
                    names |= self._read_by(statement.body, is_run_later=True) - own
                case ast.FunctionDef() | ast.Expr(value=ast.Call(func=ast.Attribute(attr="clear"))):
                    pass
                case _:
                    head = [statement.value] if isinstance(statement, ast.Assign) else head_of(statement)
                    names |= loaded_names(head if is_run_later else [])
                    names |= self._read_by(body_of(statement), is_run_later)
        return names
