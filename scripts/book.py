#!/usr/bin/env python3
"""Build the documentation with mdBook: `scripts/book.py FOLDER`.

Pages link to each other and to examples by their paths in the repository, and some lie outside `docs`. mdBook
takes one folder and copies all of it, so the pages and what they link to are first copied to such a folder.
"""

import os
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).parents[1]
SUMMARY = "docs/SUMMARY.md"

# A code block or span, in which nothing is a link; or the path of a link.
LINK = re.compile(r"(?ms)^```.*?^```|`[^`\n]*`|\]\((?P<path>[^)#:\s]+)(?=[)#])")


def mdbook() -> str | None:
    """Return the path of mdBook: in the PATH, or where `scripts/setup.sh docs` puts it."""
    cache = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "cell-manager/bin"
    return shutil.which("mdbook") or shutil.which("mdbook", path=cache)


def in_book(path: str) -> str:
    """Return a file's path in the book. mdBook calls a README `index.html`, but leaves links to it alone."""
    return {SUMMARY: "SUMMARY.md"}.get(path, path.replace("README.md", "index.md"))


def stage(path: str, source: Path) -> None:
    """Copy a file, and if it is a page, all that it links to."""
    copy = source / in_book(path)
    if copy.exists():
        return
    copy.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(ROOT / path, copy)

    def follow(found: re.Match[str]) -> str:
        if not found["path"]:
            return found[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), found["path"]))
        if target == SUMMARY:
            return "](" + Path(os.path.relpath(source / "toc.html", copy.parent)).as_posix()
        stage(target, source)
        return "](" + Path(os.path.relpath(source / in_book(target), copy.parent)).as_posix()

    if path.endswith(".md"):
        copy.write_text(LINK.sub(follow, copy.read_text("utf-8")), "utf-8")


def build(out: Path) -> None:
    """Write the book to a folder, which mdBook empties first."""
    program = mdbook() or sys.exit("mdBook is missing: `make docs` installs it")
    if out.exists() and any(out.iterdir()) and not (out / ".nojekyll").exists():
        sys.exit(f"{out} is not empty and holds no book; choose another folder")
    with tempfile.TemporaryDirectory() as work:
        for name in ("book.toml", "book.css"):
            shutil.copyfile(ROOT / "docs" / name, Path(work, name))
        stage(SUMMARY, Path(work, "src"))
        subprocess.run([program, "build", work, "--dest-dir", out.resolve()], check=True)


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit("usage: scripts/book.py FOLDER")
    build(Path(sys.argv[1]))
    print(f"the book: {sys.argv[1]}/index.html")
