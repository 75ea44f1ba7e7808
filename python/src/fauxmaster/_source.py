"""A function as text that stands alone: its source, with everything that it uses."""

from __future__ import annotations

import ast
import dis
import inspect
import linecache
import sys
import textwrap
from collections.abc import Callable, Collection, Hashable, Iterator
from dataclasses import dataclass, field, replace
from types import CodeType, FunctionType, ModuleType
from typing import Any

import numpy as np

from ._hooks import Policy
from ._literals import literal
from ._places import is_installed, shortened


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

    importable: Collection[str] = ()
    """The user's modules whose definitions and objects are imported instead of copied."""
    assignments: dict[str, None] = field(default_factory=dict)
    """Lines that set attributes of the user's modules before anything else uses them."""
    imports: dict[str, None] = field(default_factory=dict)
    """Lines, in the order in which they were met."""
    parts: dict[str, str] = field(default_factory=dict)
    """Definitions by their names, in an order in which they can run."""
    places: dict[str, Origin] = field(default_factory=dict)
    """Where the parts come from that were copied from the user's files."""
    values: dict[str, Any] = field(default_factory=dict)
    """What each name stands for."""
    missing: list[str] = field(default_factory=list)
    """Names of values that cannot be written down."""

    def text(self) -> str:
        """Return the script."""
        return "\n\n".join([self._head(), *self.parts.values()])

    def _head(self) -> str:
        return "\n".join(["from __future__ import annotations", *self.assignments, *self.imports])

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
        if earlier is not later and (literal(later) is None or literal(later) != literal(earlier)):
            # A script has one namespace, whereas each module and closure has its own.
            self.missing = list(dict.fromkeys([*self.missing, f"two values named {name}"]))
        return False

    def expression(self, value: Any) -> str | None:
        """Return a value as an expression, and import what that needs. Return `None` if there is none."""
        text = literal(value)
        self.imports |= _imports_for(text or "")
        return text

    def set_in_module(self, module: str, attribute: str, value: Any) -> bool:
        """Set an attribute of a module before the definitions run. Return whether that is possible."""
        text = literal(value)
        if text is not None:
            self.assignments |= _imports_for(text)
            self.assignments[f"import {module} as _module\n_module.{attribute} = {text}"] = None
        return text is not None


def _imports_for(expression: str) -> dict[str, None]:
    return {f"import {module}": None for module in ("numpy", "pathlib") if f"{module}." in expression}


def script_of(function: Callable[..., Any] | Policy, name: str, importable: Collection[str]) -> Script:
    """Write down a function that is to be called `name`."""
    script = Script(importable)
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
    if isinstance(value, ModuleType) and _is_replaced(value):
        script.missing.append(f"an earlier import of {value.__name__}")
    elif isinstance(value, ModuleType):
        script.imports[f"import {value.__name__} as {name}"] = None
    elif statement := _import_of(script, value):
        script.imports[f"{statement} as {name}"] = None
    elif isinstance(value, FunctionType | type) and not is_installed(value.__module__):
        _add_definition(script, name, value)
    elif (text := script.expression(value)) is not None:
        script.parts[name] = f"{name} = {text}"
    else:
        script.missing.append(name)


def _is_replaced(module: ModuleType) -> bool:
    """Return whether importing one of the user's modules now gives another object."""
    return sys.modules.get(module.__name__) is not module and not is_installed(module.__name__)


def _import_of(script: Script, value: Any) -> str | None:
    """Return the statement with which the script imports a value, unless the value has to be copied."""
    home = getattr(value, "__module__", None) if callable(value) else None
    name = getattr(value, "__name__", "") if home else ""
    if is_installed(home) and getattr(sys.modules[str(home)], name, None) is value:
        return f"from {home} import {name}"
    if isinstance(value, Hashable) and literal(value) is not None:
        return None
    for module in sorted(script.importable, key=lambda module: (module != home, module)):
        for attribute, known in vars(sys.modules[module]).items():
            if known is value:
                return f"from {module} import {attribute}"
    return None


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
    if any(isinstance(node, ast.ImportFrom) and node.level for node in ast.walk(definition)):
        script.missing.append(f"a relative import in {name}")
        return
    script.claim(definition.name, value)
    for used, known in _used(value, definition):
        _add(script, used, known)
    script.places[name] = origin
    alias = "" if definition.name == name else f"\n\n{name} = {definition.name}"
    script.parts[name] = text.rstrip() + alias
    _add_defaults(script, name, value, definition)
    if isinstance(value, FunctionType):
        _add_function_attributes(script, name, value)
    elif issubclass(value, Policy) or _is_plain_class(value):
        _add_attributes(script, name, value, definition)


def _add_defaults(script: Script, name: str, value: Any, definition: ast.AST) -> None:
    """Add the default values that depend on variables, which may have changed since the definition."""
    if isinstance(definition, ast.ClassDef):
        for method in definition.body:
            if isinstance(method, ast.FunctionDef):
                _add_defaults(script, f"{name}.{method.name}", vars(value).get(method.name), method)
    elif isinstance(definition, ast.FunctionDef) and isinstance(value, FunctionType):
        stated: dict[str, Any] = {
            "__defaults__": definition.args.defaults,
            "__kwdefaults__": definition.args.kw_defaults,
        }
        for attribute, defaults in stated.items():
            nodes = (node for default in defaults if default for node in ast.walk(default))
            has_variable = any(isinstance(node, ast.Name) for node in nodes)
            if has_variable and (text := script.expression(getattr(value, attribute))):
                script.parts[f"{name}.{attribute}"] = f"{name}.{attribute} = {text}"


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
        if not attribute.startswith(("__", "_abc_")) and (attribute not in defined or literal(value)):
            _add(script, f"_{name}_{attribute}", value)
            script.parts[f"{name}.{attribute}"] = f"{name}.{attribute} = _{name}_{attribute}"


def _source(value: FunctionType | type) -> tuple[str, Origin]:
    """Return a definition with its place. In a notebook, only its methods say where a class is."""
    for method in methods_of(value) if isinstance(value, type) else []:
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
    functions = [value] if isinstance(value, FunctionType) else methods_of(value)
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


def methods_of(of: type) -> list[FunctionType]:
    """Return the methods, without those that a decorator such as `dataclass` has made."""
    functions = [value for value in vars(of).values() if isinstance(value, FunctionType)]
    functions = [function for function in functions if not is_installed(function.__module__)]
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
