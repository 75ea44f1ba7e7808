"""A function as text that stands alone: its source, with everything that it uses."""

from __future__ import annotations

import ast
import dis
import inspect
import linecache
import sys
import sysconfig
import textwrap
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from importlib import metadata
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

import numpy as np

from ._hooks import Policy

_ARRAY_SIZE_MAX = 100_000
"""Larger arrays would make a manifest that nobody can open."""


@dataclass
class Script:
    """The text of a function, and what it lacks."""

    imports: dict[str, None] = field(default_factory=dict)
    """Lines, in the order in which they were met."""
    parts: dict[str, str] = field(default_factory=dict)
    """Definitions by their names, in an order in which they can run."""
    missing: list[str] = field(default_factory=list)
    """Names of values that cannot be written down."""
    modules: set[str] = field(default_factory=set)
    """Names of the packages that are imported."""

    def text(self) -> str:
        """Return the script."""
        return "\n\n".join(
            ["\n".join(["from __future__ import annotations", *self.imports]), *self.parts.values()]
        )


def script_of(function: Callable[..., Any] | Policy, name: str) -> Script:
    """Write down a function that is to be called `name`."""
    script = Script()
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


def run(text: str, name: str) -> Callable[..., Any]:
    """Run a script, and return the function that it defines."""
    # A module, because decorators and pickles look up the module of a function.
    module = ModuleType(f"fauxmaster_policy_{name}")
    sys.modules[module.__name__] = module
    exec(compile(text, f"<policy {name}>", "exec"), module.__dict__)
    function: Callable[..., Any] = getattr(module, "_instance" if hasattr(module, "_instance") else name)
    return function


def packages(modules: set[str]) -> dict[str, str]:
    """Return the versions of the installed packages that have these modules."""
    names = metadata.packages_distributions()
    of_modules = {name for module in modules for name in names.get(module, [])}
    return {name: metadata.version(name) for name in sorted(of_modules | {"numpy"})}


def _add(script: Script, name: str, value: Any) -> None:
    """Add a definition of `name`, after those of what it uses."""
    if name in script.parts or name in script.missing:
        return
    if isinstance(value, ModuleType):
        _add_import(script, value.__name__, f"import {value.__name__} as {name}")
        return
    home = getattr(value, "__module__", None)
    if isinstance(value, FunctionType | type) and _is_installed(home):
        _add_import(script, str(home), f"from {home} import {value.__qualname__} as {name}")
        return
    if isinstance(value, FunctionType | type):
        _add_definition(script, name, value)
        return
    text = _written(value)
    if text is None:
        script.missing.append(name)
        return
    if isinstance(value, np.ndarray):
        _add_import(script, "numpy", "import numpy")
    script.parts[name] = f"{name} = {text}"


def _add_import(script: Script, module: str, line: str) -> None:
    script.imports[line] = None
    script.modules.add(module.partition(".")[0])


def _add_definition(script: Script, name: str, value: FunctionType | type) -> None:
    try:
        text = textwrap.dedent(_source(value))
        [definition] = ast.parse(text).body
    except (OSError, TypeError, SyntaxError, ValueError):
        script.missing.append(name)
        return
    if not isinstance(definition, ast.FunctionDef | ast.ClassDef):
        script.missing.append(name)
        return
    # Stops the search if functions call each other.
    script.parts[name] = ""
    for used, known in _used(value, definition):
        _add(script, used, known)
    del script.parts[name]
    alias = "" if definition.name == name else f"\n\n{name} = {definition.name}"
    script.parts[name] = text.rstrip() + alias
    if isinstance(value, type) and issubclass(value, Policy):
        _add_attributes(script, name, value, definition)


def _add_attributes(script: Script, name: str, of: type, definition: ast.AST) -> None:
    """Add the present attributes of a class, which may have been set after its definition."""
    defined = {getattr(it, "name", None) or getattr(it, "id", None) for it in ast.walk(definition)}
    for attribute, value in vars(of).items():
        value = value.item() if isinstance(value, np.generic) else value
        if not attribute.startswith(("__", "_abc_")) and (attribute not in defined or _written(value)):
            _add(script, f"_{name}_{attribute}", value)
            script.parts[f"{name}.{attribute}"] = f"{name}.{attribute} = _{name}_{attribute}"


def _source(value: FunctionType | type) -> str:
    """Return the text of a definition. In a notebook, only its methods say where a class is."""
    for method in _methods(value) if isinstance(value, type) else []:
        code = method.__code__
        lines = linecache.getlines(code.co_filename)
        for node in ast.walk(ast.parse("".join(lines))):
            if isinstance(node, ast.ClassDef) and node.name == value.__name__:
                first = min([node.lineno, *(it.lineno for it in node.decorator_list)])
                if first <= code.co_firstlineno <= (node.end_lineno or first):
                    return "".join(lines[first - 1 : node.end_lineno])
    return inspect.getsource(value)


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
            around += [*definition.args.defaults, *filter(None, definition.args.kw_defaults)]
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


def _is_installed(module: str | None) -> bool:
    """Return whether a module is found wherever its package is installed."""
    if module is None or module == "__main__":
        return False
    file = getattr(sys.modules.get(module), "__file__", None)
    if file is None:
        return module in sys.builtin_module_names
    if module.partition(".")[0] == "fauxmaster":
        return True
    homes = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    return any(Path(file).is_relative_to(home) for home in homes)


def _written(value: Any) -> str | None:
    """Return a value as an expression; `None` if there is none."""
    if isinstance(value, np.ndarray) and value.dtype.kind in "biufU" and value.size <= _ARRAY_SIZE_MAX:
        return f"numpy.array({value.tolist()!r}, dtype={value.dtype.str!r})"
    if type(value) is float and not np.isfinite(value):
        return f'float("{value}")'
    text = repr(value)
    try:
        return text if ast.literal_eval(text) == value else None
    except (SyntaxError, ValueError):
        return None
