"""The running interpreter as the program that runs a study, with the functions among its policies."""

from __future__ import annotations

import platform
import re
import secrets
import sys
import warnings
from collections.abc import Mapping, Sequence
from copy import deepcopy
from importlib import metadata
from json import dumps
from typing import Any

from . import _native
from ._policy import Policy, asked, resolve
from ._source import packages, run, script_of


def language() -> str:
    """Return the name and the version of this Python."""
    return f"{platform.python_implementation()} {platform.python_version()}"


def version(package: str) -> str:
    """Return the version of an installed package, or `none`."""
    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:
        return "none"


def describe(functions: Sequence[Policy], consequence: str) -> dict[str, Any]:
    """Write functions down for a manifest.

    A warning names what cannot be written down, and its `consequence`, in which {name} is the function's.
    """
    modules: set[str] = set()
    policies = {}
    for policy in functions:
        assert policy.function
        if not re.fullmatch(r"[A-Za-z_]\w*", policy.name):
            advice = "use letters, digits and _" if policy.methods else "define it with `def`"
            raise ValueError(f"{policy.place} needs a name for its row: {advice}")
        script = script_of(policy.function, policy.name)
        modules |= script.modules
        if script.missing:
            names = ", ".join(name for name in script.missing if name != policy.name)
            what = f"{policy.name} uses {names}, which cannot be written down"
            if policy.name in script.missing:
                what = f"the source of {policy.name} is not in a file or a notebook"
            warnings.warn(f"{what}, so {consequence.format(name=policy.name)}", stacklevel=4)
        policies[policy.name] = {
            "source": script.text(),
            "missing": script.missing,
            "asked": asked(policy),
            "is_repeatable": True,
        }
    return {"language": language(), "packages": packages(modules), "policies": policies}


def restored(name: str, of: Mapping[str, Any]) -> Policy:
    """Make a policy of what a manifest has about it."""
    if of.get("missing"):
        names = ", ".join(of["missing"])
        raise ValueError(f"the manifest does not have {names}, which {name} uses: verify(..., [{name}])")
    return resolve(run(of["source"], name), of["asked"])


class Host:
    """What the native part asks of Python during a study."""

    def __init__(self, own: dict[str, Any] | None = None, given: Sequence[Policy] = ()) -> None:
        self.program = _native.__file__
        # Without -P, a folder named like this package in the working directory would take its place.
        self.worker = [sys.executable, "-P", "-m", "fauxmaster._work"]
        self.own_policies = dumps(own) if own else None
        self._own = own["policies"] if own else {}
        self._given = {policy.name: policy for policy in given}

    @classmethod
    def of(cls, functions: Sequence[Policy]) -> Host:
        """Make the host of a new study."""
        if not functions:
            return cls()
        own = describe(functions, "its runs are never reused, and verify needs it: verify(..., [{name}])")
        partial = [policy for policy in functions if own["policies"][policy.name]["missing"]]
        for policy in partial:
            # Nothing says whether it is the same as last time, so its runs get new names.
            own["policies"][policy.name]["source"] += f"\n# {secrets.token_hex(8)}"
        return cls(own, partial)

    @property
    def shares_functions(self) -> bool:
        """Whether runs share a function, which may keep state between calls."""
        return bool(self._given)

    def make(self, name: str) -> Policy:
        """Return a policy for one run: made anew from its source, so that no state passes between runs."""
        given = self._given.get(name)
        if given and given.methods and given.function:
            return resolve(deepcopy(given.function))
        return given or restored(name, self._own[name])

    def note(self, text: str) -> None:
        """Show a line at once."""
        print(f"fauxmaster: {text}", file=sys.stderr, flush=True)
