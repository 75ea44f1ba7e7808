"""Long traces in studies and in Python, and the progress of reading them."""

import json
import os
import pty
import resource
import subprocess

from support import program

import fauxmaster as fm

CLUSTER = "2:cpu=96"


def write_jobs(folder, job_count, task_count):
    """Write a table in which a job arrives every 100 seconds and runs for a minute."""
    path = folder / "jobs.csv"
    rows = (f"j{job},{100 * job},60,1,{task_count}\n" for job in range(job_count))
    path.write_text("id,submit,duration,cpu,tasks\n" + "".join(rows))
    return path


def test_python_gets_the_same_records_of_a_trace_on_disk_as_of_one_in_memory(tmp_path):
    path = write_jobs(tmp_path, 700, 100)
    on_disk = fm.replay(path, "best-fit", cluster=CLUSTER, load=1.2)
    # --events needs the whole trace.
    options = f"--cluster {CLUSTER} --policy best-fit --load 1.2 --json --events events".split()
    command = [program("fauxmaster"), "replay", "--trace", path, *options]
    in_memory = json.loads(subprocess.run(command, cwd=tmp_path, capture_output=True, check=True).stdout)
    assert len(on_disk.tasks) == in_memory["tasks"]["begun"] > 80_000
    assert on_disk.report["bands"] == in_memory["bands"]


def test_a_custom_policy_sees_the_same_ids_and_columns_in_every_stretch(tmp_path):
    rows = [f"j{job},{100 * job},250,1,10,{job}\n" for job in range(700)]
    # These jobs are after the window. They would not fit the memory if the policy needed the whole trace.
    rows += [f"late{job},{10**6 * (job + 1)},60,1,1000000,0\n" for job in range(1000)]
    path = tmp_path / "jobs.csv"
    path.write_text("id,submit,duration,cpu,tasks,number\n" + "".join(rows))
    seen = {}

    class Keeper(fm.Policy):
        base = "best-fit"
        every = 100
        migration_cost = 0

        def timer(self, cell):
            running = cell.running
            for key, job, index, number in zip(
                running.id, running.job, running.index, running.number, strict=True
            ):
                assert job == f"j{number:.0f}"
                assert seen.setdefault(key, (job, index)) == (job, index)
            return dict.fromkeys(running.id[(running.index == 0) & (running.age > 190)], -1)

    options = {"columns": "priority=100", "for_": "20h", "after_eviction": "continue", "drain": False}
    replay = fm.replay(path, Keeper, cluster=CLUSTER, **options)
    assert len(seen) == len(set(seen.values())) == 7000
    assert len(replay.attempts) == 7000 + 700


def test_the_memory_of_a_study_counts_its_threads(tmp_path):
    path = write_jobs(tmp_path, 100, 1_000_000)
    options = {"trace": str(path), "cluster": CLUSTER}
    study = {"run": "replay", "options": options, "vary": {"policy": ["best-fit", "e-pvm"]}, "seeds": 3}
    (tmp_path / "study.json").write_text(json.dumps(study))
    done = subprocess.run(
        [program("experiments"), "run", "study.json", "--threads=4", "--out=out"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (3 << 30, 3 << 30)),
    )
    assert done.returncode == 2
    assert "in each of 4 replays need more memory" in done.stderr
    assert "fewer --threads" in done.stderr


def test_a_terminal_shows_a_reading_that_takes_long():
    screen, terminal = pty.openpty()
    command = [program("fauxmaster"), "replay", "--trace", "jobs:-", "--cluster", CLUSTER]
    environment = os.environ | {"TERM": "xterm"}
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=terminal, env=environment
    ) as replay:
        os.close(terminal)
        replay.stdin.write(b"id,submit,duration,cpu\na,0,60,1\n")
        replay.stdin.flush()
        shown = b""
        # The table stays open until its reading has been shown.
        while b"32 bytes in " not in shown or b"loading standard input" not in shown:
            shown += os.read(screen, 4096)
    os.close(screen)
    assert replay.returncode == 0
