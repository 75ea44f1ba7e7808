#!/usr/bin/env python3
"""Measure `optimizer` on public benchmarks, beside first fit decreasing and OR-Tools' CP-SAT.

Prints CSV with a row for each instance, and then the sums of docs/reference/optimizer-results.md, which
says where the files are published.
Each packing and plan is checked here, from the CSV file that `optimizer` writes.
"""

import argparse
import csv
import gzip
import importlib
import json
import math
import random
import re
import resource
import subprocess
import sys
import tarfile
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from statistics import mean
from typing import Any

Vector = tuple[int, ...]
Row = dict[str, float]


@dataclass
class Job:
    """Equal tasks, with their limit for each machine, and their machines if they run."""

    size: Vector
    count: int = 1
    limit: int | None = None
    hosts: list[int] = field(default_factory=list)


@dataclass
class Instance:
    """Equal machines, and the jobs for them."""

    capacity: Vector
    machine_count: int
    jobs: list[Job]
    types: list[Vector] = field(default_factory=list)
    """Instead of equal machines: the count and the capacity of each type."""


class Packing:
    """The free room of each machine, and its tasks of each job."""

    def __init__(self, instance: Instance) -> None:
        self.jobs = instance.jobs
        self.free: dict[Any, Vector] = defaultdict(lambda: instance.capacity)
        self.tasks: Counter[tuple[Any, int]] = Counter()

    def takes(self, machine: object, job: int) -> bool:
        """Return whether one more task of a job fits on a machine."""
        has_room = all(map(int.__le__, self.jobs[job].size, self.free[machine]))
        return has_room and self.tasks[machine, job] != self.jobs[job].limit

    def add(self, machine: object, job: int, count: int = 1) -> None:
        """Place a task, or with -1 remove one."""
        require(count < 0 or self.takes(machine, job), f"a task of j{job} does not fit on {machine}")
        pairs = zip(self.free[machine], self.jobs[job].size, strict=True)
        self.free[machine] = tuple(free - count * asked for free, asked in pairs)
        self.tasks[machine, job] += count

    def machines_in_use(self) -> int:
        """Return the number of machines with a task."""
        return len({machine for machine, _ in +self.tasks})


def require(condition: object, problem: str) -> None:
    """End the run unless a condition holds."""
    if not condition:
        sys.exit(f"benchmark-optimizer: {problem}")


def files(paths: list[Path]) -> Iterator[tuple[Path, str]]:
    """Yield the name and text of each given file, and of those in given folders and tar archives."""
    for path in paths:
        if path.name.endswith(".tar.gz"):
            with tarfile.open(path) as archive:
                for member in archive:
                    if file := archive.extractfile(member):
                        yield Path(member.name), file.read().decode(errors="replace")
        elif path.is_dir():
            yield from files(sorted(path.iterdir()))
        elif path.suffix == ".gz":
            yield path.with_suffix(""), gzip.decompress(path.read_bytes()).decode()
        else:
            yield path, path.read_text(errors="replace")


def read_vbp(text: str) -> Instance | None:
    """Read an instance of vector packing, unless it has a negative size or more than three resources."""
    width, *numbers = map(int, text.split())
    rows = [numbers[at : at + width + 1] for at in range(width + 1, len(numbers), width + 1)]
    jobs = [Job(tuple(row[:-1])) for row in rows for _ in range(row[-1])]
    # Some files list their items in the order of an optimal packing.
    random.Random(0).shuffle(jobs)
    return Instance(tuple(numbers[:width]), len(jobs), jobs) if min(numbers) >= 0 and width <= 3 else None


def read_vmp(text: str) -> Instance | None:
    """Read an instance of VM placement."""
    _, count, cpu, ram, _, *vms = text.strip().splitlines()
    jobs = [Job(tuple(map(int, line.split()[:2]))) for line in vms]
    types: list[Vector] = list(zip(*(map(int, it.split(",")) for it in (count, cpu, ram)), strict=True))
    return Instance(types[0][1:], types[0][0], jobs, types if len(types) > 1 else [])


def read_balcon(text: str) -> Instance | None:
    """Read a running cluster of BalCon's set, unless it has hosts of several sizes."""
    data, hosts = json.loads(text), defaultdict(list)
    for at, vm in enumerate(data["vms"]):
        hosts[int(vm["cpu"]), int(vm["mem"])].append(data["mapping"][at])
    capacity, *others = {(int(it["cpu"]), int(it["mem"])) for it in data["hosts"]}
    jobs = [Job(size, len(on), hosts=on) for size, on in hosts.items()]
    return None if others else Instance(capacity, len(data["hosts"]), jobs)


def read_tianchi(texts: dict[Path, str]) -> Instance:
    """Read Tianchi's containers at their daily peaks, in whole cores and GB, for machines of 64 and 128."""

    def table(name: str) -> Iterator[list[str]]:
        return csv.reader(next(text for path, text in texts.items() if name in path.name).splitlines())

    counts = Counter(row[1] for row in table("instance_deploy"))
    # A rule of an application about itself gives the number of further containers.
    limits = {row[0]: int(row[2]) + 1 for row in table("app_interference") if row[0] == row[1]}
    jobs = []
    for name, *curves in table("app_resources"):
        size = tuple(math.ceil(max(float(it) for it in curve.split("|"))) for curve in curves[:2])
        limit = limits.get(name, counts[name])
        jobs.append(Job(size, counts[name], limit if limit < counts[name] else None))
    return Instance((64, 128), counts.total() // 8, jobs)


def instances(source: Path, pattern: str) -> Iterator[tuple[str, Instance]]:
    """Yield the instances whose names match."""
    texts, readers = dict(files([source])), {".vbp": read_vbp, ".vmp": read_vmp, ".json": read_balcon}
    for path, text in texts.items():
        if "app_resources" in path.name:
            yield "tianchi", read_tianchi(texts)
        elif path.suffix in readers and re.search(pattern, path.stem):
            if instance := readers[path.suffix](text):
                yield path.stem, instance
            else:
                print(
                    f"{path.stem}: left out: negative sizes, over three resources, or mixed hosts",
                    file=sys.stderr,
                )


def read_optima(path: Path) -> dict[str, int]:
    """Read the proven optima from a table whose first column names the instance."""
    header, *rows = (re.split("[,\t]", line) for line in path.read_text().splitlines() if line)
    columns = [at for at, name in enumerate(header) if name.lower() in ("optimum", "opt")]
    require(columns, f"{path}:1: no column is called optimum or OPT")
    return {row[0]: int(row[columns[0]]) for row in rows if row[columns[0]].isdigit()}


def optimizer(
    instance: Instance, args: argparse.Namespace, words: str
) -> tuple[Any, list[dict[str, str]], float]:
    """Run a command with a file for its last option. Return its report, those rows and its CPU seconds."""

    def named(size: Vector) -> dict[str, int]:
        return dict(zip(("cpu", "ram", "disk"), size, strict=False))

    jobs = [
        {"name": f"j{at}", "user": "u", "priority": 200, "count": job.count, "limit": named(job.size)}
        | {"tasks": [{"index": index, "machine": f"m-{host}"} for index, host in enumerate(job.hosts)]}
        | ({"spread": [{"domain": "machine", "max_per_domain": job.limit}]} if job.limit else {})
        for at, job in enumerate(instance.jobs)
    ]
    machines = [{"name": "m", "count": instance.machine_count, **named(instance.capacity)}]
    line = [args.optimizer.resolve(), *words.split(), "out.csv", "--budget", args.budget]
    line += ["--policy=borg-hybrid", "--queue=round-robin"]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "cell.json").write_text(json.dumps({"version": 1, "machines": machines, "jobs": jobs}))
        types = "".join(f"{at},{most},{cpu},{ram}\n" for at, (most, cpu, ram) in enumerate(instance.types))
        Path(folder, "types.csv").write_text("type,max,cpu,ram_bytes\n" + types)
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        done = subprocess.run(
            [*line, "--trace=cell:cell.json", "--json"], cwd=folder, capture_output=True, check=False
        )
        seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
        require(done.stdout, done.stderr.decode())
        return (
            json.loads(done.stdout),
            list(csv.DictReader(Path(folder, "out.csv").read_text().splitlines())),
            seconds,
        )


def task_of(row: dict[str, str]) -> tuple[int, int]:
    """Return the job and index of a row's task."""
    job, index = row["task"][1:].split("/")
    return int(job), int(index)


def first_fit_decreasing(instance: Instance) -> Packing:
    """Pack by first fit, in falling order of the sum of squared shares of a machine."""
    sizes = [math.hypot(*map(int.__truediv__, job.size, instance.capacity)) for job in instance.jobs]
    packing = Packing(instance)
    first_roomy: dict[Vector, int] = {}
    for at in sorted(range(len(sizes)), key=lambda it: -sizes[it]):
        job = instance.jobs[at]
        machine = first_roomy.get(job.size, 0)
        for index in range(job.count):
            while not packing.takes(machine, at):
                machine += 1
            packing.add(machine, at)
            if index == 0:
                first_roomy[job.size] = machine
    return packing


def cp_sat(instance: Instance, start: Packing, seconds: float) -> Row:
    """Solve the assignment model with one worker, from a packing. Building the model is not counted."""
    sat = importlib.import_module("ortools.sat.python.cp_model")
    model, machines = sat.CpModel(), range(start.machines_in_use())
    used = [model.new_bool_var("") for _ in machines]
    on = [[model.new_int_var(0, job.limit or job.count, "") for _ in machines] for job in instance.jobs]
    for at, job in enumerate(instance.jobs):
        model.add(sum(on[at]) == job.count)
        for machine in machines:
            model.add_hint(on[at][machine], start.tasks[machine, at])
    for machine in machines:
        model.add_hint(used[machine], 1)
        model.add(used[machine] <= used[max(machine - 1, 0)])
        for r, has in enumerate(instance.capacity):
            model.add(
                sum(job.size[r] * on[at][machine] for at, job in enumerate(instance.jobs))
                <= has * used[machine]
            )
    model.minimize(sum(used))
    solver, began = sat.CpSolver(), time.process_time()
    solver.parameters.num_workers, solver.parameters.max_time_in_seconds = 1, seconds
    is_solved = solver.solve(model) in (sat.OPTIMAL, sat.FEASIBLE)
    return {
        "cp_sat": round(solver.objective_value) if is_solved else len(machines),
        "cp_sat_s": time.process_time() - began,
    }


def compact(instance: Instance, args: argparse.Namespace) -> Row:
    """Return the machines that each method needs."""
    words = "compact --keep-constraints --pending-allowance 0 --trials 1 --threads 1 --placements"
    (report, rows, seconds), packing = optimizer(instance, args, words), Packing(instance)
    wanted = [(at, index) for at, job in enumerate(instance.jobs) for index in range(job.count)]
    require(sorted(task_of(row) for row in rows if row["machine"]) == wanted, "not each task has one place")
    for row in rows:
        packing.add(row["machine"], task_of(row)[0])
    require(
        packing.machines_in_use() <= report["machines_median"], "the packing has more machines than reported"
    )
    quick = first_fit_decreasing(instance)
    found = {
        "bound": report["lower_bound"],
        "greedy": report["greedy_by_trial"][0],
        "ffd": quick.machines_in_use(),
    }
    found |= {"optimizer": report["machines_median"], "optimizer_s": seconds}
    return found | (cp_sat(instance, quick, args.cp_sat) if args.cp_sat else {})


def cheapest(instance: Instance, args: argparse.Namespace) -> Row:
    """Return the machines that a choice among the types needs."""
    words = "compact --catalogue types.csv --threads 1 --placements"
    (report, rows, seconds), packing = optimizer(instance, args, words), Packing(instance)
    require(sorted(map(task_of, rows)) == [(at, 0) for at in range(len(instance.jobs))], "a task is missing")
    for row in rows:
        of_type, _, number = row["machine"].partition("#")
        most, *capacity = instance.types[int(of_type)]
        require(int(number or 0) < most, f"there is no machine {row['machine']}")
        packing.free.setdefault(row["machine"], tuple(capacity))
        packing.add(row["machine"], task_of(row)[0])
    found = {"bound": report["lower_bound"], "greedy": report["greedy_cost"]}
    return found | {"optimizer": packing.machines_in_use(), "optimizer_s": seconds}


def repack(instance: Instance, args: argparse.Namespace) -> Row:
    """Return the machines that a plan of moves frees."""
    (report, rows, seconds), packing = (
        optimizer(instance, args, "repack --max-moves 100000 --moves"),
        Packing(instance),
    )
    homes = {
        (at, index): f"m-{host}"
        for at, job in enumerate(instance.jobs)
        for index, host in enumerate(job.hosts)
    }
    for (job, _), machine in homes.items():
        packing.add(machine, job)
    before = packing.machines_in_use()
    for row in rows:
        require(homes.pop(task_of(row), None) == row["from"], f"{row['task']} moves twice, or from elsewhere")
        packing.add(row["to"], task_of(row)[0])
        packing.add(row["from"], task_of(row)[0], -1)
    found = {"bound": report["upper_bound"], "greedy": report["greedy_gain"], "moves": len(rows)}
    return found | {"optimizer": before - packing.machines_in_use(), "optimizer_s": seconds}


def summarise(rows: list[Row]) -> None:
    """Print the sum of each column, and its distance from the optima."""
    print(f"# {len(rows)} instances")
    for name in rows[0]:
        if any(name not in row for row in rows):
            continue
        values = [row[name] for row in rows]
        if name.endswith("_s"):
            print(f"# {name}: {mean(values):.2f} CPU seconds on average, at most {max(values):.2f}")
        elif gaps := [row[name] / row["optimum"] - 1 for row in rows if "optimum" in row]:
            print(f"# {name}: {sum(values):g} in all, mean gap {mean(gaps):.2%}, {gaps.count(0)} optima")
        else:
            print(f"# {name}: {sum(values):g} in all")


def main() -> None:
    """Measure all instances that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("path", type=Path, help="a file, folder or .tar.gz archive of one set of instances")
    parser.add_argument("--match", default="", help="regular expression for the names of instances")
    parser.add_argument("--optima", type=Path, help="a table; only instances with an optimum run")
    parser.add_argument("--budget", default="10s", help="of the optimizer's search")
    parser.add_argument(
        "--cp-sat", type=float, metavar="SECONDS", help="also run CP-SAT: pip install ortools"
    )
    parser.add_argument("--optimizer", type=Path, default=Path("target/release/optimizer"))
    args = parser.parse_args()
    for path in filter(None, [args.optimizer, args.path, args.optima]):
        require(path.exists(), f"{path} is not there")
    optima = read_optima(args.optima) if args.optima else {}
    rows: list[Row] = []
    for name, instance in instances(args.path, args.match):
        if args.optima and name not in optima:
            continue
        row = (repack if instance.jobs[0].hosts else cheapest if instance.types else compact)(instance, args)
        if args.optima:
            row["optimum"] = optima[name]
            require(
                row["bound"] <= optima[name] <= row["optimizer"], f"{name} contradicts its optimum: {row}"
            )
        if not rows:
            print("instance", *row, sep=",")
        print(name, *(f"{round(value, 2):g}" for value in row.values()), sep=",", flush=True)
        rows.append(row)
    require(rows, "no instance was found")
    summarise(rows)


if __name__ == "__main__":
    main()
