"""Tables and functions of speeds, as the files that `--speeds` reads."""

from __future__ import annotations

import os
from collections.abc import Callable
from numbers import Real
from typing import Any

import pyarrow as pa

from . import _native
from ._hooks import place_of
from ._options import written
from ._reads import announce_native_read
from ._traces import Cluster, Columns, named, saved

_PARAMETERS = ("kind", "machine_type", "size", "spread")


def speeds(
    model: Any, trace: Any = None, *, cluster: Cluster = None, columns: Columns = None, **options: Any
) -> str:
    """Return a value for the option `speeds` of a study, from a table or a function.

    A function `speed(kind, machine_type, size, spread)` is called once for each combination that a job of
    `trace` could have. `size` is the job's number of GPUs, or its cores if it has no GPUs. `spread` is 0 on
    one machine, 1 on several machines, and 2 in several racks. The other parameters say how to read the
    trace, as in `replay`.

    The result is the path of a temporary file, which is deleted when this process ends.
    """
    if isinstance(model, str | os.PathLike):
        return str(os.fspath(model))
    if callable(model):
        if trace is None:
            raise TypeError("a function of speeds needs the trace whose places it is asked about")
        arguments = written(trace=named(trace, cluster=cluster, columns=columns), **options)
        announce_native_read()
        places = _native.record(arguments, None).places()
        model = pa.Table.from_pylist([_row(model, it) for it in places])
    return saved(model, "a file, a table or a function of speeds")


def _row(function: Callable[..., Any], place: tuple[str, str, int, int]) -> dict[str, object]:
    row: dict[str, object] = dict(zip(_PARAMETERS, place, strict=True))
    try:
        speed = function(*place)
        if not isinstance(speed, Real) or not (float(speed) == 0 or 1e-9 <= float(speed) <= 1e12):
            raise ValueError(f"the speed {speed!r} is neither 0 nor a number from 1e-9 to 1e12")
    except Exception as error:
        error.add_note(f"This happened when {place_of(function, 'the function')} was asked about {row}.")
        raise
    return row | {"speed": float(speed)}
