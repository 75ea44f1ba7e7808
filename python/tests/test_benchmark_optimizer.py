"""The script behind the table of docs/reference/optimizer-results.md, on instances with known answers."""

import csv
import json
import subprocess
import sys

from support import ROOT, program


def run(*words):
    script = [
        sys.executable,
        ROOT / "scripts/measure/benchmark-optimizer.py",
        "--optimizer",
        program("optimizer"),
    ]
    return subprocess.run([*script, *words], capture_output=True, text=True, check=False)


def first_row(done):
    assert done.returncode == 0, done.stderr
    return next(csv.DictReader(done.stdout.splitlines()))


def test_a_packing_is_compared_with_first_fit_decreasing_and_the_optimum(tmp_path):
    # 4 + 3 + 3 fills a machine, but first fit decreasing puts both 4s together.
    instance, optima = tmp_path / "six.vbp", tmp_path / "optima.csv"
    instance.write_text("2\n10 10\n2\n4 4 2\n3 3 4\n")
    optima.write_text("instance,optimum\nsix,2\n")
    words = [instance, "--optima", optima, "--budget", "2000steps"]
    done = run(*words)
    assert [first_row(done)[it] for it in ("bound", "optimizer", "ffd")] == ["2", "2", "3"]
    assert "# ffd: 3 in all, mean gap 50.00%, 0 optima" in done.stdout

    optima.write_text("instance,optimum\nsix,3\n")
    done = run(*words)
    assert done.returncode == 1 and "six contradicts its optimum" in done.stderr


def test_a_running_cluster_is_repacked(tmp_path):
    cluster = {"hosts": [{"cpu": 10, "mem": 10}] * 3, "vms": [{"cpu": 4, "mem": 4}] * 3, "mapping": [0, 1, 2]}
    (tmp_path / "three.json").write_text(json.dumps(cluster))
    row = first_row(run(tmp_path, "--budget", "20steps"))
    assert [row[it] for it in ("bound", "optimizer", "moves")] == ["1", "1", "1"]


def test_vm_placement_counts_both_resources(tmp_path):
    (tmp_path / "three.vmp").write_text("three\n3\n10\n20\n3\n" + "1 8 0\n" * 3)
    row = first_row(run(tmp_path, "--budget", "20steps"))
    assert [row[it] for it in ("bound", "optimizer", "ffd")] == ["2"] * 3


def test_tianchi_counts_daily_peaks_and_limits_for_each_machine(tmp_path):
    (tmp_path / "instance_deploy.csv").write_text("".join(f"i{it},a,\n" for it in range(48)))
    # A machine takes 16 containers of 4 cores, or 12 if each allows 11 further ones.
    (tmp_path / "app_resources.csv").write_text("a,1|3.5,1|1\n")
    for rule, machines in [("a,b,0", "3"), ("a,a,11", "4")]:
        (tmp_path / "app_interference.csv").write_text(rule)
        row = first_row(run(tmp_path, "--budget", "20steps"))
        assert [row[it] for it in ("bound", "optimizer", "ffd")] == [machines] * 3
