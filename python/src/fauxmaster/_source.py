"""A function as text that stands alone: its source, with everything that it uses."""

from __future__ import annotations

import ast
import dis
import inspect
import linecache
import sys
import textwrap
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

import numpy as np

from ._hooks import Policy
from ._places import is_installed, shortened

_ARRAY_SIZE_MAX = 100_000
"""Larger arrays would make a manifest that nobody can open."""


@dataclass(frozen=True)
class Origin:
    """The place of one of a script's definitions in the user's files."""

    file: str
    line: int
    line_count: int
    first_line_in_script: int = 0

    def has(self, line_in_script: int) -> bool:
        """Return whether a line of the script belongs to this definition."""
        return 0 <= line_in_script - self.first_line_in_script < self.line_count


@dataclass
class Script:
    """The text of a function, and what it lacks."""

    home: str | None = None
    """If this is set, definitions from other modules than this one are imported instead of copied."""
    imports: dict[str, None] = field(default_factory=dict)
    """Lines, in the order in which they were met."""
    parts: dict[str, str] = field(default_factory=dict)
    """Definitions by their names, in an order in which they can run."""
    places: dict[str, Origin] = field(default_factory=dict)
    """Where the parts come from that were copied from the user's files."""
    values: dict[str, Any] = field(default_factory=dict)
    """What each name stands for."""
    ambiguous: set[str] = field(default_factory=set)
    """Names that stand for different values in different modules or closures."""
    missing: list[str] = field(default_factory=list)
    """Names of values that cannot be written down."""

    def text(self) -> str:
        """Return the script."""
        return "\n\n".join([self._head(), *self.parts.values()])

    def _head(self) -> str:
        return "\n".join(["from __future__ import annotations", *self.imports])

    def origins(self) -> list[Origin]:
        """Return the places of the copied definitions, with their lines in the script."""
        origins = []
        line = self._head().count("\n") + 3
        for name, part in self.parts.items():
            if name in self.places:
                origins.append(replace(self.places[name], first_line_in_script=line))
            line += part.count("\n") + 2
        return origins

    def claim(self, name: str, value: Any) -> bool:
        """Let a name stand for a value, and return whether the name is new."""
        if name not in self.values:
            self.values[name] = value
            return True
        earlier, later = (
            inspect.unwrap(one) if isinstance(one, FunctionType) else one
            for one in (self.values[name], value)
        )
        if earlier is not later and (_written(later) is None or _written(later) != _written(earlier)):
            self.ambiguous.add(name)
        return False

    def expression(self, value: Any) -> str | None:
        """Return a value as an expression, and import what that needs. Return `None` if there is none."""
        text = _written(value)
        for module in ("numpy", "pathlib"):
            if text and text.startswith(f"{module}."):
                self.imports[f"import {module}"] = None
        return text

    def set_in_module(self, module: str, attribute: str, value: Any) -> bool:
        """Set an attribute of a module before the definitions run. Return whether that is possible."""
        text = self.expression(value)
        if text is not None:
            self.imports[f"import {module} as _module\n_module.{attribute} = {text}"] = None
        return text is not None


def script_of(function: Callable[..., Any] | Policy, name: str) -> Script:
    """Write down a function that is to be called `name`."""
    script = _filled(Script(), function, name)
    if script.ambiguous:
        # A script has one namespace, whereas imported modules keep their own.
        script = _filled(Script(home=function.__module__), function, name)
    script.missing += [f"two values named {ambiguous}" for ambiguous in sorted(script.ambiguous)]
    return script


def _filled(script: Script, function: Callable[..., Any] | Policy, name: str) -> Script:
    if not isinstance(function, Policy):
        _add(script, name, function)
        return script
    # An instance is its class and its attributes.
    of = type(function).__name__
    _add(script, of, type(function))
    script.parts["_instance"] = f"_instance = object.__new__({of})"
    for attribute, value in vars(function).items():
        _add(script, f"_self_{attribute}", value.item() if isinstance(value, np.generic) else value)
        script.parts[f"_instance.{attribute}"] = f"vars(_instance)[{attribute!r}] = _self_{attribute}"
    script.missing = [it.replace("_self_", "self.") for it in script.missing]
    return script


def _add(script: Script, name: str, value: Any) -> None:
    """Add a definition of `name`, after those of what it uses."""
    if not script.claim(name, value):
        return
    if isinstance(value, ModuleType):
        script.imports[f"import {value.__name__} as {name}"] = None
    elif _is_imported(script, value):
        script.imports[f"from {value.__module__} import {value.__name__} as {name}"] = None
    elif isinstance(value, FunctionType | type) and not is_installed(value.__module__):
        _add_definition(script, name, value)
    elif (text := script.expression(value)) is not None:
        script.parts[name] = f"{name} = {text}"
    else:
        script.missing.append(name)


def _is_imported(script: Script, value: Any) -> bool:
    """Return whether the script imports a function or class from the module that defines it."""
    home = getattr(value, "__module__", None) if callable(value) else None
    if (
        home in (None, "__main__")
        or getattr(sys.modules.get(str(home)), getattr(value, "__name__", ""), None) is not value
    ):
        return False
    return is_installed(home) or script.home not in (None, home)


def _add_definition(script: Script, name: str, value: FunctionType | type) -> None:
    try:
        source, origin = _source(value)
        text = textwrap.dedent(source)
        [definition] = ast.parse(text).body
    except (OSError, TypeError, SyntaxError, ValueError):
        script.missing.append(name)
        return
    if not isinstance(definition, ast.FunctionDef | ast.ClassDef):
        script.missing.append(name)
        return
    if isinstance(value, FunctionType) and definition.name != inspect.unwrap(value).__code__.co_name:
        script.missing.append(f"{name} from before the last edit of {origin.file}")
        return
    script.claim(definition.name, value)
    for used, known in _used(value, definition):
        _add(script, used, known)
    script.places[name] = origin
    alias = "" if definition.name == name else f"\n\n{name} = {definition.name}"
    script.parts[name] = text.rstrip() + alias
    if isinstance(value, FunctionType):
        _add_function_attributes(script, name, value)
    elif issubclass(value, Policy) or _is_plain_class(value):
        _add_attributes(script, name, value, definition)


def _is_plain_class(value: type) -> bool:
    """Return whether a class has only the user's attributes, unlike an enumeration or a named tuple."""
    bases = value.__mro__[:-1]
    return not any(is_installed(base.__module__) or "__slots__" in vars(base) for base in bases)


def _add_function_attributes(script: Script, name: str, function: FunctionType) -> None:
    for attribute, value in vars(function).items():
        if not attribute.startswith("__"):
            _add(script, f"_{name}_{attribute}", value)
            script.parts[f"{name}.{attribute}"] = f"{name}.{attribute} = _{name}_{attribute}"


def _add_attributes(script: Script, name: str, of: type, definition: ast.AST) -> None:
    """Add the present attributes of a class, which may have been set after its definition."""
    defined = {getattr(it, "name", None) or getattr(it, "id", None) for it in ast.walk(definition)}
    for attribute, value in vars(of).items():
        value = value.item() if isinstance(value, np.generic) else value
        if not attribute.startswith(("__", "_abc_")) and (attribute not in defined or _written(value)):
            _add(script, f"_{name}_{attribute}", value)
            script.parts[f"{name}.{attribute}"] = f"{name}.{attribute} = _{name}_{attribute}"


def _source(value: FunctionType | type) -> tuple[str, Origin]:
    """Return a definition with its place. In a notebook, only its methods say where a class is."""
    for method in _methods(value) if isinstance(value, type) else []:
        code = method.__code__
        # After an edit and a reload, the cache would still have the old text.
        linecache.checkcache(code.co_filename)
        lines = linecache.getlines(code.co_filename)
        for node in ast.walk(ast.parse("".join(lines))):
            if isinstance(node, ast.ClassDef) and node.name == value.__name__:
                first = min([node.lineno, *(it.lineno for it in node.decorator_list)])
                if first <= code.co_firstlineno <= (node.end_lineno or first):
                    lines = lines[first - 1 : node.end_lineno]
                    return "".join(lines), Origin(shortened(code.co_filename), first, len(lines))
    lines, first = inspect.getsourcelines(value)
    return "".join(lines), Origin(shortened(inspect.getfile(inspect.unwrap(value))), first, len(lines))


def _used(
    value: FunctionType | type, definition: ast.FunctionDef | ast.ClassDef
) -> Iterator[tuple[str, Any]]:
    """Return the names from outside that a definition uses, with their values."""
    functions = [value] if isinstance(value, FunctionType) else _methods(value)
    if isinstance(value, type):
        # The body of a class runs in its module: attributes, and the decorators and defaults of methods.
        known = functions[0].__globals__ if functions else vars(sys.modules[value.__module__])
        known = known | {it.__name__: it for it in value.__bases__}
        code = compile(ast.Module([definition], []), "<class>", "exec")
        yield from (
            (name, known[name])
            for name in sorted(_globals(code) - {"__name__", "__annotations__"})
            if name in known
        )
    for function in functions:
        cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
        known = function.__globals__ | {name: cell.cell_contents for name, cell in cells}
        outside = _globals(function.__code__) | set(function.__code__.co_freevars) - {"__class__"}
        # Decorators, defaults and base classes are evaluated outside of the body.
        around = [*definition.decorator_list]
        if isinstance(definition, ast.FunctionDef):
            # A default such as `weight=weight` keeps the value that the name had at the definition.
            stated = [*definition.args.defaults, *filter(None, definition.args.kw_defaults)]
            parameters = inspect.signature(function).parameters.values()
            defaults = [
                parameter.default for parameter in parameters if parameter.default is not parameter.empty
            ]
            for expression, default in zip(stated, defaults, strict=False):
                if isinstance(expression, ast.Name):
                    yield expression.id, default
                else:
                    around.append(expression)
        else:
            around += definition.bases
        for part in around:
            outside |= {node.id for node in ast.walk(part) if isinstance(node, ast.Name)}
        # pytest rewrites assertions to use names such as `@pytest_ar`, which the source does not have.
        yield from ((name, known[name]) for name in sorted(outside) if name in known and name.isidentifier())


def _methods(of: type) -> list[FunctionType]:
    """Return the methods, without those that a decorator such as `dataclass` has made."""
    functions = [value for value in vars(of).values() if isinstance(value, FunctionType)]
    return [
        it
        for it in functions
        if not it.__name__.startswith("__")
        or it.__code__.co_qualname.endswith(f"{of.__name__}.{it.__name__}")
    ]


def _globals(code: CodeType) -> set[str]:
    """Return the global names that code reads, with those of functions inside."""
    names = {
        step.argval for step in dis.get_instructions(code) if step.opname in ("LOAD_GLOBAL", "LOAD_NAME")
    }
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            names |= _globals(constant)
    return names


def _written(value: Any) -> str | None:
    """Return a value as an expression; `None` if there is none."""
    if isinstance(value, np.ndarray) and value.dtype.kind in "biufU" and value.size <= _ARRAY_SIZE_MAX:
        items = repr(value.tolist())
        if value.dtype.kind == "f":
            items = items.replace("inf", "numpy.inf").replace("nan", "numpy.nan")
        return f"numpy.array({items}, dtype={value.dtype.str!r})"
    if isinstance(value, np.number | np.bool_) and (array := _written(np.asarray(value))):
        return f"{array}[()]"
    if isinstance(value, Path):
        return f"pathlib.Path({str(value)!r})"
    if type(value) is float and not np.isfinite(value):
        return f'float("{value}")'
    # The order of a set differs from process to process, which would change the cache key.
    text = "{" + ", ".join(sorted(map(repr, value))) + "}" if type(value) is set and value else repr(value)
    try:
        return text if ast.literal_eval(text) == value else None
    except (SyntaxError, ValueError):
        return None
