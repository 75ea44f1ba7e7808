"""Records the files that the user's code reads during one run of a study.

Python reports each file that it opens to an audit hook. Runs share threads, so the hook finds the run by the
call stack: the code of each run has its own dictionary of built-in names, which holds that run's `Reads`.
"""

from __future__ import annotations

import hashlib
import json
import os
import sys
from dataclasses import dataclass, field
from functools import cache
from types import FrameType
from typing import Any

from ._places import is_installed_package, is_library_file
from ._stored_inputs import Relocation

_BUILTIN_NAME = "__fauxmaster_reads__"

_UNTRACKED_EVENTS = {
    "subprocess.Popen": "starts another program",
    "os.system": "starts another program",
    "os.posix_spawn": "starts another program",
    "os.fork": "starts another program",
    "_thread.start_new_thread": "starts a thread",
    "_thread.start_joinable_thread": "starts a thread",
    "socket.connect": "opens a network connection",
    "socket.sendto": "opens a network connection",
    "sqlite3.connect": "opens a database",
    "ctypes.dlopen": "loads a compiled library",
    "os.listdir": "lists a folder",
    "os.scandir": "lists a folder",
    "fauxmaster.read": "reads another trace",
}
_CHANGING_EVENTS = {"os.remove", "os.rename", "os.truncate", "shutil.rmtree"}
_EVENTS = {"open", "pickle.find_class", *_UNTRACKED_EVENTS, *_CHANGING_EVENTS}

_SYSTEM_FILES = ("/proc/", "/sys/", "/dev/null", "/usr/share/zoneinfo/", "/etc/localtime")

_SOURCE_READERS = {"inspect", "traceback", "warnings", "_py_warnings"}
"""These modules read the user's source only to show it."""


@dataclass
class Reads:
    """What a run depends on apart from its code. `Reads` in the crate `experiments` explains the fields."""

    files: dict[str, str | None] = field(default_factory=dict)
    directory: str | None = None
    untracked: set[str] = field(default_factory=set)

    def to_json(self) -> str:
        """Return the form that the native part reads."""
        return json.dumps(vars(self) | {"untracked": sorted(self.untracked)})


class Watcher:
    """Adds what one policy or metric function does to the `Reads` of its run."""

    def __init__(self, function_name: str, reads: Reads, relocation: Relocation) -> None:
        self._relocation = relocation
        self._function_name = function_name
        self._reads = reads
        self._created: set[str] = set()

    def builtin_names(self) -> dict[str, Any]:
        """Return the built-in names by which the audit hook recognises the watched code."""
        _install_hook()
        return {_BUILTIN_NAME: self}

    def cannot_track(self, action: str) -> None:
        """Keep the run from being reused."""
        self._reads.untracked.add(f"{self._function_name} {action}")

    def changes(self, file: str) -> None:
        """Prepare for a file to be written, renamed or removed."""
        self._relocation.make_folder_for(file)

    def opened(self, file: str, flags: int) -> None:
        """Record a file that is about to be opened."""
        absolute = os.path.abspath(file)
        if flags & (os.O_WRONLY | os.O_RDWR):
            self.changes(file)
        if flags & (os.O_TRUNC | os.O_EXCL):
            self._created.add(absolute)
        if flags & os.O_WRONLY or absolute in self._created or file in self._reads.files:
            return
        if absolute.startswith(_SYSTEM_FILES) or is_library_file(absolute) or os.path.isdir(file):
            return
        if (os.path.exists(file) and not os.path.isfile(file)) or not file.isprintable():
            self.cannot_track(f"reads {file!a}")
            return

        if os.path.isabs(file):
            self._reads.directory = hashlib.sha256(os.getcwdb()).hexdigest()
        # The entry comes first, because opening the file here calls the hook again.
        self._reads.files[file] = None
        if os.access(file, os.R_OK):
            with open(file, "rb") as stream:
                self._reads.files[file] = hashlib.file_digest(stream, "sha256").hexdigest()


class SideEffect(BaseException):
    """Stops a trial import before it acts on the world. The module's own `except` does not catch this."""


class Trial(Watcher):
    """Watches an import that is made only to see whether a module can be imported repeatedly."""

    def cannot_track(self, action: str) -> None:
        """Stop the import."""
        raise SideEffect(action)

    def changes(self, file: str) -> None:
        """Stop the import."""
        raise SideEffect(f"changes the file {file}")


@cache
def _install_hook() -> None:
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS or (watcher := _watcher_of(sys._getframe())) is None:
        return
    if event == "open":
        file, _, flags = arguments
        if not isinstance(file, int):
            watcher.opened(os.fsdecode(file), flags)
    elif event in _CHANGING_EVENTS:
        watcher.changes(str(arguments[0]))
    elif event == "pickle.find_class":
        module = arguments[0].partition(".")[0]
        if not is_installed_package(module):
            watcher.cannot_track(f"unpickles an object of the module {module}")
    else:
        watcher.cannot_track(_UNTRACKED_EVENTS[event])


def _watcher_of(frame: FrameType | None) -> Watcher | None:
    while frame is not None:
        watcher: Watcher | None = frame.f_builtins.get(_BUILTIN_NAME)
        if watcher is not None:
            return watcher
        is_import = frame.f_code.co_name == "_find_and_load"
        if is_import or frame.f_globals.get("__name__") in _SOURCE_READERS:
            return None
        frame = frame.f_back
    return None


def announce_native_read() -> None:
    """Tell the audit hook that native code will read files, which Python does not report."""
    sys.audit("fauxmaster.read")
