#!/usr/bin/env python3
"""List the public Rust items that users may rely on, so that an addition shows up in a diff.

usage: scripts/public_api.py --check   fails with a diff if docs/reference/rust-api.txt is stale
       scripts/public_api.py --write   generates that file again

The list is read from the pages that `cargo doc` has written, because rustdoc's JSON needs a nightly compiler.
It has the names of items and their members. It leaves out signatures, implementations of traits, modules
named `internal`, and whatever is hidden from the documentation.
"""

import difflib
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LIST = ROOT / "docs/reference/rust-api.txt"
CRATES = ["cell", "experiments", "fauxmaster", "replay", "scheduler", "traces"]
HEADER = "# The documented public Rust items. `make reference` generates this file."

# A row in a module's table of contents.
ITEM = re.compile(r'<dt><a class="(?P<kind>\w+)" href="(?P<page>[^"]+)"')
REEXPORT = re.compile(r'id="reexport\.(\w+)"')
GLOB_REEXPORT = re.compile(r"<code>pub use ((?:(?!</code>).)*::\*);</code>")
# The anchors of members, each with its word in the list.
MEMBER_KINDS = {
    "associatedconstant": "constant",
    "associatedtype": "type",
    "method": "fn",
    "structfield": "field",
    "tymethod": "required fn",
    "variant": "variant",
}
MEMBER = re.compile(rf'id="({"|".join(MEMBER_KINDS)})\.(\w+(?:\.field\.\w+)?)["-]')
# The first section of an item's page whose members belong to other types or traits.
FOREIGN_SECTION = re.compile(
    r'<h2 id="(?:deref-methods|aliased-type|\w+-implementations|foreign-impls|implementors)'
)


def item_lines(page: Path, path: str, kind: str) -> Iterator[str]:
    """Yield a line for an item, and one for each of its fields, variants, methods and constants."""
    html = FOREIGN_SECTION.split(page.read_text("utf-8"))[0]
    declaration = html.partition("item-decl")[2].partition("pub ")[0]
    yield f"{path} {kind}{', non_exhaustive' if 'non_exhaustive' in declaration else ''}"
    for anchor, name in MEMBER.findall(html):
        member_kind = "field" if ".field." in name else MEMBER_KINDS[anchor]
        yield f"{path}::{name.replace('.field.', '::')} {member_kind}"


def module_lines(folder: Path, path: str) -> Iterator[str]:
    """Yield the lines of a module. This follows links, since the folder may keep pages of deleted items."""
    html = (folder / "index.html").read_text("utf-8")
    yield f"{path} mod"
    for name in REEXPORT.findall(html):
        yield f"{path}::{name} re-export"
    for source in GLOB_REEXPORT.findall(html):
        yield f"{path}::* re-export of {re.sub('<[^>]*>', '', source)}"
    for item in ITEM.finditer(html):
        page = folder / item["page"]
        if item["kind"] != "mod":
            yield from item_lines(page, f"{path}::{page.name.split('.')[1]}", item["kind"])
        elif page.parent.name != "internal":
            yield from module_lines(page.parent, f"{path}::{page.parent.name}")


def public_items(docs: Path, crates: list[str]) -> list[str]:
    """Return the sorted lines for these crates, whose documentation is in the folder `docs`."""
    return sorted({line for crate in crates for line in module_lines(docs / crate, crate)})


def main(arguments: list[str]) -> None:
    """Write the list, or compare it with the stored one."""
    if arguments not in (["--check"], ["--write"]):
        sys.exit(__doc__)
    docs = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "doc"
    try:
        lines = [HEADER, *public_items(docs, CRATES)]
    except FileNotFoundError as error:
        sys.exit(f"{error.filename} is missing: run `cargo doc --no-deps --workspace` first")

    if arguments == ["--write"]:
        LIST.write_text("\n".join(lines) + "\n", "utf-8")
        return
    stored = LIST.read_text("utf-8").splitlines()
    if lines != stored:
        print(*difflib.unified_diff(stored, lines, LIST.name, "the code", n=0, lineterm=""), sep="\n")
        sys.exit("The public Rust items have changed. If that is intended: scripts/public_api.py --write")


if __name__ == "__main__":
    main(sys.argv[1:])
