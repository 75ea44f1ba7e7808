"""Policies that are named by their file, as in `mine.py:balanced`."""

from __future__ import annotations

import hashlib
import sys
import threading
from pathlib import Path
from types import ModuleType
from typing import Any

from ._hooks import Policy
from ._places import own_modules, shortened
from ._warnings import PolicyNameError

_MODULE_PREFIX = "fauxmaster_file_"

_LOCK = threading.RLock()


def is_named(name: str) -> bool:
    """Return whether a policy's name refers to a Python file."""
    return name.partition(":")[0].endswith(".py")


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
        module = _run(Path(file).resolve())

    policy = vars(module).get(attribute)
    if not callable(policy) and not isinstance(policy, Policy):
        defined = [
            f"{file}:{known}"
            for known, value in vars(module).items()
            if getattr(value, "__module__", None) == module.__name__ and not known.startswith("_")
        ]
        problem = f"the file defines no policy `{attribute}`" if attribute else "write FILE.py:NAME"
        raise PolicyNameError(f"{name}: {problem}" + (f"; it has {', '.join(defined)}" if defined else ""))
    return policy


def _run(path: Path) -> ModuleType:
    """Run a file as Python runs a script, but under another name than `__main__`."""
    _add_to_path(path.parent)
    module = ModuleType(_MODULE_PREFIX + hashlib.sha256(bytes(path)).hexdigest()[:12])
    module.__file__ = str(path)
    sys.modules[module.__name__] = module
    code = compile(path.read_bytes(), str(path), "exec", dont_inherit=True)
    try:
        exec(code, vars(module))
    except SystemExit as error:
        advice = 'put its script under `if __name__ == "__main__":`'
        raise PolicyNameError(f"`{shortened(str(path))}` exits when it is loaded: {advice}") from error
    return module


def _add_to_path(folder: Path) -> None:
    """Let a file import its neighbours. Python keeps one module of each name, so a second one is refused."""
    for name in sorted(own_modules()):
        imported = Path(str(sys.modules[name].__file__))
        for neighbour in (folder / f"{name}.py", folder / name / "__init__.py"):
            if neighbour.is_file() and neighbour.resolve() != imported.resolve():
                both = f"`{shortened(str(imported))}` and `{shortened(str(neighbour))}`"
                raise PolicyNameError(f"{both} would both be the module {name}: rename one of them")
    if str(folder) not in sys.path:
        sys.path.insert(0, str(folder))
