"""The tables of a replay, with schemas that do not depend on the values."""

from __future__ import annotations

import gzip
import io
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import csv

JOBS = pa.schema(
    [
        ("job_id", pa.string()),
        ("workload_name", pa.string()),
        ("submission_time", pa.float64()),
        ("requested_number_of_resources", pa.int64()),
        ("requested_time", pa.float64()),
        ("success", pa.int64()),
        ("starting_time", pa.float64()),
        ("execution_time", pa.float64()),
        ("finish_time", pa.float64()),
        ("waiting_time", pa.float64()),
        ("turnaround_time", pa.float64()),
        ("stretch", pa.float64()),
        ("allocated_resources", pa.string()),
        ("final_state", pa.string()),
        ("user", pa.string()),
        ("band", pa.string()),
        ("initial", pa.bool_()),
        ("requested_cpu", pa.float64()),
        ("requested_memory", pa.int64()),
        ("requested_gpus", pa.float64()),
        ("preemptions", pa.int64()),
        ("evictions", pa.int64()),
        ("lost_work", pa.float64()),
        ("bounded_slowdown", pa.float64()),
        ("spread", pa.float64()),
    ]
)
TASKS = pa.schema(
    [
        ("job_id", pa.string()),
        ("task_index", pa.int64()),
        ("submission_time", pa.float64()),
        ("starting_time", pa.float64()),
        ("finish_time", pa.float64()),
        ("waiting_time", pa.float64()),
        ("queued_time", pa.float64()),
        ("execution_time", pa.float64()),
        ("final_state", pa.string()),
        ("machine", pa.string()),
        ("user", pa.string()),
        ("band", pa.string()),
        ("initial", pa.bool_()),
        ("requested_cpu", pa.float64()),
        ("requested_memory", pa.int64()),
        ("requested_gpus", pa.float64()),
        ("preemptions", pa.int64()),
        ("evictions", pa.int64()),
        ("lost_work", pa.float64()),
    ]
)
EVENTS = pa.schema(
    [
        ("time", pa.float64()),
        ("kind", pa.string()),
        ("job_id", pa.string()),
        ("task_index", pa.int64()),
        ("machine", pa.string()),
    ]
)
ATTEMPTS = pa.schema(
    [
        ("job_id", pa.string()),
        ("task_index", pa.int64()),
        ("machine", pa.string()),
        ("queued", pa.float64()),
        ("placed", pa.float64()),
        ("start", pa.float64()),
        ("end", pa.float64()),
        ("cause", pa.string()),
        ("work_done", pa.float64()),
        ("lost_work", pa.float64()),
        ("requested_cpu", pa.float64()),
        ("requested_memory", pa.int64()),
        ("requested_gpus", pa.float64()),
        ("band", pa.string()),
        ("preemptor_job_id", pa.string()),
        ("preemptor_task_index", pa.int64()),
    ]
)
RENTALS = pa.schema(
    [
        ("machine", pa.string()),
        ("type", pa.string()),
        ("requested", pa.float64()),
        ("ready", pa.float64()),
        ("returned", pa.float64()),
        ("cause", pa.string()),
        ("price", pa.float64()),
        ("spot", pa.bool_()),
    ]
)
METRICS = pa.schema(
    [
        ("metric", pa.string()),
        ("statistic", pa.string()),
        ("by", pa.string()),
        ("group", pa.string()),
        ("value", pa.float64()),
        ("lower_bound", pa.bool_()),
    ]
)
PACKING = ("stranded_cpu", "stranded_memory", "stranded_gpu", "fragmentation", "empty_machines")


def read(rows: bytes, schema: pa.Schema) -> pa.Table:
    """Read compressed CSV, in which only an empty field is null."""
    text = gzip.GzipFile(fileobj=io.BytesIO(rows))
    if not text.peek(1):
        return schema.empty_table()

    # One of Arrow's threads may release the input after `read_csv` has returned. Releasing a Python object
    # needs the interpreter, and aborts the process if Python is exiting. So Arrow gets a copy of its own.
    copy = pa.BufferOutputStream()
    copy.write(rows)
    return csv.read_csv(
        pa.CompressedInputStream(pa.BufferReader(copy.getvalue()), "gzip"),
        parse_options=csv.ParseOptions(newlines_in_values=True),
        convert_options=csv.ConvertOptions(column_types=schema, null_values=[""], strings_can_be_null=True),
    )


def unpacked(column: dict[str, Any], rows: pa.ChunkedArray) -> pa.Array:
    """Return some rows of a `PackedColumn` of the native part. NaN and empty texts become null."""
    positions = rows.combine_chunks()
    if column["text_offsets"] is None:
        numbers = np.frombuffer(column["values"])
        return pa.array(numbers, mask=np.isnan(numbers)).take(positions)

    lengths = np.diff(np.frombuffer(column["text_offsets"], np.int64))
    parts = [np.packbits(lengths > 0, bitorder="little"), column["text_offsets"], column["values"]]
    texts = pa.Array.from_buffers(pa.large_string(), len(lengths), [pa.py_buffer(part) for part in parts])
    return texts.take(positions)


def flat(rows: list[dict[str, Any]]) -> pa.Table:
    """Make a table in which the parts of a value are columns of their own."""
    table = pa.Table.from_pylist(rows)
    while any(pa.types.is_struct(column.type) for column in table.schema):
        table = table.flatten()
    # Only floats can be missing, and only the curve can be empty: Arrow cannot infer their types.
    stated = {pa.null(): pa.float64(), pa.list_(pa.null()): pa.list_(pa.list_(pa.float64()))}
    return table.cast(pa.schema([(it.name, stated.get(it.type, it.type)) for it in table.schema]))
