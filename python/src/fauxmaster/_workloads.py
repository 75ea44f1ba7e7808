"""Functions that make the workload of a study from a seed."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from ._traces import frame_folder, is_frame, named

_SEED_COUNT = 5
"""The number of seeds of a study that names none."""

_SEED_COUNT_MAX = 1_000_000
"""A study has no more runs than this."""


def with_workloads(fields: Mapping[str, Any], is_quick: bool) -> Mapping[str, Any]:
    """Replace each function under the key `trace` with a name in which `${seed}` selects its table."""
    fields = {**fields, **_listed_seeds(fields)}
    quick = fields.get("quick")
    seeds = fields.get("seeds")
    if isinstance(quick, Mapping):
        fields["quick"] = quick = {**quick, **_listed_seeds(quick)}
        if is_quick and quick.get("seeds") is not None:
            seeds = quick["seeds"]

    def replaced(value: Any, key: Any) -> Any:
        if isinstance(value, Mapping):
            return {name: replaced(part, name) for name, part in value.items()}
        if isinstance(value, list | tuple):
            return [replaced(item, key) for item in value]
        return _name_of(value, _numbers(seeds)) if key == "trace" and callable(value) else value

    return {name: replaced(value, name) for name, value in fields.items()}


def _listed_seeds(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the field `seeds` as a list if it is an iterator, which could be read only once."""
    seeds = fields.get("seeds")
    return {"seeds": list(seeds)} if isinstance(seeds, Iterable) and iter(seeds) is seeds else {}


def _numbers(seeds: Any) -> list[int]:
    if isinstance(seeds, Iterable) and not isinstance(seeds, str):
        numbers = [int(seed) for seed in seeds]
    elif seeds is None or (hasattr(seeds, "__index__") and seeds <= _SEED_COUNT_MAX):
        numbers = list(range(1, 1 + (_SEED_COUNT if seeds is None else seeds)))
    else:
        numbers = []
    if not numbers:
        raise ValueError(f"seeds: expected 1 to {_SEED_COUNT_MAX} seeds, as a number or a list")
    return numbers


def _tables_in(name: str) -> list[str]:
    """Return the paths of the saved data frames in the name of a trace."""
    folder = frame_folder()
    return re.findall(re.escape(os.path.join(folder, "table-")) + r"\w+\.parquet", name) if folder else []


def _name_of(make: Callable[[int], Any], seeds: list[int]) -> str:
    """Save the tables of all seeds, and return the trace name that selects among them."""
    function = re.sub(r"\W", "", getattr(make, "__name__", ""), flags=re.ASCII) or "workload"
    first_name, first_tables = "", list[str]()
    for seed in seeds:
        made = make(seed)
        name = named(made) if isinstance(made, str) or is_frame(made) else ""
        tables = _tables_in(name)
        if not tables:
            raise TypeError(
                f"trace: {function}({seed}) has to return a job table, or what fauxmaster.jobs makes of one, "
                f"and not {made!r}; in the name of any other trace, write ${{seed}}"
            )

        # The hash of the first seed's table keeps two functions apart, and stays when seeds are added.
        first_tables = first_tables or tables
        for table, first in zip(tables, first_tables, strict=False):
            template = f"{first.removesuffix('.parquet')}-{function}-${{seed}}.parquet"
            shutil.copyfile(table, Path(template.replace("${seed}", str(seed))))
            name = name.replace(table, template, 1)
        first_name = first_name or name
        if name != first_name:
            raise ValueError(
                f"trace: {function} gives the seeds {seeds[0]} and {seed} different options; "
                "only the tables may differ"
            )
    return first_name
