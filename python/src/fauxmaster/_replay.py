"""Replays: discrete-event simulations of a trace under a policy."""

from __future__ import annotations

import json
import os
import sys
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pyarrow as pa

from . import _native, _speeds, _tables
from ._display import Text
from ._options import written
from ._policy import PolicyLike, resolve
from ._progress import Bar
from ._reads import announce_native_read
from ._refused import Refused
from ._traces import Cluster, Columns, named, saved
from ._warnings import warn


@dataclass(frozen=True, repr=False)
class Replay:
    """A finished replay."""

    report: dict[str, Any]
    """The metrics, with the keys of `fauxmaster replay --json`.

    For example, `report["metrics"]["cost"]["value"]` is the cost, and `report["warnings"]` has the warnings.
    """
    refused: Refused
    """The placements of a plan that were refused because the task did not fit."""
    _text: str = field(compare=False)
    _rows: dict[str, bytes] = field(compare=False, default_factory=dict)
    _extra_columns: tuple[dict[str, Any], ...] = field(compare=False, default=())

    def summary(self) -> str:
        """Return the metrics as tables to print, followed by the warnings."""
        return Text(self._text + self.refused.line())

    def _repr_html_(self) -> str:
        return Text(self.summary())._repr_html_()

    @cached_property
    def bands(self) -> pa.Table:
        """A row for each priority band, with columns such as `placed` and `wait_s.p50`."""
        return _tables.flat(self.report["bands"])

    @cached_property
    def samples(self) -> pa.Table:
        """A row for each sample of the cell, with columns such as `time_s` and `running.production`."""
        unknown = dict.fromkeys(_tables.PACKING)
        return _tables.flat([it | {"packing": it["packing"] or unknown} for it in self.report["samples"]])

    @cached_property
    def metrics(self) -> pa.Table:
        """A row for each number of `report["metrics"]`, as `fauxmaster replay --metrics` writes them."""
        return self._table("metrics", _tables.METRICS)

    @cached_property
    def jobs(self) -> pa.Table:
        """A row for each job, with Batsim's column names. Times that the job never reached are null.

        An extra column of the job table, such as `deadline`, is appended as `extra_deadline`.
        """
        return self._table("jobs", _tables.JOBS)

    @cached_property
    def tasks(self) -> pa.Table:
        """A row for each task, with the extra columns of the job table as in `jobs`."""
        return self._table("tasks", _tables.TASKS)

    @cached_property
    def events(self) -> pa.Table:
        """A row for each event of a task that is offered to the policy, in seconds on the trace's clock."""
        return self._table("events", _tables.EVENTS)

    @cached_property
    def attempts(self) -> pa.Table:
        """A row for each run of a task on a machine: its times, why it ended, and its work."""
        return self._table("attempts", _tables.ATTEMPTS)

    @cached_property
    def rentals(self) -> pa.Table:
        """A row for each rental of a machine: its type, its times, and why it ended."""
        return self._table("rentals", _tables.RENTALS)

    def _table(self, name: str, schema: pa.Schema) -> pa.Table:
        if name not in self._rows:
            raise ValueError(f"the replay kept no {name}: it was run with records=False")
        table = _tables.read(self._rows[name], schema)
        if self._extra_columns and (rows := self._rows.get(f"table_rows_of_{name}")):
            table_rows = _tables.read(rows, pa.schema([("row", pa.int64())]))["row"]
            for column in self._extra_columns:
                table = table.append_column(f"extra_{column['name']}", _tables.unpacked(column, table_rows))
        return table

    def __repr__(self) -> str:
        report = self.report
        hours = (report["end_s"] - report["begin_s"]) / 3600
        return f"<fauxmaster.Replay by {report['policy']}: {hours:.2f} h of {report['trace']}>"


def _file_of_usage(source: Any) -> str:
    """Return the path of a file, a folder or a table of usage."""
    if isinstance(source, str | os.PathLike):
        return str(os.fspath(source))
    return saved(source, "a file or a table of usage")


def replay(
    trace: Any = "google-2011-4h",
    policy: PolicyLike | None = None,
    *,
    until: str | None = None,
    accounting: str | None = None,
    usage_ratio: float | tuple[float, float] | None = None,
    seed: int | None = None,
    lenient: bool = False,
    records: bool = True,
    cluster: Cluster = None,
    columns: Columns = None,
    speeds: Any = None,
    usage: Any = None,
    **options: Any,
) -> Replay:
    """Replay a trace in a discrete-event simulation: tasks arrive, run, end, are evicted and come back.

    `trace` is a trace with arrival times: a name such as `google-2011-4h` or `synthetic:7`, a path, or a job
    table. `help(fauxmaster.jobs)` describes job tables, `cluster` and `columns`. Write times as `"90m"` or
    `"2h"`. `until` is a time on the trace's clock.

    All defaults are those of `fauxmaster replay`, such as the policy `least-loss`. `policy` may also be
    `NAME+optimizer`, or `recorded` for the decisions that the trace recorded. `accounting` and `usage_ratio`
    work as in `pack`, except that a usage ratio implies `reclaimed`. Each warning of the replay is raised as
    a Python warning.

    `records=False` saves memory by not keeping the tables `jobs`, `tasks` and `events`. `speeds` is a file,
    a table, a function or a list of these; see `help(fauxmaster.speeds)`. `usage` is a file, a folder, a
    table or a list of these, usually with the columns `id` (or `service`), `time`, `cpu` and `ram`.
    `carbon`, `catalogue` and `spot_series` take a table instead of a file too.

    Other keywords are options of `fauxmaster replay --help`, with `_` for `-`: `from_`, `for_`, `start`,
    `drain`, `offered_load`, `decision_time`, `spread`, `band_ratio` (a list), `preset`, `after_eviction`,
    `never_ran`, `children`, `back_off`, `reclaim`, `load`, `cells`, `machines_fail`, `pass_every`,
    `master_away`, `queue`, `slurm_conf`, `per_processor`, `warm_up` and `sample_every`. With `scale` or
    `auto_limits`, a second replay without autoscaling reuses your policy function or object.

    A function may take a third parameter, `now`: see `help(fauxmaster.Now)`.
    """
    name = named(trace, cluster=cluster, columns=columns)
    sources = [] if usage is None else usage if isinstance(usage, list) else [usage]
    models = [] if speeds is None else speeds if isinstance(speeds, list) else [speeds]
    reading: dict[str, Any] = {"until": until, "lenient": lenient, **options}
    arguments = written(
        trace=name,
        speeds=[_speeds.speeds(it, name, **reading) for it in models],
        usage=[_file_of_usage(source) for source in sources],
        until=until,
        accounting=accounting,
        usage_ratio=usage_ratio,
        seed=seed,
        lenient=lenient,
        records=records,
        **options,
    )
    wanted = resolve(policy or _native.DEFAULT_POLICY)
    if wanted.function is None:
        arguments = [*arguments, *written(policy=policy)]
    announce_native_read()
    with Bar("minutes") as bar:
        replayed = _native.replay(wanted, arguments, bar.show)
    if replayed["notes"]:
        print(*replayed["notes"], sep="\n", file=sys.stderr)
    for warning in replayed["warnings"]:
        warn(warning)
    return replay_of(replayed)


def replay_of(replayed: dict[str, Any]) -> Replay:
    """Wrap what the native part says about a finished replay."""
    return Replay(
        report=json.loads(replayed["report"]),
        refused=Refused(replayed["refused_count"], replayed["refused"]),
        _text=replayed["summary"],
        _rows=replayed["tables"],
        _extra_columns=tuple(replayed["extra_columns"]),
    )
