"""A policy as the scheduler of a live cell, or of a Kubernetes cluster."""

from __future__ import annotations

import ctypes
import os
import threading

from . import _native
from ._options import written
from ._policy import PolicyLike, resolve
from ._reads import announce_native_read


def serve(
    policy: PolicyLike,
    cell: str | None = None,
    *,
    user: str | None = None,
    patience: float = 2,
    stop: threading.Event | None = None,
) -> None:
    """Place the waiting tasks of a live cell, until Ctrl-C, an exception in the policy, or `stop` is set.

    The policy may have `order`, `score` or `plan`, and `victims`. The master checks each proposal, and places
    tasks itself once the policy has been dead or stalled for `patience` seconds.

    `cell` is `HOST:PORT,...`; by default `$BORGCFG_CELL`, or the local cell. The user is that of
    `borgcfg login`, or `$USER`, and needs the permissions `cell` and `read-all`.
    """
    if not hasattr(_native, "serve"):
        raise NotImplementedError("a live cell runs on Linux alone")
    addresses = cell or os.environ.get("BORGCFG_CELL") or "127.0.0.1:7100"
    _native.serve(resolve(policy), addresses.split(","), user, patience, (stop or threading.Event()).is_set)


def serve_kubernetes(
    policy: PolicyLike | None = None,
    *,
    shadow: bool = False,
    patience: float | str = 1,
    stop: threading.Event | None = None,
    **options: object,
) -> dict[str, int]:
    """Place the pods of a Kubernetes cluster as an extender of kube-scheduler, until Ctrl-C or `stop` is set.

    The policy may have `score` and `victims`, which are called on another thread. If a call raises an
    exception, or takes more than `patience` seconds, kube-scheduler decides about that pod. With `shadow`,
    the policy changes nothing, and the pods that it would have placed elsewhere are printed.

    The other options are those of `fauxmaster kube serve`, such as `context="staging"`, `steer="plan.json"`,
    `log="decisions.jsonl"` or `for_="1h"`. The result has the number of decisions with each outcome.
    """
    resolved = None if policy is None else resolve(policy)
    time = patience if isinstance(patience, str) else f"{patience:.3f}s"
    arguments = written(policy=resolved and resolved.name, shadow=shadow, patience=time, **options)
    announce_native_read()
    return _native.serve_kubernetes(resolved, arguments, (stop or threading.Event()).is_set)


def interrupt(thread: int) -> None:
    """Raise an exception in a policy that still runs on another thread."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(SystemExit))
