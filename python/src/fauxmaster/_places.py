"""Tells the user's own code and files from those of Python and of installed packages."""

from __future__ import annotations

import inspect
import os
import sys
import sysconfig
from functools import cache
from pathlib import Path

_PACKAGE_FOLDERS = {"site-packages", "dist-packages"}


@cache
def _homes() -> list[Path]:
    of_python = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    return [Path(__file__).parent, *map(Path, of_python)]


def is_library_file(file: str) -> bool:
    """Return whether a file belongs to Python or to an installed package."""
    path = Path(file)
    if file.startswith("<frozen ") or _PACKAGE_FOLDERS & set(path.parts):
        return True
    return any(path.is_relative_to(home) for home in _homes())


def is_installed(module: str | None) -> bool:
    """Return whether an imported module is found wherever its package is installed."""
    if module is None or module == "__main__":
        return False
    file = getattr(sys.modules.get(module), "__file__", None)
    return module in sys.builtin_module_names if file is None else is_library_file(file)


def is_installed_package(name: str) -> bool:
    """Return the same for a top-level module that may not be imported yet."""
    if name in sys.stdlib_module_names or name in sys.modules:
        return name in sys.stdlib_module_names or is_installed(name)
    return any(Path(folder, name).is_dir() for folder in sys.path if is_library_file(folder))


def own_modules() -> set[str]:
    """Return the names of the user's modules that this process has imported."""
    specs = {
        name: inspect.getattr_static(module, "__spec__", None) for name, module in sys.modules.copy().items()
    }
    files = {
        name: str(spec.origin) for name, spec in specs.items() if getattr(spec, "name", None) == name and spec
    }
    return {name for name, file in files.items() if file.endswith(".py") and not is_library_file(file)}


def shortened(file: str) -> str:
    """Return a path relative to the working directory, if the file is below that directory."""
    return file.removeprefix(os.path.join(os.getcwd(), ""))
