"""The commands `fauxmaster` and `experiments` that the package installs.

They are the Rust programs, run within this interpreter so that they can take `mine.py:balanced` as a policy.
The native part calls the functions below the two entry points.
"""

from __future__ import annotations

import io
import json
import os
import re
import signal
import sys
import warnings
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from importlib.util import source_from_cache
from pathlib import Path
from typing import Any

from . import _native, _policy_files, _warnings
from ._folders import description_of, restored
from ._host import Host
from ._policy import Policy, resolve
from ._warnings import PolicyNameError, note

_STUDY_COMMANDS = ("run", "benchmark", "why")


@dataclass
class _Program:
    """The state of the program that this process runs."""

    command: str = ""
    allowed: set[str] = field(default_factory=set)
    """The policies in files that the user has named. A name within a trace or a cell file runs no code."""
    unused: dict[str, Any] = field(default_factory=dict)
    """The policies that were loaded, and that no replay has taken yet."""
    shown_warnings: set[str] = field(default_factory=set)
    cleanup: ExitStack = field(default_factory=ExitStack)


_program = _Program()


def fauxmaster() -> int:
    """Run the program `fauxmaster`, and return its exit code."""
    return _main("fauxmaster")


def experiments() -> int:
    """Run the program `experiments`, and return its exit code."""
    return _main("experiments")


def _main(name: str) -> int:
    arguments = sys.argv[1:]
    _program.command = arguments[0] if arguments else ""
    if name != "experiments" or _program.command not in _STUDY_COMMANDS:
        values = [re.sub(r"^--[a-z-]+=", "", argument) for argument in arguments]
        parts = [part for value in values for part in value.split(",")]
        _program.allowed = set(filter(_policy_files.is_named, [*values, *parts]))
    if _program.allowed:
        sys.addaudithook(_note_input)
        # Outside studies, packings share one function, so their order could change their results.
        os.environ["RAYON_NUM_THREADS"] = "1"

    _warnings.program_name = name
    warnings.showwarning = _show_warning
    # The programs handle Ctrl-C themselves, and they may exit without flushing what a policy has printed.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    host = Host()
    with _program.cleanup, host.cleanup:
        exit_code = _native.run_program([name, *arguments], host)
    host.warn_of_changed_globals()
    return exit_code


def _note_input(event: str, arguments: tuple[Any, ...]) -> None:
    """Keep outputs from replacing the file of a policy, its modules, and the files that they read."""
    if event != "open":
        return
    file, _, flags = arguments
    if isinstance(file, int) or flags & (os.O_WRONLY | os.O_TRUNC):
        return

    path = os.fsdecode(file)
    _native.note_input(path)
    # Python does not open a module's source if it has the bytecode.
    with suppress(ValueError):
        _native.note_input(source_from_cache(path))


def _show_warning(
    message: Warning | str,
    category: type[Warning],
    filename: str,
    lineno: int,
    file: Any = None,
    line: Any = None,
) -> None:
    text = str(message) if category is UserWarning else f"{filename}, line {lineno}: {message}"
    if text not in _program.shown_warnings:
        _program.shown_warnings.add(text)
        note(f"warning: {text}")


def _load(name: str) -> Any:
    if name not in _program.allowed:
        raise PolicyNameError(f"{name}: a policy in Python runs only if you name it on the command line")
    return _policy_files.load(name)


def shared_policy(name: str) -> Policy:
    """Return a policy for packings, or to check options. Its file runs only once for all of these."""
    if name not in _program.unused:
        _program.unused[name] = _load(name)
    return replace(resolve(_program.unused[name]), name=name)


def unused_policy(name: str) -> Policy:
    """Return a policy for one replay. Its file runs again if an earlier replay may have changed its state."""
    function = _program.unused.pop(name, None)
    return replace(resolve(_load(name) if function is None else function), name=name)


def restore(path: str | os.PathLike[str]) -> Host:
    """Return the host with the code of a bundle or of a study's folder."""
    is_bundle = Path(path).is_file()
    try:
        description = dict(json.loads(Path(path).read_bytes())) if is_bundle else description_of(path)
    except (OSError, TypeError, ValueError):
        # Other folders have no code to run, and the program says what is wrong with a file.
        return Host()
    if is_bundle:
        return Host(description)
    return _program.cleanup.enter_context(restored(path, {}, _program.command))
