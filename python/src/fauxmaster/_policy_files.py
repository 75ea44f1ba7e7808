"""Policies that are named by their file, as in `mine.py:balanced`."""

from __future__ import annotations

import hashlib
import re
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import invalidate_caches
from importlib.util import decode_source, spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Any

from ._hooks import Policy
from ._modules import Imports
from ._places import shortened
from ._warnings import PolicyNameError

_LOCK = threading.RLock()

_modules_of_files: dict[str, Path] = {}
"""The user's modules that only the files of policies have imported, each with that file's folder."""


def is_named(name: str) -> bool:
    """Return whether a policy's name refers to a Python file."""
    return name.partition(":")[0].endswith(".py")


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
    with loaded(name) as policy:
        return policy


@contextmanager
def loaded(name: str) -> Iterator[Any]:
    """Do what `load` does. Within the block, `sys.modules` has the modules that the file has imported."""
    file, _, attribute = name.partition(":")
    if not Path(file).is_file():
        raise PolicyNameError(f"{name}: there is no file `{file}`; paths start at the working directory")
    if attribute.endswith("+optimizer"):
        raise PolicyNameError(f"{name}: the optimizer improves only built-in policies")
    with _LOCK, _fresh_modules(Path(file).resolve()):
        yield _policy_in(_run(file), name)


def _policy_in(module: ModuleType, name: str) -> Any:
    file, _, attribute = name.partition(":")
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


def _run(file: str) -> ModuleType:
    path = Path(file).resolve()
    module = sys.modules[module_name(file)] = ModuleType(module_name(file))
    module.__file__ = str(path)
    module.__spec__ = spec_from_file_location(module.__name__, path)
    try:
        exec(compile(path.read_bytes(), str(path), "exec", dont_inherit=True), vars(module))
    except SystemExit as error:
        advice = 'put its script under `if __name__ == "__main__":`'
        raise PolicyNameError(f"`{file}` exits when it is loaded: {advice}") from error
    return module


@contextmanager
def _fresh_modules(path: Path) -> Iterator[None]:
    """Let a file import the user's modules again, so that edits count and no state is left in them.

    The caller gets its own modules back afterwards.
    """
    names = _modules_imported_by(path)
    of_caller = {name: sys.modules[name] for name in (names & sys.modules.keys()) - _modules_of_files.keys()}
    for name in names:
        sys.modules.pop(name, None)
    _modules_of_files.update(dict.fromkeys(names - of_caller.keys(), path.parent))

    # Cached bytecode would hide an edit that is made within a second and keeps the file's size.
    wrote_no_bytecode, sys.dont_write_bytecode = sys.dont_write_bytecode, True
    try:
        yield
    finally:
        sys.dont_write_bytecode = wrote_no_bytecode
        packages = {name.partition(".")[0] for name in of_caller}
        for name in names:
            if name.partition(".")[0] in packages:
                sys.modules.pop(name, None)
        sys.modules.update(of_caller)


def _modules_imported_by(path: Path) -> set[str]:
    """Let a file find its neighbours, and return the user's modules that it imports anywhere."""
    folder = path.parent
    sys.path[:] = [str(folder), *(other for other in sys.path if other != str(folder))]
    invalidate_caches()
    imports = Imports()
    # Running the file reports such a mistake with its place.
    with suppress(SyntaxError, ValueError):
        imports.add_imports_of(decode_source(path.read_bytes()))

    for name, earlier in list(_modules_of_files.items()):
        if str(earlier) not in sys.path:
            del _modules_of_files[name]

    # Python keeps one module of each name.
    for name, module in imports.modules.items():
        folders = [folder, _modules_of_files.get(name, folder)]
        files = [place / file for place in folders for file in (f"{name}.py", f"{name}/__init__.py")]
        found = {shortened(str(file.resolve())) for file in [*files, Path(module.file)] if file.is_file()}
        if len(found) > 1:
            raise PolicyNameError(
                f"{' and '.join(sorted(found))} would both be the module {name}: rename one"
            )
    return set(imports.modules)
