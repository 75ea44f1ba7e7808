"""Comparisons of policies, with the report of `experiments compare`."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from . import _hooks, _native
from ._cell import Cell, as_cell
from ._display import Svg, Text
from ._folders import by_name, restored
from ._host import describe, store
from ._options import named_in_python, written
from ._passed_on import additions_hidden
from ._policy import Policy, PolicyLike, resolve
from ._progress import Bar
from ._reads import Reads
from ._warnings import note, warn

_MANY_TASKS = 10_000
"""With fewer, a comparison takes no time anyway."""


@dataclass(frozen=True, repr=False)
class Comparison:
    """A finished comparison."""

    folder: Path
    """The folder of the report. `index.html` there is the page."""
    results: dict[str, Any] = field(compare=False)
    """All numbers, as in `results.json`."""
    _text: str = field(compare=False)

    def summary(self) -> str:
        """Return the results as tables and sentences to print."""
        return Text(self._text)

    def figure(self, name: str = "machines-limits") -> str:
        """Return a figure of the report as SVG.

        The figures are `machines`, `utilisation` and `free`, each for the table `limits` or `reclaimed`.
        """
        return Svg.read(self.folder, name)

    def _repr_html_(self) -> str:
        """Show the machines needed, and the results, below the cell of a notebook."""
        return self.figure() + Text(self._text)._repr_html_()

    def __repr__(self) -> str:
        return f"<fauxmaster.Comparison in {self.folder}>"


@dataclass(frozen=True)
class Verification:
    """The result of repeating a report's runs and comparing its files."""

    files: dict[str, str]
    """The outcome for each file: `same`, or how it differs."""
    _failed: frozenset[str] | None = field(default=None, kw_only=True, repr=False, compare=False)

    @property
    def is_same(self) -> bool:
        """Whether all data is the same, byte for byte. Figures may be drawn differently."""
        if self._failed is not None:
            return self._failed.isdisjoint(self.files)
        # A caller's own `Verification(files)` has only the words, as releases wrote them.
        return all(
            found.startswith(("same", "drawn differently", "unchanged")) for found in self.files.values()
        )

    def __bool__(self) -> bool:
        """Return whether all files are the same."""
        return self.is_same

    def __str__(self) -> str:
        """Return a line for each file."""
        return "\n".join(f"{name:<26} {found}" for name, found in self.files.items())

    def _repr_html_(self) -> str:
        return Text(self)._repr_html_()


@additions_hidden()
def compare(
    cell: Cell | str,
    policies: PolicyLike | Sequence[PolicyLike],
    *,
    out: str | os.PathLike[str],
    trials: int = 11,
    seed: int = 1,
    usage_ratio: float | tuple[float, float] = (0.27, 0.79),
    sweep: bool = False,
    threads: int | None = None,
) -> Comparison:
    """Compare policies by the number of machines that the cell's tasks need, and write a report.

    The folder `out` gets the report of `experiments compare`: a page with figures, tables, lower bounds and
    confidence intervals over paired trials, and a manifest from which `verify` repeats the comparison.
    `sweep` adds four more usage ratios, up to 1.

    A custom policy appears under its function's name. It first packs the cell twice, and a warning and the
    report tell you if the results differ. The manifest stores the policy's source, the functions, constants
    and imports that the policy uses, and the versions of Python and the packages.
    """
    cell = as_cell(cell)
    all_policies = [policies] if isinstance(policies, str | _hooks.Policy) or callable(policies) else policies
    wanted = [resolve(policy) for policy in all_policies]
    functions = [policy for policy in wanted if policy.function]
    options = written(
        trace=cell.source,
        policies=",".join(policy.name for policy in wanted),
        trials=trials,
        seed=seed,
        usage_ratio=usage_ratio,
        sweep=sweep,
        threads=_threads(threads, functions),
        out=os.fspath(out),
    )
    with named_in_python(arguments=options), Bar("trials and packings") as bar:
        own = json.dumps(_own_policies(cell, functions)) if functions else None
        compared = _native.compare(cell._native, wanted, options, own, bar.show)
    return Comparison(Path(out), json.loads(compared["results"]), compared["summary"])


@additions_hidden()
def verify(
    folder: str | os.PathLike[str],
    policies: Sequence[PolicyLike] = (),
    *,
    threads: int | None = None,
    sample: int | None = None,
) -> Verification:
    """Run a comparison or a study again from its manifest, and compare the data byte for byte.

    `sample` is the number of a study's runs to repeat; by default, all runs are repeated.

    This runs the Python code in the folder, so verify only folders that you trust. Policies and metric
    functions in `policies` replace the stored ones of the same name. You need `policies` only if a function
    uses a value that cannot be saved as source code, such as a trained model.

    Input files that the folder does not store are read from their original paths. If the folder stores files
    that its code reads, the process works in a temporary directory until this function returns.
    """
    absolute = Path(folder).absolute()
    is_study = (absolute / "plan.json").is_file()
    if sample is not None and not is_study:
        raise ValueError("sample needs the folder of a study")

    with restored(folder, by_name(policies), "verify") as host, named_in_python(absolute):
        if is_study:
            with Bar("runs") as bar:
                found = _native.study_verify(str(absolute), sample, threads, host, bar.show)
            return _verification(json.loads(found))

        functions = [host.policy(name, {}, Reads(), []) for name in host.policy_keys]
        threads = _threads(threads, functions)
        with Bar("trials and packings") as bar:
            return _verification(_native.verify(os.fspath(folder), functions, threads, bar.show, note))


def _verification(checks: Sequence[dict[str, Any]]) -> Verification:
    """Wrap what the native part says about each file or run."""
    return Verification(
        {check["name"]: check["outcome"] for check in checks},
        _failed=frozenset(check["name"] for check in checks if not check["passes"]),
    )


def _threads(threads: int | None, functions: Sequence[Policy]) -> int | None:
    """Return the number of threads: one for functions that may keep state between calls."""
    return threads if threads is not None or all(policy.by_class for policy in functions) else 1


def _own_policies(cell: Cell, functions: Sequence[Policy]) -> dict[str, Any]:
    """Describe functions for the manifest."""
    own = describe(functions, store(functions, {}, "the manifest lacks it: call verify(..., [{name}])"))
    for policy in functions:
        first, second = _pack(cell, policy), _pack(cell, policy)
        is_repeatable = first == second
        if is_repeatable and _could_be_by_class(cell, policy, first):
            text = f"{policy.name} scores alike by class: with @fauxmaster.by_class this is many times faster"
            warn(text)
        if not is_repeatable:
            text = f"{policy.name} gave different answers when the same cell was packed again"
            warn(text)
        own["policies"][policy.name]["is_repeatable"] = is_repeatable
    return own


def _pack(cell: Cell, policy: Policy) -> str:
    """Pack a cell, and return the hash of what went where."""
    packed = _native.pack(cell._native, policy, [], None)
    placed: str = json.loads(packed["report"])["assignment_hash"]
    return placed


def _could_be_by_class(cell: Cell, policy: Policy, placed: str) -> bool:
    """Return whether a score that is asked for each task packs the cell in the same way by class."""
    if policy.by_class or policy.batch or cell.tasks.num_rows < _MANY_TASKS:
        return False
    try:
        return _pack(cell, replace(policy, by_class=True, checks_class=False)) == placed
    except Exception:
        # The function needs what only a task has.
        return False
