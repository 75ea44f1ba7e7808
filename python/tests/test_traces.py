"""Tables of jobs as other tools hold and save them, and exports as DuckDB reads them."""

import os
import subprocess
import uuid
from datetime import datetime, time, timedelta
from decimal import Decimal
from pathlib import Path

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import fauxmaster as fm

ROWS = {
    "job_id": ["a", "b"],
    "submitted": [datetime(2025, 3, 1, 9), datetime(2025, 3, 1, 9, 1)],
    "took": [timedelta(hours=2), timedelta(hours=1)],
    "gpus": [1, 1],
    "after": [[], []],
}
HOW = {"cluster": "1:cpu=8,gpu=1", "columns": {"duration": "took"}}


def waits(trace):
    return fm.replay(trace, **HOW).jobs["waiting_time"].to_pylist()


@pytest.mark.parametrize("table", [pa.table, pd.DataFrame, pl.DataFrame])
def test_a_table_is_replayed_and_packed(table, capsys):
    with pytest.warns(UserWarning, match="2 jobs without CPUs"):
        assert waits(table(ROWS)) == [0, 7140]
    assert "submit=submitted" not in capsys.readouterr().err
    with pytest.warns(UserWarning, match="if nobody waits"):
        assert fm.pack(fm.load(table(ROWS), at="peak", **HOW)).report["pending_count"] == 1


def test_files_are_read_as_pandas_polars_and_duckdb_save_them(tmp_path):
    frame = pd.DataFrame(ROWS)
    frame.to_csv(tmp_path / "pandas.csv")
    frame.to_json(tmp_path / "pandas.jsonl", orient="records", lines=True, date_format="iso")
    frame.to_parquet(tmp_path / "pandas.parquet")
    pl.DataFrame(ROWS).write_parquet(tmp_path / "polars.parquet")
    duckdb.from_df(frame).write_parquet(str(tmp_path / "interval.parquet"))
    decimal = duckdb.from_df(frame).select("* replace (epoch(took)::decimal(20, 2) as took)")
    decimal.write_parquet(str(tmp_path / "decimal.parquet"))
    for path in tmp_path.iterdir():
        assert waits(path) == [0, 7140], path


@pytest.mark.parametrize(
    ("column", "values"),
    [
        ("duration", pa.array([time(0, 10)], pa.time32("ms"))),
        ("duration", pa.array([time(0, 10)], pa.time64("us"))),
        ("duration", pa.array([time(0, 10)], pa.time64("ns"))),
        ("duration_ms", pa.array([timedelta(minutes=10)], pa.duration("ms"))),
        ("run", pa.array([{"time": timedelta(minutes=10)}], pa.struct([("time", pa.duration("ms"))]))),
        ("duration", pa.array([600.0]).cast(pa.float16())),
        ("duration_ns", pa.array([600 * 10**9], pa.uint64())),
    ],
)
def test_a_typed_duration_has_its_own_unit(column, values):
    table = pa.table({"submit": [0], column: values, "ram_bytes": pa.array([3 << 30], pa.uint32())})
    jobs = fm.replay(table, cluster="1:cpu=1,ram=4Gi").jobs
    assert jobs["execution_time"].to_pylist() == [600]


@pytest.mark.parametrize(
    ("ids", "kind"),
    [
        ([2**63 + 1, 2**63 + 2], pa.uint64()),
        ([Decimal(2**70 + 1), Decimal(2**70 + 2)], pa.decimal128(30)),
        ([uuid.UUID(int=2**127 + 254), uuid.UUID(int=2**127 + 255)], pa.uuid()),
    ],
)
def test_ids_keep_their_digits_in_a_folder_of_parts(ids, kind, tmp_path):
    for number, own in enumerate(ids):
        value = own.bytes if isinstance(own, uuid.UUID) else own
        part = pa.table({"id": pa.array([value], kind), "submit": [number], "duration": [1]})
        pq.write_table(part, tmp_path / f"part-{number}.parquet", compression="brotli")
    assert fm.replay(tmp_path, cluster="1:cpu=1").jobs["job_id"].to_pylist() == [str(it) for it in ids]


def test_a_column_of_mixed_types_is_text():
    frame = pd.DataFrame({"submit": [0, 1], "duration": [60, "2m"], "remark": [1, "two"]})
    assert fm.replay(frame, cluster="1:cpu=2").jobs["execution_time"].to_pylist() == [60, 120]
    assert frame["remark"].tolist() == [1, "two"]


def test_a_table_of_machines_and_a_window():
    trace = fm.jobs(pa.table(ROWS), pa.table({"gpus": [1], "count": [2]}), columns=HOW["columns"])
    assert fm.replay(trace, from_="begin+30s", for_="2h").jobs["waiting_time"].to_pylist() == [0, 0]


def test_duckdb_reads_an_export(tmp_path):
    root = Path(__file__).parents[2]
    program = Path(os.environ.get("CARGO_TARGET_DIR", root / "target"), "debug/fauxmaster")
    cell = root / "examples/cell-file/small.cell"
    subprocess.run([program, "load", cell, "export", "--out", tmp_path], check=True, capture_output=True)
    query = f"""select count(*), max(resource_request.cpus), max(len("constraint"))
        from '{tmp_path}/instance_events-*.parquet' join '{tmp_path}/collection_events-*.parquet' jobs
        using (collection_id, type) where type = 0 and collection_name = 'huge'"""
    [(count, cpus, constraints)] = duckdb.sql(query).fetchall()
    assert (count, constraints) == (1, 0)
    assert cpus > 1


def test_a_trace_is_parsed_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FAUXMASTER_CACHE", str(tmp_path))
    fm.load("part:10:google-2011-t0")
    [entry] = tmp_path.iterdir()
    inode = entry.stat().st_ino
    fm.load("part:20:google-2011-t0")
    assert [path.stat().st_ino for path in tmp_path.iterdir()] == [inode]


def test_a_table_with_starts_is_its_own_record(tmp_path: Path) -> None:
    times = {"submit": [0, 1, 2], "start": [0, 1000, 1100], "end": [1000, 1100, 1200]}
    table = pd.DataFrame({**times, "cpu": [2, 4, 2]})
    conf = tmp_path / "slurm.conf"
    conf.write_text("NodeName=n CPUs=4\nSchedulerParameters=bf_interval=7\n")
    assert fm.replay(table, "recorded", cluster="1:cpu=4").report["metrics"]["wait_s"]["mean"] == 699
    replayed = fm.replay(table, queue="slurm", slurm_conf=str(conf))
    assert sorted(replayed.jobs["waiting_time"].to_pylist()) == [0, 5, 999]
