"""The verification of an output folder, as `experiments verify` does it."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from . import _native
from ._display import Text
from ._folders import by_name, restored
from ._policy import PolicyLike
from ._progress import Bar
from ._reads import announce_native_read


@dataclass(frozen=True)
class Verification:
    """The result of repeating a study's runs and comparing its files."""

    files: dict[str, str]
    """The outcome for each file: `same`, or how it differs."""
    is_same: bool = field(repr=False)
    """Whether all data is the same, byte for byte. Figures may be drawn differently."""

    def __bool__(self) -> bool:
        """Return whether all files are the same."""
        return self.is_same

    def __str__(self) -> str:
        """Return a line for each file."""
        return "\n".join(f"{name:<26} {found}" for name, found in self.files.items())

    def _repr_html_(self) -> str:
        return Text(self)._repr_html_()


def verify(
    folder: str | os.PathLike[str],
    policies: Sequence[PolicyLike] = (),
    *,
    threads: int | None = None,
    sample: int | None = None,
) -> Verification:
    """Run a study or a benchmark again from its folder, and compare the data byte for byte.

    `sample` is the number of runs to repeat; by default, all runs are repeated. In the folder of any other
    report, the files are only compared with the hashes in its manifest.

    This runs the Python code in the folder, so verify only folders that you trust. Policies and metric
    functions in `policies` replace the stored ones of the same name. You need `policies` only if a function
    uses a value that cannot be saved as source code, such as a trained model.

    Input files that the folder does not store are read from their original paths. If the folder stores files
    that its code reads, the process works in a temporary directory until this function returns.
    """
    absolute = Path(folder).absolute()
    announce_native_read()
    if (absolute / "plan.json").is_file():
        with restored(folder, by_name(policies), "verify") as host, Bar("runs") as bar:
            answer = _native.study_verify(str(absolute), sample, threads, host, bar.show)
    elif sample is None:
        answer = _native.check_stored_report(str(absolute))
    else:
        raise ValueError("sample needs the folder of a study")

    checks = json.loads(answer)
    return Verification(
        files={check["name"]: check["outcome"] for check in checks},
        is_same=all(check["passes"] for check in checks),
    )
