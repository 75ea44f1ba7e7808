"""Options in the form of the command line, which checks them."""

from __future__ import annotations

import keyword
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from . import _native
from ._traces import is_frame, saved

_OPTION = r"(?<![\w\\/-])--(?P<name>[a-z][a-z0-9]*(?:-[a-z0-9]+)*)(?: <[^>]*>)?"
"""An option with the placeholder of its value. A backslash before it marks a word of a file's name."""

_DASHED_WORDS = re.compile(r"(?:\b\w+ ?)?--[\w-]+(?:[ .]\w+)?")
"""What looks like an option in the user's text, with the word on each side: `week --at work`."""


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
        elif name in ("band_ratio", "cluster", "speeds", "usage") and isinstance(value, list):
            arguments += [f"{flag}={item}" for item in value]
        elif value is not None and value is not False:
            arguments.append(f"{flag}={value}")
    return arguments


@contextmanager
def named_in_python(*texts: object, arguments: Iterable[str] = ()) -> Iterator[None]:
    """Name options in errors as Python does: `--usage-ratio <R>` becomes `usage_ratio`.

    What the user wrote stays as it is, even if it looks like an option. That is the `texts`, such as paths,
    and the values in `arguments`, which `written` has made.
    """
    # The native code that follows reads files without Python's knowledge.
    sys.audit("fauxmaster.read")
    try:
        yield
    except _native.OptionError as error:
        values = [argument.partition("=")[2] for argument in arguments]
        raise ValueError(_with_keywords(str(error), [*map(str, texts), *values])) from None


def _with_keywords(message: str, users_texts: Iterable[str]) -> str:
    """Replace the options in a message by their keywords, except where the message quotes the user."""
    # A message may quote only a part of a text, such as the path in `jobs:PATH`.
    quotes = {words for text in users_texts for words in _DASHED_WORDS.findall(text)}
    kept = [re.escape(quote) for quote in sorted(quotes, key=len, reverse=True)]
    pattern = "|".join([*kept, _OPTION])
    return re.sub(pattern, lambda found: _keyword(found["name"]) if found["name"] else found[0], message)


def _keyword(option: str) -> str:
    """Return the keyword argument for the name of an option: `from_` for `from`."""
    name = option.replace("-", "_")
    return f"{name}_" if keyword.iskeyword(name) else name
