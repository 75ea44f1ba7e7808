"""Packing a cell once."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

import pyarrow as pa

from . import _native
from ._cell import Cell, as_cell
from ._display import Text
from ._options import written
from ._policy import PolicyLike, resolve
from ._progress import Bar
from ._reads import announce_native_read
from ._refused import Refused


@dataclass(frozen=True, repr=False)
class Packing:
    """A finished packing."""

    report: dict[str, Any]
    """The metrics, with the keys of `fauxmaster pack --json`."""
    placements: pa.Table = field(compare=False)
    """A row for each task that was to be placed: `job`, `index`, and its `machine` or null."""
    refused: Refused
    """The placements of a plan that were refused because the task did not fit."""
    _text: str = field(compare=False)

    def summary(self) -> str:
        """Return the metrics as a table to print."""
        return Text(self._text + self.refused.line())

    def _repr_html_(self) -> str:
        return Text(self.summary())._repr_html_()

    def __repr__(self) -> str:
        report = self.report
        return (
            f"<fauxmaster.Packing by {report['policy']}: {report['placed_count']:,} tasks placed, "
            f"{report['pending_count']:,} pending>"
        )


def pack(
    cell: Cell | str,
    policy: PolicyLike = _native.DEFAULT_POLICY,
    *,
    accounting: str | None = None,
    usage_ratio: float | tuple[float, float] | None = None,
    seed: int | None = None,
    machines: int | None = None,
    start: str | None = None,
) -> Packing:
    """Pack the tasks of a cell onto its machines.

    `cell` may also be the name of a trace. `machines` uses only that many of the cell's machines, drawn at
    random from `seed`. With `start="recorded"`, running tasks stay where they are, and only waiting tasks
    are placed.

    `accounting` says what must fit on a machine. By default, the `limits` of all tasks must fit. With
    `right-sized`, only their reservations must fit. With `reclaimed`, which is Borg's rule, both the limits
    of production tasks and the reservations of all tasks must fit.

    A task's reservation is its limit times `usage_ratio`. Give a pair for CPU and RAM, or one number for
    both. Each ratio must be above 0 and at most 1.
    """
    options = written(
        accounting=accounting, usage_ratio=usage_ratio, seed=seed, machines=machines, start=start
    )
    wanted = resolve(policy)
    announce_native_read()
    with Bar("tasks") as bar:
        packed = _native.pack(as_cell(cell)._native, wanted, options, bar.show)
    placements = {
        "job": pa.array(packed["job"], pa.string()),
        "index": pa.array(packed["index"], pa.int64()),
        "machine": pa.array(packed["machine"], pa.string()),
    }
    return Packing(
        report=json.loads(packed["report"]),
        placements=pa.table(placements),
        refused=Refused(packed["refused_count"], packed["refused"]),
        _text=packed["summary"],
    )
