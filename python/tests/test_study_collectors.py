"""What runs collect in the user's variables reaches the script, and reaches no run and no later call."""

import re
import runpy
import sys
import textwrap
from dataclasses import dataclass

import pytest
from project import LONG_FIRST, OPTIONS, SHORT_FIRST, last_value
from project import POLICY as READER

import fauxmaster as fm

pytestmark = pytest.mark.filterwarnings("error::UserWarning", "ignore:.* has the same results")

JOURNAL = """
import collections, dataclasses, enum, functools, logging, random
import numpy as np

@dataclasses.dataclass(slots=True)
class Tally:
    count: int = 0
    levels: list = dataclasses.field(default_factory=list)

{variables}

def note(level):
    sign = 1
{statements}
    return sign
"""

POLICY = """
import fauxmaster as fm
{head}

class Mine(fm.Policy):
    level = 0
    sign = None

    def order(self, waiting, cell):
        if self.sign is None:
            self.sign = journal.note(self.level)
        return self.sign * waiting.cpu
"""


def noting(project, variables, statements, head="import journal"):
    """Return a policy that runs some statements in the module `journal`, once per run."""
    journal = JOURNAL.format(variables=variables, statements=textwrap.indent(statements, "    "))
    project.write({"journal.py": journal, "run.py": POLICY.format(head=head)})
    return runpy.run_path("run.py")["Mine"]


def run(project, policy, levels=(2, 3, 1), **fields):
    study = project.study(
        policy, vary={"policy": [policy], "policy.level": levels}, **{"threads": 1} | fields
    )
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


def wrong_cases(project, cases, has_reader=True):
    """Run all cases in one study and repeat the study. X and Y get the case's name as a suffix."""

    def of_each(field):
        return [re.sub(r"\b[XY]\b", rf"\g<0>_{name}", getattr(case, field)) for name, case in cases.items()]

    reader = f"def report():\n    print({', '.join(f'X_{name}' for name in cases)})" if has_reader else ""
    policy = noting(project, "\n".join([*of_each("variables"), reader]), "\n".join(of_each("statements")))
    run(project, policy)
    # The runs are reused only if they would begin with the same state.
    assert run(project, policy).reused_count == 3
    return [expected for expected in of_each("expected") if not in_journal(expected)]


PASSED_ON = {
    "limit": Case("X = []", "if len(X) < 1: X.append(level)", "X == [2, 3, 1]"),
    "limit_in_a_loop": Case(
        "X = []", "for _ in range(9):\n    if X: break\n    X.append(level)", "X == [2, 3, 1]"
    ),
    "alias": Case("X = Y = ['head']", "Y.append(len(X)); print(Y)", "X == Y == ['head', 1, 1, 1]"),
    "rebound_list": Case("X = [0]", "global X; X = X + [level]; print(X)", "X == [0, 2, 3, 1]"),
    "deque": Case("X = collections.deque([0], 2)", "if X: X.append(level)", "list(X) == [3, 1]"),
    "set": Case("X = set()", "if level not in X: X.add(level % 2)", "X == {0, 1}"),
    "list_in_a_dict": Case(
        "X = {'rows': []}", "if not X['rows']: X['rows'].append(1)", "len(X['rows']) == 3"
    ),
    "defaultdict": Case(
        "X = collections.defaultdict(list)", "if not X[0]: X[0].append(level)", "X == {0: [2, 3, 1]}"
    ),
    "new_entries": Case("X = {}", "if level not in X: X[level] = -level", "X == {1: -1, 2: -2, 3: -3}"),
    "global_count": Case("X = 0", "global X; X += level\nif X > 9: print(X)", "X == 6"),
    "entry_count": Case("X = {'n': 10}", "X['n'] += 1; logging.debug(X['n'])", "X == {'n': 13}"),
    "new_count": Case("X = {}", "X[0] = X.get(0, 0) + 1; print(X)", "X == {0: 3}"),
    "prepared_count": Case("X = {}", "if 0 not in X: X[0] = 0\nX[0] += 1", "X == {0: 3}"),
    "counter": Case("X = collections.Counter()", "X.update('aab'); print(X)", "X == {'a': 6, 'b': 3}"),
    "object": Case("X = Tally()", "X.count += 1; X.levels.append(X.count)", "X == Tally(3, [1, 1, 1])"),
    "inherited_slot": Case(
        "class Y(Tally): __slots__ = ()\nX = Y()", "X.count += 1; print(X)", "X.count == 3"
    ),
    "any_attribute": Case(
        "class Y:\n    def __getattr__(self, name): return None\nX = Y()", "print(X.verbose)", "not vars(X)"
    ),
    "integer_enum_key": Case(
        "class Y(enum.IntEnum): A = 1\nX = {Y.A: 0}", "X[Y.A] += 1; print(X)", "X == {Y.A: 3}"
    ),
    "cached_property": Case(
        "@dataclasses.dataclass(frozen=True)\nclass Y:\n"
        "    @functools.cached_property\n    def label(self): return 'a'\nX = Y()",
        "print(X.label)",
        "not vars(X)",
    ),
    "default_of_a_class": Case(
        "class Y: total = 10\nX = Y()", "X.total += 1; print(X)", "(X.total, Y.total) == (13, 10)"
    ),
    "class": Case("class X:\n    calls = 0", "X.calls += 1; print(X.calls)", "X.calls == 3"),
    "generator": Case(
        "X = random.Random(1)", "sign += X.random()", "X.random() == random.Random(1).random()"
    ),
    "constant": Case("X = {0: [1.5]}", "sign *= X[0][0]", "X == {0: [1.5]}"),
}

KEPT_PRIVATE = {
    "position": Case("X = 0", "global X; X += 1; sign *= X", "X == 0"),
    "memo": Case("X = {}", "if level not in X: X[level] = level\nsign *= X[level]", "X == {}"),
    "guard": Case("X = []", "X.append(1)\nif len(X) > 5: sign = -1", "X == []"),
    "guard_of_a_call": Case(
        "X = []; Y = [1]\ndef learn(): Y[0] = 1",
        "X.append(1)\nif len(X) > 5: learn()\nsign *= Y[0]",
        "X == []",
    ),
    "maximum": Case("X = 0", "global X\nif level > X: X = level", "X == 0"),
    "mean": Case("X = 0", "global X; X += (level - X) / 2; print(X)", "X == 0"),
    "removal": Case("X = [1, 2]", "if X: X.pop()", "X == [1, 2]"),
    "array": Case("X = np.zeros(1)", "X[0] += 1; print(X)", "not X.any()"),
    "object_of_a_library": Case("X = bytearray()", "X.append(1)", "not X"),
    "enum_key": Case("class Y(enum.Enum): A = 1\nX = {Y.A: 0}", "X[Y.A] += 1; print(X)", "X == {Y.A: 0}"),
    "enum_member": Case("class Y(enum.Enum): A = 1\nX = set()", "if not X: X.add((Y.A, 1))", "not X"),
    "early_return": Case("X = []", "X.append(1)\nif len(X) > 5: return -1", "X == []"),
}


def test_the_script_gets_what_the_runs_add_and_a_repeated_study_is_reused(project):
    assert wrong_cases(project, PASSED_ON) == []


def test_one_warning_names_each_variable_that_is_not_passed_on(project):
    with pytest.warns(UserWarning) as warnings:
        assert wrong_cases(project, KEPT_PRIVATE) == []
    named = re.findall(r"journal\.X_(\w+)", " ".join(str(warning.message) for warning in warnings))
    assert sorted(named) == sorted(KEPT_PRIVATE)


def test_state_that_no_other_code_reads_gives_no_warning(project):
    assert wrong_cases(project, KEPT_PRIVATE, has_reader=False) == []


def test_an_entry_that_several_runs_set_keeps_the_last_value_with_a_warning(project):
    with pytest.warns(UserWarning, match=r"journal\.X_entry"):
        case = Case("X = {}", "if not X: X[0] = level", "X == {0: 1}")
        assert wrong_cases(project, {"entry": case}) == []


def test_all_rows_and_counts_arrive_from_several_threads_and_seeds(project):
    statements = "global CALLS; CALLS += 1; ROWS.extend([level, CALLS + len(ROWS)]); print(ROWS)"
    run(project, noting(project, "ROWS = []; CALLS = 0", statements), seeds=2, threads=3)
    assert in_journal("sorted(ROWS[::2]), ROWS[1::2], CALLS") == ([1, 1, 2, 2, 3, 3], [1] * 6, 6)


def test_a_policy_function_collects_in_its_own_file_and_in_a_module_that_it_imports_late(project):
    script = """
        import journal
        CALLS = 0
        JOBS = []

        def noted(task, machines):
            import journal as late
            global CALLS
            CALLS += 1
            if len(late.ROWS) < 1:
                late.ROWS.append(task.job)
                JOBS.append(CALLS)
            return machines.free_cpu
    """
    project.write({"journal.py": "ROWS = []", "run.py": script})
    noted = runpy.run_path("run.py")["noted"]
    for reused_count in (0, 4):
        assert project.study(noted, seeds=2).reused_count == reused_count
        assert len(in_journal("ROWS")) == 2
        assert (noted.__globals__["CALLS"], noted.__globals__["JOBS"]) == (4, [1, 1])


def test_a_later_policy_does_not_see_what_was_passed_on(project):
    writer = noting(project, "ROWS = []", "if not ROWS: ROWS.append(level)")
    project.write({"reader.py": READER.format(head="import journal", sign="-1 if journal.ROWS else 1")})
    reader = runpy.run_path("reader.py")["Mine"]
    replayed = fm.replay(policy=reader, **OPTIONS)
    run(project, writer)
    in_journal("ROWS.sort()")

    assert last_value(project.study(reader, out="reader")) == SHORT_FIRST
    assert fm.replay(policy=reader, **OPTIONS).metrics == replayed.metrics
    assert in_journal("ROWS") == [1, 2, 3]

    in_journal("ROWS.clear() or ROWS.append('from the script')")
    assert last_value(project.study(reader, out="reader")) == LONG_FIRST


def test_later_calls_add_to_what_was_passed_on(project):
    statements = "COUNTS['n'] += 1\nif not ROWS[0]: ROWS[0].append(level)\nprint(COUNTS)"
    policy = noting(project, "ROWS = collections.defaultdict(list); COUNTS = {'n': 0}", statements)
    run(project, policy, levels=[1, 2])
    run(project, policy, levels=[3])
    fm.replay(policy=policy, **OPTIONS)
    assert in_journal("ROWS, COUNTS") == ({0: [1, 2, 3, 0]}, {"n": 4})


def test_rows_that_runs_append_to_the_original_list_arrive_once(project, monkeypatch):
    monkeypatch.setattr(sys, "rows", [], raising=False)
    run(project, noting(project, "from sys import rows", "if len(rows) < 9: rows.append(level)"))
    assert in_journal("rows") == [2, 3, 1]


def test_a_later_call_keeps_the_order_of_entries_and_the_scripts_name_for_a_list(project):
    statements = "global ROWS; ROWS = ROWS + [level]; BY_LEVEL[level] = 1; print(ROWS, BY_LEVEL)"
    policy = noting(project, "ROWS = []; BY_LEVEL = {}", statements)
    run(project, policy)
    rows_of_study = in_journal("ROWS")
    in_journal("BY_LEVEL")["total"] = 3

    fm.replay(policy=policy, **OPTIONS)
    assert rows_of_study == [2, 3, 1]
    assert in_journal("ROWS, list(BY_LEVEL)") == ([2, 3, 1, 0], [2, 3, 1, "total", 0])


def test_a_set_that_the_script_assigns_reaches_later_runs_whole(project):
    writer = noting(project, "LEVELS = set()", "if not LEVELS: LEVELS.add(level)")
    project.write({"reader.py": READER.format(head="import journal", sign="-1 if journal.LEVELS else 1")})
    run(project, writer)
    sys.modules["journal"].LEVELS = {1, 2, 3}
    assert last_value(project.study(runpy.run_path("reader.py")["Mine"], out="reader")) == LONG_FIRST
