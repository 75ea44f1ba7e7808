"""Finds which names a function's result depends on, and which names the function counts with.

The search goes by names and ignores the order of statements. It does not follow a write through an alias.
A missed dependency changes no result, because later calls do not see what was passed on (`_passed_on`).
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

_STATEMENT = (ast.stmt, ast.excepthandler, ast.match_case)

_EMPTY_CONTAINERS = {"list", "dict", "set", "collections", "deque", "defaultdict", "Counter"}
"""An assignment such as `BY_JOB[job] = deque()` only prepares an entry."""


@dataclass
class _Scope:
    function: str = ""
    """The name of the function, which is empty at the top level."""
    locals: dict[str, str] = field(default_factory=dict)
    """A unique name for each local variable."""
    return_guards: set[str] = field(default_factory=set)
    """The names that decide whether the function has returned before the present statement."""

    def reads(self, nodes: Iterable[ast.AST]) -> set[str]:
        return {self.locals.get(name, name) for name in loaded_names(nodes)}


class DataFlow:
    """The dependencies between the variables, attributes and functions of some code."""

    def __init__(self, statements: list[ast.stmt]) -> None:
        nodes = [node for statement in statements for node in ast.walk(statement)]
        self.functions = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
        self.summed: set[str] = set()
        """The variables, attributes and string keys to which a function adds, as in `X += 1`."""
        self.assigned: set[str] = set()
        """The variables, attributes and string keys to which a function assigns in another way."""
        imports = [alias for node in nodes if isinstance(node, ast.Import) for alias in node.names]
        self._modules = {alias.asname or alias.name.partition(".")[0] for alias in imports}
        self._sources: dict[str, set[str]] = defaultdict(set)
        for statement in statements:
            self._visit(statement, _Scope(), set(), set())

    def sources_of(self, results: set[str]) -> set[str]:
        """Return the names on which the values of these variables and functions depend."""
        found: set[str] = set()
        while new := results - found:
            found |= new
            results = {source for name in new for source in self._sources[name]}
        return found

    def _visit(self, node: ast.AST, scope: _Scope, guards: set[str], break_guards: set[str]) -> None:
        """Add a statement. `guards` decide whether it runs, and `break_guards` whether its loop goes on."""
        guards = guards | scope.return_guards | break_guards
        head = head_of(node)
        inputs = guards | scope.reads(head)
        match node:
            case ast.FunctionDef():
                self._visit_function(node, scope)
                return
            case ast.Return(value=value):
                self._sources[scope.function] |= inputs if value else set()
                scope.return_guards |= guards
            case ast.Break() | ast.Continue():
                break_guards |= guards
            case ast.For() | ast.While():
                break_guards = set()
            case ast.ImportFrom(names=aliases):
                for alias in aliases:
                    self._sources[alias.asname or alias.name].add(alias.name)
            case ast.Expr(value=ast.Call(func=ast.Attribute(value=owner, attr=method))):
                if method not in self.functions:
                    self._write(owner, scope, inputs)
            case ast.Assign() | ast.AugAssign() if scope.function:
                self._classify(node, scope)

        for part in (part for child in head for part in ast.walk(child)):
            if isinstance(getattr(part, "ctx", None), ast.Store | ast.Del):
                self._write(part, scope, inputs)
            elif isinstance(part, ast.Yield | ast.YieldFrom):
                self._sources[scope.function] |= inputs
            elif isinstance(part, ast.Call):
                call = f"{_last_name(part.func)}()"
                self._sources[call] |= guards | scope.reads(part.args) | {f"{scope.function}()"}
        for child in body_of(node):
            self._visit(child, scope, inputs, break_guards)

    def _visit_function(self, function: ast.FunctionDef, outer: _Scope) -> None:
        own_locals = {name: f"{id(function)}.{name}" for name in local_names(function)}
        scope = _Scope(function.name, own_locals | outer.locals)
        self._sources[function.name] |= outer.reads(function.decorator_list)

        arguments = function.args
        parameters = [*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs]
        defaults = [*arguments.defaults, *arguments.kw_defaults]
        for parameter, default in zip(reversed(parameters), reversed(defaults), strict=False):
            name = scope.locals.get(parameter.arg, parameter.arg)
            self._sources[name] |= outer.reads([default] if default else [])
        for statement in function.body:
            self._visit(statement, scope, set(), set())

    def _write(self, target: ast.AST, scope: _Scope, inputs: set[str]) -> None:
        name = _last_name(target)
        if name in scope.locals and not isinstance(target, ast.Attribute):
            self._sources[scope.locals[name]] |= inputs
        elif name not in self._modules:
            # A write that outlasts its function also depends on whether and how the function is called.
            self._sources[name] |= inputs | {f"{scope.function}()"}

    def _classify(self, statement: ast.Assign | ast.AugAssign, scope: _Scope) -> None:
        for target in statement.targets if isinstance(statement, ast.Assign) else [statement.target]:
            if isinstance(target, ast.Name) and target.id in scope.locals:
                continue
            value = statement.value
            if isinstance(statement, ast.AugAssign):
                value = ast.BinOp(target, statement.op, value)

            may_initialise = isinstance(target, ast.Subscript) or scope.function == "__init__"
            if _is_sum(value, _label(target)):
                self.summed.add(_label(target))
            elif not may_initialise or loaded_names([value]) - _EMPTY_CONTAINERS:
                self.assigned.update(map(_label, getattr(target, "elts", [target])))


def _is_sum(value: ast.AST, label: str) -> bool:
    """Recognise `X + 1` and `X.get(key, 0) + 1`, but not a mean such as `X + (new - X) / count`."""
    if not isinstance(value, ast.BinOp) or not isinstance(value.op, ast.Add | ast.Sub):
        return False
    is_extended = _label(value.left) == label or _is_sum(value.left, label)
    return is_extended and all(_label(part) != label for part in _operands(value.right))


def _operands(value: ast.AST) -> Iterator[ast.AST]:
    if isinstance(value, ast.BinOp):
        yield from _operands(value.left)
        yield from _operands(value.right)
    else:
        yield value


def _label(place: ast.AST) -> str:
    """Return `calls` for `STATS["calls"]`, `STATS.get("calls")`, `STATS.calls` and `calls[job]`."""
    match place:
        case (
            ast.Subscript(slice=ast.Constant(value=str(key)))
            | ast.Call(func=ast.Attribute(attr="get"), args=[ast.Constant(value=str(key)), *_])
        ):
            return key
        case ast.Subscript(value=owner) | ast.Call(func=ast.Attribute(value=owner, attr="get")):
            return _label(owner)
    return _last_name(place)


def _last_name(place: ast.AST) -> str:
    """Return `ROWS` for `journal.ROWS`, `ROWS[job]` and `ROWS.setdefault(job, [])`."""
    match place:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
        case ast.Subscript(value=owner) | ast.Call(func=ast.Attribute(value=owner)):
            return _last_name(owner)
    return "?"


def head_of(statement: ast.AST) -> list[ast.AST]:
    """Return the parts of a statement that are no statements, such as the condition of an `if`."""
    return [child for child in ast.iter_child_nodes(statement) if not isinstance(child, _STATEMENT)]


def body_of(statement: ast.AST) -> list[ast.AST]:
    """Return the statements and clauses directly inside a statement."""
    return [child for child in ast.iter_child_nodes(statement) if isinstance(child, _STATEMENT)]


def loaded_names(trees: Iterable[ast.AST]) -> set[str]:
    """Return the variables and attributes whose values this code uses."""
    nodes = (node for tree in trees for node in ast.walk(tree))
    named = (node for node in nodes if isinstance(node, ast.Name | ast.Attribute))
    return {_last_name(node) for node in named if isinstance(node.ctx, ast.Load)}


def local_names(function: ast.FunctionDef) -> set[str]:
    """Return the parameters and local variables of a function and of the functions inside it."""
    names: set[str] = set()
    global_names: set[str] = set()
    for node in ast.walk(function):
        match node:
            case ast.arg(arg=name) | ast.Name(id=name, ctx=ast.Store()):
                names.add(name)
            case ast.Global():
                global_names.update(node.names)
    return names - global_names
