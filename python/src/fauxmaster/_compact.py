"""Cell compaction: the fewest machines that a workload needs."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

from . import _native
from ._cell import Cell, as_cell
from ._display import Text
from ._options import written
from ._policy import PolicyLike, resolve
from ._progress import Bar
from ._reads import announce_native_read


@dataclass(frozen=True, repr=False)
class Compaction:
    """A finished compaction."""

    report: dict[str, Any]
    """The metrics, with the keys of `fauxmaster compact --json`."""
    _text: str = field(compare=False)

    def summary(self) -> str:
        """Return the metrics as a table to print."""
        return Text(self._text)

    def _repr_html_(self) -> str:
        return Text(self.summary())._repr_html_()

    def __repr__(self) -> str:
        report = self.report
        return f"<fauxmaster.Compaction by {report['policy']}: {report['machines_p90']:,} machines>"


def compact(
    cell: Cell | str,
    policy: PolicyLike = _native.DEFAULT_POLICY,
    *,
    trials: int | None = None,
    accounting: str | None = None,
    usage_ratio: float | tuple[float, float] | None = None,
    seed: int | None = None,
    pending_allowance: float | str | None = None,
    pending_share: float | str | None = None,
    keep_constraints: bool | None = None,
    machine_order: str | None = None,
    queue: str | None = None,
) -> Compaction:
    """Find the fewest machines that the running tasks of a cell need.

    Each trial removes machines in a different random order until the tasks no longer fit. The result is the
    90th percentile of the trials. For a given `seed`, all policies get the same orders. `accounting` and
    `usage_ratio` work as in `pack`.

    `pending_share` is the fraction of each resource's demand that may stay unplaced, by default 0.2 %. Hard
    constraints stay hard. For the method of the Borg paper, pass `pending_allowance=0.002`, which counts
    tasks instead, and `keep_constraints=False`. `fauxmaster compact --help` describes these options,
    `machine_order` and `queue`.

    Each trial packs the whole cell about ten times, so use `by_class` if your score allows it.
    """
    options = written(
        trials=trials,
        accounting=accounting,
        usage_ratio=usage_ratio,
        seed=seed,
        pending_allowance=pending_allowance,
        pending_share=pending_share,
        keep_constraints=keep_constraints,
        machine_order=machine_order,
        queue=queue,
    )
    wanted = resolve(policy)
    announce_native_read()
    with Bar("trials") as bar:
        compacted = _native.compact(as_cell(cell)._native, wanted, options, bar.show)
    return Compaction(report=json.loads(compacted["report"]), _text=compacted["summary"])
