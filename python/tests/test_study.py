import json
import subprocess
from pathlib import Path

import jsonschema
import numpy as np
import pytest

import fauxmaster as fm

CELL = {"trace": "part:30:google-2011-t0"}
SCHEMA = json.loads((Path(__file__).parents[2] / "experiments/study.schema.json").read_text("utf-8"))
CALLS = [0]


def tightest(task, machines):
    return -(machines.free_cpu - task.cpu) / machines.cpu


def in_turn(task, machines):
    CALLS[0] += 1
    return (machines.row + CALLS[0]) % 7 * 1.0


def broken(task, machines):
    return 1 // 0


def weighted(weight):
    def mine(task, machines):
        return machines.free_cpu * weight

    return mine


def value(study, **wanted):
    [row] = [it for it in study.results.to_pylist() if wanted.items() <= it.items()]
    return row["value"]


def test_a_function_takes_part_like_a_built_in_policy(tmp_path):
    vary = {"policy": ["best-fit", tightest], "machines": np.array([20, 25])}
    study = fm.study(run="pack", options=CELL, vary=vary, seeds=range(1, 3), out=tmp_path)
    assert study.results.column_names == ["policy", "machines", "seed", "metric", "value"]
    alone = fm.pack(CELL["trace"], tightest, machines=20, seed=2).report["pending_count"]
    assert value(study, policy="tightest", machines=20, seed=2, metric="pending_count") == alone > 0
    assert set(study.differences["baseline"].to_pylist()) == {"best-fit"}
    assert "tightest" in study.figure("pending_count")
    assert fm.verify(tmp_path).is_same and fm.verify(tmp_path, sample=2).is_same
    written = json.loads((tmp_path / "study.yaml").read_text("utf-8"))
    jsonschema.validate(written, SCHEMA)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate(written | {"options": {"offered-load": 1}}, SCHEMA)


def test_an_edit_repeats_only_the_runs_of_that_function(tmp_path):
    (tmp_path / "s.yaml").write_text(f"run: pack\noptions: {CELL}\nvary: {{policy: [e-pvm, mine]}}\nseeds: 2")

    def reused(weight):
        return fm.study(tmp_path / "s.yaml", policies=[weighted(weight)], out=tmp_path / "out").reused_count

    assert [reused(1), reused(1), reused(-1)] == [0, 4, 2]


def test_other_processes_give_the_same_bytes_even_for_a_function_with_state(tmp_path):
    study = {"run": "pack", "options": CELL, "vary": {"policy": [in_turn]}, "seeds": 3}
    with pytest.warns(UserWarning, match="own copy of CALLS"):
        fm.study(study, out=tmp_path / "local")
    planned = fm.study(study, out=tmp_path / "far", print_commands=True, bundle=2)
    assert (len(planned.commands), planned.pending_count) == (2, 3)
    for command in reversed(planned.commands):
        subprocess.run(command, shell=True, check=True, cwd="/")
    assert not fm.gather(tmp_path / "far").failures
    assert (tmp_path / "far/results.csv").read_bytes() == (tmp_path / "local/results.csv").read_bytes()


def test_a_replay_tells_a_function_the_time(tmp_path):
    def late(task, machines, now):
        assert now.seconds >= 600
        return machines.free_cpu

    options = {"trace": "part:20:google-2011-4h", "until": "30m", "warm_up": "0s", "schedulers": 2}
    study = fm.study(run="replay", options=options | {"policy": late}, seeds=1, out=tmp_path)
    assert not study.failures and value(study, metric="scheduler_busyness.batch") > 0


def test_an_exception_fails_its_runs_alone(tmp_path, capsys):
    study = fm.study(run="pack", options=CELL, vary={"policy": ["e-pvm", broken]}, seeds=1, out=tmp_path)
    assert "ZeroDivisionError" in study.failures["policy=broken seed=1"]
    assert "FAILED policy=broken" in capsys.readouterr().err
    assert value(study, policy="e-pvm", metric="machine_count") == 30
    assert not list(tmp_path.glob("*.svg"))


def test_what_cannot_be_written_down_is_never_reused_or_sent_away(tmp_path):
    model = np.random.default_rng(1)

    def learned(task, machines):
        return model.random(len(machines))

    study = {"run": "pack", "options": CELL | {"policy": learned}, "seeds": 1}
    with pytest.warns(UserWarning, match="never reused"):
        assert [fm.study(study, out=tmp_path).reused_count for _ in range(2)] == [0, 0]
        with pytest.raises(ValueError, match="cannot run in another process"):
            fm.study(study, out=tmp_path, print_commands=True)


def test_mistakes_are_refused_before_anything_runs(tmp_path):
    def refused(match, **vary):
        with pytest.raises(ValueError, match=match):
            fm.study(run="pack", options=CELL, vary=vary, out=tmp_path / "out")
        assert not (tmp_path / "out").exists()

    refused(r"field `vary.machines\[1\]`", machines=[5, "many"])
    refused("two functions are named mine", policy=[weighted(1), weighted(2)])
    refused("only replays have", policy=[with_time])


def with_time(task, machines, now):
    return machines.free_cpu
