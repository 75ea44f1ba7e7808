"""Policies that are named by their file, as in `mine.py:balanced`."""

from __future__ import annotations

import hashlib
import re
import sys
import threading
from dataclasses import dataclass, field
from importlib import invalidate_caches
from importlib.util import spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Any

from ._hooks import Policy
from ._places import own_modules, shortened
from ._warnings import PolicyNameError

_LOCK = threading.RLock()


@dataclass
class _Latest:
    """What the last call of `load` has left behind."""

    policy: Any = None
    modules: dict[str, ModuleType] = field(default_factory=dict)
    """The user's modules that the file was the first to import."""


_latest = _Latest()


def is_named(name: str) -> bool:
    """Return whether a policy's name refers to a Python file."""
    return name.partition(":")[0].endswith(".py")


def is_latest(policy: Any) -> bool:
    """Return whether no file was loaded after that of a policy."""
    return policy is _latest.policy


def module_name(file: str) -> str:
    """Return the name under which a file runs. It is the name of no other module, and not `__main__`."""
    stem = re.sub(r"\W", "_", Path(file).stem, flags=re.ASCII)
    return f"file_{stem}_{hashlib.sha256(file.encode()).hexdigest()[:8]}"


def is_loading() -> bool:
    """Return whether the caller is the top-level code of a policy's file."""
    frame: Any = sys._getframe()
    while frame and frame.f_code is not _run.__code__:
        frame = frame.f_back
    return frame is not None


def load(name: str) -> Any:
    """Run the file of a policy, and return the function, class or instance that the name refers to."""
    file, _, attribute = name.partition(":")
    if not Path(file).is_file():
        raise PolicyNameError(f"{name}: there is no file `{file}`; paths start at the working directory")
    if attribute.endswith("+optimizer"):
        raise PolicyNameError(f"{name}: the optimizer improves only built-in policies")
    with _LOCK:
        module = _run(file)
        policy = _latest.policy = vars(module).get(attribute)

    if not callable(policy) and not isinstance(policy, Policy):
        defined = [
            f"{file}:{known}"
            for known, value in vars(module).items()
            if getattr(value, "__module__", None) == module.__name__ and not known.startswith("_")
        ]
        problem = f"the file defines no policy `{attribute}`" if attribute else "write FILE.py:NAME"
        raise PolicyNameError(f"{name}: {problem}" + (f"; it has {', '.join(defined)}" if defined else ""))
    return policy


def _run(file: str) -> ModuleType:
    """Run a file like a script. Its modules are imported again, so edits count and no state stays."""
    path = Path(file).resolve()
    _add_to_path(path.parent)
    for name, earlier in _latest.modules.items():
        if sys.modules.get(name) is earlier:
            del sys.modules[name]
    invalidate_caches()

    module = sys.modules[module_name(file)] = ModuleType(module_name(file))
    module.__file__ = str(path)
    module.__spec__ = spec_from_file_location(module.__name__, path)
    before = own_modules()
    # Cached bytecode would hide an edit that is made within a second and keeps the file's size.
    wrote_no_bytecode, sys.dont_write_bytecode = sys.dont_write_bytecode, True
    try:
        exec(compile(path.read_bytes(), str(path), "exec", dont_inherit=True), vars(module))
    except SystemExit as error:
        advice = 'put its script under `if __name__ == "__main__":`'
        raise PolicyNameError(f"`{file}` exits when it is loaded: {advice}") from error
    finally:
        sys.dont_write_bytecode = wrote_no_bytecode
        _latest.modules = {name: sys.modules[name] for name in own_modules() - before}
    return module


def _add_to_path(folder: Path) -> None:
    """Let a file import its neighbours. Python keeps one module of each name, so a second one is refused."""
    for name in sorted(own_modules()):
        imported = Path(str(sys.modules[name].__file__))
        for neighbour in (folder / f"{name}.py", folder / name / "__init__.py"):
            if neighbour.is_file() and neighbour.resolve() != imported.resolve():
                both = f"`{shortened(str(imported))}` and `{shortened(str(neighbour))}`"
                raise PolicyNameError(f"{both} would both be the module {name}: rename one of them")
    sys.path[:] = [str(folder), *(other for other in sys.path if other != str(folder))]
