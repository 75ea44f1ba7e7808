"""Each run changes only its own copies of global variables, and the study says so."""

import json
import re
import runpy
import sys

import pytest
from project import OPTIONS, POLICY
from support import command

pytestmark = pytest.mark.filterwarnings("error:.*own copy of:UserWarning")

JOURNAL = """
import collections, dataclasses, enum, functools, logging, pathlib, random, re, threading
import numpy as np
import pandas as pd

@dataclasses.dataclass(slots=True)
class Tally:
    count: int = 0

class Colour(enum.Enum):
    RED = 1

class Counts:
    calls = 0

@functools.cache
def doubled(number):
    return 2 * number

ROWS, CALLS, NESTED, ARRAY, TALLY = [], 0, {"rows": collections.deque()}, np.zeros(2), Tally()
BY_COLOUR, GUARDED = {Colour.RED: 0}, [threading.Lock(), 0]
FRAME, PATH, PATTERN = pd.DataFrame({"sign": [1]}), pathlib.Path("a"), re.compile("a")
CHANCE, LOG = random.Random(1), logging.getLogger("journal")

def change():
    global CALLS, NEW
    CALLS += 1
    NEW = 1
    ROWS.append(1)
    NESTED["rows"].append(1)
    ARRAY[1] += 1
    TALLY.count += 1
    BY_COLOUR[Colour.RED] += 1
    GUARDED[1] += 1
    FRAME.loc[1] = 1
    return 1

def count():
    Counts.calls += 1
    return 1

def read():
    LOG.debug("%s", [ROWS, NESTED, ARRAY.sum(), TALLY, Counts(), str(PATH), PATTERN.match("a")])
    with GUARDED[0]:
        return doubled(CHANCE.random() + BY_COLOUR[Colour(1)] + FRAME["sign"].sum())
"""


def named_in_warning(project, policy, **fields):
    with pytest.warns(UserWarning, match="not passed on.*metric function") as caught:
        assert not project.study(policy, **fields).failures
    (warning,) = [it for it in caught if "own copy of" in str(it.message)]
    assert warning.filename.endswith("project.py")
    return re.search(r"copy of (.*), and", str(warning.message))[1].split(", ")


def test_one_warning_names_each_changed_variable_of_a_module(project):
    project.write({"journal.py": JOURNAL})
    policy = project.policy("import journal\nfrom journal import ROWS", "journal.change() + len(ROWS)")
    changed = ["ARRAY", "BY_COLOUR", "CALLS", "FRAME", "GUARDED", "NESTED", "NEW", "ROWS", "TALLY"]
    assert named_in_warning(project, policy, seeds=2) == [f"journal.{name}" for name in changed]
    assert (sys.modules["journal"].ROWS, sys.modules["journal"].CALLS) == ([], 0)

    policy = project.policy("import journal", "journal.count()")
    assert named_in_warning(project, policy) == ["journal.Counts"]


def test_reading_variables_and_changing_the_policy_object_give_no_warning(project):
    project.write({"journal.py": JOURNAL})
    policy = project.policy("import journal", "self.seen.append(1) or journal.read()")()
    policy.seen = []
    assert not project.study(policy).failures


def test_the_own_file_a_late_import_and_a_metric_function_are_watched_too(project):
    script = """
        CALLS = 0
        REPLAYS = []

        def noted(task, machines):
            import journal
            global CALLS
            CALLS += 1
            journal.ROWS.append(task.job)
            return machines.free_cpu

        def job_count(replay):
            REPLAYS.append(replay)
            return replay.jobs.num_rows
    """
    project.write({"journal.py": "ROWS = []", "run.py": script})
    defined = runpy.run_path("run.py")
    names = named_in_warning(project, defined["noted"], metrics=[defined["job_count"]])
    assert names == ["CALLS", "REPLAYS", "journal.ROWS"]


def test_a_command_warns_of_a_policy_in_a_file(project):
    study = {"run": "replay", "options": OPTIONS | {"policy": "mine.py:Mine"}, "seeds": 1}
    policy = POLICY.format(head="ROWS = []", sign="ROWS.append(1) or 1")
    project.write({"study.json": json.dumps(study), "mine.py": policy})
    assert "only its own copy of ROWS" in command("experiments run study.json --out out").stderr
