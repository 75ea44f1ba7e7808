"""Warnings and errors that name a line of the user's code."""

from __future__ import annotations

import sys
import traceback
import warnings
from types import TracebackType

from ._places import is_library_file, shortened

program_name = "fauxmaster"
"""The beginning of each note."""


class PolicyNameError(ValueError):
    """The name of a policy leads to no policy. The message says all, so no line of code is shown with it."""


def warn(text: str) -> None:
    """Raise a warning at the line from which the user has called this package."""
    frames = (frame for frame, _ in traceback.walk_stack(sys._getframe()))
    levels = (level for level, frame in enumerate(frames, 1) if not is_library_file(frame.f_code.co_filename))
    warnings.warn(text, stacklevel=next(levels, 1))


def note(text: str) -> None:
    """Show a line at once."""
    print(f"{program_name}: {text}", file=sys.stderr, flush=True)


def described(error: BaseException, trace: TracebackType | None) -> str:
    """Return an exception as one line, with the last line of the user's code that led to it."""
    if isinstance(error, PolicyNameError):
        return str(error)
    parts = [f"{type(error).__name__}: {error}"]
    own_frames = [frame for frame in traceback.extract_tb(trace) if not is_library_file(frame.filename)]
    for frame in own_frames[-1:]:
        code = f": {frame.line}" if frame.line else ""
        parts.append(f'(File "{shortened(frame.filename)}", line {frame.lineno}, in {frame.name}{code})')
    return " ".join([*parts, *getattr(error, "__notes__", [])])
