"""Usage tables in Python, and the script that makes the extracts with usage."""

import gzip
import io
import subprocess
import sys
import tarfile

import pyarrow as pa
import pytest
from support import ROOT

import fauxmaster as fm


def extract(name, source, data):
    command = [sys.executable, ROOT / "scripts/extract-usage.py", name, source, "--data", data]
    return subprocess.run(command, capture_output=True, text=True)


def metric(replay, key):
    return replay.report["metrics"][key]["value"]


def lines_of(path):
    return gzip.decompress(path.read_bytes()).decode().splitlines()


def write_vm(path, windows, percent="75"):
    lines = [f"{1_375_999_200 + 300 * window};\t4;\t1e4;\t0;\t{percent};\t2097152" for window in windows]
    path.parent.mkdir(exist_ok=True)
    header = "Timestamp [ms];\tCPU cores;\tA;\tB;\tCPU usage [%];\tMemory capacity provisioned [KB]"
    path.write_text("\n".join([header, *lines]))


def test_usage_can_be_a_table():
    jobs = pa.table({"id": ["web"], "submit": [0], "duration": [600], "tasks": [2], "cpu": [1]})
    usage = pa.table({"id": ["web"], "time": [0], "cpu": [3], "ram_gib": [0]})
    replay = fm.replay(jobs, "best-fit", usage=usage, cluster="2:cpu=4,ram=8Gi")
    assert metric(replay, "cpu_unserved") == pytest.approx(2 / 6)


def test_usage_can_be_a_list_of_files_and_tables(tmp_path):
    jobs = pa.table({"id": ["web"], "submit": [0], "duration": [600], "tasks": [2], "cpu": [1]})
    (tmp_path / "cpu.csv").write_text("Time,web\n0,3\n")
    memory = pa.table({"id": ["web"], "time": [0], "ram_gib": [5]})
    replay = fm.replay(jobs, "best-fit", usage=[tmp_path / "cpu.csv", memory], cluster="2:cpu=4,ram=8Gi")
    assert metric(replay, "cpu_unserved") == pytest.approx(2 / 6)
    assert metric(replay, "memory_shortage_share") == pytest.approx(1 / 2)


def test_the_extract_of_bitbrains_fills_gaps_and_can_be_replayed(tmp_path):
    write_vm(tmp_path / "source/1.csv", range(4032))
    write_vm(tmp_path / "source/2.csv", [*range(100), *range(200, 4032)])
    write_vm(tmp_path / "source/3.csv", range(100))
    assert "kept 2 of 3 VMs" in extract("bitbrains-rnd", tmp_path / "source", tmp_path).stdout
    assert lines_of(tmp_path / "bitbrains-rnd/fragments.csv.gz").count("2,300000,3000") == 4032
    assert "is not empty" in extract("bitbrains-rnd", tmp_path / "source", tmp_path).stderr

    trace = f"bitbrains:{tmp_path / 'bitbrains-rnd'}"
    overcommitted = {"accounting": "right-sized", "usage_ratio": "cpu=0.5,ram=1"}
    replay = fm.replay(trace, "best-fit", cluster="2:cpu=4,ram=8Gi", **overcommitted)
    assert metric(replay, "cpu_unserved") == pytest.approx(2 / 6, abs=1e-3)

    direct = fm.replay(
        f"bitbrains:{tmp_path / 'source'}", "best-fit", cluster="2:cpu=4,ram=8Gi", **overcommitted
    )
    assert direct.report["metrics"] == replay.report["metrics"]


def test_a_bad_source_names_its_line_and_leaves_no_extract(tmp_path):
    write_vm(tmp_path / "source/1.csv", range(3), percent="much")
    done = extract("bitbrains-rnd", tmp_path / "source", tmp_path)
    assert done.returncode == 1 and "1.csv:2: field 5: 'much'" in done.stderr
    assert "is damaged" in extract("google-2011-services", tmp_path / "source/1.csv", tmp_path).stderr
    assert [path.name for path in tmp_path.iterdir()] == ["source"]


def test_the_extract_of_google_takes_its_requests_from_the_bundled_trace(tmp_path):
    day = b"0.5 0.25\n" * 288
    names = ["vm_3418309_1", "vm_3418309_2", "vm_3418314_2"]
    with tarfile.open(tmp_path / "source.tar.gz", "w:gz") as tar:
        for name in names:
            member = tarfile.TarInfo(f"GCD_VMs/{name}")
            member.size = len(day)
            tar.addfile(member, io.BytesIO(day))

    assert "kept 1 of 2 jobs" in extract("google-2011-services", tmp_path / "source.tar.gz", tmp_path).stdout
    folder = tmp_path / "google-2011-services"
    assert lines_of(folder / "jobs.csv.gz")[1] == "3418309,2,0.125,0.07446"
    assert lines_of(folder / "usage.csv.gz")[4] == "3418309,2,memory" + ",25" * 288
    replay = fm.replay(f"google-2011-services:{folder}", "best-fit", racks=1)
    assert metric(replay, "machine_exposure") == 1

    (tmp_path / "unpacked/GCD_VMs").mkdir(parents=True)
    for name in names:
        (tmp_path / "unpacked/GCD_VMs" / name).write_bytes(day)
    direct = fm.replay(f"google-2011-services:{tmp_path / 'unpacked'}", "best-fit", racks=1)
    assert direct.report["metrics"] == replay.report["metrics"]


def test_the_extract_of_tianchi_repeats_its_day_and_requests_the_peaks(tmp_path):
    (tmp_path / "app_resources.csv").write_text(f"app_1,{'|'.join(['1'] * 97 + ['3'])},{'|'.join('8' * 98)}")
    (tmp_path / "instance_deploy.csv").write_text("inst_1,app_1,\ninst_2,app_1,machine_1\n")
    assert "kept 1 of 1 applications" in extract("tianchi-services", tmp_path, tmp_path).stdout

    folder = tmp_path / "tianchi-services"
    assert lines_of(folder / "jobs.csv.gz")[1] == "app_1-replicas,app_1,86400,345600,2,3.0,8.0,200"
    assert lines_of(folder / "usage.csv.gz")[98:100] == ["app_1,85800,3.0,8.0", "app_1,86400,1.0,8.0"]
