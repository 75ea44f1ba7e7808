"""The running interpreter as the program that runs a study, with the functions among its policies."""

from __future__ import annotations

import json
import os
import platform
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from copy import deepcopy
from dataclasses import replace
from functools import lru_cache
from importlib import metadata
from pathlib import Path
from typing import Any

from . import _native, _policy_files
from ._capture import capture, capture_file
from ._changed_globals import WatchedGlobals
from ._code import StoredCode
from ._hooks import is_class_policy
from ._metric_functions import MetricFunction, measure
from ._modules import is_importing_a_copy
from ._parameters import parameter_names, with_parameters
from ._policy import Policy, asked, resolve
from ._reads import Reads
from ._replay import replay_of
from ._stored_inputs import Relocation
from ._traces import frame_folder
from ._warnings import PolicyNameError, note, warn

_CACHE_VARIABLES = ("FAUXMASTER_CACHE", "XDG_CACHE_HOME", "HOME")


def language() -> str:
    """Return the name and the version of this Python."""
    return f"{platform.python_implementation()} {platform.python_version()}"


def version(package: str) -> str:
    """Return the version of an installed package, or `none`."""
    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:
        return "none"


def _installed_now() -> frozenset[Path]:
    """Return the metadata folders of the installed packages, whose names have their versions."""
    return frozenset(path for folder in sys.path for path in Path(folder).glob("*-info"))


@lru_cache(maxsize=1)
def _distributions(installed: frozenset[Path]) -> Mapping[str, list[str]]:
    """Return the distributions of each top-level module. Finding them takes longer than a small study."""
    return metadata.packages_distributions()


def store(policies: Sequence[Policy], metrics: Mapping[str, MetricFunction]) -> dict[str, StoredCode]:
    """Write policies and metric functions down. A warning names what cannot be written down."""
    if is_importing_a_copy.get() or _policy_files.is_loading():
        raise ImportError('the module runs a study when it is imported: use `if __name__ == "__main__":`')
    for policy in policies:
        if not re.fullmatch(r"[A-Za-z_]\w*", policy.name) and not _policy_files.is_named(policy.name):
            advice = "use letters, digits and _" if policy.methods else "define it with `def`"
            raise ValueError(f"{policy.place} needs a name for its row: {advice}")
        if policy.name in metrics:
            raise ValueError(f"a policy and a metric are both named {policy.name}: rename one of them")

    distributions = _distributions(_installed_now())
    functions = {policy.name: policy.function for policy in policies} | dict(metrics)
    stored: dict[str, StoredCode] = {}
    for name, function in functions.items():
        if not _policy_files.is_named(name):
            stored[name] = capture(function, name, distributions)
            continue
        identifier = name.partition(":")[2]
        while identifier in functions or any(code.name == identifier for code in stored.values()):
            identifier += "_"
        with _policy_files.loaded(name) as current:
            stored[name] = capture_file(current, name, identifier, distributions)

    for name, code in stored.items():
        if code.missing:
            what = f"{name} uses {', '.join(code.missing)}, which cannot be written down"
            if name in code.missing:
                what = f"the source of {name} is not in a file or a notebook"
            needed = "its file" if code.label else f"it: verify(..., [{name}])"
            warn(f"{what}, so its runs are never reused, and verify needs {needed}")
    return stored


def describe(policies: Sequence[Policy], stored: Mapping[str, StoredCode]) -> dict[str, Any]:
    """Return the field `own_policies` of a manifest."""
    return {
        "language": language(),
        "packages": {package: version(package) for code in stored.values() for package in code.packages},
        "policies": {
            policy.name: {
                "source": stored[policy.name].source,
                "missing": stored[policy.name].missing,
                "asked": asked(policy),
                "is_repeatable": True,
            }
            for policy in policies
        },
    }


def _files_of(stored: Mapping[str, StoredCode]) -> dict[str, str]:
    """Return the sources of some functions, by their paths in the subfolder `code`."""
    files: dict[str, str] = {}
    for path, text in (file for code in stored.values() for file in code.files().items()):
        if files.setdefault(path, text) != text:
            raise PolicyNameError(f"two different modules would both be stored as code/{path}: rename one")
    return files


class Host:
    """What the native part asks of Python during a study. `Interpreter` there explains the attributes."""

    def __init__(
        self,
        plan: Mapping[str, Any] | None = None,
        given: Mapping[str, Any] | None = None,
        relocation: Relocation | None = None,
    ) -> None:
        """Take the code of a plan, a bundle or a manifest. The functions in `given` replace stored ones."""
        self.description = dict(plan or {})
        self.cleanup = ExitStack()
        """What has to stay open until the study has ended."""
        own: Any = (plan or {}).get("own_policies")
        code: Any = (plan or {}).get("code")
        self._policies: dict[str, Any] = own["policies"] if own else {}
        self.given = dict(given or {})
        self._changed_globals: set[str] = set()
        """The variables whose copies the runs have changed. A host that replaces this one shares the set."""
        self._originals: Sequence[Policy] = ()
        self._metrics: Mapping[str, MetricFunction] = {}
        self._relocation = relocation or Relocation()
        self.metric_names: list[str] = code["metrics"] if code else []
        # Studies up to version 0.4, have only the source of their policies.
        self._stored = {
            name: StoredCode(name.rpartition(":")[2], policy["source"], missing=policy.get("missing", []))
            for name, policy in self._policies.items()
        }
        for details in code["details"]["functions"] if code else []:
            self._stored[details.get("label") or details["name"]] = StoredCode.restored(
                details, code["files"]
            )

        self.program = _native.__file__
        # Without -P, a folder named like this package in the working directory would take its place.
        self.worker = [sys.executable, "-P", "-m", "fauxmaster._work"]
        self.own_policies = json.dumps(own) if own else None
        self.code = json.dumps(code) if code else None
        self.frame_folder = frame_folder()
        if self.frame_folder:
            # Workers read data frames from the cache folder, and a task of a cell does not inherit its place.
            place = [f"{name}={os.environ[name]}" for name in _CACHE_VARIABLES if name in os.environ]
            self.worker = ["/usr/bin/env", *place, *self.worker]
        self.note = note

        keys = {name: f"{language()} {stored.key()}" for name, stored in self._stored.items()}
        self.policy_keys = {
            name: f"{keys[name]} {policy['asked']}" for name, policy in self._policies.items()
        }
        self.metrics_key = " ".join(keys[name] for name in self.metric_names) or None
        self.metrics_source = "".join(
            text for name in self.metric_names for text in self._stored[name].files().values()
        )

    @classmethod
    def of(
        cls,
        policies: Sequence[Policy],
        metrics: Mapping[str, MetricFunction] | None = None,
        with_inputs: bool = False,
    ) -> Host:
        """Make the host of a new study."""
        metrics = metrics or {}
        if not policies and not metrics:
            return cls()

        stored = store(policies, metrics)
        code = {
            "files": _files_of(stored),
            "metrics": list(metrics),
            "parameters": {policy.name: parameter_names(policy.function) for policy in policies},
            "gaps": [
                f"The stored code of {name} is incomplete, "
                f"so verify needs the original {'file' if code.label else 'function'}."
                for name, code in stored.items()
                if code.missing
            ],
            "details": {
                "functions": [code.details() for code in stored.values()],
                "directory": os.getcwd() if with_inputs else None,
            },
        }
        functions = {policy.name: policy.function for policy in policies} | dict(metrics)
        incomplete = {name: function for name, function in functions.items() if stored[name].missing}
        host = cls({"own_policies": describe(policies, stored), "code": code}, incomplete)
        host._originals, host._metrics = policies, metrics
        return host

    def with_files(self, names: Sequence[str], with_inputs: bool) -> Host:
        """Make the host of a new study that also names policies as `FILE.py:NAME`."""
        host = Host.of([*self._originals, *map(resolve, names)], self._metrics, with_inputs)
        host._changed_globals = self._changed_globals
        return host

    def with_stored_code(self, folder: str, text: str, names: Sequence[str], with_inputs: bool) -> Host:
        """Do the same for a study in an output folder, which has the code that exists nowhere else."""
        # That module makes hosts itself.
        from ._folders import extended

        return self.cleanup.enter_context(extended(self, folder, text, names, with_inputs))

    def joined_with(self, stored: Host, names: Sequence[str], relocation: Relocation) -> Host:
        """Return a host with the code of this one, and with the named functions of a `stored` one."""
        parts = [host.description for host in (stored, self) if host.description]
        kept = {name: stored._stored[name] for name in names}
        functions = kept | self._stored
        policies = {name: stored._policies[name] for name in names if name in stored._policies}
        policies |= self._policies
        packages = [name for part in parts for name in part["own_policies"]["packages"]]
        codes = [part["code"] for part in parts if "code" in part]
        parameters = {name: own for code in codes for name, own in code["parameters"].items()}
        directories = (code["details"]["directory"] for code in codes)
        description = {
            "own_policies": {
                "language": language(),
                "packages": {name: version(name) for name in packages},
                "policies": policies,
            },
            "code": {
                "files": _files_of(functions),
                "metrics": [name for name in stored.metric_names if name in kept] + self.metric_names,
                "parameters": {name: parameters.get(name, []) for name in policies},
                "gaps": self.description.get("code", {}).get("gaps", []),
                "details": {
                    "functions": [code.details() for code in functions.values()],
                    "directory": next(filter(None, directories), None),
                },
            },
        }
        host = Host(description, self.given, relocation)
        host._changed_globals = self._changed_globals
        return host

    @property
    def names(self) -> list[str]:
        """The names of the custom policies and the metric functions."""
        return list(self._stored)

    @property
    def shares_functions(self) -> bool:
        """Whether runs share a function, which may keep state between calls."""
        return bool(self.given)

    @property
    def obstacle(self) -> str | None:
        """Why no other process can run the code, if none can."""
        for name, code in self._stored.items():
            if code.missing:
                return (
                    f"{name} cannot run in another process: {', '.join(code.missing)} cannot be written down"
                )
        return None

    def check_complete(self) -> None:
        """Raise an error if a function is neither stored whole nor given."""
        for name, code in self._stored.items():
            if name not in self.given:
                code.check_complete()

    def warn_of_changed_globals(self) -> None:
        """Tell the user if runs have changed global variables, in which a script may expect results."""
        if names := ", ".join(sorted(self._changed_globals)):
            warn(
                f"each run has changed only its own copy of {names}, and the change is not passed on; "
                "to get results out of a run, return them from a metric function"
            )

    def function(self, name: str, reads: Reads, watched: WatchedGlobals) -> Any:
        """Return a policy or a metric function for one run. It is rebuilt from its source, if possible."""
        if name not in self.given:
            return self._stored[name].rebuild(reads, self._relocation, watched)
        given = self.given[name]
        return deepcopy(given) if is_class_policy(given) else given

    def policy(
        self, name: str, parameters: Mapping[str, Any], reads: Reads, watched: WatchedGlobals
    ) -> Policy:
        """Return a built-in or a custom policy for one run."""
        if name not in self._policies:
            return resolve(name)
        function = with_parameters(self.function(name, reads, watched), parameters)
        policy = resolve(function, None if name in self.given else self._policies[name]["asked"])
        # Spot checks are further calls, which would change the results of an older study's score with state.
        return replace(policy, name=name, is_in_study=True, checks_class=self.code is not None)

    def begin_run(self, policy: str, parameters: str) -> Run:
        """Begin a run of a policy, whose parameters are given as JSON."""
        return Run(self, policy, json.loads(parameters))


class Run:
    """The user's code during one run of a study."""

    def __init__(self, host: Host, policy: str, parameters: Mapping[str, Any]) -> None:
        self._host = host
        self._policy = policy
        self._parameters = parameters
        self._reads = Reads()
        self._watched = WatchedGlobals()

    def policy(self) -> Policy:
        """Return the run's policy."""
        return self._host.policy(self._policy, self._parameters, self._reads, self._watched)

    def measure(self, replayed: dict[str, Any]) -> list[tuple[str, float]]:
        """Return the names and values that the metric functions compute from a finished replay."""
        replay = replay_of(replayed)
        numbers: dict[str, float] = {}
        for name in self._host.metric_names:
            numbers |= measure(self._host.function(name, self._reads, self._watched), name, replay)
        return list(numbers.items())

    def finish(self) -> str:
        """Note what the code has changed, and return what it has read, as JSON."""
        self._host._changed_globals.update(self._watched.changed())
        return self._reads.to_json()
