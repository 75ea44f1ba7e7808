"""A study notices each change of what its code depends on, and its folder can hold all of that."""

import hashlib
import importlib
import json
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pyarrow as pa
import pytest
from project import LONG_FIRST, OPTIONS, SHORT_FIRST, last_value

import fauxmaster as fm


@dataclass
class Dependency:
    """A way for a policy to get a sign. `SIGN` marks the place of the edit, and `HERE` is the project."""

    head: str
    expression: str
    files: dict[str, str]

    def policy(self, project, sign):
        def filled(text):
            return text.replace("SIGN", str(sign)).replace("HERE", str(project.folder))

        project.write({name: filled(text) for name, text in self.files.items()})
        return project.policy(filled(self.head), filled(self.expression))


FUNCTION = "def sign():\n    return SIGN"
DATA = {"data/sign.txt": "SIGN"}
CLASSES = """
from __future__ import annotations
import argparse, dataclasses, enum, logging, re, typing
log, pattern = logging.getLogger(__name__), re.compile("a")
class Colour(enum.Enum):
    RED = 1
class Pair(typing.NamedTuple):
    first: int
@dataclasses.dataclass
class Settings:
    sign: int = SIGN
settings = Settings()
def main():
    argparse.ArgumentParser().parse_args()
if __name__ == "__main__":
    main()
"""
CACHED = """
import functools, pathlib
@functools.cache
def sign():
    return int((pathlib.Path(__file__).parent / "data/sign.txt").read_text())
"""
UTILITIES = """
import json, time
began = time.time()
def sign():
    return json.load(open("data/sign.txt"))
def plot():
    import matplotlib.pyplot as plt
    plt.show()
"""
DEPENDENCIES = {
    "module": Dependency("import helpers", "helpers.sign()", {"helpers.py": FUNCTION}),
    "imported function": Dependency("from helpers import sign", "sign()", {"helpers.py": FUNCTION}),
    "import in a function": Dependency(
        "def sign():\n    import helpers\n    return helpers.sign()", "sign()", {"helpers.py": FUNCTION}
    ),
    "package": Dependency(
        "import lab.outer",
        "lab.outer.inner.sign()",
        {"lab/__init__.py": "", "lab/outer.py": "from . import inner", "lab/inner.py": FUNCTION},
    ),
    "namespace package": Dependency("from lab import inner", "inner.sign()", {"lab/inner.py": FUNCTION}),
    "classes": Dependency("import helpers", "helpers.settings.sign", {"helpers.py": CLASSES}),
    "assigned in a module": Dependency(
        "import helpers\nhelpers.sign = SIGN", "helpers.sign", {"helpers.py": "sign = 1"}
    ),
    "assigned in a class": Dependency(
        "from helpers import Settings\nSettings.sign = SIGN",
        "Settings.sign",
        {"helpers.py": "class Settings:\n    sign = 1"},
    ),
    "one name in two modules": Dependency(
        "from helpers import sign\nSCALE = 1",
        "SCALE * sign()",
        {"helpers.py": "SCALE = SIGN\ndef sign():\n    return SCALE"},
    ),
    "bound default": Dependency("w = SIGN\ndef sign(w=w):\n    return w\nw = 1", "sign()", {}),
    "default of a method": Dependency(
        "w = SIGN\nclass A:\n    def sign(self, w=w):\n        return w\nw = 1", "A().sign()", {}
    ),
    "imported twice": Dependency(
        "import helpers\nfrom helpers import Colour, settings",
        "settings.sign if Colour.RED is helpers.Colour.RED else 1",
        {"helpers.py": CLASSES},
    ),
    "imported object": Dependency("from helpers import settings", "settings.sign", {"helpers.py": CLASSES}),
    "unused parts of a module": Dependency(
        "import helpers\nhelpers.token = 'private'", "helpers.sign()", DATA | {"helpers.py": UTILITIES}
    ),
    "log in a subfolder": Dependency(
        "",
        "print(file=open('logs/' + 'calls', 'a')) or int(open('data/sign.txt').read())",
        DATA | {"logs/calls": ""},
    ),
    "open": Dependency("", "int(open('data/sign.txt').read())", DATA),
    "numpy": Dependency("import numpy as np", "np.loadtxt('data/sign.txt')", DATA),
    "pandas": Dependency("import pandas as pd", "pd.read_csv('data/sign.txt', header=None)[0][0]", DATA),
    "absolute path": Dependency(
        "from pathlib import Path\nFOLDER = Path('HERE/data')", "int((FOLDER / 'sign.txt').read_text())", DATA
    ),
    "parent folder": Dependency("", "int(open('../project/data/sign.txt').read())", DATA),
    "read on import": Dependency(
        "import helpers", "helpers.sign", DATA | {"helpers.py": "sign = int(open('data/sign.txt').read())"}
    ),
    "cached read": Dependency(
        "import helpers\nhelpers.sign()", "helpers.sign()", DATA | {"helpers.py": CACHED}
    ),
}


def move_away(project, monkeypatch):
    """Leave nothing of the project but the study's folder, in another place."""
    moved = shutil.move(project.folder / "out", project.folder.parent / "artifact")
    monkeypatch.chdir(project.folder.parent)
    project.forget_modules()
    shutil.rmtree(project.folder)
    return Path(moved)


@pytest.mark.parametrize("name", DEPENDENCIES)
def test_an_edit_repeats_the_policy_alone_and_the_folder_verifies_elsewhere(name, project, monkeypatch):
    def run(sign):
        study = project.study(DEPENDENCIES[name].policy(project, sign), with_inputs=True)
        return {"wait": last_value(study), "reused": study.reused_count}

    assert run(1) == {"wait": SHORT_FIRST, "reused": 0}
    assert run(1) == {"wait": SHORT_FIRST, "reused": 2}
    assert run(-1) == {"wait": LONG_FIRST, "reused": 1}
    assert "'private'" not in Path("out/plan.json").read_text()
    assert fm.verify(move_away(project, monkeypatch)).is_same
    assert Path.cwd() == project.folder.parent


IN_MAIN_THREAD = "import threading\nassert threading.current_thread() is threading.main_thread()\n"
MODULES_WITHOUT_COPIES = {
    "changes the file log.txt": Dependency(
        "import helpers", "helpers.sign()", {"helpers.py": f"open('log.txt', 'w').close()\n{FUNCTION}"}
    ),
    "second import fails": Dependency(
        "import helpers",
        "helpers.sign()",
        {"helpers.py": IN_MAIN_THREAD + FUNCTION},
    ),
    "as unpickling does": Dependency(
        "import helpers, pickle",
        "helpers.settings.sign * (pickle.loads(pickle.dumps(helpers.Colour.RED)) is helpers.Colour.RED)",
        {"helpers.py": CLASSES},
    ),
}


@pytest.mark.parametrize("reason", MODULES_WITHOUT_COPIES)
def test_a_module_that_cannot_be_copied_is_used_as_it_is_and_never_reused(reason, project, monkeypatch):
    policy = MODULES_WITHOUT_COPIES[reason].policy(project, -1)
    project.write({"log.txt": "precious"})
    study = project.study(policy, with_inputs=True)
    assert last_value(study) == LONG_FIRST
    assert "may be incomplete" in study.summary() and reason in study.summary()
    assert project.study(policy, with_inputs=True).reused_count == 1
    assert Path("log.txt").read_text() == "precious"
    if reason != "second import fails":
        assert fm.verify(move_away(project, monkeypatch)).is_same
        assert "helpers" not in sys.modules


def test_a_class_that_was_changed_after_its_definition_runs_as_it_is(project):
    policy = project.policy(
        "class A:\n    weights = [1]\n    def sign(self): return self.weights[0]", "A().sign()"
    )
    policy.order.__globals__["A"].weights = range(-1, 0)
    with pytest.warns(UserWarning, match="a change to A after its definition"):
        assert last_value(project.study(policy)) == LONG_FIRST


@pytest.mark.parametrize(
    ("head", "expression", "reason"),
    [
        ("import os", "int(os.environ.get('NO_SUCH_SIGN', 1))", "reads environment variables"),
        ("import subprocess", "int(subprocess.check_output(['echo', '1']))", "starts another program"),
        ("import os", "len(os.path.realpath('latest'))", "resolves symbolic links"),
        ("import glob", "len(glob.glob('*.csv'))", "lists a folder"),
        ("from pyarrow import csv", "len(csv.read_csv('jobs' + '.csv'))", "may read a file through compiled"),
    ],
)
def test_what_cannot_be_tracked_runs_again_and_says_why(head, expression, reason, project, capsys):
    policy = project.policy(head, expression)
    assert last_value(project.study(policy)) == SHORT_FIRST
    assert project.study(policy).reused_count == 1
    assert f"1 stored run must be repeated, because Mine {reason}" in capsys.readouterr().err


def test_a_file_that_appears_later_outdates_a_run_and_a_log_does_not(project):
    head = """
def sign():
    print("called", file=open("log" + ".txt", "a"))
    try:
        return int(open("sign" + ".txt").read())
    except OSError:
        return 1
"""
    policy = project.policy(head, "sign()")
    assert [project.study(policy).reused_count for _ in range(2)] == [0, 2]
    project.write({"sign.txt": "-1"})
    assert project.study(policy, dry_run=True).pending_count == 1
    assert len(list(Path("out/runs").iterdir())) == 2
    assert last_value(project.study(policy)) == LONG_FIRST


def test_a_module_that_is_edited_after_its_import_is_reported_until_it_is_reloaded(project):
    policy = DEPENDENCIES["module"].policy(project, 1)
    project.write({"helpers.py": FUNCTION.replace("SIGN", "-1")})
    with pytest.warns(UserWarning, match=r"importlib.reload\(helpers\)"):
        assert "incomplete" in project.study(policy).summary()
    importlib.reload(sys.modules["helpers"])
    assert last_value(project.study(policy)) == LONG_FIRST


def test_moving_a_policy_within_its_file_keeps_its_runs(project):
    project.study(project.policy("", "1"))
    assert project.study(project.policy("\n\nUNUSED = 3", "1")).reused_count == 2


def test_input_files_stay_private_and_verify_names_the_missing_ones(project, monkeypatch, capsys):
    policy = DEPENDENCIES["open"].policy(project, -1)
    assert "holds the Python code and 2 input files" in project.study(policy, with_inputs=True).summary()
    study = project.study(policy)
    assert study.reused_count == 2
    assert "only the checksum of 2 input files; add with_inputs=True" in study.summary()
    assert not Path("out/inputs").exists()
    assert fm.verify("out").is_same
    assert "verify will run the Python code that is stored in out: Mine" in capsys.readouterr().err
    with pytest.raises(ValueError, match=r"cannot find 2 input files.*data/sign.txt.*SHA-256.*jobs.csv"):
        fm.verify(move_away(project, monkeypatch))


def test_other_processes_need_only_the_folder_for_modules_and_data_frames(project, monkeypatch):
    jobs = pa.table({"submit": [0, 0], "duration": [100, 1000], "cpu": [3, 4]})
    carbon = pa.table({"time": [0, 3600], "grams": [400, 300]})
    options = {"trace": jobs, "cluster": "1:cpu=4,idle=1W,peak=2W", "carbon": carbon}
    policy = DEPENDENCIES["module"].policy(project, -1)
    [command] = project.study(
        policy, options=options, with_inputs=True, print_commands=True, bundle=2
    ).commands
    assert fm._traces.frame_folder() not in Path("out/plan.json").read_text()

    Path("helpers.py").unlink()
    subprocess.run(command, shell=True, check=True)
    study = fm.gather("out")
    assert last_value(study) == LONG_FIRST
    assert "The folder holds the Python code and 2 data frames." in study.summary()

    folder = move_away(project, monkeypatch)
    verify = "import fauxmaster as fm; assert fm.verify('artifact').is_same"
    subprocess.run([sys.executable, "-c", verify], check=True)
    (folder / "code/modules/helpers.py").write_text("# harmless")
    assert fm.verify(folder).files["code/modules/helpers.py"] != "same"


def test_a_plan_that_has_only_the_source_of_its_policy_as_up_to_version_0_4_verifies(project):
    project.study(DEPENDENCIES["module"].policy(project, -1))
    plan, manifest = (json.loads(Path("out", name).read_text()) for name in ["plan.json", "manifest.json"])
    del plan["code"], plan["inputs"], manifest["inputs"]
    shutil.rmtree("out/code")
    manifest["outputs"] = [entry for entry in manifest["outputs"] if not entry["name"].startswith("code/")]
    manifest["plan"] = hashlib.sha256(json.dumps(plan).encode()).hexdigest()
    project.write({"out/plan.json": json.dumps(plan), "out/manifest.json": json.dumps(manifest)})
    assert fm.verify("out").is_same


def test_a_benchmark_notices_a_changed_file_too(project):
    @fm.by_class
    def mine(task, machines):
        return int(Path("sign.txt").read_text()) * machines.free_cpu

    case = {"about": "Two jobs.", "run": "replay", "options": OPTIONS | {"cluster": "2:cpu=4"}}
    suite = {"title": "Tiny", "version": 1, "share": "1%", "seeds": 1, "policies": ["best-fit"]}
    project.write({"suite.yaml": json.dumps(suite | {"cases": {"two": case}})})

    def reused(sign):
        project.write({"sign.txt": str(sign)})
        return fm.benchmark(mine, against=["best-fit"], suite="suite.yaml").study.reused_count

    assert [reused(1), reused(1), reused(-1)] == [0, 2, 1]


@pytest.mark.filterwarnings("ignore:.*own copy of helper.SIGNS")
def test_no_state_of_a_module_passes_between_runs_or_to_the_script(project):
    project.write(
        {
            "sign.txt": "-1",
            "helper.py": """
        import pathlib
        SIGNS = [int(pathlib.Path("sign.txt").read_text())]

        def sign():
            return SIGNS.pop() if SIGNS else 1
    """,
        }
    )
    policy = project.policy("import helper", "helper.sign()")
    study = project.study(policy, seeds=2, with_inputs=True)
    assert last_value(study) == LONG_FIRST
    assert sys.modules["helper"].SIGNS == [-1]
    in_new_process = project.policy("import helper", "helper.sign()")
    assert project.study(in_new_process, seeds=2, with_inputs=True).reused_count == 4
    (project.folder / "sign.txt").unlink()
    assert fm.verify("out")


@pytest.mark.filterwarnings("ignore:.*differs from a fresh import", "ignore:.*own copy of helper.BUFFER")
def test_the_arrays_of_a_module_keep_their_aliases_and_are_in_the_key(project):
    project.write(
        {
            "helper.py": """
        import numpy as np
        WEIGHTS = np.ones(1)
        BUFFER = np.zeros(1)
        VIEW = BUFFER[:]

        def sign():
            out = np.zeros(1)
            WEIGHTS.cumsum(out=out)
            BUFFER[:] = out
            return VIEW[0]
    """
        }
    )
    policy = project.policy("import helper", "helper.sign()")
    assert last_value(project.study(policy)) == SHORT_FIRST
    sys.modules["helper"].WEIGHTS[:] = -1
    assert last_value(project.study(policy)) == LONG_FIRST


def test_a_run_is_not_reused_once_an_object_of_its_module_has_changed(project):
    project.write({"helper.py": "class Rule:\n    sign = 1\n\nRULE = Rule()\n"})
    policy = project.policy("import helper", "helper.RULE.sign")
    assert last_value(project.study(policy)) == SHORT_FIRST
    sys.modules["helper"].RULE.sign = -1
    with pytest.warns(UserWarning, match="differs from a fresh import"):
        assert last_value(project.study(policy)) == LONG_FIRST
