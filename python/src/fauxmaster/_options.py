"""Options in the form of the command line, which checks them."""

from __future__ import annotations

from collections.abc import Iterable

from ._traces import is_frame, saved

_ON_BY_DEFAULT = ("drain", "spread_services", "offered_load", "keep_constraints")
"""The options that may be on although nobody names them. `False` leaves any other out."""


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
        elif value is False and name in _ON_BY_DEFAULT:
            arguments.append(f"{flag}=false")
        elif name in ("band_ratio", "cluster", "speeds", "usage") and isinstance(value, list):
            arguments += [f"{flag}={item}" for item in value]
        elif value is not None and value is not False:
            arguments.append(f"{flag}={value}")
    return arguments
