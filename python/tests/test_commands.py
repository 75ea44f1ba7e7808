"""The commands that the package installs, and policies that are named as `FILE.py:NAME`."""

import csv
import importlib
import json
import shutil
import subprocess
from pathlib import Path

import pytest
from project import LONG_FIRST, OPTIONS, POLICY, SHORT_FIRST, last_value
from support import command, program

import fauxmaster as fm
from fauxmaster import _commands

JOBS = "--trace jobs.csv --cluster 1:cpu=4"
CELL = "part:20:google-2011-t0"
SCORES = """
    import fauxmaster as fm

    @fm.by_class
    def balanced(task, machines):
        return -abs(machines.left_cpu_share - machines.left_ram_share)

    def broken(task, machines):
        return 1 / 0

    @fm.plan(batch=1)
    def late(queue, machines, now):
        return [0 if now.seconds >= 60 and machines.fits[0, 0] else -1]

    if __name__ == "__main__":
        raise SystemExit("this part must not run")
"""
STUDY = {"run": "replay", "options": OPTIONS, "seeds": 1, "metrics": ["wait_s.mean"]}


def mean_wait(line):
    return round(json.loads(command(f"{line} --drain --json").stdout)["metrics"]["wait_s"]["mean"])


def study_waits():
    with open("out/results.csv") as file:
        return [round(float(row["value"])) for row in csv.DictReader(file)]


@pytest.mark.parametrize(
    "line",
    [
        f"fauxmaster replay {JOBS}",
        "fauxmaster pack -h",
        "fauxmaster pack --nope",
        "experiments --version",
        "experiments verify nowhere",
    ],
)
def test_an_installed_command_answers_as_the_program_does(project, line):
    name, *words = line.split()
    expected = subprocess.run([program(name), *words], capture_output=True, text=True)
    done = command(line, status=expected.returncode)
    assert (done.stdout, done.stderr) == (expected.stdout, expected.stderr)


def test_a_packing_by_a_named_policy_is_that_of_its_function(project, example):
    balanced = example("first_score").balanced
    name = "python/examples/first_score.py:balanced"
    report = json.loads(command(f"fauxmaster pack --trace {CELL} --policy {name} --json").stdout)
    assert report["policy"] == name
    hashes = [fm.pack(CELL, policy).report["assignment_hash"] for policy in (balanced, name, "borg-hybrid")]
    assert report["assignment_hash"] == hashes[0] == hashes[1] != hashes[2]


def test_hooks_the_clock_and_extra_columns_reach_a_named_policy(project):
    project.write({"mine.py": SCORES, "hook.py": POLICY.format(head="", sign="waiting.urgency")})
    project.write({"jobs.csv": "id,submit,duration,cpu,urgency\nshort,0,100,3,9\nlong,0,1000,4,1\n"})
    assert mean_wait(f"fauxmaster replay {JOBS} --policy hook.py:Mine") == LONG_FIRST
    assert mean_wait(f"fauxmaster replay {JOBS} --policy mine.py:late") >= 60 + SHORT_FIRST


@pytest.mark.parametrize(
    "line",
    [
        f"fauxmaster compact --trace {CELL} --trials 2 --policy=mine.py:balanced",
        f"fauxmaster replay {JOBS} --fewest-machines 1% --policy mine.py:balanced",
    ],
)
def test_each_kind_of_command_takes_a_named_policy(project, line):
    project.write({"mine.py": SCORES})
    assert "mine.py:balanced" in command(line).stdout


def test_no_state_passes_from_one_replay_to_the_next(project):
    project.write(
        {
            "mine.py": """
        times = [0]
        print("loaded")

        def score(task, machines, now):
            assert now.seconds >= times[-1], "an earlier replay has left its time behind"
            times.append(now.seconds)
            return machines.free_cpu
    """
        }
    )
    project.write({"jobs.csv": "submit,duration,cpu\n0,900,4\n50,900,4\n100,900,4\n"})
    search = "fauxmaster replay --trace jobs.csv --cluster 8:cpu=4 --fewest-machines 1%"
    assert command(f"{search} --policy mine.py:score").stdout.count("loaded") > 1


def test_a_study_file_tracks_stores_and_verifies_named_policies(project):
    study = STUDY | {"vary": {"policy": ["old.py:Mine", "new/mine.py:Mine"]}}
    project.write(
        {
            "study.json": json.dumps(study),
            "old.py": POLICY.format(head="", sign=1),
            "new/mine.py": POLICY.format(head="import helper", sign="helper.SIGN"),
            "new/helper.py": "SIGN = 1",
        }
    )
    run = "experiments run study.json --with-inputs --out out"
    command(run)
    assert study_waits() == [SHORT_FIRST, SHORT_FIRST]

    project.write({"new/helper.py": "SIGN = -1"})
    assert "2 runs, 1 of them done before" in command(run).stdout
    assert study_waits() == [SHORT_FIRST, LONG_FIRST]
    in_python = fm.study("study.json", with_inputs=True, out="out")
    assert (in_python.reused_count, last_value(in_python)) == (2, LONG_FIRST)

    shutil.rmtree("new")
    for name in ["old.py", "jobs.csv"]:
        Path(name).unlink()
    Path("out").rename("moved")
    done = command("experiments verify moved")
    assert "all the same" in done.stdout and "will run the Python code" in done.stderr
    assert json.loads(command("experiments why moved --json").stdout)["loser"] == "new/mine.py:Mine"


def test_other_processes_run_a_named_policy(project):
    study = STUDY | {"vary": {"policy": ["best-fit", "mine.py:Mine"]}}
    project.write({"study.json": json.dumps(study), "mine.py": POLICY.format(head="", sign=-1)})
    subprocess.run(
        command("experiments run study.json --print-commands --out out").stdout, shell=True, check=True
    )
    command("experiments gather out")
    assert study_waits() == [SHORT_FIRST, LONG_FIRST]


@pytest.mark.parametrize(
    ("line", "said"),
    [
        (f"fauxmaster replay {JOBS} --policy other.py:x", "there is no file `other.py`"),
        (f"fauxmaster replay {JOBS} --policy mine.py", "write FILE.py:NAME; it has mine.py:balanced, "),
        (f"fauxmaster replay {JOBS} --policy mine.py:broken", 'File "mine.py", line 9, in broken'),
        (f"fauxmaster compact --trace {CELL} --policy mine.py:broken", 'File "mine.py", line 9, in broken'),
        (f"fauxmaster replay {JOBS} --policy mine.py:balanced --checkpoint state", "cannot save the state"),
        ("experiments benchmark --quick --policies mine.py:balance --out out", "defines no policy `balance`"),
    ],
)
def test_a_mistake_gets_one_line(project, line, said):
    project.write({"mine.py": SCORES})
    errors = command(line, status=2).stderr
    assert said in errors.splitlines()[-1] and "Traceback" not in errors


def test_two_helper_modules_of_one_name_are_refused(project):
    policy = POLICY.format(head="import helper", sign="helper.SIGN")
    project.write(
        {"a/mine.py": policy, "a/helper.py": "SIGN = 1", "b/mine.py": policy, "b/helper.py": "SIGN = -1"}
    )
    project.write(
        {"study.json": json.dumps(STUDY | {"vary": {"policy": ["a/mine.py:Mine", "b/mine.py:Mine"]}})}
    )
    assert (
        "would both be the module helper" in command("experiments run study.json --out out", status=2).stderr
    )


def test_an_edit_to_a_helper_counts_within_one_process(project):
    project.write({"mine.py": POLICY.format(head="from helper import SIGN", sign="SIGN")})
    for sign, wait in [("+1", SHORT_FIRST), ("-1", LONG_FIRST)]:
        project.write({"helper.py": f"SIGN = {sign}"})
        assert last_value(project.study("mine.py:Mine")) == wait


def test_a_file_whose_policy_cannot_stand_alone_is_stored_whole(project):
    head = "import numpy as np\nCHANCE = np.random.default_rng(1)\nscale = lambda: np.loadtxt('sign.txt')"
    study = STUDY | {"vary": {"policy": ["best-fit", "mine.py:Mine"]}}
    project.write({"study.json": json.dumps(study), "sign.txt": "-1"})
    project.write({"mine.py": POLICY.format(head=head, sign="CHANCE.random() * scale()")})
    run = "experiments run study.json --with-inputs --out out"
    command(run)
    assert "2 of them done before" in command(run).stdout and study_waits() == [SHORT_FIRST, LONG_FIRST]
    for name in ["mine.py", "sign.txt"]:
        Path(name).unlink()
    assert "all the same" in command("experiments verify out").stdout


def test_an_export_of_a_named_policy_can_be_replayed_and_does_not_run_it(project):
    project.write({"mine.py": POLICY.format(head="", sign=-1)})
    command(f"fauxmaster replay {JOBS} --policy mine.py:Mine --export export")
    assert mean_wait("fauxmaster replay --trace export") == SHORT_FIRST
    assert mean_wait("fauxmaster replay --trace export --policy mine.py:Mine") == LONG_FIRST


def test_a_name_that_the_user_has_not_typed_runs_no_code(project):
    project.write({"mine.py": "open('ran', 'w')"})
    with pytest.raises(ValueError, match="only if you name it on the command line"):
        _commands.shared_policy("mine.py:score")
    assert not Path("ran").exists()


def test_files_change_neither_each_others_modules_nor_those_of_the_caller(project):
    project.write({"settings.py": "SIGN = 0"})
    for file, sign in [("long.py", -1), ("short.py", 1)]:
        project.write(
            {file: POLICY.format(head=f"import settings\nsettings.SIGN = {sign}", sign="settings.SIGN")}
        )
    settings = importlib.import_module("settings")
    project.study(None, vary={"policy": ["long.py:Mine", "short.py:Mine"]})
    assert study_waits() == [LONG_FIRST, SHORT_FIRST]
    assert importlib.import_module("settings") is settings and settings.SIGN == 0


@pytest.mark.parametrize("output", ["mine.py", "helper.py", "sign.txt", "jobs.csv"])
def test_no_output_replaces_what_a_policy_reads(project, output):
    policy = POLICY.format(head="import helper", sign="helper.sign()")
    helper = "def sign():\n    with open('sign.txt') as file:\n        return int(file.read())\n"
    project.write({"mine.py": policy, "helper.py": helper, "sign.txt": "1"})
    before = Path(output).read_bytes()
    done = command(f"fauxmaster replay {JOBS} --policy mine.py:Mine --metrics ./{output}", status=2)
    assert f"would replace the input `{output}`" in done.stderr
    assert Path(output).read_bytes() == before


@pytest.mark.parametrize("line", ["replay --trace jobs.csv --cluster 4:cpu=4", f"pack --trace {CELL}"])
def test_a_score_that_must_not_be_cached_is_refused(project, line):
    score = "lambda task, machines: machines.free_cpu / (1 + machines.free_cpu.sum())"
    project.write({"mine.py": f"import fauxmaster as fm\nshare = fm.by_class({score})\n"})
    assert "remove the decorator" in command(f"fauxmaster {line} --policy mine.py:share", status=2).stderr
