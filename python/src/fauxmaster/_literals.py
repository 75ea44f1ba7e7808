"""Simple values as source code."""

from __future__ import annotations

import ast
from pathlib import Path
from typing import Any

import numpy as np

_ARRAY_SIZE_MAX = 100_000
"""Larger arrays would make a manifest that nobody can open."""


def literal(value: Any) -> str | None:
    """Return a value as an expression, which may need `numpy` and `pathlib`, or `None` if there is none."""
    try:
        return _expression(value)
    except (RecursionError, SyntaxError, TypeError, ValueError):
        return None


def _expression(value: Any) -> str:
    if type(value) is float and not np.isfinite(value):
        return f'float("{value}")'
    if type(value) in (bool, int, float, str):
        return repr(value)
    if isinstance(value, np.ndarray) and value.dtype.kind in "biufU" and value.size <= _ARRAY_SIZE_MAX:
        return f"numpy.array({_expression(value.tolist())}, dtype={value.dtype.str!r})"
    if isinstance(value, np.number | np.bool_):
        return f"{_expression(np.asarray(value))}[()]"
    if isinstance(value, Path):
        return f"pathlib.Path({str(value)!r})"
    if type(value) is list:
        return f"[{', '.join(map(_expression, value))}]"
    if type(value) is tuple:
        return f"({', '.join(map(_expression, value))}{',' if len(value) == 1 else ''})"
    if type(value) is dict:
        return (
            "{" + ", ".join(f"{_expression(key)}: {_expression(part)}" for key, part in value.items()) + "}"
        )
    if type(value) is set and value:
        # The order of a set differs from process to process, which would change the cache key.
        return "{" + ", ".join(sorted(map(_expression, value))) + "}"
    if ast.literal_eval(repr(value)) != value:
        raise ValueError("the value is no literal")
    return repr(value)
