"""Policies: names of built-in ones, and functions."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, TypeAlias, TypeVar

from . import _hooks, _native, _policy_files

Function = TypeVar("Function", bound=Callable[..., Any])

PolicyLike: TypeAlias = str | Callable[..., Any] | _hooks.Policy
"""A built-in policy's name, a function that scores or plans, a `Policy`, or `"FILE.py:NAME"` for either."""

_MODE = "__fauxmaster_mode__"


@dataclass(frozen=True)
class Mode:
    """How a function is called."""

    by_class: bool = False
    batch: int = 0
    ahead: int = 0


@dataclass(frozen=True)
class Policy:
    """A policy in the form that the native part reads."""

    name: str
    function: Callable[..., Any] | None
    place: str
    batch: int
    ahead: int
    by_class: bool
    takes_now: bool
    retries: bool = False
    methods: _hooks.Bound | None = None
    checks_class: bool = True
    is_in_study: bool = False


def by_class(function: Function) -> Function:
    """Call a score once for all tasks with equal requests, and then only for machines that have changed.

    This is many times faster. A machine's score must then depend only on the task's request and on that
    machine. It must not depend on `machines.tasks_of_job`, other machines, the time or random numbers.
    A few extra calls check this, and a warning tells you if a machine's score changes between them.
    """
    setattr(function, _MODE, Mode(by_class=True))
    return function


def plan(batch: int = 1000, *, ahead: int = 0) -> Callable[[Function], Function]:
    """Let a function plan the queue, at most `batch` tasks at a time.

    The function takes a `Queue` and the `Machines`, and returns an integer for each task: a position in
    `machines`, or -1 to let the task wait. If a task does not fit on the chosen machine when its turn comes,
    the placement is refused and the task keeps waiting.

    `ahead` appends up to that many later tasks to the queue, so that the function can look ahead. Return
    positions only for the first `batch` tasks. The later tasks are offered again in another call.
    """
    if isinstance(batch, bool) or not isinstance(batch, int) or batch < 1:
        raise ValueError(f"batch is {batch!r}: write @fm.plan(batch=1000), a number of tasks")
    if isinstance(ahead, bool) or not isinstance(ahead, int) or ahead < 0:
        raise ValueError(f"ahead is {ahead!r}: write @fm.plan(batch=1, ahead=15), a number of tasks")

    def mark(function: Function) -> Function:
        setattr(function, _MODE, Mode(batch=batch, ahead=ahead))
        return function

    return mark


def policies() -> dict[str, str]:
    """Return the names of the built-in policies, each with a description."""
    return dict(_native.policies())


def asked(policy: Policy) -> str:
    """Write down how a function is asked: `task`, `class`, `queue:BATCH` or `queue:BATCH+AHEAD`."""
    ahead = f"+{policy.ahead}" if policy.ahead else ""
    return f"queue:{policy.batch}{ahead}" if policy.batch else "class" if policy.by_class else "task"


def _mode(asked: str) -> Mode:
    """Read what `asked` has written."""
    kind, _, size = asked.partition(":")
    batch, _, ahead = size.partition("+")
    return Mode(by_class=kind == "class", batch=int(batch or 0), ahead=int(ahead or 0))


def resolve(policy: PolicyLike, asked: str | None = None) -> Policy:
    """Describe a policy for the native part. `asked` overrides how the function says that it is asked."""
    if isinstance(policy, str) and _policy_files.is_named(policy):
        return replace(resolve(_policy_files.load(policy), asked), name=policy)
    if isinstance(policy, str):
        return Policy(policy, None, policy, 0, 0, False, False)
    if _hooks.is_class_policy(policy):
        return _of_class(policy)
    if isinstance(policy, type):
        raise TypeError(f"{policy.__name__} has to inherit from fm.Policy")
    if not callable(policy):
        raise TypeError(f"a policy is a name or a function, not {policy!r}")
    mode: Mode = _mode(asked) if asked else getattr(policy, _MODE, Mode())
    name = getattr(policy, "__name__", type(policy).__name__)
    return Policy(
        name=name,
        function=policy,
        place=_hooks.place_of(policy, name),
        batch=mode.batch,
        ahead=mode.ahead,
        by_class=mode.by_class,
        takes_now=_takes_now(policy, name),
        retries=_takes_now(policy, name),
    )


def _of_class(policy: Any) -> Policy:
    instance = policy() if isinstance(policy, type) else policy
    name = getattr(instance, "__name__", type(instance).__name__)
    hook = "plan" if getattr(instance, "plan", None) else "score"
    mode: Mode = getattr(getattr(instance, hook, None), _MODE, Mode(batch=1000 if hook == "plan" else 0))
    if bool(mode.batch) != (hook == "plan"):
        raise TypeError(f"{name}.{hook}: @fm.by_class is for score, and @fm.plan is for plan")
    methods = _hooks.Bound(instance, name, mode.by_class)
    place = methods.places.get(hook, name)
    return Policy(name, policy, place, mode.batch, mode.ahead, mode.by_class, False, True, methods)


def _takes_now(function: Callable[..., Any], name: str) -> bool:
    """Return whether a function takes the time as a third parameter."""
    try:
        signature = inspect.signature(function)
    except (TypeError, ValueError):
        return False
    for count in (2, 3):
        try:
            signature.bind(*range(count))
        except TypeError:
            continue
        return count == 3
    raise TypeError(f"{name}{signature} has to take (task, machines) or (task, machines, now)")
