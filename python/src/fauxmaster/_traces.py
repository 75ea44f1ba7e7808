"""Traces that are tables in memory, and the options that belong to the name of a trace."""

from __future__ import annotations

import hashlib
import os
import tempfile
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

Cluster = str | Sequence[str] | None
Columns = str | Mapping[str, str] | None


def jobs(table: Any, machines: Any = None, *, cluster: Cluster = None, columns: Columns = None) -> str:
    """Turn a pandas, polars or Arrow job table into a trace name, for example for a study.

    Describe the machines with the table `machines`, or with a `cluster` such as
    `"135:cpu=48,ram=376Gi,gpu=8"`. `columns` maps fields to columns whose names are not recognised:
    `{"submit": "timestamp", "ram": "mem:GiB"}`.

    The trace name refers to temporary files, which are deleted when this process ends. A study keeps a
    copy of the tables in your cache folder, or with `with_inputs` in its own folder.
    """
    expected = "the name of a trace, such as 'google-2011-4h', or a table of jobs"
    paths = [saved(it, expected) for it in (machines, table) if it is not None]
    return named("jobs:" + ",".join(paths), cluster=cluster, columns=columns)


def named(trace: Any, *, cluster: Cluster = None, columns: Columns = None, at: str | None = None) -> str:
    """Return the name of a trace, a path or a table of jobs, with these options."""
    name = os.fspath(trace) if isinstance(trace, str | os.PathLike) else jobs(trace)
    if isinstance(columns, Mapping):
        columns = ",".join(f"{field}={column}" for field, column in columns.items())
    groups = [cluster] if isinstance(cluster, str) else cluster or []
    options = [*(("cluster", it) for it in groups), ("columns", columns), ("at", at)]
    return str(name) + "".join(f" --{option} {value}" for option, value in options if value)


@cache
def _folder() -> tempfile.TemporaryDirectory[str]:
    return tempfile.TemporaryDirectory(prefix="fauxmaster-", suffix="-data-frames")


def frame_folder() -> str | None:
    """Return the temporary folder to which `saved` has written, if it has."""
    return _folder().name if _folder.cache_info().currsize else None


def named_as_in_a_study(text: str) -> str:
    """Replace the temporary paths of data frames with their paths within a study's folder."""
    folder = frame_folder()
    return text.replace(os.path.join(folder, ""), "data-frames/") if folder else text


def is_frame(value: Any) -> bool:
    """Return whether a value is a table of pandas, polars or Arrow. A single column is none."""
    return hasattr(value, "columns") and (
        hasattr(value, "__arrow_c_stream__") or hasattr(value, "__dataframe__")
    )


def _unmixed(frame: Any) -> Any:
    """Return a frame of pandas whose columns of mixed types are text, as a CSV file would have them."""
    for name in frame.columns[frame.dtypes == "object"]:
        try:
            pa.array(frame[name], from_pandas=True)
        except (pa.ArrowInvalid, pa.ArrowTypeError):
            frame = frame.copy(deep=False)
            frame[name] = frame[name].map(str, na_action="ignore")
    return frame


def saved(table: Any, expected: str) -> str:
    """Write a table to a temporary file, and return its path."""
    if hasattr(table, "to_arrow"):
        table = table.to_arrow()
    elif type(table).__module__.partition(".")[0] == "pandas":
        table = pa.Table.from_pandas(_unmixed(table))
    elif hasattr(table, "__arrow_c_stream__"):
        table = pa.table(table)
    if not isinstance(table, pa.Table):
        raise TypeError(f"expected {expected}, not {table!r}")
    sink = pa.BufferOutputStream()
    pq.write_table(table, sink)
    data = sink.getvalue()
    path = Path(_folder().name, f"table-{hashlib.sha256(data).hexdigest()[:12]}.parquet")
    if not path.exists():
        path.write_bytes(data)
    return str(path)
