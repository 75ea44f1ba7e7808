"""Options in the form of the command line, which checks them."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from . import _native
from ._traces import is_frame, saved


def written(**options: object) -> list[str]:
    """Write options as arguments: `usage_ratio=(0.27, 0.79)` as `--usage-ratio=cpu=0.27,ram=0.79`."""
    arguments = []
    for name, value in options.items():
        flag = "--" + name.rstrip("_").replace("_", "-")
        if is_frame(value):
            value = saved(value, "a table")
        if name == "usage_ratio" and not isinstance(value, str | None):
            cpu, ram = value if isinstance(value, Iterable) else (value, value)
            value = f"cpu={cpu},ram={ram}"
        if value is True:
            arguments.append(flag)
        elif name in ("band_ratio", "cluster", "speeds") and isinstance(value, list):
            arguments += [f"{flag}={item}" for item in value]
        elif value is not None and value is not False:
            arguments.append(f"{flag}={value}")
    return arguments


@contextmanager
def named_in_python() -> Iterator[None]:
    """Name options in errors as Python does: `--usage-ratio <R>` becomes `usage_ratio`."""
    # The native code that follows reads files without Python's knowledge.
    sys.audit("fauxmaster.read")
    try:
        yield
    except _native.OptionError as error:
        option = r"--([a-z]+(?:-[a-z]+)*)(?: <[^>]*>)?"
        text = re.sub(option, lambda found: found[1].replace("-", "_"), str(error))
        raise ValueError(text) from None
