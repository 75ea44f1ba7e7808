"""What the runs of a study collect in the user's modules reaches the script, and reaches no other run."""

import hashlib
import json
import re
import runpy
import sys
import textwrap
import threading
from dataclasses import dataclass
from pathlib import Path

import pytest
from project import LONG_FIRST, SHORT_FIRST, last_value
from project import POLICY as READER

import fauxmaster as fm

pytestmark = pytest.mark.filterwarnings("error::UserWarning", "ignore:Mine has the same results")

JOURNAL = """
import collections, dataclasses, enum, functools, io, logging, random
import numpy as np

@dataclasses.dataclass(slots=True)
class Tally:
    count: int = 0
    levels: list = dataclasses.field(default_factory=list)

{variables}

def note(level):
{statements}
"""

POLICY = """
import fauxmaster as fm
{head}

class Mine(fm.Policy):
    level = 0
    has_noted = False

    def order(self, waiting, cell):
        if not self.has_noted:
            self.has_noted = True
            {call}
        return waiting.cpu
"""


def noting(project, variables, statements, head="import journal", call="journal.note(self.level)"):
    """Return a policy that runs some statements in the module `journal`, once per run."""
    journal = JOURNAL.format(variables=variables, statements=textwrap.indent(statements, "    "))
    project.write({"journal.py": journal, "run.py": POLICY.format(head=head, call=call)})
    return runpy.run_path("run.py")["Mine"]


def run(project, policy, levels=(2, 3, 1), **fields):
    study = project.study(policy, vary={"policy": [policy], "policy.level": levels}, **fields)
    assert not study.failures
    return study


def in_journal(expression):
    return eval(expression, vars(sys.modules["journal"]))


@dataclass
class Case:
    """The variables X and Y, what each run does with them, and what the script then finds."""

    variables: str
    statements: str
    expected: str
    warning: str = ""


def run_twice(project, cases):
    """Run all cases in one study, with the case's name after X and Y. Return the wrong ones."""

    def of_each(field):
        return [re.sub(r"\b[XY]\b", rf"\g<0>_{name}", getattr(case, field)) for name, case in cases.items()]

    policy = noting(project, "\n".join(of_each("variables")), "\n".join(of_each("statements")))
    run(project, policy)
    # The runs are reused only if they would begin with the same state.
    assert run(project, policy).reused_count == 3
    return [expected for expected in of_each("expected") if not in_journal(expected)]


PASSED_ON = {
    "list_with_a_limit": Case("X = []", "if len(X) < 1: X.append(level)", "X == [2, 3, 1]"),
    "list_with_a_head": Case("X = Y = ['head']", "Y.append(len(X))", "X == Y == ['head', 1, 1, 1]"),
    "list_that_is_replaced": Case("X = [0]", "global X; X = X + [level]", "X == [0, 2, 3, 1]"),
    "bound_method": Case("X = []; add = X.append", "add(level)", "X == [2, 3, 1]"),
    "deque": Case("X = collections.deque(maxlen=2)", "X.append(level)", "list(X) == [3, 1]"),
    "set": Case("X = set()", "X.add(level + len(X))", "X == {1, 2, 3}"),
    "count_that_is_read": Case("X = {'n': 10}", "X['n'] += 1; assert X['n'] == 11", "X == {'n': 13}"),
    "global_count": Case("X = 0", "global X; X = X + level", "X == 6"),
    "new_counts": Case("X = {}", "X[0] = X.get(0, 0) + 1", "X == {0: 3}"),
    "counter": Case("X = collections.Counter()", "X.update(['a', level])", "X == {'a': 3, 1: 1, 2: 1, 3: 1}"),
    "extremes": Case(
        "X = {'peak': 0, 'low': 9}",
        "X['peak'] = max(X['peak'], level); X['low'] = min(-level, X['low'])",
        "X == {'peak': 3, 'low': -3}",
    ),
    "lists_by_key": Case("X = {}", "X.setdefault(0, []).append(level)", "X == {0: [2, 3, 1]}"),
    "memo_table": Case("X = {}", "if 7 not in X: X[7] = 49; X[8] = [level > 0]", "X == {7: 49, 8: [True]}"),
    "lazy_value": Case("X = None", "global X\nif X is None: X = {'weight': 5}", "X == {'weight': 5}"),
    "object": Case("X = Tally()", "X.count += 1; X.levels.append(level)", "X == Tally(3, [2, 3, 1])"),
    "new_object": Case(
        "X = {}",
        "if 0 not in X: X[0] = Tally()\nX[0].count += 1; X[0].levels.append(level)",
        "(X[0].count, X[0].levels) == (3, [2, 3, 1])",
    ),
    "enumeration": Case("Y = enum.Enum('Y', 'A'); X = {Y.A: 0}", "X[Y.A] += 1", "X == {Y.A: 3}"),
    "class": Case("class X:\n    calls = 0", "X.calls += 1", "X.calls == 3"),
    "histogram": Case("X = np.zeros(3); Y = X[:]", "X[level % 2] += 1", "Y.tolist() == [1, 2, 0]"),
    "array_of_results": Case("X = np.full(4, np.nan)", "X[level] = level", "X[1:].tolist() == [1, 2, 3]"),
    "helpers_that_hold_no_results": Case(
        "X = random.Random(1); Y = logging.getLogger('a'); cached = functools.cache(abs)",
        "X.random(); Y.debug('a'); cached(level)",
        "X.random() == random.Random(1).random()",
    ),
}


def test_the_script_gets_what_the_runs_add_and_a_second_study_begins_afresh(project):
    assert run_twice(project, PASSED_ON) == []


LOST = "cannot be passed on"
OVERWRITTEN = "only the value of the last run"
WARNED_OF = {
    "removal": Case("X = [1, 2]", "X.pop()", "X == [1, 2]", LOST),
    "removed_key": Case("X = {1: 1}", "del X[1]", "X == {1: 1}", LOST),
    "object_of_a_library": Case("X = io.StringIO()", "X.write('a')", "not X.getvalue()", LOST),
    "assignment": Case("X = 0", "global X; X = level", "X == 1", OVERWRITTEN),
    "count_under_another_name": Case("X = {0: 0}", "counts = X; counts[0] += 1", "X == {0: 1}", OVERWRITTEN),
}


def test_a_warning_names_each_variable_whose_changes_are_lost(project):
    with pytest.warns(UserWarning) as warnings:
        assert run_twice(project, WARNED_OF) == []
    text = "\n".join(str(warning.message) for warning in warnings)
    for name, case in WARNED_OF.items():
        assert re.search(rf"journal\.X_{name} .*{case.warning}", text), text


def test_a_warning_names_the_variable_of_a_function_that_was_copied_from_its_module(project):
    policy = noting(project, "X = []", "X.append(level)", "from journal import note", "note(self.level)")
    with pytest.warns(UserWarning, match=r"changed journal\.X, .*`import journal`"):
        run(project, policy)


def test_a_module_that_is_imported_during_a_run_collects_too(project):
    policy = noting(project, "X = []", "X.append(level)", call="import journal as own; own.note(self.level)")
    run(project, policy)
    assert in_journal("X") == [2, 3, 1]


def test_the_order_is_that_of_the_plan_although_the_first_run_ends_last(project, monkeypatch):
    # The third run begins only after the second has ended.
    monkeypatch.setattr(threading, "third_run_began", threading.Event(), raising=False)
    statements = """
if level == 1: threading.third_run_began.set()
if level == 2: assert threading.third_run_began.wait(120)
X.append(level)"""
    run(project, noting(project, "import threading; X = []", statements), threads=2)
    assert in_journal("X") == [2, 3, 1]


def test_reused_runs_add_nothing_and_a_note_says_so(project, capsys):
    policy = noting(project, "X = []", "assert not X; X.append(level)")
    run(project, policy, levels=[1, 2])
    assert "reused runs" not in capsys.readouterr().err
    run(project, policy, levels=[1, 2, 3])
    assert "reused runs add nothing to journal.X" in capsys.readouterr().err
    assert in_journal("X") == [1, 2, 3]


def test_a_later_study_gets_what_the_script_has_changed_and_nothing_else(project):
    variables = "X = {'weight': 1, 'calls': 0}; ROWS = []"
    policy = noting(project, variables, "X['calls'] += 1; ROWS.append([X['weight'], X['calls'], len(ROWS)])")
    run(project, policy, levels=[1])
    in_journal("X.update(weight=5) or ROWS.append('mark')")
    run(project, policy, levels=[1])
    assert in_journal("ROWS") == [[1, 1, 0], "mark", [5, 1, 1]]
    assert in_journal("X") == {"weight": 5, "calls": 2}


def test_one_study_can_collect_a_table_for_the_policy_of_the_next(project):
    assert last_value(run(project, noting(project, "X = []", "X.append(-level)"), levels=[1])) == SHORT_FIRST
    project.write({"reader.py": READER.format(head="import journal", sign="sum(journal.X)")})
    assert last_value(project.study(runpy.run_path("reader.py")["Mine"])) == LONG_FIRST


def test_a_metric_function_collects_too(project):
    policy = noting(project, "X = []", "X.append(level)")
    project.write({"metric.py": "import journal\ndef one(replay):\n    journal.note('metric')\n    return 1"})
    run(project, policy, levels=[1, 2], metrics=[runpy.run_path("metric.py")["one"]])
    assert in_journal("X") == [1, "metric", 2, "metric"]


def test_a_plan_that_lists_its_collectors_as_in_release_0_5_verifies(project):
    run(project, noting(project, "X = []", "X.append(level)"), levels=[1])
    plan, manifest = (json.loads(Path("out", name).read_text()) for name in ["plan.json", "manifest.json"])
    plan["code"]["details"]["functions"][0]["collectors"] = ["journal.X"]
    manifest["plan"] = hashlib.sha256(json.dumps(plan).encode()).hexdigest()
    project.write({"out/plan.json": json.dumps(plan), "out/manifest.json": json.dumps(manifest)})
    assert fm.verify("out").is_same
    assert in_journal("X") == [1]
