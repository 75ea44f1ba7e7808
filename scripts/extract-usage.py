#!/usr/bin/env python3
"""Makes an extract with usage for the benchmark. This script needs only Python's standard library.

    scripts/extract-usage.py tianchi-services preliminary_dataB_20180726

The other two traces need no conversion, because their published files are read directly.
`experiments traces` says where to put them.
"""

import argparse
import csv
import gzip
import io
import math
import os
import re
import statistics
import sys
import tarfile
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path

Table = list[tuple[object, ...]]

WINDOW_S = 300
WINDOWS_PER_DAY = 288

GOOGLE_TASKS = Path(__file__).resolve().parent.parent / "traces/data/google-2011-t0/cell_t0_tasks.csv.gz"

# The 14 days from 9 August 2013, at midnight in Amsterdam.
BITBRAINS_BEGIN_S = 1_375_999_200
BITBRAINS_WINDOWS = 14 * WINDOWS_PER_DAY
# A VM that ran for a smaller share of those days is left out.
BITBRAINS_RUNNING_MIN = 0.9

# Every 30th application is kept, with at most 50 replicas. Its one recorded day is repeated.
TIANCHI_EVERY = 30
TIANCHI_REPLICAS_MAX = 50
TIANCHI_DAYS = 5
TIANCHI_POINTS_PER_DAY = 98


class SourceError(Exception):
    """The source is not the expected one."""


def numbers(place: str, fields: list[str], count: int) -> list[float]:
    """Return the first `count` fields of a line as numbers."""
    if len(fields) < count:
        raise SourceError(f"{place}: expected {count} fields, found {len(fields)}")
    values = []
    for position, field in enumerate(fields[:count], 1):
        try:
            value = float(field)
        except ValueError:
            value = math.nan
        if not 0 <= value < math.inf:
            raise SourceError(f"{place}: field {position}: {field.strip()!r} is not a number of 0 or more")
        values.append(value)
    return values


def google_days(archive: Path) -> dict[int, dict[int, list[list[float]]]]:
    """Return CPU and memory by job, day and window, in percent of the largest machine."""
    jobs: dict[int, dict[int, list[list[float]]]] = defaultdict(dict)
    with tarfile.open(archive) as tar:
        for member in tar:
            name = re.fullmatch(r"(?:.*/)?vm_(\d+)_(\d+)", member.name)
            file = tar.extractfile(member) if member.isfile() else None
            if name is None or file is None:
                continue
            lines = enumerate(file.read().decode().splitlines(), 1)
            windows = [numbers(f"{member.name}:{number}", line.split(), 2) for number, line in lines]
            if len(windows) != WINDOWS_PER_DAY:
                raise SourceError(f"{member.name}: expected {WINDOWS_PER_DAY} lines, found {len(windows)}")
            jobs[int(name[1])][int(name[2])] = windows
    return jobs


def google_services(archive: Path) -> dict[str, Table]:
    """Join the usage of jobs with the requests of their tasks, which the bundled trace has."""
    running = defaultdict(list)
    with gzip.open(GOOGLE_TASKS, "rt") as file:
        for task in csv.DictReader(file):
            if task["state"] == "running":
                running[int(task["job_id"])].append(task)

    jobs: Table = [("job_id", "tasks", "cpu_request", "memory_request")]
    usage: Table = [("job_id", "day", "resource", *(f"w{window}" for window in range(WINDOWS_PER_DAY)))]
    days = google_days(archive)
    for job in sorted(job for job in days if job in running and 1 in days[job]):
        requests = (
            f"{statistics.fmean(float(task[column]) for task in running[job]):.5g}"
            for column in ("cpu_request", "memory_request")
        )
        jobs.append((job, len(running[job]), *requests))
        for day, windows in sorted(days[job].items()):
            usage.append((job, day, "cpu", *(round(100 * cpu) for cpu, _ in windows)))
            usage.append((job, day, "memory", *(round(100 * memory) for _, memory in windows)))
    print(f"kept {len(jobs) - 1} of {len(days)} jobs; the others lack the first day")
    return {"jobs": jobs, "usage": usage}


@dataclass
class Reading:
    """One line of a VM's file."""

    cores: float
    used_cores: float
    memory_mib: float


def bitbrains_windows(path: Path) -> dict[int, Reading]:
    """Return the last reading in each window in which a VM ran."""
    windows = {}
    for number, line in enumerate(path.read_text().splitlines()[1:], 2):
        time_s, cores, _, _, percent, memory_kib = numbers(f"{path}:{number}", line.split(";"), 6)
        window = int(time_s - BITBRAINS_BEGIN_S) // WINDOW_S
        if 0 <= window < BITBRAINS_WINDOWS and cores > 0:
            windows[window] = Reading(cores, percent / 100 * cores, memory_kib / 1024)
    return windows


def bitbrains(folder: Path) -> dict[str, Table]:
    """Write the VMs in OpenDC's format, with 1,000 MHz per core. A gap repeats the last reading."""
    tasks: Table = [("id", "submission_time", "duration", "cpu_count", "cpu_capacity", "mem_capacity")]
    fragments: Table = [("id", "duration", "cpu_usage")]
    paths = {int(path.stem): path for path in folder.iterdir() if re.fullmatch(r"\d+\.csv", path.name)}
    for vm, path in sorted(paths.items()):
        windows = bitbrains_windows(path)
        if len(windows) < BITBRAINS_RUNNING_MIN * BITBRAINS_WINDOWS:
            continue

        cores = round(max(reading.cores for reading in windows.values()))
        memory_mib = math.ceil(max(reading.memory_mib for reading in windows.values()))
        duration_ms = BITBRAINS_WINDOWS * WINDOW_S * 1000
        tasks.append((vm, BITBRAINS_BEGIN_S * 1000, duration_ms, cores, cores * 1000, memory_mib))
        reading = windows[min(windows)]
        for window in range(BITBRAINS_WINDOWS):
            reading = windows.get(window, reading)
            fragments.append((vm, WINDOW_S * 1000, 10 * round(100 * min(reading.used_cores, cores))))
    print(f"kept {len(tasks) - 1} of {len(paths)} VMs; the others were off for over a tenth of the time")
    return {"tasks": tasks, "fragments": fragments}


def tianchi_rows(folder: Path, table: str, count: int) -> dict[str, list[str]]:
    """Return the first `count` fields of each row of one of the contest's tables, by file and line."""
    paths = [path for path in folder.rglob(f"*{table}*.csv*") if not path.name.startswith(".")]
    if len(paths) != 1:
        raise SourceError(f"{folder}: expected one table {table}, found {len(paths)}")
    data = paths[0].read_bytes()
    text = (gzip.decompress(data) if paths[0].suffix == ".gz" else data).decode("utf-8-sig")

    rows = {}
    for number, row in enumerate(csv.reader(text.splitlines()), 1):
        if 0 < len(row) < count:
            raise SourceError(f"{paths[0]}:{number}: expected {count} fields, found {len(row)}")
        if row:
            rows[f"{paths[0]}:{number}"] = [field.strip() for field in row[:count]]
    return rows


def tianchi(folder: Path) -> dict[str, Table]:
    """Write a job table and its usage. Each service requests its peaks, and starts on the second day."""
    replicas = Counter(app for _, app in tianchi_rows(folder, "instance_deploy", 2).values())
    apps = list(tianchi_rows(folder, "app_resources", 3).items())
    day_s = WINDOWS_PER_DAY * WINDOW_S

    jobs: Table = [("id", "service", "submit", "duration", "tasks", "cpu", "ram_gib", "priority")]
    usage: Table = [("service", "time", "cpu", "ram_gib")]
    for place, (app, *curves) in apps[::TIANCHI_EVERY]:
        cores, gib = (numbers(place, curve.split("|"), TIANCHI_POINTS_PER_DAY) for curve in curves)
        count = min(replicas[app], TIANCHI_REPLICAS_MAX)
        if count == 0:
            continue
        request = (round(max(cores), 3), round(max(gib), 3))
        jobs.append((f"{app}-replicas", app, day_s, (TIANCHI_DAYS - 1) * day_s, count, *request, 200))
        for step in range(TIANCHI_DAYS * TIANCHI_POINTS_PER_DAY):
            window = math.ceil(step * WINDOWS_PER_DAY / TIANCHI_POINTS_PER_DAY)
            point = step % TIANCHI_POINTS_PER_DAY
            usage.append((app, window * WINDOW_S, round(cores[point], 3), round(gib[point], 3)))
    print(f"kept {len(jobs) - 1} of {len(apps)} applications, without their rules of anti-affinity")
    return {"jobs": jobs, "usage": usage}


def write(path: Path, table: Table) -> None:
    """Write a table whole or not at all. The same table always gives the same bytes."""
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows(table)
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}")
    draft.write_bytes(gzip.compress(text.getvalue().encode(), compresslevel=6, mtime=0))
    draft.replace(path)
    print(path)


def default_data_folder() -> Path:
    """Return the folder in which `experiments` looks for public traces."""
    home = Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share")
    return Path(os.environ.get("CELL_TRACES_DIR") or home / "cell-manager/traces")


def main() -> None:
    """Convert one source."""
    converters = {
        "google-2011-services": google_services,
        "bitbrains-rnd": bitbrains,
        "tianchi-services": tianchi,
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("name", choices=converters, help="the extract to make")
    parser.add_argument("source", type=Path, help="the downloaded file or folder")
    parser.add_argument("--data", type=Path, default=default_data_folder(), help="folder of public traces")
    args = parser.parse_args()

    folder = args.data / args.name
    try:
        if folder.exists() and any(folder.iterdir()):
            raise SourceError(f"{folder} is not empty: move it away")
        tables = converters[args.name](args.source)
        if any(len(table) < 2 for table in tables.values()):
            raise SourceError(f"{args.source} has nothing of {args.name}: see `experiments traces`")
        for name, table in tables.items():
            write(folder / f"{name}.csv.gz", table)
    except (SourceError, OSError) as error:
        sys.exit(f"extract-usage: {error}")
    except (tarfile.TarError, EOFError, UnicodeDecodeError):
        sys.exit(f"extract-usage: {args.source} is damaged, or is not the source of {args.name}")


if __name__ == "__main__":
    main()
