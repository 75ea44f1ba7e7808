"""A replay against a live cell."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from . import _native
from ._display import Text
from ._host import Host
from ._options import written
from ._policy import Policy, PolicyLike
from ._progress import Bar
from ._reads import announce_native_read
from ._study import _plain
from ._traces import Cluster, Columns, named


@dataclass(frozen=True)
class Fidelity:
    """A comparison of simulated results with measurements from a live cell."""

    folder: Path
    """The folder with the prediction, the tables and the scatter plot."""
    results: dict[str, Any] = field(repr=False)
    """The numbers, with the keys of `experiments fidelity --json`."""
    _text: str = field(repr=False, compare=False)

    def summary(self) -> str:
        """Return the table to print."""
        return Text(self._text)

    def _repr_html_(self) -> str:
        return Text(self.summary())._repr_html_()


def fidelity(
    trace: Any,
    policies: Sequence[PolicyLike] = (),
    *,
    out: str | os.PathLike[str] = "out/fidelity",
    cluster: Cluster = None,
    columns: Columns = None,
    **options: str | float | bool | list[str],
) -> Fidelity:
    """Simulate a trace, run it on a live cell, and compare the results, as `experiments fidelity` does.

    A custom policy is connected to the cell as by `serve`, so its trace must not contain gangs. The cell's
    programs must be on the `PATH`. Other keywords are options of `experiments fidelity`, with `_` for `-`,
    such as `speed_up`, `from_`, `for_`, `queue`, `runs` and `cell`.
    """
    if not hasattr(_native, "fidelity"):
        raise NotImplementedError("a live cell runs on Linux alone")
    functions: dict[str, Policy] = {}
    given = _plain({"policies": policies, **options}, functions)
    given |= {name: ",".join(map(str, it)) or None for name, it in given.items() if isinstance(it, list)}
    arguments = written(trace=named(trace, cluster=cluster, columns=columns), out=os.fspath(out), **given)
    host = Host.of(list(functions.values()))
    announce_native_read()
    with Bar("runs") as bar:
        results, text = _native.fidelity(arguments, host, bar.show)
    return Fidelity(Path(out), json.loads(results), text)
