"""Metric functions: the user's functions from a replay to numbers."""

from __future__ import annotations

import inspect
import math
import re
from collections.abc import Callable
from numbers import Real
from typing import Any

import numpy as np
import pyarrow as pa

from ._hooks import place_of
from ._replay import Replay

MetricFunction = Callable[[Replay], Any]

_NAME = re.compile(r"[A-Za-z0-9_]{1,40}")
"""Names become parts of file names and of CSV files."""


def name_of_metric(function: Callable[..., Any]) -> str:
    """Check a metric function, and return its name."""
    name = getattr(function, "__name__", type(function).__name__)
    if not _NAME.fullmatch(name) or not name.isidentifier():
        advice = "define it with `def`, and use up to 40 ASCII letters, digits and _"
        raise ValueError(f"the metric {place_of(function, name)} needs a name: {advice}")
    try:
        inspect.signature(function).bind("replay")
    except TypeError:
        raise TypeError(f"the metric {place_of(function, name)} has to take one argument, a replay") from None
    return name


def measure(function: MetricFunction, name: str, replay: Replay) -> dict[str, float]:
    """Call a metric function, and return the values that are defined by the names of their metrics."""
    place = f"the metric {place_of(function, name)}"
    answer = function(replay)
    values = {name: answer}
    # This is a dictionary, or a Series of pandas.
    if hasattr(answer, "items"):
        for key, _ in answer.items():
            if not _NAME.fullmatch(str(key)):
                raise ValueError(
                    f"{place} returned the key {key!r}: use up to 40 ASCII letters, digits and _"
                )
        values = {f"{name}.{key}": value for key, value in answer.items()}

    numbers = {}
    for metric, value in values.items():
        value = value.as_py() if isinstance(value, pa.Scalar) else value
        if value is None or type(value).__name__ == "NAType":
            continue
        if not isinstance(value, Real | np.bool_):
            expected = "a number, None, or a dictionary of these"
            raise TypeError(
                f"{place} returned a value of the type {type(value).__name__}: {expected} is needed"
            )
        if math.isinf(value):
            raise ValueError(f"{place} returned {value}: return None where the metric is undefined")
        if not math.isnan(value):
            numbers[metric] = float(value)
    return numbers
