"""The benchmark of placement quality, as `experiments benchmark` runs it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import pyarrow as pa

from . import _native
from ._host import Host
from ._options import written
from ._policy import Policy, PolicyLike
from ._progress import Bar
from ._reads import announce_native_read
from ._study import Study, _of, _plain
from ._why import Case, Explanation

RIVALS = ("least-loss", "shape-fit-2", "borg-hybrid", "kube-1.34", "kube-1.34-most-allocated", "random-fit")


@dataclass(frozen=True, repr=False)
class Scorecard:
    """The result of a benchmark. Distances are shares: 0.02 is 2 % more machines.

    `worst`, `mean` and `over_bound` refer to capacity at the first tolerance.
    """

    policy: str
    """Name of the policy that `worst`, `mean` and `over_bound` describe."""
    study: Study
    """The runs, with their folder and their failures."""

    def summary(self) -> str:
        """Return the tables, the cases that are lost and those that were skipped, to print."""
        return self.study.summary()

    def why(self, case: Case = None, **options: Any) -> Explanation:
        """Show why the policy loses a case, by default its worst. The arguments are those of `why`."""
        return self.study.why(case, **{"policy": self.policy, **options})

    @cached_property
    def runs(self) -> pa.Table:
        """`scorecard.csv`: `case`, `policy`, `seed`, `machines`, `bound`, and the costs of tight packing."""
        return self.study._table("scorecard.csv")

    @cached_property
    def cases(self) -> pa.Table:
        """`cases.csv`: each policy's mean in each case, and its distance from the best and its best rival."""
        return self.study._table("cases.csv")

    @cached_property
    def policies(self) -> pa.Table:
        """`summary.csv`: the overall results of each policy."""
        return self.study._table("summary.csv")

    @cached_property
    def safety(self) -> pa.Table:
        """`safety.csv`: `case`, `policy`, `seed`, and each measure of harm."""
        return self.study._table("safety.csv")

    @cached_property
    def safe_capacity(self) -> pa.Table:
        """`safe-capacity.csv`: the `machines` and the `factor` of each case, policy and seed."""
        return self.study._table("safe-capacity.csv")

    @cached_property
    def priorities(self) -> pa.Table:
        """`priorities.csv`: the delay and lost work of each band in each run."""
        return self.study._table("priorities.csv")

    @property
    def worst(self) -> float:
        """The policy's largest distance from the best placement policy in any case."""
        return self._headline("worst")

    @property
    def mean(self) -> float:
        """The policy's distance from the best placement policy, averaged over the cases."""
        return self._headline("mean")

    @property
    def over_bound(self) -> float:
        """The mean distance from the lower bound, which does not depend on the rivals."""
        return self._headline("over_bound")

    def _headline(self, column: str) -> float:
        for name, why in self.study.failures.items():
            raise ValueError(f"{name} has failed: {why}")
        for row in self.policies.to_pylist():
            if row["policy"] == self.policy and row["question"] == "capacity":
                if row[column] is None:
                    raise ValueError(f"there is no {column}, because the median of a case is censored")
                return float(row[column])
        raise ValueError(f"{self.policy} took part in no case about capacity other than a control")

    def _repr_html_(self) -> str:
        """Show the tables and figures below the cell of a notebook."""
        return self.study._repr_html_()

    def __repr__(self) -> str:
        return f"<fauxmaster.Scorecard of {self.policy} in {self.study.folder}>"


def benchmark(
    policy: PolicyLike = "shape-fit-2",
    *,
    against: Sequence[PolicyLike] = RIVALS,
    out: str | os.PathLike[str] = "out/benchmark",
    cases: Sequence[str] = (),
    quick: bool = False,
    scores_only: bool = False,
    threads: int | None = None,
    sbatch: Sequence[str] = (),
    **options: Any,
) -> Scorecard:
    """Measure how many machines a policy needs compared with other policies, on a suite of workloads.

    >>> fm.benchmark(mine, quick=True).worst  # doctest: +SKIP

    The benchmark also measures the harm of tight packing, and how well a policy serves priorities.
    A built-in rival may have options, as in `"best-fit --migrate 30s"`.
    The benchmark is a `study` in `out`, so a second call repeats only the runs of a changed function.
    The other parameters are the options of `experiments benchmark`, such as `seeds` and `with_inputs`.
    Each lost case gets a page that explains it; `no_why=True` saves that time, as in a parameter search.
    """
    for name, value in [("against", against), ("cases", cases), ("sbatch", sbatch)]:
        if isinstance(value, str):
            raise TypeError(f"{name} is a list, such as [{value!r}]")
    functions: dict[str, Policy] = {}
    names = list(dict.fromkeys(_plain([policy, *against], functions)))
    host = Host.of(list(functions.values()), with_inputs=bool(options.get("with_inputs")))
    given = written(
        out=os.fspath(out),
        policies=",".join(names),
        cases=",".join(cases) or None,
        quick=quick,
        scores_only=scores_only,
        threads=threads,
        **options,
    )
    announce_native_read()
    with Bar("runs") as bar:
        return Scorecard(
            names[0], _of(out, _native.study_benchmark([*given, "--", *sbatch], host, bar.show), host)
        )
