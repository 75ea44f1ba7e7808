"""Cells: machines, jobs and tasks at one moment of a trace."""

from __future__ import annotations

import warnings
from functools import cached_property
from typing import Any

import pyarrow as pa

from . import _native
from ._reads import announce_native_read
from ._traces import Cluster, Columns, named


class Cell:
    """A cell at one moment: its machines, jobs and tasks. `load` makes one."""

    def __init__(self, native: _native.Cell) -> None:
        self._native = native

    @property
    def source(self) -> str:
        """The name of the trace, as it was given to `load`."""
        return self._native.source

    @cached_property
    def machines(self) -> pa.Table:
        """A row for each machine.

        `cpu` is in cores, `ram` and `disk` are in GiB, `gpu` counts devices. `disk` is null where the
        trace does not state it, `rack` and `power` (the power domain) where it names none.
        """
        columns = self._native.machines()
        types = {"disk": pa.float64(), "rack": pa.string(), "power": pa.string()}
        return pa.table({name: pa.array(of, types.get(name)) for name, of in columns.items()})

    @cached_property
    def tasks(self) -> pa.Table:
        """A row for each task.

        The limits `cpu`, `ram`, `disk` and `gpu` are in cores, GiB, GiB and devices. `priority` is 0
        to 450, and `band` its name. `machine` is where the task ran in the trace, or null.
        """
        columns = self._native.tasks()
        types = {"machine": pa.string()}
        return pa.table({name: pa.array(of, types.get(name)) for name, of in columns.items()})

    def __repr__(self) -> str:
        machines, jobs, tasks, running = self._native.counts
        return (
            f"<fauxmaster.Cell {self.source}: {machines:,} machines, {jobs:,} jobs, "
            f"{tasks:,} tasks, of which {running:,} run>"
        )


def as_cell(cell: Cell | str) -> Cell:
    """Return a cell, or the one that a trace's name stands for."""
    if isinstance(cell, str):
        return load(cell)
    if not isinstance(cell, Cell):
        raise TypeError(f"a cell is what fauxmaster.load returns, or the name of a trace, not {cell!r}")
    return cell


def load(
    source: Any = "google-2011-t0",
    *,
    lenient: bool = False,
    at: str | None = None,
    cluster: Cluster = None,
    columns: Columns = None,
) -> Cell:
    """Read a cell.

    `source` is a bundled trace, such as `google-2011-t0` or `google-2011-4h`, or `FORMAT:PATH`, such as
    `cell:my-cell/` for a folder of machines and jobs in YAML. It can also be a job table;
    `help(fauxmaster.jobs)` describes job tables, `cluster` and `columns`.

    An invalid row raises an error that names the file, line and field. With `lenient`, invalid rows are
    skipped and counted instead. Suspicious data causes a warning.

    `at` selects the moment at which to take a snapshot of a trace: `"6h"`, `"begin+6h"` or `"peak"`.
    """
    announce_native_read()
    cell = Cell(_native.load(named(source, cluster=cluster, columns=columns, at=at), lenient))
    if notes := cell._native.notes:
        warnings.warn("\n".join(notes), stacklevel=2)
    return cell
