"""Warnings, errors and displays that keep a result from misleading."""

import warnings
from contextlib import contextmanager

import numpy as np
import pyarrow as pa
import pytest
from IPython.core.formatters import DisplayFormatter
from project import OPTIONS

import fauxmaster as fm

SMALL_CELL = "part:30:google-2011-t0"


@contextmanager
def no_warning():
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", UserWarning)
        yield
    assert [warning.message for warning in caught if warning.category is UserWarning] == []


@fm.by_class
def normalised(task, machines):
    return -machines.free_cpu / (1 + machines.free_cpu.max())


@fm.by_class
def in_single_precision(task, machines):
    features = np.column_stack([machines.left_cpu_share, machines.left_ram_share]).astype(np.float32)
    return np.tanh(features @ np.linspace(-1, 2, 64, dtype=np.float32).reshape(2, 32)).sum(axis=1)


# On equal machines with equal tasks, only the first call sees several machines, and their scores are equal.
EQUAL_JOBS = pa.table({"submit": [0] * 9, "duration": [60] * 9, "cpu": [1] * 9})
USES = {
    "pack": lambda score: fm.pack(SMALL_CELL, score),
    "compact": lambda score: fm.compact(SMALL_CELL, score, trials=1),
    "replay": lambda score, **options: fm.replay(EQUAL_JOBS, score, cluster="4:cpu=8", **options),
    "study": lambda score, **options: fm.study(
        run="pack", options={"trace": SMALL_CELL, "policy": score, **options}, seeds=2, out="out"
    ),
}
CHANGED_DECISIONS = "by_class changes the decisions of normalised"


def test_by_class_is_an_error_if_it_changes_the_answers(project):
    for use in ("pack", "compact"):
        with pytest.raises(ValueError, match=f"{CHANGED_DECISIONS}.*remove the decorator"):
            USES[use](normalised)
    with pytest.raises(ValueError, match=f"{CHANGED_DECISIONS}.*lenient=True"):
        USES["replay"](normalised)
    failures = USES["study"](normalised).failures
    assert len(failures) == 2 and all(CHANGED_DECISIONS in it for it in failures.values())


@pytest.mark.parametrize("use", ["replay", "study"])
def test_by_class_warns_once_if_lenient(use, project):
    with pytest.warns(UserWarning, match=CHANGED_DECISIONS) as caught:
        USES[use](normalised, lenient=True)
    assert len(caught) == 1


@pytest.mark.parametrize("use", USES)
def test_by_class_tolerates_rounding(use, project):
    with no_warning():
        USES[use](in_single_precision)


def test_by_class_refuses_a_tiny_random_term():
    random = np.random.default_rng(1)
    with pytest.raises(ValueError, match="in a repeated call"):
        fm.pack(
            SMALL_CELL, fm.by_class(lambda task, machines: machines.cpu + 1e-6 * random.random(len(machines)))
        )


def test_a_study_raises_the_warnings_of_its_runs(project):
    options = {"trace": EQUAL_JOBS, "cluster": "1:cpu=1", "until": "2m"}
    with pytest.warns(UserWarning) as caught:
        study = fm.study(run="replay", options=options, seeds=1, out="out")
    [text] = [str(warning.message) for warning in caught if "censored waits" in str(warning.message)]
    assert study.summary().count(text) == 1


class Rounds(fm.Policy):
    every, migration_cost = 60, 0

    def timer(self, cell):
        return dict.fromkeys(cell.running.id, -1)


def test_refused_evictions_are_reported_also_when_runs_are_reused(project):
    expected = r"Rounds.timer .* were refused.*priority=100"
    with pytest.warns(UserWarning, match=expected) as caught:
        fm.replay(policy=Rounds, **OPTIONS)
    assert caught[0].filename == __file__

    for _ in range(2):
        with pytest.warns(UserWarning, match=expected):
            study = project.study(Rounds, seeds=3)
        assert study.summary().count("were refused") == 1
        assert (study.folder / "index.html").read_text().count("were refused") == 1


@pytest.mark.parametrize("use", ["pack", "replay", "study"])
def test_refused_placements_of_a_plan_are_reported(use, project):
    @fm.plan()
    def first_machine(queue, machines):
        return np.zeros(len(queue), int)

    with pytest.warns(UserWarning, match="first_machine .* did not fit, and were refused"):
        USES[use](first_machine)


class Later(fm.Policy):
    delay = 3600

    def admit(self, waiting, cell):
        return waiting.submitted + self.delay


def test_energy_over_unequal_times_is_reported(project):
    options = OPTIONS | {"cluster": "1:cpu=4,idle=100W,peak=300W"}
    with pytest.warns(UserWarning, match="different times, such as 0.31 h and 1.31 h.*`until`"):
        project.study(Later, options=options, metrics=["energy_kwh"])
    with pytest.warns(UserWarning, match="different times"):
        vary = {"queue": ["fcfs", "easy"], "policy.delay": [0, 1000]}
        project.study(None, options=options | {"policy": Later}, vary=vary, metrics=["energy_kwh"])
    with pytest.warns(UserWarning, match="unfinished, such as 0.0 % and 100.0 %"):
        project.study(Later, options=options | {"until": "30m"}, metrics=["energy_kwh"])
    with warnings.catch_warnings():
        warnings.filterwarnings("error", ".*(different times|unfinished)")
        project.study(Later, options=options, metrics=["wait_s.mean"])
        equal = project.study(Later, options=options | {"until": "2h"}, metrics=["energy_kwh"])
    assert equal.differences["mean"].to_pylist() == [pytest.approx(0, abs=1e-4)]


@pytest.mark.parametrize(
    ("head", "expression", "place"),
    [
        ("import numpy as np", "np.linalg.inv([[0]])", '"run.py", line 7, in order: return (np.linalg'),
        ("import helpers", "helpers.sign()", '"helpers.py", line 3, in sign: return 1 // 0'),
        ("from helpers import sign", "sign()", '"helpers.py", line 3, in sign: return 1 // 0'),
    ],
)
def test_a_failure_names_the_line_of_the_user_and_the_task(head, expression, place, project):
    project.write({"helpers.py": "\ndef sign():\n    return 1 // 0"})
    [failure] = project.study(project.policy(head, expression)).failures.values()
    assert place in failure
    assert "Mine.order (run.py, line 6) was asked about task" in failure


def test_a_notebook_shows_tables_and_figures_and_labels_stay_text(project):
    def shown(value):
        return DisplayFormatter().format(value)[0]

    study = project.study("e-pvm", labels={"e-pvm": "<b>mine</b>"})
    assert "<th>Mean job wait (s)</th>" in shown(study)["text/html"]
    assert "<td>&lt;b&gt;mine&lt;/b&gt;</td>" in shown(study.summary())["text/html"]
    assert shown(study)["text/html"].count("<img") == 1
    assert (
        shown(study.figure("wait_s.mean"))["image/svg+xml"] == (study.folder / "wait_s-mean.svg").read_text()
    )
    with pytest.raises(FileNotFoundError, match="the report has wait_s-mean"):
        study.figure("wait")

    for result in [fm.replay(**OPTIONS), fm.pack(SMALL_CELL), fm.compact(SMALL_CELL, trials=1)]:
        assert "<table" in shown(result)["text/html"]
        assert shown(result.summary())["text/plain"] == result.summary()
