"""Studies: a command for every combination of factors and seeds, as `experiments run` does them."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import csv

from . import _native
from ._cell import Cell
from ._display import Svg, Text
from ._folders import by_name
from ._hooks import is_class_policy
from ._host import Host
from ._metric_functions import MetricFunction, name_of_metric
from ._options import written
from ._policy import Policy, PolicyLike, resolve
from ._progress import Bar
from ._reads import announce_native_read
from ._traces import is_frame, jobs, named_as_in_a_study, saved
from ._warnings import warn
from ._why import Case, Explanation, explain
from ._workloads import with_workloads


@dataclass(frozen=True, repr=False)
class Study:
    """A study, finished or in progress."""

    folder: Path
    """The output folder, with the report page `index.html`."""
    run_count: int
    """Total number of runs."""
    reused_count: int
    """Number of runs whose stored results were reused."""
    pending_count: int
    """Number of unfinished runs, after `dry_run`, `detach` or `print_commands`."""
    failures: dict[str, str]
    """The reason for each run that has failed."""
    commands: list[str]
    """With `print_commands`, a shell command for each bundle of runs."""
    _is_written: bool
    _text: str
    _unstored: Mapping[str, Any] = field(default_factory=dict, compare=False)

    def summary(self) -> str:
        """Return the tables, and the study's progress as text."""
        return Text(self._text)

    @cached_property
    def results(self) -> pa.Table:
        """`results.csv`: a column for each factor, then `seed`, `metric` and `value`."""
        return self._table("results.csv")

    @cached_property
    def means(self) -> pa.Table:
        """`summary.csv`: the `mean` over seeds, with `low` and `high` of its 95 % confidence interval."""
        return self._table("summary.csv")

    @cached_property
    def differences(self) -> pa.Table:
        """`differences.csv`: the mean paired differences from the baseline, with confidence intervals.

        It also has `ratio`, `seeds_lower`, `seeds_higher` and `significant`.
        """
        table = self._table("differences.csv")
        # A stored study may lack these columns, and have a factor named `ratio`.
        if "significant" not in table.column_names:
            return table
        position = table.column_names.index("ratio")
        return table.set_column(position, "ratio", table["ratio"].cast(pa.float64()))

    def figure(self, name: str) -> str:
        """Return a figure as SVG. A default figure is named after its metric. The folder also has PDFs."""
        return Svg.read(self._path(""), name)

    def why(self, case: Case = None, **options: Any) -> Explanation:
        """Show why a policy loses a case. The arguments are those of `fauxmaster.why`."""
        given = {**self._unstored, **by_name(options.pop("policies", ()))}
        return explain(self._path(""), case, given, options, is_own_folder=True)

    def __getstate__(self) -> dict[str, Any]:
        # The functions that the folder cannot store may not be picklable either.
        return vars(self) | {"_unstored": {}}

    def _path(self, name: str) -> Path:
        if not self._is_written:
            raise ValueError("the study has no results yet: run it, or call fauxmaster.gather(folder)")
        return self.folder / name

    def _table(self, name: str) -> pa.Table:
        types = dict.fromkeys(["value", "mean", "low", "high"], pa.float64())
        return csv.read_csv(
            self._path(name),
            parse_options=csv.ParseOptions(newlines_in_values=True),
            convert_options=csv.ConvertOptions(column_types=types),
        )

    def _repr_html_(self) -> str:
        """Show the tables and figures below the cell of a notebook."""
        outputs = json.loads(self._path("manifest.json").read_bytes())["outputs"] if self._is_written else []
        names = [output["name"].removesuffix(".svg") for output in outputs if output["name"].endswith(".svg")]
        return Text(self._text)._repr_html_() + "".join(
            Svg.read(self.folder, name)._image() for name in names
        )

    def __repr__(self) -> str:
        return f"<fauxmaster.Study in {self.folder}: {self.run_count:,} runs, {len(self.failures):,} failed>"


def study(
    file: str | os.PathLike[str] | Mapping[str, Any] | None = None,
    /,
    *,
    out: str | os.PathLike[str],
    policies: Sequence[PolicyLike] = (),
    quick: bool = False,
    with_inputs: bool = False,
    dry_run: bool = False,
    threads: int | None = None,
    on: str | None = None,
    sbatch: Sequence[str] = (),
    bundle: int | None = None,
    retries: int | None = None,
    detach: bool = False,
    print_commands: bool = False,
    **fields: Any,
) -> Study:
    """Run a study, and write its results, figures, tables, page and manifest to `out`.

    The study is the path of a file, or that file's fields as a dictionary or as keywords:

    >>> fm.study(run="pack", vary={"policy": ["best-fit", mine]}, out="out/mine")  # doctest: +SKIP

    You can use a custom policy wherever a policy name is allowed. If a study file names custom policies,
    pass them in `policies`. A run that raises an exception is reported immediately and listed in `failures`,
    and the other runs continue.

    A factor such as `"policy.slack": [0, 3600]` varies a parameter of the custom policies. `metrics` may
    contain functions that take a `Replay` and return a number or a dictionary of numbers. If a study file
    names such functions, pass them in `metrics`. An option that names a table also accepts a data frame.
    The option `trace` also accepts a function that takes a seed, and returns the job table for that seed.

    A stored run is reused only if its code, the modules that this code imports and the files that it has read
    are unchanged. The folder keeps the code, and only the checksums of input files and data frames, unless
    `with_inputs` stores them. Otherwise, a private copy of each data frame stays in your cache folder.
    The `study.yaml` in an output folder finds what that folder stores, so you can edit and run it.

    Each run has its own copies of your global variables, so return results from a metric function.

    The other parameters are options of `experiments run`. `sbatch` is a list of options for Slurm
    or for a cell.
    """
    functions: dict[str, Policy] = {}
    _plain(policies, functions)
    path = None if file is None or isinstance(file, Mapping) else os.fspath(file)
    metrics: dict[str, MetricFunction] = {}
    if path is not None and fields.get("metrics") and all(map(callable, fields["metrics"])):
        _with_metric_names(fields.pop("metrics"), metrics, is_metric=True)
    if path is not None and fields:
        raise TypeError(f"{', '.join(fields)}: a study in a file has its fields there")
    if isinstance(sbatch, str):
        raise TypeError('sbatch is a list, such as ["--partition=short", "--time=30"]')
    given = {**(file if isinstance(file, Mapping) else {}), **fields}
    plain = _plain(_with_metric_names(with_workloads(given, quick), metrics), functions)
    text = named_as_in_a_study(json.dumps(plain, indent=2, ensure_ascii=False)) + "\n"
    host = Host.of(list(functions.values()), metrics, with_inputs)
    options = written(
        out=os.fspath(out),
        quick=quick,
        with_inputs=with_inputs,
        dry_run=dry_run,
        threads=threads,
        on=on,
        bundle=bundle,
        retries=retries,
        detach=detach,
        print_commands=print_commands,
    )
    announce_native_read()
    with Bar("runs") as bar, host.cleanup:
        return _of(out, _native.study_run(path, text, [*options, "--", *sbatch], host, bar.show), host)


def gather(folder: str | os.PathLike[str], *, wait: bool = True) -> Study:
    """Write the results of a study that ran on Slurm or another engine, as `experiments gather` does."""
    announce_native_read()
    with Bar("runs") as bar:
        return _of(folder, _native.study_gather(os.fspath(folder), wait, Host(), bar.show))


def _of(folder: str | os.PathLike[str], answer: str, host: Host | None = None) -> Study:
    status = json.loads(answer)
    for warning in status["warnings"]:
        warn(warning)
    if host:
        host.warn_of_changed_globals()
    return Study(
        folder=Path(folder),
        run_count=status["run_count"],
        reused_count=status["reused_count"],
        pending_count=status["pending_count"],
        failures=dict(status["failures"]),
        commands=status["commands"],
        _is_written=status["is_written"],
        _text=status["text"],
        _unstored=host.given if host else {},
    )


def _with_metric_names(value: Any, metrics: dict[str, MetricFunction], is_metric: bool = False) -> Any:
    """Replace the functions under `metrics` and `metric` by their names, and add them to `metrics`."""
    if isinstance(value, Mapping):
        return {
            key: _with_metric_names(part, metrics, is_metric or key in ("metric", "metrics"))
            for key, part in value.items()
        }
    if isinstance(value, list | tuple):
        return [_with_metric_names(item, metrics, is_metric) for item in value]
    if not (is_metric and callable(value)):
        return value
    name = name_of_metric(value)
    if metrics.setdefault(name, value) is not value:
        raise ValueError(f"two metric functions are named {name}: give each its own __name__")
    return name


def _plain(value: Any, functions: dict[str, Policy], key: str = "") -> Any:
    """Return a value as JSON has it. A function becomes its name, and is added to `functions`."""
    if isinstance(value, np.generic):
        value = value.item()
    is_infinite = isinstance(value, float) and not np.isfinite(value)
    if key.startswith("policy.") and (callable(value) or is_frame(value) or is_infinite):
        raise TypeError(f"{key}: a parameter is a finite number, a string, a truth value or a list of these")
    if is_frame(value):
        return jobs(value) if key == "trace" else saved(value, "a table")
    if isinstance(value, Cell):
        return value.source
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, Mapping):
        return {str(name): _plain(part, functions, str(name)) for name, part in value.items()}
    if callable(value) or is_class_policy(value):
        policy = resolve(value)
        if policy.name in dict(_native.policies()) or policy.name == "recorded":
            raise ValueError(f"{policy.place} has the name of a built-in policy: choose another one")
        if functions.setdefault(policy.name, policy).function is not value:
            raise ValueError(f"two functions are named {policy.name}: give each its own __name__")
        return policy.name
    if isinstance(value, set | frozenset):
        raise TypeError(f"{key} is a set, which has no order: write a list")
    if isinstance(value, Iterable) and not isinstance(value, str):
        return [_plain(item, functions, key) for item in value]
    return value
