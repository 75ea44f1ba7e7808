#!/usr/bin/env python3
"""List the public Rust items that users may rely on, so that an addition shows up in a diff.

usage: scripts/public_api.py --check   fails with a diff if docs/reference/rust-api.txt is stale
       scripts/public_api.py --write   generates that file again

The list is read from the pages that `cargo doc` has written, because rustdoc's JSON needs a nightly compiler.
It has the names of items and their members. It leaves out signatures, implementations of traits, modules
named `internal`, and whatever is hidden from the documentation.

Both forms fail on a closed type that is not in scripts/released-closed-types.txt. A closed type is a struct
or an enum that is not `#[non_exhaustive]` and has no private field, so it can never get another member.
"""

import difflib
import os
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LIST = ROOT / "docs/reference/rust-api.txt"
RELEASED_CLOSED_TYPES = ROOT / "scripts/released-closed-types.txt"
CRATES = ["cell", "experiments", "fauxmaster", "replay", "scheduler", "traces"]
HEADER = "# The documented public Rust items. `make reference` generates this file."
HOW_TO_OPEN = """\
Once a closed type is released, a new field or variant breaks its users. For each type, do one of these:
- Mark the type `#[non_exhaustive]`.
- Give the struct a private field. A `#[doc(hidden)] pub` field is not private.
- If users do not need the type, make it `pub(crate)`, or export it only from a module `internal`."""

# A row in a module's table of contents.
ITEM = re.compile(r'<dt><a class="(?P<kind>\w+)" href="(?P<page>[^"]+)"')
REEXPORT = re.compile(r'id="reexport\.(\w+)"')
INTERNAL_REEXPORT = re.compile(
    r'id="reexport\.(?P<name>\w+)"><code>[^<]*<a class="(?P<kind>struct|enum)" '
    r'href="(?P<page>(?:[^"]*/)?internal/[^"]+)"'
)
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
# The link from the heading of an item's page to the item's source code.
SOURCE_LINK = re.compile(r'class="sub-heading"><a class="src" href="(?P<page>[^"#:]+)#(?P<line>\d+)')
LINE_NUMBER = re.compile(r"<a href=[^>]*>\d+</a>")
TAG = re.compile(r"<[^>]*>")
# What rustdoc shows in a declaration in place of private or hidden fields. A tuple struct may have a `_`.
OMITTED_FIELD = re.compile(r"/\* private fields \*/|[(\s]_[,)]")
# A named field without a plain `pub`, in formatted source code.
PRIVATE_FIELD = re.compile(r"^\s*(?:pub\([^)]*\) )?[a-z_]\w*: ", re.MULTILINE)


@dataclass
class Page:
    """The documentation of a module or of another item."""

    path: str
    kind: str
    file: Path
    html: str

    def declaration(self) -> str:
        """Return the item's declaration as text, with its attributes."""
        return TAG.sub("", self.html.partition('item-decl">')[2].partition("</pre>")[0])

    def is_non_exhaustive(self) -> bool:
        """Return whether the item itself has the attribute, and not only one of its variants."""
        return "non_exhaustive" in self.declaration().partition("pub ")[0]

    def struct_source(self) -> str:
        """Return a struct's source code, or an empty string if the page's link does not lead to it."""
        link = SOURCE_LINK.search(self.html)
        if not link:
            return ""
        lines = LINE_NUMBER.split((self.file.parent / link["page"]).read_text("utf-8"))
        code = TAG.sub("", "".join(lines[int(link["line"]) :]))

        # A link into another crate gives no last line. A struct ends with `);` or with a brace under `pub`.
        name = self.file.name.split(".")[1]
        struct = re.search(rf"(?ms)^( *)pub struct {name}\b[^({{]*(\(.*?\);|\{{.*?^\1\}})", code)
        return struct[0] if struct else ""

    def has_private_field(self) -> bool:
        """Return whether the item is a struct with a field that other crates cannot name."""
        if self.kind != "struct" or not OMITTED_FIELD.search(self.declaration()):
            return False
        # Rustdoc calls hidden public fields private too, so only the source tells the two apart.
        source = self.struct_source()
        return "#[doc(hidden)]" not in source or bool(PRIVATE_FIELD.search(source))

    def is_closed_type(self) -> bool:
        """Return whether users could construct the item or match it exhaustively."""
        return self.kind in ("struct", "enum") and not (self.is_non_exhaustive() or self.has_private_field())


def pages(folder: Path, path: str) -> Iterator[Page]:
    """Yield a module and all that is in it. This follows links, since old pages stay in the folder."""
    index = folder / "index.html"
    module = Page(path, "mod", index, index.read_text("utf-8"))
    yield module
    for item in ITEM.finditer(module.html):
        file = folder / item["page"]
        if item["kind"] != "mod":
            yield Page(f"{path}::{file.name.split('.')[1]}", item["kind"], file, file.read_text("utf-8"))
        elif file.parent.name != "internal":
            yield from pages(file.parent, f"{path}::{file.parent.name}")


def module_lines(module: Page) -> Iterator[str]:
    """Yield a line for a module, and one for each of its re-exports."""
    yield f"{module.path} mod"
    for name in REEXPORT.findall(module.html):
        # Rustdoc may show a re-export although it has put the item's own page into this module.
        if not any(item["page"].endswith(f".{name}.html") for item in ITEM.finditer(module.html)):
            yield f"{module.path}::{name} re-export"
    for source in GLOB_REEXPORT.findall(module.html):
        yield f"{module.path}::* re-export of {TAG.sub('', source)}"


def item_lines(item: Page) -> Iterator[str]:
    """Yield a line for an item, and one for each of its fields, variants, methods and constants."""
    yield f"{item.path} {item.kind}{', non_exhaustive' if item.is_non_exhaustive() else ''}"
    for anchor, name in MEMBER.findall(FOREIGN_SECTION.split(item.html)[0]):
        member_kind = "field" if ".field." in name else MEMBER_KINDS[anchor]
        yield f"{item.path}::{name.replace('.field.', '::')} {member_kind}"


def public_items(docs: Path, crates: list[str]) -> list[str]:
    """Return the sorted lines for these crates, whose documentation is in the folder `docs`."""
    lines: set[str] = set()
    for crate in crates:
        for page in pages(docs / crate, crate):
            lines.update(module_lines(page) if page.kind == "mod" else item_lines(page))
    return sorted(lines)


def types_reexported_from_internal(module: Page) -> Iterator[Page]:
    """Yield the types that a module makes stable although their pages are in a module `internal`."""
    for reexport in INTERNAL_REEXPORT.finditer(module.html):
        file = module.file.parent / reexport["page"]
        yield Page(f"{module.path}::{reexport['name']}", reexport["kind"], file, file.read_text("utf-8"))


def closed_types(docs: Path, crates: list[str]) -> set[str]:
    """Return the paths of the closed types of these crates, whose documentation is in the folder `docs`."""
    closed: set[str] = set()
    for crate in crates:
        for page in pages(docs / crate, crate):
            items = types_reexported_from_internal(page) if page.kind == "mod" else [page]
            closed.update(item.path for item in items if item.is_closed_type())
    return closed


def main(arguments: list[str]) -> None:
    """Refuse new closed types. Then write the list, or compare it with the stored one."""
    if arguments not in (["--check"], ["--write"]):
        sys.exit(__doc__)
    docs = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "doc"
    try:
        lines = [HEADER, *public_items(docs, CRATES)]
        closed = closed_types(docs, CRATES)
    except FileNotFoundError as error:
        sys.exit(f"{error.filename} is missing: run `cargo doc --no-deps --workspace` first")

    if new_closed := sorted(closed - set(RELEASED_CLOSED_TYPES.read_text("utf-8").splitlines())):
        sys.exit("\n".join([*(f"{path} is a new closed type" for path in new_closed), HOW_TO_OPEN]))

    if arguments == ["--write"]:
        LIST.write_text("\n".join(lines) + "\n", "utf-8")
        return
    stored = LIST.read_text("utf-8").splitlines()
    if lines != stored:
        print(*difflib.unified_diff(stored, lines, LIST.name, "the code", n=0, lineterm=""), sep="\n")
        sys.exit("The public Rust items have changed. If that is intended: scripts/public_api.py --write")


if __name__ == "__main__":
    main(sys.argv[1:])
