"""Why a policy loses a case, as `experiments why` says it."""

from __future__ import annotations

import html
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import pyarrow as pa

from . import _native
from ._display import Text
from ._folders import by_name, description_of, restored
from ._hooks import is_class_policy
from ._options import written
from ._policy import PolicyLike
from ._reads import announce_native_read

Case = str | Sequence[str] | Mapping[str, Any] | None

_INLINE_BYTES_MAX = 5_000_000
"""A notebook shows a larger page only as text, because the page would be saved with the notebook."""


@dataclass(frozen=True, repr=False)
class Explanation:
    """A policy next to the winner of a case, on the same machines."""

    page: Path
    """The page with the tables and the explorer."""
    results: dict[str, Any]
    """All findings, with the keys of `experiments why --json`."""

    def summary(self) -> str:
        """Return the findings as sentences and tables to print."""
        return Text(f"{self.results['text']}The page: {self.page}")

    @cached_property
    def shapes(self) -> pa.Table:
        """The `name` of each task shape, with its waiting under `loser` and `winner` in `results["unit"]`."""
        schema = pa.schema([("name", pa.string()), ("loser", pa.float64()), ("winner", pa.float64())])
        return pa.Table.from_pylist(self.results["shapes"], schema)

    def _repr_html_(self) -> str:
        if not self.page.is_file() or self.page.stat().st_size > _INLINE_BYTES_MAX:
            return Text(self.summary())._repr_html_()
        page = html.escape(self.page.read_text("utf-8").replace('<a href="../index.html">', "<a>"))
        return f'<iframe sandbox="allow-scripts" width="100%" height="1100" srcdoc="{page}"></iframe>'

    def __str__(self) -> str:
        return self.summary()

    def __repr__(self) -> str:
        return f"<fauxmaster.Explanation in {self.page}>"


def why(
    folder: str | os.PathLike[str], case: Case = None, *, policies: Sequence[PolicyLike] = (), **options: Any
) -> Explanation:
    """Show why a policy loses a case of the benchmark or the study in a folder.

    >>> print(fm.why("out/benchmark", "gpu").summary())  # doctest: +SKIP

    `case` is the name of a benchmark's case, or the levels of a study's other factors, such as
    `{"offered-load": 0.9}`. By default, it is the case that the policy loses most clearly.

    The other keywords are the options of `experiments why`: `policy`, `against`, `seed`, `metric`,
    `higher_is_better` and `factor`. Like `verify`, this runs the Python code in the folder. Pass in
    `policies` the functions that the folder could not store.
    """
    return explain(Path(folder), case, by_name(policies), options, is_own_folder=False)


def explain(
    folder: Path, case: Case, given: Mapping[str, Any], options: Mapping[str, Any], is_own_folder: bool
) -> Explanation:
    """Do what `why` does. A folder that this process has written needs no note that its code will run."""
    if not (folder / "plan.json").is_file():
        raise ValueError(f"`{folder}` is not the folder of a benchmark or a study")
    if isinstance(case, Mapping):
        case = [f"{factor}={_name_of(level)}" for factor, level in case.items()]
    parts = [case] if isinstance(case, str) else case or []
    names = {
        key: _name_of(options[key]) for key in ("policy", "against", "metric") if options.get(key) is not None
    }
    arguments = [*(f"--case={part}" for part in parts), *written(**{**options, **names})]

    # The page stays in the folder, so it has to be about the code of the stored runs.
    stored = description_of(folder).get("code", {}).get("details", {}).get("functions", [])
    for code in stored:
        if code["name"] in given and not code["missing"]:
            raise ValueError(
                f"the folder has the code of {code['name']}: to explain a new version, run it first"
            )

    absolute = str(folder.absolute())
    announce_native_read()
    with restored(folder, given, None if is_own_folder else "why") as host:
        results = json.loads(_native.study_why(absolute, arguments, host))
    return Explanation(folder / results["page"], results)


def _name_of(level: Any) -> str:
    """Return a level as a study names it."""
    if isinstance(level, bool | None):
        return "default" if level is None else json.dumps(level)
    if callable(level) or is_class_policy(level):
        return str(getattr(level, "__name__", type(level).__name__))
    return str(level)
