"""Packing a cell once."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

import pyarrow as pa

from . import _native
from ._cell import Cell, as_cell
from ._options import named_in_python, written
from ._policy import PolicyLike, resolve
from ._progress import Bar
from ._refused import Refused


@dataclass(frozen=True, repr=False)
class Packing:
    """A finished packing."""

    report: dict[str, Any]
    """The metrics, with the keys of `fauxmaster pack --json`."""
    placements: pa.Table = field(compare=False)
    """A row for each task that was to be placed: `job`, `index`, and its `machine` or null."""
    refused: Refused
    """What a plan put where it did not fit."""
    _text: str = field(compare=False)

    def summary(self) -> str:
        """Return the metrics as a table to print."""
        return self._text + self.refused.line()

    def __repr__(self) -> str:
        report = self.report
        return (
            f"<fauxmaster.Packing by {report['policy']}: {report['placed_count']:,} tasks placed, "
            f"{report['pending_count']:,} pending>"
        )


def pack(
    cell: Cell | str,
    policy: PolicyLike = "borg-hybrid",
    *,
    accounting: str = "limits",
    usage_ratio: float | tuple[float, float] = (0.27, 0.79),
    seed: int = 1,
    machines: int | None = None,
    start: str = "empty",
) -> Packing:
    """Pack the tasks of a cell onto its machines.

    `cell` may also be the name of a trace. `accounting` says what a task is charged: its `limits`; by Borg's
    rule (`reclaimed`), where only production is sure of its limits; or its reservation alone
    (`right-sized`). A reservation is `usage_ratio` of the limit, for CPU and RAM or one number for both, each
    above 0 and at most 1. `machines` takes only so many of the cell's machines, drawn by `seed`. With
    `start="recorded"` running tasks stay where they are, and waiting ones are placed.
    """
    options = written(
        accounting=accounting, usage_ratio=usage_ratio, seed=seed, machines=machines, start=start
    )
    wanted = resolve(policy)
    with named_in_python(), Bar("tasks") as bar:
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
