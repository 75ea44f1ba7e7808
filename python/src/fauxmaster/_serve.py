"""A policy as the scheduler of a live cell."""

from __future__ import annotations

import os
import threading

from . import _native
from ._policy import PolicyLike, resolve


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
