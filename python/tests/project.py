"""A user's folder with a job table, a policy and its helper modules."""

import importlib
import runpy
import sys
import textwrap

import fauxmaster as fm

JOBS = "id,submit,duration,cpu\nshort,0,100,3\nlong,0,1000,4\n"
OPTIONS = {"trace": "jobs.csv", "cluster": "1:cpu=4"}

# The mean wait if the policy's sort key is the CPU request times a positive or a negative sign.
SHORT_FIRST = 50
LONG_FIRST = 500

POLICY = """
import fauxmaster as fm
{head}

class Mine(fm.Policy):
    def order(self, waiting, cell):
        return ({sign}) * waiting.cpu
"""


class Project:
    def __init__(self, folder):
        self.folder = folder
        self.write({"jobs.csv": JOBS})

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(textwrap.dedent(text))

    def forget_modules(self):
        """Leave this process as a new one would be."""
        for name, module in list(sys.modules.items()):
            if str(self.folder) in repr(getattr(module, "__spec__", None)):
                del sys.modules[name]
        importlib.invalidate_caches()

    def policy(self, head, sign):
        self.write({"run.py": POLICY.format(head=head, sign=sign)})
        self.forget_modules()
        return runpy.run_path(str(self.folder / "run.py"))["Mine"]

    def study(self, policy, **fields):
        usual = {"options": OPTIONS, "vary": {"policy": ["best-fit", policy]}, "metrics": ["wait_s.mean"]}
        return fm.study(**{"run": "replay", "seeds": 1, "out": "out"} | usual | fields)


def last_value(study):
    assert not study.failures
    return round(study.results["value"][-1].as_py())
