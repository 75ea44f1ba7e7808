#!/usr/bin/env python3
"""Measures the CPU that overcommitted services get in a local cell, and what a replay predicts.

Each machine is one core. The services state no CPU limit, and want 80 % of the cell between them. They are
deployed, run for a while, and are deployed again one by one, as for a new release. Then they are measured.

The script needs root, an otherwise idle computer, and borgcfg and fauxmaster in the PATH. It starts a cell of
its own on loopback, and prints one CSV row per run.
"""

import argparse
import csv
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

POLICIES = ["best-fit", "kube-1.34", "shape-fit-2"]
LOAD = 0.8
SERVICES_PER_MACHINE = 4
# A machine has the memory for six services.
SERVICE_MIB = 100
MACHINE_MIB = 640
LEARN_S = 22
PORT = 17400
PREFIX = "core"

# Computes for a share of each tenth of a second, on the core of its machine. Work that is late is dropped.
SERVICE = """
import os, sys, time
share, *cores = sys.argv[1:]
machine = os.environ["BORG_MACHINE"]
os.sched_setaffinity(0, [int(cores[int(machine.rsplit("-")[-1])])])
end = time.monotonic()
while True:
    print(machine, time.time(), time.process_time(), flush=True)
    for _ in range(10):
        end += 0.1
        goal = time.process_time() + 0.1 * float(share)
        while time.process_time() < goal and time.monotonic() < end:
            pass
        time.sleep(max(0, end - time.monotonic()))
"""


@dataclass
class Measurement:
    """Where a service ran, and the cores that it got."""

    machine: str
    cores: float


def run(*command: object, text: str = "") -> str:
    """Run a program against this script's cell, and return its output."""
    words = [str(word) for word in command]
    environment = {**os.environ, "BORGCFG_CELL": f"127.0.0.1:{PORT}", "USER": "root"}
    result = subprocess.run(words, input=text, env=environment, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"overcommit: {' '.join(words)} failed: {result.stderr}")
    return result.stdout


def draw_demands(seed: int, machine_count: int) -> list[float]:
    """Return the cores that each service wants: log-normal, and at most 0.7."""
    draws = random.Random(seed)
    while True:
        sizes = [draws.lognormvariate(0, 1) for _ in range(SERVICES_PER_MACHINE * machine_count)]
        demands = [min(0.7, round(size * LOAD * machine_count / sum(sizes), 3)) for size in sizes]
        if sum(demands) > 0.99 * LOAD * machine_count or machine_count > 8:
            return demands


def deploy(name: str, demand: float, cores: list[int]) -> None:
    """Start a service, and wait until it runs."""
    command = ["python3", "-c", SERVICE, *map(str, [demand, *cores])]
    job = {
        "name": name,
        "priority": 200,
        "limit": {"ram": f"{SERVICE_MIB}MiB"},
        "run": {"command": command, "healthy_seconds": 0},
    }
    run("borgcfg", "submit", "-", "--wait", text=json.dumps(job))


def stop(name: str) -> None:
    """End a service, and wait until its room is free."""
    run("borgcfg", "kill", name)
    while json.loads(run("borgcfg", "why", f"{name}/0", "--json"))["phase"] != "killed":
        time.sleep(0.1)


def measure(services: dict[str, float], cores: list[int], seconds: int) -> list[Measurement]:
    """Deploy the services twice, and return what each got afterwards."""
    for name, demand in services.items():
        deploy(name, demand, cores)
    time.sleep(LEARN_S)
    for name, demand in services.items():
        stop(name)
        deploy(name, demand, cores)

    begin = time.time() + 1
    time.sleep(seconds + 1)
    measurements = []
    for name in services:
        lines = [line.split() for line in run("borgcfg", "logs", f"{name}/0").splitlines()]
        first, *_, last = (line for line in lines if begin <= float(line[1]) <= begin + seconds)
        wall_s, cpu_s = (float(last[field]) - float(first[field]) for field in (1, 2))
        measurements.append(Measurement(last[0], cpu_s / wall_s))
    for name in services:
        stop(name)
    return measurements


def predict(folder: Path, policy: str, demands: list[float], machine_count: int) -> float:
    """Replay the same deployments, with an hour for each phase, and return the cores that are served."""
    jobs = ["id,service,submit,duration,cpu,ram_mib,priority"]
    usage = ["service,time,cpu,ram_mib"]
    for number, demand in enumerate(demands):
        jobs.append(f"old-{number},s{number},{2 * number},3599,0,{SERVICE_MIB},200")
        jobs.append(f"new-{number},s{number},{3600 + 2 * number},9000,0,{SERVICE_MIB},200")
        usage.append(f"s{number},{2 * number},{demand},10")
    (folder / "jobs.csv").write_text("\n".join(jobs))
    (folder / "usage.csv").write_text("\n".join(usage))

    report = run(
        *("fauxmaster", "replay", "--json", "--policy", policy, "--accounting", "limits"),
        *("--trace", f"jobs:{folder}/jobs.csv", "--usage", folder / "usage.csv"),
        *("--cluster", f"{machine_count}:cpu=1,ram={MACHINE_MIB}Mi"),
        *("--queue", "fifo" if policy.startswith("kube") else "round-robin", "--spread-services=false"),
        *("--usage-clock", "trace", "--average-until", "end", "--warm-up", "2h", "--until", "3h"),
    )
    return sum(demands) * (1 - float(json.loads(report)["metrics"]["cpu_unserved"]["value"]))


def compare(folder: Path, cores: list[int], sample_count: int, seconds: int) -> None:
    """Print a row for each sample and policy. `modelled` is the replay's model for the live placement."""
    table = csv.writer(sys.stdout, lineterminator="\n")
    table.writerow(["seed", "policy", "wanted", "measured", "replayed", "modelled"])
    for seed in range(1, sample_count + 1):
        demands = draw_demands(seed, len(cores))
        for position, policy in enumerate(POLICIES):
            replayed = predict(folder, policy, demands, len(cores))
            run("borgcfg", "settings", f"policy={policy}")
            services = {f"s{seed}-{position}-{number}": demand for number, demand in enumerate(demands)}
            measurements = measure(services, cores, seconds)

            loads: dict[str, float] = defaultdict(float)
            for demand, measurement in zip(demands, measurements, strict=True):
                loads[measurement.machine] += demand
            measured = sum(measurement.cores for measurement in measurements)
            modelled = sum(min(1, load) for load in loads.values())
            amounts = (sum(demands), measured, replayed, modelled)
            table.writerow([seed, policy, *(f"{amount:.3f}" for amount in amounts)])
            sys.stdout.flush()


def main() -> None:
    """Start the cell, compare the policies, and remove the cell."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--machines", type=int, default=2, help="machines, each with a core (default: 2)")
    parser.add_argument("--samples", type=int, default=4, help="workloads to draw (default: 4)")
    parser.add_argument("--seconds", type=int, default=10, help="length of a measurement (default: 10)")
    args = parser.parse_args()
    cores = sorted(os.sched_getaffinity(0))
    if not 2 <= args.machines <= len(cores) or args.seconds < 5:
        parser.error(f"--machines is from 2 to this computer's {len(cores)} cores, and --seconds at least 5")

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        run(
            *("borgcfg", "dev", "up", "--folder", folder / "cell", "--port", PORT, "--prefix", PREFIX),
            *("--masters", 1, "--borglets", args.machines, "--cpu", 1, "--ram", f"{MACHINE_MIB}MiB"),
        )
        try:
            run("borgcfg", "quota", "set", "root", "production", "--ram", f"{MACHINE_MIB * args.machines}MiB")
            compare(folder, cores[-args.machines :], args.samples, args.seconds)
        finally:
            run("borgcfg", "dev", "down", "--folder", folder / "cell")


if __name__ == "__main__":
    main()
