"""Lets the code of a study read the copies in the study's folder, instead of the files that it once read.

A temporary folder stands in for the root of the original file system. The code runs in the working directory
that it had there, and the absolute paths in its source are moved there too.
"""

from __future__ import annotations

import ast
import os
import shutil
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import chdir, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

_PARSER_LOCK = threading.Lock()
"""In some releases of Python 3.11 and 3.12, `ast.parse` can fail if two threads call it at once."""


@dataclass(frozen=True)
class Relocation:
    """Where the files of the original file system are now. By default, nothing has moved."""

    root: str = ""

    def of_source_file(self, file: str) -> str:
        """Return the `__file__` of a module, from whose folder the code may find its data."""
        if not self.root or not os.path.isabs(file):
            return os.path.abspath(file)
        moved = self.root + os.path.normpath(file)
        os.makedirs(os.path.dirname(moved), exist_ok=True)
        return moved

    def make_folder_for(self, file: str) -> None:
        """Make the folder in which the code is about to write a file, if that folder has moved."""
        folder = Path(os.path.abspath(file)).parent
        if self.root and folder.is_relative_to(os.path.realpath(self.root)):
            folder.mkdir(parents=True, exist_ok=True)

    def parse(self, source: str) -> ast.Module:
        """Parse source code, and move the absolute paths in it that lead to stored files."""
        with _PARSER_LOCK:
            tree = ast.parse(source)
        for node in ast.walk(tree) if self.root else ():
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                node.value = self._of_text(node.value)
        return tree

    def _of_text(self, text: str) -> str:
        if not text.startswith("/") or not text.strip("/."):
            return text
        if text.endswith(".py"):
            return self.of_source_file(text)
        # The text may be the beginning of a path, as in f"/data/weights-{size}.npy".
        folder = text if text.count("/") == 1 else os.path.dirname(text)
        return self.root + text if os.path.exists(self.root + folder) else text


@contextmanager
def stored_inputs(
    folder: Path, inputs: Sequence[Mapping[str, Any]], directory: str | None
) -> Iterator[Relocation]:
    """Provide the stored files of the code, if there are any. This changes the working directory meanwhile.

    `inputs` is the list in the manifest, and `directory` is the working directory that the study had.
    """
    copies = {
        entry["path"]: folder / entry["copy"]
        for entry in inputs
        if entry["kind"] == "of-code" and entry["copy"] and (folder / entry["copy"]).is_file()
    }
    if not copies or directory is None:
        yield Relocation()
        return

    with tempfile.TemporaryDirectory(prefix="fauxmaster-") as root:

        def moved(path: str) -> Path:
            return Path(root + os.path.normpath(os.path.join("/", directory, path)))

        moved(".").mkdir(parents=True, exist_ok=True)
        for path, copy in copies.items():
            moved(path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(copy, moved(path))
        with chdir(moved(".")):
            yield Relocation(root)


@contextmanager
def stored_modules(folder: Path) -> Iterator[None]:
    """Let ordinary imports fall back on the modules in a study's folder, and forget them afterwards."""
    place = str(folder / "code" / "modules")
    before = set(sys.modules)
    sys.path.append(place)
    try:
        yield
    finally:
        sys.path.remove(place)
        for name in sys.modules.keys() - before:
            if place in repr(getattr(sys.modules[name], "__spec__", None)):
                del sys.modules[name]
