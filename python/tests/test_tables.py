"""Reading the tables of a replay."""

import gzip
import sys

import pyarrow as pa

from fauxmaster import _tables


def test_arrow_holds_no_python_object_that_its_threads_could_release_while_python_exits(monkeypatch):
    rows = gzip.compress(b"count\n7\n")
    read_csv, streams = _tables.csv.read_csv, []

    def read_and_keep_the_stream(stream, **options):
        streams.append(stream)
        return read_csv(stream, **options)

    monkeypatch.setattr(_tables.csv, "read_csv", read_and_keep_the_stream)
    references_before = sys.getrefcount(rows)
    table = _tables.read(rows, pa.schema([("count", pa.int64())]))
    references_after = sys.getrefcount(rows)

    assert table.to_pylist() == [{"count": 7}]
    assert len(streams) == 1
    assert references_after == references_before
